/**
 * Collects the body of one request in an array of its own, which a handler may keep. The array
 * grows as bytes arrive.
 */

import { assert, copyIfSmallView, EMPTY, freeBytes, NO_ACCOUNT } from "../../base/mod.ts";
import { type HttpError, refusal } from "./errors.ts";
import type { BodyMemoryBudget, BodySender } from "./body_memory.ts";
import { UNKNOWN_BODY_LENGTH } from "./request.ts";

/** A body up to this length gets all of its memory at once. */
const FIRST_BYTES_MAX = 64 * 1024;
/** Above this size the buffer grows to its maximum at once, as repeated copying would be slow. */
const COPIED_BYTES_MAX = 1024 * 1024;
/** Spare bytes in front of a long body, so that it can become a log entry without being copied. */
const ROOM_BYTES = 8 * 1024;

/** A public body is not counted while its buffer is this small, so no stranger can block logins. */
const UNCOUNTED_BYTES_MAX = 2 * 1024;
const UNKNOWN_SENDER: BodySender = { account: NO_ACCOUNT, isPublic: false };

export class BodyBuffer {
  readonly #memory: BodyMemoryBudget;
  #bytesMax = 0;
  #bytes: Uint8Array = EMPTY;
  /**
   * How much of `#bytes` counts against the memory limit. The rest is untouched, and takes no RAM.
   */
  #capacity = 0;
  #length = 0;
  /** The most bytes that this body can have: its Content-Length, or else the size limit. */
  #lengthMax = 0;
  #exact = true;
  /** The bytes reserved for the current body, and for earlier bodies that are not yet answered. */
  #reserved: [BodySender, number][] = [];
  /** How many entries of `#reserved` belong to earlier bodies. */
  #earlier = 0;
  #sender = UNKNOWN_SENDER;

  constructor(memory: BodyMemoryBudget) {
    this.#memory = memory;
  }

  start(bodyLength: number, bytesMax: number, sender = UNKNOWN_SENDER): void {
    assert(this.#length === 0, "one body at a time");
    this.#sender = sender;
    this.#earlier = this.#reserved.length;
    this.#bytesMax = bytesMax;
    this.#exact = bodyLength !== UNKNOWN_BODY_LENGTH;
    this.#lengthMax = this.#exact ? Math.min(bodyLength, bytesMax) : bytesMax;
  }

  /** Appends the bytes of `from` between `start` and `end`. Returns an error if a limit is hit. */
  append(from: Uint8Array, start: number, end: number): HttpError | null {
    const needed = this.#length + end - start;
    if (needed > this.#lengthMax) {
      return refusal("valueTooLarge", `A body has at most ${this.#bytesMax} bytes.`);
    }
    const refused = needed > this.#capacity ? this.#grow(needed) : null;
    if (refused !== null) return refused;
    this.#bytes.set(from.subarray(start, end), this.#length);
    this.#length = needed;
    return null;
  }

  /** The unused part of the buffer. A body of known length can be read directly into it. */
  free(): Uint8Array {
    return this.#bytes.subarray(this.#length, this.#capacity);
  }

  filled(count: number): void {
    this.#length += count;
  }

  /** Returns the body and empties the buffer. Its memory counts as reserved until `release`. */
  take(): Uint8Array {
    const body = copyIfSmallView(this.#bytes.subarray(0, this.#length));
    this.#bytes = EMPTY;
    this.#capacity = 0;
    this.#length = 0;
    return body;
  }

  /**
   * Reserves memory for what a handler makes of the body, until `release`. One request counts at most
   * as two thirds of the pool, or a small node would refuse the largest one however often it is sent.
   */
  reserveDecoded(bytes: number): HttpError | null {
    const heldBytes = this.#reserved.reduce((sum, [, one]) => sum + one, 0);
    const leftBytes = Math.floor(this.#memory.pool.max * 2 / 3) - heldBytes;
    const refused = this.#reserve(Math.max(0, Math.min(bytes, leftBytes)));
    // Otherwise requests that arrive together could all be refused for each other.
    if (refused !== null) this.release();
    return refused;
  }

  #reserve(bytes: number): HttpError | null {
    const refused = this.#memory.reserve(this.#sender, bytes);
    if (refused === null) this.#reserved.push([this.#sender, bytes]);
    return refused;
  }

  /** Releases the reserved memory, when all requests are answered or the connection is closed. */
  release(): void {
    if (this.#reserved.length === 0) return;
    for (const [sender, bytes] of this.#reserved) this.#memory.release(sender, bytes);
    this.#reserved = [];
    this.#earlier = 0;
  }

  /**
   * Drops a refused body. If its memory stayed reserved while the client sends the rest, all other
   * uploads would be refused half way too.
   */
  discard(): void {
    for (const [sender, bytes] of this.#reserved.splice(this.#earlier)) {
      this.#memory.release(sender, bytes);
    }
    this.#freeArray();
    [this.#bytes, this.#capacity, this.#length] = [EMPTY, 0, 0];
  }

  #freeArray(): void {
    if (this.#bytes.length >= FIRST_BYTES_MAX) freeBytes(this.#bytes);
  }

  #grow(needed: number): HttpError | null {
    const first = this.#exact ? FIRST_BYTES_MAX : needed;
    const capacity = Math.min(this.#lengthMax, Math.max(first, 2 * needed));
    const more = capacity - this.#capacity;
    if (!this.#sender.isPublic || capacity > UNCOUNTED_BYTES_MAX) {
      const refused = this.#reserve(more);
      if (refused !== null) return refused;
    }
    this.#capacity = capacity;
    if (capacity <= this.#bytes.length) return null;
    const larger = capacity > COPIED_BYTES_MAX
      ? new Uint8Array(ROOM_BYTES + this.#lengthMax).subarray(ROOM_BYTES)
      : new Uint8Array(capacity);
    larger.set(this.#bytes.subarray(0, this.#length));
    this.#freeArray();
    this.#bytes = larger;
    return null;
  }
}
