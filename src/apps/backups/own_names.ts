/** Backups whose names users have chosen. Only their content tells their cluster and revision. */

import {
  type BackupStore,
  type ClusterFiles,
  type LaterOptions,
  listFiles,
  parseBackupName,
  readBackup,
  readBackupTrailer,
  sourceInStore,
} from "../../storage/backup/mod.ts";
import { ok, orThrow } from "../../base/mod.ts";

export const BACKUP_FILE = /\.snap(\.gz|\.age)*$/;

export type Reading = Pick<LaterOptions, "store" | "unpack" | "hash" | "pause">;

export function hasOwnName(file: string): boolean {
  return BACKUP_FILE.test(file) && parseBackupName(file) === null;
}

export async function listOwnNames(store: BackupStore): Promise<string[]> {
  return orThrow(await listFiles(store)).filter(hasOwnName);
}

/**
 * Groups files by the cluster id in their heads. `broken` has the reasons of those that are damaged or
 * cannot be opened, and `unreadable` those of the other failures, such as a missing key.
 */
export async function clustersOfOwnNames(
  files: readonly string[],
  { store, unpack, hash }: Reading,
): Promise<{ clusters: ClusterFiles[]; broken: string[]; unreadable: string[] }> {
  const all: ClusterFiles["full"][number][] = [];
  const [broken, unreadable]: [string[], string[]] = [[], []];
  for (const file of files) {
    const end = await readBackupTrailer(store.read(file), hash);
    if (end.ok && end.value.mayBePipe) continue;
    if (!end.ok && !end.error.isArchived) {
      broken.push(end.error.reason);
      continue;
    }
    const source = unpack(sourceInStore(store, file));
    const read = await readBackup(source, ({ head }) => Promise.resolve(ok(head)), hash);
    if (read.ok) {
      const [id, revision] = [read.value.cluster.toHex(), read.value.ref.position.index];
      all.push({ file, cluster: file, id, revision, atMs: 0, hasChecksum: false });
    } else (read.error.isDamaged ? broken : unreadable).push(read.error.reason);
  }
  all.sort((a, b) => a.revision - b.revision);
  const clusters = Array.from(
    Map.groupBy(all, ({ id }) => id),
    ([id, full]) => ({ cluster: full.at(-1)?.file ?? "", id, full, changes: [] }),
  );
  return { clusters, broken, unreadable };
}
