/**
 * Counts the request bodies in memory over all connections. What is reserved is what was allocated
 * for bytes that have come, never what a Content-Length promises: else a few idle connections that
 * each announce a large body would shut everybody else out.
 */

import { assert } from "../../base/mod.ts";

export class BodyMemory {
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
