/** Backups whose names users have chosen. Only their content tells their cluster and revision. */

import {
  type BackupFault,
  type BackupStore,
  CHANGES_FOLDER,
  type ClusterFiles,
  parseBackupName,
  readBackup,
  sourceInStore,
} from "../../storage/backup/mod.ts";
import { ignoreDiskError, ok } from "../../base/mod.ts";
import type { BackupApp } from "./backup_app.ts";
import type { Reading } from "./stored_backup.ts";

const BACKUP_ENDING = /\.snap(\.gz|\.age)*$/;
/** With more files than this that lack the ending, a place is used for other things too. */
const OTHER_FILES_MAX = 100;
const COMPANION = /\.(sha256|tmp)$|\.changes\b/;

/** Those of `names` that may be backups, without the ones that Keva has named. */
export function ownNamesAmong(
  { ports: { disk } }: BackupApp,
  store: BackupStore,
  names: readonly string[],
): string[] {
  const files = names.filter((file) =>
    parseBackupName(file) === null && !COMPANION.test(file) && file !== CHANGES_FOLDER
  );
  const likely = files.filter(hasBackupEnding);
  const wanted = files.length - likely.length > OTHER_FILES_MAX ? likely : files;
  if (disk.resolve === undefined || store.location.startsWith("s3://")) return wanted;
  // Opening a pipe would wait for its writer.
  return wanted.filter((file) =>
    ignoreDiskError(() => disk.resolve?.(`${store.location}/${file}`))?.kind === "file"
  );
}

export function hasBackupEnding(file: string): boolean {
  return BACKUP_ENDING.test(file);
}

/** False if a file that cannot be read as a backup is evidently something else. */
export function mayBeBackup(file: string, { isForeign }: BackupFault): boolean {
  return hasBackupEnding(file) || !isForeign;
}

export type OwnNames = {
  /** Grouped by the cluster id in their heads, and named after their newest file. */
  readonly clusters: readonly ClusterFiles[];
  /** The files that may be backups, but cannot be read. */
  readonly failed: readonly (BackupFault & { readonly file: string })[];
};

export async function readOwnNames(
  files: readonly string[],
  { store, unpack, hash }: Reading,
): Promise<OwnNames> {
  const all: ClusterFiles["full"][number][] = [];
  const failed: OwnNames["failed"][number][] = [];
  for (const file of files) {
    const source = unpack(sourceInStore(store, file));
    const read = await readBackup(source, ({ head }) => Promise.resolve(ok(head)), hash);
    if (read.ok) {
      const [id, revision] = [read.value.cluster.toHex(), read.value.ref.position.index];
      all.push({ file, cluster: file, id, revision, atMs: 0, hasChecksum: false });
    } else if (mayBeBackup(file, read.error)) failed.push({ ...read.error, file });
  }
  all.sort((a, b) => a.revision - b.revision);
  const clusters = Array.from(
    Map.groupBy(all, ({ id }) => id),
    ([id, full]) => ({ cluster: full.at(-1)?.file ?? "", id, full, changes: [] }),
  );
  return { clusters, failed };
}
