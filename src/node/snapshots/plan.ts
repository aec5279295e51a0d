/**
 * Decides whether a node begins a snapshot now, and why. `schedule.ts` has the limits of the log.
 */

import {
  isMostlyWaste,
  keepsUnusedValues,
  type StoredSizes,
  takesNeededRoom,
} from "./retention_rules.ts";
import {
  affordableAfterMs,
  FREE_TO_DATA_MIN,
  isSnapshotDue,
  type LogGrowth,
  slowsStart,
} from "./schedule.ts";

export const SNAPSHOT_REASONS = [
  /** A backup, a repair, an erasure, a follower or a stop needs it. */
  "requested",
  /** The disk is filling up, and needs the space that the log and unused value files take. */
  "space",
  /** The log has reached `storage.snapshot_bytes` or `storage.snapshot_entries`. */
  "longLog",
  /** After many deletes, the files are much larger than the state. */
  "waste",
  /** The next start would be slow, or would depend on old values. */
  "start",
] as const;
export type SnapshotReason = typeof SNAPSHOT_REASONS[number];

/** The least time between snapshots that only free space, by what they free. */
const FREEING_MS = { neededRoom: 200, unusedValues: 5_000, wastedLog: 60_000 };
/** The least time between snapshots that are taken so that a replay need not read old values. */
const FOR_VALUES_MS = 60_000;
/** A node that has applied nothing for this long has time for a checkpoint. */
const QUIET_MS = 200;
/** For a follower that is down, the log may grow to this share of the size of a transfer. */
const ABSENT_FOLLOWER_SHARE = 1 / 4;

export type LogFacts = {
  readonly growth: LogGrowth;
  readonly dataBytes: number;
  /** The followers that need more of the log than Raft keeps after a snapshot. */
  readonly behind: readonly { readonly isUp: boolean; readonly hasLog: boolean }[];
};

export type SnapshotFacts = LogFacts & {
  /** No snapshot runs or has just failed, and the state is sound and has a position in the log. */
  readonly canBegin: boolean;
  /** The log's reference to the last snapshot is not durable yet. */
  readonly isRefPending: boolean;
  readonly isRequested: boolean;
  /** The node still applies the log that it has found at its start. */
  readonly isReplaying: boolean;
  readonly isCaughtUp: boolean;
  readonly isDeleting: boolean;
  readonly hasFailed: boolean;
  readonly startNeedsValues: boolean;
  readonly sizes: StoredSizes;
  readonly logAgeMs: number;
  /**
   * The time since the last snapshot (`taken`), the last one to free space (`freed`), the last
   * applied entry (`applied`), and since `helpsStart` became true (`helpful`).
   */
  readonly sinceMs: Readonly<Record<"taken" | "freed" | "applied" | "helpful", number>>;
};

export function planSnapshot(facts: SnapshotFacts): SnapshotReason | null {
  const { isRefPending, sizes, sinceMs } = facts;
  if (!facts.canBegin) return null;
  if (facts.isRequested && !isRefPending) return "requested";
  const mayFree = !isRefPending && !facts.isDeleting && sinceMs.freed >= FREEING_MS.neededRoom;
  if (mayFree && takesNeededRoom(sizes)) return "space";
  // During a replay, the snapshot would slow the start down, and be outdated at its end.
  if (!facts.isReplaying && isLogLong(facts)) return "longLog";
  if (!isRefPending && isWasteful(facts) && !isLogAwaited(facts)) return "waste";
  return helpsStart(facts) && isGoodMoment(facts) ? "start" : null;
}

/**
 * Whether the log is long enough to compact. While a follower lags, the log may grow as large as an
 * image. Otherwise a follower that has just received one would need the next, and never catch up.
 */
export function isLogLong(facts: LogFacts): boolean {
  const { growth, behind, dataBytes } = facts;
  if (!isSnapshotDue(growth)) return false;
  const shares = behind.map(({ isUp, hasLog }) => isUp ? 1 : hasLog ? ABSENT_FOLLOWER_SHARE : 0);
  // Many changes only make a start slow, which matters less than a follower that needs the log.
  const log = isLogAwaited(facts) ? { ...growth.log, changes: 0 } : growth.log;
  return isSnapshotDue({ ...withCost(growth, Math.max(0, ...shares) * dataBytes), log });
}

/** Whether a checkpoint would make the next start much quicker, or safer. */
export function helpsStart(facts: SnapshotFacts): boolean {
  const { growth, sizes, logAgeMs, startNeedsValues, hasFailed, sinceMs } = facts;
  if (!sizes.hasCheckpoints) return false;
  return slowsStart(withCost(growth, sizes.nextBytes), logAgeMs) ||
    (startNeedsValues && (hasFailed || sinceMs.taken >= FOR_VALUES_MS));
}

/** Whether to take a checkpoint for a quicker restart now. A busy node waits longer. */
function isGoodMoment(facts: SnapshotFacts): boolean {
  const { growth, sizes, sinceMs, behind, isCaughtUp, startNeedsValues } = facts;
  const waitedMs = sinceMs.applied >= QUIET_MS ? sinceMs.taken : sinceMs.helpful;
  // A sole voter whose replay needs old values does not keep the log for a learner that is down,
  // because that learner could not repair those values.
  const isLogNeeded = startNeedsValues ? isLogAwaited(facts) : behind.length > 0;
  return isCaughtUp && !isLogNeeded &&
    waitedMs >= affordableAfterMs(withCost(growth, sizes.nextBytes));
}

function isWasteful({ growth: { log }, sizes, sinceMs: { freed } }: SnapshotFacts): boolean {
  if (freed >= FREEING_MS.unusedValues && keepsUnusedValues(sizes)) return true;
  return freed >= FREEING_MS.wastedLog && log.entries > 0 &&
    isMostlyWaste(sizes, {
      keptBytes: sizes.newestBytes + log.bytes,
      neededBytes: sizes.dataBytes,
    });
}

/** Whether a follower is catching up, and the log for it still costs less than a transfer. */
function isLogAwaited({ growth: { log, diskFreeBytes }, behind, dataBytes }: LogFacts): boolean {
  return log.entries > 0 && log.bytes < dataBytes && behind.some(({ isUp }) => isUp) &&
    diskFreeBytes() >= FREE_TO_DATA_MIN * dataBytes;
}

function withCost(growth: LogGrowth, sizeBytes: number): LogGrowth {
  return { ...growth, state: { applied: growth.state.applied, sizeBytes } };
}
