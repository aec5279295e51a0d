/** Members are identified by name and data directory. Other directories are refused. */

import assert from "node:assert/strict";
import { limits } from "../../../src/base/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";

/** Long enough for every election, reconnection and log message. */
const LONG_MS = 90_000;

Deno.test("members: an acknowledged write survives the loss of one disk while other nodes are down", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  cluster.crash("n3");
  await cluster.ready();
  assert.equal((await cluster.put("n1", "key", "value")).ok, true);
  for (const id of ["n1", "n2"]) cluster.crash(id);
  cluster.wipe("n1");
  for (const id of ["n1", "n3"]) assert.equal((await cluster.start(id)).ok, true);
  for (let time = 0; time < LONG_MS; time += 5_000) {
    await cluster.clock.advance(5_000);
    for (const id of ["n1", "n3"]) {
      assert.equal(cluster.node(id).status().leader, null, `${id} follows somebody`);
    }
  }
  const read = await cluster.get("n3", "key", 500);
  assert.ok(typeof read === "object" && read.code === "noLeader");
  // n2 has the write on its disk. It completes the majority, which the emptied n1 cannot.
  await cluster.start("n2");
  await cluster.clock.until(() => cluster.node("n3").status().leader !== null);
  for (const id of ["n2", "n3"]) assert.equal(await cluster.get(id, "key"), "value");
  assert.equal(cluster.node("n1").status().leader, null);
});

Deno.test("members: a node with an emptied disk reports why it takes no part, and so do the others", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  for (const id of cluster.ids) cluster.crash(id);
  cluster.wipe("n1");
  for (const id of cluster.ids) await cluster.start(id);
  await cluster.clock.advance(LONG_MS);
  const { trouble, term, leader } = cluster.node("n1").status();
  assert.equal(cluster.node("n1").status().isOnOtherDirectory, true);
  assert.match(trouble ?? "", /other nodes refuse n1 \(n2: refused: n1 is bound to data dir/);
  assert.match(trouble ?? "", /its data was lost.*"A node lost its data" in docs\/runbooks\.md/);
  assert.deepEqual({ term, leader }, { term: 0, leader: null });
  const complaints = said(cluster, "n1", /^this node takes no part .*is bound to data directory/);
  assert.ok(complaints >= 1 && complaints <= 2, `${complaints} complaints`);
  for (const id of ["n2", "n3"]) {
    assert.ok(said(cluster, id, /^identity refused .*n1 is bound to data directory/) >= 1);
    assert.equal(cluster.node(id).status().trouble, undefined);
    assert.equal((await cluster.put(id, "key", id)).ok, true);
  }
  const read = await cluster.get("n1", "key", limits.readyTimeoutMs);
  assert.ok(typeof read === "object" && /refuse n1/.test(read.reason));
});

Deno.test("members: a new cluster serves no requests until all nodes have connected", async () => {
  const cluster = new SimCluster({ nodes: 3 });
  for (const id of ["n1", "n2"]) await cluster.start(id);
  await cluster.clock.advance(LONG_MS);
  const { trouble, leader } = cluster.node("n1").status();
  assert.equal(leader, null);
  assert.match(trouble ?? "", /is new and needs all of its nodes once: n3 cannot be reached/);
  const written = await cluster.put("n2", "key", "value", 500);
  assert.ok(!written.ok && written.error.effect === "none");
  await cluster.start("n3");
  await cluster.ready();
  for (const id of cluster.ids) assert.equal(cluster.node(id).status().trouble, undefined);
});

Deno.test("members: a node that starts alone after a crash of all does not call the cluster new", async () => {
  const cluster = new SimCluster({ nodes: 3 });
  for (const id of cluster.ids) await cluster.start(id);
  await cluster.clock.until(() => {
    const { stable, last } = cluster.node("n1").consensus;
    return isBound(cluster, "n1") && stable === last.index;
  });
  for (const id of cluster.ids) cluster.crash(id);
  await cluster.start("n1");
  await cluster.clock.advance(LONG_MS);
  assert.ok(cluster.node("n1").consensus.isBootstrapping, "it does not know of the commit");
  const { leader, trouble } = cluster.node("n1").status();
  assert.deepEqual({ leader, trouble }, { leader: null, trouble: undefined });
});

Deno.test("members: an unbound voter and an emptied disk are no majority after the founding", async () => {
  // `late` votes, and stops before the binding reaches it. Then the disk of `lost` is lost.
  const cluster = new SimCluster({ nodes: 3 });
  for (const id of cluster.ids) await cluster.start(id);
  await cluster.clock.until(() => cluster.running.some((id) => isBound(cluster, id)));
  const binder = cluster.running.find((id) => isBound(cluster, id)) as string;
  const [lost, late] = cluster.ids.filter((id) => id !== binder) as [string, string];
  assert.equal(isBound(cluster, late), false);
  cluster.crash(late);
  await cluster.clock.until(() => !cluster.node(lost).consensus.isBootstrapping);
  assert.equal((await cluster.put(binder, "key", "value")).ok, true);
  for (const id of [binder, lost]) cluster.crash(id);
  cluster.wipe(lost);
  for (const id of [lost, late]) await cluster.start(id);
  await cluster.clock.advance(LONG_MS);
  for (const id of [lost, late]) assert.equal(cluster.node(id).status().leader, null);
  await cluster.start(binder);
  assert.equal(await cluster.get(late, "key", 30_000), "value");
});

Deno.test("members: a crash during the founding only delays it", async () => {
  for (let moment = 0; moment < 60; moment++) {
    const cluster = new SimCluster({ nodes: 3, seed: 100 + moment });
    for (const id of cluster.ids) await cluster.start(id);
    await cluster.clock.advance(moment * 10);
    const victim = cluster.ids[moment % 3] as string;
    cluster.crash(victim, "random");
    await cluster.clock.advance(500);
    assert.equal((await cluster.start(victim)).ok, true);
    await cluster.ready();
    for (const id of cluster.ids) assert.equal((await cluster.put(id, "key", id)).ok, true);
    const bindings = cluster.ids.map((id) => JSON.stringify(cluster.node(id).membership));
    assert.equal(new Set(bindings).size, 1, `after ${moment * 10} ms`);
  }
});

Deno.test("members: the binding survives compaction, snapshots and restarts", async () => {
  const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 50, segmentBytes: 65_536 });
  const before = cluster.node("n1").membership;
  for (let n = 0; n < 20; n++) {
    const offered = Array.from({ length: 600 }, (_, i) => cluster.offer("n1", `k${i}`, `${n}`));
    await cluster.wait(Promise.all(offered));
  }
  await cluster.clock.until(() => cluster.node("n2").status().firstIndex > 3);
  for (let round = 0; round < 2; round++) {
    for (const id of cluster.ids) cluster.crash(id, "random");
    for (const id of cluster.ids) assert.equal((await cluster.start(id)).ok, true);
    await cluster.ready();
  }
  for (const id of cluster.ids) assert.deepEqual(cluster.node(id).membership, before);
  for (const id of cluster.ids) cluster.crash(id);
  cluster.wipe("n2");
  for (const id of cluster.ids) await cluster.start(id);
  await cluster.clock.advance(LONG_MS);
  assert.match(cluster.node("n2").status().trouble ?? "", /refuse n2/);
  assert.equal(await cluster.get("n3", "k0"), "19");
});

function isBound(cluster: SimCluster, id: string): boolean {
  return cluster.node(id).membership.voters.every(({ directory }) => directory !== "");
}

function said(cluster: SimCluster, id: string, what: RegExp): number {
  return (cluster.logged.get(id) ?? []).filter((line) => what.test(line)).length;
}
