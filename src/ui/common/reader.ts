/** How the views read keys: with which client and consistency, and whether at all. */

import type { Consistency, KevaClient, Listed, ListOptions } from "../../client/mod.ts";

/** How often the key views poll. A tab that has a watch open shows changes sooner. */
export const KEY_POLL_INTERVAL_MS = 5_000;

export type KeyReadContext = {
  readonly client: KevaClient;
  readonly consistency: Consistency;
  /** True while the node cannot serve reads, which would hold connections until they time out. */
  readonly isPaused: boolean;
};

export async function listAll(reader: KeyReadContext, options: ListOptions): Promise<Listed[]> {
  const items: Listed[] = [];
  const { client, consistency } = reader;
  for await (const item of client.list({ consistency, ...options })) items.push(item);
  return items;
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
