/**
 * Stores new backups. While the data arrives, it is checked as a node would check it on loading. A
 * backup counts only after it was read back from where it is stored, with the same bytes.
 */

import { type Hash, printableText, type Result } from "../../../base/mod.ts";
import { CHECKSUM_SUFFIX, checksumFileContent, type Encryption } from "../format/encryption.ts";
import {
  type BackupCheck,
  type BackupFault,
  catchStoreErrors,
  type LoadOptions,
  pathInStore,
} from "../format/file.ts";
import { type BackupStore, discardAfterError, StoreError, type WriteOptions } from "../store.ts";

export type NewFile = WriteOptions & {
  /** The name in the store, as `storedName` gives it. */
  readonly name: string;
  /** The content of the file. An error that this iterable throws cancels the backup. */
  readonly chunks: AsyncIterable<Uint8Array>;
};

export type SaveOptions = LoadOptions & { readonly encryption?: Encryption | undefined };

/**
 * Writes a backup, checks it and reads it back, calling `pause` after each piece. After a failure,
 * the file is removed, or the returned fault says that it is left. An exception from `chunks` or
 * `pause` is rethrown only if nothing is left.
 */
export async function saveBackup<T>(
  store: BackupStore,
  { name, chunks }: NewFile,
  options: SaveOptions & { readonly check: BackupCheck<T> },
): Promise<Result<T, BackupFault>> {
  const { hash, pause } = options;
  return await catchStoreErrors(async () => {
    const copy = new ChunkCopy();
    const source = { path: pathInStore(store, name), chunks: copy };
    const checking = options.check(source, { hash, pause: () => pause(0) });
    checking.catch(() => {}); // a failure is reported at the `await` below
    const check = async () => {
      const checked = await checking;
      if (!checked.ok) throw new StoreError(checked.error.reason);
    };
    await saveFile(store, { name, chunks: copy.filledBy(chunks) }, { ...options, check });
    return await checking;
  });
}

/** Writes a file and reads it back. `check` may reject it in between. Throws like the store. */
export async function saveFile(
  store: BackupStore,
  { name, chunks, ...how }: NewFile,
  { hash, pause, encryption, check }: SaveOptions & { readonly check?: () => Promise<void> },
): Promise<void> {
  const { age, recipients = [], refusal } = encryption ?? {};
  if (refusal !== undefined) throw new StoreError(refusal);
  const sha256 = recipients.length > 0 ? age?.sha256() : undefined;
  const content = age && sha256 ? age.encrypt(chunks, recipients) : chunks;
  const written = new Sum(hash);
  const file = await store.write(name, written.of(content), how);
  try {
    await check?.();
    const stored = new Sum(hash);
    for await (const chunk of stored.of(file.read())) {
      sha256?.update(chunk);
      await pause(chunk.length);
    }
    if (!stored.equals(written)) throw otherBytes(pathInStore(store, name));
    if (sha256 !== undefined) {
      const line = checksumFileContent(name, sha256.hex());
      const checksum = { ...how, name: name + CHECKSUM_SUFFIX, chunks: once(line) };
      await saveFile(store, checksum, { hash, pause });
    }
    await file.accept();
  } catch (error) {
    throw await discardAfterError(file, error);
  }
}

async function* once(bytes: Uint8Array): AsyncGenerator<Uint8Array, void, void> {
  yield await Promise.resolve(bytes);
}

function otherBytes(path: string): StoreError {
  const name = printableText(path);
  return new StoreError(
    `${name} is damaged: it has other bytes than were written; check the disk or the object storage`,
  );
}

/** Computes the length and the checksum of a stream of chunks while it is read. */
class Sum {
  readonly #hash: Hash;
  #length = 0;
  #check = 0;

  constructor(hash: Hash) {
    this.#hash = hash;
  }

  async *of(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, void> {
    for await (const chunk of chunks) {
      this.#length += chunk.length;
      this.#check = this.#hash.crc32(chunk, this.#check);
      yield chunk;
    }
  }

  equals(other: Sum): boolean {
    return this.#length === other.#length && this.#check === other.#check;
  }
}

/** Lets two readers share one stream. Each chunk goes to both before the next one is read. */
class ChunkCopy implements AsyncIterable<Uint8Array> {
  #next = Promise.withResolvers<Uint8Array | null>();
  #used = Promise.withResolvers<void>();
  #isClosed = false;

  /** Yields each of `chunks` after the reader that iterates over this object is done with it. */
  async *filledBy(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, void> {
    try {
      for await (const chunk of chunks) {
        if (!this.#isClosed) {
          this.#used = Promise.withResolvers();
          this.#next.resolve(chunk);
          await this.#used.promise;
        }
        yield chunk;
      }
    } finally {
      this.#next.resolve(null);
    }
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void, void> {
    try {
      for (let chunk = await this.#next.promise; chunk !== null; chunk = await this.#next.promise) {
        yield chunk;
        this.#next = Promise.withResolvers();
        this.#used.resolve();
      }
    } finally {
      this.#isClosed = true;
      this.#used.resolve();
    }
  }
}
