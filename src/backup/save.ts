/**
 * Stores new backups. All checks of a starting node are made while the data arrives. A backup counts
 * only after it was read back from where it is stored, with the same bytes.
 */

import { type Hash, printableText, type Result } from "../base/mod.ts";
import {
  type BackupFault,
  catchStoreErrors,
  checkBackup,
  type CheckedBackup,
  type LoadOptions,
  pathInStore,
} from "./file.ts";
import { type BackupStore, discardAfterError, StoreError } from "./store.ts";

export type NewBackup = {
  readonly name: string;
  /** What these throw ends the work too. */
  readonly chunks: AsyncIterable<Uint8Array>;
};

/**
 * Calls `pause` with the bytes that were read back. After a failure, nothing is left of the backup
 * unless the fault says so. What `chunks` or `pause` throw is thrown only if nothing is left.
 */
export async function saveBackup(
  store: BackupStore,
  { name, chunks }: NewBackup,
  { hash, pause }: LoadOptions,
): Promise<Result<CheckedBackup, BackupFault>> {
  return await catchStoreErrors(async () => {
    const path = pathInStore(store, name);
    const copy = new ChunkCopy();
    const checking = checkBackup({ path, chunks: copy }, { hash, pause: () => pause(0) });
    checking.catch(() => {}); // reported when it is waited for
    const written = new Sum(hash);
    const file = await store.write(name, written.of(copy.filledBy(chunks)));
    try {
      const checked = await checking;
      if (!checked.ok) throw new StoreError(checked.error.reason);
      const stored = new Sum(hash);
      for await (const { length } of stored.of(file.read())) await pause(length);
      if (!stored.equals(written)) throw otherBytes(path);
      await file.accept();
      return checked;
    } catch (error) {
      throw await discardAfterError(file, error);
    }
  });
}

function otherBytes(path: string): StoreError {
  const name = printableText(path);
  return new StoreError(
    `${name} is damaged: it has other bytes than were written; check the disk or the store`,
  );
}

/** The length and the checksum of all bytes that pass. */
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

/** Lets a second reader read the same chunks. Each chunk goes to both readers before the next one. */
class ChunkCopy implements AsyncIterable<Uint8Array> {
  #next = Promise.withResolvers<Uint8Array | null>();
  #used = Promise.withResolvers<void>();
  #isClosed = false;

  /** For the other reader. It gets each chunk when the reader of this copy asks for the next one. */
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
