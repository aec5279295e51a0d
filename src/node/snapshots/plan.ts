/**
 * Decides whether a node begins a snapshot now, and why. The thresholds for the length of the log
 * are in `schedule.ts`.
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
  /** Another part of the node has asked for a snapshot, for example for a backup or a repair. */
  "requested",
  /** The disk is filling up, and needs the space that the log and unused value files take. */
  "space",
  /** The log has reached `storage.snapshot_bytes` or `storage.snapshot_entries`. */
  "longLog",
  /** The log, snapshot or value files hold much obsolete data, for example after many deletes. */
  "waste",
  /** A checkpoint would make the next restart quicker or safer, by leaving less log to replay. */
  "start",
] as const;
export type SnapshotReason = typeof SNAPSHOT_REASONS[number];

/**
 * The minimum time between snapshots that are taken only to free disk space. It depends on the
 * reason: the disk is filling up, value files are unused, or the log is mostly obsolete.
 */
const FREEING_MS = { neededRoom: 200, unusedValues: 5_000, wastedLog: 60_000 };
/**
 * Some entries, such as sums, read a stored value. If that value is damaged, a sole voter
 * cannot replay the entry at a restart. So it takes a checkpoint after such entries, but at most
 * once in this interval.
 */
const FOR_VALUES_MS = 60_000;
/** A node counts as idle, and takes a checkpoint sooner, after applying nothing for this long. */
const QUIET_MS = 200;
/** The last checkpoint counts as at least this large, so that a short burst of writes ends first. */
const BURST_BYTES = 1024 * 1024;
/**
 * While a follower is unreachable, the log may grow to this share of the data's size before it is
 * compacted. That lets the follower catch up without a snapshot when it returns.
 */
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
  /**
   * False while a snapshot is running, shortly after one has failed, and while the state is invalid
   * or ahead of the log.
   */
  readonly canBegin: boolean;
  /** True if the newest snapshot is written, but the log's reference to it is not yet synced. */
  readonly isRefPending: boolean;
  readonly isRequested: boolean;
  /** The node has just started, and is still replaying its log. */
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
 * image. Without that allowance, the entries written during a snapshot transfer could be compacted
 * before the follower gets them. It would need another snapshot, and might never catch up.
 */
export function isLogLong(facts: LogFacts): boolean {
  const { growth, behind, dataBytes } = facts;
  if (!isSnapshotDue(growth)) return false;
  const shares = behind.map(({ isUp, hasLog }) => isUp ? 1 : hasLog ? ABSENT_FOLLOWER_SHARE : 0);
  // A log that changes many items normally triggers a snapshot, to keep restarts quick. That
  // trigger is disabled (`changes: 0`) while a lagging follower needs the log.
  const log = isLogAwaited(facts) ? { ...growth.log, changes: 0 } : growth.log;
  return isSnapshotDue({ ...withCost(growth, Math.max(0, ...shares) * dataBytes), log });
}

/** Whether a checkpoint would make the next start much quicker, or safer. */
export function helpsStart(facts: SnapshotFacts): boolean {
  const { growth, sizes, logAgeMs, startNeedsValues, hasFailed, sinceMs } = facts;
  return slowsStart(withCost(growth, sizes.nextBytes), logAgeMs) ||
    (startNeedsValues && (hasFailed || sinceMs.taken >= FOR_VALUES_MS));
}

/** Whether to take a checkpoint for a quicker restart now. A busy node waits longer. */
function isGoodMoment(facts: SnapshotFacts): boolean {
  const { growth, sizes, sinceMs, behind, isCaughtUp, startNeedsValues } = facts;
  const waitedMs = sinceMs.applied >= QUIET_MS ? sinceMs.taken : sinceMs.helpful;
  // A checkpoint compacts the log, so it waits for all lagging followers. But it does not wait for
  // unreachable ones if replaying the log would read stored values (`startNeedsValues`). One
  // damaged value could then block a restart, and a checkpoint avoids that replay.
  const isLogNeeded = startNeedsValues ? isLogAwaited(facts) : behind.length > 0;
  // While the data grows, a wait that depended on the next checkpoint would keep getting longer. A
  // new node would then have no checkpoint for its increments to build on.
  const costBytes = Math.min(Math.max(sizes.newestBytes, BURST_BYTES), sizes.nextBytes);
  return isCaughtUp && !isLogNeeded && waitedMs >= affordableAfterMs(withCost(growth, costBytes));
}

function isWasteful({ growth: { log }, sizes, sinceMs: { freed } }: SnapshotFacts): boolean {
  if (freed >= FREEING_MS.unusedValues && keepsUnusedValues(sizes)) return true;
  return freed >= FREEING_MS.wastedLog && log.entries > 0 &&
    isMostlyWaste(sizes, {
      keptBytes: sizes.newestBytes + log.bytes,
      neededBytes: sizes.dataBytes,
    });
}

/**
 * Whether to keep the log for a reachable follower that lags. That is worthwhile only while the log
 * is smaller than an image, and the disk has ample space.
 */
function isLogAwaited({ growth: { log, diskFreeBytes }, behind, dataBytes }: LogFacts): boolean {
  return log.entries > 0 && log.bytes < dataBytes && behind.some(({ isUp }) => isUp) &&
    diskFreeBytes() >= FREE_TO_DATA_MIN * dataBytes;
}

function withCost(growth: LogGrowth, sizeBytes: number): LogGrowth {
  return { ...growth, state: { applied: growth.state.applied, sizeBytes } };
}
