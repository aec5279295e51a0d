/**
 * The options of a run, derived from its seed: scenario, cluster, features and faults. Each seed
 * leaves many of them out, because a permanent fault can hide errors that need its absence.
 */

import type { limits } from "../../src/base/mod.ts";
import { LEVELS } from "../../src/model/mod.ts";
import { SeededRandom } from "../support/seeded_random.ts";
import { LARGE_MACHINE } from "../support/sim_host.ts";

/**
 * The percentage of seeds for each scenario. `mixed` has all features and faults together. The others
 * break assumptions that its checks rely on, or aim at moments that it rarely has.
 */
export const SCENARIOS = {
  mixed: 80,
  undo: 4,
  worstDay: 5,
  restores: 4,
  splitBrains: 3,
  sharing: 2,
  racingReads: 2,
} as const;

export type Scenario = keyof typeof SCENARIOS;

/** Promises that hold only while nothing else is wrong, so they are checked in the healed cluster. */
const TRIALS = {
  none: 3,
  freedSpace: 3,
  restart: 3,
  fullDisks: 3,
  damagedFiles: 2,
  outdatedValues: 1,
  slowLinks: 1,
  clockCorrections: 1,
} as const;

export const STORE_FAULTS = ["slow", "hanging", "failing", "full", "emptied", "unmounted"] as const;

export type StoreFault = typeof STORE_FAULTS[number];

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
  "wrongClock",
  "wrongClocks",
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
  | "historyIndexFanout"
  | "historyBlockBytes"
  | "historyMemoryBytes"
  | "keptBytesMax"
  | "openValueFilesMax"
  | "shortValueReadsMax"
  | "unwrittenValueBytesMax"
  | "valueFileBytesMax";

export type Swarm = {
  readonly seed: number;
  readonly scenario: Scenario;
  readonly trial: keyof typeof TRIALS;
  /** The format level with which the cluster begins. */
  readonly level: number;
  /** Whether the faults begin before the cluster is founded. */
  readonly disturbsFounding: boolean;
  readonly diskBytes: number;
  /** Whether the disks are so small that a client fills them. */
  readonly hasSmallDisks: boolean;
  readonly nodes: number;
  readonly electionTimeoutMs: number;
  readonly delayMsMax: number;
  readonly fragment: boolean;
  /** The bandwidth of each link while there are faults. */
  readonly bytesPerMs: number;
  readonly syncMsMax: number;
  readonly snapshotEntries: number;
  readonly snapshotBytes: number;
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
  /** Whether nodes crash just after they have begun something rare. */
  readonly ambushes: boolean;
  /** The priorities of the founders as leaders, or none. */
  readonly priorities: readonly number[];
  /** The number of clients that increment the counter. */
  readonly counters: number;
  readonly watchers: number;
  /** The longest pause before a watcher reads again. */
  readonly watcherRestMsMax: number;
  /** The number of clients that write items with a lifetime. */
  readonly expiring: number;
  /** The number of clients that transfer amounts between accounts. */
  readonly tellers: number;
  /** Whether a client imports settings, and changes them without naming their types. */
  readonly importsSettings: boolean;
  /** Whether nodes are drained. */
  readonly drains: boolean;
  /** Whether backups are made, and one is restored at the end. */
  readonly backups: boolean;
  /** The number of nodes that begin with a version that supports only `level`. */
  readonly oldNodes: number;
  /** The interval of scheduled backups; 0: there are none. */
  readonly backupEveryMs: number;
  /** Whether members are added, removed, moved and replaced. */
  readonly memberChanges: boolean;
  /** After this time a spare replaces a silent voter; 0: never. */
  readonly replaceAfterMs: number;
  /** The number of clients of etcd's API. If there are any, there is also a watcher. */
  readonly etcdClients: number;
  /** Whether files of running nodes are damaged while there are other faults. */
  readonly damagesFiles: boolean;
  /** How many modest callers of the shared cluster use idempotency keys. */
  readonly keyedCallers: number;
  /** The limits of the shared cluster. */
  readonly sharedLeasesMax: number;
  readonly sharedRequestsMax: number;
  readonly cacheBytes: number;
  /** Whether every read of a value file takes as long as a sync. */
  readonly neverBlocks: boolean;
  readonly historyMs: number;
  /** Whether value files are damaged while there are other faults. */
  readonly damagesValues: boolean;
  /** Whether secrets are written, and erased with the history. */
  readonly erases: boolean;
  /** Whether the changes between scheduled backups are saved too. */
  readonly isContinuous: boolean;
  /** Whether all nodes have the same backup store, and what happens to it. */
  readonly sharesStore: boolean;
  readonly storeFaults: readonly StoreFault[];
  /** Whether the links have keys. Unless the members change, these keys are replaced. */
  readonly isKeyed: boolean;
  /** Whether tokens and users are added and removed. */
  readonly changesAccess: boolean;
  /** Whether one node applies a command wrongly. */
  readonly hasWrongData: boolean;
  /** Whether a client reverts its keys. */
  readonly reverts: boolean;
  readonly limits: { readonly [name in keyof SwarmLimits]: number };
};

/** The percentage of seeds with a long and quiet run, for effects that need time. */
const QUIET_PERCENT = 2;
const MIB = 1024 * 1024;
/** These take a node away for good, or rule other features out. */
const RARE_FAULTS: readonly FaultKind[] = ["bitFlip", "wrongClocks"];

/** Megabytes of data in tiny pieces would take minutes. */
const LIMITS_FOR_LARGE_VALUES = {
  snapshotBlockBytes: 131_072,
  snapshotChunkBytes: 262_144,
  valueFileBytesMax: 67_108_864,
  walRoomBytes: 262_144,
};

export function drawSwarm(seed: number): Swarm {
  const random = new SeededRandom(seed);
  const pick = <T>(choices: readonly T[]): T => choices[random.below(choices.length)] as T;
  const weighted = <Name extends string>(weights: Readonly<Record<Name, number>>) =>
    pick(
      Object.entries<number>(weights).flatMap(([name, weight]) =>
        Array<Name>(weight).fill(name as Name)
      ),
    );
  const scenario = weighted(SCENARIOS);
  const isNewest = random.chance(4, 5);
  const quiet = random.chance(QUIET_PERCENT, 100);
  const hasSmallDisks = isNewest && !quiet && scenario === "mixed" && random.chance(1, 10);
  const nodes = quiet || hasSmallDisks
    ? pick([1, 3, 3, 3])
    : pick([1, 1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5, 5, pick([5, 7])]);
  const backupEveryMs = quiet || random.chance(1, 3) ? pick([10_000, 30_000, 3_600_000]) : 0;
  // An idle node costs time for each heartbeat. So the waits of backups are cheap with a long timeout.
  const electionTimeoutMs = backupEveryMs > 0 ? 2_000 : pick([300, 500, 1_000, 2_000]);
  const safetyMs = electionTimeoutMs * (quiet ? 150 : backupEveryMs > 0 ? 22 : pick([12, 24]));
  const clients = pick([2, 4, 8]);
  const valueBytesMax = pick([8, 8, 100, 100, 2_000, hasSmallDisks ? 100 : 20_000]);
  const large = valueBytesMax > 100; // Then long logs and short segments would only take more time.
  const readPercent = pick([20, 50, 70, 90, 90]);
  // Writes take most of the time, so their number is what a seed draws.
  const rounds = (large || hasSmallDisks ? 50 : pick([80, 200])) * 100 / (105 - readPercent);
  // With few kinds of faults, each of them happens several times, and meets itself.
  const oneIn = pick([2, 3, 6]);
  const faults = FAULTS.filter((fault) =>
    random.chance(1, RARE_FAULTS.includes(fault) ? 2 * oneIn + 1 : oneIn)
  );
  const memberChanges = random.chance(1, 3);
  // Damage is bearable only if no other node is lost for good meanwhile.
  const keepsNodes = !memberChanges && !faults.includes("bitFlip");
  const isContinuous = backupEveryMs > 0 && random.chance(4, 5);
  const sharesStore = backupEveryMs > 0 &&
    (hasSmallDisks || random.chance(isContinuous ? 7 : 2, 8));
  const trial = weighted(TRIALS);
  const hasLargeValues = hasSmallDisks || trial === "outdatedValues";
  return {
    seed,
    scenario,
    trial,
    level: isNewest ? LEVELS.max : LEVELS.min,
    oldNodes: isNewest ? 0 : pick([1, 2, 7]),
    disturbsFounding: random.chance(1, 8),
    hasSmallDisks,
    diskBytes: hasSmallDisks ? pick([10, 14]) * MIB : LARGE_MACHINE.diskBytes,
    nodes,
    electionTimeoutMs,
    delayMsMax: pick([0, 1, 5, 20]),
    fragment: random.chance(1, 4) && !hasLargeValues,
    bytesPerMs: hasSmallDisks ? Infinity : pick([Infinity, Infinity, Infinity, 100, 400]),
    syncMsMax: pick([0, 1, 5, 20]),
    snapshotEntries: pick(
      large ? [4, 20, 20, 100, 100] : [4, 20, 20, 100, 100, 100, 500, 500, 5_000],
    ),
    segmentBytes: hasSmallDisks ? MIB : pick(large ? [16_384, 262_144] : [2_048, 16_384, 262_144]),
    cacheBytes: pick([0, 0, 2_048, MIB]),
    neverBlocks: random.chance(1, 2),
    historyMs: pick([5_000, 86_400_000, 86_400_000]),
    safetyMs,
    faultEveryMs: electionTimeoutMs * (quiet ? 15 : pick([1, 2, 4])),
    faults,
    clients,
    burst: pick([1, 15, 30, 50, 50]),
    keys: pick([1, 3, 10, 40]),
    hotPercent: pick([0, 20, 80]),
    readPercent,
    valueBytesMax,
    thinkMsMax: Math.ceil(2 * safetyMs * clients / rounds),
    watchers: pick([0, 1, 3]),
    watcherRestMsMax: pick([0, 0, 500]),
    counters: pick([0, 0, 1, 3]),
    expiring: pick([0, 0, 1, 2]),
    tellers: pick([0, 0, 1, 3]),
    // The model of etcd's API does not know corrections of the cluster's time.
    etcdClients: faults.includes("wrongClocks") ? 0 : pick([0, 0, 0, 0, 1, 2]),
    reverts: random.chance(1, 4) && !quiet,
    drains: random.chance(1, 3),
    backups: random.chance(1, 3),
    erases: random.chance(1, 3),
    memberChanges,
    replaceAfterMs: memberChanges ? pick([0, 0, 2 * electionTimeoutMs]) : 0,
    isKeyed: random.chance(1, 3),
    changesAccess: random.chance(1, 4),
    backupEveryMs,
    isContinuous,
    sharesStore,
    storeFaults: STORE_FAULTS.filter(() => sharesStore && random.chance(1, quiet ? 2 : 7)),
    damagesFiles: keepsNodes && isNewest && random.chance(1, 4),
    damagesValues: keepsNodes && random.chance(1, 3),
    // A node makes wrong backups until it knows that its data is wrong.
    hasWrongData: keepsNodes && isNewest && nodes >= 2 && backupEveryMs === 0 &&
      random.chance(1, 2),
    keyedCallers: pick([1, 3]),
    sharedLeasesMax: pick([32, 64]),
    sharedRequestsMax: pick([4, 12]),
    limits: {
      ...drawLimits(pick),
      ...drawEtcdLimits(pick),
      ...drawValueLimits(pick),
      ...hasLargeValues && LIMITS_FOR_LARGE_VALUES,
    },
    snapshotBytes: pick([65_536, 64 * MIB, 64 * MIB]),
    ambushes: random.chance(1, 4),
    priorities: random.chance(1, 4) ? Array.from({ length: nodes }, () => pick([0, 50, 100])) : [],
    importsSettings: isNewest && random.chance(1, 4),
  };
}

function drawValueLimits(pick: (choices: readonly number[]) => number): Record<ValueLimit, number> {
  return {
    historyIndexFanout: pick([2, 3, 16]),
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
    rangeChangesPerTurnMax: pick([100, 16_384]),
    ...rangesOf(pick([2, 256])),
    rangeWatchProgressMs: pick([1_000, 5_000]),
    streamChangesPerTurnMax: pick([1, 40, 16_384]),
  };
}

function drawLimits(
  pick: (choices: readonly number[]) => number,
): Omit<Swarm["limits"], EtcdLimit | ValueLimit> {
  return {
    turnBytesMax: pick([512, 262_144]),
    storedSnapshotCopies: pick([2, Infinity]),
    appendEntriesMax: pick([1, 3, 4_096]),
    digestIntervalEntries: 32,
    applyEntriesPerTurnMax: pick([1, 10, 256]),
    snapshotBlockBytes: pick([100, 2_000, 131_072]),
    inflightAppendsMax: pick([1, 4, 64]),
    logTailEntries: pick([1, 10, 100, 4_096]),
    proposalsMax: pick([4, 16_384, 16_384, 16_384]),
    readsWaitingMax: pick([4, 65_536, 65_536, 65_536]),
    snapshotChunkBytes: pick([300, 10_000, 262_144]),
    walFrameBytesMax: pick([500, 16 * 1024 * 1024]),
    walRoomBytes: pick([512, 512, 4_096, 4_096, 262_144]),
    walRoomFrameBytesMax: pick([0, 1_000, 16 * 1024]),
    historyBytes: pick([1_000, 50_000, 33_554_432, 33_554_432]),
    watchChangesPerTurnMax: pick([1, 1_024]),
    expiriesPerCommandMax: pick([1, 3, 1_000]),
    applyWorkPerTurnMax: pick([1, 20, 4_096]),
  };
}

function rangesOf(items: number): Record<"rangeItemsPerTurnMax" | "keptItemsMax", number> {
  return { rangeItemsPerTurnMax: items, keptItemsMax: 2 * items };
}

export function describeSwarm(swarm: Swarm): string {
  const { faults, limits, ...rest } = swarm;
  const settings = Object.entries({ ...rest, ...limits }).map(([name, value]) =>
    `${name}=${value}`
  );
  return `${settings.join(" ")} faults=${faults.join(",") || "none"}`;
}
