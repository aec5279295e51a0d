/** Scheduled backups: one per interval, by one node, and known to all. */

import assert from "node:assert/strict";
import { checkBackup } from "../../../src/storage/backup/format/file.ts";
import { parseBackupName } from "../../../src/storage/backup/format/name.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import type { LastBackup } from "../../../src/model/wire/mod.ts";
import { BACKUPS, SimCluster, type SimClusterOptions } from "../../support/sim_cluster.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import { valueOf } from "../../support/value_of.ts";

/** Short, because every virtual hour takes a minute. */
const EVERY_MS = 120_000;
const KEEP = { allMs: 48 * EVERY_MS, daysMs: 0, monthsMs: 0 };
/** Slow enough that a backup takes some time, and fast enough for elections. */
const SYNC_MS = 300;
/** The time in which all nodes learn of a new backup. */
const SPREAD_MS = 20_000;

async function started(options: Partial<SimClusterOptions> = {}): Promise<SimCluster> {
  const backup = { everyMs: EVERY_MS, keep: KEEP };
  const cluster = await SimCluster.started({ nodes: 3, backup, ...options });
  await cluster.put("n1", "a", "1");
  return cluster;
}

/** The backups on each disk. */
function files(cluster: SimCluster): Record<string, string[]> {
  return Object.fromEntries(cluster.ids.map((id) => [id, cluster.disk(id).list(BACKUPS)]));
}

function count(cluster: SimCluster): number {
  return Object.values(files(cluster)).flat().length;
}

function known(cluster: SimCluster): (LastBackup | undefined)[] {
  return cluster.running.map((id) => cluster.node(id).status().backup?.last);
}

/** Waits until all running nodes know the same backup, and returns it. */
async function agreed(cluster: SimCluster, after?: LastBackup): Promise<LastBackup> {
  await cluster.clock.until(() => {
    const [first, ...others] = known(cluster);
    return first !== undefined && first.revision > (after?.revision ?? 0) &&
      others.every((other) => other?.path === first.path && other.by === first.by);
  }, 2 * EVERY_MS);
  return known(cluster)[0] as LastBackup;
}

Deno.test("backups: none has the id of a term, with which its reader could pose as a member", async () => {
  const cluster = await started();
  const { by, path } = await agreed(cluster);
  const scheduled = cluster.disk(by).read(path, 1e6).toHex();
  const requested = valueOf(cluster.node(by).backup());
  const ids = cluster.node(by).parts.raft.termStarts.map(({ id }) => id);
  assert.ok(ids.length > 0);
  for (
    const bytes of [
      scheduled,
      (await cluster.wait(
        Array.fromAsync(
          { [Symbol.asyncIterator]: () => requested.frames },
          (frame) => frame.toHex(),
        ),
      ))
        .join(""),
    ]
  ) {
    assert.deepEqual(ids.filter((id) => bytes.includes(id)), []);
  }
});

Deno.test("backups: a follower makes one per interval, and all nodes know it", async () => {
  const cluster = await started();
  let last: LastBackup | undefined;
  for (let round = 1; round <= 3; round++) {
    last = await agreed(cluster, last);
    assert.notEqual(last.by, await cluster.leader());
    assert.equal(count(cluster), round);
    const disk = cluster.disk(last.by);
    assert.ok(disk.exists(last.path), "the same follower makes all, so its directory has them");
    const content = disk.read(last.path, 1e6);
    const chunks = (async function* () {
      yield await Promise.resolve(content);
    })();
    const checked = await checkBackup(
      { path: last.path, chunks },
      { hash: nativeHash(), pause: () => Promise.resolve() },
    );
    assert.ok(checked.ok && checked.value.head.ref.position.index === last.revision);
    await cluster.clock.advance(EVERY_MS - SPREAD_MS - 20_000);
    assert.equal(count(cluster), round);
    await cluster.clock.advance(20_000);
  }
});

Deno.test("backups: the node that has made one returns memory to the system", async () => {
  const cluster = await started();
  const first = await agreed(cluster);
  const returned: string[] = [];
  for (const id of cluster.ids) cluster.host(id).process.returnMemory = () => returned.push(id);
  const { by } = await agreed(cluster, first);
  assert.deepEqual(returned, [by]);
});

Deno.test("backups: their time is known after a change of leader, and after a restart of all", async () => {
  const cluster = await started();
  const last = await agreed(cluster);
  cluster.crash(await cluster.leader());
  await cluster.leader();
  await cluster.clock.advance(SPREAD_MS);
  assert.deepEqual(known(cluster), [last, last]);
  for (const id of cluster.running) cluster.crash(id);
  for (const id of cluster.ids) await cluster.start(id);
  await cluster.ready();
  assert.deepEqual(known(cluster), [last, last, last]);
  await cluster.clock.advance(EVERY_MS / 2);
  assert.equal(count(cluster), 1);
  await agreed(cluster, last);
  assert.equal(count(cluster), 2);
});

Deno.test("backups: if a node fails, another makes the backup, and the reason is shown", async () => {
  const cluster = await started({
    prepareDisk: (disk) => {
      disk.faults.failWrite = (path) => path.startsWith(BACKUPS) ? 10 : undefined;
    },
  });
  const leader = await cluster.leader();
  const problem = () => cluster.node(leader).status().backup?.problem;
  await cluster.clock.until(() => problem() !== undefined);
  assert.match(problem() ?? "", /^n\d: cannot write backup\/sim-\S+\.snap: injected$/);
  const failed = problem()?.slice(0, 2);
  assert.equal(count(cluster), 0);
  for (const id of cluster.ids) {
    if (id !== failed) cluster.disk(id).faults.failWrite = undefined;
  }
  const last = await agreed(cluster);
  assert.notEqual(last.by, failed);
  assert.notEqual(last.by, leader);
  await cluster.clock.until(() => problem() === undefined);
});

Deno.test("backups: a backup that is running goes on when the leader changes", async () => {
  const cluster = await started();
  const running = () =>
    cluster.running.find((id) => cluster.node(id).status().backup?.job?.isRunning);
  for (const id of cluster.ids) {
    cluster.disk(id).schedule = (complete) => void cluster.clock.after(SYNC_MS, complete);
  }
  await cluster.clock.until(() => running() !== undefined);
  const by = running() as string;
  const leader = await cluster.leader();
  assert.notEqual(by, leader);
  cluster.crash(leader);
  const last = await agreed(cluster);
  assert.equal(last.by, by);
  await cluster.clock.advance(EVERY_MS / 2);
  assert.equal(count(cluster), 1);
});

Deno.test("backups: old ones are deleted, and other files are not", async () => {
  const keep = { allMs: 3 * EVERY_MS, daysMs: 0, monthsMs: 0 };
  const cluster = await started({ nodes: 1, backup: { everyMs: EVERY_MS, keep } });
  const disk = cluster.disk("n1");
  const other = "other-00000000-0000000000000001-20190101T000000Z.snap";
  for (const name of ["notes.txt", "a.snap", other]) disk.open(`${BACKUPS}/${name}`, "create");
  await cluster.clock.advance(8 * EVERY_MS);
  const left = disk.list(BACKUPS);
  const own = left.filter((name) => parseBackupName(name)?.cluster === "sim");
  assert.ok(own.length === 3 || own.length === 4, `${own.length}`);
  assert.deepEqual(left.filter((name) => !own.includes(name)), ["a.snap", "notes.txt", other]);
});

Deno.test("backups: a file with the name of the folder of changes does not stop them", async () => {
  const backupDisk = new SimDisk();
  backupDisk.makeDirectory(BACKUPS);
  backupDisk.open(`${BACKUPS}/changes`, "create");
  const backup = { everyMs: EVERY_MS, keep: KEEP, isContinuous: true };
  const cluster = await started({ backup, backupDisk });
  await agreed(cluster, await agreed(cluster));
  assert.equal(backupDisk.list(BACKUPS).filter(parseBackupName).length, 2);
});

Deno.test("backups: a place that hangs stops no node, is reported, and is used again", async () => {
  const cluster = await started();
  const last = await agreed(cluster);
  const leader = await cluster.leader();
  const ends = cluster.ids.map((id) => cluster.disk(id).hang(BACKUPS));
  const problem = () => cluster.node(leader).status().backup?.problem;
  await cluster.clock.until(() => problem() !== undefined, 2 * EVERY_MS);
  assert.match(problem() ?? "", /its file system does not answer/);
  await cluster.clock.advance(2 * EVERY_MS);
  for (const id of cluster.ids) {
    await cluster.put(id, "a", id);
    assert.ok(cluster.disk(id).hangingCalls <= 1);
  }
  for (const end of ends) end();
  await agreed(cluster, last);
  await cluster.clock.until(() => problem() === undefined);
});

Deno.test("backups: the unfinished file is removed after a hang in the middle of a backup", async () => {
  const cluster = await started();
  const last = await agreed(cluster);
  await cluster.put("n1", "a", "2");
  const disk = cluster.disk(last.by);
  const isUnfinished = () => disk.list(BACKUPS).some((name) => name.endsWith(".tmp"));
  disk.schedule = (complete) => void cluster.clock.after(SYNC_MS, complete);
  await cluster.clock.until(isUnfinished, 2 * EVERY_MS);
  const end = disk.hang(BACKUPS);
  assert.notEqual((await agreed(cluster, last)).by, last.by);
  assert.match(cluster.node(last.by).status().backup?.job?.problem ?? "", /\.tmp may be left/);
  end();
  await cluster.clock.until(() => !isUnfinished(), 1_000);
});

Deno.test("backups: a start with clocks that are ahead deletes none", async () => {
  const cluster = await started({ nodes: 1 });
  const first = await agreed(cluster);
  await cluster.put("n1", "b", "2");
  const second = await agreed(cluster, first);
  cluster.kill("n1");
  cluster.host("n1").wallOffsetMs = 100 * KEEP.allMs;
  await cluster.start("n1");
  await agreed(cluster, second);
  await cluster.clock.advance(SPREAD_MS);
  assert.equal(count(cluster), 3);
});

Deno.test("backups: a node that has sent some to clients returns memory, once", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  let returns = 0;
  cluster.host("n1").process.returnMemory = () => returns++;
  for (let count = 0; count < 3; count++) valueOf(cluster.node("n1").backup()).close();
  await cluster.clock.advance(10_000);
  assert.equal(returns, 1);
});
