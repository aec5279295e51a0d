/** Compares the permissions that a node reports for a caller. */

import type { OwnPermissions } from "../../model/wire/mod.ts";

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
  const clip = (ranges: OwnPermissions["read"]) =>
    ranges.map(({ start, end }) => ({
      start: start > first ? start : first,
      end: end !== null && end < limit ? end : limit,
    })).filter(({ start, end }) => start < end);
  return { ...all, read: clip(all.read), watch: clip(all.watch) };
}

/** Keys in hex have the same order as their bytes. */
function covers(outer: OwnPermissions["read"], inner: OwnPermissions["read"]): boolean {
  return inner.every(({ start, end }) => {
    let reached = start;
    for (const range of outer) {
      if (range.start > reached) break;
      if (range.end === null) return true;
      if (range.end > reached) reached = range.end;
    }
    return end !== null && reached >= end;
  });
}
