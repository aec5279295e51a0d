/** The status of a node and of the cluster, for operators. Nodes do not act on it. */

import type { MemberRole } from "./members.ts";

export type IncomingSnapshot = { readonly receivedBytes: number; readonly sizeBytes: number };

export type NodeStatus = {
  readonly id: string;
  readonly version: string;
  /** The unique id of the cluster. Absent while it is being founded. */
  readonly origin?: string;
  /** The cluster's format level, and the highest that this node supports. */
  readonly level: number;
  readonly levelMax: number;
  readonly role: "follower" | "candidate" | "leader" | "learner";
  readonly term: number;
  readonly leader: string | null;
  readonly lastIndex: number;
  readonly commit: number;
  readonly applied: number;
  readonly snapshotIndex: number;
  readonly firstIndex: number;
  readonly items: number;
  /** A hash of the replicated state at `applied`. Equal on all nodes at the same index. */
  readonly digest: string;
  readonly uptimeMs: number;
  readonly diskFreeBytes: number;
  readonly diskFull: boolean;
  /** How long the node has been waiting for its disk, if longer than `limits.diskStallMs`. */
  readonly diskStalledMs?: number;
  /** The replicated clock by which items expire, as this node sees it, once it knows it. */
  readonly clusterTimeMs?: number;
  /** The total by which `clusterTimeMs` was adjusted to match the machines' clocks. Absent: 0. */
  readonly timeCorrectionMs?: number;
  /** The clock of this node's machine. */
  readonly wallTimeMs: number;
  /** The last jump of the machine's clock since the node started, if there was one. */
  readonly clockSet?: { readonly byMs: number; readonly agoMs: number };
  /** The node serves no clients, because it will be stopped. */
  readonly drained?: boolean;
  /** The process was told to end. */
  readonly isStopping?: boolean;
  /** The snapshot by which the node is catching up. */
  readonly incomingSnapshot?: IncomingSnapshot;
  /** The revision of the member list on the node's disk. Absent if it has stored none. */
  readonly bookRevision?: number;
  /** The members connected to this node in both directions. */
  readonly linked: readonly string[];
  /** On the leader: the members that have not answered for an election timeout, if any. */
  readonly unheard?: readonly string[];
  /** Why the node serves no clients. `isPlanned` is true if it is drained, joining or leaving. */
  readonly outage?: {
    readonly reason: string;
    readonly isPlanned: boolean;
    /** The node still stores and confirms writes. */
    readonly isVoting?: true;
  };
  /**
   * The last time that this node's data differed from the majority's, if ever since its start. The
   * node serves no clients until its data has been replaced.
   */
  readonly wrongData?: Divergence;
  /** A log index at which the nodes had different data, and no majority agreed. */
  readonly disputedAt?: number;
  /** Damaged files that the node has found since its start. Absent if there were none. */
  readonly damage?: DamageStatus;
  /** The last erasure of the history that the node knows of. Absent if there was none. */
  readonly erasure?: ErasureStatus;
  /** The nodes whose log history contradicts this node's, if there are any. */
  readonly forks?: readonly ForkStatus[];
  /** Why this node cannot take part in the cluster, and what to do. Absent if all is well. */
  readonly trouble?: string;
  /** Other nodes refuse this one, because they know it with another data directory. */
  readonly isOnOtherDirectory?: true;
  /** An error for each configured address that leads to no member. */
  readonly seedProblems?: readonly string[];
  /**
   * 99th percentile, over the last one to two minutes, of the time to sync the log to disk. Absent
   * without measurements.
   */
  readonly fsyncP99Ms?: number;
  /** The 99th percentile of the event loop delay, over the same period as `fsyncP99Ms`. */
  readonly loopDelayP99Ms?: number;
  readonly backup?: BackupStatus;
  /** Set if the cluster encrypts its backups: the public keys, or none if they are not known. */
  readonly backupRecipients?: readonly string[];
  /** The folders of the halted rollouts of `keva run`. Only the leader reports them. */
  readonly haltedRollouts?: readonly string[];

  /** The median time to sync the log to disk. Absent if there are too few measurements. */
  readonly fsyncP50Ms?: number;
  /** The node is healthy, but refuses clients until the cluster has a second voter. */
  readonly lacksVoters?: boolean;
  /** The node's configured addresses for peers and clients. Absent if they contain a wildcard. */
  readonly location?: string;
  /** The members to which this node has connected, and those that have connected to it. */
  readonly linksTo?: readonly string[];
  readonly linksFrom?: readonly string[];
  /** The members to which this node cannot connect, with the reasons. Absent if there are none. */
  readonly linkFailures?: readonly { readonly to: string; readonly reason: string }[];
  /** The data directory, and the size of its file system. */
  readonly directory?: string;
  readonly diskSizeBytes?: number;
  /** The size of all keys and values. A backup is at most about as large. */
  readonly dataBytes?: number;
  /** The bytes that the items count towards the quota. */
  readonly usedBytes?: number;
  /** The cluster's quota: the smallest `ownQuotaBytes` of all members. Absent with little data. */
  readonly quotaBytes?: number;
  /** How much data this node accepts, by its settings and its disk or memory. */
  readonly ownQuotaBytes?: number;
  /** The resident memory, without code. Like the next two fields, it may be some seconds old. */
  readonly residentBytes?: number;
  /** The memory limit: `storage.memory_bytes`, the cgroup's limit, or the machine's memory. */
  readonly memoryLimitBytes?: number;
  readonly openFiles?: number;
  /** The limit on open files, only if it is too low for `connections.configured`. */
  readonly openFilesMax?: number;
  /** Client connections. `max` is less than `configured` if the limit on open files is too low. */
  readonly connections?: {
    readonly open: number;
    readonly max: number;
    readonly configured: number;
  };
  /** The certificate that clients see. `isRenewed` is true if the node renews it by itself. */
  readonly certificate?: { readonly expiresMs: number; readonly isRenewed: boolean };
  /** Counts of the requests for items and leases in all protocols, without watches or probes. */
  readonly reads?: RequestCounts;
  readonly writes?: RequestCounts;

  /** Like `usedBytes` and the two quotas, for items without their values. */
  readonly usedKeyBytes?: number;
  readonly keyQuotaBytes?: number;
  readonly ownKeyQuotaBytes?: number;
  /** The size of the value files, which have the values and the history. */
  readonly valueFileBytes?: number;
  readonly history?: HistoryStatus;
  /** With `diskFull`: the node still has room to store deletes, and to free their space. */
  readonly acceptsDeletes?: boolean;
  /** Who uses what callers share. The pools of the replicated state are equal on all nodes. */
  readonly pools?: readonly PoolStatus[];
  /** The few prefixes that use most of their quotas, fullest first. Absent if none has a quota. */
  readonly fullPrefixes?: readonly PrefixQuotaView[];
  /** The few tokens and client certificates that end first or have ended lately, in that order. */
  readonly endingCredentials?: readonly EndingCredential[];

  /** The rule by which an upgrade has let all clients of that time keep doing everything. */
  readonly upgradeRule?: string;
  /** Until the upgrade is finished, the empty policy lets every authenticated client do everything. */
  readonly isPolicyOpen?: boolean;
  /** Nodes and commands of 0.4.0 forward a drain only to nodes that report this. */
  readonly forwardsDrains?: boolean;
  /** The setting `cluster.leader_priority`, unless it has its default. */
  readonly leaderPriority?: number;
  /** The setting `http.hosts`. */
  readonly hosts?: readonly string[];
  /** The cluster's former CA is still valid, because its rotation is not finished. */
  readonly isCaRotating?: boolean;
};

/** How far back this node's history reaches. Nodes may differ in this. */
export type HistoryStatus = {
  /** The oldest revision that can be read, and after which a watch can continue. */
  readonly oldestRevision: number;
  /** The cluster time from which the history has all changes. Absent if it has them from the start. */
  readonly sinceMs?: number;
  /** The size of the changes, with the values that they replaced. */
  readonly sizeBytes: number;
  /** The present limits on size and age. */
  readonly limitBytes: number;
  readonly periodMs: number;
  /** The disk space that only the history needs. */
  readonly fileBytes: number;
  /** Why it reaches no further back. With `start`, the node knows of no limit that has cut it. */
  readonly endedBy: "start" | "age" | "size" | "space" | "erasure" | "damage";
  /** Set while the node gets older changes from the others. */
  readonly isFetching?: true;
  /** With `size` and `space`: the caller whose changes take most of it, if one stands out. */
  readonly mainAuthor?: { readonly name: string; readonly share: number };
};

export type PoolStatus = {
  readonly name: string;
  readonly used: number;
  /** The limit. Some pools have a reserve beyond it. */
  readonly max: number;
  /** How often something was refused or given up for lack of room, since the node started. */
  readonly refusals: number;
  /** The requests that wait for room now. Absent if there are none. */
  readonly waiting?: number;
  /** The number of callers and addresses that hold something, and the largest of them. */
  readonly users: number;
  readonly largest: readonly PoolShare[];
};

/** What a caller holds, or an address without credentials. It has neither if both are unknown. */
export type PoolShare = {
  readonly caller?: string;
  readonly address?: string;
  readonly used: number;
};

/** The prefix is given as text if it is UTF-8, and otherwise in base64. */
export type PrefixQuotaView = {
  readonly prefix?: string;
  readonly prefixBase64?: string;
  readonly quotaBytes: number;
  readonly usedBytes: number;
};

export type EndingCredential = {
  readonly kind: "token" | "certificate";
  readonly name: string;
  readonly expiresMs: number;
  /** True for a certificate that a client still uses, although there is a later one. */
  readonly isReplaced?: boolean;
};

/** Request counts since the node started, from which clients compute rates. */
export type RequestCounts = {
  /** The requests that failed through no fault of the client: the statuses from 500 on. */
  readonly errors: number;
  /** A latency histogram with the buckets of `LATENCY_BOUNDS_MS`. Trailing zeros are left out. */
  readonly durations: readonly number[];
};

/** How far a node is with erasing the history. */
export type ErasureStatus = {
  /** The revision up to which the history is to be erased. */
  readonly revision: number;
  /** The node's files are known to have nothing that was overwritten or deleted up to this one. */
  readonly doneRevision: number;
  /** What the node does, or what is in its way. Absent once it has finished. */
  readonly step?: string;
};

/** Damaged or missing files in the data directory, since the start of the node. */
export type DamageStatus = {
  readonly found: number;
  /** The number of files not yet repaired. While there are any, the node may fail to restart. */
  readonly unrepaired: number;
  /** A file and its damage: an unrepaired file if there is one, or else the last one found. */
  readonly reason: string;
  /** Set if `reason` names an item whose value no node has supplied. */
  readonly isValueLost?: true;
  /** Set if the node applies no entries, because the next one needs a damaged value. */
  readonly isBlocking?: true;
  /** The time since the last damaged file was found. */
  readonly agoMs: number;
};

export type ForkStatus = {
  readonly id: string;
  /** The first index at which that node's log differs, and the last index that it has committed. */
  readonly index: number;
  readonly commit: number;
};

export type Divergence = {
  /** The log index at which the majority had different data than this node. */
  readonly index: number;
  readonly agoMs: number;
  /** Whether the node's data has since been replaced by the leader's. */
  readonly isReplaced: boolean;
};

/** The last valid backup of the cluster that was made on schedule. */
export type LastBackup = {
  /** When the backup was made, in milliseconds since 1970 by the cluster's clock. */
  readonly atMs: number;
  readonly revision: number;
  readonly path: string;
  /** The node that made the backup; empty if that is not known. */
  readonly by: string;
  /** The {@link BackupStatus.keysId} of that node, or `unknown`. */
  readonly keysId?: string;
};

/** The state of scheduled backups. Only nodes with a schedule report it. */
export type BackupStatus = {
  readonly everyMs: number;
  /** This node's `backup.to`, and the three periods of its `backup.keep`. */
  readonly location?: string;
  readonly keepMs?: readonly number[];
  /** Why this node cannot list the backup location. */
  readonly accessProblem?: string;
  /** Why this node could not delete old files, if it has made the last backup. */
  readonly pruneProblem?: string;
  /** The path of a backup that this node has found damaged. */
  readonly damaged?: string;
  /** Set if this node does not encrypt its backups, although the location has encrypted ones. */
  readonly isLessEncrypted?: true;
  /** The last successful backup. Absent if none is known. */
  readonly last?: LastBackup;
  /** This node's current or last backup job, with the reason if it failed. */
  readonly job?: {
    readonly id: string;
    readonly isRunning: boolean;
    readonly problem?: string;
    readonly isStoreFull?: true;
  };
  /** Why there is no newer backup. Only the leader reports this. */
  readonly problem?: string;
  /** A hash of the public keys for which this node encrypts its backups, if it does. */
  readonly keysId?: string;
  /** Set if `backup.continuous` is off on this node. */
  readonly isFullOnly?: true;
  /** Only the leader reports this, once there is a full backup. */
  readonly continuous?: ContinuousBackupStatus;
};

export type ContinuousBackupStatus = {
  /** For how long writes have not been saved. Absent if the nodes have never shared a place. */
  readonly lossMs?: number;
  /** These revisions and all between them can be restored. Earlier ones often can, too. */
  readonly restorable?: { readonly first: number; readonly last: number };
  /** The last revision in the change files, while a full backup is ahead of them. */
  readonly changesEnd?: number;
  /** Why the newest writes are not saved. */
  readonly problem?: string;
};

export type MemberView = {
  readonly id: string;
  readonly peerAddress: string;
  readonly clientAddress: string;
  readonly role: MemberRole;
  /** Whether the member counts towards a majority. */
  readonly isVoter: boolean;
  readonly reachable: boolean;
  /** The number of committed entries that the member has not applied. Null if it is unreachable. */
  readonly lag: number | null;
  /** The member's own status. Absent if the member is unreachable. */
  readonly status?: NodeStatus;
};

export type ClusterView = {
  readonly cluster: string;
  readonly answeredBy: string;
  readonly members: readonly MemberView[];
};

/** Whether and how a write through this node could be undone. */
export type HistoryRoom = {
  readonly oldestRevision: number;
  /** The newest revision that this node has applied. */
  readonly revision: number;
  /** How much can be written to the disk before the history gives way. */
  readonly diskBytes: number;
  /** The longest value that the node accepts. */
  readonly valueBytesMax: number;
  /** Always true. Without it, the commands of 0.4.0 would mark no writes for their undo. */
  readonly hasJobs: boolean;
  /**
   * The most that the history keeps, and how much of that is unused. Both are 0 on a nearly full
   * disk, and absent with the default limit, which has room for all data.
   */
  readonly limitBytes?: number;
  readonly freeBytes?: number;
  /** The quotas that apply to keys under the given prefix. */
  readonly quotas?: readonly QuotaRoom[];
};

export type QuotaRoom = {
  readonly prefix64: string;
  /** Negative if the quota is exceeded. */
  readonly freeBytes: number;
  /** The same for the cluster's quota for keys. */
  readonly freeKeyBytes?: number;
};
