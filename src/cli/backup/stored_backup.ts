/** Reads and writes the backups that arguments name, for `keva backup` and `keva restore`. */

import {
  BACKUP_SUFFIX,
  type BackupFault,
  type BackupStore,
  checkBackup,
  type CheckedBackup,
  listFiles,
  openStore,
  pathInStore,
  readBackupTrailer,
  type RestorableBackup,
  saveBackup,
  splitLocation,
  Spool,
  type StoredFile,
  StoreError,
  unpackBackup,
} from "../../backup/mod.ts";
import {
  type BackupLocation,
  bytesText,
  type Clock,
  DiskError,
  EMPTY,
  listText,
  parseBackupLocation,
  printableText,
  type Result,
  unlessAborted,
} from "../../base/mod.ts";
import type { BackupConfig, Config } from "../../config/mod.ts";
import {
  type RecoveredState,
  type RestoredNode,
  restoreNode,
  type RestoreOptions,
} from "../../node/mod.ts";
import { imageBlocks, type ItemVisitor, UnreadableError } from "../../kv/mod.ts";
import { checkRestorable, describeStorageError, snapshotFrames } from "../../storage/mod.ts";
import { warn } from "../io/messages.ts";
import type { Context } from "../context.ts";
import { CommandError, describeError, orThrow, usageError } from "../error.ts";
import { ProgressCounter } from "../io/counter.ts";
import { openInput } from "../io/input.ts";
import { IncompleteCleanupError, runInterruptibly } from "../io/interruption.ts";
import { nodeHostAndPorts } from "../config/config_file.ts";

/** How long a command may work without yielding, and so how late it may notice a signal. */
const TURN_MS = 200;

/**
 * A clock that yields to the event loop only every `TURN_MS`. Unlike a node, a command has no
 * waiting clients, and each yield costs a millisecond or more.
 */
function seldomYielding(clock: Clock): Clock {
  let yieldedAt = clock.now();
  return {
    ...clock,
    yield: async () => {
      if (clock.now() - yieldedAt < TURN_MS) return;
      await clock.yield();
      yieldedAt = clock.now();
    },
  };
}

function backupLocation(argument: string): BackupLocation {
  const location = parseBackupLocation(argument);
  if (location.ok) return location.value;
  throw usageError(`the place of the backup ${location.error}`);
}

/** Opens a directory or an S3 store. Only S3 has settings, so only it reads the configuration. */
export async function openBackupStore(
  context: Context,
  location: BackupLocation,
  config?: BackupConfig,
): Promise<BackupStore> {
  const settings = location.kind === "path" ? {} : config?.store ??
    (await import("../connect/configured_nodes.ts")).configuredS3Settings(context) ??
    (await import("../connect/local_nodes.ts")).localS3Settings(context, location.bucket);
  return openStore(location, {
    ports: context.ports,
    settings,
    outside: context.outside,
    mayReadPipes: true,
  });
}

export type BackupReadOptions = {
  /** The backup as the user named it: a path, an S3 URL, or "-" for standard input. */
  readonly argument: string;
  readonly config?: BackupConfig | undefined;
  readonly signal?: AbortSignal;
};

type Source = { readonly path: string; readonly chunks: StoredFile };

/** What messages call the backup. */
export function backupDisplayName(argument: string): string {
  return argument === "-" ? "standard input" : argument;
}

async function open(
  context: Context,
  { argument, config, signal }: BackupReadOptions,
): Promise<Source> {
  if (argument === "-") {
    return { path: backupDisplayName(argument), chunks: piped(context, signal) };
  }
  const { place, name } = splitLocation(backupLocation(argument));
  const store = await openBackupStore(context, place, config);
  interruptBy(signal, store);
  return { path: pathInStore(store, name), chunks: store.read(name) };
}

function piped(context: Context, signal = new AbortController().signal): StoredFile {
  const missing = "standard input is a terminal; name a backup, or pipe one in";
  const chunks = openInput(context, { file: "-", missing }).chunks[Symbol.asyncIterator]();
  return {
    end: () => Promise.resolve(EMPTY),
    [Symbol.asyncIterator]: () => ({ next: () => unlessAborted(chunks.next(), signal) }),
  };
}

/**
 * Verifies a backup, and shows its items to `visitor`. Throws a {@link CommandError} if it cannot be
 * restored.
 */
export async function checkBackupFrom(
  context: Context,
  stored: BackupReadOptions,
  visitor: ItemVisitor & { afterBlock?(): Promise<void> } = {},
): Promise<CheckedBackup> {
  const source = unpackBackup(await open(context, stored), context.gunzip);
  const { afterBlock } = visitor;
  // A progress line would get between the lines that `afterBlock` prints.
  const checked = afterBlock === undefined
    ? withCounter(context, stored.signal, (options) => checkBackup(source, { ...options, visitor }))
    : checkBackup(source, { hash: context.ports.hash, pause: afterBlock, visitor });
  return valueOf(await checked);
}

/** False for a pipe, and for a file that cannot be read. */
export async function mayReadTwice(context: Context, stored: BackupReadOptions): Promise<boolean> {
  if (stored.argument === "-") return false;
  const end = await readBackupTrailer((await open(context, stored)).chunks, context.ports.hash);
  return end.ok && !end.value.mayBePipe;
}

/** Opens a backup to restore into `directory`. Throws a {@link CommandError} if it is unusable. */
async function openRestorable(
  context: Context,
  stored: BackupReadOptions & { readonly directory: string },
): Promise<RestorableBackup> {
  const { ports, gunzip } = context;
  const { path, chunks } = await open(context, stored);
  const { digest, mayBePipe } = valueOf(await readBackupTrailer(chunks, ports.hash));
  if (digest !== undefined) return { path, chunks, digest };
  // A restore needs the data's digest in advance. The backup's trailer did not provide it, so a
  // first pass over the data computes it, or finds where the file is damaged.
  const unused = checkRestorable({ ...ports, path: stored.directory });
  if (!unused.ok) throw new CommandError(describeStorageError(unused.error));
  const spool = mayBePipe ? new Spool(ports, stored.directory) : undefined;
  try {
    const first = unpackBackup({ path, chunks: spool?.filledBy(chunks) ?? chunks }, gunzip);
    const checked = valueOf(
      await withCounter(context, stored.signal, (options) => checkBackup(first, options)),
    );
    const again = spool ?? (await open(context, stored)).chunks;
    return { ...unpackBackup({ path, chunks: again }, gunzip), digest: checked.digest };
  } catch (error) {
    spool?.close();
    throw error;
  }
}

function valueOf<T>(result: Result<T, Pick<BackupFault, "reason" | "left">>): T {
  if (result.ok) return result.value;
  const { reason, left } = result.error;
  throw left === undefined ? new CommandError(reason) : new IncompleteCleanupError(reason, left);
}

type RestoreRequest = Omit<RestoreOptions, "ports" | "pause" | "onLeft"> & {
  readonly signal: AbortSignal;
};

/** What a node needs for its log and first checkpoint. */
const START_ROOM_BYTES = 4 * 1024 * 1024;

const CREDENTIALS_ARE_BACK =
  "tokens and client certificates that were revoked after this data was " +
  'saved are valid again. Before clients connect, check "keva token list", "keva ca list" and ' +
  '"keva policy list", and end them with "keva token revoke" and "keva ca revoke"';

/** Restores a backup into a data directory. Errors name any files that could not be cleaned up. */
export async function restoreDirectory(
  context: Context,
  backup: RestorableBackup,
  { signal, ...request }: RestoreRequest,
): Promise<RestoredNode> {
  const files: string[] = [];
  const onLeft = (path: string) => void files.push(path);
  try {
    const options = { ...request, ports: context.ports, onLeft };
    let dataBytes = 0;
    const restored = valueOf(
      await withCounter(context, signal, (counter) => {
        const pause = (bytes: number) => {
          dataBytes += bytes;
          return counter.pause(bytes);
        };
        return restoreNode({ ...options, pause }, backup);
      }),
    );
    if (restored.hasCredentials) warn(context, CREDENTIALS_ARE_BACK);
    const lackingBytes = dataBytes + START_ROOM_BYTES - freeBytesIn(context, request.directory);
    if (lackingBytes > 0) {
      warn(
        context,
        `the node copies its values at the first start, and accepts no write until they fit; free ` +
          `${bytesText(lackingBytes)} more on the disk of ${printableText(request.directory)}`,
      );
    }
    return restored;
  } catch (error) {
    if (files.length === 0) throw error;
    const left = `${listText(files)} could not be removed; do that before you try again`;
    throw new IncompleteCleanupError(`${describeError(error, false).text}\n${left}`, left);
  }
}

function freeBytesIn({ ports: { disk } }: Context, directory: string): number {
  try {
    return disk.freeBytes(directory);
  } catch (error) {
    // The restore has succeeded, and the node reports what is wrong with its disk.
    if (error instanceof DiskError) return Infinity;
    throw error;
  }
}

type NodeRestoreRequest =
  & Pick<RestoreOptions, "asConfigured" | "afterRevision" | "isOfJoinedNode">
  & { readonly argument: string };

/** Makes the data directory of a configured node from the backup that `argument` names. */
export function restoreConfiguredNode(
  context: Context,
  config: Config,
  { argument, ...request }: NodeRestoreRequest,
): Promise<RestoredNode> {
  return runInterruptibly(context, "nothing was restored", async (signal) => {
    const directory = config.workingDirectory;
    const stored = { argument, config: config.backup, signal, directory };
    return await restoreDirectory(context, await openRestorable(context, stored), {
      ...request,
      self: config.self.identity,
      clusterName: config.cluster.name,
      members: config.nodes.map((node) => ({
        id: node.identity,
        location: nodeHostAndPorts(node),
      })),
      directory,
      signal,
    });
  });
}

/** Encodes a recovered state as a backup, so that it can be saved or restored. */
export function encodeStateAsBackup(
  { ports: { hash } }: Context,
  { state, head }: RecoveredState,
): RestorableBackup {
  const snapshotData = state.freeze();
  async function* readBlocks() {
    try {
      yield* imageBlocks(snapshotData.blocks(), state.values);
    } catch (error) {
      if (!(error instanceof UnreadableError)) throw error;
      throw new StoreError(`${printableText(error.message)}, although it could before; try again`);
    }
  }
  const [{ digest }, blocks] = [snapshotData, readBlocks()];
  return { path: "the backup", chunks: snapshotFrames(hash, head, { blocks, digest }), digest };
}

/**
 * Returns the store and file name for a new backup. `target` is a file that does not exist yet, or
 * a directory, for which `name` is empty. Throws {@link CommandError}.
 */
export async function openBackupDestination(
  context: Context,
  target: string,
  signal?: AbortSignal,
): Promise<{ readonly store: BackupStore; readonly name: string }> {
  const location = backupLocation(target);
  const { place, name } = target.endsWith(BACKUP_SUFFIX)
    ? splitLocation(location)
    : { place: location, name: "" };
  const store = await openBackupStore(context, place);
  interruptBy(signal, store);
  // Detects an unreadable store or a taken name now, not after the whole backup was made.
  const listed = await listFiles(store);
  if (!listed.ok && name === "" && listed.error.startsWith("there is no directory")) {
    throw new CommandError(`${listed.error}, or name a file that ends in ${BACKUP_SUFFIX}`);
  }
  const names = orThrow(listed);
  if (name === "" || !names.includes(name)) return { store, name };
  throw new CommandError(`${printableText(target)} exists already, and a backup replaces no file`);
}

export type BackupToSave = {
  readonly store: BackupStore;
  readonly name: string;
  readonly chunks: AsyncIterable<Uint8Array>;
  readonly signal: AbortSignal;
};

/** Saves a backup, and checks it by reading it back. Throws {@link CommandError}. */
export async function saveBackupTo(
  context: Context,
  { store, name, chunks, signal }: BackupToSave,
): Promise<CheckedBackup> {
  interruptBy(signal, store);
  const saved = await withCounter(
    context,
    signal,
    (options) => saveBackup(store, { name, chunks }, options),
  );
  if (saved.ok || saved.error.left !== undefined) return valueOf(saved);
  throw new CommandError(`${saved.error.reason}; nothing is left of the backup`);
}

function interruptBy(signal: AbortSignal | undefined, store: BackupStore): void {
  if (signal?.aborted) store.interrupt?.();
  signal?.addEventListener("abort", () => store.interrupt?.());
}

/** Runs `read` with a progress line for the bytes read, and stops it when `signal` aborts. */
async function withCounter<T>(
  context: Context,
  signal: AbortSignal | undefined,
  read: (options: Parameters<typeof checkBackup>[1]) => Promise<T>,
): Promise<T> {
  const { hash } = context.ports;
  const clock = seldomYielding(context.ports.clock);
  const counter = new ProgressCounter(context, { verb: "read" });
  try {
    return await read({
      hash,
      pause: async (blockBytes) => {
        // `blockBytes` is 0 while a backup is being received, which has its own progress line.
        if (blockBytes > 0) counter.addBytes(blockBytes);
        await clock.yield();
        signal?.throwIfAborted();
      },
    });
  } finally {
    counter.clear();
  }
}
