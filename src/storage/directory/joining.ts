/**
 * Makes the data directory of a node that joins a cluster. The cluster needs the id of the
 * directory first. Until it has answered, the id is in the file `joining`, so that an interrupted
 * join can be repeated as the same member.
 */

import { bytesEqual, err, ok, type Result } from "../../base/mod.ts";
import type { DirectoryRef } from "../files/directory_ref.ts";
import { type StorageError, storageError, tryDisk, tryDiskAsync } from "../format/errors.ts";
import { deriveClusterId, identityPath, readIdentity } from "../files/identity.ts";
import {
  emptyLogState,
  initialise,
  type InitialiseOptions,
  joiningMarkerPath,
  lockDirectory,
  makeFolders,
  SUBFOLDERS,
  syncAncestors,
} from "./initialise.ts";
import { RepairableFile } from "../files/repairable_file.ts";
import { checkDirectoryHasNoData } from "./restore.ts";
import { ID_BYTES, writeDurably } from "../format/segment.ts";

/** The name of the file with the hash of the invitation that the node has joined with. */
const JOINED = "joined";
const JOINED_BYTES = 32;

export type JoiningDirectory = {
  readonly id: Uint8Array;
  /** Whether the node has already joined with this invitation, so its directory is complete. */
  readonly isComplete: boolean;
  /** Creates the data directory after the cluster has admitted the node and sent its members. */
  complete(registry: Uint8Array): Promise<Result<void, StorageError>>;
  /** Undoes a first attempt to join after the cluster has refused the node. */
  abandon(): void;
  release(): void;
};

/** Locks the directory for a join. Refuses one with the data of another node or cluster. */
export async function openJoiningDirectory(
  options: InitialiseOptions,
  invitationHash: Uint8Array,
): Promise<Result<JoiningDirectory, StorageError>> {
  const { disk, path } = options;
  const lock = lockDirectory(options);
  if (!lock.ok) return lock;
  const found = await findId(options, invitationHash);
  if (!found.ok) {
    lock.value.release();
    return found;
  }
  const { id, state } = found.value;
  // The log starts without voters, so that this node cannot elect itself before it has caught up.
  const start = emptyLogState({ voters: [], learners: [] });
  return ok({
    id,
    isComplete: state === "complete",
    complete: (registry) =>
      tryDiskAsync(async () => {
        await writeDurably(disk, `${path}/${JOINED}`, invitationHash);
        await initialise({ ...options, joined: { id, registry } }, start);
      }),
    abandon: () => void (state === "new" && tryDisk(() => disk.remove(joiningMarkerPath(path)))),
    release: () => lock.value.release(),
  });
}

export function hasJoinedWith({ disk, path }: DirectoryRef, invitationHash: Uint8Array): boolean {
  const used = tryDisk(() => disk.read(`${path}/${JOINED}`, invitationHash.length));
  return used.ok && bytesEqual(used.value, invitationHash);
}

/** Returns the file with the hash of the node's invitation, so that the scrubber can check it. */
export function invitationHashFile({ disk, path }: DirectoryRef): RepairableFile {
  const found = tryDisk(() => disk.read(`${path}/${JOINED}`, JOINED_BYTES));
  return new RepairableFile(disk, `${path}/${JOINED}`, found.ok ? found.value : undefined);
}

/** Whether a node has asked to join with this directory, and may have been admitted. */
export function mayHaveJoined({ disk, path }: DirectoryRef): boolean {
  return [joiningMarkerPath(path), `${path}/${JOINED}`].some((file) => disk.exists(file));
}

/** Whether the directory has an identity file. Also true if the disk cannot tell. */
export function mayHaveIdentity({ disk, path }: DirectoryRef): boolean {
  const exists = tryDisk(() => disk.exists(identityPath(path)));
  return !exists.ok || exists.value;
}

/**
 * Deletes the data of a node, so that the directory can join as a new member. If this is
 * interrupted, the rest looks like damaged data, so the caller must first record that it intends to
 * delete it.
 */
export async function discardData(place: DirectoryRef): Promise<Result<void, StorageError>> {
  const { disk, path } = place;
  const lock = lockDirectory(place);
  if (!lock.ok) return lock;
  return await tryDiskAsync(async () => {
    for (const file of [identityPath(path), joiningMarkerPath(path), `${path}/${JOINED}`]) {
      disk.remove(file);
    }
    makeFolders(disk, path);
    for (const folder of SUBFOLDERS.map((name) => `${path}/${name}`)) {
      for (const name of disk.list(folder)) disk.remove(`${folder}/${name}`);
      await disk.syncDirectory(folder);
    }
    await disk.syncDirectory(path);
  }).finally(() => lock.value.release());
}

type Found = { readonly id: Uint8Array; readonly state: "new" | "interrupted" | "complete" };

async function findId(
  options: InitialiseOptions,
  invitationHash: Uint8Array,
): Promise<Result<Found, StorageError>> {
  const { disk, hash, random, path } = options;
  const identity = readIdentity(disk, hash, identityPath(path));
  if (!identity.ok) return identity;
  if (identity.value !== undefined) {
    const { cluster, node, directory } = identity.value;
    if (node === options.node && hasJoinedWith(options, invitationHash)) {
      return ok({ id: directory, state: "complete" });
    }
    const isForeign = !bytesEqual(cluster, deriveClusterId(options));
    if (isForeign || node !== options.node) {
      const owner = isForeign ? `${node} of another cluster (${cluster.toHex()})` : node;
      return err(storageError("used", path, `it has the data of ${owner}`));
    }
    const remedy =
      `Start ${node} with "keva serve". Move the directory aside only if ${node} was ` +
      "removed or is to be replaced; nothing in it was changed.";
    return err({ ...storageError("used", path, `it has the data of ${node} already`), remedy });
  }
  const file = joiningMarkerPath(path);
  const earlier = tryDisk(() => disk.read(file, ID_BYTES));
  if (earlier.ok && earlier.value.length === ID_BYTES) {
    return ok({ id: earlier.value, state: "interrupted" });
  }
  const unused = checkDirectoryHasNoData(options);
  if (!unused.ok) return unused;
  return await tryDiskAsync(async () => {
    const id = random.bytes(ID_BYTES);
    await writeDurably(disk, file, id);
    await syncAncestors(disk, path);
    return { id, state: "new" } as const;
  });
}
