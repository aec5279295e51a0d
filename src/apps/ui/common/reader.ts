/** How the views read keys: with which client and consistency, and whether at all. */

import { bytesEqual } from "../../../base/mod.ts";
import type {
  Consistency,
  Difference,
  DiffOptions,
  FolderListOptions,
  HistoryOptions,
  KevaClient,
  KeyPermissions,
  Listed,
  ListEntry,
  ListOptions,
  PastChange,
} from "../../../client/mod.ts";

/** How often the key views poll. A tab that has a watch open shows changes sooner. */
export const KEY_POLL_INTERVAL_MS = 5_000;

const SHORT_VALUE_BYTES_MAX = 200;

export type KeyReadContext = {
  readonly client: KevaClient;
  readonly consistency: Consistency;
  /** True while the node cannot serve reads, which would hold connections until they time out. */
  readonly isPaused: boolean;
  readonly permissions: KeyPermissions;
};

export function listAll(reader: KeyReadContext, options: ListOptions): Promise<Listed[]> {
  return collect(reader.client.list({ consistency: reader.consistency, ...options }));
}

export function listLevel(
  reader: KeyReadContext,
  options: FolderListOptions,
): Promise<ListEntry[]> {
  return collect(reader.client.list({ consistency: reader.consistency, ...options }));
}

/** Like {@link listLevel}. It reads the stretches between long values again, with their values. */
export async function listWithShortValues(
  reader: KeyReadContext,
  options: FolderListOptions,
): Promise<ListEntry[]> {
  const entries = await listLevel(reader, options);
  const isLong = (one: ListEntry) => !one.folder && one.bytes > SHORT_VALUE_BYTES_MAX;
  const stretches: ListEntry[][] = [[]];
  for (const entry of entries) {
    if (isLong(entry)) stretches.push([]);
    else stretches.at(-1)?.push(entry);
  }
  const lists = await Promise.all(
    stretches.map(({ 0: first, length: limit }) =>
      first ? listLevel(reader, { ...options, start: first.key, limit, values: true }) : []
    ),
  );
  const short = lists.flat().filter((one) => !isLong(one));
  return entries.map((entry) => short.find(({ key }) => bytesEqual(key, entry.key)) ?? entry);
}

export function readChanges(
  reader: KeyReadContext,
  options: HistoryOptions,
): Promise<PastChange[]> {
  return collect(reader.client.history({ consistency: reader.consistency, ...options }));
}

/** How the item of one key differs between two revisions. Undefined if it does not. */
export async function readDifference(
  reader: KeyReadContext,
  options: DiffOptions,
): Promise<Difference | undefined> {
  return (await collect(reader.client.diff({ consistency: reader.consistency, ...options })))[0];
}

/** Some browsers lack `Array.fromAsync`. */
async function collect<T>(entries: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const entry of entries) all.push(entry);
  return all;
}

/** Everything about an item but its value, which may be large. Null if there is no such item. */
export async function readMetadata(
  reader: KeyReadContext,
  options: ListOptions & { readonly key: Uint8Array },
): Promise<Listed | null> {
  const { key, ...rest } = options;
  // Of all keys with this prefix, the key itself is the first.
  const [first] = await listAll(reader, { ...rest, prefix: key, limit: 1, versions: true });
  return first?.key.length === key.length ? first : null;
}
