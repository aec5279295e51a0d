/**
 * Views show all items as they were at one moment, while the state continues to change.
 *
 * A view has a frozen copy of the order of keys. When an item is overwritten or deleted, the oldest
 * view that needs its old version keeps it, with only the place of the value. Newer views read it
 * there, even after that view is closed, because a copy of all keys would not fit into the memory.
 * While no view is open, writes have no extra cost.
 *
 * Invariant S13: if a slot has changed since a view was opened, the old version is in one of the
 * view's sources, unless the view has read it for the last time.
 */

import { assert, compareBytes, invariant } from "../../../base/mod.ts";
import type { Items } from "./items.ts";
import { KeptItems } from "./kept_items.ts";
import type { SortedSlotRuns } from "./key_order.ts";
import type { Slot } from "./slots.ts";
import type { StoredItem } from "../types.ts";

/** The old versions that a view has kept from the position `from` on. */
type Source = { readonly kept: KeptItems; readonly from: number };

export class PointInTimeViews {
  readonly #items: Items;
  /** The views that are open, oldest first. */
  readonly #open: PointInTimeView[] = [];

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
    for (const view of this.#open) if (view.needs(slot, stored)) return view.kept.add(slot, stored);
  }

  get keptBytes(): number {
    const all = new Set(this.#open.flatMap(({ sources }) => sources.map(({ kept }) => kept)));
    return all.values().reduce((sum, kept) => sum + kept.sizeBytes, 0);
  }
}

export class PointInTimeView {
  /** The index of the last log entry whose changes the view shows. */
  readonly revision: number;
  /** The old versions of items that no older view needed. */
  readonly kept = new KeptItems();
  /** What this view and the older ones have kept since it was opened. Empty once it is closed. */
  readonly sources: Source[];
  readonly #items: Items;
  readonly #runs: SortedSlotRuns;
  readonly #open: PointInTimeView[];
  /** The key of the last item that `entriesOnce` has returned. */
  #passed: Uint8Array | undefined;

  constructor(revision: number, items: Items, open: PointInTimeView[]) {
    this.revision = revision;
    this.#items = items;
    this.#runs = items.order.freeze();
    this.#open = open;
    this.sources = [...open, this].map(({ kept }) => ({ kept, from: kept.end }));
  }

  /** All items in key order. Call it only once: items that were read are not preserved any more. */
  *entriesOnce(): Generator<StoredItem> {
    assert(this.#passed === undefined, "a view is read once");
    for (const run of this.#runs) {
      this.#items.prefetch(run.slots, run.length);
      for (let at = 0; at < run.length; at++) {
        const stored = this.#at(run.at(at));
        this.#passed = stored.key;
        yield stored;
      }
    }
  }

  /** Whether this view has yet to read `stored`, and lacks an old version of it. */
  needs(slot: Slot, { key, revision }: StoredItem): boolean {
    return revision <= this.revision &&
      (this.#passed === undefined || compareBytes(key, this.#passed) > 0) &&
      // A value or an expiry time can be moved again and again, without a new revision.
      !this.sources.some(({ kept, from }) => kept.has(slot, from));
  }

  /** Frees the old versions that no other view needs. The view cannot be read any more. */
  close(): void {
    const at = this.#open.indexOf(this);
    if (at < 0) return;
    this.#open.splice(at, 1);
    const used = this.#open.flatMap(({ sources }) => sources);
    for (const { kept } of this.sources.splice(0)) {
      kept.freeBefore(Math.min(...used.filter((one) => one.kept === kept).map(({ from }) => from)));
    }
  }

  #at(slot: Slot): StoredItem {
    assert(this.sources.length > 0, "a view is read before it is closed");
    for (const { kept, from } of this.sources) {
      const old = kept.get(slot, from);
      if (old !== undefined) return old;
    }
    const stored = this.#items.at(slot);
    invariant("S13", stored.revision <= this.revision, () => `a slot is of ${stored.revision}`);
    return stored;
  }
}
