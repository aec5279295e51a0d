/** Backups in a directory. A file has a temporary name until it was read back and checked. */

import {
  type BackgroundFile,
  DiskError,
  FileTimeoutError,
  printableText,
  TimeLimitedFiles,
  type TimeLimitedFilesPorts,
} from "../../../base/mod.ts";
import { BulkWriter, suppressUnhandledRejection } from "../../mod.ts";
import {
  BACKUP_CLEANUP_TIMEOUT_MS,
  type BackupStore,
  discardAfterError,
  type ListRange,
  NoDirectoryError,
  type StoredFile,
  StoreError,
  StoreFullError,
  TEMP_SUFFIX,
  type UnverifiedFile,
} from "../store.ts";

const READ_BYTES = 1024 * 1024;
/** The time limit for reading a pipe is long, because the program that writes to it may be slow. */
const PIPE_TIMEOUT_MS = 24 * 3_600_000;
const INTERRUPTED_TIMEOUT_MS = BACKUP_CLEANUP_TIMEOUT_MS - 500;

type Options = {
  readonly mayReadPipes?: boolean;
  /** Set for a subfolder, which need not exist yet. */
  readonly parent?: string;
};

export class DirectoryStore implements BackupStore {
  readonly location: string;
  /** Each open file occupies a thread, of which there are few. */
  readonly filesAtOnce = 1;
  readonly #ports: TimeLimitedFilesPorts;
  readonly #parent: string | undefined;
  readonly #files: TimeLimitedFiles;
  /** The file access for reading. Its time limit is longer if the source may be a pipe. */
  readonly #sources: TimeLimitedFiles;
  /** The path of the directory with a final slash, or empty for the current directory. */
  readonly #prefix: string;

  /** An empty `directory` means the current directory. */
  constructor(
    ports: TimeLimitedFilesPorts,
    directory: string,
    { mayReadPipes, parent }: Options = {},
  ) {
    this.location = directory || ".";
    this.#ports = ports;
    this.#parent = parent;
    this.#files = new TimeLimitedFiles(ports);
    this.#sources = mayReadPipes ? new TimeLimitedFiles(ports, PIPE_TIMEOUT_MS) : this.#files;
    this.#prefix = directory === "" ? "" : directory.replace(/\/*$/, "/");
  }

  /** Creates and removes a test file, because permissions do not prove that writing works. */
  async check(): Promise<void> {
    await this.list();
    const path = `${this.#prefix}keva-check${TEMP_SUFFIX}`;
    await guard(`cannot write into the directory ${this.location}`, async () => {
      await this.#files.remove(path);
      await (await this.#files.open(path, "create")).close();
      await this.#files.remove(path);
    });
  }

  folder(name: string): BackupStore {
    return new DirectoryStore(this.#ports, this.#prefix + name, { parent: this.location });
  }

  list({ prefix = "", after = "" }: ListRange = {}): Promise<string[]> {
    return guard(`cannot read the directory ${this.location}`, async () => {
      const names = await this.#files.list(this.location).catch((error) => {
        // A file with the name of the folder must not stop the backups beside it.
        const isFile = error instanceof DiskError && /not a directory/i.test(error.reason);
        if (isFile && this.#parent !== undefined) return [];
        throw error;
      });
      const needed = this.#parent ?? this.location;
      if (names.length > 0 || await this.#files.exists(needed)) {
        return names.filter((name) => name > after && name.startsWith(prefix));
      }
      throw new NoDirectoryError(`there is no directory ${printableText(needed)}; create it`);
    });
  }

  async write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<UnverifiedFile> {
    const path = this.#prefix + name;
    const temporary = path + TEMP_SUFFIX;
    const what = `cannot write ${path}`;
    await guard(what, async () => {
      if (this.#parent !== undefined && !await this.#files.exists(this.location)) {
        await this.#files.makeDirectory(this.location);
      }
      await this.#checkAbsent(path);
      if (!await this.#files.exists(temporary)) return;
      throw new StoreError(
        `${printableText(temporary)} exists: another process writes this backup, or one was ` +
          "killed; in that case remove the file",
      );
    });
    /** The path at which the new file exists, or may appear when a hanging call ends. */
    let written: string | undefined;
    const discard = async (): Promise<void> => {
      const left = written;
      if (left !== undefined) await guard(`${left} may be left`, () => this.#discard(left));
    };
    try {
      await guard(what, async () => {
        const file = await this.#files.open(temporary, "create").catch((error) => {
          if (error instanceof FileTimeoutError) written = temporary;
          throw error;
        });
        written = temporary;
        await store(file, chunks);
      });
    } catch (error) {
      throw await discardAfterError({ discard }, error);
    }
    return {
      read: () => storedFile(this.#files, temporary),
      discard,
      accept: () =>
        guard(what, async () => {
          await this.#checkAbsent(path);
          await this.#files.rename(temporary, path);
          written = path;
          // Without this sync, a power failure could bring back the temporary name.
          await this.#files.syncDirectory(this.location);
          // Another process may have created this folder, and crashed before it was durable.
          if (this.#parent !== undefined) await this.#files.syncDirectory(this.#parent);
        }),
    };
  }

  read(name: string): StoredFile {
    return storedFile(this.#sources, this.#prefix + name);
  }

  syncNames(): Promise<void> {
    return guard(`cannot sync ${this.location}`, () => this.#files.syncDirectory(this.location));
  }

  remove(name: string): Promise<void> {
    const path = this.#prefix + name;
    return guard(`cannot remove ${path}`, () => this.#files.remove(path));
  }

  /** Shortens the time limit of file operations, but lets them run, so that cleanup still works. */
  interrupt(): void {
    for (const files of [this.#files, this.#sources]) files.hurry(INTERRUPTED_TIMEOUT_MS);
  }

  /** Removes the file. If the file system hangs, this throws, and retries when the hang ends. */
  async #discard(path: string): Promise<void> {
    try {
      await this.#files.remove(path);
    } catch (error) {
      if (error instanceof FileTimeoutError) {
        error.ended.then(() => this.#discard(path)).catch(() => {});
      }
      throw error;
    }
  }

  async #checkAbsent(path: string): Promise<void> {
    if (!await this.#files.exists(path)) return;
    throw new StoreError(`${printableText(path)} exists already, and a backup replaces no file`);
  }
}

function storedFile(files: TimeLimitedFiles, path: string): StoredFile {
  const what = `cannot read ${path}`;
  let opening: Promise<BackgroundFile> | undefined;
  // The file is opened only once, because a pipe cannot be opened again.
  const open = () => guard(what, () => opening ??= files.open(path, "read"));
  return {
    async end(lengthBytes): Promise<Uint8Array> {
      const file = await open();
      return await guard(what, async () => {
        const size = await file.size(); // the size of a pipe is 0
        const count = Math.min(size, lengthBytes);
        return count === 0 ? new Uint8Array(0) : await file.readAt(size - count, count);
      });
    },
    async *[Symbol.asyncIterator]() {
      yield* chunksOf(await open(), what);
    },
  };
}

/** Yields the file in chunks, reading one chunk ahead, and closes it. */
async function* chunksOf(
  file: BackgroundFile,
  what: string,
): AsyncGenerator<Uint8Array, void, void> {
  const read = (offset: number) =>
    suppressUnhandledRejection(guard(what, () => file.readAt(offset, READ_BYTES)));
  let next = read(0);
  try {
    for (let offset = READ_BYTES;; offset += READ_BYTES) {
      const chunk = await next;
      if (chunk.length === READ_BYTES) next = read(offset);
      if (chunk.length > 0) yield chunk;
      if (chunk.length < READ_BYTES) return;
    }
  } finally {
    // The caller does not wait for the close, because the next chunk of a pipe may never come.
    next.catch(() => {}).then(() => file.close()).catch(() => {});
  }
}

/** Writes and syncs all chunks, and closes the file. */
async function store(file: BackgroundFile, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  const writer = new BulkWriter(file);
  try {
    for await (const chunk of chunks) await writer.append(chunk);
    await writer.finish();
  } catch (error) {
    await writer.idle();
    await file.close().catch(() => {}); // the first error says more
    throw error;
  }
  await file.close();
}

async function guard<T>(what: string, run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    // The sandbox of the systemd unit shows some directories as read-only.
    const advice = /^read-only/i.test(error.reason)
      ? "; mount it for writing, and under systemd check ProtectSystem of the unit"
      : "";
    const message = `${printableText(what)}: ${error.reason}${advice}`;
    throw error.code === "full" ? new StoreFullError(message) : new StoreError(message);
  }
}
