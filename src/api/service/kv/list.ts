/** One page of the items in a range of keys, or of the items and folders at one level of it. */

import { folderOf, limits, successor } from "../../../base/mod.ts";
import type { KeyRange, KeyValue, Revision, StoredItem } from "../../../state/kv/mod.ts";
import { prefixRange, rangeBeyond } from "../key_ranges.ts";
import { keyOnly } from "./item_stream.ts";
import type { RangeReader } from "./range_reader.ts";
import type { Consistency } from "../types.ts";

export type ListRequest = {
  /** Only keys with this prefix are listed. The empty prefix matches all keys. */
  readonly prefix: Uint8Array;
  /** Optional bounds within the prefix. `start` is inclusive, and `end` is exclusive. */
  readonly start?: Uint8Array | undefined;
  readonly end?: Uint8Array | undefined;
  /** The key after which the page begins, taken from `next` of the previous page. */
  readonly after?: Uint8Array | undefined;
  /** Whether to list the keys in descending order. */
  readonly reverse: boolean;
  /** The most items on the page, from 1 to `limits.listItemsMax`. */
  readonly limit: number;
  /** Whether values are read, and count towards the bytes of a page. Otherwise they are empty. */
  readonly values: boolean;
};

export type FolderListRequest = ListRequest & {
  /**
   * Keys that contain it after the prefix are listed as one folder. `start` and `end` select keys
   * before that, and an `after` within a folder stands for the whole folder.
   */
  readonly delimiter?: Uint8Array | undefined;
};

/**
 * An item, or a folder: the common prefix of keys, which ends with the delimiter. `unreadBytes` is
 * the length of a value that was not asked for.
 */
export type ListEntry = KeyValue & { readonly unreadBytes?: number } | Folder;

type Folder = { readonly key: Uint8Array; readonly item: null };

/** A page of items. `next` is the `after` for the following page, or null on the last page. */
type Page<Entry> = { readonly items: Entry[]; readonly next: Uint8Array | null };

export type ListAnswer<Entry = KeyValue> = Page<Entry> & {
  /** The items are as of this revision. */
  readonly revision: Revision;
  readonly consistency: Consistency;
  /** Whether the caller may read only a part of the range. */
  readonly isPartial: boolean;
};

type PageOptions = {
  /** The keys that the caller may see. */
  readonly visible: readonly KeyRange[];
  /** The page ends before an item that would exceed this, unless it is the first. */
  readonly bytesMax?: number;
};

/** Reads one page. Returns null if `reader` has failed. */
export async function readPage(
  reader: RangeReader,
  request: FolderListRequest,
  options: PageOptions,
): Promise<Page<ListEntry> | null> {
  const page = await findPage(reader, request, options);
  const loaded = page && request.values ? await reader.load(page.items.filter(isItem)) : undefined;
  if (page === null || loaded === null) return null;
  let at = 0;
  const items = page.items.map((entry): ListEntry => {
    if (!isItem(entry)) return entry;
    return loaded?.[at++] ?? { ...keyOnly(entry), unreadBytes: entry.length };
  });
  return { items, next: page.next };
}

export function isItem(entry: StoredItem | Folder): entry is StoredItem {
  return !("item" in entry);
}

/** Like `readPage`, but reads no values. */
export async function findPage(
  reader: RangeReader,
  request: FolderListRequest,
  { visible, bytesMax = limits.listBytesMax }: PageOptions,
): Promise<Page<StoredItem | Folder> | null> {
  const { prefix, delimiter, reverse, limit, values } = request;
  const level = delimiter && { prefix, delimiter };
  const items: (StoredItem | Folder)[] = [];
  let [bytes, folders] = [0, 0];
  let next: Uint8Array | null = null;
  const scan = { range: rangeOfPage(request), visible, reverse, expected: limit + 1 };
  const isKept = await reader.scan(scan, (found) => {
    const folder = level && folderOf(found.key, level);
    bytes += folder ? folder.length : found.key.length + (values ? found.length : 0);
    if (folder) folders++;
    const last = items.at(-1);
    const isFull = items.length === limit || bytes > bytesMax || folders > limits.listFoldersMax;
    if (last !== undefined && isFull) {
      next = last.key;
      return false;
    }
    items.push(folder ? { key: folder, item: null } : found);
    return folder ? prefixRange(folder) : true;
  });
  return isKept ? { items, next } : null;
}

export function rangeOfPage(request: FolderListRequest): KeyRange {
  const { prefix, start, end, after, reverse, delimiter } = request;
  const range = prefixRange(prefix, start, end);
  if (after === undefined) return range;
  const folder = delimiter && folderOf(after, { prefix, delimiter });
  const passed = folder ? prefixRange(folder) : { start: after, end: successor(after) };
  return rangeBeyond(range, passed, reverse);
}
