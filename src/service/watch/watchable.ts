/** The keys whose changes a caller gets. A change contains the value, so it must also read them. */

import { sameBounds } from "../../access/mod.ts";
import { bytesEqual, ok, type Result } from "../../base/mod.ts";
import type { KeyRange } from "../../kv/mod.ts";
import type { Access, Caller, KeyFilter, VisibleKeys } from "../access.ts";
import type { ServiceError } from "../errors.ts";
import { intersection } from "../kv/key_ranges.ts";

export type Watchable = Pick<VisibleKeys, "includes"> & {
  /** For watching and for reading. */
  readonly bounds: readonly VisibleKeys["bounds"][];
  /** The parts of `range` that it includes. */
  partsOf(range: KeyRange): KeyRange[];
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
    partsOf: (range) =>
      intersection(range, watched.value.ranges()).flatMap((part) =>
        intersection(part, read.value.ranges())
      ),
  });
}

export function isSame(a: Watchable, b: Watchable): boolean {
  return a.bounds.every((own, at) => {
    const other = b.bounds[at] ?? null;
    return own === null || other === null ? own === other : sameBounds(own, other);
  });
}

export function isSameIn(range: KeyRange, a: Watchable, b: Watchable): boolean {
  const [own, others] = [a.partsOf(range), b.partsOf(range)];
  return own.length === others.length && own.every(({ start, end }, at) => {
    const other = others[at] as KeyRange;
    return bytesEqual(start, other.start) &&
      (end === null || other.end === null ? end === other.end : bytesEqual(end, other.end));
  });
}

/** Null: every key. */
function both(one: KeyFilter | null, other: KeyFilter | null): KeyFilter | null {
  if (one === null || other === null) return one ?? other;
  return (key) => one(key) && other(key);
}
