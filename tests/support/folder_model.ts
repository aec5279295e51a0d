/** What a list with a delimiter must return, computed from all keys, and random cases for it. */

import { latin1Text } from "../../src/base/mod.ts";
import { fc } from "./property.ts";

/** With few byte values, delimiters occur and overlap. Nothing follows a folder of 0xff bytes. */
export function fewBytes(minLength: number, maxLength: number): fc.Arbitrary<Uint8Array> {
  return fc.array(fc.constantFrom(0, 1, 0xff), { minLength, maxLength })
    .map((bytes) => Uint8Array.from(bytes));
}

export const folderKeys = fc.array(fewBytes(1, 5), { maxLength: 60, size: "max" });

const bound = fc.option(fewBytes(0, 4), { nil: undefined, freq: 2 });

export const folderQueries = fc.record({
  prefix: fewBytes(0, 2),
  delimiter: fewBytes(1, 3),
  start: bound,
  end: bound,
  after: bound,
  reverse: fc.boolean(),
});

type Query = typeof folderQueries extends fc.Arbitrary<infer T> ? T : never;

/** An entry as it is compared: its key as Latin-1 text, and whether it is a folder. */
export type Named = readonly [key: string, isFolder: boolean];

export function expectedEntries(keys: readonly Uint8Array[], query: Query): Named[] {
  const [prefix, delimiter] = [latin1Text(query.prefix), latin1Text(query.delimiter)];
  const [start, end, after] = [query.start, query.end, query.after].map((b) => b && latin1Text(b));
  const entryOf = (key: string): Named => {
    const at = key.startsWith(prefix) ? key.indexOf(delimiter, prefix.length) : -1;
    return at < 0 ? [key, false] : [key.slice(0, at + delimiter.length), true];
  };
  const selected = keys.map((key) => latin1Text(key)).sort()
    .filter((key) =>
      key.startsWith(prefix) && key >= (start ?? "") && (end === undefined || key < end)
    );
  const entries = [...new Map(selected.map(entryOf))];
  if (query.reverse) entries.reverse();
  if (after === undefined) return entries;
  const [passed] = entryOf(after);
  return entries.filter(([key]) => query.reverse ? key < passed : key > passed);
}
