/** The data types of Raft, which `storage` and `peers` use too. */

/** The identity of a node in `keva.toml`. */
export type NodeId = string;

/** Raft's counter of elections. It is 0 before the first. */
export type Term = number;

/** The number of a log entry, from 1 on. Index 0 is the position before the first entry. */
export type Index = number;

/** Identifies a log entry. Two logs that both have it are equal up to it (Raft paper, §5.3). */
export type Position = { readonly index: Index; readonly term: Term };

export const LOG_START: Position = { index: 0, term: 0 };

/**
 * - `noop`: a new leader appends it to commit the entries of earlier terms. From format level 4 on,
 *   its payload is a unique id of the term.
 * - `command`: a change of the state machine, which this folder does not decode.
 * - `membership`: an encoded {@link Membership}, in force as soon as it is appended.
 */
export type EntryKind = "noop" | "command" | "membership";

export type Entry = {
  readonly index: Index;
  readonly term: Term;
  readonly kind: EntryKind;
  readonly payload: Uint8Array;
};

/**
 * A node together with its data directory. A node that comes back with an emptied disk has lost its
 * votes and acknowledgements, so it does not count as the same member. `directory` is the id of the
 * data directory in hex. It is empty until the cluster has recorded that id.
 */
export type Member = { readonly id: NodeId; readonly directory: string };

export type Membership = {
  /** The members that elect leaders, and of which a majority commits entries. */
  readonly voters: readonly Member[];
  /** The members that receive the log, but do not count in elections and commits. */
  readonly learners: readonly Member[];
};

/** What a node must remember after a restart. `commit` only makes recovery faster. */
export type HardState = {
  readonly term: Term;
  readonly vote: NodeId | null;
  readonly commit: Index;
};

/** The position of the no-op with which a leader began its term, and the unique id in it (hex). */
export type TermStart = Position & { readonly id: string };

/** Identifies a snapshot: the last entry that it contains, and the membership at that entry. */
export type SnapshotRef = {
  readonly position: Position;
  readonly membership: Membership;
  /** The ids of the latest terms up to `position`, oldest first. Absent if there are none. */
  readonly termStarts?: readonly TermStart[];
};

/** What a node tells others about its log, so that they can compare it with theirs. */
export type LogHistorySummary = {
  readonly from: Member;
  /** The unique id of the sender's cluster; empty while the cluster is being founded. */
  readonly origin: string;
  readonly term: Term;
  readonly commit: Index;
  readonly termStarts: readonly TermStart[];
  readonly voters: readonly Member[];
  /** The index of the entry with which a member last joined or left; 0 if none has. */
  readonly membersChangedAt: Index;
};

/** Identifies a write to the log. Each write has a higher id than the one before. */
export type WriteId = number;

/**
 * What one turn changes in the log on disk, in this order:
 *
 * 1. `hard`: the hard state.
 * 2. `truncateFrom`: remove the entries from this index on.
 * 3. `snapshot`: the log now starts after this snapshot.
 * 4. `entries`: append these.
 *
 * The messages in `thenSend` confirm some of this to other nodes, so they must not be sent before
 * everything is durable.
 */
export type LogWrite = {
  readonly id: WriteId;
  readonly hard?: HardState;
  readonly truncateFrom?: Index;
  readonly snapshot?: SnapshotRef;
  readonly entries: readonly Entry[];
  readonly thenSend: readonly Message[];
};

/**
 * The state that storage read at the start. `entries` follow `snapshot`, whose position is
 * `LOG_START` on a new node.
 */
export type RecoveredLog = {
  readonly hard: HardState;
  readonly snapshot: SnapshotRef;
  /**
   * The entries that were loaded into memory. Those in `evicted` stay on disk, but are included
   * here too if they are memberships or the starting node has asked for them.
   */
  readonly entries: readonly Entry[];
  readonly evicted?: EvictedEntries;
};

/** Describes the committed entries after the snapshot whose payloads recovery left on disk. */
export type EvictedEntries = {
  readonly terms: readonly Term[];
  /** The length of each payload. */
  readonly lengths: readonly number[];
};

/** Why entries are read back from disk. Entries to `apply` are read in the order of the log. */
export type ReadPurpose = "apply" | "send";

type Envelope = { readonly from: NodeId; readonly to: NodeId; readonly term: Term };

/**
 * Raft's RequestVote. In a pre-vote (`pre`) and its granted reply, `term` is not the sender's term
 * but that of the election that would follow.
 */
export type VoteRequest = Envelope & {
  readonly kind: "voteRequest";
  readonly pre: boolean;
  /** Whether the leader asked for this election, so that voters answer although it is alive. */
  readonly transfer: boolean;
  readonly last: Position;
};
export type VoteReply = Envelope & {
  readonly kind: "voteReply";
  readonly pre: boolean;
  readonly granted: boolean;
};
export type Append = Envelope & {
  readonly kind: "append";
  readonly previous: Position;
  readonly commit: Index;
  readonly entries: readonly Entry[];
};
/** The follower's durable log equals the leader's up to `matched`. */
export type Accepted = Envelope & { readonly kind: "accepted"; readonly matched: Index };
/**
 * The follower's log does not contain the leader's entry at `previous`. `hint` is the last position
 * at which the logs may agree. The leader continues from there.
 */
export type Rejected = Envelope & {
  readonly kind: "rejected";
  readonly previous: Index;
  readonly hint: Position;
};
/** A leader's heartbeat. The response repeats `round`, which tells which reads it confirms. */
export type Heartbeat = Envelope & {
  readonly kind: "heartbeat";
  readonly commit: Index;
  readonly round: number;
};
export type HeartbeatResponse = Envelope & {
  readonly kind: "heartbeatResponse";
  readonly round: number;
};
/** A follower asks for a read index. `attempt` is unique, also after a restart. */
export type ReadRequest = Envelope & { readonly kind: "readRequest"; readonly attempt: number };
export type ReadReply = Envelope & {
  readonly kind: "readReply";
  readonly attempt: number;
  readonly index: Index;
};
/**
 * The leader no longer has the entries that the follower needs, so it sends a snapshot. The
 * transport delivers this message when the snapshot file is complete, verified and durable.
 */
export type InstallSnapshotMessage = Envelope & {
  readonly kind: "install";
  readonly snapshot: SnapshotRef;
};
/** The leader tells the follower to start an election immediately (Raft thesis §3.10). */
export type TimeoutNow = Envelope & { readonly kind: "timeoutNow" };

export type Message =
  | VoteRequest
  | VoteReply
  | Append
  | Accepted
  | Rejected
  | Heartbeat
  | HeartbeatResponse
  | ReadRequest
  | ReadReply
  | InstallSnapshotMessage
  | TimeoutNow;

export type Role = "follower" | "candidate" | "leader";
