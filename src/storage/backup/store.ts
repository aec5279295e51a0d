/** Where backups are stored: a directory, or a bucket of an S3-compatible store. */

/**
 * The time limit for removing an unfinished backup when the process stops. It is well below the 10
 * seconds after which Docker kills a container.
 */
export const BACKUP_CLEANUP_TIMEOUT_MS = 3_000;
/** The suffix of a backup in a directory until it was read back and checked. */
export const TEMP_SUFFIX = ".tmp";

/** A directory or bucket with backups. Its methods reject only with {@link StoreError}. */
export interface BackupStore {
  /** The directory or bucket as the user named it, for messages. */
  readonly location: string;
  /** How many small files should be read at once. */
  readonly filesAtOnce: number;
  /** Rejects if it is certain that nothing can be stored. Sends no request to another machine. */
  check(): Promise<void>;
  /** The names of the files here, without those in subfolders. */
  list(range?: ListRange): Promise<string[]>;
  /** The store of a subfolder, which is created by its first write. */
  folder(name: string): BackupStore;
  /**
   * Stores a new file, which counts only after `accept`. The file must not exist yet. After a
   * failure nothing is left of it, unless the error is a {@link LeftoverError}.
   */
  write(
    name: string,
    chunks: AsyncIterable<Uint8Array>,
    options?: WriteOptions,
  ): Promise<UnverifiedFile>;
  read(name: string): StoredFile;
  /** Makes the listed names durable. Absent if a store lists only durable files. */
  syncNames?(): Promise<void>;
  /** Removes a file. A missing file is not an error. */
  remove(name: string): Promise<void>;
  /**
   * Makes calls that wait for the store fail soon. What was written of a new file is still removed,
   * for up to {@link BACKUP_CLEANUP_TIMEOUT_MS}. Without this method, calls end only between two
   * chunks.
   */
  interrupt?(): void;
}

/** Limits a list, because a bucket bills a request for every 1,000 names. */
export type ListRange = {
  readonly prefix?: string;
  /** Only names that sort after this one. */
  readonly after?: string;
  /** Whether the store may leave out the names that sort after `name`. */
  readonly isEnough?: (name: string) => boolean;
};

export type WriteOptions = {
  /** Spares a store the request that looks for an existing file of this name. */
  readonly isNameUnique?: boolean | undefined;
};

/**
 * The content of a file, which can be read once. Reading fails with a {@link StoreError}. Each
 * chunk is valid until the next one is read.
 */
export interface StoredFile extends AsyncIterable<Uint8Array> {
  /**
   * Reads the last bytes of the file, or all of a shorter one. It is empty for a pipe. Call this
   * first, and read the content afterwards, which closes the file.
   */
  end(lengthBytes: number): Promise<Uint8Array>;
}

/** A file that is stored, but was not read back yet. */
export interface UnverifiedFile {
  read(): AsyncIterable<Uint8Array>;
  /** Gives the file its final name, after which it counts as a backup. */
  accept(): Promise<void>;
  /** Removes the file, even after `accept` has failed. An error names what is left. */
  discard(): Promise<void>;
}

/** A failure of a store. Its message says where, what went wrong, and what to do. */
export class StoreError extends Error {
  override readonly name: string = "StoreError";
  /** Whether the directory or bucket does not exist, unlike one that cannot be reached. */
  readonly isPlaceGone: boolean = false;
}

export class NoDirectoryError extends StoreError {
  override readonly isPlaceGone = true;
}

/** A file that will never be usable, unlike one that cannot be read at the moment. */
export class DamagedFileError extends StoreError {
  override readonly name = "DamagedFileError";

  constructor(readonly damage: string) {
    super(withDamageAdvice(damage));
  }
}

export function withDamageAdvice(damage: string): string {
  return `${damage}; use another backup`;
}

/** An encrypted file that none of the given private keys opens. */
export class OtherKeyError extends StoreError {
  override readonly name = "OtherKeyError";
}

/** A file in a storage class such as Glacier, which is listed, but cannot be read. */
export class ArchivedFileError extends StoreError {
  override readonly name = "ArchivedFileError";
}

export class StoreFullError extends StoreError {
  override readonly name = "StoreFullError";
}

/** A failure after which not everything that was written could be removed. */
export class LeftoverError extends StoreError {
  override readonly name = "LeftoverError";

  /** `left` is a clause that names what is left, or may be. */
  constructor(cause: unknown, readonly left: string) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    super(`${reason.replace(/\.$/, "")}; ${left}`, { cause });
  }
}

/** Removes a new file after `error`, and returns what to throw. */
export async function discardAfterError(
  file: Pick<UnverifiedFile, "discard">,
  error: unknown,
): Promise<unknown> {
  try {
    await file.discard();
    return error;
  } catch (failure) {
    return failure instanceof StoreError ? new LeftoverError(error, failure.message) : failure;
  }
}
