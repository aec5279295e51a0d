/** Replaces a small file atomically: a crash leaves either the old content or the new one. */

import { type Disk, DiskError, type Random } from "./ports.ts";

/**
 * Writes and syncs `temporary` (mode 0600), and renames it to `path`. The caller syncs the
 * directory if the change must survive a power failure. Throws `DiskError`, and may then leave
 * `temporary`.
 */
export async function replaceFile(
  disk: Disk,
  { path, temporary, prepare }: {
    readonly path: string;
    readonly temporary: string;
    /** Is called for `temporary` before it is synced. */
    readonly prepare?: ((temporary: string) => void) | undefined;
  },
  bytes: Uint8Array,
): Promise<void> {
  disk.remove(temporary);
  const file = disk.open(temporary, "create");
  try {
    file.writeAt(0, bytes);
    prepare?.(temporary);
    await file.sync();
  } finally {
    file.close();
  }
  disk.rename(temporary, path);
}

/**
 * Like `replaceFile`, but on a full disk it deletes the old file first. Use it only for files that
 * every start rewrites, so that a full disk does not prevent the start. Throws `DiskError`.
 */
export async function replaceFileEvenIfFull(
  disk: Disk,
  place: { readonly path: string; readonly temporary: string },
  bytes: Uint8Array,
): Promise<void> {
  try {
    await replaceFile(disk, place, bytes);
  } catch (error) {
    if (!(error instanceof DiskError && error.code === "full")) throw error;
    disk.remove(place.path);
    await replaceFile(disk, place, bytes);
  }
}

/** The name for a file that is not complete. It is random, so that it is no file of the user. */
export function unfinishedPath(random: Random, path: string): string {
  return `${path}.${random.bytes(4).toHex()}.new`;
}
