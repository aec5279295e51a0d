/** Estimates cheaply how much stored data a request touches, which its own size does not show. */

import { limits } from "../../../base/mod.ts";
import {
  type Command,
  isBlindWrite,
  type KeyOrRange,
  keysReadBy,
  type KvState,
  visitFootprint,
} from "../../../state/kv/mod.ts";

/** A long range with more items counts as the most that a transaction can read. */
const EXAMINED_ITEMS_MAX = 16;
/** The cost of an item besides its key and value. It ends the count after a few hundred tiny items. */
const ITEM_BYTES = 128;

/** A write that touches this much has all the room of its caller, so more need not be counted. */
const STORED_BYTES_MAX = limits.writeBytesMax / 2;

/** The part of a range that is read: its first `limit` items, or with `reverse` its last ones. */
type Page = { readonly limit: number; readonly reverse: boolean };

const WHOLE: Page = { limit: Infinity, reverse: false };

/** The bytes under a key or in a range, in the present state. */
export function storedBytesIn(
  keys: KeyOrRange,
  state: KvState,
  { limit, reverse } = WHOLE,
): number {
  if (keys instanceof Uint8Array) return state.find(keys)?.length ?? 0;
  let [count, bytes] = [0, 0];
  for (const { key, length } of state.range(keys, reverse)) {
    bytes += ITEM_BYTES + key.length + length;
    const isLong = ++count > EXAMINED_ITEMS_MAX && bytes >= limits.longReadBytes;
    if (isLong) return limits.transactionResultBytesMax;
    if (count === limit) break;
  }
  return bytes;
}

/**
 * The stored bytes that a command would read, rewrite or delete as a range, in either branch. A
 * value counts as a whole even if one byte of it is compared, because all of it is read and verified.
 */
export function storedBytesOf(command: Command, state: KvState): number {
  if (isBlindWrite(command)) return 0;
  let bytes = 0;
  const count = (keys: KeyOrRange, page?: Page): void => {
    if (bytes < limits.transactionResultBytesMax) bytes += storedBytesIn(keys, state, page);
  };
  for (const keys of keysReadBy(command, state)) {
    if (!("end" in keys)) bytes += storedBytesIn(keys, state);
  }
  visitFootprint(command, {
    deleteRange: count,
    compare: ({ keys, target }) => {
      if (!("end" in keys)) return;
      // Compared values are not returned, so no limit on results bounds them.
      const hasMany = target === "value" && state.count(keys) > EXAMINED_ITEMS_MAX;
      if (hasMany) bytes += STORED_BYTES_MAX;
      else if (target === "value") bytes += storedBytesIn(keys, state);
      else count(keys);
    },
    query: (query) => {
      const { keys, sortBy, limit, descending: reverse } = query;
      // The present state does not tell how much there was at an earlier revision.
      if ("revision" in query && query.revision) bytes += limits.longReadBytes;
      else if ("end" in keys) {
        count(keys, sortBy === "key" && limit > 0 ? { limit, reverse } : WHOLE);
      }
    },
  });
  return Math.min(bytes, STORED_BYTES_MAX);
}
