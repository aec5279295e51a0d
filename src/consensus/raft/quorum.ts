/**
 * Counts majorities, for commits, for the confirmation of reads, and for whether a leader still
 * reaches enough voters.
 */

import { assert } from "../../base/mod.ts";

/** The size of a majority of `voters`. */
export function majority(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

/** The highest value that at least `needed` of `values` have reached; by default a majority. */
export function highestValueWithQuorum(
  values: readonly number[],
  needed = majority(values.length),
): number {
  assert(values.length > 0, "a cluster has at least one voter");
  let highest = -Infinity;
  for (const value of values) {
    if (value > highest && countReached(values, value) >= needed) highest = value;
  }
  return highest;
}

/** Counts the `values` that are at least `value`. */
function countReached(values: readonly number[], value: number): number {
  let count = 0;
  for (const one of values) if (one >= value) count++;
  return count;
}
