/**
 * Marker files that a node leaves in its data directory for its next start. Only the name of such a file
 * counts, so that it also works on a full disk. Its text is for the operator.
 */

import { err, ok, printableText, type Result, utf8 } from "../base/mod.ts";
import { type StorageError, storageError, tryDisk, tryDiskAsync } from "./errors.ts";
import type { OpenOptions } from "./types.ts";

type Place = Pick<OpenOptions, "disk" | "path">;

/** `halted`: the node must not run again. `diverged`: its state differs from that of a majority. */
export const MARKER_FILES = ["halted", "diverged"] as const;
export type MarkerFile = typeof MARKER_FILES[number];

const TEXT_BYTES_MAX = 4096;

/** Undefined if there is no such file; empty if it has no text. */
export function readMarkerFile({ disk, path }: Place, marker: MarkerFile): string | undefined {
  const read = tryDisk(() => disk.read(`${path}/${marker}`, TEXT_BYTES_MAX));
  if (read.ok) return printableText(new TextDecoder().decode(read.value).trim());
  const exists = tryDisk(() => disk.exists(`${path}/${marker}`));
  return exists.ok && exists.value ? "" : undefined;
}

/** The file exists when this returns, so that the end of the process cannot prevent it. */
export function writeMarkerFile(
  { disk, path }: Place,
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
      // Without space or a free descriptor, a file can still be renamed. No start needs this one.
      disk.rename(`${path}/LOCK`, name);
    } else return;
    await disk.syncDirectory(path);
  });
}

/** If this fails, the file only makes the next start more careful than necessary. */
export async function removeMarkerFile({ disk, path }: Place, marker: MarkerFile): Promise<void> {
  await tryDiskAsync(() => {
    disk.remove(`${path}/${marker}`);
    return disk.syncDirectory(path);
  });
}

/** Refuses a directory whose node has halted for good. */
export function checkNotHalted(place: Place): Result<void, StorageError> {
  const exists = tryDisk(() => place.disk.exists(`${place.path}/halted`));
  if (!exists.ok) return exists;
  if (!exists.value) return ok();
  const text = readMarkerFile(place, "halted") ?? "";
  const reason = `this node has stopped for good${text === "" ? "" : `: ${text}`}`;
  return err(storageError("halted", `${place.path}/halted`, reason));
}
