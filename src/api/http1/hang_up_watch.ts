/** Reads from a connection during a response that may take any time, to notice if the client leaves. */

import type { Connection } from "../../base/mod.ts";

/** Before a request, `RequestReader.space` has room for at least this. */
const BUFFER_BYTES = 1024;

export class HangUpWatch {
  /** The first bytes that arrive after `expectRequest`, or null when the client has left. */
  readonly next: Promise<Uint8Array | null>;
  #state: "silent" | "discarding" | "expecting" = "silent";

  constructor(read: Connection["read"], onHangUp: () => void) {
    this.next = this.#watch(read, onHangUp);
  }

  /**
   * Takes what arrives from now on for the next request. Returns false if the client has sent
   * something during the response, which was discarded.
   */
  expectRequest(): boolean {
    if (this.#state === "silent") this.#state = "expecting";
    return this.#state === "expecting";
  }

  async #watch(read: Connection["read"], onHangUp: () => void): Promise<Uint8Array | null> {
    const buffer = new Uint8Array(BUFFER_BYTES);
    try {
      for (let count = await read(buffer); count !== null; count = await read(buffer)) {
        if (this.#state === "expecting") return buffer.subarray(0, count);
        this.#state = "discarding";
      }
    } catch {
      // The connection broke, so the client is gone too.
    }
    onHangUp();
    return null;
  }
}
