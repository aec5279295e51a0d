/**
 * The replica.
 *
 * Duty: the loop that connects Raft, storage, peers and the state machine: writes, reads,
 * forwarding, snapshots, and the status of the node. node.ts is what the service sees; parts.ts
 * connects the parts, loop.ts runs them, and inbox.ts passes events to them.
 * Invariants: N1 to N11, documented next to the state that they protect. Every request gets exactly
 * one answer, and a failed write says whether it may have happened.
 */

export { loadSnapshot, type SnapshotLoadOptions } from "./core/load_snapshot.ts";
export {
  clusterId,
  type MemorySettings,
  type NodeMember,
  type Ports,
  type Seed,
} from "./core/options.ts";
export { findVersion, valueWrittenBy } from "./maintenance/repair.ts";
export { nameTakenText } from "./members/admission.ts";
export { budgetOf } from "./core/options.ts";
export { capacityOf, ownQuota } from "./members/own_quota.ts";
export { decodePeerBootRecords } from "./members/peer_starts.ts";
export { backupIdOf } from "./backups/backup_id.ts";
export { answerProbes } from "./members/probe.ts";
export { resolveSeed, SEED_WARNING, seedText } from "./members/seeds.ts";
export {
  bootstrapMembership,
  latestMembership,
  type StartError,
  startNode,
} from "./startup/start.ts";
export type { Node } from "./node.ts";
export type * from "./core/types.ts";
export { backupPadding } from "../storage/mod.ts";
