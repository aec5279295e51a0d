/** Continuous backups: what is saved when, and what happens if the place or the log fails. */

import assert from "node:assert/strict";
import { openStore, RECIPIENTS, StoreError } from "../../../src/storage/backup/mod.ts";
import { parseBackupName } from "../../../src/storage/backup/format/name.ts";
import { DiskError } from "../../../src/base/mod.ts";
import { ERASURE } from "../../../src/state/kv/mod.ts";
import type { ContinuousBackupStatus } from "../../../src/model/wire/mod.ts";
import { fakeAge, restoredState, verified } from "../../support/backup_place.ts";
import { BACKUPS, SimCluster, type SimClusterOptions } from "../../support/sim_cluster.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import { valueOf } from "../../support/value_of.ts";

const CHANGES = `${BACKUPS}/changes`;
const KEEP = { allMs: 3_600_000, daysMs: 0, monthsMs: 0 };
const BACKUP = { everyMs: 3_600_000, keep: KEEP, isContinuous: true, age: fakeAge };

async function started(options: Partial<SimClusterOptions> = {}): Promise<[SimCluster, SimDisk]> {
  const backupDisk = new SimDisk();
  const cluster = await SimCluster.started({ nodes: 3, backup: BACKUP, backupDisk, ...options });
  await write(cluster, 3);
  await caughtUp(cluster);
  return [cluster, backupDisk];
}

function statusOf(cluster: SimCluster): ContinuousBackupStatus | undefined {
  return cluster.running.map((id) => cluster.node(id).status().backup?.continuous).find(Boolean);
}

async function caughtUp(cluster: SimCluster): Promise<void> {
  await cluster.clock.until(() => statusOf(cluster)?.lossMs === 0, 300_000);
}

async function write(cluster: SimCluster, count: number, pauseMs = 10): Promise<void> {
  for (let at = 0; at < count; at++) {
    valueOf(await cluster.put(await cluster.leader(), `k${at}`, "x".repeat(300)));
    await cluster.clock.advance(pauseMs);
  }
}

async function assertNewestIsRestored(cluster: SimCluster, disk: SimDisk): Promise<void> {
  const { digest } = cluster.node(await cluster.leader());
  assert.equal(valueOf(await restoredState(disk)).digest(), digest);
}

function fullBackups(disk: SimDisk): number {
  return disk.list(BACKUPS).filter((name) => name.endsWith(".snap")).length;
}

Deno.test("continuous backup: a write is saved within seconds, and an idle cluster adds nothing", async () => {
  const [cluster, disk] = await started();
  await write(cluster, 1);
  assert.ok((statusOf(cluster)?.lossMs ?? 0) > 0);
  await cluster.clock.advance(5_000);
  await assertNewestIsRestored(cluster, disk);
  const operations = disk.operationCount;
  await cluster.clock.advance(120_000);
  assert.deepEqual([disk.operationCount, statusOf(cluster)?.lossMs], [operations, 0]);
});

Deno.test("continuous backup: only nodes that have switched it off report full backups only", async () => {
  const fullOnly = (cluster: SimCluster) =>
    cluster.running.filter((id) => cluster.node(id).status().backup?.isFullOnly).length;
  const [on] = await started();
  const backup = { ...BACKUP, isContinuous: false };
  const off = await SimCluster.started({ nodes: 3, backup, backupDisk: new SimDisk() });
  assert.deepEqual([fullOnly(on), fullOnly(off)], [0, 3]);
});

Deno.test("continuous backup: a full backup does not release log that the change files lack", async () => {
  const backup = { ...BACKUP, everyMs: 20_000 };
  const [cluster, disk] = await started({ backup, snapshotEntries: 5, segmentBytes: 2_048 });
  disk.faults.failSync = (path) => path.startsWith(CHANGES);
  await write(cluster, 1);
  const { applied } = cluster.node(await cluster.leader());
  await write(cluster, 40, 1_000);
  cluster.crash(await cluster.leader());
  disk.faults.failSync = undefined;
  await caughtUp(cluster);
  assert.ok((await restoredState(disk, applied)).ok, "a revision before a full backup is lost");
});

Deno.test("continuous backup: no file has the id of a term", async () => {
  const [cluster, disk] = await started();
  cluster.crash(await cluster.leader());
  const { termStarts } = cluster.node(await cluster.leader()).parts.raft;
  await caughtUp(cluster);
  const saved = disk.list(CHANGES).map((name) => disk.read(`${CHANGES}/${name}`, 1e6).toHex())
    .join();
  assert.deepEqual(
    [termStarts.length > 1, termStarts.filter(({ id }) => saved.includes(id))],
    [true, []],
  );
});

Deno.test("continuous backup: nodes that stop save their last writes", async () => {
  const [cluster, disk] = await started();
  await write(cluster, 2);
  const { applied, digest } = cluster.node(await cluster.leader());
  await Promise.all(cluster.ids.map((id) => cluster.stop(id)));
  assert.equal(valueOf(await restoredState(disk, applied)).digest(), digest);
});

Deno.test("continuous backup: a minute without the place and a new leader leave no gap", async () => {
  const [cluster, disk] = await started({ snapshotEntries: 5, segmentBytes: 2_048 });
  const end = disk.hang(BACKUPS);
  await write(cluster, 30, 1_000);
  cluster.crash(await cluster.leader());
  await write(cluster, 30, 1_000);
  const { lossMs = 0, problem = "" } = statusOf(cluster) ?? {};
  assert.ok(lossMs >= 60_000 && lossMs < 75_000, `${lossMs}`);
  assert.match(problem, /does not answer/);
  end();
  await caughtUp(cluster);
  assert.deepEqual([fullBackups(disk), (await verified(disk)).chains.length], [1, 1]);
  await assertNewestIsRestored(cluster, disk);
});

Deno.test("continuous backup: a place that hangs for long keeps no log, and a full backup closes the gap", async () => {
  const [cluster, disk] = await started({ snapshotEntries: 5, segmentBytes: 2_048 });
  const saved = statusOf(cluster)?.restorable?.last ?? assert.fail();
  const end = disk.hang(BACKUPS);
  await write(cluster, 60, 200);
  const segments = () => cluster.disk("n1").list("data/wal").length;
  const held = segments();
  await cluster.clock.advance(150_000);
  assert.ok(segments() < held / 2, `${segments()} of ${held}`);
  assert.equal(statusOf(cluster)?.restorable?.last, saved);
  end();
  await caughtUp(cluster);
  const { chains, faults } = await verified(disk);
  assert.deepEqual([fullBackups(disk), chains.length, faults], [2, 2, []]);
  await assertNewestIsRestored(cluster, disk);
  const inGap = await restoredState(disk, saved + 5);
  assert.match(inGap.ok ? "" : inGap.error, new RegExp(`can be is ${saved} .*the next one is`));
});

Deno.test("a full backup that has waited for its place is not named as older than its writes", async () => {
  const [cluster, disk] = await started({ nodes: 1, backup: { ...BACKUP, everyMs: 120_000 } });
  await cluster.clock.advance(100_000);
  const end = disk.hang(BACKUPS);
  await cluster.clock.until(() => cluster.node("n1").status().backup?.job?.isRunning === true);
  await cluster.clock.advance(10_000);
  await write(cluster, 1);
  const { applied, timeMs } = cluster.node("n1").state;
  end();
  await cluster.clock.until(() => fullBackups(disk) === 2);
  const name = parseBackupName(disk.list(BACKUPS).findLast((one) => one.endsWith(".snap"))!)!;
  assert.deepEqual([name.revision, name.atMs], [applied, timeMs - timeMs % 1_000]);
});

Deno.test("continuous backup: a restart of all nodes needs no full backup, also without the log", async () => {
  const [cluster, disk] = await started({ nodes: 1 });
  await write(cluster, 3);
  await caughtUp(cluster);
  await cluster.dropLog("n1");
  cluster.crash("n1");
  await cluster.start("n1");
  await write(cluster, 1);
  await caughtUp(cluster);
  assert.equal(fullBackups(disk), 1);
  await assertNewestIsRestored(cluster, disk);
});

Deno.test("continuous backup: the next leader replaces a full backup that is gone", async () => {
  const [cluster, disk] = await started({ nodes: 1 });
  for (const name of disk.list(BACKUPS)) {
    if (name.endsWith(".snap")) disk.remove(`${BACKUPS}/${name}`);
  }
  cluster.crash("n1");
  await cluster.start("n1");
  await write(cluster, 1);
  await caughtUp(cluster);
  await assertNewestIsRestored(cluster, disk);
});

Deno.test("continuous backup: nodes with directories of their own say so, and save no changes", async () => {
  const cluster = await SimCluster.started({ nodes: 3, backup: BACKUP });
  await cluster.clock.until(() => statusOf(cluster)?.problem !== undefined, 60_000);
  await write(cluster, 3, 20_000);
  assert.deepEqual(Object.keys(statusOf(cluster) ?? {}), ["problem"]);
  assert.match(statusOf(cluster)?.problem ?? "", /^n\d does not see backup\/.*which n\d has made$/);
  assert.equal(cluster.ids.flatMap((id) => cluster.disk(id).list(BACKUPS)).length, 1);
});

Deno.test("continuous backup: a leader that has lost its followers saves its last writes", async () => {
  const [cluster, disk] = await started();
  await write(cluster, 2);
  const leader = await cluster.leader();
  const { applied, digest } = cluster.node(leader);
  for (const id of cluster.ids) if (id !== leader) cluster.kill(id);
  await cluster.clock.advance(10_000);
  assert.equal(valueOf(await restoredState(disk, applied)).digest(), digest);
});

for (const folder of [BACKUPS, CHANGES]) {
  Deno.test(`continuous backup: files that vanish from ${folder} are noticed, and replaced`, async () => {
    const [cluster, disk] = await started();
    await write(cluster, 3, 5_000);
    disk.remove(`${folder}/${disk.list(folder).find((name) => name.startsWith("sim"))}`);
    await cluster.clock.until(() => statusOf(cluster)?.problem !== undefined, 40_000);
    await caughtUp(cluster);
    await assertNewestIsRestored(cluster, disk);
  });
}

for (const writes of [0, 30]) {
  Deno.test(`continuous backup: a cluster on older disks takes another id, after ${writes} writes`, async () => {
    const [cluster, disk] = await started({ nodes: 1 });
    const copy = cluster.disk("n1").afterCrash("drop");
    await write(cluster, 10, 1_000);
    await cluster.stop("n1");
    const before = [disk.list(BACKUPS), disk.list(CHANGES)].flat();
    cluster.copyTo("n1", copy);
    const end = disk.hang(BACKUPS);
    await cluster.start("n1");
    await write(cluster, writes);
    end();
    await caughtUp(cluster);
    const { backupId = "", close } = valueOf(cluster.node("n1").backup());
    close();
    const added = [disk.list(BACKUPS), disk.list(CHANGES)].flat().filter((name) =>
      !before.includes(name)
    );
    assert.ok(
      added.length > 0 && added.every((name) => name.startsWith(`sim-${backupId.slice(0, 8)}-`)),
    );
    for (const name of before) {
      if (name !== "changes") {
        disk.remove(`${name.endsWith(".snap") ? BACKUPS : CHANGES}/${name}`);
      }
    }
    await assertNewestIsRestored(cluster, disk);
  });
}

for (const isContinuous of [true, false]) {
  Deno.test(`backups of a cluster on older disks get another id before the first; ${isContinuous}`, async () => {
    const disk = new SimDisk();
    const backup = { ...BACKUP, everyMs: 60_000, isContinuous };
    const cluster = await SimCluster.started({ nodes: 1, backup, backupDisk: disk });
    await cluster.clock.advance(20_000);
    const copy = cluster.disk("n1").afterCrash("drop");
    await write(cluster, 30, 4_000);
    await cluster.stop("n1");
    const before = disk.list(BACKUPS);
    cluster.copyTo("n1", copy);
    const end = disk.hang(BACKUPS);
    await cluster.start("n1");
    await cluster.clock.advance(25_000);
    end();
    await cluster.clock.until(() => disk.list(BACKUPS).length > before.length, 120_000);
    const idsOf = (names: string[]) => new Set(names.flatMap((name) => name.split("-")[1] ?? []));
    assert.equal(idsOf(disk.list(BACKUPS)).size, idsOf(before).size + 1);
  });
}

for (const makerReturns of [true, false]) {
  Deno.test(`continuous backup: another leader refills an emptied place; its maker returns: ${makerReturns}`, async () => {
    const [cluster, disk] = await started();
    const maker = cluster.node("n1").status().backup?.last?.by ?? assert.fail();
    await cluster.clock.advance(10_000);
    for (const name of disk.list(BACKUPS)) {
      if (name !== "changes") disk.remove(`${BACKUPS}/${name}`);
    }
    await cluster.stop(maker);
    for (const id of cluster.running) await cluster.stop(id);
    for (const id of cluster.ids) if (id !== maker) await cluster.start(id);
    await cluster.leader();
    if (makerReturns) await cluster.start(maker);
    await caughtUp(cluster);
    await assertNewestIsRestored(cluster, disk);
  });
}

for (const isNewLeader of [false, true]) {
  Deno.test(`continuous backup: a lost backup is replaced although its maker cannot look; ${isNewLeader}`, async () => {
    const [cluster, disk] = await started();
    const maker = cluster.node("n1").status().backup?.last?.by ?? assert.fail();
    const leader = await cluster.leader();
    const store = cluster.node(maker).parts.node.backup?.store ?? assert.fail();
    store.list = () => Promise.reject(new StoreError("the mount is gone"));
    for (const name of disk.list(BACKUPS)) {
      if (name !== "changes") disk.remove(`${BACKUPS}/${name}`);
    }
    if (isNewLeader) cluster.node(leader).parts.raft.transfer(new Set([maker]));
    await cluster.clock.until(() => statusOf(cluster)?.problem !== undefined, 40_000);
    assert.deepEqual(Object.keys(statusOf(cluster) ?? {}), ["lossMs", "problem"]);
    assert.equal(await cluster.leader() !== leader, isNewLeader);
    await cluster.clock.until(() => fullBackups(disk) > 0, 90_000);
    await caughtUp(cluster);
    await assertNewestIsRestored(cluster, disk);
  });
}

for (const how of ["is gone", "hangs"]) {
  Deno.test(`continuous backup: an idle cluster counts the time for which its place ${how}`, async () => {
    const [cluster, disk] = await started({ nodes: 1 });
    await cluster.clock.advance(20_000);
    if (how === "hangs") disk.hang(BACKUPS);
    else {
      for (const folder of [CHANGES, BACKUPS]) {
        for (const name of disk.list(folder)) disk.remove(`${folder}/${name}`);
        disk.remove(folder);
      }
    }
    await cluster.clock.advance(120_000);
    const { lossMs = 0, restorable } = statusOf(cluster) ?? {};
    assert.ok(lossMs > 60_000, `${lossMs}`);
    assert.equal(restorable === undefined, how === "is gone");
  });
}

Deno.test("continuous backup: a node that stops tries again to save what it could not", async () => {
  const [cluster, disk] = await started({ nodes: 1 });
  disk.faults.failSync = () => true;
  await write(cluster, 1);
  await cluster.clock.until(() => statusOf(cluster)?.problem !== undefined);
  disk.faults.failSync = undefined;
  const { applied, digest } = cluster.node("n1");
  await cluster.stop("n1");
  assert.equal(valueOf(await restoredState(disk, applied)).digest(), digest);
});

/** Without it, the node would notice an empty mount point before it makes a backup there. */
function leaveStrayFile(cluster: SimCluster, id: string): void {
  const { store } = cluster.node(id).parts.node.backup!;
  const list = store.list.bind(store);
  store.list = async (range) => [...await list(range), "sim-notes.txt"];
}

Deno.test("continuous backup: a follower with an empty mount point makes no backup", async () => {
  const [cluster, disk] = await started({ backup: { ...BACKUP, everyMs: 60_000 } });
  const leader = cluster.node(await cluster.leader());
  const last = () => leader.status().backup?.last ?? assert.fail();
  const { by: maker, path } = last();
  await cluster.stop(maker);
  cluster.unmounted.add(maker);
  await cluster.start(maker);
  await cluster.clock.until(() => last().path !== path, 90_000);
  assert.equal(fullBackups(disk), 2);
});

Deno.test("continuous backup: a follower that has lost its mount is replaced, and leaves no gap", async () => {
  const [cluster, disk] = await started({ backup: { ...BACKUP, everyMs: 600_000 } });
  const leader = cluster.node(await cluster.leader());
  const last = () => leader.status().backup?.last ?? assert.fail();
  const { by: maker, path } = last();
  await cluster.stop(maker);
  cluster.unmounted.add(maker);
  await cluster.start(maker);
  leaveStrayFile(cluster, maker);
  await cluster.clock.until(() => last().path !== path, 700_000);
  assert.deepEqual([last().by, fullBackups(disk)], [maker, 1]);
  await write(cluster, 40, 5_000);
  await caughtUp(cluster);
  assert.deepEqual([fullBackups(disk), (await verified(disk)).chains.length], [2, 1]);
  await assertNewestIsRestored(cluster, disk);
});

Deno.test("continuous backup: a leader that has lost its mount reports a loss, also after a restart of all", async () => {
  const [cluster, disk] = await started();
  const leader = await cluster.leader();
  await cluster.clock.advance(20_000);
  for (const id of cluster.ids) cluster.crash(id);
  cluster.unmounted.add(leader);
  for (const id of cluster.ids) await cluster.start(id);
  const elected = await cluster.leader();
  const others = new Set(cluster.ids.filter((id) => id !== leader));
  if (elected !== leader) cluster.node(elected).parts.raft.transfer(others);
  await cluster.clock.until(() => cluster.node(leader).status().role === "leader");
  await write(cluster, 40, 5_000);
  const { lossMs = 0, problem = "", restorable } = statusOf(cluster) ?? {};
  assert.deepEqual([lossMs > 0, restorable], [true, undefined]);
  assert.match(problem, /does not see|only n\d sees/);
  assert.ok(fullBackups(disk) > 1);
  // The followers keep making full backups, so the loss rises and falls with the age of the last one.
  let lossMsMax = 0;
  for (let sample = 0; sample < 20; sample++) {
    await write(cluster, 1, 5_000);
    const { clusterTimeMs = NaN, backup } = cluster.node(leader).status();
    const { lossMs = 0 } = backup?.continuous ?? {};
    assert.ok(lossMs >= clusterTimeMs - (backup?.last?.atMs ?? NaN), JSON.stringify(backup));
    lossMsMax = Math.max(lossMsMax, lossMs);
  }
  assert.ok(lossMsMax > 30_000, `${lossMsMax} ms`);
});

for (const isMounted of [true, false]) {
  Deno.test(`continuous backup: followers look for a backup of the leader; mounted: ${isMounted}`, async () => {
    const [cluster, disk] = await started({ backup: { ...BACKUP, everyMs: 600_000 } });
    const former = cluster.node(await cluster.leader());
    const last = () => former.status().backup?.last ?? assert.fail();
    const { by: maker, path } = last();
    await cluster.stop(maker);
    if (!isMounted) cluster.unmounted.add(maker);
    await cluster.start(maker);
    leaveStrayFile(cluster, maker);
    await cluster.clock.until(() => last().path !== path, 700_000);
    former.parts.raft.transfer(new Set(cluster.ids.filter((id) => id !== maker)));
    await write(cluster, 26, 5_000);
    assert.equal(await cluster.leader(), maker);
    const { restorable, problem } = statusOf(cluster) ?? {};
    assert.deepEqual(
      [restorable !== undefined, problem === undefined, fullBackups(disk)],
      [isMounted, isMounted, 2],
    );
  });
}

Deno.test("continuous backup: a leader whose followers cannot read the directory claims nothing", async () => {
  const [cluster] = await started({ backup: { ...BACKUP, everyMs: 120_000 } });
  const leader = await cluster.leader();
  const stores = cluster.ids.filter((id) => id !== leader)
    .map((id) => cluster.node(id).parts.node.backup?.store ?? assert.fail());
  const lists = stores.map((store) => store.list);
  for (const store of stores) store.list = () => Promise.reject(new StoreError("stale handle"));
  await cluster.clock.until(() => statusOf(cluster)?.restorable === undefined, 600_000);
  for (let sample = 0; sample < 60; sample++) {
    const { restorable, lossMs = 0 } = statusOf(cluster) ?? {};
    assert.deepEqual([restorable, lossMs >= 80_000], [undefined, true]);
    await cluster.clock.advance(10_000);
  }
  stores.forEach((store, at) => store.list = lists[at]!);
  await caughtUp(cluster);
});

Deno.test("continuous backup: a new leader that finds a gap counts the loss from the backup", async () => {
  const [cluster, disk] = await started();
  await write(cluster, 12, 5_000);
  disk.remove(`${CHANGES}/${disk.list(CHANGES)[1]}`);
  cluster.crash(await cluster.leader());
  await cluster.clock.until(() => statusOf(cluster)?.problem !== undefined);
  assert.ok((statusOf(cluster)?.lossMs ?? 0) >= 60_000, JSON.stringify(statusOf(cluster)));
});

Deno.test("continuous backup: changes do not give way while the last full backup is damaged", async () => {
  const [cluster, disk] = await started({ nodes: 1, backup: { ...BACKUP, everyMs: 60_000 } });
  await write(cluster, 18, 4_000);
  await caughtUp(cluster);
  const { applied, digest } = cluster.node("n1");
  disk.corrupt(`${BACKUPS}/${disk.list(BACKUPS).at(-1)}`, 200, 1);
  disk.faults.capacityBytes = 0;
  await write(cluster, 50, 4_000);
  assert.equal(valueOf(await restoredState(disk, applied)).digest(), digest);
});

Deno.test("continuous backup: other keys get a full backup at once", async () => {
  const [cluster, disk] = await started({ nodes: 1, recipients: ["old"] });
  const count = () => disk.list(BACKUPS).filter((name) => name.endsWith(".age")).length;
  await cluster.clock.until(() =>
    cluster.node("n1").state.record("setting", "backup") !== undefined
  );
  for (const [key, expected] of [["old", 1], ["new", 2]] as const) {
    await cluster.stop("n1");
    cluster.recipients.set("n1", [key]);
    await cluster.start("n1");
    await cluster.clock.advance(120_000);
    assert.equal(count(), expected);
  }
});

Deno.test("continuous backup: changes for other keys are saved, and a full backup follows them", async () => {
  const [cluster, disk] = await started({ nodes: 1, recipients: ["new"] });
  const count = () => disk.list(BACKUPS).filter((name) => name.endsWith(".age")).length;
  const restartWith = async (key: string) => {
    await cluster.stop("n1");
    cluster.recipients.set("n1", [key]);
    await cluster.start("n1");
  };
  await cluster.clock.advance(10_000);
  disk.faults.failSync = (path) => path.includes(".snap");
  await restartWith("old");
  await write(cluster, 3, 4_000);
  await caughtUp(cluster);
  assert.equal(count(), 1);
  await restartWith("new");
  disk.faults.failSync = undefined;
  await cluster.clock.advance(120_000);
  assert.equal(count(), 2);
});

Deno.test("continuous backup: a new leader follows up a running backup for other keys", async () => {
  const backup = { ...BACKUP, everyMs: 300_000 };
  const [cluster, disk] = await started({ backup, recipients: ["old"] });
  const maker = cluster.node("n1").status().backup?.last?.by ?? assert.fail();
  const others = cluster.ids.filter((id) => id !== maker);
  await cluster.clock.until(() => cluster.node(maker).status().backup?.job?.isRunning === false);
  disk.schedule = (complete) => void cluster.clock.after(5_000, complete);
  await cluster.clock.until(() => !!cluster.node(maker).status().backup?.job?.isRunning, 400_000);
  await cluster.clock.advance(1_000);
  for (const id of others) cluster.crash(id);
  for (const id of others) cluster.recipients.set(id, ["new"]);
  cluster.network.partition([maker], others);
  for (const id of others) await cluster.start(id);
  await cluster.clock.until(() => others.some((id) => cluster.node(id).status().role === "leader"));
  cluster.network.heal();
  await cluster.clock.advance(200_000);
  const { digest } = cluster.node(await cluster.leader());
  assert.equal(valueOf(await restoredState(disk, undefined, { key: "new" })).digest(), digest);
});

Deno.test("continuous backup: a program that moves all backups away gets ever fewer", async () => {
  const [cluster, disk] = await started({ nodes: 1 });
  let moved = 0;
  for (let second = 0; second < 900; second += 5) {
    for (const name of disk.list(BACKUPS).filter((name) => name.endsWith(".snap"))) {
      disk.remove(`${BACKUPS}/${name}`);
      moved++;
    }
    await cluster.clock.advance(5_000);
  }
  assert.ok(moved >= 3 && moved <= 6, `${moved}`);
  assert.match(statusOf(cluster)?.problem ?? "", /\.snap is gone, so a full backup is due$/);
});

Deno.test("continuous backup: no backup is made while the changes of the place cannot be listed", async () => {
  const [cluster, disk] = await started({ nodes: 1, backup: { ...BACKUP, everyMs: 60_000 } });
  const list = disk.list.bind(disk);
  disk.list = (path) => {
    if (path.endsWith("changes")) throw new DiskError("io", path, "list", "access denied");
    return list(path);
  };
  await write(cluster, 20, 4_000);
  assert.match(cluster.node("n1").status().backup?.problem ?? "", /access denied/);
  assert.equal(fullBackups(disk), 1);
});

Deno.test("continuous backup: changes that have filled the place give way to a full backup", async () => {
  const [cluster, disk] = await started({ nodes: 1, backup: { ...BACKUP, everyMs: 120_000 } });
  disk.faults.capacityBytes = 40_000;
  for (let round = 0; round < 40; round++) await write(cluster, 3, 500);
  assert.match(statusOf(cluster)?.problem ?? "", /space|full/);
  await caughtUp(cluster);
  await assertNewestIsRestored(cluster, disk);
});

for (const cause of ["an erasure", "a damaged segment"]) {
  Deno.test(`continuous backup: ${cause} deletes no log that is not saved yet`, async () => {
    const [cluster, disk] = await started({ nodes: 1 });
    const [node, own] = [cluster.node("n1"), cluster.disk("n1")];
    const segment = `data/wal/${own.list("data/wal")[0]}`;
    const end = disk.hang(BACKUPS);
    await write(cluster, 5, 1_000);
    if (cause === "a damaged segment") own.corrupt(segment, 20, 1);
    else valueOf(await cluster.wait(node.execute(ERASURE.update(node.state, null), Infinity)));
    await write(cluster, 20, 1_000);
    const step = node.status().erasure?.step;
    end();
    await cluster.clock.until(() => !own.exists(segment), 30_000);
    await caughtUp(cluster);
    assert.deepEqual([fullBackups(disk), (await verified(disk)).chains.length], [1, 1]);
    if (cause === "an erasure") assert.match(step ?? "", /waits .* for the continuous backup/);
  });
}

Deno.test("continuous backup: the log stays if its snapshot is damaged while it is held", async () => {
  const [cluster, disk] = await started({ nodes: 1 });
  const [node, own] = [cluster.node("n1"), cluster.disk("n1")];
  await cluster.wait(node.parts.scrubber.close());
  disk.hang(BACKUPS);
  valueOf(await cluster.wait(node.execute(ERASURE.update(node.state, null), Infinity)));
  await cluster.clock.advance(20_000);
  own.corrupt(`data/snapshots/${own.list("data/snapshots").at(-1)}`, 200, 1);
  await cluster.clock.advance(150_000);
  cluster.kill("n1");
  valueOf(await cluster.start("n1"));
});

Deno.test("continuous backup: a stop deletes a damaged segment that is held", async () => {
  const [cluster, disk] = await started({ nodes: 1 });
  const own = cluster.disk("n1");
  disk.hang(BACKUPS);
  await write(cluster, 5);
  own.corrupt(`data/wal/${own.list("data/wal")[0]}`, 20, 1);
  await cluster.clock.until(() => cluster.node("n1").parts.retention.waitsForBackup);
  await cluster.stop("n1");
  valueOf(await cluster.start("n1"));
});

Deno.test("continuous backup: a backup whose maker has ended counts only when its name is durable", async () => {
  const disk = new SimDisk();
  const cluster = await SimCluster.started({ nodes: 1, backup: BACKUP, backupDisk: disk });
  const { syncDirectory } = disk;
  disk.syncDirectory = () => new Promise(() => {});
  await cluster.clock.until(() => fullBackups(disk) === 1);
  cluster.kill("n1");
  disk.syncDirectory = syncDirectory;
  await cluster.start("n1");
  await cluster.clock.until(() => cluster.node("n1").status().backup?.last !== undefined);
  assert.equal(fullBackups(disk.afterCrash("drop")), 1);
});

function startedOnSmallDisk(): ReturnType<typeof started> {
  const diskBytes = 32 * 1024 * 1024;
  const prepareDisk = (disk: SimDisk) => {
    disk.faults.capacityBytes = diskBytes;
    Object.assign(disk, { sizeBytes: () => diskBytes });
  };
  return started({ nodes: 1, segmentBytes: diskBytes, prepareDisk });
}

Deno.test("continuous backup: a leader that is short of space saves its log before it frees it", async () => {
  const [cluster, disk] = await startedOnSmallDisk();
  const overwrite = async () => {
    for (let count = 0; count < 1_000; count++) {
      valueOf(await cluster.put("n1", "key", "x".repeat(20_000)));
      await cluster.clock.advance(50);
    }
  };
  await overwrite();
  await caughtUp(cluster);
  assert.deepEqual([fullBackups(disk), (await verified(disk)).chains.length], [1, 1]);
  await assertNewestIsRestored(cluster, disk);
  // A store that hangs must not make the writes fail.
  disk.hang(BACKUPS);
  await overwrite();
});

Deno.test("continuous backup: a slow store does not make a leader that is short of space refuse writes", async () => {
  const [cluster, disk] = await startedOnSmallDisk();
  disk.schedule = (complete) => void cluster.clock.after(1_000, complete);
  for (let count = 0; count < 600; count++) {
    valueOf(await cluster.put("n1", "key", "x".repeat(100_000)));
    await cluster.clock.advance(20);
  }
});

Deno.test("backups: nodes report lost access, failed deletions and lost encryption until these are mended", async () => {
  const [cluster, disk] = await started({
    backup: { ...BACKUP, everyMs: 60_000, keep: { ...KEEP, allMs: 60_000 } },
  });
  const maker = cluster.node(cluster.node(await cluster.leader()).status().backup?.last?.by ?? "");
  const idle = cluster.ids.map((id) => cluster.node(id)).find((node) =>
    node !== maker && node.status().role !== "leader"
  )!;
  const [ofMaker, ofIdle] = [maker.parts.node.backup!.store, idle.parts.node.backup!.store];
  const [{ remove }, { list }] = [ofMaker, ofIdle];
  ofMaker.remove = ofIdle.list = () => Promise.reject<never>(new StoreError("denied"));
  const encrypted = `${BACKUPS}/sim-ffffffff-0000000000000001-20200101T000000Z.snap.age`;
  for (const path of [encrypted, encrypted.replace("sim-", "sim-other-")]) {
    disk.open(path, "create").close();
  }
  const reports = () => {
    const { pruneProblem, isLessEncrypted } = maker.status().backup ?? {};
    return [idle.status().backup?.accessProblem, pruneProblem, isLessEncrypted];
  };
  await cluster.clock.advance(620_000);
  assert.deepEqual(reports(), ["denied", "denied", true]);
  [ofMaker.remove, ofIdle.list] = [remove, list];
  disk.remove(encrypted);
  await cluster.clock.until(() => !reports().some(Boolean), 90_000);
});

Deno.test("backups: a failed deletion is no longer reported once another node has made a backup", async () => {
  const [cluster] = await started({
    backup: { ...BACKUP, everyMs: 60_000, keep: { ...KEEP, allMs: 60_000 } },
  });
  const maker = cluster.node(cluster.node(await cluster.leader()).status().backup?.last?.by ?? "");
  const { store } = maker.parts.node.backup!;
  store.remove = () => Promise.reject<never>(new StoreError("denied"));
  await cluster.clock.until(() => maker.status().backup?.pruneProblem === "denied", 620_000);
  store.list = () => Promise.reject<never>(new StoreError("denied"));
  await cluster.clock.until(() => maker.status().backup?.last?.by !== maker.id, 620_000);
  assert.equal(maker.status().backup?.pruneProblem, undefined);
});

Deno.test("backups: a preferred node leads only once it can read the backup location", async () => {
  const [cluster] = await started({ leaderPriorities: { n3: 100 } });
  await cluster.stop("n3");
  await cluster.leader();
  await cluster.start("n3");
  const { store } = cluster.node("n3").parts.node.backup!;
  const { list } = store;
  store.list = () => Promise.reject(new StoreError("denied"));
  await cluster.clock.advance(60_000);
  assert.notEqual(await cluster.leader(), "n3");
  store.list = list;
  await cluster.clock.until(() => cluster.node("n3").status().role === "leader");
});

for (
  const [what, list] of Object.entries({
    "does not answer": () => new Promise<never>(() => {}),
    "may not be mounted": () => Promise.resolve([]),
  })
) {
  Deno.test(`backups: a preferred node whose location ${what} says so, and does not lead`, async () => {
    const [cluster] = await started({
      backup: { ...BACKUP, everyMs: 60_000 },
      leaderPriorities: { n3: 100 },
    });
    await cluster.clock.advance(80_000);
    await cluster.stop("n3");
    const leader = cluster.node(await cluster.leader());
    await cluster.start("n3");
    cluster.node("n3").parts.node.backup!.store.list = list;
    const { term } = leader.status();
    await cluster.clock.advance(60_000);
    assert.equal(leader.status().term, term);
    assert.ok(cluster.node("n3").status().backup?.accessProblem?.includes(what));
  });
}

Deno.test("backups: a preferred leader that loses the location hands over", async () => {
  const [cluster, disk] = await started({ leaderPriorities: { n1: 0, n3: 100 } });
  await cluster.clock.until(() => cluster.node("n3").status().role === "leader");
  await caughtUp(cluster);
  const { store } = cluster.node("n3").parts.node.backup!;
  store.list = () => new Promise(() => {});
  const others = cluster.ids.filter((id) => id !== "n3");
  disk.faults.failSync = () => !others.some((id) => cluster.node(id).status().role === "leader");
  await write(cluster, 3);
  await cluster.clock.until(() => cluster.node("n2").status().role === "leader", 120_000);
  await caughtUp(cluster);
});

/** Restarts a follower with the location "new", and begins to hand leadership to it. */
async function withMovedLeader(): Promise<[SimCluster, SimDisk]> {
  const backup = { ...BACKUP };
  const [cluster, disk] = await started({ backup });
  const moved = await cluster.follower();
  disk.makeDirectory("new");
  const [{ clock }, { hash }] = [cluster, cluster.node(moved).parts.node.ports];
  const store = openStore(
    { kind: "path", path: "new" },
    { ports: { clock, disk, hash }, settings: {}, outside: { web: fetch, variables: {} } },
  );
  await cluster.stop(moved);
  Object.assign(backup, { store });
  await cluster.start(moved);
  await clock.advance(10_000);
  assert.equal(cluster.node(moved).status().backup?.accessProblem, undefined);
  await write(cluster, 3);
  const others = new Set(cluster.ids.filter((id) => id !== moved));
  cluster.node(await cluster.leader()).parts.raft.transfer(others);
  return [cluster, disk];
}

Deno.test("backups: a follower steps in if the leader cannot write to its new location", async () => {
  const [cluster, disk] = await withMovedLeader();
  const before = fullBackups(disk);
  disk.faults.failSync = (path) => path.startsWith("new");
  await write(cluster, 3);
  await cluster.clock.until(() => fullBackups(disk) > before, 200_000);
});

Deno.test("backups: a leader with a new location goes on there before the others have it", async () => {
  const [cluster, disk] = await withMovedLeader();
  const last = Math.max(...cluster.ids.map((id) => cluster.node(id).applied));
  await cluster.clock.until(() => disk.list("new").some((name) => name.endsWith(".snap")), 1_000);
  assert.ok((await restoredState(disk, last)).ok, "the old location lacks its last writes");
  await write(cluster, 3);
  await caughtUp(cluster);
});

function clearFiles(disk: SimDisk): string[] {
  return [...disk.list(BACKUPS), ...disk.list(CHANGES)].filter((name) =>
    /\.(snap|changes)$/.test(name)
  );
}

Deno.test("encryption: nodes without the setting use the keys of the one that has it", async () => {
  for (const id of ["n1", "n2", "n3"]) {
    const disk = new SimDisk();
    const backup = { ...BACKUP, everyMs: 60_000 };
    const cluster = new SimCluster({ nodes: 3, backup, backupDisk: disk });
    cluster.recipients.set(id, ["key"]);
    for (const one of cluster.ids) await cluster.start(one);
    await write(cluster, 3);
    await caughtUp(cluster);
    await cluster.stop(id);
    await write(cluster, 30, 5_000);
    await caughtUp(cluster);
    assert.deepEqual(clearFiles(disk), []);
    await assertNewestIsRestored(cluster, disk);
  }
});

Deno.test("encryption: it goes on without the setting, until clear text is asked for", async () => {
  const [cluster, disk] = await started({ nodes: 1, recipients: ["key"] });
  for (const recipients of [[], null]) {
    await cluster.stop("n1");
    cluster.recipients.set("n1", recipients);
    await cluster.start("n1");
    await write(cluster, 10, 5_000);
    const download = valueOf(cluster.node("n1").backup());
    download.close();
    assert.equal(download.needsEncryption, recipients === null ? undefined : true);
    const { backupRecipients, backup } = cluster.node("n1").status();
    assert.deepEqual(
      [backupRecipients, clearFiles(disk).length > 0, backup?.isLessEncrypted],
      recipients === null ? [undefined, true, undefined] : [["key"], false, undefined],
    );
  }
});

Deno.test("encryption: nothing is saved for a cluster that has only a hash of its keys", async () => {
  const [cluster, disk] = await started({ nodes: 1, recipients: ["key"] });
  await cluster.clock.advance(20_000);
  const asOfOlderVersion = { checks: [], mutations: [RECIPIENTS.delete()] };
  valueOf(await cluster.wait(cluster.node("n1").execute(asOfOlderVersion, Infinity)));
  await cluster.stop("n1");
  cluster.recipients.set("n1", []);
  await cluster.start("n1");
  await write(cluster, 10, 5_000);
  assert.deepEqual(clearFiles(disk), []);
  assert.match(cluster.node("n1").status().backup?.problem ?? "", /lacks the public keys; set b/);
});

Deno.test("encryption: a new cluster saves no clear text beside a namesake's encrypted backups", async () => {
  const [old, disk] = await started({ nodes: 1, recipients: ["key"] });
  await old.stop("n1");
  const cluster = await SimCluster.started({ nodes: 1, seed: 2, backup: BACKUP, backupDisk: disk });
  await write(cluster, 10, 5_000);
  assert.deepEqual(clearFiles(disk), []);
  assert.match(cluster.node("n1").status().backup?.problem ?? "", /has encrypted backups of a/);
});
