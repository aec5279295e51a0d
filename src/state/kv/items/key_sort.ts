/**
 * Sorts many slots (numbers of items) by their keys. Comparing keys directly mostly waits for
 * memory, so four bytes of each key at a time are packed into a number, and these are sorted.
 */

import { assert } from "../../../base/mod.ts";
import type { SlabAllocator } from "./slabs.ts";
import type { ItemSlotTable, Slot } from "./slots.ts";

/** The most slots in one sort. A sort key has 33 bits for four key bytes, and 16 for a position. */
export const SLOTS_PER_SORT_MAX = 2 ** 16;
/** Key bytes are packed as digits of this base: a byte plus one, or 0 after the key's end. */
const BASE = 257;
const DIGITS = 4;

/** Sorts the slots in `list` in place. Their keys must all be different. */
export function sortByKey(list: Uint32Array, slots: ItemSlotTable, slabs: SlabAllocator): void {
  assert(list.length <= SLOTS_PER_SORT_MAX, "positions fit into the numbers");
  const numbers = new Float64Array(list.length);
  const before = new Uint32Array(list.length);
  /** Parts of the list whose keys are equal in their first `depth` bytes. */
  const parts = [{ from: 0, to: list.length, depth: 0 }];
  for (let part = parts.pop(); part !== undefined; part = parts.pop()) {
    const { from, to, depth } = part;
    let isSorted = true;
    for (let at = from, last = 0; at < to; at++) {
      const slot = before[at] = list[at] as Slot;
      const number = numbers[at] = digitsOf(slot, depth, slots, slabs) * SLOTS_PER_SORT_MAX + at;
      isSorted &&= number >= last;
      last = number;
    }
    if (!isSorted) numbers.subarray(from, to).sort();
    for (let start = from, at = from; at < to; start = at) {
      const base = Math.floor((numbers[start] as number) / SLOTS_PER_SORT_MAX) * SLOTS_PER_SORT_MAX;
      for (; at < to && (numbers[at] as number) < base + SLOTS_PER_SORT_MAX; at++) {
        list[at] = before[(numbers[at] as number) - base] as Slot;
      }
      if (at - start === 1) continue;
      assert(base > 0, "keys that have ended differ");
      parts.push({ from: start, to: at, depth: depth + DIGITS });
    }
  }
}

function digitsOf(slot: Slot, depth: number, slots: ItemSlotTable, slabs: SlabAllocator): number {
  const { bytes } = slabs.of(slot);
  const start = slots.offset(slot);
  const end = start + slots.keyBytes(slot);
  let digits = 0;
  for (let at = start + depth; at < start + depth + DIGITS; at++) {
    digits = digits * BASE + (at < end ? (bytes[at] as number) + 1 : 0);
  }
  return digits;
}
