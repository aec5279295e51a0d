/**
 * Writes the chunks of value files on another thread, one after the other.
 *
 * The write-ahead log makes a write durable, so these files need a sync only before a checkpoint
 * names them. They are synced much more often, because the syncs of the log would otherwise wait
 * behind one large sync.
 */

import { DiskError, type DiskFile, err, ok, type Result } from "../../base/mod.ts";
import { type ValueFile, valueFileName } from "./file.ts";
import { close } from "./reader.ts";
import type { ValueFolder } from "./types.ts";

const MIB = 1024 * 1024;
/** How many bytes are written between two syncs, and how many while further chunks wait. */
const SYNC_BYTES = { usual: 1 * MIB, behind: 8 * MIB };
/** A file stays open until it is synced, so `writeNow` stops at this many. */
const OPEN_FILES_MAX = 64;

export type WriterEvents = {
  onFailure(error: DiskError): void;
  /** Some bytes were written or synced, or the writer has stopped. */
  onProgress(): void;
  onRepaired(file: ValueFile): void;
};

export class FileWriter {
  readonly #folder: ValueFolder;
  readonly #events: WriterEvents;
  /** The files that may have something to write or sync. */
  readonly #due = new Set<ValueFile>();
  readonly #handles = new Map<ValueFile, DiskFile>();
  /** How many files were opened for writing, and how many of their names are durable. */
  #createdFiles = 0;
  #durableNames = 0;
  /** Why nothing is written at present. Only a full disk is not final. */
  #obstacle: DiskError | null = null;
  #running: Promise<void> | undefined;
  /** The file with which another thread is busy. */
  #current: ValueFile | undefined;

  constructor(folder: ValueFolder, events: WriterEvents) {
    this.#folder = folder;
    this.#events = events;
  }

  get obstacle(): DiskError | null {
    return this.#obstacle;
  }

  schedule(file: ValueFile): void {
    this.#due.add(file);
    this.#start();
  }

  /** Writes the waiting chunks on this thread. A full disk is left to the other thread. */
  writeNow(): void {
    try {
      for (const file of this.#due) {
        if (this.#obstacle !== null || this.#handles.size >= OPEN_FILES_MAX) return;
        for (let bytes; file !== this.#current && (bytes = file.nextToWrite); file.wrote()) {
          this.#handleOf(file).writeAt(file.writtenBytes, bytes);
        }
      }
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      if (error.code === "full" || error.operation === "open") return;
      this.#obstacle = error;
      // The report halts the node, so it waits until the caller has applied its whole entry.
      void Promise.resolve().then(() => this.#events.onFailure(error));
    }
  }

  /** Goes on after the disk was full. */
  retry(): void {
    if (this.#obstacle?.code !== "full") return;
    this.#obstacle = null;
    this.#start();
  }

  /** Drops what is left to write of a file that is deleted. */
  forget(file: ValueFile): void {
    this.#due.delete(file);
    this.#closeHandle(file);
  }

  /** Whether the first `length` bytes of `file` are durable, or why they will not be soon. */
  isDurable(file: ValueFile, length: number): Result<boolean, DiskError> {
    if (file.syncedBytes >= length) return ok(true);
    return this.#obstacle === null ? ok(false) : err(this.#obstacle);
  }

  /** Waits for the running call. What is not written by then is dropped. */
  async close(): Promise<void> {
    this.#obstacle = new DiskError("io", this.#folder.path, "write", "the node has stopped");
    await this.#running;
    for (const file of [...this.#handles.keys()]) this.#closeHandle(file);
    this.#events.onProgress();
  }

  #start(): void {
    if (this.#obstacle === null) this.#running ??= this.#run();
  }

  async #run(): Promise<void> {
    await undefined; // so that no event is reported from within an append
    for (let [file] = this.#due; file && this.#obstacle === null; [file] = this.#due) {
      // A sealed file is finished first, so that few files are open. One that still grows goes to
      // the end of the queue, so that no other waits for it.
      if (!file.isSealed) this.#due.delete(file);
      this.#current = file.hold();
      try {
        if (await this.#step(file)) this.#due.add(file);
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
        this.#due.add(file);
        this.#stop(error);
      }
      this.#current = undefined;
      file.release();
      this.#events.onProgress();
    }
    this.#running = undefined;
  }

  /** Does the next thing that `file` needs. Returns false if there was none. */
  async #step(file: ValueFile): Promise<boolean> {
    const bytes = file.nextToWrite;
    const { writtenBytes, syncedBytes, syncWantedBytes } = file;
    const isAwaited = syncedBytes < syncWantedBytes && writtenBytes >= syncWantedBytes;
    const dirtyBytesMax = bytes === undefined ? SYNC_BYTES.usual : SYNC_BYTES.behind;
    if (file.repairs.size > 0) await this.#repair(file);
    else if (isAwaited || writtenBytes - syncedBytes >= dirtyBytesMax) await this.#sync(file);
    else if (bytes !== undefined) {
      await write(this.#handleOf(file), writtenBytes, bytes);
      file.wrote();
    } else {
      this.#due.delete(file);
      if (file.isSealed) this.#closeHandle(file);
      return false;
    }
    return true;
  }

  async #sync(file: ValueFile): Promise<void> {
    const { disk, path } = this.#folder;
    const handle = this.#handleOf(file);
    await handle.sync();
    // `writeNow` may create further files while the folder is synced.
    const created = this.#createdFiles;
    if (created > this.#durableNames) await disk.syncDirectory(path);
    this.#durableNames = created;
    if (handle.isAtPath?.() === false) {
      throw new DiskError("missing", handle.path, "sync", "the file was deleted or replaced");
    }
    file.syncedBytes = file.writtenBytes;
  }

  /** Writes repaired bytes to their old places, so that all references to them stay valid. */
  async #repair(file: ValueFile): Promise<void> {
    const { disk, path } = this.#folder;
    const name = `${path}/${valueFileName(file.number)}`;
    const repairs = [...file.repairs];
    const handle = disk.open(name, disk.exists(name) ? "write" : "create");
    try {
      for (const [offset, bytes] of repairs) await write(handle, offset, bytes);
      await handle.sync();
      await disk.syncDirectory(path);
    } finally {
      close(handle);
    }
    for (const [offset] of repairs) file.repairs.delete(offset);
    this.#events.onRepaired(file);
  }

  #handleOf(file: ValueFile): DiskFile {
    const known = this.#handles.get(file);
    if (known !== undefined) return known;
    const { disk, path } = this.#folder;
    const name = `${path}/${valueFileName(file.number)}`;
    const handle = disk.open(name, file.exists ? "write" : "create");
    file.exists = true;
    this.#createdFiles++;
    this.#handles.set(file, handle);
    return handle;
  }

  #closeHandle(file: ValueFile): void {
    close(this.#handles.get(file));
    this.#handles.delete(file);
  }

  #stop(error: DiskError): void {
    if (this.#obstacle !== null) return; // closed meanwhile
    this.#obstacle = error;
    if (error.code !== "full") this.#events.onFailure(error);
  }
}

async function write(handle: DiskFile, offset: number, bytes: Uint8Array): Promise<void> {
  await (handle.writeInBackground?.(offset, bytes) ?? handle.writeAt(offset, bytes));
}
