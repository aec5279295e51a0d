/** Limits how many streams of a connection are active at a time. The others wait in order. */

import { Renewal } from "../../base/mod.ts";

export class ConcurrencyLimit<T> {
  readonly #countMax: number;
  readonly #start: (one: T) => void;
  #active = new Set<T>();
  readonly #renewal = new Renewal();
  readonly #waiting = new Set<T>();

  constructor(countMax: number, start: (one: T) => void) {
    this.#countMax = countMax;
    this.#start = start;
  }

  /** Starts `one`, or queues it if all slots are taken. May be called repeatedly. */
  enter(one: T): void {
    if (this.#active.has(one)) return;
    if (this.#active.size >= this.#countMax) return void this.#waiting.add(one);
    if (this.#renewal.isDue(this.#active)) this.#active = new Set(this.#active);
    this.#active.add(one);
    this.#start(one);
  }

  isWaiting(one: T): boolean {
    return this.#waiting.has(one);
  }

  /** Frees the slot of `one` for the next in the queue, or removes `one` from the queue. */
  leave(one: T): void {
    if (!this.#active.delete(one)) return void this.#waiting.delete(one);
    if (this.#waiting.size === 0) return;
    const next = this.#waiting.values().next().value as T;
    this.#waiting.delete(next);
    this.enter(next);
  }

  /** Empties the queue, so that nothing more is started. */
  close(): void {
    this.#waiting.clear();
  }
}
