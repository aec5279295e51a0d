/**
 * Marker files that a node leaves in its data directory for its next start. What a node finds out
 * about its own data must be on disk, because a service manager starts it again within seconds.
 * Only the name of such a file counts, so that it also works on a full disk. Its text is for the
 * operator.
 */

import { err, ok, printableText, type Result, utf8 } from "../../base/mod.ts";
import { type StorageError, storageError, tryDisk, tryDiskAsync } from "../format/errors.ts";
import type { DirectoryRef } from "./directory_ref.ts";

/** `halted`: the node must not run again. `diverged`: its state differs from that of a majority. */
export const MARKER_FILES = ["halted", "diverged"] as const;
/** `incomplete-N`: the checkpoints up to the log index N may lack their values. */
export type MarkerFile = typeof MARKER_FILES[number] | `incomplete-${number}`;

const TEXT_BYTES_MAX = 4096;

/** Returns the text of a marker file, which may be empty, or undefined if there is no such file. */
export function readMarkerFile(
  { disk, path }: DirectoryRef,
  marker: MarkerFile,
): string | undefined {
  const read = tryDisk(() => disk.read(`${path}/${marker}`, TEXT_BYTES_MAX));
  if (read.ok) return printableText(new TextDecoder().decode(read.value).trim());
  const exists = tryDisk(() => disk.exists(`${path}/${marker}`));
  return exists.ok && exists.value ? "" : undefined;
}

/** The indexes in the names of the marker files `incomplete-N`. Throws DiskError. */
export function incompleteIndexes({ disk, path }: DirectoryRef): number[] {
  return disk.list(path).flatMap((name) => /^incomplete-(\d+)$/.exec(name)?.[1] ?? []).map(Number);
}

/** Creates a marker file synchronously, so that it exists even if the process ends at once. */
export function writeMarkerFile(
  { disk, path }: DirectoryRef,
  marker: MarkerFile,
  text: string,
): Promise<Result<void, StorageError>> {
  return tryDiskAsync(async () => {
    const name = `${path}/${marker}`;
    if (disk.exists(name)) return;
    const file = tryDisk(() => disk.open(name, "create"));
    if (file.ok) {
      tryDisk(() => file.value.writeAt(0, utf8(`${text}\n`)));
      await tryDiskAsync(() => file.value.sync());
      file.value.close();
    } else if (marker === "halted") {
      // Without space or a free descriptor, a file can still be renamed. So the lock file becomes
      // the marker, and the next start creates it again.
      disk.rename(`${path}/LOCK`, name);
    } else return;
    await disk.syncDirectory(path);
  });
}

/** Removes a marker file. A failure is ignored: it only makes the next start more careful. */
export async function removeMarkerFile(
  { disk, path }: DirectoryRef,
  marker: MarkerFile,
): Promise<void> {
  await tryDiskAsync(() => {
    disk.remove(`${path}/${marker}`);
    return disk.syncDirectory(path);
  });
}

/** Fails if the directory has the marker file `halted`, which forbids another start. */
export function checkNotHalted(place: DirectoryRef): Result<void, StorageError> {
  const exists = tryDisk(() => place.disk.exists(`${place.path}/halted`));
  if (!exists.ok) return exists;
  if (!exists.value) return ok();
  const text = readMarkerFile(place, "halted") ?? "";
  const reason = `this node has stopped for good${text === "" ? "" : `: ${text}`}`;
  return err(storageError("halted", `${place.path}/halted`, reason));
}
