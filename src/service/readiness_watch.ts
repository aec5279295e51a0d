/** Reports whether the node is ready, at first and whenever that changes. */

import type { Clock } from "../base/mod.ts";

const PROBE_INTERVAL_MS = 1_000;

export class ReadinessWatch {
  readonly #clock: Clock;
  readonly #probe: () => Promise<boolean>;
  #last: boolean | null = null;
  #isEnded = false;
  #wake = (): void => {};

  constructor(clock: Clock, probe: () => Promise<boolean>) {
    this.#clock = clock;
    this.#probe = probe;
  }

  /** Null after `end`. */
  async next(): Promise<boolean | null> {
    while (!this.#isEnded) {
      const isReady = await this.#probe();
      if (this.#isEnded) break;
      if (isReady !== this.#last) return this.#last = isReady;
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = this.#clock.after(PROBE_INTERVAL_MS, this.#wake = resolve);
      await promise;
      timer.cancel();
    }
    return null;
  }

  end(): void {
    this.#isEnded = true;
    this.#wake();
  }
}
