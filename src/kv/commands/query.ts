/** Evaluates the checks and range queries of etcd's API, for reads and for transactions alike. */

import { compareBytes, EMPTY, successor } from "../../base/mod.ts";
import type { ActionCheck, Item, KeyOrRange, KeyRange, KeyValue, RangeQuery } from "../types.ts";

export function rangeOfKeys(keys: KeyOrRange): KeyRange {
  return keys instanceof Uint8Array ? { start: keys, end: successor(keys) } : keys;
}

/** Whether `item` meets the check. Pass null if no item exists under the keys of the check. */
export function satisfiesCheck(check: ActionCheck, item: Item | null): boolean {
  let order: number;
  if (check.target === "value") {
    if (item === null) return false;
    order = compareBytes(item.value, check.operand);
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

/** How many bytes of `item` a request compares or sorts. Requests for a single key count as 0. */
export function valueBytesToCompare(of: ActionCheck | RangeQuery, { value }: Item): number {
  if (of.keys instanceof Uint8Array) return 0;
  if ("sortBy" in of) return of.sortBy === "value" ? value.length : 0;
  return of.target === "value" ? Math.min(value.length, of.operand.length) : 0;
}

export function itemVersionOrRevision(
  item: Item,
  name: "version" | "created" | "revision",
): number {
  if (name === "version") return item.version ?? 1;
  return name === "created" ? item.created ?? item.revision : item.revision;
}

/** Whether the item passes the query's filters on its last and its creation revision. */
export function matchesRevisionFilters({ revisions, created }: RangeQuery, item: Item): boolean {
  const first = itemVersionOrRevision(item, "created");
  return item.revision >= revisions[0] && item.revision <= revisions[1] &&
    first >= created[0] && first <= created[1];
}

/** Sorts `items` in place, in the order that the query asks for. Ties are ordered by key. */
export function sortItems({ sortBy, descending }: RangeQuery, items: KeyValue[]): KeyValue[] {
  const sign = descending ? -1 : 1;
  return items.sort((a, b) => {
    if (sortBy === "key") return sign * compareBytes(a.key, b.key);
    const order = sortBy === "value"
      ? compareBytes(a.item.value, b.item.value)
      : itemVersionOrRevision(a.item, sortBy) - itemVersionOrRevision(b.item, sortBy);
    return sign * order || compareBytes(a.key, b.key);
  });
}

export function withoutValue({ key, item }: KeyValue): KeyValue {
  return { key, item: { ...item, value: EMPTY } };
}
