/** The folders that the names of keys imply. */

import { isPlaceholder, type TypedBytes } from "../../model/mod.ts";

export function foldersOf(name: string): string[] {
  return [...name.matchAll(/\//g)].map(({ index }) => name.slice(0, index));
}

/** Leaves out each `{}` or null whose place other keys have taken. */
export function withoutFilledPlaceholders<T extends TypedBytes>(
  all: readonly T[],
  nameOf: (one: T) => string,
): T[] {
  const folders = new Set(all.flatMap((one) => foldersOf(nameOf(one))));
  return all.filter((one) => !folders.has(nameOf(one)) || !isPlaceholder(one));
}
