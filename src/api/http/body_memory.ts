/**
 * Counts the request bodies in memory over all connections. What is reserved is what was allocated
 * for bytes that have come, never what a Content-Length promises: else a few idle connections that
 * each announce a large body would shut everybody else out.
 */

import { assert, Count } from "../../base/mod.ts";

export class BodyMemory {
  readonly #bytesMax: number;
  readonly #held: Count;

  constructor(bytesMax: number, held = new Count()) {
    this.#bytesMax = bytesMax;
    this.#held = held;
  }

  /** False, and nothing reserved, when that would be too much. */
  reserve(bytes: number): boolean {
    if (this.#held.add(bytes) <= this.#bytesMax) return true;
    this.release(bytes);
    return false;
  }

  release(bytes: number): void {
    assert(this.#held.add(-bytes) >= 0, "only reserved body memory is released");
  }
}
