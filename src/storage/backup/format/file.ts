/** Reads and checks backups. */

import {
  concat,
  EMPTY,
  err,
  type Hash,
  ok,
  printableText,
  type Result,
} from "../../../base/mod.ts";
import { LEVELS } from "../../../model/mod.ts";
import {
  checkSnapshotData,
  type ItemVisitor,
  type KvState,
  type RecordSource,
} from "../../../state/kv/mod.ts";
import {
  BackupReader,
  type BackupSource,
  checkBackupFrames,
  SNAPSHOT_LEVEL_BYTES,
  snapshotLevelOf,
  type StorageError,
} from "../../mod.ts";
import {
  ArchivedFileError,
  type BackupStore,
  DamagedFileError,
  LeftoverError,
  type ListRange,
  OtherKeyError,
  StoreError,
  StoreFullError,
  withDamageAdvice,
} from "../store.ts";

export type CheckedBackup = {
  readonly head: BackupReader["head"];
  readonly sizeBytes: number;
  /** The number of items. */
  readonly size: number;
  readonly digest: string;
  readonly records: RecordSource;
  readonly leases: Pick<KvState["leases"], "get">;
};

export type LoadOptions = {
  readonly hash: Hash;
  /** Called after each block, so that other work goes on. It can throw to cancel the reading. */
  readonly pause: (blockBytes: number) => Promise<void>;
};

/** Why a backup could not be read or written. `reason` is one clause that names the file. */
export type BackupFault = {
  readonly reason: string;
  /** If `reason` advises another backup: the same text without that advice. */
  readonly damage?: string;
  /** True if the backup can never be restored, false if another attempt may succeed. */
  readonly isDamaged: boolean;
  /** Names what could not be removed after the failure. `reason` ends with this text. */
  readonly left?: string;
  readonly isStoreFull?: true;
  readonly isOtherKey?: true;
  readonly isArchived?: true;
  readonly isPlaceGone?: true;
};

export type BackupCheck<T> = (
  source: BackupSource,
  options: LoadOptions,
) => Promise<Result<T, BackupFault>>;

/** Says why a backup cannot be restored. It keeps no items, because they may not fit in memory. */
export async function checkBackup(
  source: BackupSource,
  options: LoadOptions & { readonly visitor?: ItemVisitor | undefined },
): Promise<Result<CheckedBackup, BackupFault>> {
  return await readBackup(source, async (reader) => {
    const summary = await checkSnapshotData(reader, options);
    if (!summary.ok) return summary;
    const { head, sizeBytes } = reader;
    const { size, recordSource: records, leases } = summary.value;
    const digest = summary.value.digest();
    const fault = checkHeadRevisionMatchesData(reader, summary.value);
    return fault === undefined
      ? ok({ head, sizeBytes, size, digest, records, leases })
      : err(fault);
  }, options.hash);
}

/** A complete and undamaged backup whose data only a later version can read. */
export type NewerBackup = { readonly newerLevel: number; readonly sizeBytes: number };

/** Like {@link checkBackup}, but also accepts a backup of a later version, by its checksums. */
export async function checkBackupOfAnyLevel(
  { path, chunks }: BackupSource,
  options: LoadOptions,
): Promise<Result<CheckedBackup | NewerBackup, BackupFault>> {
  const rest = chunks[Symbol.asyncIterator]();
  let beginning: Uint8Array = EMPTY;
  async function* all() {
    yield beginning;
    yield* { [Symbol.asyncIterator]: () => rest };
  }
  try {
    while (beginning.length < SNAPSHOT_LEVEL_BYTES) {
      const next = await rest.next();
      if (next.done) break;
      beginning = concat([beginning, next.value]);
    }
    const [source, level] = [{ path, chunks: all() }, snapshotLevelOf(beginning, options.hash)];
    if (level <= LEVELS.max) return await checkBackup(source, options);
    const size = await checkBackupFrames(source, options.hash);
    return size.ok
      ? ok({ newerLevel: level, sizeBytes: size.value })
      : err(toBackupFault(path, size.error));
  } finally {
    await rest.return?.();
  }
}

/** Opens a backup, calls `read`, and closes it. If `read` fails with a string, it means damage. */
export async function readBackup<T>(
  source: BackupSource,
  read: (reader: BackupReader) => Promise<Result<T, StorageError | string | BackupFault>>,
  hash: Hash,
): Promise<Result<T, BackupFault>> {
  return await catchStoreErrors(async () => {
    const opened = await BackupReader.open(source, hash);
    if (!opened.ok) return err(toBackupFault(source.path, opened.error));
    const reader = opened.value;
    try {
      const content = await read(reader);
      return content.ok ? content : err(toBackupFault(source.path, content.error));
    } finally {
      await reader.close();
    }
  });
}

export function checkHeadRevisionMatchesData(
  { head }: BackupReader,
  { applied }: { readonly applied: number },
): string | undefined {
  const isSame = applied === head.ref.position.index;
  return isSame ? undefined : "its head and its data have different revisions";
}

/** The names of the files in `store`. */
export function listFiles(
  store: BackupStore,
  range?: ListRange,
): Promise<Result<string[], string>> {
  return tryStore(() => store.list(range));
}

/** Fails if it is certain that the store cannot be written to. */
export function checkStore(store: BackupStore): Promise<Result<void, string>> {
  return tryStore(() => store.check());
}

/** Runs calls of a store, and returns the message of a {@link StoreError} instead of throwing. */
export async function tryStore<T>(run: () => Promise<T>): Promise<Result<T, string>> {
  const result = await catchStoreErrors(async () => ok(await run()));
  return result.ok ? result : err(result.error.reason);
}

export function pathInStore({ location }: BackupStore, name: string): string {
  return location === "." ? name : `${location.replace(/\/+$/, "")}/${name}`;
}

export function sourceInStore(store: BackupStore, name: string): BackupSource {
  return { path: pathInStore(store, name), chunks: store.read(name) };
}

export async function catchStoreErrors<T>(
  run: () => Promise<Result<T, BackupFault>>,
): Promise<Result<T, BackupFault>> {
  try {
    return await run();
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    const fault: BackupFault = {
      reason: error.message,
      isDamaged: error instanceof DamagedFileError,
      ...error instanceof DamagedFileError && { damage: error.damage },
      ...error instanceof StoreFullError && { isStoreFull: true },
      ...error instanceof OtherKeyError && { isOtherKey: true },
      ...error instanceof ArchivedFileError && { isArchived: true },
      ...error.isPlaceGone && { isPlaceGone: true },
    };
    return err(error instanceof LeftoverError ? { ...fault, left: error.left } : fault);
  }
}

export function toBackupFault(
  path: string,
  error: StorageError | string | BackupFault,
): BackupFault {
  const name = printableText(path);
  if (typeof error !== "string" && "isDamaged" in error) return error;
  if (typeof error === "string") return damageFault(`${name} is damaged: ${error}`);
  const { code, reason, offset } = error;
  switch (code) {
    case "foreign":
      return { reason: `${name} cannot be used: ${reason}`, isDamaged: true };
    case "version": {
      const text = `${name} was written by a newer version of Keva; use that version`;
      return { reason: text, isDamaged: false };
    }
    case "corrupt":
      return damageFault(`${name} is damaged or incomplete: ${reason}, at byte ${offset}`);
    default:
      return { reason: `cannot read ${name}: ${reason}`, isDamaged: false };
  }
}

function damageFault(damage: string): BackupFault {
  return { reason: withDamageAdvice(damage), damage, isDamaged: true };
}

/** The text of a fault for a file that the user has not chosen, and so cannot replace by another. */
export function withoutDamageAdvice({ damage, reason }: BackupFault): string {
  return damage ?? reason;
}
