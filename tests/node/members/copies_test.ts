/** A node on an older copy of its data directory, or on a clone, never takes part again. */

import assert from "node:assert/strict";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { openRecovery } from "../../../src/server/setup/mod.ts";
import { disksOf } from "../../support/disks_of.ts";
import { SimCluster } from "../../support/sim_cluster.ts";

async function started() {
  const cluster = new SimCluster({ nodes: 3 });
  for (const id of cluster.ids) {
    await cluster.start(id);
  }
  await cluster.ready();
  await cluster.put("n1", "key", "old");
  await cluster.clock.advance(1_000);
  const leader = await cluster.leader();
  const [follower, lagging] = cluster.ids.filter((id) => id !== leader) as [string, string];
  return { cluster, leader, follower, lagging };
}

async function restart(cluster: SimCluster, id: string): Promise<void> {
  cluster.kill(id);
  await cluster.start(id);
  await cluster.ready();
  await cluster.clock.advance(1_000);
}

async function assertHaltsForGood(cluster: SimCluster, id: string, why: RegExp): Promise<void> {
  await cluster.clock.until(() => !cluster.isRunning(id));
  assert.match(cluster.halted.get(id) ?? "", why);
  for (const _ of [1, 2, 3]) {
    cluster.crash(id);
    const again = await cluster.start(id);
    assert.match(again.ok ? "started" : again.error.reason, /has stopped for good/);
  }
}

Deno.test("a node that has lost acknowledged entries stays down", async () => {
  const { cluster, leader, follower, lagging } = await started();
  const copy = cluster.disk(follower).afterCrash("drop");
  cluster.kill(lagging);
  assert.ok((await cluster.put(leader, "key", "new")).ok);
  cluster.kill(follower);
  cluster.copyTo(follower, copy);
  await cluster.start(follower);
  await assertHaltsForGood(cluster, follower, /acknowledged entries were lost.*member replace/);
  cluster.kill(leader);
  await cluster.start(lagging);
  await cluster.clock.advance(10_000);
  await cluster.start(leader);
  assert.equal(await cluster.get(lagging, "key", 30_000), "new");
});

for (const starts of [1, 3]) {
  Deno.test(`a node that was down refuses a copy from ${starts} starts ago, without a leader`, async () => {
    const { cluster, leader, follower, lagging } = await started();
    const copy = cluster.disk(follower).afterCrash("drop");
    for (let count = 0; count < starts; count++) await restart(cluster, follower);
    cluster.crash(lagging);
    assert.ok((await cluster.put(leader, "key", "new")).ok);
    for (const id of [leader, follower]) cluster.crash(id);
    cluster.copyTo(follower, copy);
    for (const id of [follower, lagging]) await cluster.start(id);
    await assertHaltsForGood(cluster, follower, /was at start \d of its data directory before/);
    await cluster.start(leader);
    assert.equal(await cluster.get(lagging, "key", 30_000), "new");
  });
}

for (const role of ["leader", "follower"] as const) {
  Deno.test(`the clone of a running ${role} stops, and the original goes on`, async () => {
    const { cluster, ...roles } = await started();
    const original = roles[role];
    cluster.names.set("clone", original);
    cluster.copyTo("clone", cluster.disk(original));
    assert.ok((await cluster.put(original, "key", "new")).ok);
    await cluster.start("clone");
    await assertHaltsForGood(cluster, "clone", /already runs in another process/);
    assert.deepEqual([...cluster.halted.keys()], ["clone"]);
    assert.equal(await cluster.leader(), roles.leader);
    await restart(cluster, original);
    assert.equal(await cluster.get(original, "key"), "new");
  });
}

Deno.test("a node remembers its damage on a full disk, and a recovery does not rely on it", async () => {
  const { cluster, leader, follower, lagging } = await started();
  const copy = cluster.disk(follower).afterCrash("drop");
  await restart(cluster, follower);
  cluster.kill(follower);
  cluster.copyTo(follower, copy);
  cluster.disk(follower).faults.capacityBytes = cluster.disk(follower).usedBytes;
  await cluster.start(follower);
  await assertHaltsForGood(cluster, follower, /member replace/);
  cluster.kill(lagging);
  const disk = disksOf(new Map(cluster.ids.map((id) => [id, cluster.disk(id)])));
  const ports = { disk, hash: nativeHash(), clock: cluster.clock };
  const recovery = openRecovery({ ports, paths: [`/${follower}`, `/${lagging}`] });
  assert.deepEqual(recovery.ok && recovery.value.missing.toSorted(), [leader, follower].sort());
});

Deno.test("a leader that meets another one of its term stays down", async () => {
  const { cluster, leader: to, follower: from } = await started();
  const { inbox, consensus: { term } } = cluster.node(to);
  const message = { kind: "heartbeat", from, to, term, commit: 0, round: 0 } as const;
  inbox.onMessage(from, { kind: "raft", message });
  await assertHaltsForGood(cluster, to, /both .* lead in term/);
});
