/**
 * Limits the streams, long request bodies and unsent responses of all HTTP/2 connections together.
 */

type Holder = { resetLargestResponse(): void };

export class Http2Budget {
  /** The number of open streams on all connections. */
  streams = 0;
  /** The number of streams whose flow-control window was opened for a long request body. */
  longBodies = 0;
  readonly #unsentBytesMax: number;
  readonly #unsent = new Map<Holder, number>();
  #unsentBytes = 0;

  constructor(unsentBytesMax: number) {
    this.#unsentBytesMax = unsentBytesMax;
  }

  /**
   * Adds `bytes` to the unsent response bytes of a connection; a negative number subtracts. Above
   * the limit, responses of the connection with the most unsent bytes are reset, which spares the
   * clients that keep reading.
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
