/**
 * Slots (numbers of items) in the order of their keys, or of their lifetimes and keys: a list of
 * short sorted runs. Freezing the order copies only the list. A run is copied when it first changes
 * after that.
 *
 * Invariants:
 * - S14 no run is empty, and all keys of a run are below those of the next. A run that becomes less
 *   than a quarter full is merged with a neighbour if there is room.
 * - S15 a run that is part of a frozen order never changes.
 */

import { assert } from "../../../base/mod.ts";
import type { Slot } from "./slots.ts";

const RUN_SLOTS = 256;

class Run {
  readonly slots = new Uint32Array(RUN_SLOTS);
  length = 0;
  /** The number of times that the order was frozen before this run was created. */
  readonly epoch: number;

  constructor(epoch: number) {
    this.epoch = epoch;
  }

  at(position: number): Slot {
    return this.slots[position] as Slot;
  }
}

/** Compares a searched key with the key in `slot`: negative when it is lower, 0 when equal. */
export type SlotKeyComparator = (slot: Slot) => number;
export type SortedSlotRuns = readonly Run[];
type RunPosition = { readonly run: number; readonly position: number };

export class KeyOrder {
  readonly #runs: Run[] = [];
  #epoch = 0;

  get memoryBytes(): number {
    return this.#runs.length * RUN_SLOTS * Uint32Array.BYTES_PER_ELEMENT;
  }

  /** The present order. Later changes do not affect it. */
  freeze(): SortedSlotRuns {
    this.#epoch++;
    return this.#runs.slice();
  }

  /** The present order, valid only until the next change. */
  get runs(): SortedSlotRuns {
    return this.#runs;
  }

  /** Whether all keys are below the one that `compare` searches for. */
  endsBefore(compare: SlotKeyComparator): boolean {
    const last = this.#runs[this.#runs.length - 1];
    return last === undefined || compare(last.at(last.length - 1)) > 0;
  }

  /** Inserts `slot`, whose key must be new. `compare` compares that key with another slot's. */
  add(slot: Slot, compare: SlotKeyComparator): void {
    // A key above all others is appended without a search.
    if (this.endsBefore(compare)) return this.append(slot);
    let { run: at, position } = placeOf(this.#runs, compare);
    if (this.#run(at).length === RUN_SLOTS) {
      const kept = RUN_SLOTS / 2;
      this.#split(at, kept);
      if (position > kept) [at, position] = [at + 1, position - kept];
    }
    const run = this.#own(at);
    run.slots.copyWithin(position + 1, position, run.length);
    run.slots[position] = slot;
    run.length++;
  }

  /** Removes `slot`. `compare` must search for the key of that slot. */
  remove(slot: Slot, compare: SlotKeyComparator): void {
    const { run: at, position } = placeOf(this.#runs, compare);
    const found = this.#runs[at];
    const isFound = found !== undefined && position < found.length && found.at(position) === slot;
    assert(isFound, "the key is in the order");
    const run = this.#own(at);
    run.slots.copyWithin(position, position + 1, run.length);
    run.length--;
    if (run.length === 0) this.#runs.splice(at, 1);
    else if (run.length < RUN_SLOTS / 4 && !this.#join(at)) this.#join(at - 1);
  }

  /**
   * Adds `slot`, whose key must be above all others. A full run is not split, or else ascending
   * keys would leave all runs half empty.
   */
  append(slot: Slot): void {
    const runs = this.#runs;
    if ((runs[runs.length - 1]?.length ?? RUN_SLOTS) === RUN_SLOTS) runs.push(new Run(this.#epoch));
    const run = this.#own(runs.length - 1);
    run.slots[run.length++] = slot;
  }

  #run(at: number): Run {
    return this.#runs[at] as Run;
  }

  /** The run at `at`, for writing: copied first if a frozen order may share it (invariant S15). */
  #own(at: number): Run {
    const run = this.#run(at);
    if (run.epoch === this.#epoch) return run;
    return this.#runs[at] = this.#part(run, 0, run.length);
  }

  #part(run: Run, from: number, to: number): Run {
    const part = new Run(this.#epoch);
    part.slots.set(run.slots.subarray(from, to));
    part.length = to - from;
    return part;
  }

  #split(at: number, kept: number): void {
    const run = this.#run(at);
    this.#runs.splice(at, 1, this.#part(run, 0, kept), this.#part(run, kept, run.length));
  }

  /** Merges a run with the next one, if the result is at most half full. */
  #join(at: number): boolean {
    const [left, right] = [this.#runs[at], this.#runs[at + 1]];
    if (left === undefined || right === undefined) return false;
    if (left.length + right.length > RUN_SLOTS / 2) return false;
    const joined = this.#own(at);
    joined.slots.set(right.slots.subarray(0, right.length), joined.length);
    joined.length += right.length;
    this.#runs.splice(at + 1, 1);
    return true;
  }
}

/** The slots in ascending order, starting at the key that `from` searches for, or the next one. */
export function* ascendingSlots(
  runs: SortedSlotRuns,
  from?: SlotKeyComparator,
): Generator<Slot> {
  const start = from === undefined ? { run: 0, position: 0 } : placeOf(runs, from);
  for (let at = start.run; at < runs.length; at++) {
    const run = runs[at] as Run;
    for (let i = at === start.run ? start.position : 0; i < run.length; i++) yield run.at(i);
  }
}

/** The slots in descending order, starting just below the key that `below` searches for. */
export function* descendingSlots(runs: SortedSlotRuns, below?: SlotKeyComparator): Generator<Slot> {
  const start = below === undefined
    ? { run: runs.length - 1, position: runs.at(-1)?.length ?? 0 }
    : placeOf(runs, below);
  for (let at = start.run; at >= 0; at--) {
    const run = runs[at];
    if (run === undefined) return;
    for (let i = (at === start.run ? start.position : run.length) - 1; i >= 0; i--) yield run.at(i);
  }
}

/** Counts the keys from the bound `from` (inclusive) to the bound `below` (exclusive). */
export function countBetween(
  runs: SortedSlotRuns,
  from: SlotKeyComparator,
  below?: SlotKeyComparator,
): number {
  const start = placeOf(runs, from);
  const end = below === undefined ? { run: runs.length, position: 0 } : placeOf(runs, below);
  if (end.run < start.run) return 0;
  let count = end.position - start.position;
  for (let at = start.run; at < end.run; at++) count += (runs[at] as Run).length;
  return Math.max(0, count);
}

/** The place of the first key that is not below the searched one. */
function placeOf(runs: SortedSlotRuns, compare: SlotKeyComparator): RunPosition {
  // Binary search for the last run whose first key is not above the searched one, or else run 0.
  let run = 0;
  for (let end = runs.length; end - run > 1;) {
    const middle = (run + end) >>> 1;
    if (compare((runs[middle] as Run).at(0)) < 0) end = middle;
    else run = middle;
  }
  let position = 0;
  for (let end = runs[run]?.length ?? 0; position < end;) {
    const middle = (position + end) >>> 1;
    if (compare((runs[run] as Run).at(middle)) > 0) position = middle + 1;
    else end = middle;
  }
  return { run, position };
}
