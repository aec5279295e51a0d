/**
 * Layer 2: backups, which are snapshot files outside of a data directory, for a new cluster.
 *
 * Duty: write, read back, list and delete backups in a directory or in a bucket of an S3-compatible
 * store.
 * Invariants: a backup counts only after it was read back and checked; no file is replaced, and
 * none is deleted that Keva did not write.
 * May import: base, kv, storage.
 */

export { BackupToSnapshotConverter, readBackupTrailer, type RestorableBackup } from "./copy.ts";
export {
  type BackupFault,
  checkBackup,
  type CheckedBackup,
  checkStore,
  listFiles,
  pathInStore,
  readBackup,
} from "./file.ts";
export { encodeImportAsBackup, type ImportedDatabase, type ImportedDataBatch } from "./foreign.ts";
export {
  ScheduledBackupManager,
  type ScheduledBackupSettings,
  type StoredBackup,
} from "./keeper.ts";
export { BACKUP_SUFFIX, backupName } from "./name.ts";
export { openStore, splitLocation } from "./open.ts";
export type { S3Environment } from "./s3_access.ts";
export { saveBackup } from "./save.ts";
export { Spool } from "./spool.ts";
export {
  BACKUP_CLEANUP_TIMEOUT_MS,
  type BackupStore,
  type StoredFile,
  StoreError,
} from "./store.ts";
export { type Gunzip, unpackBackup } from "./unpack.ts";
