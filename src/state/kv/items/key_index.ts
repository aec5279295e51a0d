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
/** This bounds the pause in which a table inserts the keys from `addLater`. */
const LATER_LENGTH_MAX = 2 * 8_192;
const NONE = new Uint32Array(0);

export class KeyIndex {
  readonly #tables = Array.from({ length: 2 ** TABLE_BITS }, () => new Table());
  #size = 0;

  get memoryBytes(): number {
    return this.#tables.reduce((sum, table) => sum + table.memoryBytes, 0);
  }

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

  /**
   * Like `add`, for loading many keys. Each table takes its keys when it is next used, so it grows
   * less often and stays in the processor's cache meanwhile.
   */
  addLater(hash: number, slot: Slot): void {
    this.#size++;
    (this.#tables[hash >>> 32 - TABLE_BITS] as Table).addLater(hash, slot);
  }

  /** Removes `slot`, which must be in the index under `hash`. */
  remove(hash: number, slot: Slot): void {
    this.#size--;
    this.#table(hash).remove(hash, slot);
  }

  #table(hash: number): Table {
    return (this.#tables[hash >>> 32 - TABLE_BITS] as Table).completed();
  }
}

class Table {
  /** Two numbers per bucket: a hash, and a slot plus one, or 0 when the bucket is empty. */
  #buckets = new Uint32Array(2 * BUCKETS_MIN);
  #mask = BUCKETS_MIN - 1;
  #size = 0;
  /** The hashes and slots from `addLater`, and how many of these numbers are in use. */
  #later = NONE;
  #laterLength = 0;

  get memoryBytes(): number {
    return this.#buckets.byteLength + this.#later.byteLength;
  }

  addLater(hash: number, slot: Slot): void {
    if (this.#laterLength === LATER_LENGTH_MAX) this.completed();
    if (this.#laterLength === this.#later.length) {
      const larger = new Uint32Array(Math.max(BUCKETS_MIN, 2 * this.#laterLength));
      larger.set(this.#later);
      this.#later = larger;
    }
    this.#later[this.#laterLength++] = hash;
    this.#later[this.#laterLength++] = slot;
  }

  /** Inserts what `addLater` has collected. */
  completed(): this {
    if (this.#laterLength === 0) return this;
    const later = this.#later;
    this.#grow(this.#laterLength / 2);
    for (let at = 0; at < this.#laterLength; at += 2) {
      this.#put(later[at] as number, (later[at + 1] as number) + 1);
    }
    [this.#later, this.#laterLength] = [NONE, 0];
    return this;
  }

  find(hash: number, isIt: (slot: Slot) => boolean): Slot {
    const buckets = this.#buckets;
    for (let at = hash & this.#mask;; at = (at + 1) & this.#mask) {
      const entry = buckets[2 * at + 1] as number;
      if (entry === 0) return NO_SLOT;
      if (buckets[2 * at] === hash && isIt(entry - 1)) return entry - 1;
    }
  }

  add(hash: number, slot: Slot): void {
    this.#grow(1);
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

  #grow(count: number): void {
    this.#size += count;
    let factor = 1;
    while (4 * this.#size > USED_QUARTERS_MAX * factor * (this.#mask + 1)) factor *= 2;
    if (factor > 1) this.#resize(factor);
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
