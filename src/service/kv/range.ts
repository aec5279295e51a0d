/** Answers a range query, or a compare, from the items of one revision. */

import { err, limits, ok, type Result } from "../../base/mod.ts";
import {
  type ActionCheck,
  type ActionStepResult,
  comparedBytes,
  holds,
  type KeyRange,
  type Listed,
  matches,
  type RangeQuery,
  sort,
  withoutValue,
} from "../../kv/mod.ts";
import { refusal, REFUSALS, type ServiceError } from "../errors.ts";
import type { Reading } from "./reading.ts";

/**
 * Too many items to keep them in memory. Each call reads the same ones again. Null is the last result:
 * their revision is no longer kept.
 */
export type ManyItems = () => AsyncGenerator<readonly Listed[] | null, void>;

export type ReadResult = ActionStepResult<readonly Listed[] | ManyItems>;

type Read = Result<Extract<ReadResult, { kind: "items" }>, ServiceError>;

export type Source = {
  readonly reading: Reading;
  /** The parts of the query's range that the caller may see. */
  readonly ranges: readonly KeyRange[];
  /** What one request may still keep in memory, and compare. */
  readonly room: Room;
};

export type Room = {
  items: number;
  sortedItems: number;
  sortedBytes: number;
  comparedBytes: number;
};

const FORGOTTEN = err(REFUSALS.compacted);
const TOO_MANY_TO_SORT = err(refusal(
  "parameterInvalid",
  `At most ${limits.sortedItemsMax} items with ${limits.sortedBytesMax} bytes can be sorted by ` +
    "anything but their keys; set a lower limit.",
));

const TOO_MUCH_TO_COMPARE = err(refusal(
  "parameterInvalid",
  `At most ${limits.comparedBytesMax} bytes of values can be sorted or compared; use a smaller range.`,
));

export function newRoom(): Room {
  return {
    items: limits.keptItemsMax,
    sortedItems: limits.sortedItemsMax,
    sortedBytes: limits.sortedBytesMax,
    comparedBytes: limits.comparedBytesMax,
  };
}

export async function readRange(query: RangeQuery, source: Source): Promise<Read> {
  const { keys, returns } = query;
  if (keys instanceof Uint8Array) {
    const item = await source.reading.get(keys);
    if (item === null) return FORGOTTEN;
    const isReturned = item !== undefined && returns !== "count" && matches(query, item);
    const items = isReturned ? returned(query, [{ key: keys, item }]) : [];
    return ok({ kind: "items", items, count: Number(item !== undefined), more: false });
  }
  const count = await source.reading.count(source.ranges);
  if (count === null) return FORGOTTEN;
  if (returns === "count" || count === 0) {
    return ok({ kind: "items", items: [], count, more: false });
  }
  return await (query.sortBy === "key" ? inOrder : sorted)(query, source, count);
}

export async function readCompare(
  compare: ActionCheck,
  { reading, room }: Omit<Source, "ranges">,
): Promise<Result<boolean, ServiceError>> {
  const { keys } = compare;
  if (keys instanceof Uint8Array) {
    const item = await reading.get(keys);
    return item === null ? FORGOTTEN : ok(holds(compare, item ?? null));
  }
  let isEmpty = true;
  for await (const page of reading.pages([keys], { wanted: 1 })) {
    if (page === null) return FORGOTTEN;
    for (const { item } of page) {
      if ((room.comparedBytes -= comparedBytes(compare, item)) < 0) return TOO_MUCH_TO_COMPARE;
      if (!holds(compare, item)) return ok(false);
    }
    isEmpty = false;
  }
  return ok(!isEmpty || holds(compare, null));
}

async function inOrder(query: RangeQuery, source: Source, count: number): Promise<Read> {
  const limit = query.limit || Infinity;
  const many: ManyItems = () => matching(query, source, limit);
  const isFiltered = [query.revisions, query.created].some(([min, max]) =>
    min > 0 || max < Number.MAX_SAFE_INTEGER
  );
  if (!isFiltered && Math.min(count, limit) > source.room.items) {
    return ok({ kind: "items", items: many, count, more: count > limit });
  }
  // Whether a filter leaves further items shows only by looking for one.
  const items: Listed[] = [];
  let found = 0;
  for await (const page of matching(query, source, isFiltered ? limit + 1 : limit)) {
    if (page === null) return FORGOTTEN;
    found += page.length;
    if (items.length <= source.room.items) items.push(...page);
  }
  const more = (isFiltered ? found : count) > limit;
  const length = Math.min(found, limit);
  if (length > source.room.items) return ok({ kind: "items", items: many, count, more });
  source.room.items -= length;
  return ok({ kind: "items", items: items.slice(0, length), count, more });
}

/** The first `countMax` items that the query returns in the order of keys. */
async function* matching(
  query: RangeQuery,
  { reading, ranges }: Source,
  countMax: number,
): ReturnType<ManyItems> {
  let left = countMax;
  for await (const page of reading.pages(ranges, { reverse: query.descending, wanted: left })) {
    if (page === null) return yield null;
    const items = page.filter(({ item }) => matches(query, item)).slice(0, left);
    yield returned(query, items);
    left -= items.length;
    if (left === 0) return;
  }
}

/** Keeps only the best items, so a small limit works for any number of them. */
async function sorted(query: RangeQuery, source: Source, count: number): Promise<Read> {
  const { reading, ranges, room } = source;
  const limit = query.limit || Infinity;
  let items: Listed[] = [];
  let found = 0;
  let unsorted: Listed[] = [];
  const merge = (): void => {
    // The earlier ones are in order, which the runtime notices.
    items = sort(query, items.concat(unsorted)).slice(0, limit);
    unsorted = [];
    reading.worked(items.length);
  };
  for await (const page of reading.pages(ranges)) {
    if (page === null) return FORGOTTEN;
    const matched = page.filter(({ item }) => matches(query, item));
    found += matched.length;
    for (const { item } of matched) room.comparedBytes -= comparedBytes(query, item);
    if (room.comparedBytes < 0) return TOO_MUCH_TO_COMPARE;
    if (Math.min(found, limit) > room.sortedItems) return TOO_MANY_TO_SORT;
    if (unsorted.push(...matched) >= limits.keptItemsMax) merge();
  }
  merge();
  items = returned(query, items);
  room.sortedItems -= items.length;
  for (const { key, item } of items) room.sortedBytes -= key.length + item.value.length;
  if (room.sortedBytes < 0) return TOO_MANY_TO_SORT;
  return ok({ kind: "items", items, count, more: found > limit });
}

function returned({ returns }: RangeQuery, items: Listed[]): Listed[] {
  return returns === "keys" ? items.map(withoutValue) : items;
}
