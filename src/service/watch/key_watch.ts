/**
 * The present items of a few keys, whenever one of them has changed. Unlike `Watch`, it may skip
 * values, so it needs no history and is never reset.
 */

import { type Clock, limits } from "../../base/mod.ts";
import type { Item, Revision } from "../../kv/mod.ts";
import type { Replica } from "../../node/mod.ts";
import type { Waker } from "./waker.ts";

export type KeyState = {
  readonly key: Uint8Array;
  readonly item: Item | undefined;
  /** Since the last result. True in the first one. */
  readonly changed: boolean;
};

export type KeyWatchOptions = {
  readonly replica: Pick<Replica, "state">;
  readonly clock: Clock;
  readonly waker: Waker;
  readonly keys: readonly Uint8Array[];
  readonly isAllowed: () => boolean;
  /** Whether a majority confirms that this node is up to date. */
  readonly isCurrent: () => Promise<boolean>;
};

export class KeyWatch {
  readonly #options: KeyWatchOptions;
  #revisions: readonly Revision[] = [];
  #isEnded = false;
  #wake = (): void => {};

  constructor(options: KeyWatchOptions) {
    this.#options = options;
  }

  /**
   * Waits for a change, but only for some seconds. Null after `end`, when the caller has lost its
   * permission, and when the node is cut off, where the caller would wait in vain.
   */
  async next(): Promise<readonly KeyState[] | null> {
    const { clock, isAllowed, isCurrent } = this.#options;
    const quietAt = clock.now() + limits.keyWatchQuietMs;
    while (!this.#isEnded && isAllowed()) {
      const states = this.#look();
      if (states.some(({ changed }) => changed)) return states;
      if (clock.now() >= quietAt) {
        void isCurrent().then((is) => is || this.end());
        return states;
      }
      await this.#sleep(quietAt - clock.now());
    }
    return null;
  }

  end(): void {
    this.#isEnded = true;
    this.#wake();
  }

  #look(): KeyState[] {
    const { keys, replica: { state } } = this.#options;
    const states = keys.map((key, at) => {
      const item = state.get(key);
      return { key, item, changed: (item?.revision ?? 0) !== this.#revisions[at] };
    });
    this.#revisions = states.map(({ item }) => item?.revision ?? 0);
    return states;
  }

  async #sleep(ms: number): Promise<void> {
    const { keys, waker } = this.#options;
    // Without keys, any prefix provides the timeout.
    const prefixes = keys.length > 0 ? keys : [Uint8Array.of(0)];
    const sleeps = prefixes.map((key) => waker.sleep(key, Math.ceil(ms)));
    this.#wake = () => sleeps.forEach((sleep) => sleep.wake());
    await new Promise((resolve) => sleeps.forEach(({ over }) => over.then(resolve)));
    this.#wake();
  }
}
