/**
 * Stores the changes of the history, and knows how much memory they keep in use. Changes are
 * numbered in their order. They are kept in tables, because with an object for each of them garbage
 * collection would take longer.
 *
 * A new item is not copied: it stays in the state's slab (a buffer of many items), next to the
 * items that were written with it. A replaced item is copied, because it might otherwise keep a
 * whole slab in memory. The key of a deleted item is copied too, because it may be needed longer
 * than the value.
 */

import { limits } from "../../base/mod.ts";
import { ContentTypeCodec, StoredItem } from "../items/items.ts";
import { ItemCopyAllocator, type Slab } from "../items/slabs.ts";
import { ItemSlotTable, PAGE_SLOTS, type Slot } from "../items/slots.ts";
import type { KeyRange, Revision } from "../types.ts";

/** The changes per page. Each takes two slots: its new item or deleted key, and the old item. */
const PAGE_CHANGES = PAGE_SLOTS / 2;
/** The memory that one change takes in these tables and in the index of `revision_view.ts`. */
const CHANGE_BYTES = 256;
/** Keys up to this length are included in `CHANGE_BYTES`. Longer ones add their extra bytes. */
const INDEXED_KEY_BYTES = 96;
const TYPES = new ContentTypeCodec();

class Page {
  readonly slots = new ItemSlotTable();
  readonly slabs = new Array<Slab | undefined>(PAGE_SLOTS).fill(undefined);
  readonly positions = new Uint32Array(PAGE_CHANGES);
  readonly deletions = new Uint8Array(PAGE_CHANGES);
  /** The bytes that each slot counts towards the size of the log. */
  readonly costs = new Uint32Array(PAGE_SLOTS);

  constructor() {
    this.slots.take(); // allocates the memory of all slots
  }

  set(slot: Slot, item: StoredItem, slab: Slab, offset: number): void {
    const { slots } = this;
    slab.hold();
    this.slabs[slot] = slab;
    slots.place(slot, 0, offset);
    slots.measure(slot, item.keyBytes, item.typeBytes, item.length);
    slots.setRevision(slot, item.revision);
    slots.setCounts(slot, item.created, item.version);
    slots.setLifetime(slot, item.expiresMs, item.lease);
  }

  clear(slot: Slot): void {
    this.slabs[slot]?.drop();
    this.slabs[slot] = undefined;
  }
}

export class ChangeLog {
  /** The log holds the changes numbered from `head` (inclusive) to `end` (exclusive). */
  head = 0;
  end = 0;
  /** The number of the oldest change whose previous item is still kept. */
  pastHead = 0;
  sizeBytes = 0;
  /** The part of `sizeBytes` that replaced items take, which `releasePrevious` frees. */
  previousSizeBytes = 0;
  readonly #pages: Page[] = [];
  #pagesGone = 0;
  /** The last page that was removed. It is reused, so a log of constant size allocates no pages. */
  #sparePage: Page | undefined;
  readonly #items = new SlabSequence();
  readonly #previousItems = new SlabSequence();
  readonly #deletedKeys = new SlabSequence();

  push(
    revision: Revision,
    position: number,
    item: StoredItem | null,
    previous: StoredItem | null,
  ): void {
    const place = this.end % PAGE_CHANGES;
    if (place === 0) {
      this.#pages.push(this.#sparePage ?? new Page());
      this.#sparePage = undefined;
    }
    const page = this.#page(this.end++);
    const slot = 2 * place;
    const { keyBytes } = (item ?? previous) as StoredItem;
    let [cost, previousCost] = [CHANGE_BYTES + Math.max(0, keyBytes - INDEXED_KEY_BYTES), 0];
    if (item !== null) {
      page.set(slot, item, item.slab, item.offset);
      cost += this.#items.added(item.slab);
    } else {
      const slab = this.#deletedKeys.copies.add(previous as StoredItem, keyBytes);
      page.set(slot, previous as StoredItem, slab, slab.used - keyBytes);
      cost += this.#deletedKeys.added(slab);
    }
    if (previous !== null) {
      const length = keyBytes + previous.typeBytes + previous.length;
      const slab = previous.slab.isShared
        ? this.#previousItems.copies.add(previous, length)
        : previous.slab;
      page.set(slot + 1, previous, slab, slab.isShared ? slab.used - length : previous.offset);
      previousCost = this.#previousItems.added(slab);
    }
    page.slots.setRevision(slot, revision);
    page.positions[place] = position;
    page.deletions[place] = item === null ? 1 : 0;
    const own = page.costs[slot] = Math.max(cost, limits.changeBytesMin);
    const more = page.costs[slot + 1] = Math.max(0, cost + previousCost - own);
    this.sizeBytes += own + more;
    this.previousSizeBytes += more;
  }

  /** Frees the item that the change `pastHead` replaced, but keeps the change itself. */
  releasePrevious(): void {
    const [page, slot] = [this.#page(this.pastHead), slotOf(this.pastHead++) + 1];
    this.sizeBytes -= page.costs[slot] as number;
    this.previousSizeBytes -= page.costs[slot] as number;
    page.clear(slot);
  }

  /** Removes the oldest change. */
  shift(): void {
    if (this.pastHead === this.head) this.releasePrevious();
    const [page, slot] = [this.#page(this.head), slotOf(this.head++)];
    this.sizeBytes -= page.costs[slot] as number;
    page.clear(slot);
    if (this.head % PAGE_CHANGES > 0) return;
    this.#sparePage = this.#pages.shift();
    this.#pagesGone++;
  }

  revision(at: number): Revision {
    return this.#page(at).slots.revision(slotOf(at));
  }

  position(at: number): number {
    return this.#page(at).positions[at % PAGE_CHANGES] as number;
  }

  isDeletion(at: number): boolean {
    return this.#page(at).deletions[at % PAGE_CHANGES] === 1;
  }

  isCreation(at: number): boolean {
    return this.#page(at).slabs[slotOf(at) + 1] === undefined;
  }

  key(at: number): Uint8Array {
    const [{ slots, slabs }, slot] = [this.#page(at), slotOf(at)];
    return (slabs[slot] as Slab).part(slots.offset(slot), slots.keyBytes(slot));
  }

  /** Whether the key of change `at` is in the range. Unlike `key()`, this allocates no view. */
  isIn(at: number, { start, end }: KeyRange): boolean {
    const [{ slots, slabs }, slot] = [this.#page(at), slotOf(at)];
    const slab = slabs[slot] as Slab;
    const [offset, length] = [slots.offset(slot), slots.keyBytes(slot)];
    return slab.compare(start, offset, length) <= 0 &&
      (end === null || slab.compare(end, offset, length) > 0);
  }

  /** The item that change `at` has written. For a deletion, only its key is valid. */
  item(at: number): StoredItem {
    const [{ slots, slabs }, slot] = [this.#page(at), slotOf(at)];
    return new StoredItem(slots, slabs[slot] as Slab, slot, TYPES);
  }

  previous(at: number): StoredItem | null {
    const [{ slots, slabs }, slot] = [this.#page(at), slotOf(at) + 1];
    const slab = slabs[slot];
    return slab === undefined ? null : new StoredItem(slots, slab, slot, TYPES);
  }

  /** The length of the key and the new value together. */
  itemBytes(at: number): number {
    const [{ slots }, slot] = [this.#page(at), slotOf(at)];
    return slots.keyBytes(slot) + (this.isDeletion(at) ? 0 : slots.valueBytes(slot));
  }

  previousBytes(at: number): number {
    return this.isCreation(at) ? 0 : this.#page(at).slots.bytes(slotOf(at) + 1);
  }

  #page(at: number): Page {
    return this.#pages[Math.floor(at / PAGE_CHANGES) - this.#pagesGone] as Page;
  }
}

/** Measures the memory of a sequence of items that fill one slab (buffer) after another. */
class SlabSequence {
  readonly copies = new ItemCopyAllocator();
  #slab: Slab | undefined;
  #used = 0;

  /** Returns how much memory the next item of the sequence adds, given the slab that it is in. */
  added(slab: Slab): number {
    if (!slab.isShared) return slab.sizeBytes;
    const rest = slab === this.#slab ? 0 : this.#slab?.sizeBytes ?? 0;
    const bytes = rest + slab.used - this.#used;
    this.#slab = slab;
    this.#used = slab.used;
    return bytes;
  }
}

function slotOf(at: number): Slot {
  return 2 * (at % PAGE_CHANGES);
}
