/**
 * The messages between nodes. `from` and `to` of Raft messages are not sent: the receiver takes
 * them from the link, whose peer was identified in the handshake.
 */

import type {
  Index,
  LogHistorySummary,
  Message,
  NodeId,
  Position,
  SnapshotRef,
  Term,
} from "../raft/mod.ts";

/** Commands that a follower received from clients and forwards to the leader. */
export type ForwardedCommands = {
  readonly kind: "forward";
  /** An id that the sender chooses and the reply repeats. */
  readonly id: number;
  /** How much longer the sender waits for the reply. */
  readonly deadlineMs: number;
  readonly commands: readonly Uint8Array[];
};

/**
 * One encoded reply per command of the {@link ForwardedCommands} with this `id`, in the same order.
 */
export type ForwardReply = {
  readonly kind: "forwardReply";
  readonly id: number;
  readonly replies: readonly Uint8Array[];
};

/** A piece of a snapshot file. */
export type SnapshotChunk = {
  readonly kind: "snapshotChunk";
  readonly term: Term;
  readonly snapshot: SnapshotRef;
  /** The size of the whole file. */
  readonly sizeBytes: number;
  readonly offset: number;
  readonly bytes: Uint8Array;
  /** A number that tells this transfer from others by the same sender. */
  readonly attempt: number;
};

export type SnapshotAck = {
  readonly kind: "snapshotAck";
  readonly term: Term;
  readonly position: Position;
  /** The receiver has all bytes before this offset, so the sender continues here. */
  readonly offset: number;
  readonly attempt: number;
  readonly done: boolean;
  /** Why the receiver refuses the snapshot. */
  readonly refused?: string;
};

export type StatusRequest = { readonly kind: "statusRequest"; readonly id: number };
/** The answer to a {@link StatusRequest}. `status` is JSON text. */
export type StatusReply = {
  readonly kind: "statusReply";
  readonly id: number;
  readonly status: Uint8Array;
};

/** A hash of the sender's state after the entry at `index`. */
export type StateDigest = { readonly index: Index; readonly digest: string };

/** Asks the leader for a snapshot of at least this index. */
export type LeaderSnapshotRequest = { readonly kind: "stateRequest"; readonly index: Index };

/** Asks for a value whose copy on the sender's disk is damaged. */
export type ValueRequest = {
  readonly kind: "valueRequest";
  readonly id: number;
  readonly key: Uint8Array;
  /** The revision that wrote the value, and one at which the key is known to have had it. */
  readonly revision: Index;
  readonly asOf: Index;
};

export type ValueReply = {
  readonly kind: "valueReply";
  readonly id: number;
  /** The last entry that the sender has applied. */
  readonly applied: Index;
  /** Null if the sender does not have the value. */
  readonly value: Uint8Array | null;
};

/** Tells the leader that the sender's disk is full, or how little room it has, or that neither holds. */
export type DiskReport = {
  readonly kind: "diskReport";
  readonly diskFull: boolean;
  /** With a full disk, the sender applies entries beyond the end of its log. */
  readonly applied: Index;
  readonly lastIndex: Index;
  readonly roomBytes?: number;
};

/** The public keys of each founding member, in hexadecimal, as the sender's key files list them. */
export type KeyReport = {
  readonly kind: "keyReport";
  readonly keys: Readonly<Record<NodeId, readonly string[]>>;
};

/** An administrator's request for the receiver, or its answer. Only the service interprets them. */
export type Relayed = {
  readonly kind: "relayed";
  readonly id: string;
  readonly request?: unknown;
  readonly answer?: unknown;
};

/** The sender's `cluster.leader_priority`, unless that has its default. */
export type PriorityReport = { readonly kind: "priority"; readonly priority: number };

/** A request for a part of the history, or its answer (`node/history/exchange.ts`). */
type HistoryPart = { readonly kind: "historyPart"; readonly bytes: Uint8Array };

/** The messages without a kind of frame of their own; see `notices.ts`. */
export type Notice = DiskReport | KeyReport | Relayed | PriorityReport | HistoryPart;

export type PeerMessage = FramedMessage | Notice;

export type FramedMessage =
  | { readonly kind: "raft"; readonly message: Message }
  | ForwardedCommands
  | ForwardReply
  | SnapshotChunk
  | SnapshotAck
  | StatusRequest
  | StatusReply
  | { readonly kind: "digest" } & StateDigest
  | LeaderSnapshotRequest
  | ValueRequest
  | ValueReply
  /** A summary of the sender's log, to detect diverged logs. */
  | { readonly kind: "history"; readonly history: LogHistorySummary };

/** The sender and the receiver of the messages on a link. */
export type LinkSenderAndReceiver = { readonly from: NodeId; readonly to: NodeId };
