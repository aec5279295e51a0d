/** Decides when the log has grown enough for the next snapshot. */

/** If the state exceeds this multiple of `snapshotBytes`, snapshots are taken less often. */
const STATE_TO_LOG_MAX = 4;
/**
 * Each voter raises its snapshot thresholds by a different amount, from 0 to 25 %, so that the
 * voters take their snapshots at different times.
 */
const STAGGER_SHARE = 1 / 4;
/**
 * Postponing a snapshot lets the log grow, so it requires free disk space of at least this multiple
 * of the data's size.
 */
export const FREE_TO_DATA_MIN = 3;

/**
 * A snapshot is also due once the log has changed `max(snapshotEntries, CHANGES_MIN)` items.
 * Without this minimum, a small `snapshotEntries` would cause a snapshot after every large
 * transaction.
 */
const CHANGES_MIN = 100_000;

/** One byte of a checkpoint takes about as long to write and load as this many bytes of values. */
const CHECKPOINT_COST = 6;
/**
 * The limit on the average write rate of checkpoints that are taken only to speed up a restart.
 * Writing at this rate takes about 1 % of one core. Increments keep restarts quick in between.
 */
const AFFORDABLE_BYTES_PER_MS = 640;
/**
 * A log that changes few items is quick to replay, and needs no checkpoint. The threshold is
 * `changes` or `shareOfSetting * snapshotEntries`, whichever is larger.
 */
const SHORT_LOG = { changes: 10_000, shareOfSetting: 1 / 10 };
/**
 * Once the last checkpoint is `ageMs` old, a shorter log justifies the next one: the limits of
 * `SHORT_LOG` are multiplied by `share`. Even a short log can delay a restart by seconds on a busy
 * machine, because it is replayed before the JIT has warmed up.
 */
const OLD_LOG = { ageMs: 60_000, share: 1 / 5 };
/** Applying a change takes about as long as loading this much of a checkpoint. */
const BYTES_PER_CHANGE = 512;

/**
 * An increment is due after `shareOfSetting * snapshotEntries` small writes, by default 4,000. Many
 * leases or remembered requests make it larger, and it then waits for one write per `bytesPerWrite`.
 */
const INCREMENT = { shareOfSetting: 1 / 25, bytesPerWrite: 256 };

export type LogGrowth = {
  readonly settings: { readonly snapshotBytes: number; readonly snapshotEntries: number };
  /**
   * `sizeBytes` estimates the cost of a snapshot. The higher it is, the longer the log may grow
   * before a snapshot is due.
   */
  readonly state: { readonly applied: number; readonly sizeBytes: number };
  /**
   * The size of the log entries applied since the last snapshot. `changes` counts changed items.
   */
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

/** Whether an increment of `sizeBytes` is worth writing to spare a restart so many small writes. */
export function isIncrementDue(
  { snapshotEntries }: LogGrowth["settings"],
  writes: number,
  sizeBytes: number,
): boolean {
  const { shareOfSetting, bytesPerWrite } = INCREMENT;
  return writes >= Math.max(shareOfSetting * snapshotEntries, sizeBytes / bytesPerWrite);
}

/**
 * Estimates the cost of writing and loading a checkpoint. The unit is bytes of an image: a result
 * of 6 MB means that the checkpoint takes as long as an image of 6 MB.
 */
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

/**
 * How long to wait between checkpoints, so that their average write rate stays within
 * `AFFORDABLE_BYTES_PER_MS`. The time differs by voter, to stagger their checkpoints.
 */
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
 * Whether the log has grown by enough bytes to make a snapshot due. If the disk has room, the log
 * must also be as large as a snapshot. That way, snapshots write no more bytes than the log does.
 */
function hasEnoughBytes(
  { state, log, phase, diskFreeBytes }: LogGrowth,
  bytesMin: number,
): boolean {
  if (log.bytes < bytesMin) return false;
  return log.bytes >= (1 + phase * STAGGER_SHARE) * state.sizeBytes ||
    diskFreeBytes() < FREE_TO_DATA_MIN * state.sizeBytes;
}
