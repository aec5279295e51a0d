/** Limits what all HTTP/2 connections of a server hold together. */

type Holder = { resetLargestResponse(): void };

export class Http2Budget {
  /** Open streams. */
  streams = 0;
  /** Streams that have the window for a long body. */
  longBodies = 0;
  readonly #unsentBytesMax: number;
  readonly #unsent = new Map<Holder, number>();
  #unsentBytes = 0;

  constructor(unsentBytesMax: number) {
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
    this.#unsentBytes += bytes;
    while (bytes > 0 && this.#unsentBytes > this.#unsentBytesMax) {
      const [largest] = [...this.#unsent].reduce((a, b) => a[1] >= b[1] ? a : b);
      largest.resetLargestResponse();
    }
  }
}
