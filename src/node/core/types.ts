/**
 * What the node offers to the layers above: writes, linearizable reads, the replicated state, and
 * the status of node and cluster.
 */

import type {
  ChangeNotifier,
  HistogramSnapshot,
  NodeLocation,
  ProcessUsage,
  PublicKeyBytes,
  Result,
  Secret,
} from "../../base/mod.ts";
import type { Command, KvState, Outcome } from "../../kv/mod.ts";
import type { KeysByNode, LinkKeyStatus, Links } from "../../peers/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { WalStatus } from "../../storage/mod.ts";
import type {
  ListedMember,
  MemberEvent,
  MemberList,
  MemberView,
  NodeStatus,
  Removal,
} from "../../wire/mod.ts";

/** The state at one moment as a snapshot file. */
export type Backup = {
  readonly cluster: string;
  /** The cluster id in hexadecimal. It is not unique: clusters of the same name may share it. */
  readonly clusterId: string;
  /** The unique id of the cluster. During the bootstrap it equals `clusterId`. */
  readonly origin: string;
  /** The id that stands for the cluster in the backup's file name. Absent: `origin` is used. */
  readonly backupId?: string;
  /** The revision of the last write that the backup contains. */
  readonly revision: number;
  /**
   * The bytes of the file, in order. Each piece is made on demand, and is valid until the next is
   * read. It rejects with UnreadableError if a value is lost.
   */
  readonly frames: AsyncIterator<Uint8Array, void>;
  /** Await this before each piece of `frames`, so that the node's clients are not delayed. */
  pause(): Promise<void>;
  /**
   * Ends the backup. Must be called, because the files of its values stay on the disk until
   * then.
   */
  close(): void;
};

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
  /** Set if the request needs a value that is unreadable here, and that no peer has supplied. */
  readonly isValueLost?: true;
};

/** Why a node that still works sends its clients to other nodes. */
export type Departure = "drained" | "leaving" | "stopping";

/** Why a request to another member has failed. Only an `unanswered` one may have had an effect. */
export type RelayFailure = "unreachable" | "unsupported" | "unanswered";

export type FailureCode =
  /** No leader is known, or the request could not be sent to it. */
  | "noLeader"
  /** The command exceeds a limit of the log. It has not left this node. */
  | "parameterInvalid"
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
  /** Whether this node joined by invitation, rather than founding the cluster. */
  readonly hasJoined: boolean;
  /** The unique id of the cluster. Null while the cluster is being founded. */
  readonly origin: string | null;
  /** Whether the process was paused until just now, so that arriving requests may be old. */
  readonly hasHung: boolean;
  /** A factor for the size limits of buffers: normally 1, and less near the memory limit. */
  readonly bufferShare?: number;
  /**
   * Replicates and applies a command, and returns its outcome. `deadlineAt` is a time of
   * `Clock.now()`. Never rejects. The bytes in `command` must not change until the promise has
   * settled, because a long command is copied over several turns. A value with `valueRoomBytes`
   * (spare room around it) may be used in place, and must never change.
   */
  execute(command: Command, deadlineAt: number): Promise<Result<Outcome, Failure>>;
  /**
   * Resolves when `state` reflects every write that was acknowledged before the call. Reads of
   * `state` in the same turn are then linearizable. Never rejects.
   */
  linearize(deadlineAt: number): Promise<Result<void, Failure>>;
  /** The replicated state after the last applied entry. */
  readonly state: KvState;
  /** The leader that this node knows, or null. */
  readonly leader: NodeId | null;
  readonly term: number;
  /** Whether this node leads, or has links with the leader in both directions. */
  readonly reachesLeader: boolean;
  /** Whether this node has just started or reconnected, and may still lack committed entries. */
  readonly isCatchingUp?: boolean;
  /** The time by which items and leases expire, as far as this node knows it. */
  readonly clusterTimeMs: number;
  /**
   * Sets cluster time to the voters' wall clocks, and returns the change in milliseconds. The error
   * is a message for the operator, or the failure of the write. The caller must ensure that the
   * state is up to date, and that the format level is at least 4.
   */
  correctTime(deadlineAt: number): Promise<Result<number, string | Failure>>;
  /** The highest format level that each member supports; null while it cannot be reached. */
  levels(): ReadonlyMap<NodeId, number | null>;
  /** Raises the format level of the cluster. All members must support the new level. */
  raiseLevel(level: number, deadlineAt: number): Promise<Result<Outcome, Failure>>;
  /** Why clients should use another node although this one runs, or null. */
  readonly outage: Failure | null;
  /** The outage, if it makes all reads and writes fail. */
  readonly inability: Failure | null;
  /** The kind of the outage, if reads and writes still work. */
  readonly departure: Departure | null;
  /** Notifies its listeners when an outage begins, ends, or changes its kind. */
  readonly outages: ChangeNotifier;
  /**
   * Prepares this node for being stopped: it hands leadership over and begins an outage. Returns
   * the other nodes that have all data. If the cluster cannot spare this node, it changes nothing
   * and returns the reason.
   */
  drain(deadlineAt: number): Promise<Result<readonly NodeId[], string>>;
  /** Transfers leadership to the voter `to`. Returns whether `to` leads by the deadline. */
  transferLeadership(to: NodeId, deadlineAt: number): Promise<boolean>;
  /** Returns this node to service. */
  endDrain(): Promise<void>;
  /** Sends `request` as JSON to the service of another member, and returns the answer. */
  relay(to: NodeId, request: object, deadlineAt: number): Promise<Result<unknown, RelayFailure>>;
  /** Begins a backup of the state. Fails while the state is ahead of the log (full disk). */
  backup(): Result<Backup, Failure>;
  /** Notifies its listeners once per turn in which entries were applied. */
  readonly advances: ChangeNotifier;
  /** Replaces the authorised keys of the other nodes. Only for links with keys. */
  authorise(authorised: KeysByNode): void;
  /** Whether a member's key stays valid although no key file lists it. */
  keepsTrusting(member: NodeId, key: PublicKeyBytes): boolean;
  /** Puts a new key of this node into the member registry. Resolves when the key may be used. */
  announceKey(key: PublicKeyBytes): Promise<void>;
  /** Moves the links to this node's new key, without losing messages. */
  renewLinks(): void;
  /** The authorised keys, and which of them are in use. */
  linkKeys(): LinkKeyStatus;
  /** The members, as far as this node knows them. */
  memberList(): MemberList;
  /** Notifies its listeners when the result of `memberList` may have changed. */
  readonly memberChanges: ChangeNotifier;
  readonly memberOperations: MemberOperations;
  /** The status of this node. It is cheap to compute. */
  status(): NodeStatus;
  /** The status after a test of the disk, which takes up to `limits.diskStallMs`. */
  checkedStatus(): Promise<NodeStatus>;
  /** The counters and measurements of this node since its start. */
  metrics(): NodeMetrics;
  /**
   * The status of all members, requested over the links. Without an answer in time, a member counts
   * as unreachable.
   */
  clusterStatus(): Promise<ClusterStatus>;
}

export type MemberChangeOptions = {
  readonly deadlineAt: number;
  /** The last revision that the caller knew. Newer members and invitations are left unchanged. */
  readonly asOf: number;
  /** The record name of the caller's token or certificate. Revoking it ends its invitations. */
  readonly author: string | null;
};

export interface MemberOperations {
  invite(name: NodeId, options: MemberChangeOptions): MemberOperationResult<NewInvitation>;
  /** Makes one invitation for `count` nodes that choose their names. It replaces the last one. */
  inviteSeveral(count: number, options: MemberChangeOptions): MemberOperationResult<NewInvitation>;
  /** Ends the invitation of `inviteSeveral`, if there is one. */
  withdraw(options: MemberChangeOptions): MemberOperationResult<void>;
  /** Removes a member, or withdraws the invitation for this name. */
  remove(name: NodeId, options: MemberChangeOptions): MemberOperationResult<Removal>;
  /** Removes a member that is down, and invites a node with the same name. */
  replace(
    name: NodeId,
    options: MemberChangeOptions,
  ): MemberOperationResult<NewInvitation & Removal>;
  /** Invites `name`, and removes an unreachable member of that name, even one that just joined. */
  inviteAnew(name: NodeId, options: MemberChangeOptions): MemberOperationResult<NewInvitation>;
  /** Records the address at which a member runs now. */
  move(name: NodeId, to: NodeLocation, deadlineAt: number): MemberOperationResult<void>;
}

export type MemberOperationResult<T> = Promise<Result<T, MemberError>>;

export type MemberError = Omit<Failure, "code"> & {
  readonly code:
    | FailureCode
    | "memberUnknown"
    | "memberRefused"
    | "outdated"
    | "upgradeIncomplete"
    | "recordsFull";
  /** Set if a new node could be admitted with another name or address. */
  readonly conflict?: "name" | "address";
};

export type NewInvitation = {
  readonly name: NodeId;
  readonly invitation: Secret;
  /** When the invitation expires, in cluster time. */
  readonly expiresMs: number;
};

/** The part of the status that only the server for clients knows. */
export type ClientsStatus = Pick<
  NodeStatus,
  | "connections"
  | "openFilesMax"
  | "certificate"
  | "reads"
  | "writes"
  | "pools"
  | "hosts"
  | "isCaRotating"
  | "fullPrefixes"
  | "endingCredentials"
>;

export type NodeMetrics = {
  readonly status: NodeStatus;
  /** Time of the start, by the clock of the machine. */
  readonly startedAtMs: number;
  /** How often the clock of the machine has been set since the start. */
  readonly clockTimesSet: number;
  /** How often the node's data has differed from the majority's since the start. */
  readonly timesDiverged: number;
  readonly members: {
    readonly listed: readonly ListedMember[];
    readonly events: ReadonlyMap<MemberEvent["kind"], number>;
  };
  readonly raft: {
    readonly leaderChanges: number;
    /** The number of elections that this node has started. */
    readonly elections: number;
    /** Messages ignored because they were stale, misdirected or malformed. */
    readonly ignored: number;
    /** How often this node, as leader, has confirmed for reads that it still leads. */
    readonly readRounds: number;
    /** On the leader: Raft's match index of each follower. */
    readonly matched: ReadonlyMap<NodeId, number>;
    /** The number of entries in each AppendEntries message that is not empty. */
    readonly appendEntries: HistogramSnapshot;
  };
  readonly wal: WalStatus & {
    readonly syncMs: HistogramSnapshot;
    readonly frameEntries: HistogramSnapshot;
  };
  readonly writes: {
    readonly pending: number;
    /** Commands that this node has appended to its log as leader. */
    readonly proposals: number;
    /** Number of commands in each frame forwarded to a leader. */
    readonly forwardCommands: HistogramSnapshot;
  };
  readonly reads: {
    readonly pending: number;
    /** Number of reads in each released batch. */
    readonly batchReads: HistogramSnapshot;
  };
  readonly links: Links["counters"] & { readonly up: ReadonlyMap<NodeId, boolean> };
  readonly snapshots: SnapshotMetrics;
  readonly loopDelayMs: HistogramSnapshot;
  readonly values: ValueMetrics;
  /**
   * Bytes in memory, by use. `items` excludes values, and `unused` is free space between items.
   * `views` is old items kept for snapshots, backups and reads of earlier revisions. `unwritten`
   * is data that has yet to reach the value files.
   */
  readonly memory: Readonly<
    Record<"items" | "unused" | "history" | "views" | "log" | "cache" | "unwritten", number>
  >;
  readonly process: ProcessUsage;
};

export type ValueMetrics = {
  /** The size of the files that only the history needs. */
  readonly historyFileBytes: number;
  /** Counts since the start. */
  readonly cachedReads: number;
  readonly fileReads: number;
  readonly cleanedFiles: number;
  readonly repaired: number;
};

export type SnapshotMetrics = {
  /** Duration of each snapshot that was taken. */
  readonly durationMs: HistogramSnapshot;
  readonly failed: number;
  /** Size of the last snapshot. Undefined before the first. */
  readonly lastBytes: number | undefined;
  /** Snapshots received from the leader. */
  readonly received: number;
};

export type ClusterStatus = {
  readonly cluster: string;
  readonly answeredBy: NodeId;
  readonly members: readonly Omit<MemberView, "lag">[];
};
