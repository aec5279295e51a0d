/** Reads the data directory of a stopped node, for a recovery. Nothing in it is changed. */

import { err, ok, type Result } from "../base/mod.ts";
import type { Recovered } from "../raft/mod.ts";
import { attempt, type StorageError, storageError } from "./errors.ts";
import { identityPath, readIdentity } from "./identity.ts";
import { readNote } from "./notes.ts";
import { type DirectoryPlace, recoverContent } from "./recovery.ts";
import type { Identity, SnapshotStore } from "./types.ts";

export type StoppedDirectory = {
  readonly identity: Identity;
  readonly recovered: Recovered;
  readonly snapshots: SnapshotStore;
  /** Why its node has stopped for good; undefined if it has not. */
  readonly halted: string | undefined;
  /** Until then, no node can start on the directory. */
  release(): void;
};

export function openStoppedDirectory(
  place: DirectoryPlace,
): Result<StoppedDirectory, StorageError> {
  const { disk, path } = place;
  // A node creates this file before any other. A copy of a directory may lack it.
  const lockPath = `${path}/LOCK`;
  const locked = attempt(() => disk.exists(lockPath) ? disk.lock(lockPath) : undefined);
  if (!locked.ok) return locked;
  if (locked.value?.ok === false) {
    return err(storageError("busy", path, "a node is running on this data directory"));
  }
  const release = () => locked.value?.ok && locked.value.value.release();
  const read = readStopped(place);
  if (!read.ok) release();
  return read.ok ? ok({ ...read.value, release }) : read;
}

function readStopped(
  place: DirectoryPlace,
): Result<Omit<StoppedDirectory, "release">, StorageError> {
  const { disk, hash, path } = place;
  const identity = readIdentity(disk, hash, identityPath(path));
  if (!identity.ok) return identity;
  if (identity.value === undefined) {
    return err(storageError("foreign", path, "this is no data directory of a node"));
  }
  const found = recoverContent(place, identity.value);
  if (!found.ok) return found;
  const { state, snapshots } = found.value;
  const halted = readNote(place, "halted");
  return ok({ identity: identity.value, recovered: state.recovered, snapshots, halted });
}
