/**
 * All items, accessible by key and in the order of keys. They are stored in a few large buffers
 * instead of one object per item, which makes garbage collection fast.
 *
 * The bytes of an item are in `slabs.ts`, and its number (slot), revision and lifetime in
 * `slots.ts`. `key_index.ts` finds the slot of a key, and `key_order.ts` sorts slots by key, expiry
 * time or lease.
 */

import { fromUtf8, type Hash, pooledBytes, utf8 } from "../../base/mod.ts";
import type { ItemDigestInput } from "./digest.ts";
import { KeyIndex } from "./key_index.ts";
import {
  ascendingSlots,
  countBetween,
  descendingSlots,
  KeyOrder,
  type SortedSlotRuns,
} from "./key_order.ts";
import { SLOTS_PER_SORT_MAX, sortByKey } from "./key_sort.ts";
import { type ItemCopyAllocator, type Slab, SlabAllocator } from "./slabs.ts";
import { ItemSlotTable, type Slot } from "./slots.ts";
import type { Item, KeyRange, KeyValue, LeaseId } from "../types.ts";

export class Items {
  readonly #hash: Hash;
  readonly #slots = new ItemSlotTable();
  readonly #slabs = new SlabAllocator(this.#slots);
  readonly #index = new KeyIndex();
  readonly #order = new KeyOrder();
  /** New items that have yet to be sorted into `#order`. Null unless `deferOrder` is on. */
  #unordered: Set<Slot> | null = null;
  readonly #types = new ContentTypeCodec();
  /** `fetch` stores its result here, only so that V8 does not optimise its reads away. */
  fetched = 0;

  constructor(hash: Hash) {
    this.#hash = hash;
  }

  get size(): number {
    return this.#index.size;
  }

  /** The memory for the bytes of items. Up to a fifth of it may be overwritten or deleted items. */
  get sizeBytes(): number {
    return this.#slabs.sizeBytes;
  }

  /** The part of `sizeBytes` that no present item takes. */
  get unusedBytes(): number {
    return this.#slabs.unusedBytes;
  }

  get order(): KeyOrder {
    this.#completeOrder();
    return this.#order;
  }

  /**
   * Turns deferred sorting on or off. While it is on, new keys are sorted in batches, or when their
   * order is needed. That is faster in total, but blocks the event loop for longer.
   */
  deferOrder(isDeferred: boolean): void {
    if (!isDeferred) this.#completeOrder();
    this.#unordered = isDeferred ? this.#unordered ?? new Set() : null;
  }

  /** The slot of the item under `key`, or NO_SLOT. */
  find(key: Uint8Array): Slot {
    return this.#index.find(this.#hash.keyed(key), (slot) => this.#holds(slot, key));
  }

  /** Adds an item for `key`, which must not have one. It has no revision and no lifetime yet. */
  add(key: Uint8Array, value: Uint8Array, contentType: string): Slot {
    const slot = this.#slots.take();
    this.#slots.setLifetime(slot, 0, undefined);
    this.#put(slot, key, value, contentType);
    this.#index.add(this.#hash.keyed(key), slot);
    if (this.#unordered === null) this.#order.add(slot, this.comparison(key));
    else if (this.#unordered.add(slot).size === SLOTS_PER_SORT_MAX) this.#completeOrder();
    return slot;
  }

  /** Replaces value and content type of the item in `slot`, whose key is `key`. */
  rewrite(slot: Slot, key: Uint8Array, value: Uint8Array, contentType: string): void {
    this.#slabs.release(slot);
    this.#put(slot, key, value, contentType);
  }

  /** Deletes the item in `slot`, whose key is `key`. */
  delete(slot: Slot, key: Uint8Array): void {
    if (this.#unordered?.delete(slot) !== true) this.#order.remove(slot, this.comparison(key));
    this.#index.remove(this.#hash.keyed(key), slot);
    this.#slabs.release(slot);
    this.#slots.free(slot);
  }

  /** Sets the revision, the creation revision and the version of the item in `slot`. */
  setRevision(
    slot: Slot,
    revision: number,
    { created = revision, version = 1 }: Pick<Item, "created" | "version">,
  ): void {
    this.#slots.setRevision(slot, revision);
    this.#slots.setCounts(slot, created, version);
  }

  /** The expiry time of the item in `slot`, or 0 if it does not expire. */
  expiresMs(slot: Slot): number {
    return this.#slots.expiresMs(slot);
  }

  lease(slot: Slot): LeaseId | undefined {
    return this.#slots.lease(slot);
  }

  setLifetime(slot: Slot, expiresMs: number, lease: LeaseId | undefined): void {
    this.#slots.setLifetime(slot, expiresMs, lease);
  }

  /** A copy of the key in `slot`. Unlike a view, it does not keep the item's buffer in memory. */
  keyAt(slot: Slot): Uint8Array {
    const start = this.#slots.offset(slot);
    const key = pooledBytes(this.#slots.keyBytes(slot));
    key.set(this.#slabs.of(slot).bytes.subarray(start, start + key.length));
    return key;
  }

  /** Prefetches the scattered bytes of all items of `run`, which halves the time to read them. */
  fetch(run: SortedSlotRuns[number]): void {
    this.fetched = this.#slabs.fetch(run.slots.subarray(0, run.length));
  }

  /** The item in `slot`. The next write may free its bytes, unless `slab.hold()` was called. */
  at(slot: Slot): StoredItem {
    return new StoredItem(this.#slots, this.#slabs.of(slot), slot, this.#types);
  }

  /** A copy of the item in `slot`, which stays valid and keeps no other items in memory. */
  copyAt(slot: Slot, copies: ItemCopyAllocator): StoredItem {
    const stored = this.at(slot);
    if (!stored.slab.isShared) return stored.lent();
    const length = this.#slots.bytes(slot);
    const slab = copies.add(stored, length);
    return new StoredItem(this.#slots, slab, slot, this.#types, slab.used - length).lent();
  }

  /**
   * The items in `range`, in ascending or descending order of their keys. Read them without
   * awaiting, because the iterator follows later changes.
   */
  *range({ start, end }: KeyRange, reverse: boolean): Generator<StoredItem> {
    const [low, high] = [this.comparison(start), end === null ? undefined : this.comparison(end)];
    const { runs } = this.order;
    for (const slot of reverse ? descendingSlots(runs, high) : ascendingSlots(runs, low)) {
      if (reverse ? low(slot) > 0 : high !== undefined && high(slot) <= 0) return;
      yield this.at(slot);
    }
  }

  count({ start, end }: KeyRange): number {
    const high = end === null ? undefined : this.comparison(end);
    return countBetween(this.order.runs, this.comparison(start), high);
  }

  /** A function that compares `key` with the key in a slot. */
  comparison(key: Uint8Array): (slot: Slot) => number {
    return (slot) => this.#compare(key, slot);
  }

  /** A function that compares the item in `own` with another, by lifetime and then by `key`. */
  lifetimeComparison(own: Slot, key: Uint8Array): (slot: Slot) => number {
    return (slot) => this.#slots.compareLifetimes(own, slot) || this.#compare(key, slot);
  }

  #completeOrder(): void {
    if (this.#unordered === null || this.#unordered.size === 0) return;
    const list = Uint32Array.from(this.#unordered);
    this.#unordered.clear();
    sortByKey(list, this.#slots, this.#slabs);
    for (const slot of list) {
      const { slab, offset, keyBytes } = this.at(slot);
      this.#order.add(slot, this.comparison(slab.bytes.subarray(offset, offset + keyBytes)));
    }
  }

  #put(slot: Slot, key: Uint8Array, value: Uint8Array, contentType: string): void {
    this.#slabs.put(slot, key, this.#types.bytes(contentType), value);
    this.#slots.setCheck(slot, this.#hash.crc32(value));
  }

  #holds(slot: Slot, key: Uint8Array): boolean {
    return this.#slots.keyBytes(slot) === key.length && this.#compare(key, slot) === 0;
  }

  #compare(key: Uint8Array, slot: Slot): number {
    return this.#slabs.of(slot).compare(key, this.#slots.offset(slot), this.#slots.keyBytes(slot));
  }
}

/** An item at one moment: a reference to its bytes, and its other properties. */
export class StoredItem implements ItemDigestInput {
  readonly slab: Slab;
  readonly offset: number;
  readonly keyBytes: number;
  readonly typeBytes: number;
  /** The length of the value. */
  readonly length: number;
  /** CRC-32 of the value. */
  readonly check: number;
  readonly revision: number;
  /** The expiry time, or 0 if the item does not expire. */
  readonly expiresMs: number;
  readonly created: number;
  readonly version: number;
  readonly lease: LeaseId | undefined;
  readonly #types: ContentTypeCodec;

  constructor(
    slots: ItemSlotTable,
    slab: Slab,
    slot: Slot,
    types: ContentTypeCodec,
    offset = slots.offset(slot),
  ) {
    this.slab = slab;
    this.offset = offset;
    this.keyBytes = slots.keyBytes(slot);
    this.typeBytes = slots.typeBytes(slot);
    this.length = slots.valueBytes(slot);
    this.check = slots.check(slot);
    this.revision = slots.revision(slot);
    this.expiresMs = slots.expiresMs(slot);
    this.created = slots.created(slot);
    this.version = slots.version(slot);
    this.lease = slots.lease(slot);
    this.#types = types;
  }

  /** Whether the item has a version above 1 or a lease, which only format level 3 can store. */
  get isCounted(): boolean {
    return this.version > 1 || this.lease !== undefined;
  }

  /** Keeps this item's bytes valid: only the garbage collector may then free its buffer. */
  lent(): this {
    this.slab.lend();
    return this;
  }

  get key(): Uint8Array {
    return this.slab.part(this.offset, this.keyBytes);
  }

  get contentType(): string {
    const start = this.offset + this.keyBytes;
    return this.#types.text(this.slab.bytes, start, start + this.typeBytes);
  }

  get value(): Uint8Array {
    return this.slab.value(this.valueOffset, this.length);
  }

  get valueOffset(): number {
    return this.offset + this.keyBytes + this.typeBytes;
  }

  /** The item with a view of its value. Reads of many items use it, because it copies nothing. */
  get item(): Item {
    return this.#withValue(this.value);
  }

  /**
   * The item with a copy of its value, unless that is long. Single reads use this, as a view would
   * keep the whole shared buffer in memory until garbage collection (invariant S6).
   */
  get itemAlone(): Item {
    return this.#withValue(this.slab.valueCopy(this.valueOffset, this.length));
  }

  get keyValue(): KeyValue {
    return { key: this.key, item: this.item };
  }

  #withValue(value: Uint8Array): Item {
    const { contentType, revision, expiresMs, version, lease } = this;
    const item: { -readonly [Name in keyof Item]: Item[Name] } = { value, contentType, revision };
    if (version > 1) {
      item.created = this.created;
      item.version = version;
    }
    if (expiresMs !== 0) item.expiresMs = expiresMs;
    if (lease !== undefined) item.lease = lease;
    return item;
  }
}

/** Converts content types to and from UTF-8. It caches the last, as most items have the same. */
export class ContentTypeCodec {
  #text = "";
  #bytes: Uint8Array = new Uint8Array();

  bytes(text: string): Uint8Array {
    if (text !== this.#text) this.#keep(text, utf8(text));
    return this.#bytes;
  }

  text(bytes: Uint8Array, from: number, to: number): string {
    if (from === to) return "";
    if (!this.#isLast(bytes, from, to)) {
      const own = bytes.slice(from, to);
      const text = fromUtf8(own);
      this.#keep(text.ok ? text.value : "", own);
    }
    return this.#text;
  }

  #keep(text: string, bytes: Uint8Array): void {
    this.#text = text;
    this.#bytes = bytes;
  }

  #isLast(bytes: Uint8Array, from: number, to: number): boolean {
    const last = this.#bytes;
    if (last.length !== to - from) return false;
    for (let i = 0; i < last.length; i++) if (bytes[from + i] !== last[i]) return false;
    return true;
  }
}

/**
 * The creation revision and version of an item that is rewritten at `revision`. Several writes in
 * one log entry count as one.
 */
export function versionAfterRewrite(
  { revision: last, created = last, version = 1 }: Pick<Item, "revision" | "created" | "version">,
  revision: number,
): { readonly created: number; readonly version: number } {
  return { created, version: last === revision ? version : version + 1 };
}
