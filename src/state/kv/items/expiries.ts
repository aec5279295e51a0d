/**
 * The items that expire, in the order of their expiry times. Only their slot numbers are kept here,
 * because the quota does not count the memory of this index.
 *
 * No clock is used here. A put carries a lifetime, which becomes an expiry time in cluster time
 * when it is applied. The leader proposes a command that removes expired items, and which ones
 * these are is decided when it is applied. So all nodes remove the same items at the same index.
 *
 * Invariant S12: the index contains exactly the items that have an `expiresMs`.
 */

import type { Hash } from "../../../base/mod.ts";
import { ItemsDigest } from "./digest.ts";
import type { Items } from "./items.ts";
import { ascendingSlots, descendingSlots, KeyOrder } from "./key_order.ts";
import type { Slot } from "./slots.ts";
import type { Lifetime } from "../types.ts";

/** The expiry time of an item that is stored at `timeMs`; 0 when it does not expire. */
export function expiryTimeMs(lifetime: Lifetime | undefined, timeMs: number): number {
  if (lifetime === undefined || "lease" in lifetime) return 0;
  if ("atMs" in lifetime) return lifetime.atMs;
  return Math.min(timeMs + lifetime.afterMs, Number.MAX_SAFE_INTEGER);
}

export class Expiries {
  readonly #hash: Hash;
  readonly #items: Items;
  readonly #digest: ItemsDigest;
  /** The slots of the items that expire, ordered by expiry time and then by key. */
  readonly #due = new KeyOrder();
  #size = 0;

  constructor(hash: Hash, items: Items) {
    this.#hash = hash;
    this.#items = items;
    this.#digest = new ItemsDigest(hash);
  }

  get size(): number {
    return this.#size;
  }

  /** The next expiry time; Infinity when there is none. */
  get nextMs(): number {
    const first = this.#due.runs[0]?.at(0);
    return first === undefined ? Infinity : this.#items.expiresMs(first);
  }

  /** Adds the item in `slot`. Call it after the item has got its expiry time. */
  add(slot: Slot, key: Uint8Array): void {
    this.#due.add(slot, this.#items.lifetimeComparison(slot, key));
    this.#digest.add(...expiryDigestInput(this.#hash, key, this.#items.expiresMs(slot)));
    this.#size++;
  }

  /** Removes the item in `slot`. Call it before the item loses its expiry time. */
  remove(slot: Slot, key: Uint8Array): void {
    this.#due.remove(slot, this.#items.lifetimeComparison(slot, key));
    this.#digest.remove(...expiryDigestInput(this.#hash, key, this.#items.expiresMs(slot)));
    this.#size--;
  }

  /** The keys of the first `countMax` items that have expired at `timeMs`. */
  due(timeMs: number, countMax: number): Uint8Array[] {
    const keys: Uint8Array[] = [];
    for (const slot of ascendingSlots(this.#due.runs)) {
      if (keys.length >= countMax || this.#items.expiresMs(slot) > timeMs) break;
      keys.push(this.#items.keyAt(slot));
    }
    return keys;
  }

  /** The items that expire after `timeMs` if `isAscending`, or else before it; nearest first. */
  beyond(timeMs: number, isAscending: boolean): Generator<Slot> {
    const boundMs = isAscending ? timeMs + 1 : timeMs;
    const compare = (slot: Slot) => boundMs > this.#items.expiresMs(slot) ? 1 : -1;
    return (isAscending ? ascendingSlots : descendingSlots)(this.#due.runs, compare);
  }

  /** The numbers that the expiry times contribute to the digest of the whole state. */
  digest(): readonly number[] {
    return [this.size, ...this.#digest.sums];
  }
}

/** The arguments with which an expiry time is added to a digest, or removed from it. */
export function expiryDigestInput(
  hash: Hash,
  key: Uint8Array,
  expiresMs: number,
): Parameters<ItemsDigest["add"]> {
  const digestible = { check: 0, contentType: "", length: 0, revision: expiresMs };
  return [hash.crc32(key), key.length, digestible];
}
