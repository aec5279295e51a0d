/**
 * Layer 3: the replica.
 *
 * Duty: the loop that connects Raft, storage, peers and the state machine: writes, reads,
 * forwarding, snapshots, and the status of the node. node.ts is what the service sees; parts.ts
 * connects the parts, loop.ts runs them, and inbox.ts passes events to them.
 * Invariants: N1 to N11, documented next to the state that they protect. Every request gets exactly
 * one answer, and a failed write says whether it may have happened.
 * May import: base, raft, kv, storage, peers, backup, members; wire types.
 */

export { findOwnAddress, joinCluster, type JoinError } from "./startup/join.ts";
export type { MemorySettings, NodeMember, Ports } from "./core/options.ts";
export { openRecovery, type RecoveredState, type Recovery } from "./startup/recover.ts";
export { type RestoredNode, restoreNode, type RestoreOptions } from "./startup/restore.ts";
export { type StartError, startNode } from "./startup/start.ts";
export type { Node } from "./node.ts";
export type * from "./core/types.ts";
export { backupPadding } from "../storage/mod.ts";
