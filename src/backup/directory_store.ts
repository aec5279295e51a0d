/** Backups in a directory. A file has a temporary name until it is accepted. */

import { type Disk, DiskError, type DiskFile, printableText } from "../base/mod.ts";
import { BulkWriter } from "../storage/mod.ts";
import { type BackupStore, type NewFile, type StoredFile, StoreError } from "./store.ts";

const TEMPORARY = ".tmp";
const READ_BYTES = 256 * 1024;

export class DirectoryStore implements BackupStore {
  readonly location: string;
  readonly #disk: Disk;
  /** With a slash at its end; empty for the current directory. */
  readonly #prefix: string;

  /** `directory` may be empty for the current one. */
  constructor(disk: Disk, directory: string) {
    this.location = directory || ".";
    this.#disk = disk;
    this.#prefix = directory === "" ? "" : directory.replace(/\/*$/, "/");
  }

  /** Creates a file and removes it, because permissions do not say everything. */
  async check(): Promise<void> {
    await this.list();
    const path = `${this.#prefix}keva-check${TEMPORARY}`;
    await guard(`cannot write into the directory ${this.location}`, () => {
      this.#disk.remove(path);
      this.#disk.open(path, "create").close();
      this.#disk.remove(path);
    });
  }

  list(): Promise<string[]> {
    return guard(`cannot read the directory ${this.location}`, () => {
      const names = this.#disk.list(this.location);
      if (names.length > 0 || this.#disk.exists(this.location)) return names;
      throw new StoreError(`there is no directory ${printableText(this.location)}; create it`);
    });
  }

  async write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<NewFile> {
    const path = this.#prefix + name;
    const temporary = path + TEMPORARY;
    const what = `cannot write ${path}`;
    const file = await guard(what, () => {
      this.#refuseExisting(path);
      return this.#create(temporary);
    });
    const discard = () => guard(what, () => this.#disk.remove(temporary));
    try {
      await guard(what, () => store(this.#disk, file, chunks));
    } catch (error) {
      await discard().catch(() => {}); // the first error says more
      throw error;
    }
    return {
      read: () => this.read(name + TEMPORARY),
      discard,
      accept: () =>
        guard(what, async () => {
          this.#refuseExisting(path);
          this.#disk.rename(temporary, path);
          // After a power failure, the file would only have its temporary name.
          await this.#disk.syncDirectory(this.location);
        }),
    };
  }

  read(name: string): StoredFile {
    const path = this.#prefix + name;
    const what = `cannot read ${path}`;
    let file: DiskFile | undefined;
    // Once, because a pipe cannot be opened again.
    const open = () => guard(what, () => file ??= this.#disk.open(path, "read"));
    return {
      end: async (lengthBytes) => await lastBytes(await open(), lengthBytes, what),
      async *[Symbol.asyncIterator]() {
        yield* chunksOf(await open(), what);
      },
    };
  }

  remove(name: string): Promise<void> {
    return guard(`cannot remove ${this.#prefix}${name}`, () => {
      this.#disk.remove(this.#prefix + name);
    });
  }

  #refuseExisting(path: string): void {
    if (!this.#disk.exists(path)) return;
    throw new StoreError(`${printableText(path)} exists already, and a backup replaces no file`);
  }

  #create(path: string): DiskFile {
    if (!this.#disk.exists(path)) return this.#disk.open(path, "create");
    throw new StoreError(
      `${printableText(path)} exists: another process writes this backup, or one was killed; in ` +
        "that case remove the file",
    );
  }
}

/** Empty for a pipe, whose size is 0. */
async function lastBytes(
  file: DiskFile,
  lengthBytes: number,
  what: string,
): Promise<Uint8Array> {
  return await guard(what, () => {
    const offset = file.size() - lengthBytes;
    const bytes = new Uint8Array(offset < 0 ? 0 : lengthBytes);
    return bytes.length === 0 ? bytes : bytes.subarray(0, file.readAt(offset, bytes));
  });
}

async function* chunksOf(
  file: DiskFile,
  what: string,
): AsyncGenerator<Uint8Array, void, void> {
  try {
    const buffer = new Uint8Array(READ_BYTES);
    for (let offset = 0;;) {
      const length = await guard(what, () => file.readAt(offset, buffer));
      if (length > 0) yield buffer.subarray(0, length);
      if (length < READ_BYTES) return;
      offset += length;
    }
  } finally {
    file.close();
  }
}

async function store(disk: Disk, file: DiskFile, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  let writer: BulkWriter | undefined;
  try {
    writer = new BulkWriter(disk, file);
    for await (const chunk of chunks) await writer.append(chunk);
    await writer.finish();
  } finally {
    writer?.close();
    file.close();
  }
}

async function guard<T>(what: string, run: () => T | Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    throw new StoreError(`${printableText(what)}: ${error.reason}`);
  }
}
