/**
 * Reads from the files on the disk, without verifying anything.
 *
 * A read from the page cache takes about 2 µs on this thread, and twenty times as long on another.
 * A read from a slow device may take many milliseconds, and nobody can tell beforehand which kind
 * it is. So reads block only while they have been quick, and for a bounded share of the time.
 */

import { DiskError, type DiskFile, limits, pooledBytes } from "../../base/mod.ts";
import { valueFileName } from "./file.ts";
import type { ValueFolder, ValueSettings } from "./types.ts";

/** Quick reads may block for half of the time, and for about `burstMs` in a row. */
const QUICK = { msMax: 1, costFactor: 2, burstMs: 4 };
/** A slow read is followed by this many times its duration without blocking reads. */
const SLOW_COST_FACTOR = 20;
/**
 * On a busy machine, a read also takes long if the system runs another process meanwhile. So one
 * such read is excused for this many quick ones, and a few excuses can be saved up.
 */
const EXCUSE = { msMax: 20, quickReads: 50, savedMax: 4 };
/** A read on another thread also waits for the event loop, so only a long one shows a slow disk. */
const SLOW_BACKGROUND_MS = 50;
/** A file counts as busy for this long after a read. */
const BUSY_MS = 1_000;

export class FileReader {
  readonly #folder: ValueFolder;
  /** Open files that no read uses, from the least to the most recently used. */
  readonly #idle = new Map<number, { readonly handle: DiskFile; readonly readAt: number }>();
  readonly #busyFilesMax: number;
  /** The time until which the cost of earlier reads lasts. */
  #paidAt: number;
  /** The quick reads that have not excused a slow one yet. */
  #quickReads = 0;
  /** Changes whenever a file is forgotten, so that a running read does not keep it open. */
  #epoch = 0;

  constructor(
    folder: ValueFolder,
    { neverBlocks, busyFilesMax = 0 }: Pick<ValueSettings, "neverBlocks" | "busyFilesMax">,
  ) {
    this.#busyFilesMax = busyFilesMax;
    this.#folder = folder;
    this.#paidAt = neverBlocks ? Infinity : -Infinity;
  }

  pathOf(file: number): string {
    return `${this.#folder.path}/${valueFileName(file)}`;
  }

  /** The size of `file`, or 0 if it cannot be opened; a later read reports why. */
  sizeOf(file: number): number {
    let handle: DiskFile | undefined;
    try {
      handle = this.#folder.disk.open(this.pathOf(file), "read");
      return handle.size();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      return 0;
    } finally {
      close(handle);
    }
  }

  /** Reads at once, or returns undefined if that may take too long or has failed. */
  readNow(file: number, offset: number, length: number): Uint8Array | undefined {
    const { clock } = this.#folder;
    const startedAt = clock.now();
    if (length > limits.turnBytesMax || this.#paidAt > startedAt + QUICK.burstMs) return undefined;
    let handle: DiskFile | undefined;
    try {
      handle = this.#take(file);
      const bytes = pooledBytes(length);
      const count = handle.readAt(offset, bytes);
      this.#keep(file, handle, startedAt);
      return count === length ? bytes : undefined;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      close(handle);
      return undefined;
    } finally {
      const ms = clock.now() - startedAt;
      const factor = this.#showsSlowDisk(ms) ? SLOW_COST_FACTOR : QUICK.costFactor;
      this.#paidAt = Math.max(this.#paidAt, startedAt) + factor * ms;
    }
  }

  /**
   * Reads on another thread, and returns fewer bytes if the file ends early. With `reopens`, it
   * reads the file that has the name now. Throws DiskError.
   */
  async read(
    file: number,
    { offset, length, reopens }: { offset: number; length: number; reopens: boolean },
  ): Promise<Uint8Array> {
    const { clock, disk } = this.#folder;
    const [startedAt, epoch] = [clock.now(), this.#epoch];
    const handle = reopens ? disk.open(this.pathOf(file), "read") : this.#take(file);
    let isReusable = false;
    try {
      // A wrong length must not allocate much more memory than the file has bytes.
      const leftBytes = length > limits.turnBytesMax ? Math.max(0, handle.size() - offset) : length;
      const bytes = new Uint8Array(Math.min(length, leftBytes));
      const count = await (handle.readInBackground?.(offset, bytes) ??
        handle.readAt(offset, bytes));
      isReusable = !reopens && epoch === this.#epoch;
      return bytes.subarray(0, count);
    } finally {
      if (isReusable) this.#keep(file, handle, startedAt);
      else close(handle);
      const ms = clock.now() - startedAt;
      if (ms > SLOW_BACKGROUND_MS) {
        this.#paidAt = Math.max(this.#paidAt, startedAt + SLOW_COST_FACTOR * ms);
      }
    }
  }

  /** Closes `file`, because it is deleted or may have been replaced. */
  forget(file: number): void {
    this.#epoch++;
    close(this.#idle.get(file)?.handle);
    this.#idle.delete(file);
  }

  close(): void {
    this.#epoch++;
    for (const file of [...this.#idle.keys()]) this.forget(file);
  }

  /** Counts a blocking read that took `ms`. */
  #showsSlowDisk(ms: number): boolean {
    if (ms <= QUICK.msMax) {
      this.#quickReads = Math.min(this.#quickReads + 1, EXCUSE.savedMax * EXCUSE.quickReads);
      return false;
    }
    const isExcused = ms <= EXCUSE.msMax && this.#quickReads >= EXCUSE.quickReads;
    this.#quickReads = isExcused ? this.#quickReads - EXCUSE.quickReads : 0;
    return !isExcused;
  }

  #take(file: number): DiskFile {
    const handle = this.#idle.get(file)?.handle;
    this.#idle.delete(file);
    return handle ?? this.#folder.disk.open(this.pathOf(file), "read");
  }

  #keep(file: number, handle: DiskFile, readAt: number): void {
    if (this.#idle.has(file)) return close(handle);
    this.#idle.set(file, { handle, readAt });
    if (this.#idle.size <= limits.openValueFilesMax) return;
    for (const [number, oldest] of this.#idle) {
      const room = readAt - oldest.readAt < BUSY_MS ? this.#busyFilesMax : 0;
      if (this.#idle.size <= limits.openValueFilesMax + room) return;
      this.#idle.delete(number);
      close(oldest.handle);
    }
  }
}

/** Closes a file in which nothing is left to store, so that a failure loses nothing. */
export function close(handle: DiskFile | undefined): void {
  try {
    handle?.close();
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
  }
}
