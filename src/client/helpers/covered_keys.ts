/** Whether the permissions that a node reports for a caller cover a key or a prefix. */

import { prefixEnd, successor } from "../../base/mod.ts";
import type { OwnPermissions } from "../../model/wire/mod.ts";
import { coveredUntil, NO_END, type Ranges } from "../transport/permissions.ts";

export type KeyPermissions = Pick<OwnPermissions, "read" | "write" | "watch">;

const ALL: Ranges = [{ start: "", end: null }];
export const ALL_PERMISSIONS: KeyPermissions = { read: ALL, write: ALL, watch: ALL };
export const NO_PERMISSIONS: KeyPermissions = { read: [], write: [], watch: [] };

export function coversKey(ranges: Ranges, key: Uint8Array): boolean {
  return coveredUntil(ranges, key.toHex()) >= successor(key).toHex();
}

export function coversPrefix(ranges: Ranges, prefix: Uint8Array): boolean {
  return coveredUntil(ranges, prefix.toHex()) >= endOf(prefix);
}

export function overlapsPrefix(ranges: Ranges, prefix: Uint8Array): boolean {
  return ranges.some(({ start, end }) => start < endOf(prefix) && (end ?? NO_END) > prefix.toHex());
}

function endOf(prefix: Uint8Array): string {
  const end = prefixEnd(prefix);
  return end === null ? NO_END : end.toHex();
}
