/**
 * All value files of one data directory. States, checkpoints and running reads hold the files that
 * they need, and a file is deleted when the last of them has released it.
 *
 * Until `begin` is called, the store changes nothing on the disk, and keeps new files in memory.
 * That serves a start which may still be refused, the recovery of a stopped node, and, without a
 * folder, programs that load a backup.
 */

import {
  DiskError,
  err,
  type Hash,
  limits,
  type MaybePromise,
  ok,
  type Result,
} from "../../base/mod.ts";
import { ValueCache } from "./cache.ts";
import { type FileOwner, ValueFile, valueFileNumber } from "./file.ts";
import { ValueLoader } from "./loader.ts";
import { FileReader } from "./reader.ts";
import type {
  FileExtent,
  Place,
  ReadPurpose,
  Repairer,
  Unreadable,
  ValueFolder,
  ValueSettings,
  Wanted,
} from "./types.ts";
import { FileWriter } from "./writer.ts";

export type ValueStoreOptions = {
  readonly hash: Hash;
  /** Without a folder, all values stay in memory. */
  readonly folder?: ValueFolder;
  readonly settings?: ValueSettings | undefined;
};

type Values = Result<Uint8Array[], Unreadable>;

/** `makeRoomNow` writes when this share of the limit on unwritten bytes is reached. */
const BLOCKING_SHARE = 1 / 4;
const DEFAULT_SETTINGS: ValueSettings = { fileBytes: limits.valueFileBytesMax, cacheBytes: 0 };

export class ValueStore {
  readonly settings: ValueSettings;
  repair: Repairer = (_, cached) => Promise.resolve(cached ?? null);
  /** How much may stay in memory while the disk is full. Beyond it, `isBehind` is true. */
  fullDiskBytesMax = Infinity;
  readonly #folder: ValueFolder | undefined;
  readonly #files = new Map<number, ValueFile>();
  /** The files that are not completely written. */
  readonly #unwritten = new Set<ValueFile>();
  /** The files that the folder had at first, and that were not deleted since. */
  readonly #found: Set<number>;
  readonly #cache: ValueCache;
  readonly #reader: FileReader | undefined;
  readonly #loader: ValueLoader;
  #writer: FileWriter | undefined;
  #nextNumber = 1;
  #isClosed = false;
  #progress: PromiseWithResolvers<void> | undefined;
  readonly #owner: FileOwner = {
    spareChunks: [],
    onWritable: (file) => this.#writer?.schedule(file),
    onUnused: (file) => this.#remove(file),
  };

  /** Lists the folder. Throws DiskError. */
  constructor({ hash, folder, settings = DEFAULT_SETTINGS }: ValueStoreOptions) {
    this.settings = settings;
    this.#folder = folder;
    const names = folder?.disk.list(folder.path) ?? [];
    this.#found = new Set(names.flatMap((name) => valueFileNumber(name) ?? []));
    for (const number of this.#found) this.#nextNumber = Math.max(this.#nextNumber, number + 1);
    this.#cache = new ValueCache(settings.cacheBytes);
    this.#reader = folder && new FileReader(folder, settings);
    this.#loader = new ValueLoader({
      hash,
      files: this.#files,
      cache: this.#cache,
      reader: this.#reader,
      repair: (damage, cached, purpose) => this.repair(damage, cached, purpose),
      onRepaired: (file, { offset }, bytes) => {
        // Without a writer, the repairs of all missing files would pile up in memory.
        if (this.#writer === undefined) return;
        file.repairs.set(offset, bytes.slice());
        this.#writer.schedule(file);
      },
    });
  }

  // --- Files -------------------------------------------------------------------------------------

  /**
   * Begins to write, and deletes the files in the folder that nothing holds. After `onFailure`
   * nothing more is written, and the process must end.
   */
  begin(onFailure: (error: DiskError) => void): void {
    this.#writer = new FileWriter(this.#folder as ValueFolder, {
      onFailure,
      onProgress: () => this.#onProgress(),
      onRepaired: ({ number }) => this.#reader?.forget(number),
    });
    for (const number of this.#found) if (!this.#files.has(number)) this.#delete(number);
    for (const file of this.#files.values()) this.#writer.schedule(file);
  }

  /** A new file, which the caller holds. */
  create(): ValueFile {
    const file = new ValueFile(this.#nextNumber++, this.#owner, { isNew: true });
    this.#files.set(file.number, file);
    this.#unwritten.add(file);
    return file.hold();
  }

  /** Holds a file that a checkpoint names, with at least `length` bytes. It may be missing. */
  open({ number, length }: FileExtent): ValueFile {
    this.#nextNumber = Math.max(this.#nextNumber, number + 1);
    let file = this.#files.get(number);
    if (file === undefined) {
      this.#files.set(number, file = new ValueFile(number, this.#owner, { isNew: false }));
      if (this.#found.has(number)) file.foundBytes = this.#reader?.sizeOf(number) ?? 0;
    }
    if (length > file.length) file.length = file.writtenBytes = file.syncedBytes = length;
    return file.hold();
  }

  /** The numbers of all files that are held. */
  get numbers(): Iterable<number> {
    return this.#files.keys();
  }

  /** All present files have lower numbers than this, and no later one has. */
  get nextNumber(): number {
    return this.#nextNumber;
  }

  /** Whether this file is from before the store was opened, and still there. */
  wasFound(number: number): boolean {
    return this.#found.has(number);
  }

  /** The size of all files, or of those with the given numbers. */
  sizeBytes(numbers: Iterable<number> = this.#files.keys()): number {
    let bytes = 0;
    for (const number of numbers) bytes += this.#files.get(number)?.sizeBytes ?? 0;
    return bytes;
  }

  /** Stops writing and deleting, and closes all files. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#writer?.close();
    this.#files.clear();
    this.#reader?.close();
  }

  // --- Writing -----------------------------------------------------------------------------------

  /** The appended bytes that are only in memory. */
  get unwrittenBytes(): number {
    let bytes = 0;
    for (const file of this.#unwritten) bytes += file.length - file.writtenBytes;
    return bytes;
  }

  /** Why nothing is written at present. */
  get obstacle(): DiskError | null {
    return this.#writer?.obstacle ?? null;
  }

  /** Whether the disk is full. What is appended stays in memory until `retry` has written it. */
  get isFull(): boolean {
    return this.obstacle?.code === "full";
  }

  /** Whether so much waits for the disk that appending must wait for `room`. */
  get isBehind(): boolean {
    if (this.#writer === undefined || this.#isClosed) return false;
    const bytesMax = this.isFull ? this.fullDiskBytesMax : this.#unwrittenBytesMax;
    return this.unwrittenBytes > bytesMax;
  }

  get #unwrittenBytesMax(): number {
    return Math.min(this.settings.unwrittenBytesMax ?? Infinity, limits.unwrittenValueBytesMax);
  }

  /** Waits while `isBehind`. It fails if the writer has, or without `waitsForSpace` on a full disk. */
  async room({ waitsForSpace = true } = {}): Promise<Result<void, DiskError>> {
    while (this.isBehind) {
      const { obstacle } = this;
      if (obstacle !== null && !(this.isFull && waitsForSpace)) return err(obstacle);
      await this.#nextProgress();
    }
    return ok();
  }

  /** Frees memory for a caller that appends much and cannot wait for `room`. It blocks meanwhile. */
  makeRoomNow(): void {
    if (this.unwrittenBytes > BLOCKING_SHARE * this.#unwrittenBytesMax) {
      this.#writer?.writeNow();
    }
  }

  /** Whether repaired values of `file` have yet to become durable. */
  isRepairing(file: number): boolean {
    return (this.#files.get(file)?.repairs.size ?? 0) > 0;
  }

  /** Resolves when all that `files` have now is durable. */
  async sync(files: readonly ValueFile[]): Promise<Result<void, DiskError>> {
    const lengths = files.map(({ length }) => length);
    // The caller may give up meanwhile, and a deleted file would never become durable.
    for (const file of files) file.hold().requestSync();
    try {
      for (const [at, file] of files.entries()) {
        while (true) {
          const isDurable = (this.#writer as FileWriter).isDurable(file, lengths[at] as number);
          if (!isDurable.ok) return isDurable;
          if (isDurable.value) break;
          await this.#nextProgress();
        }
      }
      return ok();
    } finally {
      for (const file of files) file.release();
    }
  }

  /** Goes on writing after the disk was full. */
  retry(): void {
    this.#writer?.retry();
  }

  // --- Reading -----------------------------------------------------------------------------------

  get cacheBytes(): number {
    return this.#cache.sizeBytes;
  }

  get readCounts(): Readonly<ValueLoader["counts"]> {
    return this.#loader.counts;
  }

  /**
   * Caches a value that was just appended, because watches and clients are about to read it. One
   * that would need a buffer of its own is left out, since that costs more than reading it.
   */
  remember(place: Place, value: Uint8Array): void {
    if (this.#cache.isShort(place)) return this.#cache.put(place, value);
    if (place.length <= limits.turnBytesMax) return;
    const bytes = this.#files.get(place.file)?.fromMemory(place);
    if (bytes !== undefined) this.#cache.put(place, bytes);
  }

  /** The bytes at `place`, or undefined if they have to be waited for. They must not be changed. */
  readNow(place: Place, purpose: "client" | "bulk" = "client"): Uint8Array | undefined {
    return this.#loader.readNow(place, purpose);
  }

  /** The bytes at each place, or why they cannot be read. */
  readEach(places: readonly Wanted[], purpose: ReadPurpose): Promise<(Uint8Array | Unreadable)[]> {
    return this.#loader.read(places, purpose);
  }

  async readAll(places: readonly Wanted[], purpose: ReadPurpose): Promise<Values> {
    const outcomes = await this.readEach(places, purpose);
    const failure = outcomes.find((one) => !(one instanceof Uint8Array));
    return failure === undefined ? ok(outcomes as Uint8Array[]) : err(failure as Unreadable);
  }

  /** Reads for a client, without waiting if that is possible. */
  get(places: readonly Wanted[]): MaybePromise<Values> {
    const values = new Array<Uint8Array>(places.length);
    for (let at = 0; at < places.length; at++) {
      const value = this.readNow(places[at] as Wanted);
      if (value === undefined) return this.readAll(places, "client");
      values[at] = value;
    }
    return ok(values);
  }

  #nextProgress(): Promise<void> {
    return (this.#progress ??= Promise.withResolvers()).promise;
  }

  #onProgress(): void {
    for (const file of this.#unwritten) {
      if (file.isSealed && file.writtenBytes === file.length) this.#unwritten.delete(file);
    }
    this.#progress?.resolve();
    this.#progress = undefined;
  }

  #remove(file: ValueFile): void {
    this.#files.delete(file.number);
    this.#unwritten.delete(file);
    this.#reader?.forget(file.number);
    if (this.#writer === undefined || this.#isClosed) return;
    this.#writer.forget(file);
    if (file.exists) this.#delete(file.number);
    this.#onProgress();
  }

  #delete(number: number): void {
    this.#found.delete(number);
    try {
      this.#folder?.disk.remove((this.#reader as FileReader).pathOf(number));
    } catch (error) {
      // The next start deletes the file, because no checkpoint names it.
      if (!(error instanceof DiskError)) throw error;
    }
  }
}
