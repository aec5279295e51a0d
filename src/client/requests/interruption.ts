/** Keeps a loop that retries without a time limit from failing silently or in vain. */

import type { KevaError } from "../error.ts";
import type { InterruptionOptions } from "../types.ts";

/** A dying node can cause a TLS failure, but one that lasts this long is about certificates. */
const TLS_FAILURE_MS_MAX = 5_000;

export class Interruption {
  readonly #options: InterruptionOptions;
  #isReported = false;
  #tlsFailsSinceMs: number | undefined;

  constructor(options: InterruptionOptions) {
    this.#options = options;
  }

  /** Reports the first failure in a row. Throws it if further attempts cannot succeed. */
  note(failure: KevaError): void {
    if (failure.code === "tlsFailed") {
      this.#tlsFailsSinceMs ??= performance.now();
      if (performance.now() >= this.#tlsFailsSinceMs + TLS_FAILURE_MS_MAX) throw failure;
    } else if (failure.isTemporary) this.#tlsFailsSinceMs = undefined;
    else throw failure;
    if (!this.#isReported) this.#options.onInterrupted?.(failure);
    this.#isReported = true;
  }

  /** Call this after each success. */
  end(): void {
    this.#isReported = false;
    this.#tlsFailsSinceMs = undefined;
  }
}
