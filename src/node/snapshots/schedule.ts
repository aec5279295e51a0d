/** Decides when the log has grown enough for the next snapshot. */

/** If the state exceeds this multiple of `snapshotBytes`, snapshots are taken less often. */
const STATE_TO_LOG_MAX = 4;
/** Voters stagger their snapshots: their log size limits differ by up to this share of the data. */
const STAGGER_SHARE = 1 / 4;
/** With less free disk space than this multiple of the data, snapshots are not postponed. */
export const FREE_TO_DATA_MIN = 3;

/**
 * The number of changed items triggers a snapshot only from here on. Otherwise, with a small
 * `snapshotEntries`, every large transaction would cause one.
 */
const CHANGES_MIN = 100_000;

/** One byte of a checkpoint takes about as long to write and load as this many bytes of values. */
const CHECKPOINT_COST = 6;
/**
 * Checkpoints that only speed up a restart may write this much on average: 2 % of a core's time.
 */
const AFFORDABLE_BYTES_PER_MS = 640;
/**
 * A log is quick to replay, and needs no checkpoint, if it has fewer changes than `changes` or than
 * `shareOfSetting` times `snapshotEntries`.
 */
const SHORT_LOG = { changes: 10_000, shareOfSetting: 1 / 10 };
/**
 * The limits of `SHORT_LOG` are multiplied by `share` once the last checkpoint is `ageMs` old.
 * Replay runs before the JIT has warmed up, so on a busy machine even a short log takes seconds.
 */
const OLD_LOG = { ageMs: 60_000, share: 1 / 5 };
/** Applying a change takes about as long as loading this much of a checkpoint. */
const BYTES_PER_CHANGE = 512;

export type LogGrowth = {
  readonly settings: { readonly snapshotBytes: number; readonly snapshotEntries: number };
  /** `sizeBytes` is what a snapshot costs, and so how much log is worth keeping to avoid one. */
  readonly state: { readonly applied: number; readonly sizeBytes: number };
  /** What was applied since the last snapshot. */
  readonly log: { readonly bytes: number; readonly entries: number; readonly changes: number };
  /** This node's rank among the voters as a fraction in [0, 1), used to stagger their snapshots. */
  readonly phase: number;
  readonly diskFreeBytes: () => number;
};

/**
 * Whether the log has grown enough for a snapshot. Voters take turns, so that snapshots rarely slow
 * down a majority at once.
 */
export function isSnapshotDue(growth: LogGrowth): boolean {
  const scale = scaleOf(growth);
  return hasEnoughEntries(growth, scale * growth.settings.snapshotEntries) ||
    hasEnoughBytes(growth, scale * growth.settings.snapshotBytes);
}

/** What a checkpoint costs, as the size of an image that takes as long to write and to load. */
export function checkpointCostBytes(
  { checkpointBytes, dataBytes }: { readonly checkpointBytes: number; readonly dataBytes: number },
): number {
  return Math.max(checkpointBytes, Math.min(CHECKPOINT_COST * checkpointBytes, dataBytes));
}

/** Whether replaying the log would slow a restart enough to justify a checkpoint. */
export function slowsStart(
  { settings, state, log }: Omit<LogGrowth, "diskFreeBytes">,
  ageMs: number,
): boolean {
  const share = ageMs < OLD_LOG.ageMs ? 1 : OLD_LOG.share;
  return log.changes >= Math.max(
    share * SHORT_LOG.changes,
    share * SHORT_LOG.shareOfSetting * settings.snapshotEntries,
    state.sizeBytes / BYTES_PER_CHANGE,
  );
}

/** The wait that keeps checkpoints within `AFFORDABLE_BYTES_PER_MS`, staggered across voters. */
export function affordableAfterMs({ state, phase }: Pick<LogGrowth, "state" | "phase">): number {
  return (1 + phase * STAGGER_SHARE) * state.sizeBytes / AFFORDABLE_BYTES_PER_MS;
}

/**
 * The factor by which the limits `snapshotBytes` and `snapshotEntries` are multiplied for a large
 * state, so that gigabytes are not written after every 100,000 entries. It is 1 for a state of up
 * to 4 times `snapshotBytes`, 2 up to 8 times, 4 up to 16 times, and so on.
 */
function scaleOf({ settings, state }: LogGrowth): number {
  let scale = 1;
  while (STATE_TO_LOG_MAX * scale * settings.snapshotBytes < state.sizeBytes) scale *= 2;
  return scale;
}

/**
 * A snapshot is due every `interval` entries, at different indexes on each voter. With an interval
 * of 900, phase 0 is due at 900, 1800 …, and phase 1/3 at 600, 1500 …. It is due sooner if the
 * entries change many items, because a restart must replay each change.
 */
function hasEnoughEntries({ state, log, phase }: LogGrowth, interval: number): boolean {
  const last = state.applied - log.entries + Math.floor(phase * interval);
  return log.entries >= interval - last % interval ||
    log.changes >= (1 + phase * STAGGER_SHARE) * Math.max(interval, CHANGES_MIN);
}

/**
 * Whether the log has enough bytes for a snapshot. If the disk has room, the log may become as
 * large as a snapshot, so that snapshots write no more bytes than clients have sent.
 */
function hasEnoughBytes(
  { state, log, phase, diskFreeBytes }: LogGrowth,
  bytesMin: number,
): boolean {
  if (log.bytes < bytesMin) return false;
  return log.bytes >= (1 + phase * STAGGER_SHARE) * state.sizeBytes ||
    diskFreeBytes() < FREE_TO_DATA_MIN * state.sizeBytes;
}
