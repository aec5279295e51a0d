/** Backups in files and in stores that arguments name, for `keva backup` and `keva restore`. */

import {
  type BackupStore,
  type CheckedBackup,
  digestIn,
  listFiles,
  loadBackup,
  type LoadedBackup,
  openStore,
  pathIn,
  type RestorableBackup,
  saveBackup,
  splitLocation,
  type StoredFile,
  SUFFIX,
} from "../backup/mod.ts";
import {
  type BackupLocation,
  type Clock,
  parseBackupLocation,
  printableText,
} from "../base/mod.ts";
import type { BackupConfig } from "../config/mod.ts";
import { type BackupSource, snapshotFrames } from "../storage/mod.ts";
import type { Context } from "./context.ts";
import { Counter } from "./counter.ts";
import { CommandError, usageError } from "./error.ts";
import { LeftBehindError } from "./interruption.ts";

/** How late a command may notice a signal. */
const TURN_MS = 200;

/**
 * For long work of a command. Unlike a node it has no clients that wait, and each pause costs a
 * millisecond or more.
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

/** Throws {@link CommandError}. */
function backupLocation(argument: string): BackupLocation {
  const location = parseBackupLocation(argument);
  if (location.ok) return location.value;
  throw usageError(`the place of the backup ${location.error}`);
}

/** Settings for stores are optional, so only they need a configuration. */
export async function storeAt(
  context: Context,
  location: BackupLocation,
  config?: BackupConfig,
): Promise<BackupStore> {
  const settings = location.kind === "path"
    ? {}
    : config?.store ?? (await import("./configured_nodes.ts")).configuredStore(context);
  return openStore(location, { ports: context.ports, settings, outside: context.outside });
}

export type StoredBackup = {
  /** The argument of the command. */
  readonly argument: string;
  readonly config?: BackupConfig | undefined;
  readonly signal?: AbortSignal;
};

type Source = { readonly path: string; readonly chunks: StoredFile };

async function open(context: Context, { argument, config, signal }: StoredBackup): Promise<Source> {
  const { place, name } = splitLocation(backupLocation(argument));
  const store = await storeAt(context, place, config);
  interruptBy(signal, store);
  return { path: pathIn(store, name), chunks: store.read(name) };
}

/** Throws a {@link CommandError} that says why the backup cannot be restored. */
export async function loadStored(context: Context, stored: StoredBackup): Promise<LoadedBackup> {
  return await load(context, await open(context, stored), stored.signal);
}

async function load(
  context: Context,
  source: BackupSource,
  signal: AbortSignal | undefined,
): Promise<LoadedBackup> {
  const loaded = await withCounter(context, signal, (options) => loadBackup(source, options));
  if (loaded.ok) return loaded.value;
  throw new CommandError(loaded.error.reason);
}

/** Throws a {@link CommandError} that says why the backup cannot be restored. */
export async function restorable(
  context: Context,
  stored: StoredBackup,
): Promise<RestorableBackup> {
  const source = await open(context, stored);
  const digest = await digestIn(source.chunks, context.ports.hash);
  if (!digest.ok) throw new CommandError(digest.error.reason);
  if (digest.value !== undefined) return { ...source, digest: digest.value };
  // Pipes must be read first. If the end is damaged, this finds out where the damage begins.
  return backupOf(context, await load(context, source, stored.signal));
}

/** A loaded state as a backup. */
export function backupOf(
  { ports: { hash } }: Context,
  { state, head }: Pick<LoadedBackup, "state" | "head">,
): RestorableBackup {
  const image = state.freeze();
  const chunks = ReadableStream.from(snapshotFrames(hash, head, image));
  return { path: "the backup", chunks, digest: image.digest };
}

/**
 * Where a new backup is stored. `target` is a file that does not exist yet, or a directory; then
 * the name is empty. Throws {@link CommandError}.
 */
export async function placeFor(
  context: Context,
  target: string,
  signal?: AbortSignal,
): Promise<{ readonly store: BackupStore; readonly name: string }> {
  const location = backupLocation(target);
  const { place, name } = target.endsWith(SUFFIX)
    ? splitLocation(location)
    : { place: location, name: "" };
  const store = await storeAt(context, place);
  interruptBy(signal, store);
  // Sooner than after the whole backup was made.
  const names = await listFiles(store);
  if (!names.ok) throw new CommandError(names.error);
  if (name === "" || !names.value.includes(name)) return { store, name };
  throw new CommandError(`${printableText(target)} exists already, and a backup replaces no file`);
}

export type NewBackup = {
  readonly store: BackupStore;
  readonly name: string;
  readonly chunks: AsyncIterable<Uint8Array>;
  readonly signal: AbortSignal;
};

/** Throws {@link CommandError}. */
export async function saveStored(
  context: Context,
  { store, name, chunks, signal }: NewBackup,
): Promise<CheckedBackup> {
  interruptBy(signal, store);
  const saved = await withCounter(
    context,
    signal,
    (options) => saveBackup(store, { name, chunks }, options),
  );
  if (saved.ok) return saved.value;
  const { reason, left } = saved.error;
  if (left !== undefined) throw new LeftBehindError(reason, left);
  throw new CommandError(`${reason}; nothing is left of the backup`);
}

function interruptBy(signal: AbortSignal | undefined, store: BackupStore): void {
  if (signal?.aborted) store.interrupt?.();
  signal?.addEventListener("abort", () => store.interrupt?.());
}

/** Shows how much of a backup is read, and ends the work if `signal` does. */
export async function withCounter<T>(
  context: Context,
  signal: AbortSignal | undefined,
  read: (options: Parameters<typeof loadBackup>[1]) => Promise<T>,
): Promise<T> {
  const { hash } = context.ports;
  const clock = seldomYielding(context.ports.clock);
  const counter = new Counter(context, { verb: "read" });
  try {
    return await read({
      hash,
      pause: async (blockBytes) => {
        // Nothing is read back while a backup arrives, and another counter is shown then.
        if (blockBytes > 0) counter.addBytes(blockBytes);
        await clock.yield();
        signal?.throwIfAborted();
      },
    });
  } finally {
    counter.clear();
  }
}
