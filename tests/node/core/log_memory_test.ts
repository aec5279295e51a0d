/** Old entries leave the memory before a snapshot covers them, and followers still get them. */

import assert from "node:assert/strict";
import { EMPTY, utf8 } from "../../../src/base/mod.ts";
import { overwrite } from "../../storage/support.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";

const SNAPSHOT_BYTES = 4 * 1024 * 1024;

/** A cluster with 3 MB of log and no snapshot, of which one node has missed all. */
async function withAbsentNode(): Promise<{ cluster: SimCluster; leader: string; absent: string }> {
  const cluster = await SimCluster.started({ nodes: 3, snapshotBytes: SNAPSHOT_BYTES });
  const [leader, absent] = [await cluster.leader(), await cluster.follower()];
  cluster.kill(absent);
  for (let i = 0; i < 100; i++) {
    const value = `${i}`.padEnd(i % 50 === 9 ? 300_000 : 25_000);
    assert.ok((await cluster.put(leader, `${i}`, value)).ok);
  }
  return { cluster, leader, absent };
}

async function snapshotsToCatchUp(cluster: SimCluster, id: string): Promise<number> {
  await cluster.start(id);
  await cluster.converged();
  assert.equal(new Set(cluster.digests()).size, 1);
  return cluster.node(id).metrics().snapshots.received;
}

Deno.test("A follower that returns gets evicted entries from disk, not a snapshot", async () => {
  const { cluster, absent } = await withAbsentNode();
  for (const id of cluster.running) {
    const { memory, status } = cluster.node(id).metrics();
    assert.equal(status.snapshotIndex, 0);
    assert.ok(memory.log > 0 && memory.log <= SNAPSHOT_BYTES / 8, `${memory.log}`);
    assert.ok(memory.items > 0 && memory.items + memory.history < 100_000, "values are on disk");
  }
  assert.equal(await snapshotsToCatchUp(cluster, absent), 0);
});

Deno.test("A leader reads entries from disk that it has stored before its restart", async () => {
  const { cluster, absent } = await withAbsentNode();
  for (const id of cluster.running) {
    cluster.crash(id);
    await cluster.start(id);
  }
  await cluster.ready();
  assert.equal(await snapshotsToCatchUp(cluster, absent), 0);
});

Deno.test("A leader whose log on disk is damaged takes a snapshot for the follower", async () => {
  const { cluster, leader, absent } = await withAbsentNode();
  const disk = cluster.disk(leader);
  overwrite(disk, `data/wal/${disk.list("data/wal")[0]}`, 700_000, Uint8Array.of(1, 2, 3));
  assert.equal(await snapshotsToCatchUp(cluster, absent), 1);
  assert.ok(cluster.logged.get(leader)?.some((line) => line.includes("log cannot be read")));
});

Deno.test("A leader reads nothing from disk for a follower that is down", async () => {
  const { cluster, leader } = await withAbsentNode();
  await cluster.clock.advance(2 * cluster.electionTimeoutMs);
  const disk = cluster.disk(leader);
  const open = disk.open.bind(disk);
  disk.open = (path, mode) => mode === "read" ? assert.fail(`${path} is read`) : open(path, mode);
  await cluster.clock.advance(2 * cluster.electionTimeoutMs);
  assert.ok((await cluster.put(leader, "still", "leading")).ok);
});

Deno.test("A follower that cannot apply yet, as while it loads a snapshot, leaves its log on disk", async () => {
  const cluster = await SimCluster.started({ nodes: 3, logMemoryBytes: 65_536 });
  const [leader, slow] = [await cluster.leader(), await cluster.follower()];
  const { applier } = cluster.node(slow).parts;
  const advance = applier.advance;
  applier.advance = () => false;
  for (let i = 0; i < 100; i++) {
    assert.ok((await cluster.put(leader, `${i}`, `${i}`.padEnd(i === 9 ? 300_000 : 25_000))).ok);
  }
  await cluster.clock.until(() => cluster.node(slow).consensus.commit > 100);
  const { memory, status } = cluster.node(slow).metrics();
  assert.ok(status.applied < 10 && memory.log <= 5 * 65_536, `${status.applied} ${memory.log}`);
  applier.advance = advance;
  await cluster.converged();
  assert.equal(new Set(cluster.digests()).size, 1);
});

Deno.test("The answer to a write that was applied from disk shows that write", async () => {
  const cluster = await SimCluster.started({ nodes: 3, logMemoryBytes: 0 });
  const node = cluster.node(await cluster.leader());
  const { applier } = node.parts;
  const advance = applier.advance;
  applier.advance = () => false;
  const values = Array.from({ length: 24 }, (_, at) => utf8(`${at}`.padEnd(40_000)));
  const outcomes = [];
  for (const [at, value] of values.entries()) {
    const key = utf8(`${at}`);
    const steps = [
      { kind: "put", key, value, lease: 0n, returnsPrevious: false },
      { kind: "delete", keys: key, returnsPrevious: true },
    ] as const;
    const action = { kind: "if", checks: [], steps, elseSteps: [] } as const;
    const { commit } = node.consensus;
    outcomes.push(node.execute({ action }, cluster.clock.now() + 5_000));
    await cluster.clock.until(() => node.consensus.commit > commit);
  }
  applier.advance = advance;
  for (const [at, outcome] of (await cluster.wait(Promise.all(outcomes))).entries()) {
    const applied = valueOf(outcome);
    assert.ok(applied.kind === "actionApplied" && applied.result.kind === "branch");
    const deleted = applied.result.results[1];
    assert.ok(deleted?.kind === "items");
    const found = deleted.items.map(({ key, item }) => [key, item.value.subarray(0, 2)]);
    assert.deepEqual(found, [[utf8(`${at}`), values[at]?.subarray(0, 2)]]);
  }
});

Deno.test("The metrics count the tables, which take more memory than short keys", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  const [node, keys] = [cluster.node(await cluster.leader()), 8_000];
  for (let first = 0; first < keys; first += 100) {
    const mutations = Array.from(
      { length: 100 },
      (
        _,
        at,
      ) => ({ kind: "put", key: utf8(`${first + at}`), value: EMPTY, contentType: "" } as const),
    );
    assert.ok(
      (await cluster.wait(node.execute({ checks: [], mutations }, cluster.clock.now() + 5_000))).ok,
    );
  }
  const bytesPerKey = node.metrics().memory.tables / keys;
  assert.ok(bytesPerKey >= 60 && bytesPerKey < 100, `${bytesPerKey}`);
});
