/** The values at which a rule reports a finding. docs/operations.md and the alerts repeat them. */

const DAY_MS = 86_400_000;

export const thresholds = {
  /** The median time of a sync. A few slow syncs are normal on a busy machine. */
  slowSyncMs: 100,
  /** The 99th percentile of the delay of the event loop. */
  slowLoopMs: 500,
  /** A disk is nearly full if less than this share and less than `diskFreeBytesEnough` is free. */
  diskFreeShare: 0.1,
  diskFreeBytesEnough: 10 * 2 ** 30,
  /** Resident memory, as a share of what the process may use. */
  memoryShare: 0.85,
  /** The data, as a share of its quota. */
  quotaShare: 0.8,
  /** From this share on the quota counts as full, since writes rarely fill it exactly. */
  quotaFullShare: 0.99,
  /** A caller crowds a pool if it holds this share of its limit. One address gets only half. */
  poolShare: 0.4,
  /** It also does if so many requests wait, and it holds this share of what is in use. */
  poolWaiting: 100,
  poolWaitingShare: 0.8,
  /** A history that a limit has cut to less than this share of `storage.history` is short. */
  historyShare: 0.25,
  /** Open files and connections, each as a share of its limit. */
  filesShare: 0.8,
  /** An open-file limit that allows fewer connections than this is a warning, not a hint. */
  connectionsFew: 1_000,
  /** The difference between clocks that is reported. Less can come from request latency. */
  clockSkewMs: 2_000,
  /** A clock this far from cluster time (the replicated time for expiry) gives a warning. */
  clusterTimeOffMs: 10_000,
  /** A step of a node's wall clock is reported for this long. */
  clockSetAgoMs: DAY_MS,
  /** A certificate or token that needs manual renewal is reported this long before it expires. */
  certificateLeftMs: 14 * DAY_MS,
  /** A backup is overdue after this many intervals: more than 1, because making one takes time. */
  backupIntervals: 1.5,
  /** Writes reach the continuous backup within seconds, also across an election. */
  backupLossMs: 30_000,
  /** The lag in entries for a hint and for a warning. Under load, every node lags a little. */
  lagEntriesHint: 1_000,
  lagEntries: 50_000,
} as const;
