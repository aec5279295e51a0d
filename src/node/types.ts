/**
 * What the node offers to the layers above: writes, linearizable reads, the replicated state, and
 * the status of node and cluster.
 */

import type {
  ChangeNotifier,
  Distribution,
  Location,
  ProcessUsage,
  PublicKeyBytes,
  Result,
  Secret,
} from "../base/mod.ts";
import type { Command, KvState, Outcome } from "../kv/mod.ts";
import type { ListedMember, MemberEvent } from "../members/mod.ts";
import type { Authorised, LinkKeys, Links } from "../peers/mod.ts";
import type { NodeId } from "../raft/mod.ts";
import type { WalStatus } from "../storage/mod.ts";
import type { Backup } from "./backup.ts";
import type { WrongData } from "./digests.ts";
import type { SnapshotMetrics } from "./snapshots.ts";

export type { Backup };

/**
 * Why a request failed. `effect` says whether a write may have happened: `none` means that it did
 * not and never will, `unknown` that it may have.
 */
export type Failure = {
  readonly code: FailureCode;
  readonly effect: "none" | "unknown";
  /** One sentence for users. */
  readonly reason: string;
  readonly leader: NodeId | null;
};

export type FailureCode =
  /** No leader is known, or the request could not be sent to it. */
  | "noLeader"
  /** A queue is full. */
  | "overloaded"
  /** There was no answer before the deadline. */
  | "timeout"
  /** Leadership changed while the command was being replicated. */
  | "leaderChanged"
  /** The leader's disk is full, or those of so many nodes that no majority can store. */
  | "diskFull"
  /** The data of this node is wrong, because a majority has other data. */
  | "dataWrong"
  /** This node is new, and does not have the data yet. */
  | "joining"
  /** This node is shutting down, or will be. */
  | "stopping";

export interface Replica {
  readonly id: NodeId;
  /** This node was invited, and is none of the founders. */
  readonly hasJoined: boolean;
  /** The identity of its cluster. Null while that is being founded. */
  readonly origin: string | null;
  /** The process did not run until a moment ago, so requests that arrive now may be old. */
  readonly hasHung: boolean;
  /**
   * Replicates and applies a command, and returns its outcome. `deadlineAt` is a time of
   * `Clock.now()`. Never rejects. The bytes in `command` must not change until the promise has
   * settled, because a long command is copied over several turns. A value with `valueRoomBytes` may
   * not be copied at all, and must never change.
   */
  execute(command: Command, deadlineAt: number): Promise<Result<Outcome, Failure>>;
  /**
   * Resolves when `state` reflects every write that was acknowledged before the call. Reads of
   * `state` in the same turn are then linearizable. Never rejects.
   */
  linearize(deadlineAt: number): Promise<Result<void, Failure>>;
  /** The replicated state after the last applied entry. */
  readonly state: KvState;
  /** The highest level that each member supports; null while it cannot be reached. */
  levels(): ReadonlyMap<NodeId, number | null>;
  /** Raises the level of the cluster, which all its members must support. */
  raiseLevel(level: number, deadlineAt: number): Promise<Result<Outcome, Failure>>;
  /** Why this node serves no clients although it runs, or null. */
  readonly outage: Failure | null;
  /** Notifies its listeners when an outage begins or ends. */
  readonly outages: ChangeNotifier;
  /**
   * Prepares this node for being stopped: it hands leadership over and refuses requests. Returns the
   * other nodes that have all data, or why the cluster needs this node; then nothing has changed.
   */
  drain(deadlineAt: number): Promise<Result<readonly NodeId[], string>>;
  /** Returns this node to service. */
  endDrain(): Promise<void>;
  /** The present state. Fails while it is ahead of this node's log, as on a full disk. */
  backup(): Result<Backup, Failure>;
  /** Notifies its listeners once per turn in which entries were applied. */
  readonly advances: ChangeNotifier;
  /** Replaces the authorised keys of the other nodes. Only for links with keys. */
  authorise(authorised: Authorised): void;
  /** Whether this key of a member stays valid although it is in no file. */
  keepsTrusting(member: NodeId, key: PublicKeyBytes): boolean;
  /** Puts a new key of this node into the address book. Resolves when the key may be used. */
  announceKey(key: PublicKeyBytes): Promise<void>;
  /** Moves the links to this node's new key, without losing messages. */
  renewLinks(): void;
  /** The authorised keys, and which of them are in use. */
  linkKeys(): LinkKeys;
  /** The members, as far as this node knows them. */
  memberList(): MemberList;
  /** Notifies its listeners when that list may have changed. */
  readonly memberChanges: ChangeNotifier;
  readonly memberOperations: MemberOperations;
  /** The status of this node. Cheap. */
  status(): NodeStatus;
  /** The same when it is known whether the disk answers, which takes up to `limits.diskStallMs`. */
  checkedStatus(): Promise<NodeStatus>;
  /** The counters and measurements of this node since its start. */
  metrics(): NodeMetrics;
  /**
   * The status of all members, requested over the links. Without an answer in time, a member counts
   * as unreachable.
   */
  clusterStatus(): Promise<ClusterStatus>;
}

export type MemberList = {
  readonly cluster: string;
  readonly leader: NodeId | null;
  readonly members: readonly ListedMember[];
  /** Those that can still be used. */
  readonly invitations: readonly { readonly name: NodeId; readonly expiresMs: number }[];
};

export type MemberTerms = {
  readonly deadlineAt: number;
  /** Members and invitations that are newer than this revision are left alone. */
  readonly asOf: number;
  /** The name of the caller's token. An invitation ends when that is revoked. */
  readonly author: string | null;
};

export interface MemberOperations {
  invite(name: NodeId, terms: MemberTerms): MemberAnswer<Invited>;
  /** Removes a member, or withdraws the invitation for this name. */
  remove(name: NodeId, terms: MemberTerms): MemberAnswer<Removed>;
  /** Removes a member that is down, and invites a node with the same name. */
  replace(name: NodeId, terms: MemberTerms): MemberAnswer<Invited & Removed>;
  /** Records the address at which a member runs now. */
  move(name: NodeId, to: Location, deadlineAt: number): MemberAnswer<void>;
}

export type MemberAnswer<T> = Promise<Result<T, MemberError>>;

export type MemberError = Omit<Failure, "code"> & {
  readonly code:
    | FailureCode
    | "memberUnknown"
    | "memberRefused"
    | "outdated"
    | "upgradeIncomplete"
    | "recordsFull";
};

export type Invited = {
  readonly name: NodeId;
  readonly invitation: Secret;
  /** In cluster time. */
  readonly expiresMs: number;
};

export type Removed = {
  readonly name: NodeId;
  /** False: the removal is stored, but the leader has not finished it yet. */
  readonly isComplete: boolean;
  /** Those that remain. */
  readonly voters: readonly NodeId[];
};

export type NodeStatus = {
  readonly id: NodeId;
  readonly version: string;
  /** The identity of its cluster. Absent while that is being founded, and in older versions. */
  readonly clusterId?: string;
  /** The level of the cluster, and the highest that this node supports. Absent: both are 1. */
  readonly level?: number;
  readonly levelMax?: number;
  readonly role: "follower" | "candidate" | "leader" | "learner";
  readonly term: number;
  readonly leader: NodeId | null;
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
  /** In answers to questions: the time since its last sync. Absent on a full disk. */
  readonly syncedAgoMs?: number;
  /** Added by the node that asked: it could not wait until the disk had answered or counted as stalled. */
  readonly isDiskUnproven?: boolean;
  /**
   * Cluster time, by which items expire, as far as this node knows it. Older versions do not report
   * it.
   */
  readonly clusterTimeMs?: number;
  /** The clock of this node's machine. Older versions do not report it. */
  readonly wallTimeMs?: number;
  /** When that clock was last changed, and by how much. Absent: not since the start. */
  readonly clockSet?: { readonly byMs: number; readonly agoMs: number };
  /** The node serves no clients, because it will be stopped. */
  readonly drained?: boolean;
  /** The revision of the address book on its disk. Absent: it has none. */
  readonly bookRevision?: number;
  /** The node is being removed, and has answered its last request. */
  readonly hasLeft?: boolean;
  /** The members with which it has links in both directions. Older versions: only of the leader. */
  readonly linked?: readonly NodeId[];
  /** Of the leader: the members that have not answered it for an election timeout, if there are any. */
  readonly unheard?: readonly NodeId[];
  /** Why it serves no clients. `isPlanned`: it is drained, joins or leaves. */
  readonly outage?: { readonly reason: string; readonly isPlanned: boolean };
  /**
   * The last time that a majority had other data than this node. It serves no clients until its data
   * was replaced. Absent: never since the start.
   */
  readonly wrongData?: WrongData;
  /** At this index, nodes had different data, and no majority had the same. */
  readonly disputedAt?: number;
  /** Why this node cannot take part in the cluster, and what to do. Absent: nothing is known. */
  readonly trouble?: string;
  /** One sentence for each seed that leads to no member, if there are any. */
  readonly seedProblems?: readonly string[];
  /**
   * 99th percentile, over the last one to two minutes, of the time to sync a frame to disk. Absent
   * without measurements, and in older versions.
   */
  readonly fsyncP99Ms?: number;
  /** The same for the delay of the event loop. */
  readonly loopDelayP99Ms?: number;
  readonly backup?: BackupStatus;
};

/** The last valid backup of the cluster that was made on schedule. */
export type LastBackup = {
  /** In milliseconds since 1970, in cluster time. */
  readonly atMs: number;
  readonly revision: number;
  readonly path: string;
  /** The node that made it; empty if that is not known. */
  readonly by: NodeId;
};

/** Only of nodes with scheduled backups. */
export type BackupStatus = {
  readonly everyMs: number;
  /** Absent: none is known. */
  readonly last?: LastBackup;
  /** Of the leader: who is to make the backup that is due. */
  readonly task?: { readonly id: string; readonly by: NodeId };
  /** The backup that this node makes or has made last, and why that failed. */
  readonly job?: { readonly id: string; readonly isRunning: boolean; readonly problem?: string };
  /** Of the leader: why there is no newer backup. */
  readonly problem?: string;
};

export type NodeMetrics = {
  readonly status: NodeStatus;
  /** Time of the start, by the clock of the machine. */
  readonly startedAtMs: number;
  /** How often that clock has been changed since. */
  readonly clockTimesSet: number;
  /** How often its data was wrong since. */
  readonly dataTimesWrong: number;
  readonly members: {
    readonly listed: readonly ListedMember[];
    readonly events: ReadonlyMap<MemberEvent["kind"], number>;
  };
  readonly raft: {
    readonly leaderChanges: number;
    /** Elections of this node. */
    readonly elections: number;
    /** Messages ignored because they were stale, misdirected or malformed. */
    readonly ignored: number;
    /** Confirmations, as leader, that it still leads. */
    readonly readRounds: number;
    /** On the leader: the last index up to which each follower's synced log equals its own. */
    readonly matched: ReadonlyMap<NodeId, number>;
    /** Number of entries in each message that has any. */
    readonly appendEntries: Distribution;
  };
  readonly wal: WalStatus & { readonly syncMs: Distribution; readonly frameEntries: Distribution };
  readonly writes: {
    readonly pending: number;
    /** Commands that this node has appended to its log as leader. */
    readonly proposals: number;
    /** Number of commands in each frame forwarded to a leader. */
    readonly forwardCommands: Distribution;
  };
  readonly reads: {
    readonly pending: number;
    /** Number of reads in each released batch. */
    readonly batchReads: Distribution;
  };
  readonly links: Links["counters"] & { readonly up: ReadonlyMap<NodeId, boolean> };
  readonly snapshots: SnapshotMetrics;
  readonly loopDelayMs: Distribution;
  readonly process: ProcessUsage;
};

export type MemberStatus = {
  readonly id: NodeId;
  readonly peerAddress: string;
  readonly clientAddress: string;
  readonly role?: ListedMember["role"];
  /** Whether it counts for a majority. */
  readonly isVoter?: boolean;
  readonly reachable: boolean;
  /** Absent if the member is unreachable. */
  readonly status?: NodeStatus;
};

export type ClusterStatus = {
  readonly cluster: string;
  readonly answeredBy: NodeId;
  readonly members: readonly MemberStatus[];
};
