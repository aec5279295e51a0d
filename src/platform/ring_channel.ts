/**
 * The Channel port on shared memory: one ring of bytes in each direction. A message is its length
 * (u32) and its bytes. One that is longer than the free space passes in parts.
 *
 * Invariant: each ring has one writer and one reader. Both publish their position only after they have
 * copied the bytes, so no lock is needed.
 */

import { setImmediate } from "node:timers";
import { type Channel, lengthOf, pooledBytes, setU32At, u32At } from "../base/mod.ts";

/** The numbers at the start of a ring. Positions count bytes, and wrap around at 2^32. */
const WRITTEN = 0;
const READ = 1;
/** 1 while the writer waits for space. */
const BLOCKED = 2;
/** The reader's thread waits for this to change: there are new bytes here, or space in the other ring. */
const SIGNAL = 3;
const HEAD_BYTES = 64;
/** A power of two, so that the wrapping of positions does not change the place in the ring. */
const RING_BYTES = 512 * 1024;

/** The other side has the same rings in reverse. */
export type Rings = { readonly incoming: SharedArrayBuffer; readonly outgoing: SharedArrayBuffer };

export function newRings(ringBytes = RING_BYTES): [Rings, Rings] {
  const ring = () => new SharedArrayBuffer(HEAD_BYTES + ringBytes);
  const [one, other] = [ring(), ring()];
  return [{ incoming: one, outgoing: other }, { incoming: other, outgoing: one }];
}

export class RingChannel implements Channel {
  readonly #incoming: Ring;
  readonly #outgoing: Ring;
  /** What did not fit into the ring. The limits of the server bound it. */
  readonly #unsent: Uint8Array[] = [];
  readonly #sentLength = new Uint8Array(4);
  readonly #receivedLength = new Uint8Array(4);
  /** The length or the message that is being received. */
  #receiving: Uint8Array = this.#receivedLength;
  #filled = 0;
  #isClosed = false;

  constructor({ incoming, outgoing }: Rings) {
    this.#incoming = new Ring(incoming);
    this.#outgoing = new Ring(outgoing);
  }

  send(pieces: readonly Uint8Array[]): void {
    if (this.#isClosed) return;
    setU32At(this.#sentLength, 0, lengthOf(pieces));
    for (const piece of [this.#sentLength, ...pieces]) {
      const count = this.#unsent.length > 0 ? 0 : this.#outgoing.write(piece);
      if (count < piece.length) this.#unsent.push(piece.slice(count));
    }
    this.#sendRest();
    this.#outgoing.signal();
  }

  receive(onMessage: (message: Uint8Array) => void): void {
    void this.#run(onMessage);
  }

  close(): void {
    this.#isClosed = true;
    this.#incoming.signal();
  }

  async #run(onMessage: (message: Uint8Array) => void): Promise<void> {
    const { head } = this.#incoming;
    while (!this.#isClosed) {
      const seen = Atomics.load(head, SIGNAL);
      const hasSent = this.#sendRest();
      const hasRead = this.#read(onMessage);
      if (hasSent || (hasRead && Atomics.load(head, BLOCKED) === 1)) this.#outgoing.signal();
      const { async, value } = Atomics.waitAsync(head, SIGNAL, seen);
      // Without a turn of the event loop in between, a busy channel would keep timers and sockets out.
      await (async ? value : new Promise((resolve) => setImmediate(resolve)));
    }
  }

  /** Returns whether any byte was written. */
  #sendRest(): boolean {
    if (this.#unsent.length === 0) return false;
    // Before the attempt, so that a reader that frees space after it will signal.
    Atomics.store(this.#outgoing.head, BLOCKED, 1);
    let total = 0;
    for (let piece = this.#unsent[0]; piece !== undefined; piece = this.#unsent[0]) {
      const count = this.#outgoing.write(piece);
      total += count;
      if (count < piece.length) {
        this.#unsent[0] = piece.subarray(count);
        return total > 0;
      }
      this.#unsent.shift();
    }
    Atomics.store(this.#outgoing.head, BLOCKED, 0);
    return true;
  }

  /** Reads about what has arrived by now. Returns whether that was anything. */
  #read(onMessage: (message: Uint8Array) => void): boolean {
    const arrived = this.#incoming.usedBytes;
    for (let left = arrived; left > 0 && !this.#isClosed;) {
      const part = this.#receiving;
      const count = this.#incoming.read(part, this.#filled);
      left -= count;
      this.#filled += count;
      if (this.#filled < part.length) break;
      const isLength = part === this.#receivedLength;
      this.#receiving = isLength ? pooledBytes(u32At(part, 0)) : this.#receivedLength;
      this.#filled = 0;
      if (!isLength) onMessage(part);
    }
    return arrived > 0;
  }
}

class Ring {
  readonly head: Int32Array;
  readonly #bytes: Uint8Array;

  constructor(memory: SharedArrayBuffer) {
    this.head = new Int32Array(memory, 0, SIGNAL + 1);
    this.#bytes = new Uint8Array(memory, HEAD_BYTES);
  }

  get usedBytes(): number {
    return (Atomics.load(this.head, WRITTEN) - Atomics.load(this.head, READ)) | 0;
  }

  /** Returns how many of the bytes did fit. */
  write(bytes: Uint8Array): number {
    const ring = this.#bytes;
    const count = Math.min(bytes.length, ring.length - this.usedBytes);
    const start = Atomics.load(this.head, WRITTEN) & (ring.length - 1);
    const first = Math.min(count, ring.length - start);
    ring.set(first === bytes.length ? bytes : bytes.subarray(0, first), start);
    if (first < count) ring.set(bytes.subarray(first, count));
    Atomics.add(this.head, WRITTEN, count);
    return count;
  }

  /** Fills `buffer` from `at` on, and returns the number of bytes. */
  read(buffer: Uint8Array, at: number): number {
    const ring = this.#bytes;
    const count = Math.min(buffer.length - at, this.usedBytes);
    const start = Atomics.load(this.head, READ) & (ring.length - 1);
    const first = Math.min(count, ring.length - start);
    buffer.set(ring.subarray(start, start + first), at);
    if (first < count) buffer.set(ring.subarray(0, count - first), at + first);
    Atomics.add(this.head, READ, count);
    return count;
  }

  signal(): void {
    Atomics.add(this.head, SIGNAL, 1);
    Atomics.notify(this.head, SIGNAL);
  }
}
