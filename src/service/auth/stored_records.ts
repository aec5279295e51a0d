/** A cache of decoded records. After a change, only the records that changed are decoded again. */

import type { StateRecord } from "../../kv/mod.ts";
import type { Replica } from "../../node/mod.ts";

type Read<T> = { readonly version: number; readonly all: ReadonlyMap<string, Entry<T>> };
type Entry<T> = { readonly revision: number; readonly value: T };

/**
 * Returns a function that gives all records of `kind`, decoded by `read`, in the order of their
 * names.
 */
export function storedRecords<T>(
  kind: StateRecord["kind"],
  read: (record: StateRecord) => T,
): (replica: Replica) => T[] {
  const known = new WeakMap<Replica, Read<T>>();
  return (replica) => {
    const { state } = replica;
    const before = known.get(replica);
    if (before?.version === state.recordsVersion) return valuesOf(before);
    const all = new Map(
      state.records(kind).map((record) => {
        const { name, revision } = record;
        const old = before?.all.get(name);
        return [name, old?.revision === revision ? old : { revision, value: read(record) }];
      }),
    );
    const now = { version: state.recordsVersion, all };
    known.set(replica, now);
    return valuesOf(now);
  };
}

function valuesOf<T>({ all }: Read<T>): T[] {
  return Array.from(all.values(), ({ value }) => value);
}
