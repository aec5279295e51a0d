/** Reports whether the node is ready, at first and whenever that changes. */

import type { Clock } from "../../../base/mod.ts";

const PROBE_INTERVAL_MS = 1_000;

export type ReadinessWatchOptions = {
  readonly clock: Clock;
  readonly probe: () => Promise<boolean>;
  readonly onEnd: () => void;
};

export class ReadinessWatch {
  readonly #options: ReadinessWatchOptions;
  #last: boolean | null = null;
  #isEnded = false;
  #wake = (): void => {};

  constructor(options: ReadinessWatchOptions) {
    this.#options = options;
  }

  /** Waits until readiness differs from the last result, and returns it; null after `end`. */
  async next(): Promise<boolean | null> {
    while (!this.#isEnded) {
      const isReady = await this.#options.probe();
      if (this.#isEnded) break;
      if (isReady !== this.#last) return this.#last = isReady;
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = this.#options.clock.after(PROBE_INTERVAL_MS, this.#wake = resolve);
      await promise;
      timer.cancel();
    }
    return null;
  }

  end(): void {
    if (!this.#isEnded) this.#options.onEnd();
    this.#isEnded = true;
    this.#wake();
  }
}
