/** The output of `keva upgrade`, and what `keva status` says during an upgrade. */

import assert from "node:assert/strict";
import { fakeCluster, problem } from "../../../client/fake_cluster.ts";
import { clusterOf } from "../../../model/diagnosis/support.ts";
import { keva } from "../fake_context.ts";

const OLD = { version: "1.0.0", level: 4, levelMax: 4 };
const NEW = { version: "1.1.0", level: 4, levelMax: 5 };
const FINISHED = { version: "1.1.0", level: 5, levelMax: 5 };

async function upgrade(...versions: (object | null)[]) {
  const answer = clusterOf(Object.fromEntries(versions.map((each, at) => [`n${at + 1}`, each])));
  const run = async (command: string) =>
    (await keva([command], { cluster: fakeCluster(Response.json(answer)) })).stdout;
  return { upgrade: await run("upgrade"), status: await run("status") };
}

Deno.test("upgrade shows the version of each node and the next step", async () => {
  const { upgrade: text } = await upgrade(NEW, OLD, null);
  assert.equal(
    text,
    `\
Cluster shop has format version 4.

NODE  VERSION  FORMAT
n1    1.1.0         5
n2    1.0.0         4
n3    -             -

An upgrade is under way. Start n2 and n3 with the new version, then run "keva upgrade finish".
`,
  );
});

Deno.test("upgrade and status show the same next step", async () => {
  const table: [versions: (object | null)[], level: number, nextStep: RegExp | null][] = [
    [[OLD, OLD, OLD], 4, null],
    [[NEW, OLD, NEW], 4, /Start n2 with the new version/],
    [[NEW, NEW, NEW], 4, /Run "keva upgrade finish" .* return to a version with format 4\./],
    [[FINISHED, FINISHED, NEW], 5, null],
    [[FINISHED, FINISHED, null], 5, null],
  ];
  for (const [versions, level, nextStep] of table) {
    const texts = await upgrade(...versions);
    assert.match(
      texts.status,
      new RegExp(`^Cluster shop \\(format version ${level}\\), as n1 sees it:`),
    );
    assert.match(texts.upgrade, new RegExp(`^Cluster shop has format version ${level}\\.`));
    assert.match(texts.upgrade, nextStep ?? /There is no upgrade to finish\./);
    if (nextStep === null) assert.doesNotMatch(texts.status, /upgrade/);
    else assert.match(texts.status, nextStep);
  }
});

Deno.test("upgrade names the next step also between versions with the same format", async () => {
  const { upgrade: text } = await upgrade(FINISHED, FINISHED, { ...FINISHED, version: "1.2.0" });
  assert.match(text, /\nThe nodes have different versions\. Start them all with/);
});

Deno.test("upgrade finish says what it has done, and who has not confirmed it", async () => {
  const cluster = fakeCluster(Response.json({ level: 5, pending: ["n3"] }));
  const { exit, stdout, stderr } = await keva(["upgrade", "finish"], { cluster });
  assert.deepEqual(
    [exit, stdout, stderr],
    [
      0,
      "The upgrade is finished: the cluster has format version 5.\n",
      "keva: n3 has not confirmed this yet\n",
    ],
  );
  const { method, url } = cluster.calls[0] as { method: string; url: string };
  assert.deepEqual([method, new URL(url).pathname], ["POST", "/v1/upgrade/finish"]);
});

Deno.test("upgrade finish fails on a cluster that has only old nodes", async () => {
  const cluster = fakeCluster(Response.json({ level: 3, pending: [] }));
  const { exit, stdout, stderr } = await keva(["upgrade", "finish"], { cluster });
  assert.deepEqual([exit, stdout], [1, ""]);
  assert.match(stderr, /format version 3, .* Stop all nodes/);
});

Deno.test("upgrade finish prints why it is refused", async () => {
  const refused = problem(409, {
    code: "upgradeIncomplete",
    effect: "none",
    detail: "n2 cannot be reached, and may be older.",
    next: "Start all nodes with the new version, then finish the upgrade again.",
  });
  const { exit, stderr } = await keva(["upgrade", "finish"], { cluster: fakeCluster(refused) });
  assert.equal(exit, 1);
  assert.match(stderr, /^keva: n2 cannot be reached, .* Start all nodes with the new version/);
  const wrong = await keva(["upgrade", "finnish"], { cluster: fakeCluster() });
  assert.equal(wrong.exit, 2);
});
