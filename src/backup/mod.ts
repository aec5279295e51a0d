/**
 * Layer 2: backups, from which a new cluster is made. A full backup is a snapshot file outside of a
 * data directory, and change files have the log entries after it.
 *
 * Duty: write, encrypt, read back, list and delete these files in a directory or in a bucket of an
 * S3-compatible store, and rebuild the state of a moment from them.
 * Invariants: a backup counts only after it was read back and checked; no file is replaced, and
 * none is deleted that Keva did not write.
 * May import: base, values, kv, storage.
 */

export {
  chainsOf,
  type ChangeFile,
  type ClusterFiles,
  listClusters,
  traceText,
  unbrokenSince,
} from "./chain.ts";
export { CHANGES_FORMAT_LEVEL } from "./change_file.ts";
export { ChangeKeeper } from "./change_keeper.ts";
export {
  type Age,
  checkEncryptedFile,
  type Encryption,
  keysIdOf,
  recipientsProblem,
  storedName,
} from "./encryption.ts";
export { type ReplayedState, replayTo, type RestoreTarget } from "./replay.ts";
export { Scratch } from "./scratch.ts";
export { type Verification, verifyCluster } from "./verify.ts";
export { BackupToSnapshotConverter, readBackupTrailer, type RestorableBackup } from "./copy.ts";
export {
  type BackupCheck,
  type BackupFault,
  checkBackup,
  checkBackupOfAnyLevel,
  type CheckedBackup,
  checkStore,
  listFiles,
  pathInStore,
  readBackup,
} from "./file.ts";
export { encodeImportAsBackup, type ImportedDatabase, type ImportedDataBatch } from "./foreign.ts";
export {
  type OwnFiles,
  ScheduledBackupManager,
  type ScheduledBackupSettings,
  type StoredBackup,
} from "./keeper.ts";
export {
  BACKUP_SUFFIX,
  backupName,
  CHANGES_FOLDER,
  ENCRYPTED_SUFFIX,
  fileNameOf,
  NO_TERM_MARK,
  parseChangeFileName,
} from "./name.ts";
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
export { type Gunzip, unpackBackup, type Unpacking } from "./unpack.ts";
