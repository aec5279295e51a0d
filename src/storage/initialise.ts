/**
 * Creates a new data directory. The identity is written last, so a directory without one has never
 * been used, and an interrupted initialisation can be repeated from the start.
 */

import { type Disk, DiskError, type DiskLock, err, LEVELS, type Result } from "../base/mod.ts";
import { LOG_START, type Membership } from "../raft/mod.ts";
import { type StorageError, storageError, tryDisk } from "./errors.ts";
import { FrameWriter } from "./frame.ts";
import { clusterIdOf, EPOCH_LEVEL, identityBytes, identityPath, NO_EPOCH } from "./identity.ts";
import type { Checkpoint } from "./log_shape.ts";
import { MARKER_FILES } from "./marker_files.ts";
import { createSegment, ID_BYTES, writeDurably } from "./segment.ts";
import { sideFileBytes } from "./side_files.ts";
import type { OpenOptions } from "./types.ts";

const FIRST_SEQUENCE = 1;
/** The first frame has no frame before it. */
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

/** See `joining.ts`. */
export function joiningPath(directory: string): string {
  return `${directory}/joining`;
}

/** See `restore.ts`. */
export function restoringPath(directory: string): string {
  return `${directory}/restoring`;
}

export const SUBFOLDERS = ["wal", "snapshots", "incoming"];

export function makeFolders(disk: Disk, path: string): void {
  for (const folder of SUBFOLDERS) disk.makeDirectory(`${path}/${folder}`);
}

/** What a new data directory is made with. */
export type InitialiseOptions =
  & Pick<OpenOptions, "disk" | "hash" | "random" | "clock" | "path" | "cluster" | "node">
  & {
    /** See {@link Identity}. Absent: the cluster begins without data. */
    readonly epoch?: Uint8Array;
    /** The level of the cluster. Absent: the lowest. */
    readonly level?: number;
    /** For a node that has joined: the id under which it did, and the member registry. */
    readonly joined?: { readonly id: Uint8Array; readonly registry: Uint8Array };
  };

/** `start`: the state in which the log begins. Throws DiskError. */
export async function initialise(options: InitialiseOptions, start: Checkpoint): Promise<void> {
  const { disk, hash, random, path, node, joined, epoch = NO_EPOCH } = options;
  makeFolders(disk, path);
  // These may be left from data that was deleted by hand.
  for (const name of [...MARKER_FILES, "members", "peers", "authority", "synced"]) {
    disk.remove(`${path}/${name}`);
  }
  if (joined !== undefined) {
    await writeDurably(disk, `${path}/members`, sideFileBytes(hash, joined.registry));
  }
  const directory = joined?.id ?? random.bytes(ID_BYTES);
  const owner = { cluster: clusterIdOf(options), node, directory };
  const levelMin = epoch === NO_EPOCH ? LEVELS.min : EPOCH_LEVEL;
  const level = Math.max(options.level ?? levelMin, levelMin);
  const frame = new FrameWriter(hash, level);
  const segment = await createSegment(disk, frame, {
    walPath: `${path}/wal`,
    sequence: FIRST_SEQUENCE,
    previous: NO_CHECK,
    head: { ...owner, ...start },
  });
  segment.file.close();
  // Otherwise a loss of power could remove the folders' names although the identity is durable.
  await disk.syncDirectory(path);
  await syncAncestors(disk, path);
  const identity = { ...owner, epoch, boot: 0, formatVersion: level };
  await writeDurably(disk, identityPath(path), identityBytes(hash, identity));
}

/** The beginning of a cluster without data. */
export function emptyLog(membership: Membership): Checkpoint {
  const hard = { term: 0, vote: null, commit: 0 };
  return { hard, snapshotRef: { position: LOG_START, membership }, last: LOG_START };
}

/**
 * Syncs the folders that this process may have created on the way to `path`. It has created none on
 * another file system, which may not support syncs at all, and none that it cannot access.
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
