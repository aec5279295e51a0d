/**
 * The data directory of one node.
 *
 * Duty: the segmented write-ahead log and its recovery, snapshot files, identity and lock of a data
 * directory. `FORMAT.md` specifies every byte.
 * - `format/`: frames, records, errors, and the table that decides what damage means.
 * - `files/`: the files beside the log, such as the identity and the markers.
 * - `wal/`, `snapshots/`: writing and reading the log and the snapshot files.
 * - `repair/`: the check of every segment at a start (`recovery.ts`), the search for damage while a
 *   node runs (`scrub.ts`), and reading what is left of a damaged directory (`salvage.ts`).
 * - `directory/`: creating, opening and locking a whole data directory.
 *
 * Invariants:
 * - W1 a write is reported as stored only after a sync that began after its last byte was written.
 * - W2 frame n+1 is written only after frame n is durable.
 * - W3 nothing is written after a failed sync, or a failed write other than "full".
 * - W4 segments can be deleted from the start of the log up to the snapshot reference: each segment
 *   begins with the hard state, snapshot reference and last position that the segments before it
 *   lead to.
 * - W5 segments are deleted oldest first, each deletion durable before the next; then snapshots.
 * - W6 recovery removes nothing but a torn tail and temporary files.
 * - W7 a file gets its final name only when its content is durable.
 * - W8 entries have consecutive indexes, and no truncation reaches the snapshot reference.
 * - W9 a write is reported as stored only if its segment was still at its path after the sync.
 * - W10 a value file is held while a checkpoint that needs it exists, or is being read. The
 *   exception is a directory with a marker file `incomplete-N` (`releaseValueFiles`).
 */

export type { DirectoryRefWithHash } from "./files/directory_ref.ts";
export {
  backupPadding,
  BackupReader,
  type BackupSource,
  checkBackupFrames,
  PADDING_BYTES_MAX,
  SNAPSHOT_LEVEL_BYTES,
  snapshotLevelOf,
  withoutPadding,
} from "./snapshots/backup.ts";
export { BulkWriter, suppressUnhandledRejection } from "./files/bulk_writer.ts";
export { openDataDirectory } from "./directory/directory.ts";
export { DirectoryErasure } from "./directory/erasure.ts";
export {
  damagedValueError,
  describeStorageError,
  describeWithoutRemedy,
  fromDiskError,
  type StorageError,
  storageError,
  type StorageErrorCode,
} from "./format/errors.ts";
export { deriveClusterId, readOwnerNodeName } from "./files/identity.ts";
export {
  inspectDirectory,
  type InspectOptions,
  inspectSegment,
  inspectSnapshot,
} from "./repair/inspect.ts";
export {
  discardData,
  hasJoinedWith,
  type JoiningDirectory,
  mayHaveIdentity,
  mayHaveJoined,
  openJoiningDirectory,
} from "./directory/joining.ts";
export { syncAncestors } from "./directory/initialise.ts";
export { writeDurably } from "./format/segment.ts";
export { readSideFile, SideFile } from "./files/side_files.ts";
export {
  checkDirectoryHasNoData,
  checkRestorable,
  markRestoring,
  removeUnfinishedRestore,
  restoreDataDirectory,
  type RestoredRole,
  whileRestoring,
} from "./directory/restore.ts";
export { readMarkerFile, removeMarkerFile, writeMarkerFile } from "./files/marker_files.ts";
export {
  readTrailerDigest,
  snapshotFileBytes,
  snapshotFrames,
  SnapshotStream,
  TRAILER_BYTES,
} from "./format/snapshot_file.ts";
export {
  isDataDamage,
  openStoppedDirectory,
  readStoppedDirectory,
  type StoppedDirectory,
} from "./repair/stopped.ts";
export * from "./types.ts";
export { SPARE_STEP_BYTES, SpareFile } from "./files/spare.ts";
export type { Identity } from "./files/identity.ts";
