/** The limits of the history: the settings, and the size and free space of the disk. */

import assert from "node:assert/strict";
import { SimCluster } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";
import { withLimits } from "../../support/with_limits.ts";
import { utf8 } from "../../../src/base/mod.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import type { SimDisk } from "../../support/sim_disk.ts";

const KIB = 1024;

async function overwrite(cluster: SimCluster, times: number, bytes: number): Promise<void> {
  const leader = await cluster.leader();
  for (let left = times; left > 0; left--) {
    valueOf(await cluster.put(leader, "key", "v".repeat(bytes)));
  }
}

Deno.test("storage.history_bytes applies on every node, also after it has received a snapshot", () =>
  withLimits({ logTailEntries: 1 }, async () => {
    const historyBytes = 16 * KIB;
    const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 20, historyBytes });
    const late = await cluster.follower();
    cluster.kill(late);
    await overwrite(cluster, 50, KIB);
    await cluster.start(late);
    await cluster.converged();
    assert.equal(cluster.node(late).metrics().snapshots.received, 1);
    await overwrite(cluster, 50, KIB);
    await cluster.converged();
    for (const id of cluster.ids) {
      const { sizeBytes } = cluster.node(id).state.history;
      assert.ok(sizeBytes <= historyBytes && sizeBytes > historyBytes / 2, `${id}: ${sizeBytes}`);
    }
  }));

Deno.test("storage.history drops changes when they are that old, also on an idle node", async () => {
  const cluster = await SimCluster.started({ nodes: 1, historyMs: 60_000 });
  const { state } = cluster.node("n1");
  await overwrite(cluster, 3, KIB);
  const { applied } = state;
  await cluster.clock.advance(55_000);
  assert.ok(state.history.floor <= applied - 3);
  await cluster.clock.advance(10_000);
  assert.deepEqual([state.history.floor, state.history.sizeBytes], [applied, 0]);
});

Deno.test("history that has expired on an idle cluster does not return with a restart", async () => {
  for (const nodes of [1, 3]) {
    const cluster = await SimCluster.started({ nodes, historyMs: 100_000 });
    await overwrite(cluster, 3, KIB);
    await cluster.clock.advance(200_000);
    cluster.kill("n1");
    await cluster.start("n1");
    await cluster.clock.advance(10_000);
    const { state, applied } = cluster.node("n1");
    assert.equal(state.history.sizeBytes, 0, "the history is back");
    await cluster.clock.advance(200_000);
    assert.equal(state.applied, applied, "an idle cluster without history writes nothing");
  }
});

Deno.test("history that has just expired does not return with a restart, while newer history is left", async () => {
  const cluster = await SimCluster.started({ nodes: 1, historyMs: 60_000 });
  for (const pauseMs of [15_000, 48_000]) {
    await overwrite(cluster, 2, KIB);
    await cluster.clock.advance(pauseMs);
  }
  const { floor } = cluster.node("n1").state.history;
  cluster.kill("n1");
  await cluster.start("n1");
  await cluster.clock.advance(3_000);
  assert.ok(floor > 0 && cluster.node("n1").state.history.floor >= floor, "the history is back");
});

async function writeAll(cluster: SimCluster, text: string): Promise<number> {
  for (let at = 0; at < 50; at++) valueOf(await cluster.put("n1", `k${at}`, text.repeat(4 * KIB)));
  return cluster.node("n1").applied;
}

Deno.test("by default, deleting all data can be undone, also after a restart and further writes", () =>
  withLimits({ historyBytes: 40 * KIB }, async () => {
    const cluster = await SimCluster.started({ nodes: 1 });
    await writeAll(cluster, "a");
    const steps = [{ kind: "deleteRange", range: { start: new Uint8Array(), end: null } }] as const;
    valueOf(
      await cluster.wait(
        cluster.node("n1").execute({ checks: [], steps, elseSteps: [] }, Infinity),
      ),
    );
    await cluster.dropLog("n1");
    await cluster.stop("n1");
    await cluster.start("n1");
    const { history } = cluster.node("n1").state;
    await overwrite(cluster, 20, KIB);
    await cluster.clock.advance(60_000);
    assert.equal(history.floor, 0);
    await overwrite(cluster, 40, KIB);
    await cluster.clock.advance(60_000);
    assert.deepEqual([history.floorCause, history.sizeBytes < 42 * KIB], ["size", true]);
  }));

Deno.test("a hold keeps a revision for a while and up to a bound, but not beyond a limit that was set", () =>
  withLimits({ historyBytes: 40 * KIB }, async () => {
    for (const end of ["time", "size", "setting"]) {
      const setting = end === "setting" ? { historyBytes: 240 * KIB } : {};
      const cluster = await SimCluster.started({ nodes: 1, ...setting });
      const [revision, { history }] = [await writeAll(cluster, "a"), cluster.node("n1").state];
      history.allowance.hold(revision);
      for (const text of "ba") await writeAll(cluster, text);
      await cluster.clock.advance(30_000);
      assert.equal(history.floor <= revision, end !== "setting", end);
      await (end === "time" ? cluster.clock.advance(120_000) : writeAll(cluster, "c"));
      assert.ok(history.floor > revision, end);
    }
  }));

Deno.test("the index of a delete does not push that delete out of a limited history", () =>
  withLimits({ historyBlockBytes: 2_000, historyIndexFanout: 2 }, async () => {
    const cluster = await SimCluster.started({
      nodes: 1,
      historyBytes: 200 * KIB,
      segmentBytes: 8 * KIB,
    });
    for (let at = 0; at < 400; at++) await cluster.put("n1", `${at}`.padEnd(250), "");
    const node = cluster.node("n1");
    const { applied, history } = node.state;
    const steps = [{ kind: "deleteRange", range: { start: new Uint8Array(), end: null } }] as const;
    valueOf(await cluster.wait(node.execute({ checks: [], steps, elseSteps: [] }, Infinity)));
    await cluster.clock.advance(60_000);
    assert.ok(history.floor <= applied && history.fileBytes < 260 * KIB, `${history.fileBytes}`);
  }));

Deno.test("deleting used data key by key can be undone, and its space is freed after the period", () =>
  withLimits({ historyBytes: 40 * KIB }, async () => {
    const cluster = await SimCluster.started({
      nodes: 1,
      segmentBytes: 32 * KIB,
      historyMs: 600_000,
    });
    const [random, node] = [new SeededRandom(1), () => cluster.node("n1")];
    for (let at = 0; at < 900; at++) {
      valueOf(await cluster.put("n1", `${at < 300 ? at : random.below(300)}`, "v".repeat(4 * KIB)));
    }
    await cluster.clock.advance(20_000);
    const [good, { cleanedFiles }] = [node().state.applied, node().parts.cleaner];
    for (let at = 0; at < 280; at++) {
      const mutations = [{ kind: "delete", key: utf8(`${at * 7 % 300}`) }] as const;
      valueOf(await cluster.wait(node().execute({ checks: [], mutations }, Infinity)));
      await cluster.clock.advance(100);
    }
    assert.equal(node().parts.cleaner.cleanedFiles, cleanedFiles);
    await cluster.dropLog("n1");
    await cluster.stop("n1");
    await cluster.start("n1");
    await cluster.clock.advance(60_000);
    assert.deepEqual(
      [node().state.history.floor <= good, node().parts.cleaner.cleanedFiles],
      [true, 0],
    );
    await cluster.clock.until(() => node().state.files.wasteBytes < 160 * KIB, 900_000);
  }));

Deno.test("scattered deletes free space once the room for a burst is short", async () => {
  const diskBytes = 200 * KIB * KIB;
  const prepareDisk = (disk: SimDisk) => {
    disk.faults.capacityBytes = diskBytes;
    Object.assign(disk, { sizeBytes: () => diskBytes });
  };
  const cluster = await SimCluster.started({ nodes: 1, prepareDisk });
  const node = cluster.node("n1");
  for (let at = 0; at < 200; at++) valueOf(await cluster.put("n1", `${at}`, "v".repeat(100 * KIB)));
  await cluster.dropLog("n1");
  await cluster.clock.advance(20_000);
  cluster.disk("n1").faults.capacityBytes -= node.parts.space.roomBytes - 0.08 * diskBytes;
  for (let at = 0; at < 200; at++) {
    const mutations = [{ kind: "delete", key: utf8(`${at}`) }] as const;
    if (at % 5 > 0) valueOf(await cluster.wait(node.execute({ checks: [], mutations }, Infinity)));
  }
  await cluster.clock.advance(60_000);
  await cluster.dropLog("n1");
  await cluster.clock.advance(5_000);
  assert.ok(
    node.parts.space.roomBytes > 0.1 * diskBytes,
    `${node.parts.space.roomBytes} bytes of room`,
  );
});
