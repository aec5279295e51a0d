/**
 * Makes the data directory of a node that begins with the state of a snapshot. The identity file
 * comes last, as in `initialise.ts`. Until then the file `restoring` keeps a node from starting
 * here as an empty cluster, and tells a repeated restore that the other files may be removed.
 */

import { bytesEqual, err, ok, type Result } from "../../base/mod.ts";
import { encodeMembership, type Membership, type SnapshotRef } from "../../consensus/raft/mod.ts";
import type { DirectoryRef } from "../files/directory_ref.ts";
import { type StorageError, storageError, tryDisk, tryDiskAsync } from "../format/errors.ts";
import { deriveClusterId, identityPath, readIdentity } from "../files/identity.ts";
import {
  emptyLogState,
  initialise,
  type InitialiseOptions,
  lockDirectory,
  makeFolders,
  restoringMarkerPath,
} from "./initialise.ts";
import { segmentSequences } from "../repair/recovery.ts";
import { segmentName, TEMP_SUFFIX } from "../format/segment.ts";
import { snapshotName } from "../format/snapshot_file.ts";
import { SnapshotFiles } from "../snapshots/snapshots.ts";

export type RestoredState<E> = {
  readonly ref: SnapshotRef;
  /** The format level of the snapshot data. */
  readonly level: number;
  readonly snapshotData: {
    /** Returns the next block, or undefined at the end. An error undoes the restore. */
    next(): Promise<Result<Uint8Array | undefined, E>>;
    /** The hash of the restored state. It is read only after the last block. */
    readonly digest: string;
  };
  /** Called after a failure with each file that could not be removed. */
  readonly onLeft?: (path: string) => void;
  /**
   * Returns the node's role in the new cluster. It is called after the last block, because the role
   * depends on records at the end of the data.
   */
  role(): Result<RestoredRole, E>;
};

export type RestoredRole =
  /** The node is among the new cluster's first members, which may differ from those in `ref`. */
  | { readonly kind: "founder"; readonly membership: Membership }
  /** The node joins the new cluster with an empty log, and gets the data from the leader. */
  | { readonly kind: "joiner"; readonly joined: NonNullable<InitialiseOptions["joined"]> };

/**
 * Creates a data directory from `state`. Refuses a directory with data. After any other failure,
 * what was written is removed, also if `snapshotData` throws.
 */
export async function restoreDataDirectory<E>(
  options: InitialiseOptions,
  state: RestoredState<E>,
): Promise<Result<void, StorageError | E>> {
  const lock = lockDirectory(options);
  if (!lock.ok) return lock;
  try {
    const unused = checkRestorable(options);
    if (!unused.ok) return unused;
    const isRepeated = isUnfinished(options);
    let isRestored = false;
    try {
      const restored = await restore(options, state);
      isRestored = restored.ok;
      // If the marker file cannot be removed, the first start removes it.
      if (isRestored) tryDisk(() => options.disk.remove(restoringMarkerPath(options.path)));
      return restored;
    } finally {
      if (!isRestored) removeRestored(options, state, isRepeated);
    }
  } finally {
    lock.value.release();
  }
}

/**
 * Creates the marker file that keeps a node from starting here until a restore has finished. Throws
 * DiskError.
 */
export async function markRestoring({ disk, path }: DirectoryRef): Promise<void> {
  disk.makeDirectory(path);
  if (!disk.exists(restoringMarkerPath(path))) {
    disk.open(restoringMarkerPath(path), "create").close();
  }
  await disk.syncDirectory(path);
}

/**
 * Keeps a node from starting here while `restore` still reads its backup, and after a kill. If
 * `restore` throws, the directory is as before. It must itself report a directory that is unusable.
 */
export async function whileRestoring<T>(
  place: DirectoryRef & Pick<InitialiseOptions, "hash">,
  restore: () => Promise<T>,
): Promise<T> {
  const { disk, path } = place;
  const existed = tryDisk(() => disk.exists(path));
  if (!existed.ok || isUnfinished(place) || !checkDirectoryHasNoData(place).ok) {
    return await restore();
  }
  await tryDiskAsync(() => markRestoring(place));
  try {
    return await restore();
  } catch (error) {
    tryDisk(() => {
      disk.remove(restoringMarkerPath(path));
      if (!existed.value && disk.list(path).length === 0) disk.remove(path);
    });
    throw error;
  }
}

/** Whether a restore was interrupted here, and no node has run since. */
function isUnfinished(
  { disk, hash, path }: DirectoryRef & Pick<InitialiseOptions, "hash">,
): boolean {
  const isMarked = tryDisk(() => disk.exists(restoringMarkerPath(path)));
  if (!isMarked.ok || !isMarked.value) return false;
  const identity = readIdentity(disk, hash, identityPath(path));
  return identity.ok && (identity.value?.boot ?? 0) === 0;
}

export function checkRestorable(
  place: DirectoryRef & Pick<InitialiseOptions, "hash">,
): Result<void, StorageError> {
  return isUnfinished(place) ? ok() : checkDirectoryHasNoData(place);
}

export function checkDirectoryHasNoData(place: DirectoryRef): Result<void, StorageError> {
  const used = tryDisk(() => hasData(place));
  if (!used.ok) return used;
  return used.value ? err(storageError("used", place.path, "there is data already")) : ok();
}

/**
 * Removes the files of a restore that was killed. The caller must know that no node has run here,
 * because a missing identity file alone does not prove that.
 */
export function removeUnfinishedRestore({ disk, path }: DirectoryRef): Result<void, StorageError> {
  return tryDisk(() => {
    if (disk.exists(identityPath(path))) return;
    removeData({ disk, path });
    disk.remove(restoringMarkerPath(path));
  });
}

function removeData({ disk, path }: DirectoryRef): void {
  disk.remove(identityPath(path));
  for (const folder of [`${path}/wal`, `${path}/snapshots`, `${path}/values`]) {
    for (const name of disk.list(folder)) disk.remove(`${folder}/${name}`);
  }
}

function hasData({ disk, path }: DirectoryRef): boolean {
  return disk.exists(identityPath(path)) || segmentSequences(disk, `${path}/wal`).length > 0 ||
    disk.list(`${path}/snapshots`).some((name) => !name.endsWith(TEMP_SUFFIX));
}

async function restore<E>(
  options: InitialiseOptions,
  state: RestoredState<E>,
): Promise<Result<void, StorageError | E>> {
  const { disk, path } = options;
  const { ref, level } = state;
  const made = await tryDiskAsync(async () => {
    await markRestoring(options);
    removeData(options);
    makeFolders(disk, path);
    // Without this sync, a power loss could bring back the identity file of an earlier attempt.
    await disk.syncDirectory(path);
  });
  if (!made.ok) return made;
  const snapshots = new SnapshotFiles({
    ...options,
    cluster: deriveClusterId(options),
    path: `${path}/snapshots`,
    incomingPath: `${path}/incoming`,
    isOffline: true,
  });
  const written = await writeSnapshot(snapshots, state);
  if (!written.ok) return written;
  const role = state.role();
  if (!role.ok) return role;
  if (role.value.kind === "joiner") {
    const { joined } = role.value;
    return await tryDiskAsync(async () => {
      disk.remove(`${path}/snapshots/${snapshotName(ref.position)}`);
      await disk.syncDirectory(`${path}/snapshots`);
      await initialise({ ...options, joined }, emptyLogState({ voters: [], learners: [] }));
    });
  }
  const snapshotRef = { ...ref, membership: role.value.membership };
  if (!bytesEqual(encodeMembership(snapshotRef.membership), encodeMembership(ref.membership))) {
    const rewritten = await rewriteSnapshot(snapshots, snapshotRef, level);
    if (!rewritten.ok) return rewritten;
  }
  const { index, term } = ref.position;
  const hard = { term, vote: null, commit: index };
  const start = { hard, snapshotRef, last: ref.position };
  return await tryDiskAsync(() => initialise({ ...options, level }, start));
}

/**
 * Writes the snapshot again with other members. All of it must be rewritten, because the members
 * are in the first frame, on whose checksum all later frames depend.
 */
async function rewriteSnapshot(
  snapshots: SnapshotFiles,
  ref: SnapshotRef,
  level: number,
): Promise<Result<void, StorageError>> {
  const opened = snapshots.open(ref.position);
  if (!opened.ok) return opened;
  const reader = opened.value;
  const snapshotData = {
    next: () => Promise.resolve(reader.next()),
    get digest() {
      return reader.digest ?? "";
    },
  };
  return await writeSnapshot(snapshots, { ref, level, snapshotData }).finally(() => reader.close());
}

async function writeSnapshot<E>(
  snapshots: SnapshotFiles,
  { ref, level, snapshotData }: Omit<RestoredState<E>, "role">,
): Promise<Result<void, StorageError | E>> {
  const writer = snapshots.create(ref, level);
  if (!writer.ok) return writer;
  try {
    while (true) {
      const block = await snapshotData.next();
      if (!block.ok) return block;
      if (block.value === undefined) return await writer.value.finish(snapshotData.digest);
      const appended = await writer.value.append(block.value);
      if (!appended.ok) return appended;
    }
  } finally {
    writer.value.abort();
  }
}

function removeRestored(
  { disk, path }: InitialiseOptions,
  { ref, onLeft }: RestoredState<unknown>,
  isRepeated: boolean,
): void {
  const files = [
    identityPath(path),
    `${path}/wal/${segmentName(1)}`,
    `${path}/snapshots/${snapshotName(ref.position)}`,
  ];
  for (const file of files.flatMap((file) => [file, file + TEMP_SUFFIX])) {
    if (tryDisk(() => disk.remove(file)).ok) continue;
    const exists = tryDisk(() => disk.exists(file));
    if (!exists.ok || exists.value) onLeft?.(file);
  }
  // A failure to remove the `restoring` marker is ignored, because it blocks no later restore.
  if (!isRepeated) tryDisk(() => disk.remove(restoringMarkerPath(path)));
}
