/**
 * A small file that is replaced as a whole. Its content stays in memory, so that it can be compared
 * with the file, and written again if that is damaged or missing.
 */

import { bytesEqual, type Disk, ok, type Result } from "../../base/mod.ts";
import { type StorageError, storageError, tryDisk, tryDiskAsync } from "../format/errors.ts";
import { writeDurably } from "../format/segment.ts";

export class RepairableFile {
  readonly path: string;
  readonly #disk: Disk;
  /** What the file may contain: the last written content, and that of a failed write after it. */
  #contents: Uint8Array[];
  /** Calls run one after the other, so that an older content never replaces a newer one. */
  #queue: Promise<unknown> = Promise.resolve();

  /** `found` is the current content of the file, if it exists and is valid. */
  constructor(disk: Disk, path: string, found?: Uint8Array) {
    this.#disk = disk;
    this.path = path;
    this.#contents = found === undefined ? [] : [found];
  }

  write(bytes: Uint8Array): Promise<Result<void, StorageError>> {
    return this.#queued(() => this.#write(bytes));
  }

  /** Writes the newest content again. */
  rewrite(): Promise<Result<void, StorageError>> {
    return this.#queued(async () => {
      const bytes = this.#contents.at(-1);
      return bytes === undefined ? ok() : await this.#write(bytes);
    });
  }

  /** Compares the file with the content in memory, and returns an error if they differ. */
  check(): Promise<StorageError | undefined> {
    return this.#queued(() => {
      if (this.#contents.length === 0) return undefined;
      const sizeBytesMax = Math.max(...this.#contents.map(({ length }) => length));
      const read = tryDisk(() => this.#disk.read(this.path, sizeBytesMax));
      if (!read.ok) return read.error;
      if (this.#contents.some((bytes) => bytesEqual(bytes, read.value))) return undefined;
      return storageError("corrupt", this.path, "it differs from what was written");
    });
  }

  /** Resolves when all calls so far have ended. */
  get idle(): Promise<unknown> {
    return this.#queue;
  }

  async #write(bytes: Uint8Array): Promise<Result<void, StorageError>> {
    const written = await tryDiskAsync(() => writeDurably(this.#disk, this.path, bytes));
    if (written.ok) this.#contents = [bytes];
    else if (this.#contents.length > 0) this.#contents = [this.#contents[0] as Uint8Array, bytes];
    return written;
  }

  #queued<T>(run: () => T | Promise<T>): Promise<T> {
    const result = this.#queue.then(run);
    this.#queue = result;
    return result;
  }
}
