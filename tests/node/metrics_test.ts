/** The metrics and the status of a node. */

import assert from "node:assert/strict";
import { totalCount, utf8 } from "../../src/base/mod.ts";
import { SimCluster } from "../support/sim_cluster.ts";

Deno.test("Node.metrics() of the leader contains the position of each follower", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const leader = cluster.node(await cluster.leader());
  const [lagging, other] = cluster.ids.filter((id) => id !== leader.id) as [string, string];
  await cluster.converged();
  cluster.disk(lagging).holdSyncs();
  for (let i = 0; i < 5; i++) await cluster.put(leader.id, `key ${i}`, "value");
  await cluster.clock.advance(100);
  const { status, raft } = leader.metrics();
  assert.equal(raft.matched.get(other), status.lastIndex);
  assert.equal(raft.matched.get(lagging), status.lastIndex - 5);
  assert.equal(cluster.node(other).metrics().raft.matched.size, 0, "a follower does not know");
  cluster.disk(lagging).releaseSyncs();
});

Deno.test("Node.metrics() counts forwards on the follower and proposals on the leader", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const leader = cluster.node(await cluster.leader());
  const follower = cluster.node(await cluster.follower());
  const before = leader.metrics().writes.proposals;
  const puts = ["a", "b", "c"].map((key) => cluster.offer(follower.id, key, "value"));
  await cluster.wait(Promise.all(puts));
  const { forwardCommands } = follower.metrics().writes;
  assert.deepEqual([totalCount(forwardCommands), forwardCommands.sum], [1, 3]);
  assert.equal(leader.metrics().writes.proposals - before, 3);
  const { appendEntries } = leader.metrics().raft;
  assert.ok(appendEntries.sum >= 6, "three to each of two followers");
  assert.equal(totalCount(follower.metrics().raft.appendEntries), 0);
});

Deno.test("Node.metrics() counts elections and changes of leader", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const leader = await cluster.leader();
  const elected = cluster.ids.map((id) => cluster.node(id).metrics().raft);
  assert.equal(elected.reduce((sum, { elections }) => sum + elections, 0), 1);
  assert.deepEqual(elected.map(({ leaderChanges }) => leaderChanges), [1, 1, 1]);
  cluster.crash(leader);
  await cluster.leader();
  await cluster.ready();
  for (const id of cluster.running) {
    assert.equal(cluster.node(id).metrics().raft.leaderChanges, 2, id);
  }
});

Deno.test("Node.metrics() shows which links are up", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  assert.deepEqual(cluster.node("n1").metrics().links.up, new Map([["n2", true], ["n3", true]]));
  cluster.kill("n3");
  await cluster.clock.advance(100);
  assert.deepEqual(cluster.node("n1").metrics().links.up, new Map([["n2", true], ["n3", false]]));
});

Deno.test("Node.metrics() counts snapshots", async () => {
  const cluster = await SimCluster.started({ nodes: 1, snapshotEntries: 20 });
  const snapshots = () => cluster.node("n1").metrics().snapshots;
  assert.deepEqual([totalCount(snapshots().durationMs), snapshots().lastBytes], [0, undefined]);
  for (let i = 0; i < 50; i++) await cluster.put("n1", `key ${i}`, "value");
  await cluster.clock.until(() => totalCount(snapshots().durationMs) === 2);
  assert.ok(snapshots().lastBytes as number > 0);
  assert.deepEqual([snapshots().failed, snapshots().received], [0, 0]);
});

Deno.test("Node.metrics() shows the delay of the event loop", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  const late = () => {
    const { counts, bounds } = cluster.node("n1").metrics().loopDelayMs;
    return counts.reduce((sum, count, at) => (bounds[at - 1] ?? 0) >= 200 ? sum + count : sum, 0);
  };
  await cluster.clock.advance(1_000);
  assert.equal(late(), 0);
  cluster.host("n1").pause();
  await cluster.clock.advance(400);
  cluster.host("n1").resume();
  await cluster.clock.advance(1_000);
  assert.equal(late(), 1, "one stall, one late tick");
});

Deno.test("Node.status() shows recent delays of the disk and of the event loop", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  const { clock } = cluster;
  const status = () => cluster.node("n1").status();
  cluster.disk("n1").holdSyncs();
  const put = cluster.offer("n1", "key", "value");
  await clock.advance(300);
  cluster.disk("n1").releaseSyncs();
  await cluster.wait(put);
  assert.ok(status().fsyncP99Ms as number > 200);
  assert.ok(status().loopDelayP99Ms as number < 1);
  await clock.advance(150_000);
  assert.equal(status().fsyncP99Ms, undefined, "nothing was written for two minutes");
});

Deno.test("the status says how far the history reaches, and the metrics count cleaned files", async () => {
  const cluster = await SimCluster.started({
    nodes: 1,
    segmentBytes: 65_536,
    historyBytes: 50_000,
  });
  const node = cluster.node("n1");
  for (let i = 0; i < 100; i++) {
    await cluster.put("n1", i % 5 === 0 ? `key ${i}` : "key", "v".repeat(10_000));
  }
  await cluster.clock.advance(1_000);
  const { status, values } = node.metrics();
  const { oldestRevision = 0, sinceMs = 0, sizeBytes = 0 } = status.history ?? {};
  // One of the last five writes has replaced no value.
  assert.equal(oldestRevision, status.applied - 5);
  assert.ok(sizeBytes > 40_000 && sizeBytes <= 50_000, `${sizeBytes}`);
  assert.ok(Math.abs((status.clusterTimeMs as number) - 1_000 - sinceMs) < 200);
  assert.ok(status.valueFileBytes as number >= 210_000);
  assert.equal(status.usedBytes as number - (status.usedKeyBytes as number), 210_000);
  assert.ok(values.cleanedFiles > 0);
});

Deno.test("a node whose next entry needs a lost value says so in its status", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  await cluster.put("n1", "key", "value");
  await cluster.dropLog("n1");
  const checks = [{ kind: "value", key: utf8("key"), value: utf8("value") }] as const;
  const mutations = [{ kind: "delete", key: utf8("other") }] as const;
  await cluster.wait(cluster.node("n1").execute({ checks, mutations }, Infinity));
  cluster.crash("n1");
  const disk = cluster.disk("n1");
  disk.corrupt(`data/values/${disk.list("data/values")[0]}`, 0, 1);
  await cluster.start("n1");
  await cluster.clock.until(() => cluster.node("n1").status().outage !== undefined);
  const { outage, damage } = cluster.node("n1").status();
  assert.match(outage?.reason ?? "", /needs a value that it cannot read/);
  assert.deepEqual([outage?.isPlanned, damage?.unrepaired, damage?.isBlocking], [false, 1, true]);
});

Deno.test("the status leaves out memory that the kernel can drop, so the doctor raises no false alarm", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  const { process } = cluster.host("n1");
  const usage = process.usage();
  process.usage = () => ({ ...usage, residentBytes: 900 });
  process.privateBytes = () => 300;
  await cluster.clock.advance(60_000);
  assert.equal(cluster.node("n1").metrics().status.residentBytes, 300);
});

Deno.test("Node.metrics() counts the memory of remembered requests", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  const node = cluster.node("n1");
  const before = node.metrics().memory.requests;
  const command = { checks: [], mutations: [{ kind: "delete", key: utf8("k") }] } as const;
  await cluster.wait(node.execute({ ...command, request: "once" }, cluster.clock.now() + 5_000));
  assert.ok(node.metrics().memory.requests > before);
});
