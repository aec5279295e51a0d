/** The file with a node's private key. Files that are open to other users are refused. */

import {
  CommandError,
  decodeTextFile,
  type Disk,
  DiskError,
  type Log,
  shellPath,
  utf8,
} from "../../base/mod.ts";
import { parsePrivateKey, PRIVATE_KEY_BYTES_MAX, privateKeyPem } from "../../model/keys/mod.ts";
import { writeDurably } from "../../storage/mod.ts";
import type { FileReadingContext, HostContext } from "./context.ts";

export const KEY_FILE = "node.key";

const SEED_BYTES = 32;
const WARNINGS_MAX = 100;
const GROUP_ACCESS = 0o070;
const OTHERS_ACCESS = 0o007;
const OTHERS_WRITE = 0o002;

export type WarningHandler = (warning: string) => void;

export type KeyPair = {
  readonly pem: string;
  /** The 32 bytes of the public key. */
  readonly key: Uint8Array;
};

/** Creates a key in `directory`. Resolves when it is synced to disk. */
export async function createKeyFile(
  context: HostContext,
  directory: string,
  path: string,
): Promise<KeyPair> {
  const { disk, random, ed25519 } = context.ports;
  const pem = privateKeyPem(random.bytes(SEED_BYTES));
  try {
    disk.makeDirectory(directory);
    await writeOnce(disk, path, utf8(pem));
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    if (error.code !== "exists") throw new CommandError(`cannot write ${path}: ${error.reason}`);
    throw new CommandError(
      `${path} exists already and is not overwritten; ` +
        `"keva keygen --check --out ${shellPath(directory)}" shows its public key`,
    );
  }
  return { pem, key: ed25519.publicKey(pem) };
}

/** Creates a file atomically. Throws if it exists, or if another process is writing it. */
async function writeOnce(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  const exists = new DiskError("exists", path, "open", "file exists");
  if (disk.exists(path)) throw exists;
  const lock = disk.lock(`${path}.lock`);
  if (!lock.ok) throw exists;
  try {
    if (disk.exists(path)) throw exists;
    await writeDurably(disk, path, bytes);
  } finally {
    disk.remove(`${path}.lock`);
    lock.value.release();
  }
}

/** Whether the file exists. Throws {@link CommandError} without access to the directory. */
export function hasKeyFile({ ports: { disk } }: HostContext, path: string): boolean {
  try {
    return disk.exists(path);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    throw new CommandError(
      `cannot check whether ${path} exists: ${error.reason}; its directory must belong to the ` +
        "node's user",
    );
  }
}

/** Reads a node's private key. Throws {@link CommandError} if a node cannot use it. */
export function readKeyFile(
  context: FileReadingContext,
  path: string,
  warn?: WarningHandler,
): KeyPair {
  const { disk, ed25519 } = context.ports;
  try {
    checkSecretFilePermissions(context, path, warn);
    const text = decodeTextFile(disk.read(path, PRIVATE_KEY_BYTES_MAX));
    const seed = text.ok ? parsePrivateKey(text.value) : text;
    if (!seed.ok) throw new CommandError(`${path} is not a valid key for a node: ${seed.error}`);
    const pem = privateKeyPem(seed.value);
    return { pem, key: ed25519.publicKey(pem) };
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    if (error.code === "missing") {
      throw new CommandError(`there is no ${path}; "keva keygen" creates one`);
    }
    throw new CommandError(`cannot read ${path}: ${error.reason}`);
  }
}

/**
 * Throws {@link CommandError} if other users can access the file, and DiskError if the check fails.
 * A group may have access if root or the volume has chosen it, as Kubernetes does with `fsGroup`.
 * If everybody can read a file whose mode this user cannot change, there is only a warning.
 */
export function checkSecretFilePermissions(
  { ports: { disk } }: FileReadingContext,
  path: string,
  warn?: WarningHandler,
): void {
  const { mode, isOwn, isProvided = false, hasVolumeGroup = false } = disk.permissions(path);
  const isForGroup = isProvided || hasVolumeGroup;
  if (!isOwn && !isForGroup) {
    throw new CommandError(
      `${path} belongs to another user; run this command as that user, or give the file to the ` +
        `node's user: "chown USER ${shellPath(path)}"`,
    );
  }
  if ((mode & OTHERS_ACCESS) === 0 && (isForGroup || (mode & GROUP_ACCESS) === 0)) return;
  if (isProvided && (mode & OTHERS_WRITE) === 0) {
    return warn?.(
      `${path} has mode ${octal(mode)}, so all users can read it; give it mode 0440 and the ` +
        "node's group (in Kubernetes: defaultMode and fsGroup)",
    );
  }
  throw new CommandError(
    `${path} has mode ${octal(mode)}, so other users can access it, and nodes refuse it; ` +
      `if nobody has copied it, run "chmod ${isOwn ? 600 : 640} ${shellPath(path)}"`,
  );
}

/** Logs each warning once, although the files are checked at every reload. */
export function logWarningsOnce(log: Log): WarningHandler {
  const logged = new Set<string>();
  return (warning) => {
    if (logged.size >= WARNINGS_MAX) logged.clear();
    if (!logged.has(warning)) log.warn(warning);
    logged.add(warning);
  };
}

function octal(mode: number): string {
  return mode.toString(8).padStart(4, "0");
}
