/** Evaluates the checks and range queries of etcd's API, for reads and for transactions alike. */

import { compareBytes, successor } from "../../../base/mod.ts";
import type { ActionCheck, Item, KeyOrRange, KeyRange, RangeQuery } from "../types.ts";

/** An item, which needs its value only where that is compared. */
type Compared =
  & Pick<Item, "revision" | "created" | "version" | "lease">
  & { readonly value?: Uint8Array };

export function rangeOfKeys(keys: KeyOrRange): KeyRange {
  return keys instanceof Uint8Array ? { start: keys, end: successor(keys) } : keys;
}

/** Whether `item` meets the check. Pass null if no item exists under the keys of the check. */
export function satisfiesCheck(check: ActionCheck, item: Compared | null): boolean {
  let order: number;
  if (check.target === "value") {
    if (item === null) return false;
    order = compareBytes(item.value as Uint8Array, check.operand);
  } else {
    const { target, operand } = check;
    const own = item === null
      ? 0
      : target === "lease"
      ? item.lease ?? 0
      : itemVersionOrRevision(item, target);
    order = own < operand ? -1 : own > operand ? 1 : 0;
  }
  switch (check.relation) {
    case "equal":
      return order === 0;
    case "notEqual":
      return order !== 0;
    case "less":
      return order < 0;
    case "greater":
      return order > 0;
  }
}

/** How many bytes of a value a request compares or sorts. Requests for a single key count as 0. */
export function valueBytesToCompare(of: ActionCheck | RangeQuery, valueBytes: number): number {
  if (of.keys instanceof Uint8Array) return 0;
  if ("sortBy" in of) return of.sortBy === "value" ? valueBytes : 0;
  return of.target === "value" ? Math.min(valueBytes, of.operand.length) : 0;
}

export function itemVersionOrRevision(
  item: Compared,
  name: "version" | "created" | "revision",
): number {
  if (name === "version") return item.version ?? 1;
  return name === "created" ? item.created ?? item.revision : item.revision;
}

/** Whether the item passes the query's filters on its last and its creation revision. */
export function matchesRevisionFilters(
  { revisions, created }: RangeQuery,
  item: Compared,
): boolean {
  const first = itemVersionOrRevision(item, "created");
  return item.revision >= revisions[0] && item.revision <= revisions[1] &&
    first >= created[0] && first <= created[1];
}

/** Sorts `items` in place, in the order that the query asks for. Ties are ordered by key. */
export function sortItems<T extends { readonly key: Uint8Array; readonly item: Compared }>(
  { sortBy, descending }: RangeQuery,
  items: T[],
): T[] {
  const sign = descending ? -1 : 1;
  return items.sort((a, b) => {
    if (sortBy === "key") return sign * compareBytes(a.key, b.key);
    const order = sortBy === "value"
      ? compareBytes(a.item.value as Uint8Array, b.item.value as Uint8Array)
      : itemVersionOrRevision(a.item, sortBy) - itemVersionOrRevision(b.item, sortBy);
    return sign * order || compareBytes(a.key, b.key);
  });
}
