/** Follows keys, and hands over the changes of each transaction together. */

import type { WatchEvent, WatchOptions } from "../types.ts";
import type { WatchClient } from "./wake_ups.ts";

export type KeyChange = Extract<WatchEvent, { readonly key: Uint8Array }>;

export type Batch = {
  readonly revision: number;
  /** Whether these are all items, which replace what came before. */
  readonly isAll: boolean;
  /** Empty if the batch only shows that the watch is current. */
  readonly changes: readonly KeyChange[];
};

export async function* followTransactions(
  client: WatchClient,
  options: WatchOptions,
): AsyncGenerator<Batch, void, void> {
  let [changes, isAll]: [KeyChange[], boolean] = [[], true];
  const take = (revision: number): Batch => {
    const batch = { revision, isAll, changes };
    [changes, isAll] = [[], false];
    return batch;
  };
  for await (const event of client.watch({ ...options, initial: true, transactions: true })) {
    const open = isAll ? undefined : changes[0]?.revision;
    if (event.kind === "reset") [changes, isAll] = [[], true];
    else if ("key" in event) {
      // A connection may break between the last change of a transaction and its `progress`.
      if (open !== undefined && open !== event.revision) yield take(open);
      changes.push(event);
    } else if (event.kind === "synced" || !isAll) yield take(open ?? event.revision);
  }
}
