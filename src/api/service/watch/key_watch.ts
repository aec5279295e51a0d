/**
 * The present items of a few keys, whenever one of them has changed. Unlike `Watch`, it may skip
 * values, so it needs no history and is never reset.
 */

import { type Clock, limits } from "../../../base/mod.ts";
import type { Item, Revision, StoredItem } from "../../../state/kv/mod.ts";
import type { Replica } from "../../../node/mod.ts";
import type { Turns } from "../sharing/scheduler.ts";
import { Waiter, type Waker } from "./waker.ts";

export type KeyState = {
  readonly key: Uint8Array;
  readonly item: Item | undefined;
  /** Whether the item has changed since the previous result. It is true in the first result. */
  readonly changed: boolean;
};

export type KeyWatchOptions = {
  readonly replica: Pick<Replica, "state">;
  readonly clock: Clock;
  readonly waker: Waker;
  readonly turns: Turns;
  readonly onEnd: () => void;
  readonly keys: readonly Uint8Array[];
  readonly isAllowed: () => boolean;
  /** Whether a majority confirms that this node is up to date. */
  readonly isCurrent: () => Promise<boolean>;
};

export class KeyWatch {
  readonly #options: KeyWatchOptions;
  readonly #waiter: Waiter;
  /** The revisions of the items in the last result; 0 for a key without an item. */
  #revisions: readonly Revision[] = [];
  #isEnded = false;

  constructor(options: KeyWatchOptions) {
    this.#options = options;
    this.#waiter = new Waiter(options);
  }

  /**
   * Waits some seconds for a change, and returns the items, or nothing if there was none. Returns
   * null after `end`, when the caller has lost its permission, when a value cannot be read, or when
   * this node is cut off and would see no changes.
   */
  async next(): Promise<readonly KeyState[] | null> {
    const { clock, keys, replica, isAllowed, isCurrent } = this.#options;
    const quietAt = clock.now() + limits.keyWatchQuietMs;
    // A watch whose keys always have changed would otherwise never let others in.
    await this.#waiter.yield();
    while (!this.#isEnded && isAllowed()) {
      if (this.#hasLongChange()) {
        await this.#waiter.yield(true);
        if (this.#isEnded || !isAllowed()) break;
      }
      const found = keys.map((key) => replica.state.find(key));
      if (found.some((item, at) => this.#isChanged(item, at))) return await this.#load(found);
      if (clock.now() >= quietAt) {
        void isCurrent().then((is) => is || this.end());
        return [];
      }
      await this.#wait(quietAt - clock.now());
    }
    return null;
  }

  end(): void {
    this.#isEnded = true;
    this.#options.onEnd();
    this.#waiter.end();
  }

  #hasLongChange(): boolean {
    const { keys, replica: { state } } = this.#options;
    const items = keys.map((key) => state.find(key));
    return items.some((item, at) => this.#isChanged(item, at)) &&
      items.reduce((sum, item) => sum + (item?.length ?? 0), 0) >= limits.longReadBytes;
  }

  #isChanged(item: StoredItem | undefined, at: number): boolean {
    return (item?.revision ?? 0) !== this.#revisions[at];
  }

  async #load(found: readonly (StoredItem | undefined)[]): Promise<KeyState[] | null> {
    const { keys, replica: { state }, isAllowed } = this.#options;
    const read = state.load(found.filter((stored) => stored !== undefined));
    const loaded = read instanceof Promise ? await this.#waiter.awaitDisk(read) : read;
    if (!loaded.ok || this.#isEnded || !isAllowed()) return null;
    const states = keys.map((key, at) => {
      const item = found[at] && loaded.value.shift()?.item;
      return { key, item, changed: this.#isChanged(found[at], at) };
    });
    this.#revisions = found.map((stored) => stored?.revision ?? 0);
    return states;
  }

  async #wait(waitMs: number): Promise<void> {
    const { keys, waker } = this.#options;
    const cancels = keys.map((key) => waker.listen(key, this.#waiter.wake));
    await this.#waiter.wait(Math.ceil(waitMs));
    for (const cancel of cancels) cancel();
  }
}
