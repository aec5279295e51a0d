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
  /** A restart would replay the log slowly, or would read values that no other voter can repair. */
  "start",
] as const;
export type SnapshotReason = typeof SNAPSHOT_REASONS[number];

/** The least time between snapshots that only free space, by what they free. */
const FREEING_MS = { neededRoom: 200, unusedValues: 5_000, wastedLog: 60_000 };
/**
 * The least time between the checkpoints that a sole voter takes so that a restart replays no entry
 * that reads a stored value. If that value were damaged, the replay would be stuck.
 */
const FOR_VALUES_MS = 60_000;
/** A node that has applied nothing for this long has time for a checkpoint. */
const QUIET_MS = 200;
/** For a follower that is down, the log may grow to this share of the size of the data. */
const ABSENT_FOLLOWER_SHARE = 1 / 4;

export type LogFacts = {
  readonly growth: LogGrowth;
  readonly dataBytes: number;
  /**
   * The followers that would need a snapshot if the log were compacted now. `hasLog` says whether
   * this node still has all entries that the follower lacks.
   */
  readonly behind: readonly { readonly isUp: boolean; readonly hasLog: boolean }[];
};

export type SnapshotFacts = LogFacts & {
  /** No snapshot runs or has just failed, and the state is sound and has a position in the log. */
  readonly canBegin: boolean;
  /** The last snapshot is written, but the log has not yet synced its position as the new start. */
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
  // A snapshot during the startup replay would slow the replay, and be outdated right after it.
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
  // The limit on changes only keeps restarts quick, so it is ignored while a follower catches up.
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
  // Usually the checkpoint waits for all lagging followers, as it would compact entries that they
  // need. With `startNeedsValues`, a damaged value could block the restart of this sole voter. It
  // then waits only for learners that are up, since one that is down could not repair the value.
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

/** Whether a follower is catching up from the log, and the log is still smaller than an image. */
function isLogAwaited({ growth: { log, diskFreeBytes }, behind, dataBytes }: LogFacts): boolean {
  return log.entries > 0 && log.bytes < dataBytes && behind.some(({ isUp }) => isUp) &&
    diskFreeBytes() >= FREE_TO_DATA_MIN * dataBytes;
}

function withCost(growth: LogGrowth, sizeBytes: number): LogGrowth {
  return { ...growth, state: { applied: growth.state.applied, sizeBytes } };
}
