/**
 * A first-in first-out queue with a limit on the number of items and on their weight (usually
 * bytes). When it is full, `push` returns false, and the caller drops the item, refuses it or
 * waits.
 */

import { assert } from "./assert.ts";

export type QueueBounds = { readonly itemsMax: number; readonly weightMax: number };

export class BoundedQueue<T> {
  readonly #bounds: QueueBounds;
  readonly #weigh: (item: T) => number;
  #items: T[] = [];
  #head = 0;
  #weight = 0;

  constructor(bounds: QueueBounds, weigh: (item: T) => number = () => 0) {
    assert(bounds.itemsMax > 0, "a queue holds at least one item");
    this.#bounds = bounds;
    this.#weigh = weigh;
  }

  get length(): number {
    return this.#items.length - this.#head;
  }

  get weight(): number {
    return this.#weight;
  }

  get first(): T | undefined {
    return this.#items[this.#head];
  }

  /** Adds an item, or returns false if the queue is full. An empty queue accepts any weight. */
  push(item: T): boolean {
    const weight = this.#weigh(item);
    const full = this.length >= this.#bounds.itemsMax ||
      (this.length > 0 && this.#weight + weight > this.#bounds.weightMax);
    if (full) return false;
    this.#items.push(item);
    this.#weight += weight;
    return true;
  }

  shift(): T | undefined {
    if (this.length === 0) return undefined;
    const item = this.#items[this.#head] as T;
    this.#items[this.#head] = undefined as T; // the array would keep the item in memory
    this.#head++;
    this.#weight -= this.#weigh(item);
    if (this.#head > 64 && this.#head * 2 > this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
    return item;
  }

  /** Takes all items at once. */
  drain(): T[] {
    const items = this.#items.slice(this.#head);
    this.#items = [];
    this.#head = 0;
    this.#weight = 0;
    return items;
  }
}
