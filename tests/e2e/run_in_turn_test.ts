/** keva run --one-at-a-time with real programs that fail. */

import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { type Cluster, clusterTest } from "./support/cluster.ts";
import type { RunningProcess } from "./support/process.ts";
import { setting, starts, WAIT } from "./support/run.ts";

const SCRIPT = `echo start $A$B; [ $A = wrong ] && exit 3
  trap 'rm $ME; echo down >> log; exit' TERM; echo up >> log; touch $ME; ${WAIT}`;

/** Three instances, of which one has failed for a wrong value. */
async function halted(t: ReturnType<typeof setting>, cluster: Cluster) {
  await cluster.start();
  await t.client.put("a/A", "1");
  const start = (ME: string) =>
    t.keva([
      ...`run a/ --one-at-a-time a/turns --settle 0 --ttl 3 --register s/${ME}=x`.split(" "),
      ...["--ready", "test -e $ME", "--", "sh", "-c", SCRIPT],
    ], { ME });
  const all = ["x", "y", "z"].map(start);
  await allSay(all, /is ready/);
  await t.client.put("a/A", "wrong");
  const failed = await until(
    "a failure",
    () => all.find(({ text }) => /restarts: it ended with 3/.test(text)),
  );
  const others = all.filter((one) => one !== failed);
  await allSay(
    others,
    new RegExp(
      `not restarting, because s/${
        "xyz"[all.indexOf(failed)]
      } \\(pid ${failed.pid} on .*ended with 3`,
    ),
  );
  return { start, all, failed, others };
}

/** One instance, whose program never becomes ready with the newest value. */
async function hanging(t: ReturnType<typeof setting>, cluster: Cluster) {
  await cluster.start();
  await t.client.put("a/A", "1");
  const start = () =>
    t.keva([
      ..."run a/ --one-at-a-time turns --settle 0 --ready-within 3600".split(" "),
      ...["--ready", "[ $A != hang ]", "--", "sh", "-c", `echo start $A$B; ${WAIT}`],
    ]);
  const process = start();
  await process.line(/is ready/);
  await t.client.put("a/A", "hang");
  await process.line(/start hang/);
  return { process, start };
}

function allSay(all: readonly RunningProcess[], pattern: RegExp): Promise<unknown> {
  return Promise.all(all.map((one) => one.line(pattern)));
}

clusterTest(
  "a wrong value costs one instance until it is corrected",
  { nodes: 1 },
  async ({ cluster }) => {
    await using t = setting(cluster);
    const { all, failed, others } = await halted(t, cluster);
    const count = async (prefix: string) =>
      (await Array.fromAsync(t.client.list({ prefix }))).length;
    assert.equal(await count("s/"), 2);
    await t.client.put("a/B", "b");
    await failed.line(/start wrongb/);
    await t.client.put("a/A", "2");
    await allSay(all, /start 2b/);
    await until("the end", async () => await count("s/") === 3 && await count("a/turns/") === 0);
    for (const one of others) assert.deepEqual(starts(one), ["start 1", "start 2b"]);
    const log = Deno.readTextFileSync(`${cluster.directory}/log`);
    assert.equal(log, "up\n".repeat(3) + "down\nup\n".repeat(3));
  },
);

clusterTest(
  "a halt outlasts the failed instance and a restart of another",
  { nodes: 1 },
  async ({ cluster }) => {
    await using t = setting(cluster);
    const { start, failed, others } = await halted(t, cluster);
    await t.client.put("a/B", "b");
    await failed.line(/start wrongb/);
    await failed.kill();
    await t.client.put("a/B", "c");
    await allSay(others, /because s\/[xyz] .* is not ready with the new A;/);
    await others.pop()!.kill();
    const again = start("w");
    await again.line(/is not ready with the new A;/);
    assert.match(again.text, /no instance is ready with the newest variables/);
    assert.doesNotMatch(again.text, /starts again at the next change/);
    await t.client.put("a/A", "2");
    await allSay([again, ...others], /start 2c/);
    assert.deepEqual(starts(others[0]!), ["start 1", "start 2c"]);
    assert.deepEqual(starts(again), ["start wrongc", "start 1", "start 2c"]);
  },
);

clusterTest("a program that is not ready in time has failed", { nodes: 1 }, async ({ cluster }) => {
  await cluster.start();
  await using t = setting(cluster);
  await t.client.put("a/A", "1");
  const options = ["--one-at-a-time", "turns", "--ready-within", "1", "--ready", WAIT];
  const process = t.keva(["run", "a/", ...options, "--", "sh", "-c", WAIT]);
  await process.line(/not ready within 1 s/);
  await until(
    "its key",
    async () =>
      (await Array.fromAsync(t.client.list("turns/failed/"))).some(({ text }) => text() !== ""),
  );
  process.signal("SIGTERM");
  assert.equal((await process.end()).signal, "SIGTERM");
  assert.deepEqual(await Array.fromAsync(t.client.list({ prefix: "turns/" })), []);
});

clusterTest("deleting a wrong override is a correction", { nodes: 1 }, async ({ cluster }) => {
  await cluster.start();
  await using t = setting(cluster);
  await t.client.put("a/A", "1");
  const process = t.keva([
    ..."run a/ b/ --optional b/ --one-at-a-time turns --settle 0".split(" "),
    "--ready",
    "test -e x",
    "--",
    "sh",
    "-c",
    SCRIPT,
  ], { ME: "x" });
  await process.line(/is ready/);
  await t.client.put("b/A", "2");
  await until("the override works", () => process.text.match(/is ready/g)?.length === 2);
  await t.client.put("b/A", "wrong");
  await process.line(/ended with 3/);
  await t.client.delete("b/A");
  await until("the former value", () => starts(process).at(-1) === "start 1");
});

clusterTest("deleting the only override ends its halt", { nodes: 1 }, async ({ cluster }) => {
  await cluster.start();
  await using t = setting(cluster);
  await Promise.all([t.client.put("a/A", "1"), t.client.put("b/A", "2")]);
  const flags = ["--one-at-a-time", "turns", "--settle", "0", "--ready", "test -e x"];
  const process = t.keva(
    ["run", "a/", "b/", "--optional", "b", ...flags, "--", "sh", "-c", SCRIPT],
    { ME: "x" },
  );
  await process.line(/is ready/);
  await t.client.put("b/A", "wrong");
  await process.line(/ended with 3/);
  await t.client.delete("b/A");
  await process.line(/start 1/);
});

clusterTest(
  "an instance is registered while it settles, and no longer once it fails",
  { nodes: 1 },
  async ({ cluster }) => {
    await cluster.start();
    await using t = setting(cluster);
    await t.client.put("a/A_B", "new");
    const script =
      `(trap '' TERM; echo start $A_B; ${WAIT}) & until [ -e fail ]; do sleep 0.05; done`;
    const flags = "--one-at-a-time a/turns --settle 3600 --ready true --register s/x=x".split(" ");
    const process = t.keva(["run", "a/", "--grace", "3600", ...flags, "--", "sh", "-c", script]);
    await process.line(/start new/);
    await until("the key", async () => await t.client.get("s/x") !== null);
    Deno.writeTextFileSync(`${cluster.directory}/fail`, "");
    await until("no key", async () => await t.client.get("s/x") === null);
    Deno.writeTextFileSync(`${cluster.directory}/over`, "");
    await process.line(/has failed/);
  },
);

clusterTest(
  "a program that ends after Ctrl-C approves no change",
  { nodes: 1 },
  async ({ cluster }) => {
    await cluster.start();
    await using t = setting(cluster);
    await t.client.put("a/A", "1");
    const script = `trap 'touch stopping; ${WAIT}; exit' INT; echo start $A; ${WAIT}`;
    const flags = "--one-at-a-time turns --settle 0 --grace 3600 --register s/x=x".split(" ");
    const ready = "[ $A = 1 ] || { [ -e stopping ] && echo answer && echo passed >&2; }";
    const process = t.keva(["run", "a/", ...flags, "--ready", ready, "--", "sh", "-c", script]);
    await process.line(/is ready/);
    await t.client.put("a/A", "2");
    await process.line(/start 2/);
    process.signal("SIGINT");
    await process.line(/passed/);
    assert.doesNotMatch(process.text, /answer/);
    // An approval or a registration takes fewer requests than these.
    for (let round = 0; round < 100; round++) await t.client.put("other", "");
    assert.equal(await t.client.get("s/x"), null);
    Deno.writeTextFileSync(`${cluster.directory}/over`, "");
    await process.end();
    assert.notEqual(await t.client.get("turns/unproven"), null);
  },
);

clusterTest("a change that was taken back can be made again", { nodes: 1 }, async ({ cluster }) => {
  await using t = setting(cluster);
  const { failed, others } = await halted(t, cluster);
  await failed.kill();
  await t.client.put("a/A", "1");
  await until("the end of the halt", async () => await t.client.get("a/turns/unproven") === null);
  await t.client.put("a/A", "wrong");
  await until("another attempt", () => others.some((one) => starts(one).includes("start wrong")));
});

clusterTest("an instance that overrides the wrong value ends no halt", { nodes: 1 }, async (
  { cluster },
) => {
  await using t = setting(cluster);
  const { failed, others } = await halted(t, cluster);
  await t.client.put("b/A", "own");
  const flags = "--one-at-a-time a/turns --settle 0".split(" ");
  const own = t.keva(["run", "a/", "b/", ...flags, "--", "sh", "-c", WAIT]);
  await own.line(/program is ready/);
  await failed.kill();
  await t.client.put("a/B", "b");
  await until("its restart", () => own.text.match(/program is ready/g)?.length === 2);
  const from = others.map(({ lines }) => lines.length);
  await t.client.put("a/C", "c");
  await Promise.all(others.map((one, at) => one.line(/with the new A;/, { from: from[at]! })));
  for (const one of others) assert.deepEqual(starts(one), ["start 1"]);
});

clusterTest(
  "an instance that has never been ready falls back again after each failure",
  { nodes: 1 },
  async ({ cluster }) => {
    await cluster.start();
    await using t = setting(cluster);
    await t.client.put("a/A", "1");
    const script = `echo start $A; [ $A = wrong -o -e broken$ME ] && exit 3; touch $ME; ${WAIT}`;
    const flags = ["--one-at-a-time", "turns", "--settle", "0", "--ready", "test -e $ME"];
    const start = (ME: string) => t.keva(["run", "a/", ...flags, "--", "sh", "-c", script], { ME });
    Deno.writeTextFileSync(`${cluster.directory}/brokeny`, "");
    const [healthy, broken] = [start("x"), start("y")];
    await Promise.all([healthy.line(/is ready/), broken.line(/starts again at the next change/)]);
    await t.client.put("a/A", "wrong");
    await healthy.line(/not restarting/);
    await until("two fallbacks", () => /(with the former variables[^]*){2}/.test(broken.text));
    assert.match(broken.text, /or in 2 s[^]*or in 4 s/);
    Deno.removeSync(`${cluster.directory}/brokeny`);
    await broken.line(/program is ready/);
  },
);

clusterTest(
  "a failed instance restores the record of its halt",
  { nodes: 1 },
  async ({ cluster }) => {
    await using t = setting(cluster);
    await halted(t, cluster);
    await t.client.delete("a/turns/unproven");
    await until("its next attempt", async () => await t.client.get("a/turns/unproven") !== null);
  },
);

clusterTest(
  "a correction does not wait for a program that hangs",
  { nodes: 1 },
  async ({ cluster }) => {
    await using t = setting(cluster);
    const { process } = await hanging(t, cluster);
    await t.client.put("a/B", "b");
    await t.client.put("a/A", "2");
    await process.line(/start 2b/);
    await until(
      "the end",
      async () => (await Array.fromAsync(t.client.list("turns/"))).length === 0,
    );
  },
);

clusterTest(
  "an instance that hangs again after its restart holds the others back",
  { nodes: 1 },
  async ({ cluster }) => {
    await using t = setting(cluster);
    const { process, start } = await hanging(t, cluster);
    process.signal("SIGTERM");
    await process.end();
    const again = start();
    await again.line(/start hang/);
    assert.equal((await Array.fromAsync(t.client.list("turns/failed/"))).length, 1);
    await t.client.put("a/A", "2");
    await again.line(/program is ready/);
    assert.deepEqual(starts(again), ["start hang", "start 2"], "the former value is not needed");
    await until(
      "the end",
      async () => (await Array.fromAsync(t.client.list("turns/"))).length === 0,
    );
  },
);

clusterTest(
  "an instance that starts before the rollout of its values follows their correction",
  { nodes: 1 },
  async ({ cluster }) => {
    await using t = setting(cluster);
    const { process, start } = await hanging(t, cluster);
    const record = await t.client.get("turns/unproven");
    // The record is still that of an earlier change.
    await t.client.put("turns/unproven", record!.text().replace('["A",', '["B",'));
    const early = start();
    await early.line(/start hang/);
    await t.client.put("turns/unproven", record!.value);
    // Otherwise the other instance could end the halt before this one has read the record.
    await process.kill();
    await t.client.put("a/A", "2");
    await early.line(/start 2/);
  },
);

clusterTest("a correction ends a fallback that hangs", { nodes: 1 }, async ({ cluster }) => {
  await using t = setting(cluster);
  await halted(t, cluster);
  const process = t.keva([
    ..."run a/ --one-at-a-time a/turns --settle 0 --ready-within 3600".split(" "),
    ...["--ready", "[ $A = 2 ]", "--", "sh", "-c", SCRIPT],
  ], { ME: "w" });
  await process.line(/start 1/);
  await t.client.put("a/A", "2");
  await process.line(/program is ready/);
});
