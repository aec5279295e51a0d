/** Reads and writes the backups that arguments name, for `keva backup` and `keva restore`. */

import {
  BACKUP_SUFFIX,
  type BackupCheck,
  type BackupFault,
  type BackupStore,
  catchStoreErrors,
  checkBackup,
  type CheckedBackup,
  ENCRYPTED_SUFFIX,
  type Encryption,
  type LaterOptions,
  pathInStore,
  readBackupTrailer,
  type RestorableBackup,
  saveBackup,
  splitLocation,
  Spool,
  type StoredFile,
  storedName,
  StoreError,
  unpackBackup,
  type Unpacking,
} from "../../storage/backup/mod.ts";
import {
  type Clock,
  CommandError,
  EMPTY,
  ok,
  printableText,
  type Result,
  unlessAborted,
  usageError,
} from "../../base/mod.ts";
import { type BackupLocation, parseBackupLocation } from "../../model/mod.ts";
import type { BackupConfig } from "../../server/config/mod.ts";
import {
  imageBlocks,
  type ItemVisitor,
  type KvState,
  type SnapshotData,
  UnreadableError,
} from "../../state/kv/mod.ts";
import type { RecoveredState } from "../../server/setup/mod.ts";
import { checkRestorable, describeStorageError, snapshotFrames } from "../../storage/mod.ts";
import { IncompleteCleanupError } from "../common/mod.ts";
import { GIVE_RECIPIENTS } from "./age_keys.ts";
import type { BackupApp } from "./backup_app.ts";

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

export function backupLocation(argument: string): BackupLocation {
  const location = parseBackupLocation(argument);
  if (location.ok) return location.value;
  throw usageError(`the backup location ${location.error}`);
}

export type BackupReadOptions = {
  /** The backup as the user named it: a path, an S3 URL, or "-" for standard input. */
  readonly argument: string;
  readonly config?: BackupConfig | undefined;
  readonly signal?: AbortSignal | undefined;
  /** The private keys for an encrypted backup. */
  readonly identities?: readonly string[];
  /** Set if `argument` is a place: the state that was rebuilt from it. */
  readonly moment?: {
    readonly revision: number;
    readonly timeMs: number;
    readonly clusterId: string;
    readonly isNewest: boolean;
    open(): RestorableBackup;
  };
};

type Source = { readonly path: string; readonly chunks: StoredFile };

/** What messages call the backup. */
export function backupDisplayName(argument: string): string {
  return argument === "-" ? "standard input" : argument;
}

async function open(
  app: BackupApp,
  { argument, config, signal }: BackupReadOptions,
): Promise<Source> {
  if (argument === "-") {
    return { path: backupDisplayName(argument), chunks: piped(app, signal) };
  }
  const { place, name } = splitLocation(backupLocation(argument));
  const store = await app.openStore(place, config);
  interruptBy(signal, store);
  return { path: pathInStore(store, name), chunks: store.read(name) };
}

function piped(app: BackupApp, signal = new AbortController().signal): StoredFile {
  const chunks = app.piped()[Symbol.asyncIterator]();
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
  app: BackupApp,
  stored: BackupReadOptions,
  visitor: ItemVisitor & { afterBlock?(): Promise<void> } = {},
): Promise<CheckedBackup> {
  const source = stored.moment?.open() ??
    unpackBackup(await open(app, stored), unpackingOf(app, stored));
  const { afterBlock } = visitor;
  const clock = seldomYielding(app.ports.clock);
  const pause = async () => {
    await afterBlock?.();
    await clock.yield();
    stored.signal?.throwIfAborted();
  };
  // A progress line would get between the lines that `afterBlock` prints.
  const checked = afterBlock === undefined
    ? withCounter(app, stored.signal, (options) => checkBackup(source, { ...options, visitor }))
    : checkBackup(source, { hash: app.ports.hash, pause, visitor });
  return valueOf(await checked);
}

function unpackingOf(
  { gunzip, age }: BackupApp,
  { identities = [] }: BackupReadOptions,
): Unpacking {
  return { gunzip, age, identities };
}

/** False for a pipe, and for a file that cannot be read. */
export async function mayReadTwice(app: BackupApp, stored: BackupReadOptions): Promise<boolean> {
  if (stored.moment !== undefined) return true;
  if (stored.argument === "-") return false;
  const end = await readBackupTrailer((await open(app, stored)).chunks, app.ports.hash);
  return end.ok && !end.value.mayBePipe;
}

/** Opens a backup to restore into `directory`. Throws a {@link CommandError} if it is unusable. */
export async function openRestorable(
  app: BackupApp,
  stored: BackupReadOptions & { readonly directory: string },
): Promise<RestorableBackup> {
  if (stored.moment !== undefined) return stored.moment.open();
  const [{ ports }, unpacking] = [app, unpackingOf(app, stored)];
  const { path, chunks } = await open(app, stored);
  const { digest, mayBePipe } = valueOf(await readBackupTrailer(chunks, ports.hash));
  if (digest !== undefined) return { path, chunks, digest };
  // A restore needs the data's digest in advance. The backup's trailer did not provide it, so a
  // first pass over the data computes it, or finds where the file is damaged.
  checkUnused(app, stored.directory);
  const spool = mayBePipe ? new Spool(ports, stored.directory) : undefined;
  try {
    const first = unpackBackup({ path, chunks: spool?.filledBy(chunks) ?? chunks }, unpacking);
    const checked = valueOf(
      await withCounter(app, stored.signal, (options) => checkBackup(first, options)),
    );
    const again = spool ?? (await open(app, stored)).chunks;
    const source = unpackBackup({ path, chunks: again }, unpacking);
    return { ...source, digest: checked.digest, content: checked };
  } catch (error) {
    spool?.close();
    throw error;
  }
}

/** Refuses a directory with data, before anything temporary is stored in it. */
export function checkUnused({ ports }: BackupApp, directory: string): void {
  const unused = checkRestorable({ ...ports, path: directory });
  if (!unused.ok) throw new CommandError(describeStorageError(unused.error));
}

export function valueOf<T>(result: Result<T, Pick<BackupFault, "reason" | "left">>): T {
  if (result.ok) return result.value;
  const { reason, left } = result.error;
  throw left === undefined ? new CommandError(reason) : new IncompleteCleanupError(reason, left);
}

/** Encodes a recovered state as a backup, so that it can be saved or restored. */
export function encodeStateAsBackup(
  app: BackupApp,
  { state, head }: RecoveredState,
): RestorableBackup {
  return encodeImageAsBackup(app, { head, image: state.freeze(), values: state.values });
}

export function encodeImageAsBackup(
  { ports: { hash } }: BackupApp,
  { head, image: snapshotData, values }: Pick<RecoveredState, "head"> & {
    readonly image: SnapshotData;
    readonly values: KvState["values"];
  },
): RestorableBackup {
  async function* readBlocks() {
    try {
      yield* imageBlocks(snapshotData.blocks(), values);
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
 * a directory, for which `name` is empty. Without `encryption`, nobody has asked for clear text, so
 * a place with encrypted backups is refused. Throws {@link CommandError}.
 */
export async function openBackupDestination(
  app: BackupApp,
  target: string,
  { signal, encryption }: Partial<Pick<BackupToSave, "signal" | "encryption">>,
): Promise<{ readonly store: BackupStore; readonly name: string }> {
  const plain = target.endsWith(BACKUP_SUFFIX + ENCRYPTED_SUFFIX)
    ? target.slice(0, -ENCRYPTED_SUFFIX.length)
    : target;
  if (plain !== target && !encryption?.recipients.length) {
    throw usageError(`a backup whose name ends in ${ENCRYPTED_SUFFIX} needs --age-recipient`);
  }
  const location = backupLocation(plain);
  const file = plain.endsWith(BACKUP_SUFFIX) ? splitLocation(location) : undefined;
  const [place, name] = file ? [file.place, storedName(file.name, encryption)] : [location, ""];
  const store = await app.openStore(place);
  interruptBy(signal, store);
  // Detects an unreadable store or a taken name now, not after the whole backup was made.
  const listed = await catchStoreErrors(async () => ok(await store.list()));
  if (!listed.ok) {
    const { reason, isPlaceGone } = listed.error;
    const mayMeanFile = isPlaceGone && place.kind === "path" && name === "";
    throw new CommandError(
      mayMeanFile ? `${reason}, or name a file that ends in ${BACKUP_SUFFIX}` : reason,
    );
  }
  const names = listed.value;
  const hasEncrypted = names.some((one) => one.endsWith(BACKUP_SUFFIX + ENCRYPTED_SUFFIX));
  if (hasEncrypted && encryption === undefined) {
    const shown = printableText(store.location);
    throw new CommandError(`other backups in ${shown} are encrypted; ${GIVE_RECIPIENTS}`);
  }
  if (name === "" || !names.includes(name)) return { store, name };
  const path = printableText(file && name !== file.name ? pathInStore(store, name) : target);
  throw new CommandError(`${path} exists already, and a backup replaces no file`);
}

export type BackupToSave = {
  readonly store: BackupStore;
  readonly name: string;
  readonly chunks: AsyncIterable<Uint8Array>;
  readonly signal: AbortSignal;
  readonly encryption: Encryption | undefined;
};

/** Saves a backup, and checks it by reading it back. Throws {@link CommandError}. */
export async function saveBackupTo<T>(
  app: BackupApp,
  { store, name, chunks, signal, encryption, check }: BackupToSave & {
    readonly check: BackupCheck<T>;
  },
): Promise<T> {
  interruptBy(signal, store);
  const saved = await withCounter(
    app,
    signal,
    (options) => saveBackup(store, { name, chunks }, { ...options, encryption, check }),
  );
  if (saved.ok || saved.error.left !== undefined) return valueOf(saved);
  throw new CommandError(`${saved.error.reason}; nothing is left of the backup`);
}

export function interruptBy(signal: AbortSignal | undefined, store: BackupStore): void {
  if (signal?.aborted) store.interrupt?.();
  signal?.addEventListener("abort", () => store.interrupt?.());
}

export type Reading = Pick<LaterOptions, "store" | "unpack" | "hash" | "pause">;

export type StoreAccess = Pick<BackupReadOptions, "identities" | "signal"> & {
  readonly store: BackupStore;
};

export function readingIn<T>(
  app: BackupApp,
  { store, identities = [], signal }: StoreAccess,
  read: (reading: Reading) => Promise<T>,
): Promise<T> {
  const unpack: Reading["unpack"] = (source) => unpackBackup(source, { ...app, identities });
  return withCounter(app, signal, (options) => read({ ...options, store, unpack }));
}

/** Runs `read` with a progress line for the bytes read, and stops it when `signal` aborts. */
export async function withCounter<T>(
  app: BackupApp,
  signal: AbortSignal | undefined,
  read: (
    options: Parameters<typeof checkBackup>[1] & { onProgress(count: number, total: number): void },
  ) => Promise<T>,
): Promise<T> {
  const { hash } = app.ports;
  const clock = seldomYielding(app.ports.clock);
  const counter = app.progress();
  try {
    return await read({
      hash,
      onProgress: (count, total) => {
        counter.files = { count, total };
        counter.addBytes(0);
        signal?.throwIfAborted();
      },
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
