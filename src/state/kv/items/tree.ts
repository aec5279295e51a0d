/** An ordered map with text keys. Copies share their data until one of them changes. */

import createTree from "sorted-btree";

// sorted-btree is a CommonJS package, so its class may be the import itself or its `default`.
export type Tree<T> = import("sorted-btree").default<string, T>;
const BTree = ((createTree as { default?: unknown }).default ?? createTree) as new <T>(
  entries: undefined,
  compare: (a: string, b: string) => number,
) => Tree<T>;

/** Faster than the package's own comparator, which also handles numbers, dates and NaN. */
function byBytes(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

export function newTree<T>(): Tree<T> {
  return new BTree<T>(undefined, byBytes);
}
