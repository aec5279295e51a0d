/**
 * One value file, and its end that is still in memory. Appending never waits for the disk: the
 * bytes are collected in chunks, which `writer.ts` writes on another thread.
 */

import { assert, copyIfSmallView, limits, partitionPoint, pooledBytes } from "../../base/mod.ts";
import type { Place } from "./types.ts";

const NAME = /^(\d{10})\.values$/;
/** Chunks grow with their file, so that a state with little data takes little memory. */
const CHUNK_BYTES = { min: 4 * 1024, max: 512 * 1024 };
const SPARE_CHUNKS_MAX = 4;

export function valueFileName(number: number): string {
  return `${String(number).padStart(10, "0")}.values`;
}

export function valueFileNumber(name: string): number | undefined {
  const match = NAME.exec(name);
  return match === null ? undefined : Number(match[1]);
}

/** Bytes that are not in the file yet. A value lies within one chunk. */
type Chunk = {
  readonly offset: number;
  readonly bytes: Uint8Array;
  /** Whether `bytes` is one long value that was not copied, and that readers may share. */
  readonly isValue: boolean;
  length: number;
};

/** What a file needs from its store. */
export type FileOwner = {
  /** Written chunks, which are used again, because the garbage collector is slow to free them. */
  readonly spareChunks: Uint8Array[];
  onWritable(file: ValueFile): void;
  onUnused(file: ValueFile): void;
};

export class ValueFile {
  readonly number: number;
  /** The bytes that were appended, that were handed to the disk, and that are durable. */
  length = 0;
  writtenBytes = 0;
  syncedBytes = 0;
  /** The writer syncs the file as soon as it has written this much. */
  syncWantedBytes = 0;
  /** The size at the start. After a crash it includes dead bytes that no checkpoint counts. */
  foundBytes = 0;
  /** Whether the file has been created on the disk. */
  exists: boolean;
  /** Repaired bytes by their offsets, until they are durable. */
  readonly repairs = new Map<number, Uint8Array>();
  readonly #owner: FileOwner;
  readonly #chunks: Chunk[] = [];
  /** The last chunk, as long as it takes further values. */
  #open: Chunk | null = null;
  #isSealed: boolean;
  #holders = 0;

  /** A file that is not new takes no further values, because its end may be torn. */
  constructor(number: number, owner: FileOwner, { isNew }: { readonly isNew: boolean }) {
    this.number = number;
    this.#owner = owner;
    this.exists = this.#isSealed = !isNew;
  }

  /** The space that the file takes on the disk once it is written. */
  get sizeBytes(): number {
    return Math.max(this.length, this.foundBytes);
  }

  get isSealed(): boolean {
    return this.#isSealed;
  }

  get isHeld(): boolean {
    return this.#holders > 0;
  }

  /** Keeps the file from being deleted until `release` is called (invariant V3). */
  hold(): this {
    this.#holders++;
    return this;
  }

  release(): void {
    assert(this.#holders > 0, "a file is released as often as it was held");
    if (--this.#holders === 0) this.#owner.onUnused(this);
  }

  /** Returns the offset of `bytes`. More than `limits.turnBytesMax` are not copied. */
  append(bytes: Uint8Array): number {
    assert(!this.#isSealed, "a sealed file takes no values");
    const { length: offset } = this;
    const { length } = bytes;
    this.length += length;
    if (length > limits.turnBytesMax) {
      this.#open = null;
      this.#chunks.push({ offset, bytes: copyIfSmallView(bytes), isValue: true, length });
      this.#owner.onWritable(this);
      return offset;
    }
    let chunk = this.#open;
    if (chunk === null || chunk.length + length > chunk.bytes.length) {
      this.#closeChunk();
      chunk = this.#open = { offset, bytes: this.#allocate(length), isValue: false, length: 0 };
      this.#chunks.push(chunk);
    }
    chunk.bytes.set(bytes, chunk.length);
    chunk.length += length;
    return offset;
  }

  /** Has all bytes so far written and synced. */
  requestSync(): void {
    this.syncWantedBytes = this.length;
    this.#open = null;
    this.#owner.onWritable(this);
  }

  /** Ends the appending, and has the rest written and synced, and the file closed. */
  seal(): void {
    this.#isSealed = true;
    this.requestSync();
  }

  /** The bytes at `place` if the file on the disk does not have them yet. */
  fromMemory({ offset, length }: Place): Uint8Array | undefined {
    const chunks = this.#chunks;
    if (offset < (chunks[0]?.offset ?? Infinity)) {
      return this.repairs.size === 0 ? undefined : this.repairs.get(offset);
    }
    const after = partitionPoint(0, chunks.length, (at) => (chunks[at] as Chunk).offset <= offset);
    const { bytes, isValue, offset: start } = chunks[after - 1] as Chunk;
    if (isValue) return bytes;
    const copy = pooledBytes(length);
    copy.set(bytes.subarray(offset - start, offset - start + length));
    return copy;
  }

  /** The bytes to write at `writtenBytes`, if there is a complete chunk. */
  get nextToWrite(): Uint8Array | undefined {
    const [chunk] = this.#chunks;
    return chunk === this.#open ? undefined : chunk?.bytes.subarray(0, chunk.length);
  }

  /** Frees `nextToWrite`, which the file on the disk now has. */
  wrote(): void {
    const { bytes, length, isValue } = this.#chunks.shift() as Chunk;
    this.writtenBytes += length;
    const { spareChunks } = this.#owner;
    const isReusable = !isValue && bytes.length === CHUNK_BYTES.max;
    if (isReusable && spareChunks.length < SPARE_CHUNKS_MAX) spareChunks.push(bytes);
  }

  #closeChunk(): void {
    if (this.#open === null) return;
    this.#open = null;
    this.#owner.onWritable(this);
  }

  #allocate(neededBytes: number): Uint8Array {
    const sizeBytes = Math.max(CHUNK_BYTES.min, neededBytes, this.length);
    if (sizeBytes < CHUNK_BYTES.max) return new Uint8Array(sizeBytes);
    return this.#owner.spareChunks.pop() ?? new Uint8Array(Math.max(CHUNK_BYTES.max, neededBytes));
  }
}
