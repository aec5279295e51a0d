/**
 * The table of items. The number of an item in it is called its slot. A slot has 48 bytes, for the
 * places of the item's key and value, its revision, and its expiry time or lease. Objects would take five
 * times as much memory, and make garbage collection slower. Creation revision and version take 16
 * more bytes, only in pages with rewritten items. The table never shrinks.
 */

import type { Place } from "../../values/mod.ts";
import type { LeaseId, StoredItem } from "../types.ts";

const WORDS = 12;
const PAGE_SLOTS = 4096;
const PAGE_SHIFT = 12;
const PAGE_MASK = PAGE_SLOTS - 1;
const HIGH = 2 ** 32;

/** An item's row in the table of items. After the item is deleted, another one may get it. */
export type Slot = number;

export const NO_SLOT: Slot = -1;
/** The number stored in place of a slab (buffer of keys) in a slot that has no key. */
export const NO_SLAB = 0;

/** The position of each field in a slot. Revision and lifetime take two words. */
const SLAB = 0;
const OFFSET = 1;
const KEY_BYTES = 2;
/** This word holds the length of the content type, and the flag `LEASED`. */
const TYPE_BYTES = 3;
const VALUE_BYTES = 4;
const CHECK = 5;
const REVISION = 6;
/** The id of the lease if the item is `LEASED`, and otherwise its expiry time. No item has both. */
const LIFETIME = 8;
/** The number of the value's file, or 0 in a free slot and for an empty value. */
const FILE = 10;
const VALUE_OFFSET = 11;

const LEASED = 1 << 16;

export class ItemSlotTable {
  /** The table grows by pages, because copying a large table would block the node for a while. */
  readonly #pages: Uint32Array[] = [];
  /** For each page: its items' creation revisions and versions (0 if written once), or null. */
  readonly #counts: (Float64Array | null)[] = [];
  #end: Slot = 0;
  /** The first free slot. Free slots form a list: each has the next one in its second word. */
  #firstFree: Slot = NO_SLOT;

  get memoryBytes(): number {
    return [...this.#pages, ...this.#counts].reduce(
      (sum, page) => sum + (page?.byteLength ?? 0),
      0,
    );
  }

  /** All slots so far are below this one. */
  get end(): Slot {
    return this.#end;
  }

  /** Allocates a slot. It has no key yet. */
  take(): Slot {
    const slot = this.#firstFree;
    if (slot !== NO_SLOT) {
      this.#firstFree = this.#get(slot, OFFSET) - 1;
      return slot;
    }
    if (this.#end === this.#pages.length * PAGE_SLOTS) {
      this.#pages.push(new Uint32Array(PAGE_SLOTS * WORDS));
      this.#counts.push(null);
    }
    return this.#end++;
  }

  free(slot: Slot): void {
    this.#set(slot, SLAB, NO_SLAB);
    this.#set(slot, FILE, 0);
    this.#set(slot, OFFSET, this.#firstFree + 1);
    this.#firstFree = slot;
  }

  /** Sets the value's place, the revisions and the version, and clears the lifetime. */
  fill(slot: Slot, stored: StoredItem): void {
    const page = this.#pages[slot >>> PAGE_SHIFT] as Uint32Array;
    const at = (slot & PAGE_MASK) * WORDS;
    page[at + TYPE_BYTES] = page[at + LIFETIME] = page[at + LIFETIME + 1] = 0;
    page[at + FILE] = stored.file;
    page[at + VALUE_OFFSET] = stored.offset;
    page[at + VALUE_BYTES] = stored.length;
    page[at + CHECK] = stored.check;
    this.setRevision(slot, stored.revision);
    this.setCounts(slot, stored.created, stored.version);
  }

  /** Sets the slab (buffer) and the offset at which the key in `slot` is stored. */
  place(slot: Slot, slab: number, offset: number): void {
    this.#set(slot, SLAB, slab);
    this.#set(slot, OFFSET, offset);
  }

  /** Sets the lengths of an item's key and content type, which are stored in this order. */
  measure(slot: Slot, keyBytes: number, typeBytes: number): void {
    this.#set(slot, KEY_BYTES, keyBytes);
    this.#set(slot, TYPE_BYTES, typeBytes | this.#get(slot, TYPE_BYTES) & LEASED);
  }

  setValue(slot: Slot, { file, offset, length, check }: Place): void {
    this.#set(slot, FILE, file);
    this.#set(slot, VALUE_OFFSET, offset);
    this.#set(slot, VALUE_BYTES, length);
    this.#set(slot, CHECK, check);
  }

  slab(slot: Slot): number {
    return this.#get(slot, SLAB);
  }

  offset(slot: Slot): number {
    return this.#get(slot, OFFSET);
  }

  keyBytes(slot: Slot): number {
    return this.#get(slot, KEY_BYTES);
  }

  typeBytes(slot: Slot): number {
    return this.#get(slot, TYPE_BYTES) & ~LEASED;
  }

  valueBytes(slot: Slot): number {
    return this.#get(slot, VALUE_BYTES);
  }

  file(slot: Slot): number {
    return this.#get(slot, FILE);
  }

  valueOffset(slot: Slot): number {
    return this.#get(slot, VALUE_OFFSET);
  }

  /** CRC-32 of the value. */
  check(slot: Slot): number {
    return this.#get(slot, CHECK);
  }

  revision(slot: Slot): number {
    return this.#getLong(slot, REVISION);
  }

  setRevision(slot: Slot, revision: number): void {
    this.#setLong(slot, REVISION, revision);
  }

  /** The expiry time of the item in `slot`, or 0 if it does not expire. */
  expiresMs(slot: Slot): number {
    return this.#isLeased(slot) ? 0 : this.#getLong(slot, LIFETIME);
  }

  lease(slot: Slot): LeaseId | undefined {
    if (!this.#isLeased(slot)) return undefined;
    return BigInt(this.#get(slot, LIFETIME + 1) | 0) << 32n | BigInt(this.#get(slot, LIFETIME));
  }

  setLifetime(slot: Slot, expiresMs: number, lease: LeaseId | undefined): void {
    this.#set(slot, TYPE_BYTES, this.typeBytes(slot) | (lease === undefined ? 0 : LEASED));
    if (lease === undefined) return this.#setLong(slot, LIFETIME, expiresMs);
    this.#set(slot, LIFETIME, Number(BigInt.asUintN(32, lease)));
    this.#set(slot, LIFETIME + 1, Number(lease >> 32n));
  }

  /** Compares the expiry times of two items, or their leases as unsigned numbers. */
  compareLifetimes(a: Slot, b: Slot): number {
    return this.#get(a, LIFETIME + 1) - this.#get(b, LIFETIME + 1) ||
      this.#get(a, LIFETIME) - this.#get(b, LIFETIME);
  }

  created(slot: Slot): number {
    return this.#counts[slot >>> PAGE_SHIFT]?.[2 * (slot & PAGE_MASK)] || this.revision(slot);
  }

  version(slot: Slot): number {
    return this.#counts[slot >>> PAGE_SHIFT]?.[2 * (slot & PAGE_MASK) + 1] || 1;
  }

  setCounts(slot: Slot, created: number, version: number): void {
    const page = slot >>> PAGE_SHIFT;
    if (version === 1 && this.#counts[page] === null) return;
    const counts = this.#counts[page] ??= new Float64Array(2 * PAGE_SLOTS);
    counts[2 * (slot & PAGE_MASK)] = version === 1 ? 0 : created;
    counts[2 * (slot & PAGE_MASK) + 1] = version;
  }

  #isLeased(slot: Slot): boolean {
    return (this.#get(slot, TYPE_BYTES) & LEASED) !== 0;
  }

  #get(slot: Slot, word: number): number {
    const page = this.#pages[slot >>> PAGE_SHIFT] as Uint32Array;
    return page[(slot & PAGE_MASK) * WORDS + word] as number;
  }

  #set(slot: Slot, word: number, value: number): void {
    const page = this.#pages[slot >>> PAGE_SHIFT] as Uint32Array;
    page[(slot & PAGE_MASK) * WORDS + word] = value;
  }

  #getLong(slot: Slot, word: number): number {
    return this.#get(slot, word) + this.#get(slot, word + 1) * HIGH;
  }

  #setLong(slot: Slot, word: number, value: number): void {
    this.#set(slot, word, value >>> 0);
    this.#set(slot, word + 1, Math.floor(value / HIGH));
  }
}
