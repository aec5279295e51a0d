/**
 * Finds the slot of a key: hash tables with open addressing and linear probing. They store hashes
 * next to the slots, so that they can skip other keys and grow without reading any item.
 */

import { NO_SLOT, type Slot } from "./slots.ts";

/** This many hash bits choose one of several tables, as one large table is slow to resize. */
const TABLE_BITS = 6;
const BUCKETS_MIN = 16;
/** A table doubles when more than this many quarters of the buckets are used. */
const USED_QUARTERS_MAX = 3;
/** A table is halved when less than this share of its buckets is used. */
const USED_SHARE_MIN = 1 / 16;

export class KeyIndex {
  readonly #tables = Array.from({ length: 2 ** TABLE_BITS }, () => new Table());
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** The first slot stored under `hash` for which `isIt` returns true, or NO_SLOT. */
  find(hash: number, isIt: (slot: Slot) => boolean): Slot {
    return this.#table(hash).find(hash, isIt);
  }

  /** Adds `slot`, which must not be in the index yet, under the hash of its key. */
  add(hash: number, slot: Slot): void {
    this.#size++;
    this.#table(hash).add(hash, slot);
  }

  /** Removes `slot`, which must be in the index under `hash`. */
  remove(hash: number, slot: Slot): void {
    this.#size--;
    this.#table(hash).remove(hash, slot);
  }

  #table(hash: number): Table {
    return this.#tables[hash >>> 32 - TABLE_BITS] as Table;
  }
}

class Table {
  /** Two numbers per bucket: a hash, and a slot plus one, or 0 when the bucket is empty. */
  #buckets = new Uint32Array(2 * BUCKETS_MIN);
  #mask = BUCKETS_MIN - 1;
  #size = 0;

  find(hash: number, isIt: (slot: Slot) => boolean): Slot {
    const buckets = this.#buckets;
    for (let at = hash & this.#mask;; at = (at + 1) & this.#mask) {
      const entry = buckets[2 * at + 1] as number;
      if (entry === 0) return NO_SLOT;
      if (buckets[2 * at] === hash && isIt(entry - 1)) return entry - 1;
    }
  }

  add(hash: number, slot: Slot): void {
    if (4 * (this.#size + 1) > USED_QUARTERS_MAX * (this.#mask + 1)) this.#resize(2);
    this.#size++;
    this.#put(hash, slot + 1);
  }

  remove(hash: number, slot: Slot): void {
    const buckets = this.#buckets;
    let at = hash & this.#mask;
    while (buckets[2 * at + 1] !== slot + 1) at = (at + 1) & this.#mask;
    this.#size--;
    // An empty bucket ends a search, so later entries move up into the gap, except when the search
    // for them begins after it (Knuth, TAOCP volume 3, section 6.4, algorithm R).
    for (let next = (at + 1) & this.#mask;; next = (next + 1) & this.#mask) {
      const entry = buckets[2 * next + 1] as number;
      if (entry === 0) break;
      const home = (buckets[2 * next] as number) & this.#mask;
      if (((next - home) & this.#mask) < ((next - at) & this.#mask)) continue;
      buckets[2 * at] = buckets[2 * next] as number;
      buckets[2 * at + 1] = entry;
      at = next;
    }
    buckets[2 * at] = buckets[2 * at + 1] = 0;
    if (this.#mask >= BUCKETS_MIN && this.#size < USED_SHARE_MIN * this.#mask) this.#resize(1 / 2);
  }

  #put(hash: number, entry: number): void {
    const buckets = this.#buckets;
    let at = hash & this.#mask;
    while (buckets[2 * at + 1] !== 0) at = (at + 1) & this.#mask;
    buckets[2 * at] = hash;
    buckets[2 * at + 1] = entry;
  }

  #resize(factor: number): void {
    const old = this.#buckets;
    this.#buckets = new Uint32Array(factor * old.length);
    this.#mask = this.#buckets.length / 2 - 1;
    for (let at = 0; at < old.length; at += 2) {
      if (old[at + 1] !== 0) this.#put(old[at] as number, old[at + 1] as number);
    }
  }
}
