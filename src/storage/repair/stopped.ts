/** Reads the data directory of a stopped node, for a recovery. Nothing in it is changed. */

import { err, ok, type Result } from "../../base/mod.ts";
import type { RecoveredLog, SnapshotRef } from "../../consensus/raft/mod.ts";
import { type Identity, identityPath, readIdentity } from "../files/identity.ts";
import { incompleteIndexes, readMarkerFile } from "../files/marker_files.ts";
import { type StorageError, storageError, tryDisk } from "../format/errors.ts";
import type { SnapshotStore } from "../types.ts";
import { type DirectoryContext, recoverLogAndSnapshots } from "./recovery.ts";
import {
  committedEntries,
  type EntryLookup,
  salvageDirectory,
  type SalvageReport,
} from "./salvage.ts";

export type StoppedDirectory = {
  readonly identity: Identity;
  readonly recovered: RecoveredLog;
  readonly snapshots: SnapshotStore;
  /** Looks up the entries up to a snapshot, which may be another node's, in the log's valid frames. */
  entriesBefore(snapshot: SnapshotRef): EntryLookup;
  /** Why the node must never start again, or undefined if it may. */
  readonly halted: string | undefined;
  /** Whether the node's state differed from that of a majority, and has not been replaced yet. */
  readonly isDiverged: boolean;
  /** Whether the node has deleted the values of its snapshot, to make room for a newer one. */
  readonly isIncomplete: boolean;
  /** The damage, and how much could be read despite it. Absent if the directory is not damaged. */
  readonly salvage?: SalvageReport & { readonly fault: StorageError };
  /** Releases the lock. Until then, no node can start on the directory. */
  release(): void;
};

/**
 * Whether the error is about the data, so that reading its valid parts can help. Other errors are
 * about the process, such as missing permissions.
 */
export function isDataDamage({ code }: StorageError): boolean {
  return ["corrupt", "missing", "foreign", "io"].includes(code);
}

/** Locks and reads the directory. With `maySalvage`, it reads what is valid in a damaged one. */
export function openStoppedDirectory(
  place: DirectoryContext,
  maySalvage = false,
): Result<StoppedDirectory, StorageError> {
  const { disk, path } = place;
  // A node creates the lock file first, so none runs here if it is missing, as it may be in a copy.
  const lockPath = `${path}/LOCK`;
  const locked = tryDisk(() => disk.exists(lockPath) ? disk.lock(lockPath) : undefined);
  if (!locked.ok) return locked;
  if (locked.value?.ok === false) {
    return err(storageError("busy", path, "a node is running on this data directory"));
  }
  const release = () => locked.value?.ok && locked.value.value.release();
  const read = readStoppedDirectory(place, maySalvage);
  if (!read.ok) release();
  return read.ok ? ok({ ...read.value, release }) : read;
}

/** Like `openStoppedDirectory`, for a caller that holds the lock already. */
export function readStoppedDirectory(
  place: DirectoryContext,
  maySalvage: boolean,
): Result<Omit<StoppedDirectory, "release">, StorageError> {
  let read = readStopped(place);
  if (!read.ok && maySalvage && isDataDamage(read.error)) {
    const [fault, saved] = [read.error, salvageDirectory(place)];
    read = saved.ok ? ok({ ...saved.value, salvage: { ...saved.value.salvage, fault } }) : saved;
  }
  if (!read.ok) return read;
  const isDiverged = readMarkerFile(place, "diverged") !== undefined;
  const marked = tryDisk(() => incompleteIndexes(place));
  const { index } = read.value.recovered.snapshot.position;
  const isIncomplete = marked.ok && marked.value.some((one) => one >= index);
  const halted = readMarkerFile(place, "halted");
  const entriesBefore = committedEntries(place, read.value.identity);
  return ok({ ...read.value, halted, isDiverged, isIncomplete, entriesBefore });
}

function readStopped(
  place: DirectoryContext,
): Result<
  Pick<StoppedDirectory, "identity" | "recovered" | "snapshots" | "salvage">,
  StorageError
> {
  const { disk, hash, path } = place;
  const identity = readIdentity(disk, hash, identityPath(path));
  if (!identity.ok) return identity;
  if (identity.value === undefined) {
    const used = tryDisk(() =>
      ["wal", "snapshots"].some((name) => disk.list(`${path}/${name}`).length > 0)
    );
    return used.ok && used.value
      ? err(storageError("missing", identityPath(path), "the file is missing"))
      : err(storageError("mismatch", path, "this is no data directory of a node"));
  }
  const found = recoverLogAndSnapshots(place, identity.value);
  if (!found.ok) return found;
  const { state, snapshots } = found.value;
  return ok({ identity: identity.value, recovered: state.recovered, snapshots });
}
