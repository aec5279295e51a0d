/** Whether the permissions that a node reports for a caller cover a key or a prefix. */

import { prefixEnd, successor } from "../../base/mod.ts";
import type { OwnPermissions } from "../../model/wire/mod.ts";

export type KeyPermissions = Pick<OwnPermissions, "read" | "write" | "watch">;
type Ranges = KeyPermissions["read"];

const ALL: Ranges = [{ start: "", end: null }];
export const ALL_PERMISSIONS: KeyPermissions = { read: ALL, write: ALL, watch: ALL };
export const NO_PERMISSIONS: KeyPermissions = { read: [], write: [], watch: [] };

/** Keys in hex sort like their bytes, and this sorts after all of them. */
const NO_END = "g";

export function coversKey(ranges: Ranges, key: Uint8Array): boolean {
  return coveredUntil(ranges, key) >= successor(key).toHex();
}

export function coversPrefix(ranges: Ranges, prefix: Uint8Array): boolean {
  return coveredUntil(ranges, prefix) >= endOf(prefix);
}

export function overlapsPrefix(ranges: Ranges, prefix: Uint8Array): boolean {
  return ranges.some(({ start, end }) => start < endOf(prefix) && (end ?? NO_END) > prefix.toHex());
}

/** The first key from `first` on that is in none of the ranges. */
function coveredUntil(ranges: Ranges, first: Uint8Array): string {
  let at = first.toHex();
  for (const { start, end } of ranges) if (start <= at && at < (end ?? NO_END)) at = end ?? NO_END;
  return at;
}

function endOf(prefix: Uint8Array): string {
  const end = prefixEnd(prefix);
  return end === null ? NO_END : end.toHex();
}
