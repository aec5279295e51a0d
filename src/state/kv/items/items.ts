/**
 * All items, accessible by key and in the order of keys. They are stored in a few large buffers
 * instead of one object per item, which makes garbage collection fast.
 *
 * The key and content type of an item are in `slabs.ts`. Its number (slot), revision, lifetime and
 * the place of its value are in `slots.ts`. `key_index.ts` finds the slot of a key, and
 * `key_order.ts` sorts slots by key, expiry time or lease.
 */

import { fromUtf8, type Hash, isAscii, latin1Text, ok, utf8 } from "../../../base/mod.ts";
import type { Place } from "../../values/mod.ts";
import { KeyIndex } from "./key_index.ts";
import { ascendingSlots, countBetween, descendingSlots, KeyOrder } from "./key_order.ts";
import { SLOTS_PER_SORT_MAX, sortByKey } from "./key_sort.ts";
import { SlabAllocator } from "./slabs.ts";
import { ItemSlotTable, NO_SLAB, NO_SLOT, type Slot } from "./slots.ts";
import type { Item, KeyRange, LeaseId, StoredItem } from "../types.ts";

/** How many slots one step of `inFile` examines. */
const SLOTS_PER_STEP = 65_536;
/** `inFile` sorts the items of this much of a file at once. */
const PART_BYTES = 64 * 1024;

export class Items {
  readonly #hash: Hash;
  readonly #slots = new ItemSlotTable();
  readonly #slabs = new SlabAllocator(this.#slots);
  readonly #index = new KeyIndex();
  readonly #order = new KeyOrder();
  /** New items that have yet to be sorted into `#order`. Null unless `deferOrder` is on. */
  #unordered: Set<Slot> | null = null;
  readonly #types = new ContentTypeCodec();

  constructor(hash: Hash) {
    this.#hash = hash;
  }

  get size(): number {
    return this.#index.size;
  }

  /** The memory for keys and content types. Up to a fifth of it may be those of deleted items. */
  get sizeBytes(): number {
    return this.#slabs.sizeBytes;
  }

  /** The part of `sizeBytes` that no present item takes. */
  get unusedBytes(): number {
    return this.#slabs.unusedBytes;
  }

  /** The memory for the table of items and its two indexes. */
  get tableBytes(): number {
    return this.#slots.memoryBytes + this.#index.memoryBytes + this.#order.memoryBytes;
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
  add(key: Uint8Array, value: Place, contentType: string): Slot {
    const slot = this.#slots.take();
    this.#slots.setLifetime(slot, 0, undefined);
    this.#slabs.put(slot, key, this.#types.bytes(contentType));
    this.#slots.setValue(slot, value);
    this.#index.add(this.#hash.keyed(key), slot);
    if (this.#unordered === null) this.#order.add(slot, this.comparison(key));
    else if (this.#unordered.add(slot).size === SLOTS_PER_SORT_MAX) this.#completeOrder();
    return slot;
  }

  /** Adds an item without its lifetime. Returns NO_SLOT if its key is not above all others. */
  append(stored: StoredItem): Slot {
    const { key } = stored;
    if (!this.order.endsBefore(this.comparison(key))) return NO_SLOT;
    const slot = this.#slots.take();
    this.#slots.fill(slot, stored);
    this.#slabs.put(slot, key, this.#types.bytes(stored.contentType));
    this.#index.addLater(this.#hash.keyed(key), slot);
    this.#order.append(slot);
    return slot;
  }

  setValue(slot: Slot, value: Place): void {
    this.#slots.setValue(slot, value);
  }

  /** Replaces the content type of the item in `slot`, whose key is `key`. */
  setContentType(slot: Slot, key: Uint8Array, contentType: string): void {
    this.#slabs.release(slot);
    this.#slabs.put(slot, key, this.#types.bytes(contentType));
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

  /**
   * Brings these items into the processor's cache. In a short loop the processor waits for many of
   * them at once. The result only keeps the compiler from removing the loops.
   */
  prefetch(list: Uint32Array, count: number): number {
    const slots = this.#slots;
    let sum = 0;
    for (let at = 0; at < count; at++) {
      const slot = list[at] as Slot;
      sum ^= slots.slab(slot) ^ slots.valueOffset(slot);
    }
    for (let at = 0; at < count; at++) {
      const slot = list[at] as Slot;
      if (slots.slab(slot) !== NO_SLAB) sum ^= this.#slabs.of(slot).bytes[slots.offset(slot)] ?? 0;
    }
    return sum;
  }

  keyAt(slot: Slot): Uint8Array {
    return this.#slabs.of(slot).part(this.#slots.offset(slot), this.#slots.keyBytes(slot));
  }

  /** The item in `slot` as it is now. A caller that has its key saves the lookup by passing it. */
  at(slot: Slot, key = this.keyAt(slot)): StoredItem {
    const slots = this.#slots;
    const [typeAt, typeBytes] = [slots.offset(slot) + key.length, slots.typeBytes(slot)];
    return {
      key,
      contentType: typeBytes === 0
        ? ""
        : this.#types.text(this.#slabs.of(slot).bytes, typeAt, typeAt + typeBytes),
      typeBytes,
      revision: slots.revision(slot),
      file: slots.file(slot),
      offset: slots.valueOffset(slot),
      length: slots.valueBytes(slot),
      check: slots.check(slot),
      created: slots.created(slot),
      version: slots.version(slot),
      lease: slots.lease(slot),
      expiresMs: slots.expiresMs(slot),
    };
  }

  /**
   * The items whose values are in `file`, in the order of their offsets. Items may change
   * between two results. Null stands for a step of the search, so that the caller can
   * pause.
   */
  *inFile(file: number): Generator<StoredItem | null> {
    const slots = this.#slots;
    // All slots are found first, or each step would make the caller read through the whole file.
    const parts: Slot[][] = [];
    for (let from = 0; from < slots.end; from += SLOTS_PER_STEP) {
      if (from > 0) yield null;
      for (let slot = from; slot < Math.min(slots.end, from + SLOTS_PER_STEP); slot++) {
        if (slots.file(slot) !== file) continue;
        (parts[Math.floor(slots.valueOffset(slot) / PART_BYTES)] ??= []).push(slot);
      }
    }
    const isInFile = (slot: Slot) => slot < slots.end && slots.file(slot) === file;
    for (const part of parts.filter(Boolean)) {
      const sorted = part.filter(isInFile).sort((a, b) =>
        slots.valueOffset(a) - slots.valueOffset(b)
      );
      for (const slot of sorted) if (isInFile(slot)) yield this.at(slot);
    }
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
    for (const slot of list) this.#order.add(slot, this.comparison(this.keyAt(slot)));
  }

  #holds(slot: Slot, key: Uint8Array): boolean {
    return this.#slots.keyBytes(slot) === key.length && this.#compare(key, slot) === 0;
  }

  #compare(key: Uint8Array, slot: Slot): number {
    return this.#slabs.of(slot).compare(key, this.#slots.offset(slot), this.#slots.keyBytes(slot));
  }
}

/** The item as clients see it. */
export function withValue(stored: StoredItem, value: Uint8Array): Item {
  const { contentType, revision, expiresMs, version, lease } = stored;
  const item: { -readonly [Name in keyof Item]: Item[Name] } = { value, contentType, revision };
  if (version > 1) {
    item.created = stored.created;
    item.version = version;
  }
  if (expiresMs !== 0) item.expiresMs = expiresMs;
  if (lease !== undefined) item.lease = lease;
  return item;
}

/** Converts content types to and from UTF-8. It caches the last, as most items have the same. */
class ContentTypeCodec {
  #text = "";
  #bytes: Uint8Array = new Uint8Array();

  bytes(text: string): Uint8Array {
    if (text !== this.#text) this.#keep(text, utf8(text));
    return this.#bytes;
  }

  text(bytes: Uint8Array, from: number, to: number): string {
    if (!this.#isLast(bytes, from, to)) {
      const own = bytes.slice(from, to);
      const text = isAscii(own) ? ok(latin1Text(own)) : fromUtf8(own);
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
