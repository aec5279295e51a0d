/**
 * Makes the data directory of a node that begins with the state of a snapshot. The identity comes
 * last, as in `initialise.ts`.
 */

import { err, ok, type Result } from "../base/mod.ts";
import type { SnapshotRef } from "../raft/mod.ts";
import { attempt, attemptAsync, type StorageError, storageError } from "./errors.ts";
import { clusterOf, identityPath } from "./identity.ts";
import { initialise, lockDirectory, makeFolders, type NewDirectory } from "./initialise.ts";
import { segmentSequences } from "./recovery.ts";
import { segmentName, TEMPORARY } from "./segment.ts";
import { snapshotName } from "./snapshot_file.ts";
import { SnapshotFiles } from "./snapshots.ts";
import type { SnapshotWriter } from "./types.ts";

type Place = Pick<NewDirectory, "disk" | "path">;

export type RestoredState<E> = {
  readonly ref: SnapshotRef;
  /** Of the image. */
  readonly level: number;
  readonly image: {
    /** The next block; undefined at the end. After an error, what was written is removed. */
    next(): Promise<Result<Uint8Array | undefined, E>>;
    /** Read at the end. */
    readonly digest: string;
  };
  /** Called after a failure with each file that could not be removed. */
  readonly onLeft?: (path: string) => void;
};

/**
 * Refuses a directory with data. After any other failure, what was written is removed, also if
 * `image` throws.
 */
export async function restoreDataDirectory<E>(
  options: NewDirectory,
  state: RestoredState<E>,
): Promise<Result<void, StorageError | E>> {
  const lock = lockDirectory(options);
  if (!lock.ok) return lock;
  try {
    const unused = checkUnused(options);
    if (!unused.ok) return unused;
    let isRestored = false;
    try {
      const restored = await restore(options, state);
      isRestored = restored.ok;
      return restored;
    } finally {
      if (!isRestored) removeRestored(options, state);
    }
  } finally {
    lock.value.release();
  }
}

export function checkUnused(place: Place): Result<void, StorageError> {
  const used = attempt(() => isUsed(place));
  if (!used.ok) return used;
  return used.value
    ? err(storageError("used", place.path, "there is data already"))
    : ok(undefined);
}

export function isUsed({ disk, path }: Place): boolean {
  return disk.exists(identityPath(path)) || segmentSequences(disk, `${path}/wal`).length > 0 ||
    disk.list(`${path}/snapshots`).some((name) => !name.endsWith(TEMPORARY));
}

async function restore<E>(
  options: NewDirectory,
  { ref, level, image }: RestoredState<E>,
): Promise<Result<void, StorageError | E>> {
  const { disk, path } = options;
  const made = attempt(() => makeFolders(disk, path));
  if (!made.ok) return made;
  const snapshots = new SnapshotFiles({
    ...options,
    cluster: clusterOf(options),
    path: `${path}/snapshots`,
    incomingPath: `${path}/incoming`,
    isOffline: true,
  });
  const writer = snapshots.create(ref, level);
  if (!writer.ok) return writer;
  try {
    const copied = await copy(image, writer.value);
    if (!copied.ok) return copied;
  } finally {
    writer.value.abort();
  }
  const { index, term } = ref.position;
  const hard = { term, vote: null, commit: index };
  const start = { hard, mark: ref, last: ref.position };
  return await attemptAsync(() => initialise({ ...options, level }, start));
}

async function copy<E>(
  image: RestoredState<E>["image"],
  writer: SnapshotWriter,
): Promise<Result<void, StorageError | E>> {
  while (true) {
    const block = await image.next();
    if (!block.ok) return block;
    if (block.value === undefined) return await writer.finish(image.digest);
    const appended = await writer.append(block.value);
    if (!appended.ok) return appended;
  }
}

function removeRestored(
  { disk, path }: NewDirectory,
  { ref, onLeft }: RestoredState<unknown>,
): void {
  const files = [
    identityPath(path),
    `${path}/wal/${segmentName(1)}`,
    `${path}/snapshots/${snapshotName(ref.position)}`,
  ];
  for (const file of files.flatMap((file) => [file, file + TEMPORARY])) {
    if (attempt(() => disk.remove(file)).ok) continue;
    const exists = attempt(() => disk.exists(file));
    if (!exists.ok || exists.value) onLeft?.(file);
  }
}
