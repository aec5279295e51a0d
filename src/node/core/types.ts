/**
 * What the node offers to the layers above: writes, linearizable reads, the replicated state, and
 * the status of node and cluster.
 */

import type {
  ChangeNotifier,
  HistogramSnapshot,
  MemoryBudget,
  NodeLocation,
  ProcessUsage,
  PublicKeyBytes,
  Result,
  Secret,
} from "../../base/mod.ts";
import type { Command, KvState, Outcome } from "../../state/kv/mod.ts";
import type { KeysByNode, LinkKeyStatus, Links } from "../../consensus/peers/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";
import type { WalStatus } from "../../storage/mod.ts";
import type {
  ListedMember,
  MemberEvent,
  MemberList,
  MemberView,
  NodeStatus,
  Removal,
} from "../../model/wire/mod.ts";

/** A backup in progress: a snapshot of the state, produced as a stream of bytes. */
export type Backup = {
  readonly cluster: string;
  /** The id used in handshakes, in hexadecimal. Clusters of the same name may share it. */
  readonly clusterId: string;
  /** The unique id of the cluster. Until the bootstrap has set one, `clusterId` stands in. */
  readonly origin: string;
  /** The id that stands for the cluster in the backup's file name. Absent: `origin` is used. */
  readonly backupId?: string;
  /** Set if the cluster encrypts its backups, which is left to the receiver of these bytes. */
  readonly needsEncryption?: true;
  /** The revision of the last write that the backup contains. */
  readonly revision: number;
  /**
   * The bytes of the backup file, in chunks that are made on demand. A chunk is valid only until
   * the next call of `next()`. That call rejects with UnreadableError if a stored value is lost.
   */
  readonly frames: AsyncIterator<Uint8Array, void>;
  /** Throttles the backup in favour of client requests. Await it before each chunk of `frames`. */
  pause(): Promise<void>;
  /** Ends the backup. Must be called: an open backup keeps value files from being deleted. */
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
  /** The command exceeds a limit on log entries, and was not sent to any other node. */
  | "parameterInvalid"
  /** A queue is full. */
  | "overloaded"
  /** There was no answer before the deadline. */
  | "timeout"
  /** Leadership changed while the command was being replicated. */
  | "leaderChanged"
  /** The leader's disk is full, or too few voters have disk space to form a majority. */
  | "diskFull"
  /** The data of this node has diverged from that of the majority. */
  | "dataWrong"
  /** This node is new, and does not have the data yet. */
  | "joining"
  /** This node is shutting down, or is being taken out of service. */
  | "stopping";

export interface Replica {
  readonly id: NodeId;
  /** Whether this node joined by invitation, rather than founding the cluster. */
  readonly hasJoined: boolean;
  /** The unique id of the cluster. Null while the cluster is being founded. */
  readonly origin: string | null;
  /**
   * Whether the process has just resumed from a freeze, such as SIGSTOP. Requests that arrive now
   * may have waited in their sockets for a long time.
   */
  readonly hasHung: boolean;
  readonly budget: MemoryBudget;
  /**
   * Replicates and applies a command, and returns its outcome. Never rejects. `deadlineAt` is
   * compared with `Clock.now()`.
   *
   * The caller must not modify the bytes in `command` until the promise settles, because a long
   * command is copied asynchronously. A put with `valueRoomBytes` may be encoded in place, in the
   * buffer of its value. That buffer must never be modified again.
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
  /** This node's estimate of cluster time, the shared clock that expires items and leases. */
  readonly clusterTimeMs: number;
  /**
   * Sets cluster time (the clock for expiry) to match the voters' wall clocks, and returns the
   * adjustment in milliseconds. A string error tells the operator why that is not possible now. A
   * `Failure` means that writing the adjustment failed.
   *
   * The caller must ensure that the state is up to date.
   */
  correctTime(deadlineAt: number): Promise<Result<number, string | Failure>>;
  /** The highest format level that each member supports, or null for an unreachable member. */
  levels(): ReadonlyMap<NodeId, number | null>;
  /** Raises the format level of the cluster. All members must support the new level. */
  raiseLevel(level: number, deadlineAt: number): Promise<Result<Outcome, Failure>>;
  /** Why clients should use another node, or null. It covers `inability` and `departure`. */
  readonly outage: Failure | null;
  /** Why this node refuses all reads and writes. Null if it still executes them. */
  readonly inability: Failure | null;
  /** Why this node sends clients away although it can still read and write, or null. */
  readonly departure: Departure | null;
  /** Notifies its listeners when an outage begins, ends, or changes its kind. */
  readonly outages: ChangeNotifier;
  /**
   * Prepares this node for being stopped: sends clients away, then transfers leadership. Returns
   * the other voters that have all data. If the cluster cannot do without this node, the node stays
   * in service, and the error says why.
   */
  drain(deadlineAt: number): Promise<Result<readonly NodeId[], string>>;
  /** Transfers leadership to the voter `to`. Returns whether `to` leads by the deadline. */
  transferLeadership(to: NodeId, deadlineAt: number): Promise<boolean>;
  /** Undoes `drain`, so that this node serves clients again. */
  endDrain(): Promise<void>;
  /** Sends `request` as JSON to the service of another member, and returns the answer. */
  relay(to: NodeId, request: object, deadlineAt: number): Promise<Result<unknown, RelayFailure>>;
  /**
   * Begins a backup of the state. Fails if the node has stopped, has lost a value, or has a state
   * that does not match its log, as can happen on a full disk.
   */
  backup(): Result<Backup, Failure>;
  /** Notifies its listeners once per turn in which entries were applied. */
  readonly advances: ChangeNotifier;
  /**
   * Sets the peers' public keys from the key files. They matter only if links are authenticated.
   */
  authorise(authorised: KeysByNode): void;
  /**
   * Whether `key` would still authenticate `member` if no key file listed it. For example, a member
   * that joined by invitation is trusted through the member registry alone.
   */
  keepsTrusting(member: NodeId, key: PublicKeyBytes): boolean;
  /** Puts a new key of this node into the member registry. Resolves when the key may be used. */
  announceKey(key: PublicKeyBytes): Promise<void>;
  /** Reconnects the outgoing links using this node's new key, without losing messages. */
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
  /** Like `status`, but first tests the disk. The test can take about `limits.diskStallMs`. */
  checkedStatus(): Promise<NodeStatus>;
  /** The counters and measurements of this node since its start. */
  metrics(): NodeMetrics;
  /**
   * The status of all members, requested over the links. Without an answer in time, a member counts
   * as unreachable.
   */
  clusterStatus(): Promise<ClusterStatus>;
  /** How far each member has applied the log. `applied` is undefined if it does not answer in time. */
  appliedByMembers(): Promise<readonly { id: string; applied: number | undefined }[]>;
}

export type MemberChangeOptions = {
  readonly deadlineAt: number;
  /**
   * The last revision that the caller knew. The operation does not touch members or invitations
   * that were created after it.
   */
  readonly asOf: number;
  /**
   * The name of the record for the caller's token or certificate. Revoking that credential cancels
   * the invitations made with it.
   */
  readonly author: string | null;
};

export interface MemberOperations {
  invite(name: NodeId, options: MemberChangeOptions): MemberOperationResult<NewInvitation>;
  /**
   * Makes one shared invitation with which `count` nodes can join, under names of their choice. Any
   * earlier shared invitation becomes invalid.
   */
  inviteSeveral(count: number, options: MemberChangeOptions): MemberOperationResult<NewInvitation>;
  /** Cancels the shared invitation that `inviteSeveral` made, if there is one. */
  withdraw(options: MemberChangeOptions): MemberOperationResult<void>;
  /** Removes a member, or withdraws the invitation for this name. */
  remove(name: NodeId, options: MemberChangeOptions): MemberOperationResult<Removal>;
  /** Removes a member that is down, and invites a node with the same name. */
  replace(
    name: NodeId,
    options: MemberChangeOptions,
  ): MemberOperationResult<NewInvitation & Removal>;
  /**
   * Invites a node called `name`. An existing member of that name is removed if it is unreachable,
   * even if it has only just joined. If that member is up, the call fails.
   */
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
    | "recordsFull";
  /** Set if a new node was refused because of its name or address. It may retry with another. */
  readonly conflict?: "name" | "address";
};

export type NewInvitation = {
  readonly name: NodeId;
  readonly invitation: Secret;
  /** When the invitation expires, in cluster time. */
  readonly expiresMs: number;
};

/** The fields of a node's status that the client-facing API server fills in. */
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
  | "upgradeRule"
  | "isPolicyOpen"
>;

export type NodeMetrics = {
  readonly status: NodeStatus;
  /** When this node started, by the machine's wall clock. */
  readonly startedAtMs: number;
  /** How often the machine's wall clock has jumped since this node started. */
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
    /** The number of ReadIndex rounds in which this node has confirmed its leadership. */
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
    /** The sizes of the completed read batches. A batch shares one ReadIndex request. */
    readonly batchReads: HistogramSnapshot;
  };
  readonly links: Links["counters"] & { readonly up: ReadonlyMap<NodeId, boolean> };
  readonly snapshots: SnapshotMetrics;
  readonly loopDelayMs: HistogramSnapshot;
  readonly values: ValueMetrics;
  /**
   * Bytes in memory, by use. `items` excludes values, and `unused` is free space between items.
   * `tables` is their metadata and indexes. `requests` is idempotency keys, leases and records.
   * `views` is old items kept for snapshots and backups.
   * `unwritten` is data that has yet to reach the value files.
   */
  readonly memory: Readonly<
    Record<
      | "items"
      | "unused"
      | "tables"
      | "requests"
      | "history"
      | "views"
      | "log"
      | "cache"
      | "unwritten",
      number
    >
  >;
  readonly process: ProcessUsage;
};

export type ValueMetrics = {
  /** The size of the value files that are kept only for the history of changes. */
  readonly historyFileBytes: number;
  /** This counter and the next three are totals since the node started. */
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
