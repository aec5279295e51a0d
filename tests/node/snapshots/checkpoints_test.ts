/** Checkpoints as images for followers and backups, and the files that they keep on the disk. */

import assert from "node:assert/strict";
import { sleep, utf8 } from "../../../src/base/mod.ts";
import { LEVELS } from "../../../src/model/mod.ts";
import { SimCluster, type SimClusterOptions, VALUES } from "../../support/sim_cluster.ts";
import { StoredBackup } from "../../support/stored_backup.ts";
import { valueOf } from "../../support/value_of.ts";
import { withLimits } from "../../support/with_limits.ts";

const KIB = 1024;
const KEYS = 100;
const VALUE_BYTES = 20 * KIB;
const DATA_BYTES = KEYS * VALUE_BYTES;
/** Small files and hardly any history, so that overwrites soon lead to cleaning and deleting. */
const OPTIONS: SimClusterOptions = {
  nodes: 3,
  segmentBytes: 128 * KIB,
  snapshotBytes: 128 * KIB,
  historyBytes: 1,
  cacheBytes: 0,
  neverBlocks: true,
  conditions: { fragment: false },
};

/** As with long values, little of the log is kept after a snapshot, or is sent in advance. */
const SHORT_TAIL = {
  logTailBytesMax: 64 * KIB,
  appendBytesMax: 64 * KIB,
  inflightAppendBytesMax: 128 * KIB,
};

const LONG_LOG = {
  snapshotBytes: 64 * KIB * KIB,
  snapshotEntries: 100_000,
  segmentBytes: 64 * KIB * KIB,
};

function checkpointTest(
  name: string,
  options: Partial<SimClusterOptions>,
  run: (cluster: SimCluster, leader: string) => Promise<void>,
): void {
  Deno.test(`checkpoints: ${name}`, () =>
    withLimits(SHORT_TAIL, async () => {
      const cluster = await SimCluster.started({ ...OPTIONS, ...options });
      await cluster.clock.until(() => cluster.node("n1").state.level === LEVELS.max);
      await run(cluster, await cluster.leader());
      assert.deepEqual([...cluster.halted], []);
    }));
}

async function write(cluster: SimCluster, id: string): Promise<void> {
  for (let at = 0; at < KEYS; at++) {
    valueOf(await cluster.put(id, `key ${at}`, `a ${at}`.padEnd(VALUE_BYTES)));
  }
}

/** Overwrites most values with short ones, and waits until the rest was moved to other files. */
async function shrink(cluster: SimCluster, id: string): Promise<void> {
  for (let at = 0; at < KEYS; at++) if (at % 10 > 0) await cluster.put(id, `key ${at}`, "b");
  await cluster.clock.until(() => cluster.node(id).parts.cleaner.cleanedFiles > 5);
}

/** Stops a follower, and writes until it needs a snapshot. */
async function leftBehind(cluster: SimCluster, leader: string): Promise<string> {
  const late = await cluster.follower();
  cluster.kill(late);
  await write(cluster, leader);
  valueOf(await cluster.wait(cluster.node(leader).parts.snapshots.upToDate())).close();
  await cluster.clock.advance(100);
  return late;
}

function isCheckpoint(cluster: SimCluster, id: string): boolean {
  const { snapshots } = cluster.node(id).parts.directory;
  const reader = valueOf(snapshots.open(snapshots.latest()?.position ?? assert.fail("none")));
  reader.close();
  return reader.head.valueFiles !== undefined;
}

function bytesIn(cluster: SimCluster, id: string, folder: string): number {
  const disk = cluster.disk(id);
  return disk.list(folder).reduce((sum, name) => {
    const file = disk.open(`${folder}/${name}`, "read");
    sum += file.size();
    file.close();
    return sum;
  }, 0);
}

async function assertEqual(cluster: SimCluster, leader: string, late: string): Promise<void> {
  await cluster.converged();
  assert.equal(new Set(cluster.digests()).size, 1);
  for (let at = 0; at < KEYS; at++) {
    assert.ok(cluster.peek(late, `key ${at}`) === cluster.peek(leader, `key ${at}`), `key ${at}`);
  }
  const lines = [...cluster.logged.values()].flat();
  assert.deepEqual(lines.filter((line) => /snapshot (refused|cannot be sent)/.test(line)), []);
}

checkpointTest("a follower gets an image, and soon frees it", {}, async (cluster, leader) => {
  const late = await leftBehind(cluster, leader);
  assert.ok(isCheckpoint(cluster, leader));
  assert.ok(bytesIn(cluster, leader, "data/snapshots") < DATA_BYTES / 20);
  valueOf(await cluster.start(late));
  await assertEqual(cluster, leader, late);
  assert.equal(cluster.node(late).metrics().snapshots.received, 1);
  const { applied } = cluster.node(late).state;
  await cluster.clock.until(() => bytesIn(cluster, late, "data/snapshots") < DATA_BYTES / 20);
  assert.equal(cluster.node(late).state.applied, applied, "the node was idle");
  cluster.crash(late);
  valueOf(await cluster.start(late));
  await assertEqual(cluster, leader, late);
  assert.equal(cluster.node(late).metrics().snapshots.received, 0);
});

checkpointTest("a transfer continues in the middle", {}, async (cluster, leader) => {
  const late = await leftBehind(cluster, leader);
  const bytesPerMs = 500;
  cluster.network.route(leader, late).set({ bytesPerMs });
  valueOf(await cluster.start(late));
  await cluster.clock.until(() => bytesIn(cluster, late, "data/incoming") > DATA_BYTES / 2);
  cluster.kill(late);
  const partBytes = bytesIn(cluster, late, "data/incoming");
  valueOf(await cluster.start(late));
  await cluster.clock.until(() => {
    const isReceived = cluster.node(late).metrics().snapshots.received === 1;
    const bytes = bytesIn(cluster, late, "data/incoming");
    assert.ok(bytes >= partBytes || bytesIn(cluster, late, "data/snapshots") > DATA_BYTES);
    return isReceived;
  });
  await assertEqual(cluster, leader, late);
});

checkpointTest("an image stays whole while the leader cleans", {}, async (cluster, leader) => {
  const late = await leftBehind(cluster, leader);
  cluster.network.route(leader, late).set({ bytesPerMs: 100 });
  valueOf(await cluster.start(late));
  await cluster.clock.until(() => bytesIn(cluster, late, "data/incoming") > 0);
  await shrink(cluster, leader);
  valueOf(await cluster.wait(cluster.node(leader).parts.snapshots.upToDate())).close();
  await cluster.clock.advance(12_000);
  assert.equal(cluster.node(late).metrics().snapshots.received, 0, "the transfer still runs");
  const held = cluster.node(leader).parts.directory.snapshots.valueFiles();
  assert.ok(
    cluster.disk(leader).list(VALUES).length > held.size + 5,
    "only it keeps the old files",
  );
  cluster.network.route(leader, late).set({ bytesPerMs: Infinity });
  await assertEqual(cluster, leader, late);
});

checkpointTest("a follower catches up under steady overwrites", {}, async (cluster, leader) => {
  const late = await leftBehind(cluster, leader);
  // A transfer takes 20 s, in which two fifths of the data are overwritten.
  cluster.network.route(leader, late).set({ bytesPerMs: 100 });
  valueOf(await cluster.start(late));
  const lag = () => cluster.node(leader).state.applied - cluster.node(late).state.applied;
  for (let count = 0; lag() > 2; count++) {
    assert.ok(count < 150, "the follower gets one snapshot after the other");
    valueOf(await cluster.put(leader, `key ${count % KEYS}`, `${count}`.padEnd(VALUE_BYTES)));
    await cluster.wait(sleep(cluster.clock, 500));
  }
  assert.equal(cluster.node(late).metrics().snapshots.received, 1);
  await assertEqual(cluster, leader, late);
});

checkpointTest("a backup has its revision after cleaning", { nodes: 1 }, async (cluster, id) => {
  await write(cluster, id);
  const node = cluster.node(id);
  const [backup, digest] = [valueOf(node.backup()), node.state.digest()];
  const frames: Uint8Array[] = [];
  const readFrames = async (count: number) => {
    while (frames.length < count) {
      const { done, value } = await cluster.wait(backup.frames.next());
      if (done) return;
      frames.push(value.slice());
    }
  };
  await readFrames(3);
  await shrink(cluster, id);
  await cluster.clock.advance(30_000);
  const heldBytes = bytesIn(cluster, id, VALUES);
  await readFrames(Infinity);
  backup.close();
  assert.ok(bytesIn(cluster, id, VALUES) < heldBytes, "only the backup had kept some files");
  const { state } = await new StoredBackup(frames).load();
  assert.deepEqual([state.size, state.digest()], [KEYS, digest]);
});

checkpointTest("an idle node frees unused value files", { nodes: 1 }, async (cluster, id) => {
  await write(cluster, id);
  await cluster.clock.advance(30_000);
  assert.ok(bytesIn(cluster, id, VALUES) > 0.9 * DATA_BYTES);
  // These writes are too short to make a snapshot due.
  await shrink(cluster, id);
  await cluster.clock.until(() => bytesIn(cluster, id, VALUES) < DATA_BYTES / 4);
  cluster.crash(id);
  valueOf(await cluster.start(id));
  await cluster.ready();
  assert.equal(cluster.peek(id, "key 10"), "a 10".padEnd(VALUE_BYTES));
});

checkpointTest("one is taken early to shorten a start, but not while a follower needs the log", {
  ...LONG_LOG,
}, async (cluster, leader) => {
  const [absent, present] = cluster.ids.filter((id) => id !== leader) as [string, string];
  const takenBy = (id: string) => cluster.node(id).status().snapshotIndex;
  await cluster.stop(absent);
  const put = { kind: "put", key: utf8("k"), value: utf8("v"), contentType: "" } as const;
  const execute = () =>
    cluster.node(leader).execute({ checks: [], mutations: [put] }, cluster.clock.now() + 5_000);
  for (let count = 0; count < 11_000; count += 500) {
    assert.ok(count >= 10_000 || takenBy(present) === 0, "a short log is not worth a checkpoint");
    (await cluster.wait(Promise.all(Array.from({ length: 500 }, execute)))).forEach(valueOf);
  }
  await cluster.clock.until(() => takenBy(present) > 0);
  assert.equal(takenBy(leader), 0);
  await cluster.start(absent);
  await cluster.clock.until(() => takenBy(leader) > 0);
  assert.equal(cluster.node(absent).metrics().snapshots.received, 0);
});

checkpointTest("a log that grows slowly is kept shorter, except for an absent follower", {
  ...LONG_LOG,
}, async (cluster, leader) => {
  const [absent, present] = cluster.ids.filter((id) => id !== leader) as [string, string];
  const put = { kind: "put", key: utf8("k"), value: utf8("v"), contentType: "" } as const;
  const execute = () =>
    cluster.node(leader).execute({ checks: [], mutations: [put] }, cluster.clock.now() + 5_000);
  const node = cluster.node(present);
  const writeSlowly = async () => {
    let longest = 0;
    for (let count = 0; count < 6_000; count += 250) {
      (await cluster.wait(Promise.all(Array.from({ length: 250 }, execute)))).forEach(valueOf);
      await cluster.clock.advance(6_000);
      longest = Math.max(longest, node.applied - node.status().snapshotIndex);
    }
    return longest;
  };
  assert.ok(await writeSlowly() < 3_000);
  await cluster.stop(absent);
  await writeSlowly();
  await cluster.stop(leader);
  await cluster.start(absent);
  await cluster.converged();
  assert.equal(cluster.node(absent).metrics().snapshots.received, 0);
});

checkpointTest("many changes cause no checkpoint while a slow follower needs the log", {
  ...LONG_LOG,
}, async (cluster, leader) => {
  const [slow, quick] = cluster.ids.filter((id) => id !== leader) as [string, string];
  const takenBy = (id: string) => cluster.node(id).status().snapshotIndex;
  await write(cluster, leader);
  for (const id of cluster.ids) {
    valueOf(await cluster.wait(cluster.node(id).parts.snapshots.upToDate())).close();
  }
  await cluster.converged();
  const before = takenBy(leader);
  cluster.disk(slow).holdSyncs();
  const mutations = Array.from({ length: 100 }, (_, at) => (
    { kind: "put", key: utf8(`${at}`), value: utf8(""), contentType: "" } as const
  ));
  const steps = [{ kind: "deleteRange", range: { start: utf8("0"), end: utf8("a") } }] as const;
  while (cluster.node(leader).state.applied < 1_500) {
    for (const command of [{ checks: [], mutations }, { checks: [], steps, elseSteps: [] }]) {
      valueOf(await cluster.wait(cluster.node(leader).execute(command, Infinity)));
    }
  }
  assert.ok(takenBy(quick) > 1_000);
  assert.equal(takenBy(leader), before);
  cluster.disk(slow).releaseSyncs();
  await cluster.clock.until(() => takenBy(leader) > before);
  assert.equal(cluster.node(slow).metrics().snapshots.received, 0);
});

checkpointTest("an early one waits for the end of a burst of writes, but not for ever", {
  ...LONG_LOG,
}, async (cluster, leader) => {
  const isTaken = () => cluster.node(leader).status().snapshotIndex > 0;
  const put = (key: string) =>
    cluster.node(leader).execute({
      checks: [],
      mutations: [{ kind: "put", key: utf8(key), value: utf8("v"), contentType: "" }],
    }, cluster.clock.now() + 5_000);
  for (let count = 0; count < 10_000; count += 500) {
    await cluster.wait(Promise.all(Array.from({ length: 500 }, (_, at) => put(`${count + at}`))));
  }
  const longSince = cluster.clock.now();
  while (!isTaken() && cluster.clock.now() < longSince + 10_000) {
    valueOf(await cluster.wait(put("k")));
    await cluster.wait(sleep(cluster.clock, 20));
  }
  assert.ok(isTaken());
  assert.ok(cluster.clock.now() - longSince > 800, "10,000 keys are affordable after a second");
});

Deno.test("the applier identifies its state as Raft does, across terms and changes of members", async () => {
  const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 20 });
  const check = async () => {
    await cluster.converged();
    for (const id of cluster.running) {
      const { applier, raft } = cluster.node(id).parts;
      assert.deepEqual(applier.checkpointRef, raft.snapshotAt(applier.applied), id);
    }
  };
  for (let count = 0; count < 30; count++) await cluster.put("n1", "key", `${count}`);
  await check();
  const leader = await cluster.leader();
  await cluster.stop(leader);
  await cluster.start(leader);
  await cluster.ready();
  await check();
  await cluster.grow("n4", "n1");
  await cluster.put("n1", "key", "last");
  await check();
});

Deno.test("the log refers to no checkpoint that is still being written", async () => {
  const cluster = await SimCluster.started({ nodes: 1, snapshotEntries: 10 });
  const disk = cluster.disk("n1");
  const syncDirectory = disk.syncDirectory.bind(disk);
  disk.syncDirectory = (path) =>
    path.endsWith("snapshots") ? new Promise(() => {}) : syncDirectory(path);
  for (let at = 0; at < 15; at++) assert.ok((await cluster.put("n1", `k${at}`, "x")).ok);
  await cluster.clock.advance(1_000);
  const { snapshotRef } = cluster.node("n1").parts.directory.wal.status();
  assert.equal(snapshotRef.index, 0, "the log refers to a checkpoint that is not durable");
});
