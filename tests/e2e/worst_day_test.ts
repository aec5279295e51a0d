/** Restores, copies and late commands, with real processes and the command line. */

import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { clusterTest, type Node } from "./support/cluster.ts";
import { KEYED, keygen, keysFor } from "./support/keys.ts";
import { textOf } from "./support/kv.ts";
import { addNode, member } from "./support/members.ts";

clusterTest("a grown cluster is restored with each node's own file, after a change of a key", {
  nodes: 1,
  settings: KEYED,
}, async ({ cluster }) => {
  await keysFor(cluster);
  await cluster.start();
  const n1 = cluster.node("n1");
  const [n2, n3] = [await addNode(cluster, "n2"), await addNode(cluster, "n3")];
  const keva = async (...args: string[]) => {
    const { code, stdout, stderr } = await cluster.keva(args);
    assert.equal(code, 0, stderr);
    return textOf(stdout) + stderr;
  };
  await keygen(cluster, `${n2.data}/next`, "n2");
  Deno.renameSync(`${n2.data}/next/node.key`, `${n2.data}/node.key`);
  await n2.running.line(/own key changed/);
  assert.doesNotMatch(Deno.readTextFileSync(`${n2.data}/keva.toml`), /ssh-ed25519/);
  assert.doesNotMatch(await keva("check-config", "-i", "n2", "-w", n2.data), /not authorised/);
  await keva("put", "key", "saved");
  await keva("backup", "all.snap");

  const nodes = [n3, n2, n1];
  for (const node of nodes) await node.kill();
  for (const node of nodes) {
    for (const { name } of [...Deno.readDirSync(node.data)]) {
      if (name === "node.key" || name === "keva.toml") continue;
      Deno.removeSync(`${node.data}/${name}`, { recursive: true });
    }
    const said = await keva("restore", "all.snap", "-i", node.name, "-w", node.data);
    assert.match(said, /these members: n1, n2, n3\.\nIt is bootstrapped by n1, and adds n2 and n3/);
    node.start();
  }
  for (const node of nodes) await node.ready();
  await until(
    "three voters",
    async () => (await member(cluster, n1, "list")).match(/ voter/g)?.length === 3,
  );
  await keva("put", "new", "x", "-e", n3.endpoint);
  const values = [await keva("get", "key", "-e", n2.endpoint), await keva("get", "new")];
  assert.deepEqual(values, ["saved", "x"]);
});

clusterTest("a removal that waited in a frozen node leaves the next member of that name alone", {
  waitTime: 3,
}, async ({ cluster }) => {
  await cluster.start();
  const leader = await cluster.leader();
  const [frozen] = await cluster.followers() as [Node];
  const n4 = await addNode(cluster, "n4", { at: leader });
  frozen.freeze();
  const byHand = fetch(`http://${frozen.endpoint}/v1/members?name=n4`, { method: "DELETE" });
  byHand.catch(() => {}); // It is awaited below, and must not hide an earlier failure.
  const both = `${frozen.endpoint},${leader.endpoint}`;
  const removed = await cluster.keva(["member", "remove", "n4", "-e", both, "--timeout", "10"]);
  assert.equal(removed.code, 0, removed.stderr);
  await n4.running.end();
  Deno.removeSync(n4.data, { recursive: true });
  await n4.join(await member(cluster, leader, "invite", "n4")).line(/has all data/);
  frozen.thaw();
  const late = await byHand;
  assert.deepEqual([late.status, (await late.json()).effect], [503, "none"]);
  await frozen.ready();
  assert.match(await member(cluster, frozen, "list"), /^n4 +voter/m);
});
