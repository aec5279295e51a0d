/**
 * Views show all items as they were at one moment, while the state continues to change.
 *
 * A view has a frozen copy of the order of keys. When an item is overwritten or deleted, its old
 * version is copied to the newest open view. When that view is closed, the next older view takes
 * over the versions that it needs. While no view is open, writes have no extra cost.
 *
 * Invariant S13: if a slot has changed since a view was opened, the old version is in that view or
 * in a newer one, unless the view has read it for the last time.
 */

import { assert, compareBytes, hasPrefix, invariant } from "../../base/mod.ts";
import type { Items, StoredItem } from "./items.ts";
import { ascendingSlots, type SlotKeyComparator, type SortedSlotRuns } from "./key_order.ts";
import { ItemCopyAllocator } from "./slabs.ts";
import type { Slot } from "./slots.ts";
import type { Item } from "../types.ts";

export class PointInTimeViews {
  readonly #items: Items;
  /** The views that are open, oldest first. */
  readonly #open: PointInTimeView[] = [];
  readonly #copies = new ItemCopyAllocator();

  constructor(items: Items) {
    this.#items = items;
  }

  /** A view of the present items. `revision` is the last applied index. The view must be closed. */
  open(revision: number): PointInTimeView {
    const view = new PointInTimeView(revision, this.#items, this.#open);
    this.#open.push(view);
    return view;
  }

  /** Saves the item in `slot` for the open views. Call it before the slot changes. */
  keep(slot: Slot, stored: StoredItem): void {
    const newest = this.#open.at(-1);
    if (newest === undefined || stored.revision > newest.revision) return;
    if (newest.kept.has(slot)) return; // saved already, when its expiry time was shifted
    // A single open view needs no copy of an item that it has already read (invariant S13).
    if (this.#open.length === 1 && newest.hasPassed(stored)) return;
    newest.kept.set(slot, this.#items.copyAt(slot, this.#copies));
    newest.keptBytes += bytesOf(stored);
  }

  get keptBytes(): number {
    return this.#open.reduce((sum, view) => sum + view.keptBytes, 0);
  }
}

export class PointInTimeView {
  /** The index of the last log entry whose changes the view shows. */
  readonly revision: number;
  /** The old versions of items that changed while this was the newest view. */
  readonly kept = new Map<Slot, StoredItem>();
  keptBytes = 0;
  readonly #items: Items;
  readonly #runs: SortedSlotRuns;
  readonly #open: PointInTimeView[];
  /** The last item that `entriesOnce` has returned. The view holds a reference to its slab. */
  #passed: StoredItem | undefined;

  constructor(revision: number, items: Items, open: PointInTimeView[]) {
    this.revision = revision;
    this.#items = items;
    this.#runs = items.order.freeze();
    this.#open = open;
  }

  /** All items in the order of their keys, from the first key that is not below `from`. */
  *#entries(from?: Uint8Array): Generator<StoredItem> {
    const compare: SlotKeyComparator | undefined = from &&
      ((slot) => compareBytes(from, this.#at(slot).key));
    const prepare = from === undefined
      ? (run: SortedSlotRuns[number]) => this.#items.fetch(run)
      : undefined;
    for (const slot of ascendingSlots(this.#runs, compare, prepare)) yield this.#at(slot);
  }

  /** All items in key order. Call it only once: items that were read are not preserved any more. */
  *entriesOnce(): Generator<StoredItem> {
    assert(this.#passed === undefined, "a view is read once");
    for (const stored of this.#entries()) {
      stored.slab.hold();
      this.#passed?.slab.drop();
      yield this.#passed = stored;
    }
  }

  hasPassed({ slab, offset, keyBytes }: StoredItem): boolean {
    const last = this.#passed;
    if (last === undefined) return false;
    const key = slab.bytes.subarray(offset, offset + keyBytes);
    return last.slab.compare(key, last.offset, last.keyBytes) <= 0;
  }

  /** The items whose keys begin with `prefix`, in order. */
  *items(prefix: Uint8Array): Generator<[key: Uint8Array, item: Item]> {
    for (const stored of this.#entries(prefix)) {
      if (!hasPrefix(stored.key, prefix)) return;
      yield [stored.key, stored.item];
    }
  }

  /** Frees the old versions. The view cannot be read any more. */
  close(): void {
    const at = this.#open.indexOf(this);
    if (at < 0) return;
    this.#open.splice(at, 1);
    const older = this.#open[at - 1];
    if (older === undefined) return;
    for (const [slot, stored] of this.kept) {
      if (older.kept.has(slot)) continue;
      older.kept.set(slot, stored);
      older.keptBytes += bytesOf(stored);
    }
  }

  #at(slot: Slot): StoredItem {
    const last = this.#open.length - 1;
    const at = this.#open[last] === this ? last : this.#open.indexOf(this);
    assert(at >= 0, "a view is read before it is closed");
    for (let newer = at; newer < this.#open.length; newer++) {
      const kept = this.#open[newer]?.kept.get(slot);
      if (kept !== undefined) return kept;
    }
    const stored = this.#items.at(slot);
    invariant("S13", stored.revision <= this.revision, () => `a slot is of ${stored.revision}`);
    return stored;
  }
}

function bytesOf({ keyBytes, typeBytes, length }: StoredItem): number {
  return keyBytes + typeBytes + length;
}
