/**
 * The options of a run, derived from its seed: cluster size, load and kinds of faults. Most seeds
 * leave some faults out, because a permanent fault can hide errors that need its absence.
 */

import { limits } from "../../src/base/mod.ts";
import { SeededRandom } from "../support/seeded_random.ts";

/** Faults that need two nodes. */
export const LINK_FAULTS = [
  "partition",
  "isolate",
  "oneWay",
  "bridge",
  "reset",
  "silence",
  "slowNetwork",
] as const;

export const FAULTS = [
  "crash",
  "kill",
  "blackout",
  "stop",
  "pause",
  ...LINK_FAULTS,
  "slowDisk",
  "stalledDisk",
  "fullDisk",
  "failedSync",
  "clockJump",
  "bitFlip",
] as const;

export type FaultKind = typeof FAULTS[number];

/** Limits that are varied too, because a limit of thousands is rarely reached. */
export type SwarmLimits = Pick<
  typeof limits,
  | "appendEntriesMax"
  | "digestIntervalEntries"
  | "applyEntriesPerTurnMax"
  | "expiriesPerCommandMax"
  | "applyWorkPerTurnMax"
  | "historyBytes"
  | "snapshotBlockBytes"
  | "inflightAppendsMax"
  | "logTailEntries"
  | "proposalsMax"
  | "readsWaitingMax"
  | "snapshotChunkBytes"
  | "storedSnapshotCopies"
  | "turnBytesMax"
  | "walFrameBytesMax"
  | "walRoomBytes"
  | "walRoomFrameBytesMax"
  | "watchChangesPerTurnMax"
  | EtcdLimit
  | ValueLimit
>;

/** Limits that only clients of etcd's API reach. */
type EtcdLimit =
  | "leaseItemsMax"
  | "leasesMax"
  | "leasesPerCommandMax"
  | "rangeChangesPerTurnMax"
  | "rangeItemsPerTurnMax"
  | "keptItemsMax"
  | "rangeWatchProgressMs"
  | "streamChangesPerTurnMax";

/** Limits of the value files and the history. */
type ValueLimit =
  | "changedKeysBytesMax"
  | "historyBlockBytes"
  | "historyMemoryBytes"
  | "keptBytesMax"
  | "openValueFilesMax"
  | "shortValueReadsMax"
  | "unwrittenValueBytesMax"
  | "valueFileBytesMax";

export type Swarm = {
  readonly seed: number;
  readonly nodes: number;
  readonly electionTimeoutMs: number;
  readonly delayMsMax: number;
  readonly fragment: boolean;
  /** The bandwidth of each link while there are faults. */
  readonly bytesPerMs: number;
  /** Whether the healed cluster is started with wrong clocks. */
  readonly wrongClocks: boolean;
  readonly syncMsMax: number;
  readonly snapshotEntries: number;
  readonly segmentBytes: number;
  readonly clients: number;
  /** The number of operations that a client sometimes sends at once, all to one node. */
  readonly burst: number;
  readonly keys: number;
  /** The probability of the first key, in percent. */
  readonly hotPercent: number;
  readonly readPercent: number;
  readonly valueBytesMax: number;
  /** The longest pause between two operations of a client. */
  readonly thinkMsMax: number;
  /** The duration of the faults, and the average time between two. */
  readonly safetyMs: number;
  readonly faultEveryMs: number;
  readonly faults: readonly FaultKind[];
  /** The number of clients that increment the counter. */
  readonly counters: number;
  readonly watchers: number;
  /** The longest pause before a watcher reads again. */
  readonly watcherRestMsMax: number;
  /** The number of clients that write items with a lifetime. */
  readonly expiring: number;
  /** The number of clients that transfer amounts between accounts. */
  readonly tellers: number;
  /** Whether nodes are drained. */
  readonly drains: boolean;
  /** Whether backups are made, and one is restored at the end. */
  readonly backups: boolean;
  /** The number of nodes that begin with a version that supports only the lowest level. */
  readonly oldNodes: number;
  /** The interval of scheduled backups; 0: there are none. */
  readonly backupEveryMs: number;
  /** Whether members are added, removed, moved and replaced. */
  readonly memberChanges: boolean;
  /** After this time a spare replaces a silent voter; 0: never. */
  readonly replaceAfterMs: number;
  /** The number of clients of etcd's API. If there are any, there is also a watcher. */
  readonly etcdClients: number;
  /** Whether files of running nodes are damaged after the cluster has healed. */
  readonly damagesFiles: boolean;
  /** How many modest callers of the shared cluster use idempotency keys; 0: there is no such cluster. */
  readonly keyedCallers: number;
  /** The format level with which the shared cluster begins, and its limits. */
  readonly sharedLevel: number;
  readonly sharedLeasesMax: number;
  readonly sharedRequestsMax: number;
  readonly cacheBytes: number;
  /** Whether every read of a value file takes as long as a sync. */
  readonly neverBlocks: boolean;
  readonly historyMs: number;
  /** Whether value files are damaged while there are other faults. */
  readonly damagesValues: boolean;
  /** Whether the healed cluster erases its history. */
  readonly erases: boolean;
  /** Whether scheduled backups go to a shared disk, with the changes between them. */
  readonly isContinuous: boolean;
  /** Whether a client reverts its keys. */
  readonly reverts: boolean;
  readonly limits: { readonly [name in keyof SwarmLimits]: number };
};

/** The percentage of seeds with a long and quiet run, for effects that need time. */
const QUIET_PERCENT = 4;

export function drawSwarm(seed: number): Swarm {
  const random = new SeededRandom(seed);
  const pick = <T>(choices: readonly T[]): T => choices[random.below(choices.length)] as T;
  const quiet = random.chance(QUIET_PERCENT, 100);
  const electionTimeoutMs = quiet ? 2_000 : pick([300, 500, 1_000, 2_000]);
  const thinkMsMax = quiet ? 10_000 : pick([5, 50, 200, 1_000]);
  const valueBytesMax = thinkMsMax < 200 ? pick([8, 100]) : pick([8, 100, 2_000, 20_000]);
  const large = valueBytesMax > 100; // Then long logs and short segments would only take more time.
  const swarm = {
    seed,
    nodes: quiet ? 3 : pick([1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 5, 7]),
    electionTimeoutMs,
    delayMsMax: pick([0, 1, 5, 20]),
    fragment: random.chance(1, 3),
    syncMsMax: pick([0, 1, 5, 20]),
    snapshotEntries: pick(large ? [4, 20, 100] : [4, 20, 100, 500, 5_000]),
    segmentBytes: pick(large ? [16_384, 262_144] : [2_048, 16_384, 262_144]),
    clients: pick([1, 2, 4, 8, 16]),
    burst: pick([1, 1, 15]),
    keys: pick([1, 3, 10, 40]),
    hotPercent: pick([0, 20, 80]),
    readPercent: pick([20, 50, 90]),
    valueBytesMax,
    thinkMsMax,
    safetyMs: quiet ? 1_800_000 : thinkMsMax < 50 ? 20_000 : pick([20_000, 60_000, 180_000]),
    faultEveryMs: quiet ? 60_000 : electionTimeoutMs * pick([1, 2, 5]),
    faults: FAULTS.filter((fault) => random.chance(fault === "bitFlip" ? 1 : 2, 5)),
    limits: drawLimits(pick),
    watchers: pick([0, 1, 3]),
    counters: pick([0, 1, 3]),
    watcherRestMsMax: pick([0, 0, 500]),
    expiring: pick([0, 1, 3]),
    tellers: pick([0, 1, 4]),
    drains: random.chance(1, 3),
    backups: random.chance(1, 2),
    oldNodes: pick([0, 0, 1, 2, 7]),
    backupEveryMs: pick([0, 0, 10_000, 30_000]),
  };
  const turnBytesMax = pick([512, 262_144]);
  const memberChanges = random.chance(1, 2);
  const replaceAfterMs = memberChanges ? pick([0, 0, 2 * electionTimeoutMs]) : 0;
  const etcdClients = pick([0, 0, 0, 1, 2, 2]);
  const all = { ...swarm.limits, turnBytesMax, ...drawEtcdLimits(pick) };
  const damagesFiles = random.chance(1, 2);
  const bytesPerMs = pick([Infinity, Infinity, Infinity, 100, 400]);
  const wrongClocks = random.chance(1, 3);
  const drawn = {
    ...swarm,
    bytesPerMs,
    wrongClocks,
    memberChanges,
    replaceAfterMs,
    etcdClients,
    damagesFiles,
    keyedCallers: pick([0, 0, 0, 0, 1, 3]),
    sharedLevel: pick([3, 4]),
    sharedLeasesMax: pick([32, 64]),
    sharedRequestsMax: pick([4, 12]),
    cacheBytes: pick([0, 0, 2_048, 1_048_576]),
    neverBlocks: random.chance(1, 2),
    historyMs: pick([5_000, 86_400_000, 86_400_000]),
    damagesValues: random.chance(1, 2),
    limits: { ...all, ...drawValueLimits(pick) },
    erases: random.chance(1, 2),
  };
  return {
    ...drawn,
    limits: { ...drawn.limits, storedSnapshotCopies: pick([2, Infinity]) },
    isContinuous: random.chance(2, 3) && swarm.backupEveryMs > 0,
    reverts: random.chance(1, 3) && !quiet,
  };
}

function drawValueLimits(pick: (choices: readonly number[]) => number): Record<ValueLimit, number> {
  return {
    changedKeysBytesMax: pick([600, 33_554_432]),
    historyBlockBytes: pick([100, 1_000, 65_536]),
    historyMemoryBytes: pick([0, 2_000, 4_194_304]),
    keptBytesMax: pick([10, 4_194_304]),
    openValueFilesMax: pick([1, 32]),
    shortValueReadsMax: pick([1, 6]),
    unwrittenValueBytesMax: pick([1_048_576, 33_554_432]),
    valueFileBytesMax: pick([100, 500, 67_108_864]),
  };
}

function drawEtcdLimits(pick: (choices: readonly number[]) => number): Record<EtcdLimit, number> {
  return {
    leaseItemsMax: pick([2, 10_000]),
    leasesMax: pick([3, 100_000]),
    leasesPerCommandMax: pick([3, 256]),
    rangeChangesPerTurnMax: pick([5, 4_096]),
    ...rangesOf(pick([2, 256])),
    rangeWatchProgressMs: pick([1_000, 5_000]),
    streamChangesPerTurnMax: pick([1, 40, 16_384]),
  };
}

function drawLimits(
  pick: (choices: readonly number[]) => number,
): Omit<Swarm["limits"], "turnBytesMax" | "storedSnapshotCopies" | EtcdLimit | ValueLimit> {
  return {
    appendEntriesMax: pick([1, 3, 4_096]),
    digestIntervalEntries: 32,
    applyEntriesPerTurnMax: pick([1, 10, 256]),
    snapshotBlockBytes: pick([100, 2_000, 131_072]),
    inflightAppendsMax: pick([1, 4, 64]),
    logTailEntries: pick([1, 10, 100, 4_096]),
    proposalsMax: pick([4, 16_384]),
    readsWaitingMax: pick([4, 65_536]),
    snapshotChunkBytes: pick([300, 10_000, 262_144]),
    walFrameBytesMax: pick([500, 16 * 1024 * 1024]),
    walRoomBytes: pick([512, 4_096, 262_144]),
    walRoomFrameBytesMax: pick([0, 1_000, 16 * 1024]),
    historyBytes: pick([1_000, 50_000, 33_554_432]),
    watchChangesPerTurnMax: pick([1, 1_024]),
    expiriesPerCommandMax: pick([1, 3, 1_000]),
    applyWorkPerTurnMax: pick([1, 20, 4_096]),
  };
}

function rangesOf(items: number): Record<"rangeItemsPerTurnMax" | "keptItemsMax", number> {
  return { rangeItemsPerTurnMax: items, keptItemsMax: 2 * items };
}

/** Sets the limits of the product for all later runs in this process. */
export function applyLimits(swarm: Swarm): void {
  Object.assign(limits, swarm.limits);
}

export function describeSwarm(swarm: Swarm): string {
  const { faults, limits, ...rest } = swarm;
  const settings = Object.entries({ ...rest, ...limits }).map(([name, value]) =>
    `${name}=${value}`
  );
  return `${settings.join(" ")} faults=${faults.join(",") || "none"}`;
}
