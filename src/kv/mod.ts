/**
 * Layer 1: the replicated state machine.
 *
 * Duty: apply commands to an ordered map of items, and to records (the cluster's own data, such as
 * tokens). Items can expire, alone or with a lease, and requests with an idempotency key are
 * applied once. The folder also writes and loads snapshots, and keeps the history of changes for
 * watches and for reads of earlier revisions. Invariants: pure and deterministic; numbered S1… in
 * the files that maintain them. May import: base.
 */

export { actionBytes, forEachStep } from "./commands/action_codec.ts";
export {
  commandBytes,
  decodeCommand,
  decodeOutcome,
  encodeCommand,
  encodeLongCommand,
  outcomeBytesMax,
  stampCommand,
  type StampedCommand,
  writeOutcome,
} from "./commands/command.ts";
export { describeCommand } from "./commands/describe.ts";
export type { Change, Cursor, EntryBatch, EntryQuery } from "./history/history.ts";
export type { SnapshotData } from "./snapshot_data.ts";
export {
  checkSnapshotData,
  loadSnapshotData,
  SnapshotDataCopy,
  SnapshotLoader,
} from "./snapshot/loader.ts";
export { type SnapshotDataHead, SnapshotDataWriter } from "./snapshot/writer.ts";
export { KvState } from "./store.ts";
export { ACTIONS_LEVEL, checkCommand, levelSetBy, raiseLevelCommand } from "./level.ts";
export { leaseOf } from "./items/leases.ts";
export type { RevisionView } from "./history/revision_view.ts";
export {
  comparedBytes,
  isWithinBounds,
  numericFieldOf,
  rangeOfKeys,
  satisfiesCheck,
  sortItems,
  withoutValue,
} from "./commands/query.ts";
export { QUOTA_LEVEL, setQuotasCommand } from "./quota.ts";
export { RecordTable, SettingRecord, type Stored } from "./record_table.ts";
export {
  correctTimeCommand,
  recordTimeJumpCommand,
  TIME_LEVEL,
  type TimeJump,
  undoableJumpsMs,
} from "./time_setting.ts";
export type * from "./types.ts";
export type { View } from "./items/views.ts";
