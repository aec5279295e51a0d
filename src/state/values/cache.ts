/**
 * The values that were read or written last, in a bounded amount of memory.
 *
 * Short values are copied into a ring buffer, because an object for each would slow the garbage
 * collector down. A value that is read again is copied to the front, so a scan does not push out
 * what is in constant use. Long values are kept as they are, and all their readers share them.
 *
 * The ring begins small, and grows only while clients read values that it does not have.
 */

import { pooledBytes } from "../../base/mod.ts";
import type { Place } from "./types.ts";

const SHORT_BYTES_MAX = 32 * 1024;
/** Each value in the ring follows the number of its file and its offset. */
const HEAD_BYTES = 8;
const RING_SHARE = 3 / 4;
const RING_BYTES_MIN = 3 * 1024 * 1024;
const RING_GROWTH = 4;
const RING_BYTES_PER_BUCKET = 64;

export class ValueCache {
  readonly #ringBytes: number;
  readonly #longBytesMax: number;
  #ring: Ring | undefined;
  /** The long values, from the least to the most recently used. */
  readonly #long = new Map<string, Uint8Array>();
  #longBytes = 0;
  /** The bytes of short values that had to be read from disk since the ring was made. */
  #missedBytes = 0;

  constructor(sizeBytes: number) {
    this.#ringBytes = Math.floor(RING_SHARE * sizeBytes / 8) * 8;
    this.#longBytesMax = sizeBytes - this.#ringBytes;
  }

  /** The memory that is in use. */
  get sizeBytes(): number {
    return (this.#ring?.usedBytes ?? 0) + this.#longBytes;
  }

  get(place: Place): Uint8Array | undefined {
    if (this.isShort(place)) return this.#ring?.get(place);
    const name = placeName(place);
    const value = this.#long.get(name);
    if (value !== undefined && this.#long.delete(name)) this.#long.set(name, value);
    return value;
  }

  /** A long `value` is not copied, so it must not change. */
  put(place: Place, value: Uint8Array): void {
    if (this.isShort(place)) {
      return (this.#ring ??= new Ring(Math.min(RING_BYTES_MIN, this.#ringBytes))).put(place, value);
    }
    const name = placeName(place);
    if (this.#long.has(name)) return;
    this.#long.set(name, value);
    this.#longBytes += value.buffer.byteLength;
    for (const [oldest, { buffer }] of this.#long) {
      if (this.#longBytes <= this.#longBytesMax) break;
      this.#long.delete(oldest);
      this.#longBytes -= buffer.byteLength;
    }
  }

  /** Like `put`, for a value that had to be read from disk. A larger ring begins empty. */
  putMissed(place: Place, value: Uint8Array): void {
    if (this.isShort(place)) this.#missedBytes += HEAD_BYTES + value.length;
    const ringBytes = this.#ring?.sizeBytes ?? Infinity;
    if (this.#missedBytes > ringBytes && ringBytes < this.#ringBytes) {
      this.#ring = new Ring(Math.min(RING_GROWTH * ringBytes, this.#ringBytes));
      this.#missedBytes = 0;
    }
    this.put(place, value);
  }

  /** Whether `put` copies the value. */
  isShort({ length }: Place): boolean {
    return length > 0 && length + HEAD_BYTES <= Math.min(SHORT_BYTES_MAX, this.#ringBytes / 8);
  }
}

export function placeName({ file, offset }: Place): string {
  return `${file} ${offset}`;
}

/**
 * A position counts all bytes that were ever added, so it also tells whether its value has been
 * overwritten. A value has two buckets in the table of positions, and takes the older one.
 */
class Ring {
  /** The buffer of `#bytes`. Creating a view of it is faster than calling `subarray`. */
  readonly #memory: ArrayBuffer;
  readonly #bytes: Uint8Array;
  readonly #words: Uint32Array;
  readonly #positions: Float64Array;
  /** The next position. It begins after one round, so that an empty bucket is outdated. */
  #end: number;
  /** The position of the first byte in the present round. */
  #round: number;

  constructor(sizeBytes: number) {
    this.#memory = new ArrayBuffer(sizeBytes);
    this.#bytes = new Uint8Array(this.#memory);
    this.#words = new Uint32Array(this.#memory);
    const bits = Math.max(1, Math.floor(Math.log2(sizeBytes / RING_BYTES_PER_BUCKET)));
    this.#positions = new Float64Array(2 ** bits);
    this.#round = this.#end = 2 * sizeBytes;
  }

  get sizeBytes(): number {
    return this.#bytes.length;
  }

  get usedBytes(): number {
    const { length } = this.#bytes;
    return Math.min(length, this.#end - 2 * length) + this.#positions.byteLength;
  }

  get(place: Place): Uint8Array | undefined {
    const first = this.#bucketOf(place);
    const bucket = this.#holds(first, place) ? first : first ^ 1;
    if (bucket !== first && !this.#holds(bucket, place)) return undefined;
    const position = this.#positions[bucket] as number;
    const value = pooledBytes(place.length);
    value.set(new Uint8Array(this.#memory, this.#offsetOf(position) + HEAD_BYTES, place.length));
    if (this.#end - position > this.#bytes.length / 2) this.#add(bucket, place, value);
    return value;
  }

  put(place: Place, value: Uint8Array): void {
    const first = this.#bucketOf(place);
    if (this.#holds(first, place) || this.#holds(first ^ 1, place)) return;
    const isOlder = (this.#positions[first] as number) <= (this.#positions[first ^ 1] as number);
    this.#add(isOlder ? first : first ^ 1, place, value);
  }

  #add(bucket: number, { file, offset }: Place, value: Uint8Array): void {
    const { length } = this.#bytes;
    const sizeBytes = (HEAD_BYTES + value.length + 3) & ~3;
    if (this.#end + sizeBytes > this.#round + length) this.#end = this.#round += length;
    const at = this.#offsetOf(this.#end);
    this.#words[at / 4] = file;
    this.#words[at / 4 + 1] = offset;
    this.#bytes.set(value, at + HEAD_BYTES);
    this.#positions[bucket] = this.#end;
    this.#end += sizeBytes;
  }

  #holds(bucket: number, { file, offset }: Place): boolean {
    const position = this.#positions[bucket] as number;
    if (position < this.#end - this.#bytes.length) return false;
    const word = this.#offsetOf(position) / 4;
    return this.#words[word] === file && this.#words[word + 1] === offset;
  }

  /** Where a position of this round or the last one is. A remainder would take much longer. */
  #offsetOf(position: number): number {
    return position - this.#round + (position < this.#round ? this.#bytes.length : 0);
  }

  #bucketOf({ file, offset }: Place): number {
    const mixed = Math.imul(offset ^ Math.imul(file, 0x85ebca6b), 0x9e3779b1);
    return (mixed ^ (mixed >>> 15)) & (this.#positions.length - 1);
  }
}
