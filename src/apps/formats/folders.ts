/** The folders that the names of keys imply. */

import { isPlaceholder } from "../../model/mod.ts";
import type { Entry } from "./entry.ts";

export function foldersOf(name: string): string[] {
  return [...name.matchAll(/\//g)].map(({ index }) => name.slice(0, index));
}

/** Leaves out each `{}` or null whose place other keys have taken. */
export function withoutFilledPlaceholders<T>(
  all: readonly T[],
  entryOf: (one: T) => Entry,
): T[] {
  const folders = new Set(all.flatMap((one) => foldersOf(entryOf(one).name)));
  return all.filter((one) => !folders.has(entryOf(one).name) || !isPlaceholder(entryOf(one)));
}
