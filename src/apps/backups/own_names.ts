/** Backups whose names users have chosen. Only their content tells their cluster and revision. */

import {
  BACKUP_SUFFIX,
  type BackupFault,
  type BackupStore,
  CHANGES_FOLDER,
  type ClusterFiles,
  listFiles,
  parseBackupName,
  readBackup,
  sourceInStore,
  withoutDamageAdvice,
} from "../../storage/backup/mod.ts";
import { ignoreDiskError, ok, orThrow, printableText } from "../../base/mod.ts";
import type { BackupApp } from "./backup_app.ts";
import type { Reading } from "./stored_backup.ts";

const BACKUP_ENDING = /\.snap(\.gz|\.age)*$/;
/** With more files than this that lack the ending, a place is used for other things too. */
const OTHER_FILES_MAX = 100;
const UNREAD_SHOWN_MAX = 3;
const COMPANION = /\.(sha256|tmp|changes(\.age)?)$/;

export type OwnNames = {
  /** Grouped by the cluster id in their heads, and named after their newest file. */
  readonly clusters: readonly ClusterFiles[];
  /** The files that may be backups, but cannot be read. */
  readonly failed: readonly (BackupFault & { readonly file: string })[];
  readonly skippedCount: number;
};

/** Reads the heads of the files in a location, and says if there are too many. */
export async function readOwnNamesOfPlace(app: BackupApp, reading: Reading): Promise<OwnNames> {
  const { store } = reading;
  const own = await readOwnNames(app, orThrow(await listFiles(store)), reading);
  if (own.skippedCount > 0) {
    const place = printableText(store.location);
    app.warn(`${place} has ${own.skippedCount} files without the ending .snap, too many to read`);
  }
  return own;
}

/** Warns of files that may be newer than what is used, the likeliest first. */
export function warnOfUnread(app: BackupApp, faults: OwnNames["failed"]): void {
  const rank = ({ file }: { file: string }) => Number(!file.includes(BACKUP_SUFFIX));
  for (const fault of faults.toSorted((a, b) => rank(a) - rank(b)).slice(0, UNREAD_SHOWN_MAX)) {
    app.warn(`a file that may be a newer backup is left out: ${withoutDamageAdvice(fault)}`);
  }
  const more = faults.length - UNREAD_SHOWN_MAX;
  if (more > 0) app.warn(`"keva backup verify" of the location names ${more} more`);
}

/** Opening a pipe would wait for its writer. */
function isPlainFile({ ports: { disk } }: BackupApp, store: BackupStore, file: string): boolean {
  if (disk.resolve === undefined || store.location.startsWith("s3://")) return true;
  return ignoreDiskError(() => disk.resolve?.(`${store.location}/${file}`))?.kind === "file";
}

export function hasBackupEnding(file: string): boolean {
  return BACKUP_ENDING.test(file);
}

/** Reads the head of each file in `names`, except those that Keva has named. */
export async function readOwnNames(
  app: BackupApp,
  names: readonly string[],
  { store, unpack, hash }: Reading,
): Promise<OwnNames> {
  const files = names.filter((file) =>
    parseBackupName(file) === null && !COMPANION.test(file) && file !== CHANGES_FOLDER
  );
  const likely = files.filter(hasBackupEnding);
  const wanted = files.length - likely.length > OTHER_FILES_MAX ? likely : files;
  const all: ClusterFiles["full"][number][] = [];
  const failed: OwnNames["failed"][number][] = [];
  for (const file of wanted.filter((one) => isPlainFile(app, store, one))) {
    const source = unpack(sourceInStore(store, file));
    const read = await readBackup(source, ({ head }) => Promise.resolve(ok(head)), hash);
    if (read.ok) {
      const [id, revision] = [read.value.cluster.toHex(), read.value.ref.position.index];
      all.push({ file, cluster: file, id, revision, atMs: 0, hasChecksum: false });
    } else if (hasBackupEnding(file) || !read.error.isDamaged) {
      // Any other file also counts as damaged, so only the ending marks a damaged backup.
      failed.push({ ...read.error, file });
    }
  }
  all.sort((a, b) => a.revision - b.revision);
  const clusters = Array.from(
    Map.groupBy(all, ({ id }) => id),
    ([id, full]) => ({ cluster: full.at(-1)?.file ?? "", id, full, changes: [] }),
  );
  return { clusters, failed, skippedCount: files.length - wanted.length };
}
