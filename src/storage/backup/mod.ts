/**
 * Backups, from which a new cluster is made. A full backup is a snapshot file outside of a
 * data directory, and change files have the log entries after it.
 *
 * Duty: write, encrypt, read back, list and delete these files in a directory or in a bucket of an
 * S3-compatible store, and rebuild the state of a moment from them.
 * - `format/`: the names, contents, encryption and chains of the files.
 * - `stores/`: directories and S3, behind the interface in `store.ts`.
 * - `keep/`: saving new files and deleting old ones.
 * - `restore/`: verifying, copying and replaying them.
 *
 * Invariants: a backup counts only after it was read back and checked; no file is replaced, and
 * none is deleted that Keva did not write.
 */

export {
  chainsOf,
  type ChangeFile,
  type ClusterFiles,
  listClusters,
  newestRevision,
  traceText,
  unbrokenSince,
} from "./format/chain.ts";
export { ChangeKeeper } from "./keep/change_keeper.ts";
export {
  type Age,
  checkEncryptedFile,
  type Encryption,
  keysIdOf,
  recipientsProblem,
  storedName,
} from "./format/encryption.ts";
export {
  LAST_BACKUP_RECORD,
  lastBackupFields,
  RECIPIENTS,
  type Recipients,
  recordable,
  SET_RECIPIENTS,
  storedRecipients,
} from "./format/recipients.ts";
export { type ReplayedState, replayTo, type RestoreTarget } from "./restore/replay.ts";
export {
  type LaterOptions,
  newestRecords,
  type RecordsAt,
  RecordSet,
} from "./restore/later_records.ts";
export { Scratch } from "./restore/scratch.ts";
export { type Verification, verifyCluster } from "./restore/verify.ts";
export {
  BackupToSnapshotConverter,
  readBackupTrailer,
  type RestorableBackup,
} from "./restore/copy.ts";
export {
  type BackupCheck,
  type BackupFault,
  catchStoreErrors,
  checkBackup,
  checkBackupOfAnyLevel,
  type CheckedBackup,
  checkStore,
  listFiles,
  pathInStore,
  readBackup,
  sourceInStore,
  withoutDamageAdvice,
} from "./format/file.ts";
export {
  encodeImportAsBackup,
  type ImportedDatabase,
  type ImportedDataBatch,
} from "./keep/foreign.ts";
export {
  type OwnFiles,
  ScheduledBackupManager,
  type ScheduledBackupSettings,
  type StoredBackup,
} from "./keep/keeper.ts";
export {
  BACKUP_SUFFIX,
  backupName,
  CHANGES_FOLDER,
  ENCRYPTED_SUFFIX,
  fileNameOf,
  NO_TERM_MARK,
  parseBackupName,
  parseChangeFileName,
} from "./format/name.ts";
export { openStore, splitLocation } from "./stores/open.ts";
export type { S3Environment } from "./stores/s3_sources.ts";
export { saveBackup } from "./keep/save.ts";
export { Spool } from "./restore/spool.ts";
export {
  BACKUP_CLEANUP_TIMEOUT_MS,
  type BackupStore,
  type StoredFile,
  StoreError,
} from "./store.ts";
export { type Gunzip, unpackBackup, type Unpacking } from "./format/unpack.ts";
