/** A running node finds damage in its files and repairs it, so that its next start works. */

import assert from "node:assert/strict";
import { DiskError, utf8 } from "../../../src/base/mod.ts";
import { valueFileNumber } from "../../../src/state/values/mod.ts";
import { cutTo, overwrite } from "../../storage/support.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import type { SimDisk } from "../../support/sim_disk.ts";
import { itemsIn } from "../../support/state.ts";
import { withLimits } from "../../support/with_limits.ts";

const REPAIR_MS = 30_000;
const OPTIONS = { snapshotEntries: 25, segmentBytes: 2_048 };

async function withData(nodes: number): Promise<SimCluster> {
  const cluster = await SimCluster.started({ nodes, ...OPTIONS });
  await fill(cluster, "n1");
  return cluster;
}

async function fill(cluster: SimCluster, id: string): Promise<void> {
  for (let at = 0; at < 90; at++) {
    assert.ok((await cluster.put(id, `k${at}`, "v".repeat(50))).ok);
    await cluster.clock.advance(5);
  }
  await cluster.converged();
  await cluster.clock.advance(1_000);
}

function files(disk: SimDisk, folder: "wal" | "snapshots"): string[] {
  return disk.list(`data/${folder}`).filter((name) => /\.(wal|snap)$/.test(name))
    .map((name) => `data/${folder}/${name}`);
}

const flip = (disk: SimDisk, path: string) => disk.corrupt(path, 20, 1);
const remove = (disk: SimDisk, path: string) => disk.remove(path);
const halve = (disk: SimDisk, path: string) => cutTo(disk, path, 40);
const extend = (disk: SimDisk, path: string) =>
  overwrite(disk, path, disk.open(path, "read").size(), new Uint8Array(64).fill(7));

const PLACES: Record<string, (disk: SimDisk) => string[]> = {
  "the open segment": (disk) => files(disk, "wal").slice(-1),
  "a closed segment": (disk) => files(disk, "wal").slice(-2, -1),
  "the newest snapshot": (disk) => files(disk, "snapshots").slice(-1),
  "all snapshots and closed segments": (
    disk,
  ) => [...files(disk, "snapshots"), ...files(disk, "wal").slice(0, -1)],
  "the small files": () =>
    ["identity", "members", "peers", "wal/reserve"].map((name) => `data/${name}`),
};

function itemsOf(cluster: SimCluster, id: string): string[] {
  const items = itemsIn(cluster.node(id).state);
  return Array.from(items, ([key, { revision, value }]) => `${key}@${revision} ${value}`);
}

async function assertRepairedAndStarts(cluster: SimCluster, id: string): Promise<void> {
  await cluster.clock.advance(REPAIR_MS);
  const { damage } = cluster.node(id).status();
  const items = itemsOf(cluster, id);
  assert.equal(damage?.unrepaired, 0);
  await cluster.clock.advance(REPAIR_MS);
  assert.equal(cluster.node(id).status().damage?.found, damage.found, "nothing is found twice");
  cluster.crash(id);
  const lines = cluster.logged.get(id)!;
  assert.ok(lines.some((line) => line.startsWith("damaged file replaced")));
  lines.length = 0;
  const started = await cluster.start(id);
  assert.ok(started.ok, started.ok ? "" : started.error.reason);
  await cluster.ready();
  assert.deepEqual(itemsOf(cluster, id), items);
  await cluster.clock.advance(REPAIR_MS);
  assert.deepEqual(lines.filter((line) => /^(recovery decision|file )/.test(line)), []);
}

for (const [place, pathsOf] of Object.entries(PLACES)) {
  Deno.test(`an idle node repairs ${place}`, async () => {
    for (const harm of [flip, remove, halve, extend]) {
      if (harm === remove && place === "the open segment") continue;
      const cluster = await withData(place === "the small files" ? 2 : 1);
      const disk = cluster.disk("n1");
      const paths = pathsOf(disk);
      assert.ok(paths.length > 0);
      for (const path of paths) harm(disk, path);
      await assertRepairedAndStarts(cluster, "n1");
      if (place === "the small files") assert.ok(paths.every((path) => disk.exists(path)));
    }
  });
}

Deno.test("a node finds a damaged byte at the end of a frame of several pieces", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  await cluster.put("n1", "large", "x".repeat(400_000));
  await cluster.clock.advance(REPAIR_MS);
  assert.equal(cluster.node("n1").status().damage, undefined);
  cluster.disk("n1").corrupt(files(cluster.disk("n1"), "wal")[0]!, 399_000, 1);
  await assertRepairedAndStarts(cluster, "n1");
});

Deno.test("a node repairs an older copy that was written over its files", async () => {
  const cluster = await withData(1);
  const disk = cluster.disk("n1");
  const copy = [...files(disk, "wal"), ...files(disk, "snapshots")]
    .map((path) => [path, disk.read(path, Infinity)] as const);
  await fill(cluster, "n1");
  for (const [path, bytes] of copy) {
    disk.open(path, disk.exists(path) ? "write" : "create").writeAt(0, bytes);
  }
  await assertRepairedAndStarts(cluster, "n1");
});

Deno.test("a node that cannot open a file for want of descriptors reports no damage", async () => {
  const cluster = await withData(1);
  cluster.disk("n1").open = cluster.disk("n1").read = (path: string) => {
    throw new DiskError("io", path, "open", "Too many open files");
  };
  await cluster.clock.advance(REPAIR_MS);
  assert.equal(cluster.node("n1").status().damage, undefined);
});

Deno.test("damage on a full disk is reported until there is space to repair it", async () => {
  const cluster = await withData(1);
  const disk = cluster.disk("n1");
  flip(disk, files(disk, "wal").at(-1)!);
  disk.faults.capacityBytes = disk.usedBytes;
  await cluster.clock.advance(REPAIR_MS);
  assert.equal(cluster.node("n1").status().damage?.unrepaired, 1);
  disk.faults.capacityBytes = Infinity;
  await assertRepairedAndStarts(cluster, "n1");
});

Deno.test("a leader replaces a snapshot that it cannot send, also if it needs that follower", async () => {
  for (const harm of [remove, halve, (disk: SimDisk, path: string) => disk.corrupt(path, 999, 1)]) {
    await withLimits({ logTailEntries: 1 }, async () => {
      const cluster = await SimCluster.started({ nodes: 3, ...OPTIONS });
      const leader = await cluster.leader();
      const [late, other] = cluster.ids.filter((id) => id !== leader) as [string, string];
      cluster.kill(late);
      await fill(cluster, leader);
      cluster.kill(other);
      const disk = cluster.disk(leader);
      harm(disk, files(disk, "snapshots").at(-1)!);
      await cluster.start(late);
      // This ends before the first pass over all files would.
      assert.equal(await cluster.get(late, "k89", 4_000), "v".repeat(50));
      const lines = cluster.logged.get(leader)!;
      assert.ok(lines.filter((line) => line.startsWith("snapshot transfer started")).length <= 3);
    });
  }
});

Deno.test("a node whose open segment is deleted acknowledges nothing, and saves that segment", async () => {
  const cluster = await withData(1);
  const disk = cluster.disk("n1");
  disk.remove(files(disk, "wal").at(-1)!);
  const answer = await cluster.put("n1", "later", "x");
  assert.equal(answer.ok || answer.error.effect, "unknown");
  await cluster.clock.until(() => cluster.halted.has("n1"));
  assert.match(cluster.halted.get("n1")!, /newest segment .* was deleted .* written it back/);
  assert.ok((await cluster.start("n1")).ok);
  assert.equal(await cluster.get("n1", "k89"), "v".repeat(50));
});

Deno.test("a node starts again whose open segment was deleted while it began the next one", async () => {
  const cluster = await withData(1);
  await cluster.put("n1", "last", "x".repeat(OPTIONS.segmentBytes));
  const disk = cluster.disk("n1");
  const open = files(disk, "wal").at(-1)!;
  disk.holdSyncs();
  void cluster.offer("n1", "later", "x");
  await cluster.clock.until(() => disk.list("data/wal").some((name) => name.endsWith(".tmp")));
  disk.remove(open);
  disk.releaseSyncs();
  await cluster.clock.until(() => cluster.halted.has("n1"));
  const started = await cluster.start("n1");
  assert.ok(started.ok, started.ok ? "" : started.error.reason);
  assert.equal(await cluster.get("n1", "last"), "x".repeat(OPTIONS.segmentBytes));
});

Deno.test("a node whose log is replaced by a copy stops, also at the border of a segment", async () => {
  for (const bytes of [1, OPTIONS.segmentBytes]) {
    const cluster = await withData(1);
    await cluster.put("n1", "last", "x".repeat(bytes));
    const disk = cluster.disk("n1");
    const paths = files(disk, "wal");
    for (const path of paths) {
      const content = disk.read(path, Infinity);
      disk.remove(path);
      disk.open(path, "create").writeAt(0, content);
    }
    assert.ok(!(await cluster.put("n1", "later", "x")).ok);
    await cluster.clock.until(() => cluster.halted.has("n1"));
    assert.match(cluster.halted.get("n1")!, /^data\/wal: the log was deleted, moved or replaced/);
    assert.deepEqual(files(disk, "wal"), paths, "the copy is left alone");
  }
});

Deno.test("a node takes its lock again, and makes missing folders", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  const paths = ["data/LOCK", "data/incoming", "data/snapshots"];
  for (const path of paths) cluster.disk("n1").remove(path);
  await cluster.clock.advance(1_000);
  assert.ok(paths.every((path) => cluster.disk("n1").exists(path)));
  assert.ok(!cluster.disk("n1").lock("data/LOCK").ok);
});

for (const isRunning of [true, false]) {
  const when = isRunning ? "runs" : "is stopped";
  Deno.test(`a snapshot of another cluster with the same name is not used if it comes while the node ${when}`, async () => {
    const [cluster, other] = [await withData(1), new SimCluster({ nodes: 1, ...OPTIONS, seed: 7 })];
    await other.start("n1");
    await other.ready();
    await fill(other, "n1");
    const newest = files(cluster.disk("n1"), "snapshots").at(-1) as string;
    if (!isRunning) cluster.crash("n1");
    cutTo(cluster.disk("n1"), newest, 0);
    overwrite(cluster.disk("n1"), newest, 0, other.disk("n1").read(newest, 1 << 20));
    if (isRunning) return await assertRepairedAndStarts(cluster, "n1");
    const started = await cluster.start("n1");
    const told = started.ok ? cluster.logged.get("n1")!.join("\n") : started.error.reason;
    assert.match(told, /belongs to another history/);
  });
}

Deno.test("a suspicion about the log during a pass starts another pass at once", async () => {
  const cluster = await withData(1);
  const { scrubber, directory: { scrub } } = cluster.node("n1").parts;
  const disk = cluster.disk("n1");
  const all = scrub.all.bind(scrub);
  let hasHarmed = false;
  scrub.all = async function* (pause) {
    yield* all(pause);
    if (hasHarmed) return;
    hasHarmed = true;
    flip(disk, files(disk, "wal").at(-1)!);
    scrubber.suspectLog();
  };
  await cluster.clock.until(() => hasHarmed);
  // The next regular pass would begin after ten seconds.
  await cluster.clock.advance(3_000);
  assert.equal(cluster.node("n1").status().damage?.found, 1);
});

Deno.test("an idle node rereads its files at the default rate", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  const disk = cluster.disk("n1");
  for (let at = 0; at < 300; at++) await cluster.put("n1", `k${at % 150}`, "v".repeat(65_536));
  await cluster.clock.advance(30_000);
  disk.readBytes = 0;
  await cluster.clock.advance(100_000);
  const kibPerSecond = disk.readBytes / 1024 / 100;
  assert.ok(kibPerSecond > 400 && kibPerSecond < 650, `${kibPerSecond} KiB/s`);
});

async function withLargeValues(): Promise<SimCluster> {
  const cluster = await SimCluster.started({ nodes: 1 });
  for (let at = 0; at < 24; at++) await cluster.put("n1", `k${at}`, "v".repeat(1024 * 1024));
  return cluster;
}

Deno.test("large values leave half of the rate to the check of the log", async () => {
  const cluster = await withLargeValues();
  const disk = cluster.disk("n1");
  disk.corrupt(`data/wal/${disk.list("data/wal")[20]}`, 20, 1);
  await cluster.clock.until(() => cluster.node("n1").status().damage !== undefined, 100_000);
});

Deno.test("a node that restarts often still checks its newest values", async () => {
  const cluster = await withLargeValues();
  await cluster.dropLog("n1");
  const { file, offset } = cluster.node("n1").state.find(utf8("k22")) ?? assert.fail();
  const name = cluster.disk("n1").list("data/values").find((one) => valueFileNumber(one) === file);
  cluster.disk("n1").corrupt(`data/values/${name}`, offset, 1);
  for (let starts = 0; cluster.node("n1").status().damage === undefined; starts++) {
    assert.ok(starts < 40, "the damage is never found");
    await cluster.stop("n1");
    await cluster.start("n1");
    await cluster.clock.advance(20_000);
  }
});

Deno.test("a node finds damage where a full disk has refused a write", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  const disk = cluster.disk("n1");
  const segment = files(disk, "wal").at(-1)!;
  disk.faults.capacityBytes = disk.usedBytes;
  assert.ok(!(await cluster.put("n1", "large", "x".repeat(400_000))).ok);
  disk.faults.capacityBytes = Infinity;
  extend(disk, segment);
  disk.faults.capacityBytes = 0;
  await cluster.clock.advance(REPAIR_MS);
  assert.ok(cluster.node("n1").status().damage?.found, "the damage is overlooked");
});
