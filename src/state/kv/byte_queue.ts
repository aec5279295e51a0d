/**
 * A first-in first-out queue of byte strings, which are called elements here. They are packed into
 * shared chunks, because an object per element would take more memory than its bytes, and time in
 * garbage collection. There is nothing between two elements, so many can be copied at once.
 *
 * Invariant S6 of `items/slabs.ts` holds here too: written bytes never change, so views and frozen
 * queues stay valid.
 */

import { assert } from "../../base/mod.ts";

const CHUNK_BYTES = 64 * 1024;
/** Returns the length of the element that begins at offset `at` of `bytes`. */
export type ElementLengthReader = (bytes: Uint8Array, at: number) => number;

/** Consecutive elements, as views of the chunks that contain them. */
export type ElementBatch = { readonly count: number; readonly parts: readonly Uint8Array[] };

/** The position of an element in the queue. Positions increase and are never reused. */
export type QueuePosition = number;

type Chunk = { readonly bytes: Uint8Array; used: number };

export class ByteQueue {
  readonly #lengthAt: ElementLengthReader;
  readonly #chunks: Chunk[] = [];
  /** The number of chunks that were removed. */
  #chunksGone = 0;
  /** The offset of the oldest element in its chunk. */
  #head = 0;
  #size = 0;
  #sizeBytes = 0;

  constructor(lengthAt: ElementLengthReader) {
    this.#lengthAt = lengthAt;
  }

  get size(): number {
    return this.#size;
  }

  /** The size of all elements. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Appends a copy of `element`. */
  push(element: Uint8Array): QueuePosition {
    const { length } = element;
    const chunk = this.#chunkFor(length);
    const { bytes, used } = chunk;
    bytes.set(element, used);
    chunk.used += length;
    this.#size++;
    this.#sizeBytes += length;
    return (this.#chunksGone + this.#chunks.length - 1) * CHUNK_BYTES + used;
  }

  /** A view of the element at `place`, which must still be in the queue. */
  at(place: QueuePosition): Uint8Array {
    const chunk = this.#chunks[Math.floor(place / CHUNK_BYTES) - this.#chunksGone];
    assert(chunk !== undefined, "the element is still in the queue");
    const at = place % CHUNK_BYTES;
    return chunk.bytes.subarray(at, at + this.#lengthAt(chunk.bytes, at));
  }

  /** The position of the oldest element. The queue must not be empty. */
  get first(): QueuePosition {
    return this.#chunksGone * CHUNK_BYTES + this.#head;
  }

  /** Removes the oldest element. */
  shift(): void {
    const chunk = this.#chunks[0] as Chunk;
    const length = this.#lengthAt(chunk.bytes, this.#head);
    this.#head += length;
    this.#size--;
    this.#sizeBytes -= length;
    if (this.#head < chunk.used) return;
    this.#chunks.shift();
    this.#chunksGone++;
    this.#head = 0;
  }

  /**
   * Returns all present elements, in batches of at most `bytesMax` or a single larger element.
   * Later changes of the queue do not affect them. The batches do not depend on the chunks, so that
   * all nodes write the same snapshot.
   */
  frozen(bytesMax: number): Iterable<ElementBatch> {
    const chunks = this.#chunks.map(({ bytes, used }) => bytes.subarray(0, used));
    return runsOf(chunks, this.#head, bytesMax, this.#lengthAt);
  }

  /** The chunk to append to. An element that is larger than a chunk gets one of its own. */
  #chunkFor(lengthBytes: number): Chunk {
    const open = this.#chunks.at(-1);
    if (open !== undefined && open.used + lengthBytes <= open.bytes.length) return open;
    // Chunks grow with the queue, because there may be thousands of short queues.
    const usualBytes = Math.min(CHUNK_BYTES, this.#sizeBytes);
    const chunk = { bytes: new Uint8Array(Math.max(usualBytes, lengthBytes)), used: 0 };
    this.#chunks.push(chunk);
    return chunk;
  }
}

function* runsOf(
  chunks: readonly Uint8Array[],
  head: number,
  bytesMax: number,
  lengthAt: ElementLengthReader,
): Generator<ElementBatch, void, undefined> {
  let parts: Uint8Array[] = [];
  let [count, sizeBytes] = [0, 0];
  let at = head;
  for (const chunk of chunks) {
    let start = at;
    while (at < chunk.length) {
      const length = lengthAt(chunk, at);
      if (count > 0 && sizeBytes + length > bytesMax) {
        yield { count, parts: [...parts, chunk.subarray(start, at)] };
        parts = [];
        [count, sizeBytes, start] = [0, 0, at];
      }
      at += length;
      sizeBytes += length;
      count++;
    }
    parts.push(chunk.subarray(start));
    at = 0;
  }
  if (count > 0) yield { count, parts };
}
