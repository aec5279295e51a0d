/**
 * Views show all items as they were at one moment, while the state continues to change.
 *
 * A view has a frozen copy of the order of keys. When an item is overwritten or deleted, the newest
 * open view keeps its old version, which has only the place of the value. When that view is closed,
 * the next older view takes over the versions that it needs. While no view is open, writes have no
 * extra cost.
 *
 * Invariant S13: if a slot has changed since a view was opened, the old version is in that view or
 * in a newer one, unless the view has read it for the last time.
 */

import { assert, compareBytes, invariant } from "../../../base/mod.ts";
import type { Items } from "./items.ts";
import { KeptItems } from "./kept_items.ts";
import type { SortedSlotRuns } from "./key_order.ts";
import type { Slot } from "./slots.ts";
import type { StoredItem } from "../types.ts";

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
    const newest = this.#open.at(-1);
    if (newest === undefined || stored.revision > newest.revision) return;
    if (newest.kept.has(slot)) return; // saved already, when its value or expiry time was moved
    // A single open view need not keep an item that it has already read (invariant S13).
    if (this.#open.length === 1 && newest.hasPassed(stored)) return;
    newest.kept.add(slot, stored);
  }

  get keptBytes(): number {
    return this.#open.reduce((sum, view) => sum + view.kept.sizeBytes, 0);
  }
}

export class PointInTimeView {
  /** The index of the last log entry whose changes the view shows. */
  readonly revision: number;
  /** The old versions of items that changed while this was the newest view. */
  readonly kept = new KeptItems();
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

  hasPassed({ key }: StoredItem): boolean {
    return this.#passed !== undefined && compareBytes(key, this.#passed) <= 0;
  }

  /** Frees the old versions. The view cannot be read any more. */
  close(): void {
    const at = this.#open.indexOf(this);
    if (at < 0) return;
    this.#open.splice(at, 1);
    const older = this.#open[at - 1];
    if (older === undefined) return;
    for (const slot of this.kept.slots()) {
      if (!older.kept.has(slot)) older.kept.add(slot, this.kept.get(slot) as StoredItem);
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
