/**
 * Creates a new data directory. The identity file is written last, so a directory without one has
 * never been used, and an interrupted initialisation can be repeated from the start.
 */

import { type Disk, DiskError, type DiskLock, err, type Result } from "../../base/mod.ts";
import { FIRST_LEVEL } from "../../model/mod.ts";
import { LOG_START, type Membership } from "../../consensus/raft/mod.ts";
import { type StorageError, storageError, tryDisk } from "../format/errors.ts";
import { FrameWriter } from "../format/frame.ts";
import {
  deriveClusterId,
  EPOCH_FORMAT_LEVEL,
  identityBytes,
  identityPath,
  NO_EPOCH,
} from "../files/identity.ts";
import type { LogState } from "../format/log_shape.ts";
import { incompleteIndexes, MARKER_FILES } from "../files/marker_files.ts";
import { createSegment, ID_BYTES, writeDurably } from "../format/segment.ts";
import { prependChecksum } from "../files/side_files.ts";
import type { OpenOptions } from "../types.ts";

const FIRST_SEQUENCE = 1;
/** Each frame stores the checksum of the frame before it. The first frame stores this value. */
const NO_CHECK = 0;

/** Creates the directory if it is missing, and locks it. */
export function lockDirectory(
  { disk, path }: Pick<OpenOptions, "disk" | "path">,
): Result<DiskLock, StorageError> {
  const locked = tryDisk(() => {
    disk.makeDirectory(path);
    return disk.lock(`${path}/LOCK`);
  });
  if (!locked.ok) return locked;
  if (locked.value.ok) return locked.value;
  return err(storageError("busy", path, "the data directory is in use by another process"));
}

/** The file that holds the id of the data directory while the node asks to join a cluster. */
export function joiningMarkerPath(directory: string): string {
  return `${directory}/joining`;
}

/** The marker file that keeps a node from starting while a restore is unfinished. */
export function restoringMarkerPath(directory: string): string {
  return `${directory}/restoring`;
}

export const SUBFOLDERS = ["wal", "snapshots", "incoming", "values"];

export function makeFolders(disk: Disk, path: string): void {
  for (const folder of SUBFOLDERS) disk.makeDirectory(`${path}/${folder}`);
}

export type InitialiseOptions =
  & Pick<OpenOptions, "disk" | "hash" | "random" | "clock" | "path" | "cluster" | "node">
  & {
    /** The id that tells a restored cluster from its predecessor. Absent in a new cluster. */
    readonly epoch?: Uint8Array;
    /** The level (format version) of the cluster. The default is the lowest. */
    readonly level?: number;
    /** Set if the node has joined a cluster: its data-directory id, and the member registry. */
    readonly joined?: { readonly id: Uint8Array; readonly registry: Uint8Array };
  };

/** Creates a data directory whose log begins in the state `start`. Throws DiskError. */
export async function initialise(options: InitialiseOptions, start: LogState): Promise<void> {
  const { disk, hash, random, path, node, joined, epoch = NO_EPOCH } = options;
  makeFolders(disk, path);
  // Removes the small files that may be left from an earlier node whose data was deleted by hand.
  for (
    const name of [...MARKER_FILES, "members", "peers", "authority", "synced", "erased", "former"]
  ) {
    disk.remove(`${path}/${name}`);
  }
  for (const index of incompleteIndexes(options)) disk.remove(`${path}/incomplete-${index}`);
  if (joined !== undefined) {
    await writeDurably(disk, `${path}/members`, prependChecksum(hash, joined.registry));
  }
  const directory = joined?.id ?? random.bytes(ID_BYTES);
  const owner = { cluster: deriveClusterId(options), node, directory };
  const levelMin = epoch === NO_EPOCH ? FIRST_LEVEL : EPOCH_FORMAT_LEVEL;
  const level = Math.max(options.level ?? levelMin, levelMin);
  const frame = new FrameWriter(hash, level);
  const segment = await createSegment(disk, frame, {
    walPath: `${path}/wal`,
    sequence: FIRST_SEQUENCE,
    previous: NO_CHECK,
    head: { ...owner, ...start },
  });
  segment.file.close();
  // The folders are synced first, or a power loss could remove them and keep the identity file.
  await disk.syncDirectory(path);
  await syncAncestors(disk, path);
  const identity = { ...owner, epoch, boot: 0, formatVersion: level };
  await writeDurably(disk, identityPath(path), identityBytes(hash, identity));
}

/** The state in which the log of a new cluster begins: position 0 with the given members. */
export function emptyLogState(membership: Membership): LogState {
  const hard = { term: 0, vote: null, commit: 0 };
  return { hard, snapshotRef: { position: LOG_START, membership }, last: LOG_START };
}

/**
 * Syncs the folders that this process may have created on the way to `path`. It skips those on
 * another file system, which may not support syncs at all, and those that it cannot access, because
 * it cannot have created them.
 */
export async function syncAncestors(disk: Disk, path: string): Promise<void> {
  const device = disk.deviceOf?.(path);
  for (const ancestor of parentFolders(path)) {
    try {
      if (disk.deviceOf?.(ancestor) !== device) return;
      await disk.syncDirectory(ancestor);
    } catch (error) {
      if (!(error instanceof DiskError && error.code === "denied")) throw error;
    }
  }
}

/** The parent folders of `path`, innermost first. */
export function parentFolders(path: string): string[] {
  const parts = path.split("/").filter((part) => part !== "" && part !== ".");
  const root = path.startsWith("/") ? "/" : ".";
  const folders: string[] = [];
  for (let length = parts.length - 1; length > 0; length--) {
    const inner = parts.slice(0, length).join("/");
    folders.push(root === "/" ? `/${inner}` : inner);
  }
  return [...folders, root];
}
