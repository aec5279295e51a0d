/**
 * The errors of a data directory: which file, which byte, why, and what to do. No exception of the
 * Disk port leaves this folder.
 */

import { DiskError, err, ok, type Result } from "../../base/mod.ts";
import { describeUnreadable, type Unreadable } from "../../state/values/mod.ts";

export type StorageErrorCode =
  /** Another process holds the lock of the data directory. */
  | "busy"
  /** The directory or a file in it belongs to another cluster, node or data directory. */
  | "foreign"
  /** A new data directory cannot be created, because the path already has data. */
  | "used"
  /** An attempt to join a cluster was interrupted. */
  | "joining"
  /** `keva restore` or `keva recover` was interrupted. */
  | "restoring"
  /** An earlier run left the marker file `halted`, which forbids another start. */
  | "halted"
  /** Stored data is damaged. */
  | "corrupt"
  /** A required file does not exist. */
  | "missing"
  /** The data directory or its log was deleted, moved or replaced while the node ran. */
  | "displaced"
  /** The data was written in a newer version of the format. */
  | "version"
  /** No space left on the file system. */
  | "full"
  /** The operating system refused access. */
  | "denied"
  /** The device or file system reported any other failure. */
  | "io"
  /** The caller passed a wrong size, offset or position. */
  | "mismatch";

export type StorageError = {
  readonly code: StorageErrorCode;
  readonly path: string;
  /** Byte offset in the file. */
  readonly offset?: number;
  /** What is wrong, as a clause for the error message. */
  readonly reason: string;
  /** What the operator should do, as a sentence. */
  readonly remedy: string;
  /** With `io`: the file could not be opened, so nothing is known about its content. */
  readonly isOpenFailure?: true;
};

/** The advice for lost data: replace the member if a majority runs, or else salvage. */
const REPLACE_OR_RECOVER = "Keep what is left of the data directory. If a majority of the nodes " +
  'runs without this one, replace the member; otherwise "keva recover --salvage" saves what is ' +
  "sound (docs/runbooks.md, “A node lost its data”).";

const REMEDIES: Record<StorageErrorCode, string> = {
  busy: "Stop the other process, or give this node its own data directory.",
  foreign: "Point this node at its own data directory, or correct the cluster or the identity.",
  used:
    "Choose a new data directory, or stop its node and move this one aside; nothing in it was changed.",
  joining: 'Repeat "keva join", or choose another data directory.',
  restoring: "Repeat that command, or choose another data directory.",
  halted: "See docs/runbooks.md, “A node has stopped for good”.",
  corrupt: REPLACE_OR_RECOVER,
  missing: `If it was moved or is not mounted, put it back. ${REPLACE_OR_RECOVER}`,
  displaced: "Put the original back before you start the node again, because a copy may lack " +
    "acknowledged writes. If it is gone, see docs/runbooks.md, “A node lost its data”.",
  version: "Start the version of Keva that wrote this directory, or a newer one.",
  full: "Free space on this file system; what is stored is safe.",
  denied: "Give the user that runs Keva read and write access to the data directory; if that is " +
    'missing, root makes it with "install -d -m 700 -o USER PATH".',
  io: "Check the device, its file system and the limits of the process, then start again.",
  mismatch: "Start the transfer again from its beginning.",
};

export function storageError(
  code: StorageErrorCode,
  path: string,
  reason: string,
  offset?: number,
): StorageError {
  const where = offset === undefined ? {} : { offset };
  return { code, path, ...where, reason, remedy: REMEDIES[code] };
}

/** The error as one line for a log or a terminal. */
export function describeStorageError(error: StorageError): string {
  return `${describeWithoutRemedy(error)}. ${error.remedy}`;
}

/** Describes the error without its remedy, for a fault that the node handles by itself. */
export function describeWithoutRemedy({ path, offset, reason }: StorageError): string {
  return `${offset === undefined ? path : `${path} at byte ${offset}`}: ${reason}`;
}

export function damagedValueError(damage: Unreadable): StorageError {
  return storageError(
    "corrupt",
    damage.path,
    describeUnreadable(damage, false),
    damage.wanted.offset,
  );
}

export function fromDiskError(error: DiskError): StorageError {
  const code = error.code === "exists" ? "io" : error.code;
  const fault = storageError(code, error.path, `${error.operation} failed: ${error.reason}`);
  return code === "io" && error.operation === "open" ? { ...fault, isOpenFailure: true } : fault;
}

/** Runs disk calls and returns a {@link DiskError} as a result. Other exceptions are rethrown. */
export function tryDisk<T>(run: () => T): Result<T, StorageError> {
  try {
    return ok(run());
  } catch (error) {
    if (error instanceof DiskError) return err(fromDiskError(error));
    throw error;
  }
}

/** {@link tryDisk} for asynchronous disk calls. */
export async function tryDiskAsync<T>(run: () => Promise<T>): Promise<Result<T, StorageError>> {
  try {
    return ok(await run());
  } catch (error) {
    if (error instanceof DiskError) return err(fromDiskError(error));
    throw error;
  }
}
