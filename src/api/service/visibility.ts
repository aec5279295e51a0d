/**
 * What a caller sees of a range of keys. "You may not" must never look like "there is nothing", so
 * a range with no permitted key is refused, and an answer that leaves keys out says so.
 */

import { err, ok, type Result } from "../../base/mod.ts";
import type { KeyRange } from "../../state/kv/mod.ts";
import type { Access, Caller } from "./access.ts";
import type { ServiceError } from "./errors.ts";
import { intersection, isEmptyRange, remainder } from "./key_ranges.ts";

export type VisiblePart = {
  readonly ranges: KeyRange[];
  /** Whether the rules hide a part of the range. It does not depend on which keys exist. */
  readonly isPartial: boolean;
};

/** The keys in `range` that the caller may read, or with `watch` also watch. */
export function visiblePart(
  access: Access,
  caller: Caller,
  { range, action = "read" }: { readonly range: KeyRange; readonly action?: "read" | "watch" },
): Result<VisiblePart, ServiceError> {
  let ranges = isEmptyRange(range) ? [] : [range];
  let isPartial = false;
  for (const needed of action === "read" ? [action] : ["read", action] as const) {
    const allowed = access.readable(caller, needed);
    if (!allowed.ok) return allowed;
    const permitted = allowed.value.ranges();
    if (ranges.length === 0 || remainder(range, permitted).length === 0) continue;
    isPartial = true;
    ranges = ranges.flatMap((part) => intersection(part, permitted));
    const refused = ranges.length === 0 ? access.checkRange(caller, needed, range) : null;
    if (refused !== null) return err(refused);
  }
  return ok({ ranges, isPartial });
}
