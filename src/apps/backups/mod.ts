/**
 * An operator's work with backups.
 *
 * Duty: find, check, read, save and restore them, and move data from and to etcd.
 * Invariants: nothing of a backup is used before it has been checked.
 */

export { encryptionFor, encryptionOfCluster, readIdentities } from "./age_keys.ts";
export type { BackupApp } from "./backup_app.ts";
export { type BackupItem, readBackupItems, readItemsOfMoment } from "./backup_items.ts";
export {
  findPlace,
  momentText,
  noBackups,
  type PlaceFlags,
  type StoreListing,
  verifyFiles,
  warnOfLaterBackup,
  withBackup,
  withScratch,
} from "./backup_place.ts";
export { EtcdCompactedError, EtcdReader } from "./etcd_data.ts";
export { readEtcdUsers } from "./etcd_users.ts";
export { EtcdWriter, PARTLY_WRITTEN } from "./etcd_writer.ts";
export { newerBackups } from "./newer_backups.ts";
export { hasBackupEnding, readOwnNamesOfPlace } from "./own_names.ts";
export {
  restoreConfiguredNode,
  restoreDirectory,
  type RestoredMoment,
  type RestoreFlags,
} from "./restore_directory.ts";
export {
  backupDisplayName,
  backupLocation,
  type BackupReadOptions,
  type BackupToSave,
  checkBackupFrom,
  encodeStateAsBackup,
  openBackupDestination,
  readingIn,
  saveBackupTo,
  type StoreAccess,
  withCounter,
} from "./stored_backup.ts";
