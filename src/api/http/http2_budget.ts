/** Limits what all HTTP/2 connections of a server hold together. */

import { Count } from "../../base/mod.ts";

type Holder = { resetLargestResponse(): void };

/** Where the threads of a server count. */
export type SharedBudget = {
  readonly threads: number;
  readonly streams: BigInt64Array;
  readonly longBodies: BigInt64Array;
  readonly unsentBytes: BigInt64Array;
};

export class Http2Budget {
  /** Open streams. */
  readonly streams: Count;
  /** Streams that have the window for a long body. */
  readonly longBodies: Count;
  readonly #unsentBytesMax: number;
  readonly #unsent = new Map<Holder, number>();
  readonly #threads: number;
  /** Of all threads, and of this one. */
  readonly #unsentBytes: Count;
  #ownBytes = 0;

  constructor(unsentBytesMax: number, shared?: SharedBudget) {
    this.streams = new Count(shared?.streams);
    this.longBodies = new Count(shared?.longBodies);
    this.#unsentBytes = new Count(shared?.unsentBytes);
    this.#threads = shared?.threads ?? 1;
    this.#unsentBytesMax = unsentBytesMax;
  }

  /**
   * Counts bytes of responses that wait for their client; negative when they are gone. Above the
   * limit, the connection with the most loses responses, so that clients which read are not affected.
   */
  countUnsent(holder: Holder, bytes: number): void {
    const held = (this.#unsent.get(holder) ?? 0) + bytes;
    if (held > 0) this.#unsent.set(holder, held);
    else this.#unsent.delete(holder);
    this.#ownBytes += bytes;
    this.#unsentBytes.add(bytes);
    if (bytes > 0) this.enforce();
  }

  /** Only threads above their share reset responses. Call it regularly, because others count too. */
  enforce(): void {
    const max = this.#unsentBytesMax;
    while (this.#ownBytes > max / this.#threads && this.#unsentBytes.value > max) {
      const [largest] = [...this.#unsent].reduce((a, b) => a[1] >= b[1] ? a : b);
      largest.resetLargestResponse();
    }
  }
}
