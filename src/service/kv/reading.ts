/**
 * Reads the items of one revision, over as many turns of the event loop as it takes. It holds no
 * items between its calls, so a client that reads slowly needs no memory. If the history drops the
 * revision meanwhile, the reading fails.
 */

import { type Clock, limits } from "../../base/mod.ts";
import type { Item, KeyRange, KvState, Listed, Past, Revision } from "../../kv/mod.ts";

/** A call costs as much as examining so many items. */
const CALL_WORK = 4;
const PAGE_ITEMS_MIN = 16;

export class Reading {
  readonly revision: Revision;
  readonly #state: KvState;
  readonly #clock: Clock;
  /** Since the last pause. Shared by the readings of one request. */
  #work = { items: 0 };

  constructor(state: KvState, revision: Revision, clock: Clock) {
    this.#state = state;
    this.revision = revision;
    this.#clock = clock;
  }

  /** The same state at an earlier revision. */
  at(revision: Revision): Reading {
    const earlier = new Reading(this.#state, revision, this.#clock);
    earlier.#work = this.#work;
    return earlier;
  }

  /** Null, here and below: the revision is no longer kept. */
  async get(key: Uint8Array): Promise<Item | undefined | null> {
    return await this.#use((past) => past.get(key));
  }

  async count(ranges: readonly KeyRange[]): Promise<number | null> {
    let count = 0;
    for (const range of ranges) {
      for (let rest: KeyRange | null = range; rest !== null;) {
        const next: KeyRange = rest;
        const part = await this.#use((past) => past.count(next));
        if (part === null) return null;
        count += part.count;
        rest = part.rest;
        if (rest !== null) this.#work.items += limits.rangeItemsPerTurnMax;
      }
    }
    return count;
  }

  /**
   * The items of sorted `ranges`, some at a time. `wanted` says how many the caller probably needs.
   * Null is the last result.
   */
  async *pages(
    ranges: readonly KeyRange[],
    { reverse = false, wanted = Infinity } = {},
  ): AsyncGenerator<Listed[] | null, void> {
    let countMax: number = Math.max(PAGE_ITEMS_MIN, wanted);
    for (const range of reverse ? ranges.toReversed() : ranges) {
      for (let rest: KeyRange | null = range; rest !== null;) {
        const next: KeyRange = rest;
        const count: number = Math.min(countMax, limits.rangeItemsPerTurnMax);
        const page = await this.#use((past) => past.page(next, reverse, count));
        if (page === null) return yield null;
        rest = page.rest;
        this.#work.items += rest === null ? page.items.length : count;
        countMax = 2 * count;
        if (page.items.length > 0) yield page.items;
      }
    }
  }

  /** Counts work that the caller has done, in items, so that the next call pauses in time. */
  worked(items: number): void {
    this.#work.items += items;
  }

  async #use<T>(read: (past: Past) => T): Promise<T | null> {
    while (true) {
      if (this.#work.items >= limits.rangeItemsPerTurnMax) {
        this.#work.items = 0;
        await this.#clock.yield();
      }
      const past = this.#state.at(this.revision);
      if (past === "forgotten") return null;
      this.#work.items += past === "indexing" ? Infinity : CALL_WORK;
      if (past !== "indexing") return read(past);
    }
  }
}
