/**
 * The messages between nodes. `from` and `to` of Raft messages are not sent: the receiver takes
 * them from the link, whose peer was identified in the handshake.
 */

import type { HealthReport } from "../../model/mod.ts";
import type { BackupStatus } from "../../model/wire/mod.ts";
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
/** The JSON text that operators see. Nodes only pass it on, and decide by a {@link PeerReport}. */
export type StatusReply = {
  readonly kind: "statusReply";
  readonly id: number;
  readonly status: Uint8Array;
};

type ReportRequest = { readonly kind: "reportRequest"; readonly id: number };
type ReportReply = { readonly kind: "report"; readonly id: number; readonly report: PeerReport };

/** All that a node tells the others about itself, and on which they act. */
export type PeerReport = HealthReport & ClockReport & {
  readonly id: NodeId;
  readonly commit: Index;
  readonly applied: Index;
  /** The time since the last disk sync. Absent if the disk is full. */
  readonly syncedAgoMs?: number;
  /** The process was told to end, so a drain of another node must not count on this one. */
  readonly isStopping?: boolean;
  /** The revision of the member list on the node's disk. Absent if it has stored none. */
  readonly bookRevision?: number;
  /** The node is being removed, and has answered its last request. */
  readonly hasLeft?: boolean;
  readonly leaderPriority?: number;
  /** How much the node can hold now, which it may not have announced. */
  readonly quota?: { readonly bytes: number; readonly keyBytes?: number };
  readonly damage?: { readonly unrepaired: number };
  readonly history?: { readonly oldestRevision: Index; readonly isFetching?: true };
  /** Absent on a node without scheduled backups. */
  readonly backup?: BackupReport;
};

export type ClockReport = {
  readonly wallTimeMs: number;
  /** Absent until the node knows the cluster time. */
  readonly clusterTimeMs?: number;
  /** The total by which `clusterTimeMs` was adjusted to match the machines' clocks. Absent: 0. */
  readonly timeCorrectionMs?: number;
  /** How `clusterTimeMs` has jumped at a restart of all nodes, until the log records that. */
  readonly unrecordedTimeJump?: {
    readonly revision: Index;
    readonly fromMs: number;
    readonly toMs: number;
  };
};

export type BackupReport =
  & Pick<
    BackupStatus,
    "location" | "accessProblem" | "keysId" | "isFullOnly" | "last" | "job" | "continuous"
  >
  & {
    /** Set until the node's first attempt to list the backup location has ended. */
    readonly isUnchecked?: true;
    /** From the leader: the backup that is due, and the node that is to make it. */
    readonly task?: { readonly id: string; readonly by: NodeId };
    /** From the leader: the path of the last backup, if it wants to know who else finds that. */
    readonly unseen?: string;
    /** Whether the node finds the leader's `unseen`, if one of the two has made that backup. */
    readonly sought?: { readonly path: string; readonly isThere: boolean };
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

/** The messages that are sent as JSON; see `notices.ts`. */
export type Notice =
  | ReportRequest
  | ReportReply
  | DiskReport
  | KeyReport
  | Relayed
  | PriorityReport;

export type PeerMessage = BinaryMessage | Notice;

export type FramedMessage = BinaryMessage | { readonly kind: "notice"; readonly json: Uint8Array };

type BinaryMessage =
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
  | HistoryPart
  /** A summary of the sender's log, to detect diverged logs. */
  | { readonly kind: "history"; readonly history: LogHistorySummary };

/** The answer to a greeting that is not welcome. `reason` is for people. */
export type Refusal = { readonly code: RefusalCode; readonly reason: string };

/** On the wire, a code is its position in this list. */
export const REFUSAL_CODES = [
  "other",
  /** The member registry has another data directory for the refused node. */
  "otherDirectory",
  /** The refused node runs on a copy of the data directory of a running node. */
  "duplicateProcess",
  /** Another copy of the refused node's data directory has run since this one was made. */
  "oldCopy",
  /** The two nodes have the same name. */
  "sameName",
] as const;

export type RefusalCode = typeof REFUSAL_CODES[number];

/** The sender and the receiver of the messages on a link. */
export type LinkSenderAndReceiver = { readonly from: NodeId; readonly to: NodeId };
