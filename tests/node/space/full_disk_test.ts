/**
 * Nodes with full disks: reads continue, writes fail clearly, and succeed again when there is
 * space.
 */

import assert from "node:assert/strict";
import { limits } from "../../../src/base/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";

/** Does not fit into the preallocated room of a log. */
const LARGE = "large ".repeat(50_000);

function fill(cluster: SimCluster, ids: readonly string[]): void {
  for (const id of ids) cluster.disk(id).faults.capacityBytes = cluster.disk(id).usedBytes;
}

function free(cluster: SimCluster): void {
  for (const id of cluster.ids) cluster.disk(id).faults.capacityBytes = Infinity;
}

/** Nodes look for space once a second. Writes fail until a majority has found some. */
async function writesResume(cluster: SimCluster, id: string): Promise<void> {
  for (let attempt = 1;; attempt++) {
    const answer = await cluster.put(id, "key", "after");
    if (answer.ok) return;
    assert.ok(answer.error.code === "diskFull" && attempt < 50, answer.error.reason);
    await cluster.clock.advance(100);
  }
}

async function assertConverges(cluster: SimCluster): Promise<void> {
  await cluster.converged();
  assert.equal(new Set(cluster.digests()).size, 1);
}

/** With few entries between snapshots, a follower soon lacks entries that are in no log. */
for (const snapshotEntries of [1_000_000, 50]) {
  const how = snapshotEntries === 50 ? "by snapshots" : "by the log";
  Deno.test(`full disk: a follower serves reads however far behind it is, ${how}`, async () => {
    const usual = limits.logTailEntries;
    Object.assign(limits, { logTailEntries: 10 });
    try {
      const cluster = await SimCluster.started({ nodes: 3, snapshotEntries });
      const leader = await cluster.leader();
      const full = await cluster.follower();
      fill(cluster, [full]);
      assert.equal((await cluster.put(leader, "large", LARGE)).ok, true);
      await cluster.clock.until(() => cluster.node(full).status().diskFull);
      const stored = cluster.node(full).consensus.last.index;
      for (let round = 1; round <= 5 * limits.inflightAppendsMax; round++) {
        assert.equal((await cluster.put(leader, "key", `${round}`)).ok, true);
        assert.equal(await cluster.get(full, "key"), `${round}`);
      }
      assert.equal(cluster.node(full).consensus.last.index, stored, "its log takes no memory");
      assert.equal(cluster.node(full).metrics().wal.queuedWrites, 0);

      cluster.crash(full);
      fill(cluster, [full]);
      assert.equal((await cluster.start(full)).ok, true);
      assert.equal(cluster.node(full).consensus.last.index, stored, "it has what it had stored");
      assert.equal((await cluster.put(leader, "large", `more ${LARGE}`)).ok, true);
      assert.equal(await cluster.get(full, "large"), `more ${LARGE}`);
      assert.equal((await cluster.put(full, "key", "from there")).ok, true);
      assert.equal(await cluster.get(full, "key"), "from there");

      free(cluster);
      await assertConverges(cluster);
      assert.ok(cluster.node(full).consensus.last.index > stored);
      cluster.crash(full);
      assert.equal((await cluster.start(full)).ok, true);
      assert.equal(await cluster.get(full, "key"), "from there");
    } finally {
      Object.assign(limits, { logTailEntries: usual });
    }
  });
}

Deno.test("full disk: a node that starts far behind a new leader serves reads", async () => {
  const usual = limits.logTailEntries;
  Object.assign(limits, { logTailEntries: 1 });
  try {
    const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 10 });
    const full = await cluster.follower();
    await cluster.stop(full);
    const others = cluster.running;
    for (let round = 1; round <= 50; round++) {
      assert.equal((await cluster.put(others[0] as string, "key", `${round}`)).ok, true);
    }
    for (const id of others) await cluster.stop(id);
    fill(cluster, [full]);
    for (const id of cluster.ids) assert.equal((await cluster.start(id)).ok, true);
    assert.equal(await cluster.get(full, "key"), "50");
    assert.equal(cluster.node(full).status().diskFull, true);
  } finally {
    Object.assign(limits, { logTailEntries: usual });
  }
});

Deno.test("full disk: a leader refuses writes immediately if no follower can store them", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const leader = await cluster.leader();
  const followers = cluster.ids.filter((id) => id !== leader);
  assert.equal((await cluster.put(leader, "key", "before")).ok, true);
  fill(cluster, followers);
  const first = await cluster.put(leader, "large", LARGE, 1_000);
  assert.ok(!first.ok);
  assert.equal(first.error.effect, "unknown", "it is in the log of the leader");
  for (const id of cluster.ids) {
    const startedAt = cluster.clock.now();
    const refused = await cluster.put(id, "key", "during");
    assert.ok(!refused.ok);
    assert.deepEqual([refused.error.code, refused.error.effect], ["diskFull", "none"]);
    for (const follower of followers) assert.match(refused.error.reason, new RegExp(follower));
    assert.ok(cluster.clock.now() - startedAt < 100, "at once");
    assert.equal(await cluster.get(id, "key"), "before");
  }
  free(cluster);
  await writesResume(cluster, leader);
  await assertConverges(cluster);
});

for (const nodes of [1, 3]) {
  Deno.test(`full disk: with ${nodes} full disks, reads continue and writes fail`, async () => {
    const cluster = await SimCluster.started({ nodes });
    assert.equal((await cluster.put("n1", "key", "before")).ok, true);
    await cluster.converged();
    fill(cluster, cluster.ids);
    const leader = await cluster.leader();
    void cluster.offer(leader, "large", LARGE, 2_000); // nobody can tell what becomes of it
    await cluster.clock.until(() => cluster.node(leader).status().diskFull);
    for (let round = 0; round < 3; round++) {
      await cluster.clock.advance(10_000);
      for (const id of cluster.ids) assert.equal(await cluster.get(id, "key"), "before");
      const refused = await cluster.put(leader, "key", "during");
      assert.ok(!refused.ok);
      assert.deepEqual([refused.error.code, refused.error.effect], ["diskFull", "none"]);
    }
    free(cluster);
    await writesResume(cluster, leader);
  });
}

Deno.test("full disk: a leader with a full disk hands leadership over, and accepts writes again later", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const full = await cluster.leader();
  fill(cluster, [full]);
  const first = await cluster.put(full, "key", LARGE, 10_000);
  assert.ok(first.ok || first.error.effect !== "none" || first.error.code === "diskFull");
  await cluster.clock.until(() => cluster.node(full).status().role !== "leader");
  const other = cluster.running.find((id) => id !== full) as string;
  assert.equal((await cluster.put(other, "key", "other", 10_000)).ok, true);
  free(cluster);
  await writesResume(cluster, full);
  await assertConverges(cluster);
});

for (const nodes of [1, 3]) {
  Deno.test(`full disk: ${nodes} nodes elect and serve reads on full disks, however often they start`, async () => {
    const cluster = await SimCluster.started({ nodes });
    assert.equal((await cluster.put("n1", "key", "before")).ok, true);
    await cluster.converged();
    fill(cluster, cluster.ids);
    void cluster.offer(await cluster.leader(), "large", LARGE, 2_000);
    await cluster.clock.until(() => cluster.ids.some((id) => cluster.node(id).status().diskFull));
    const loseLeader = async () => {
      const leader = await cluster.leader();
      cluster.crash(leader);
      if (nodes > 1) {
        for (const id of cluster.running) assert.equal(await cluster.get(id, "key"), "before");
      }
      fill(cluster, [leader]);
      assert.equal((await cluster.start(leader)).ok, true);
    };
    const loseAll = async () => {
      for (const id of cluster.ids) cluster.crash(id);
      fill(cluster, cluster.ids);
      for (const id of cluster.ids) assert.equal((await cluster.start(id)).ok, true);
    };
    const stopAll = async () => {
      for (const id of cluster.ids) await cluster.stop(id);
      fill(cluster, cluster.ids);
      for (const id of cluster.ids) assert.equal((await cluster.start(id)).ok, true);
    };
    for (const restart of [loseLeader, loseAll, stopAll, loseLeader, stopAll, loseAll]) {
      await restart();
      for (const id of cluster.ids) assert.equal(await cluster.get(id, "key"), "before");
    }
    free(cluster);
    await writesResume(cluster, "n1");
    await assertConverges(cluster);
  });
}
