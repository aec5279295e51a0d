/** Compares the permissions that a node reports for a caller. */

import type { OwnPermissions } from "../../model/wire/mod.ts";

export type Ranges = OwnPermissions["read"];

/** Keys in hex sort like their bytes, and this sorts after all of them. */
export const NO_END = "g";

export function includesAll(outer: OwnPermissions, inner: OwnPermissions): boolean {
  return seesAll(outer, inner) && covers(outer.write, inner.write) &&
    (outer.inspect || !inner.inspect) && (outer.admin || !inner.admin);
}

export function seesAll(outer: OwnPermissions, inner: OwnPermissions): boolean {
  return covers(outer.read, inner.read) && covers(outer.watch, inner.watch);
}

/** The permissions to see keys that begin with `prefix`. */
export function under(prefix: Uint8Array, all: OwnPermissions): OwnPermissions {
  // In hex, every key with the prefix sorts before the prefix followed by "g".
  const [first, limit] = [prefix.toHex(), `${prefix.toHex()}g`];
  const clip = (ranges: Ranges) =>
    ranges.map(({ start, end }) => ({
      start: start > first ? start : first,
      end: end !== null && end < limit ? end : limit,
    })).filter(({ start, end }) => start < end);
  return { ...all, read: clip(all.read), watch: clip(all.watch) };
}

function covers(outer: Ranges, inner: Ranges): boolean {
  return inner.every(({ start, end }) => coveredUntil(outer, start) >= (end ?? NO_END));
}

/** The first key from `at` on that is in none of the ranges. Both keys are in hex. */
export function coveredUntil(ranges: Ranges, at: string): string {
  for (const { start, end } of ranges) if (start <= at && at < (end ?? NO_END)) at = end ?? NO_END;
  return at;
}
