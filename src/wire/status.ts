/** The status of a node and of the cluster. */

import type { MemberRole } from "./members.ts";

export type NodeStatus = {
  readonly id: string;
  readonly version: string;
  /** The identity of its cluster. Absent while that is being founded, and in older versions. */
  readonly origin?: string;
  /** The level of the cluster, and the highest that this node supports. Absent: both are 1. */
  readonly level?: number;
  readonly levelMax?: number;
  readonly role: "follower" | "candidate" | "leader" | "learner";
  readonly term: number;
  readonly leader: string | null;
  readonly lastIndex: number;
  readonly commit: number;
  readonly applied: number;
  readonly snapshotIndex: number;
  readonly firstIndex: number;
  readonly items: number;
  /** Digest of the replicated state at `applied`. Equal on all nodes at the same index. */
  readonly digest: string;
  readonly uptimeMs: number;
  readonly diskFreeBytes: number;
  readonly diskFull: boolean;
  /** How long it has been waiting for its disk, if that is longer than `limits.diskStallMs`. */
  readonly diskStalledMs?: number;
  /** The time since its last sync, in answers to other members. Absent on a full disk. */
  readonly syncedAgoMs?: number;
  /** The asking node sets this if it could not wait until the disk answered or counted as stalled. */
  readonly isDiskUnproven?: boolean;
  /**
   * Cluster time, by which items expire, as far as this node knows it. Older versions do not report
   * it.
   */
  readonly clusterTimeMs?: number;
  /** The sum of the corrections that `clusterTimeMs` contains. Absent: 0. */
  readonly timeCorrectionMs?: number;
  /** The clock of this node's machine. Older versions do not report it. */
  readonly wallTimeMs?: number;
  /** When that clock was last changed, and by how much. Absent: not since the start. */
  readonly clockSet?: { readonly byMs: number; readonly agoMs: number };
  /** The node serves no clients, because it will be stopped. */
  readonly drained?: boolean;
  /** The revision of the member registry on its disk. Absent: it has none. */
  readonly bookRevision?: number;
  /** The node is being removed, and has answered its last request. */
  readonly hasLeft?: boolean;
  /** The members with which it has links in both directions. In older versions only the leader tells. */
  readonly linked?: readonly string[];
  /** The leader lists the members that have not answered it for an election timeout, if any. */
  readonly unheard?: readonly string[];
  /** Why it serves no clients. `isPlanned`: it is drained, joins or leaves. */
  readonly outage?: { readonly reason: string; readonly isPlanned: boolean };
  /**
   * The last time that a majority had other data than this node. It serves no clients until its data
   * was replaced. Absent: never since the start.
   */
  readonly wrongData?: Divergence;
  /** At this index, nodes had different data, and no majority had the same. */
  readonly disputedAt?: number;
  /** Absent: it has found no damaged file since its start. */
  readonly damage?: DamageStatus;
  /** The nodes that have shown a history that contradicts this one, if there are any. */
  readonly forks?: readonly ForkStatus[];
  /** Why this node cannot take part in the cluster, and what to do. Absent: nothing is known. */
  readonly trouble?: string;
  /** One sentence for each seed that leads to no member, if there are any. */
  readonly seedProblems?: readonly string[];
  /**
   * 99th percentile, over the last one to two minutes, of the time to sync a frame to disk. Absent
   * without measurements, and in older versions.
   */
  readonly fsyncP99Ms?: number;
  /** The same percentile of the delay of the event loop. */
  readonly loopDelayP99Ms?: number;
  readonly backup?: BackupStatus;

  // Version 0.1.0 reports none of the following.

  /** The median of the same syncs as `fsyncP99Ms`. Absent if they are too few to tell. */
  readonly fsyncP50Ms?: number;
  /** It refuses clients until the cluster has a second voter. Unlike `outage`, it is fit otherwise. */
  readonly lacksVoters?: boolean;
  /** Its addresses for nodes and for clients by its configuration. Absent: that has a wildcard. */
  readonly location?: string;
  /** The members to which it has connected, and those that have connected to it. */
  readonly linksTo?: readonly string[];
  readonly linksFrom?: readonly string[];
  /** Why it cannot connect to members, if there are any. */
  readonly linkFailures?: readonly { readonly to: string; readonly reason: string }[];
  /** The data directory, and the size of its file system. */
  readonly directory?: string;
  readonly diskSizeBytes?: number;
  /** The memory for keys and values. A snapshot is at most about as large. */
  readonly dataBytes?: number;
  /** What the items count towards the quota. */
  readonly usedBytes?: number;
  /** The smallest `ownQuotaBytes` of all members. Absent below level 3, and while there is little data. */
  readonly quotaBytes?: number;
  /** How much data this node accepts, by its settings and its memory. */
  readonly ownQuotaBytes?: number;
  /** This figure is some seconds old, like `memoryLimitBytes` and `openFiles`. */
  readonly residentBytes?: number;
  /** `storage.memory_bytes`, the limit of its control group, or the memory of the machine. */
  readonly memoryLimitBytes?: number;
  readonly openFiles?: number;
  /** The limit on open files, only if it is too low for `connections.configured`. */
  readonly openFilesMax?: number;
  /** The connections of clients. `max` is less than `configured` if files are lacking. */
  readonly connections?: {
    readonly open: number;
    readonly max: number;
    readonly configured: number;
  };
  /** The certificate that clients see. `isRenewed`: the node makes a new one in time. */
  readonly certificate?: { readonly expiresMs: number; readonly isRenewed: boolean };
  /** Requests for items and leases in all protocols; no watches, probes or administration. */
  readonly reads?: RequestCounts;
  readonly writes?: RequestCounts;
};

/** Counts since the start of the node. `ratesBetween` in `diagnosis/` makes rates and percentiles. */
export type RequestCounts = {
  /** The requests that failed through no fault of the client: the statuses from 500 on. */
  readonly errors: number;
  /** All requests, by the buckets of `LATENCY_BOUNDS_MS`, without zeros at the end. */
  readonly durations: readonly number[];
};

/** Damaged or missing files in the data directory, since the start of the node. */
export type DamageStatus = {
  readonly found: number;
  /** While there are any, the node may be unable to start again. */
  readonly unrepaired: number;
  /** Names a file and its fault: one that is not repaired, or else the last one. */
  readonly reason: string;
  /** The time since the last damaged file was found. */
  readonly agoMs: number;
};

export type ForkStatus = {
  readonly id: string;
  /** The first entry at which its log differs, and the last one that it has committed. */
  readonly index: number;
  readonly commit: number;
};

export type Divergence = {
  /** At this index, a majority had other data. */
  readonly index: number;
  readonly agoMs: number;
  /** Whether the data was replaced by that of the leader since. */
  readonly isReplaced: boolean;
};

/** The last valid backup of the cluster that was made on schedule. */
export type LastBackup = {
  /** In milliseconds since 1970, in cluster time. */
  readonly atMs: number;
  readonly revision: number;
  readonly path: string;
  /** The node that made it; empty if that is not known. */
  readonly by: string;
};

/** Only nodes with scheduled backups report this. */
export type BackupStatus = {
  readonly everyMs: number;
  /** Absent: none is known. */
  readonly last?: LastBackup;
  /** The leader says who is to make the backup that is due. */
  readonly task?: { readonly id: string; readonly by: string };
  /** The backup that this node makes or has made last, and why that failed. */
  readonly job?: { readonly id: string; readonly isRunning: boolean; readonly problem?: string };
  /** The leader says why there is no newer backup. */
  readonly problem?: string;
};

export type MemberView = {
  readonly id: string;
  readonly peerAddress: string;
  readonly clientAddress: string;
  /** Absent in the answers of older versions, whose members are all voters. */
  readonly role?: MemberRole;
  /** Whether it counts for a majority. Absent like `role`. */
  readonly isVoter?: boolean;
  readonly reachable: boolean;
  /** The number of committed entries that the member has not applied. Null if it is unreachable. */
  readonly lag: number | null;
  /** Absent if the member is unreachable. */
  readonly status?: NodeStatus;
};

export type ClusterView = {
  readonly cluster: string;
  readonly answeredBy: string;
  readonly members: readonly MemberView[];
};
