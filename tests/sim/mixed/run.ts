/**
 * The phases of the mixed scenario: all that the seed has drawn happens together, then the faults
 * end, and the cluster must recover and finish what it has begun. At most one trial follows.
 */

import assert from "node:assert/strict";
import { DEFAULT_LEADER_PRIORITY } from "../../../src/base/mod.ts";
import type { Node } from "../../../src/node/mod.ts";
import { assertLinearizable } from "../../lin/checker.ts";
import { itemsIn } from "../../support/state.ts";
import { LOG_KEPT_MS } from "../checks/backup_gaps.ts";
import { checkBackups, haveBackup } from "../checks/scheduled_backups.ts";
import { itemText } from "../clients/watchers.ts";
import { runTrial } from "./trial.ts";
import { LIVENESS_MS, type World } from "./world.ts";

/** How often the continuous backup is restored while there are faults. */
const RESTORE_CHECKS = 3;
/** How long clients of etcd's API go on after the upgrade. */
const UPGRADED_MS = 2_000;
/** A backup that has failed is tried again after a pause, which doubles with each failure. */
const BACKUP_MS = 180_000;

export async function runMixed(world: World): Promise<void> {
  try {
    await bearFaults(world);
    await heal(world);
    checkHistory(world);
    await finishWork(world);
    await checkClients(world);
    await checkScheduledBackups(world);
    await checkPriorities(world);
    await runTrial(world);
    await assertEqualStates(world);
    world.watchers.assertComplete([]);
    await world.backups.restore(anyNode(world).applied);
  } finally {
    // The first error may be the cause of a later one.
    world.throwIfBroken();
  }
}

async function bearFaults(world: World): Promise<void> {
  const { cluster, swarm } = world;
  for (const id of cluster.ids) world.nemesis.restart(id);
  if (!swarm.disturbsFounding) {
    await world.until(
      `a founding at level ${swarm.level}`,
      () =>
        cluster.ids.every((id) =>
          cluster.isRunning(id) && cluster.node(id).state.level >= swarm.level
        ),
    );
  }
  cluster.network.set({ bytesPerMs: swarm.bytesPerMs });
  for (const actor of world.actors) actor.start?.();
  for (let count = 0; count < RESTORE_CHECKS; count++) {
    await world.advance(swarm.safetyMs / RESTORE_CHECKS);
    if (swarm.sharesStore && !world.storeFaults.hasLostFiles) {
      await world.restorable.check({ checksLoss: false });
    }
  }
}

async function heal(world: World): Promise<void> {
  const { cluster, members, hoarder, until } = world;
  world.trace.add("sim", "everything heals");
  cluster.network.set({ bytesPerMs: Infinity });
  for (const actor of world.actors) actor.finish?.();
  world.nemesis.calm();
  await until("deletes on full disks", () => !hoarder.isBusy && cluster.wait(hoarder.clear()));
  while (members.doing !== null) {
    const { doing } = members;
    await until(doing, () => members.doing !== doing);
  }
  await world.healthy();
  await world.wrongData.awaitReplacement(until);
  await until("every increment is done", () => world.counters.open === 0);
  // Broken connections are only detected on use, so the first attempts may fail.
  for (const id of cluster.running) {
    await until(`${id} writes`, async () => (await cluster.put(id, `last of ${id}`, "x")).ok);
  }
  for (const id of cluster.running) {
    for (const writer of cluster.running) {
      await until(`${id} reads what ${writer} wrote`, async () => {
        const answer = await cluster.get(id, `last of ${writer}`);
        if (typeof answer !== "object") assert.equal(answer, "x");
        return answer === "x";
      });
    }
  }
}

function checkHistory({ clients, watchers }: World): void {
  const history = clients.recorder.history();
  assertLinearizable(history);
  watchers.assertComplete(history);
}

/** Repairs, the upgrade and erasures must all come to an end. */
async function finishWork(world: World): Promise<void> {
  const { cluster, erasures, swarm, until } = world;
  await world.damagedValues.awaitRepairs(world.advance);
  await world.damagedFiles.awaitRepairs(world.advance);
  await world.healthy("after repairs");
  const isComplete = world.nemesis.lost.size === 0;
  if (isComplete) await finishUpgrade(world);
  await until("a member registry", () =>
    cluster.running.every((id) => {
      const { level = 1, bookRevision } = cluster.node(id).status();
      return bookRevision !== undefined || (level === 1 && !isComplete);
    }));
  const erasureMs = 2 * LIVENESS_MS + (swarm.isContinuous ? LOG_KEPT_MS : 0);
  await until("the end of the erasure", () => erasures.isDone, erasureMs).finally(() => {
    for (const id of cluster.running) {
      const { step } = cluster.node(id).status().erasure ?? {};
      if (step !== undefined) world.trace.add(id, `has not erased its history: ${step}`);
    }
  });
  for (const id of cluster.running) erasures.checkDisk(id);
  await until("each node has the whole history", () => world.keptHistory.isWhole, 20 * LIVENESS_MS);
  for (const id of cluster.running) await cluster.wait(world.pastReads.read(id), 20 * LIVENESS_MS);
}

/** Few seeds raise the level while there are faults, so etcd's clients work during this upgrade too. */
async function finishUpgrade(world: World): Promise<void> {
  const etcd = world.swarm.oldNodes > 0 ? world.etcd : null;
  etcd?.resume();
  await world.until("the end of the upgrade", () => world.cluster.wait(world.upgrades.complete()));
  if (etcd === null) return;
  await world.advance(UPGRADED_MS);
  etcd.finish();
}

async function checkClients(world: World): Promise<void> {
  const { etcd, until } = world;
  await until("leases end, and watches catch up", () => etcd?.isQuiet ?? true);
  etcd?.conclude();
  await until("the removal of expired items", () => world.expiries.isTidy);
  await assertEqualStates(world);
  if (world.nemesis.lost.size === 0) world.upgrades.assertComplete();
  world.counters.assertExact(anyNode(world).id);
  world.tellers.assertBalanced(anyNode(world).state);
  await until("watchers catch up", () => {
    const items = Array.from(
      itemsIn(anyNode(world).state),
      ([key, { revision, value }]) =>
        [new TextDecoder().decode(key), itemText(revision, value)] as const,
    );
    return world.watchers.behind(new Map(items)).length === 0;
  });
}

async function checkScheduledBackups(world: World): Promise<void> {
  const { cluster, swarm, restorable, store } = world;
  if (swarm.backupEveryMs === 0) return;
  if (world.storeFaults.remount()) await world.healthy("with the backup store");
  const { applied } = anyNode(world);
  const isFrequent = swarm.backupEveryMs < BACKUP_MS;
  const limitMs = BACKUP_MS + (isFrequent ? 0 : swarm.safetyMs);
  const disks = () => swarm.sharesStore ? [store] : cluster.ids.map((id) => cluster.disk(id));
  await world.until("a new backup", () => haveBackup(cluster, isFrequent ? applied : 1), limitMs);
  if (swarm.sharesStore && swarm.isContinuous) {
    await world.until("the newest state is restorable", async () => {
      if ((restorable.status?.restorable?.last ?? 0) < applied) return false;
      if (!world.storeFaults.hasLostFiles || await restorable.holds()) return true;
      await world.advance(5_000);
      return false;
    }, limitMs);
    await restorable.check({ checksLoss: false });
  }
  const count = await checkBackups({
    disks: disks(),
    digestAt: (index) => world.invariants.digestAt(index),
  });
  // A rare backup may have been on a disk that is gone.
  assert.ok(count > 0 || !isFrequent, "there is no backup");
}

/** Leadership reaches the highest priority, and stays there. */
async function checkPriorities({ cluster, swarm, until, advance }: World): Promise<void> {
  if (swarm.priorities.length === 0) return;
  const voters = () =>
    cluster.running.map((id) => cluster.node(id).status()).filter(({ role }) => role !== "learner")
      .map(({ role, term, leaderPriority = DEFAULT_LEADER_PRIORITY }) => ({
        role,
        term,
        leaderPriority,
      }));
  const leader = () => voters().find(({ role }) => role === "leader");
  const isHighest = () =>
    voters().every((one) => one.leaderPriority <= (leader()?.leaderPriority ?? -1));
  // A leader without access to the backups is about to hand over.
  const haveAccess = () =>
    cluster.running.every((id) => !cluster.node(id).status().backup?.accessProblem);
  await until(
    "a leader with the highest priority",
    () => isHighest() && haveAccess(),
    700 * swarm.electionTimeoutMs,
  );
  const settled = leader();
  await advance(25 * swarm.electionTimeoutMs);
  assert.deepEqual(leader(), settled, "leadership does not settle");
}

async function assertEqualStates({ cluster }: World): Promise<void> {
  await cluster.converged();
  assert.equal(new Set(cluster.digests()).size, 1, "the states of the nodes differ");
}

function anyNode({ cluster }: World): Node {
  return cluster.node(cluster.running[0] as string);
}
