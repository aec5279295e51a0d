/**
 * The messages between nodes. `from` and `to` of Raft messages are not sent: the receiver takes
 * them from the link, whose peer was identified in the handshake.
 */

import type { History, Index, Message, NodeId, Position, SnapshotRef, Term } from "../raft/mod.ts";

/** Commands that a follower received from clients and forwards to the leader. */
export type Forward = {
  readonly kind: "forward";
  /** Chosen by the sender and repeated in the reply. */
  readonly id: number;
  /** How much longer the sender waits for the reply. */
  readonly deadlineMs: number;
  readonly commands: readonly Uint8Array[];
};

/** One reply per command of the Forward with this `id`, in the same order. Not decoded here. */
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
  /** Distinguishes transfers by the same sender. */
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
/** `status` is JSON text. */
export type StatusReply = {
  readonly kind: "statusReply";
  readonly id: number;
  readonly status: Uint8Array;
};

/** The digest of the sender's state after the entry at `index`. Only for nodes of level 2. */
export type StateDigest = { readonly index: Index; readonly digest: string };

/** Asks the leader for a snapshot of at least this index. Only for nodes of level 2. */
export type StateRequest = { readonly kind: "stateRequest"; readonly index: Index };

export type PeerMessage =
  | { readonly kind: "raft"; readonly message: Message }
  | Forward
  | ForwardReply
  | SnapshotChunk
  | SnapshotAck
  | StatusRequest
  | StatusReply
  | { readonly kind: "digest" } & StateDigest
  | StateRequest
  /** This is sent only to nodes of level 4. */
  | { readonly kind: "history"; readonly history: History };

/** The sender and the receiver of the messages on a link. */
export type LinkEnds = { readonly from: NodeId; readonly to: NodeId };
