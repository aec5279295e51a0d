/** The Disk port, implemented with the files of the operating system. */

import { dirname, sep } from "node:path";
import {
  concat,
  type Disk,
  DiskError,
  type DiskFile,
  type DiskLock,
  err,
  ok,
  type OpenMode,
  type Result,
} from "../../../base/mod.ts";
import { tryOrUndefined } from "../calls.ts";
import { backgroundDisk } from "./background_disk.ts";
import { syncDirectory } from "./directory_sync.ts";
import { diskError, isReadOnly, withDiskErrors } from "./disk_errors.ts";
import { whenNotInUse } from "./files_in_use.ts";
import { MovedFileDetector } from "./open_path.ts";
import { createFileOwnershipHelpers } from "./owner.ts";
import { admitReaders } from "./readers.ts";
import { copyAccess, followLinks } from "./replacement.ts";
import { SpaceReclaimer } from "./space_reclaimer.ts";
import { isStandardInput, StandardInput } from "./standard_input.ts";
import { nodeFs } from "../built_ins.ts";

const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;
const PART_BYTES = 64 * 1024;
/** From this size on, a removed file's space is freed gradually, as each MB takes about 0.2 ms. */
const LARGE_FILE_BYTES = 16 * 1024 * 1024;

const { createFor, permissions } = createFileOwnershipHelpers(
  { lchownSync: (...args) => nodeFs().lchownSync(...args) },
  { dirname },
);

export function nativeDisk(): Disk {
  /**
   * The content of pipes by path. A pipe can be read only once, but a node may read its
   * configuration again. /dev/null is among them, because `keva init` names it as a file without
   * keys, and Windows does not have it.
   */
  const pipes = new Map<string, Uint8Array>([["/dev/null", new Uint8Array(0)]]);
  const reclaimer = new SpaceReclaimer();
  return {
    background: backgroundDisk(pipes),
    open: openAny,
    read(path, sizeBytesMax) {
      const bytes = pipes.get(path) ?? readWhole(path, sizeBytesMax);
      if (!pipes.has(path) && isPipe(path)) pipes.set(path, bytes);
      return bytes;
    },
    list: (path) =>
      unlessMissing(path, "list", () => [...Deno.readDirSync(path)])?.map(({ name }) => name)
        .sort() ?? [],
    exists: (path) => unlessMissing(path, "stat", () => Deno.lstatSync(path)) !== undefined,
    permissions: (path) => guard(path, "stat", () => permissions(path)),
    admitReaders: (path, readers) => guard(path, "stat", () => admitReaders(path, readers)),
    followLinks: (path) => guard(path, "stat", () => followLinks(path)),
    copyAccess: (from, to) => guard(from, "stat", () => copyAccess(from, to)),
    resolve: (path) =>
      guard(path, "stat", () => {
        const { isFile, isDirectory } = Deno.statSync(path);
        if (!isFile && !isDirectory) return { path, kind: "other" };
        const real = Deno.realPathSync(path).replaceAll(sep, "/");
        return { path: real, kind: isFile ? "file" : "directory" };
      }),
    makeDirectory(path) {
      guard(path, "make directory", () => {
        createFor(path, () => Deno.mkdirSync(path, { recursive: true, mode: DIRECTORY_MODE }));
      });
    },
    rename: (from, to) =>
      guard(from, "rename", () => whenNotInUse(() => Deno.renameSync(from, to))),
    remove: (path) => unlessMissing(path, "remove", () => remove(path, reclaimer)),
    freed: () => reclaimer.freed,
    syncDirectory: (path) => syncDirectory(path, (options) => Deno.openSync(path, options)),
    lock,
    deviceOf: (path) => guard(path, "stat", () => Deno.statSync(path).dev),
    versionOf(path) {
      const info = tryOrUndefined(() => Deno.lstatSync(path));
      // Programs can set the time of modification, but not `ctime`.
      if (!info?.isFile || !info.ctime) return undefined;
      return [info.ino, info.size, info.mtime?.getTime(), info.ctime.getTime()].join();
    },
    freeBytes: (path) =>
      guard(path, "stat file system", () => {
        const { bavail, bsize } = nodeFs().statfsSync(path);
        return bavail * bsize;
      }),
    sizeBytes: (path) =>
      guard(path, "stat file system", () => {
        const { blocks, bsize } = nodeFs().statfsSync(path);
        return blocks * bsize;
      }),
  };
}

class NativeFile implements DiskFile {
  readonly path: string;
  readonly #file: Deno.FsFile;
  /** The file position, or -1 if unknown. Tracking it avoids seeks, which pipes do not support. */
  #position = 0;
  #openPath: MovedFileDetector | undefined;

  constructor(path: string, file: Deno.FsFile) {
    this.path = path;
    this.#file = file;
  }

  readAt(offset: number, buffer: Uint8Array): number {
    return guard(this.path, "read", () => {
      this.#moveTo(offset);
      let filled = 0;
      while (filled < buffer.length) {
        const count = this.#file.readSync(buffer.subarray(filled));
        if (count === null || count === 0) break;
        filled += count;
      }
      this.#position = offset + filled;
      return filled;
    });
  }

  async readInBackground(offset: number, buffer: Uint8Array): Promise<number> {
    guard(this.path, "read", () => this.#moveTo(offset));
    let filled = 0;
    while (filled < buffer.length) {
      const rest = buffer.subarray(filled);
      const count = await withDiskErrors(this.path, "read", () => this.#file.read(rest));
      if (count === null || count === 0) break;
      filled += count;
    }
    this.#position = offset + filled;
    return filled;
  }

  writeAt(offset: number, bytes: Uint8Array): void {
    guard(this.path, "write", () => {
      this.#moveTo(offset);
      let written = 0;
      while (written < bytes.length) {
        const count = this.#file.writeSync(bytes.subarray(written));
        // A full device may write less without an error, so a write of zero bytes counts as full.
        if (count === 0) throw new DiskError("full", this.path, "write", "nothing was written");
        written += count;
      }
      this.#position = offset + written;
    });
  }

  async writeInBackground(offset: number, bytes: Uint8Array): Promise<void> {
    guard(this.path, "write", () => this.#moveTo(offset));
    for (let written = 0; written < bytes.length;) {
      const rest = bytes.subarray(written);
      const count = await withDiskErrors(this.path, "write", () => this.#file.write(rest));
      if (count === 0) throw new DiskError("full", this.path, "write", "nothing was written");
      written += count;
    }
    this.#position = offset + bytes.length;
  }

  size(): number {
    return guard(this.path, "stat", () => this.#file.statSync().size);
  }

  truncate(sizeBytes: number): void {
    guard(this.path, "truncate", () => this.#file.truncateSync(sizeBytes));
  }

  sync(): Promise<void> {
    return withDiskErrors(this.path, "sync", () => this.#file.syncData());
  }

  isAtPath(): boolean {
    return (this.#openPath ??= new MovedFileDetector(this.path, this.#file)).leadsToFile();
  }

  close(): void {
    guard(this.path, "close", () => this.#file.close());
  }

  /** Seeks if needed, and marks the position as unknown until the read or write has succeeded. */
  #moveTo(offset: number): void {
    if (offset !== this.#position) this.#file.seekSync(offset, Deno.SeekMode.Start);
    this.#position = -1;
  }
}

function openAny(path: string, mode: OpenMode): DiskFile {
  if (mode === "read" && isStandardInput(path)) return new StandardInput(path);
  return new NativeFile(path, openFile(path, mode));
}

function isPipe(path: string): boolean {
  return isStandardInput(path) || guard(path, "stat", () => Deno.statSync(path).isFifo === true);
}

function openFile(path: string, mode: OpenMode): Deno.FsFile {
  return guard(path, "open", () => {
    if (mode === "read") return Deno.openSync(path, { read: true });
    if (mode === "write") return Deno.openSync(path, { read: true, write: true });
    const options = { read: true, write: true, createNew: true, mode: FILE_MODE };
    return createFor(path, () => Deno.openSync(path, options));
  });
}

function readWhole(path: string, sizeBytesMax: number): Uint8Array {
  const file = openAny(path, "read");
  try {
    const size = file.size();
    if (size > sizeBytesMax) {
      const reason = `${size} bytes, at most ${sizeBytesMax} expected`;
      throw new DiskError("io", path, "read", reason);
    }
    if (size === 0) return readUnsized(file, sizeBytesMax);
    const bytes = new Uint8Array(size);
    return bytes.subarray(0, file.readAt(0, bytes));
  } finally {
    file.close();
  }
}

/** Reads to the end of a file that reports size 0, as pipes and some devices do despite data. */
function readUnsized(file: DiskFile, sizeBytesMax: number): Uint8Array {
  const parts: Uint8Array[] = [];
  const part = new Uint8Array(PART_BYTES);
  for (let length = 0; length <= sizeBytesMax;) {
    const count = file.readAt(length, part);
    parts.push(part.slice(0, count));
    length += count;
    if (count < part.length && length <= sizeBytesMax) return concat(parts);
  }
  throw new DiskError("io", file.path, "read", `more than the ${sizeBytesMax} bytes expected`);
}

function remove(path: string, reclaimer: SpaceReclaimer): void {
  const file = openLarge(path);
  try {
    whenNotInUse(() => Deno.removeSync(path));
  } finally {
    if (file !== null) reclaimer.add(file);
  }
}

/** Opens a large file, so that its space can be freed gradually. Null if small or read-only. */
function openLarge(path: string): Deno.FsFile | null {
  // Windows may keep the name of a removed file until the file is closed.
  if (Deno.build.os === "windows" || Deno.lstatSync(path).size < LARGE_FILE_BYTES) return null;
  return tryOrUndefined(() => Deno.openSync(path, { write: true })) ?? null;
}

function lock(path: string): Result<DiskLock, DiskError> {
  const file = guard(path, "lock", () => openLock(path));
  const held = guard(path, "lock", () => file.tryLockSync(true));
  if (!held) {
    file.close();
    return err(new DiskError("busy", path, "lock", "another process holds the lock"));
  }
  let released = false;
  const opened = new MovedFileDetector(path, file);
  return ok({
    isAtPath: () => opened.leadsToFile(),
    release(): void {
      if (released) return;
      released = true;
      file.close(); // also releases the lock
    },
  });
}

function openLock(path: string): Deno.FsFile {
  const options = { read: true, write: true, create: true, mode: FILE_MODE };
  try {
    return createFor(path, () => Deno.openSync(path, options));
  } catch (error) {
    // On a read-only mount, which a recovery may read from, the lock file is opened for reading.
    if (!isReadOnly(error)) throw error;
    return Deno.openSync(path, { read: true });
  }
}

function guard<T>(path: string, operation: string, run: () => T): T {
  try {
    return run();
  } catch (error) {
    throw diskError(path, operation, error);
  }
}

/** Runs a file call. Returns undefined if the file is missing, and otherwise throws DiskError. */
function unlessMissing<T>(path: string, operation: string, run: () => T): T | undefined {
  try {
    return guard(path, operation, run);
  } catch (error) {
    if (error instanceof DiskError && error.code === "missing") return undefined;
    throw error;
  }
}
