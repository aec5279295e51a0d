/** Decides whether a node begins a snapshot now, and why. `schedule.ts` has the limits of the log. */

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
  /** The disk is about to lack the space of the log. */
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
/** The least time between snapshots that make a start independent of old values. */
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
  /** The time since the last snapshot, one that freed space, an entry, and since `helpsStart`. */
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
 * The log may grow as large as the transfer that a follower would need without it. Otherwise one
 * that has just received an image would need the next one at once, and never catch up.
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

/** While entries are applied, the node waits longer, so that it does not slow a burst of writes. */
function isGoodMoment(facts: SnapshotFacts): boolean {
  const { growth, sizes, sinceMs, behind, isCaughtUp, startNeedsValues } = facts;
  const waitedMs = sinceMs.applied >= QUIET_MS ? sinceMs.taken : sinceMs.helpful;
  // A learner that is down can repair no value, so it must not delay a checkpoint against that risk.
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
