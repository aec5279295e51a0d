/** The keys whose changes a caller gets. A change contains the value, so it must also read them. */

import { sameBounds } from "../access/mod.ts";
import { ok, type Result } from "../base/mod.ts";
import type { KeyRange } from "../kv/mod.ts";
import type { Access, Caller, KeyFilter, VisibleKeys } from "./access.ts";
import type { ServiceError } from "./errors.ts";
import { intersection, overlaps } from "./list.ts";

export type Watchable = Pick<VisibleKeys, "includes"> & {
  /** For watching and for reading. */
  readonly bounds: readonly VisibleKeys["bounds"][];
  /** Whether it includes any key of `range`. */
  overlaps(range: KeyRange): boolean;
};

export function watchableBy(
  { access, caller }: { readonly access: Access; readonly caller: Caller },
): Result<Watchable, ServiceError> {
  const watched = access.readable(caller, "watch");
  if (!watched.ok) return watched;
  const read = access.readable(caller, "read");
  if (!read.ok) return read;
  return ok({
    includes: both(watched.value.includes, read.value.includes),
    bounds: [watched.value.bounds, read.value.bounds],
    overlaps: (range) =>
      intersection(range, watched.value.ranges()).some((part) =>
        overlaps(part, read.value.ranges())
      ),
  });
}

export function isSame(a: Watchable, b: Watchable): boolean {
  return a.bounds.every((own, at) => {
    const other = b.bounds[at] ?? null;
    return own === null || other === null ? own === other : sameBounds(own, other);
  });
}

/** Null: every key. */
function both(one: KeyFilter | null, other: KeyFilter | null): KeyFilter | null {
  if (one === null || other === null) return one ?? other;
  return (key) => one(key) && other(key);
}
