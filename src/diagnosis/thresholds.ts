/** The values from which something is a finding. docs/operations.md and the alerts have them too. */

const DAY_MS = 86_400_000;

export const thresholds = {
  /** The median time of a sync. A few slow syncs are normal on a busy machine. */
  slowSyncMs: 100,
  /** The 99th percentile of the delay of the event loop. */
  slowLoopMs: 500,
  /** A disk is nearly full with less than this share free, unless that is `diskFreeBytesEnough`. */
  diskFreeShare: 0.1,
  diskFreeBytesEnough: 10 * 2 ** 30,
  /** Resident memory, as a share of what the process may use. */
  memoryShare: 0.85,
  /** The data, as a share of its quota. */
  quotaShare: 0.8,
  /** The quota is never reached exactly, because a write fits whole or not at all. */
  quotaFullShare: 0.99,
  /** Open files and connections, each as a share of its limit. */
  filesShare: 0.8,
  /** A limit on open files that leaves room for fewer connections is a warning, else a hint. */
  connectionsFew: 1_000,
  /** Smaller differences can come from the duration of a request. */
  clockSkewMs: 2_000,
  /** The clocks may differ more from cluster time, which falls behind at each change of the leader. */
  clusterTimeOffMs: 10_000,
  /** How long it is worth knowing that a clock was set. */
  clockSetAgoMs: DAY_MS,
  /** The remaining lifetime of a certificate that an operator has to renew. */
  certificateLeftMs: 14 * DAY_MS,
  /** The age of the last backup, in intervals. It is above 1, because making a backup takes time. */
  backupIntervals: 1.5,
  /** Under load, every node is behind by some entries. */
  lagEntriesHint: 1_000,
  lagEntries: 50_000,
} as const;
