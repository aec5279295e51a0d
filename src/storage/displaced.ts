/**
 * What to do when the open segment is no longer at its path. Writes to it would still succeed, but
 * the next start would not find them.
 */

import type { Disk, DiskFile, DiskLock } from "../base/mod.ts";
import { attempt, attemptAsync, type StorageError, storageError } from "./errors.ts";
import { writeNote } from "./notes.ts";
import { writeDurably } from "./segment.ts";

const HAPPENED = "was deleted, moved or replaced while the node ran";

/** Returns why the node stops. Nothing is written into a directory that may be somebody's copy. */
export async function explainDisplaced(
  { disk, path, lock }: { readonly disk: Disk; readonly path: string; readonly lock: DiskLock },
  segment: DiskFile,
): Promise<StorageError> {
  if (lock.isAtPath?.() === false) {
    return storageError("displaced", path, `the data directory ${HAPPENED}`);
  }
  const isAlone = attempt(() => disk.exists(`${path}/wal`) && !disk.exists(segment.path));
  if (!isAlone.ok || !isAlone.value) {
    return storageError("displaced", `${path}/wal`, `the log ${HAPPENED}`);
  }
  // The older segments look like a complete log, so the next start would lose writes unnoticed.
  const saved = await attemptAsync(() => {
    const bytes = new Uint8Array(segment.size());
    return writeDurably(disk, segment.path, bytes.subarray(0, segment.readAt(0, bytes)));
  });
  const reason = "the newest segment of the log was deleted or moved while the node ran";
  if (!saved.ok) {
    await writeNote({ disk, path }, "halted", `${reason}, so it lacks acknowledged writes`);
    return storageError("displaced", segment.path, reason);
  }
  const remedy = "The node has written it back. Find out what removed it, then start again.";
  return { ...storageError("missing", segment.path, reason), remedy };
}
