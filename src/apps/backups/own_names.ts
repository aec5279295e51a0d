/** Backups whose names users have chosen. Only their content tells their cluster and revision. */

import {
  type BackupFault,
  type BackupStore,
  type ClusterFiles,
  type LaterOptions,
  listFiles,
  parseBackupName,
  pathInStore,
  readBackup,
  readBackupTrailer,
} from "../../storage/backup/mod.ts";
import { ignoreDiskError, ok, orThrow } from "../../base/mod.ts";
import type { BackupApp } from "./backup_app.ts";

/** With more files than this that have no ".snap" in their names, a place is used for other things. */
const UNMARKED_FILES_MAX = 100;
const CHECKSUM_OR_UNFINISHED = /\.(sha256|tmp)$/;

export type Reading = Pick<LaterOptions, "store" | "unpack" | "hash" | "pause">;

/** The files that may be backups, without those that Keva has named. */
export async function listOwnNames(app: BackupApp, store: BackupStore): Promise<string[]> {
  const files = orThrow(await listFiles(store)).filter((file) =>
    parseBackupName(file) === null && !CHECKSUM_OR_UNFINISHED.test(file)
  );
  const marked = files.filter(isMarkedAsBackup);
  const wanted = files.length - marked.length > UNMARKED_FILES_MAX ? marked : files;
  return wanted.filter((file) => isPlainFile(app, store, file));
}

export function isMarkedAsBackup(file: string): boolean {
  return /\.snap\b/i.test(file);
}

/** Opening a pipe would wait for its writer. */
export function isPlainFile({ ports }: BackupApp, store: BackupStore, file: string): boolean {
  const resolved = ignoreDiskError(() => ports.disk.resolve?.(pathInStore(store, file)));
  return (resolved?.kind ?? "file") === "file";
}

export type OwnNames = {
  /** Grouped by the cluster id in their heads, and named after their newest file. */
  readonly clusters: readonly ClusterFiles[];
  /** The files that are marked as backups, but cannot be read. */
  readonly failed: readonly (BackupFault & {
    readonly file: string;
    /** Whether something can make it readable, such as a key. */
    readonly isWithinReach: boolean;
  })[];
};

export async function readOwnNames(
  files: readonly string[],
  { store, unpack, hash }: Reading,
): Promise<OwnNames> {
  const all: ClusterFiles["full"][number][] = [];
  const failed: OwnNames["failed"][number][] = [];
  for (const file of files) {
    const chunks = store.read(file);
    const end = await readBackupTrailer(chunks, hash);
    const source = unpack({ path: pathInStore(store, file), chunks });
    const read = end.ok
      ? await readBackup(source, ({ head }) => Promise.resolve(ok(head)), hash)
      : end;
    if (read.ok) {
      const [id, revision] = [read.value.cluster.toHex(), read.value.ref.position.index];
      all.push({ file, cluster: file, id, revision, atMs: 0, hasChecksum: false });
    } else if (isMarkedAsBackup(file)) {
      const { isArchived = false, isDamaged } = read.error;
      failed.push({ ...read.error, file, isWithinReach: isArchived || (end.ok && !isDamaged) });
    }
  }
  all.sort((a, b) => a.revision - b.revision);
  const clusters = Array.from(
    Map.groupBy(all, ({ id }) => id),
    ([id, full]) => ({ cluster: full.at(-1)?.file ?? "", id, full, changes: [] }),
  );
  return { clusters, failed };
}
