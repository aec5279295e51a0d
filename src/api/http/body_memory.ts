/**
 * Limits the memory for request bodies over all connections. It counts the bytes that have arrived,
 * not those that Content-Length announces. Otherwise a few idle connections that announce large
 * bodies could shut out all other clients.
 */

import { assert } from "../../base/mod.ts";

export class BodyMemoryBudget {
  readonly #bytesMax: number;
  #heldBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Returns false, and reserves nothing, if the limit would be exceeded. */
  reserve(bytes: number): boolean {
    if (this.#heldBytes + bytes > this.#bytesMax) return false;
    this.#heldBytes += bytes;
    return true;
  }

  release(bytes: number): void {
    this.#heldBytes -= bytes;
    assert(this.#heldBytes >= 0, "only reserved body memory is released");
  }
}
