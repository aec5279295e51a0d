/**
 * The replicated state machine.
 *
 * Duty: apply commands to an ordered map of items, and to records (the cluster's own data, such as
 * tokens). Items can expire, alone or with a lease, and requests with an idempotency key are
 * applied once. The folder also writes and loads snapshots, and keeps the history of changes for
 * watches and for reads of earlier revisions. Keys are in memory; values and history are in the files
 * of `values`. Invariants: outcomes and digest are deterministic; numbered S1… in the files that
 * maintain them.
 */

export { actionBytes, forEachStep } from "./commands/action_codec.ts";
export {
  commandBytes,
  decodeCommand,
  decodeOutcome,
  encodeCommand,
  encodeLongCommand,
  isEncodedTransaction,
  outcomeBytesMax,
  setCommandTimestamp,
  type TimestampedCommand,
  writeOutcome,
} from "./commands/command.ts";
export {
  actionKindOf,
  isBlindWrite,
  isWrite,
  keysReadBy,
  leasesNamedBy,
  recordsChangedBy,
  visitFootprint,
  writingStepsOf,
} from "./commands/footprint.ts";
export { mapPuts, withKeptType } from "./commands/put_types.ts";
export { PREFIX_QUOTAS, prefixQuotaName, type PrefixUsage } from "./prefix_quotas.ts";
export {
  candidateValues,
  deletesAtLeast,
  type ValueUse,
  valueUseOf,
  writesValues,
} from "./commands/written_values.ts";
export { describeCommand } from "./commands/describe.ts";
export type { NeededValues } from "./commands/needed_values.ts";
export { type HistorySource, historySource } from "./history/backfill.ts";
export { readPlace, writePlace } from "./items/item_codec.ts";
export { ChangeBlock, type Cursor, endOf, type StoredChange } from "./history/change_block.ts";
export type { FoundBlock } from "./history/history.ts";
export {
  misdatingStep,
  repeatingStep,
  revisionAtTime,
  type WantedTime,
} from "./history/revision_at_time.ts";
export {
  type ChangeSearch,
  effectOfJob,
  hasLapsed,
  type JobEffect,
  lastRevisionOfItem,
  searchChanges,
} from "./history/search.ts";
export type {
  Change,
  ChangeBatch,
  LogEntryChangesBatch,
  LogEntryChangesQuery,
  LongEntry,
} from "./history/change_reader.ts";
export {
  type Job,
  jobText,
  joinAuthor,
  NO_JOB,
  parseJob,
  SEVERAL_JOBS,
  splitAuthor,
} from "./history/jobs.ts";
export { ERASURE } from "./erasure.ts";
export { checkFile, checkHistory, checkWritten, cleanFile } from "./file_reading.ts";
export { withValue } from "./items/items.ts";
export { imageBlocks, imageBlockSizes } from "./snapshot/image.ts";
export {
  describeUnreadable,
  LOST_VALUE_ADVICE,
  type Unreadable,
  UnreadableError,
} from "../values/mod.ts";
export type { SnapshotData } from "./snapshot_data.ts";
export {
  checkSnapshotData,
  loadSnapshotData,
  type RecordChanges,
  SnapshotDataCopy,
  SnapshotLoader,
} from "./snapshot/loader.ts";
export type { ItemVisitor } from "./snapshot/summary.ts";
export { type SnapshotDataHead, SnapshotDataWriter } from "./snapshot/writer.ts";
export { FormerHistory } from "./history/former.ts";
export { KvState } from "./store.ts";
export {
  checkCommandSupported,
  formatLevelRevision,
  formatLevelSetByCommand,
  raiseLevelCommand,
  storedFormatLevel,
} from "./level.ts";
export { leaseIdOfLifetime } from "./items/leases.ts";
export type { ChangedKey, KeyPast, RevisionView } from "./history/revision_view.ts";
export { finish, finishPaced, type Steps } from "./history/steps.ts";
export {
  itemVersionOrRevision,
  matchesRevisionFilters,
  rangeOfKeys,
  satisfiesCheck,
  sortItems,
  valueBytesToCompare,
} from "./commands/query.ts";
export { type Quota, setQuotasCommand } from "./quota.ts";
export { RecordTable, SettingRecord, type WithRevision } from "./record_table.ts";
export {
  correctTimeCommand,
  recentClockJumpsTotalMs,
  recordTimeJumpCommand,
  storedTimeCorrectionState,
} from "./time_setting.ts";
export type * from "./types.ts";
export { loadIncrement } from "./snapshot/increment.ts";
