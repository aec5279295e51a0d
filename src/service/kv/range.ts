/**
 * Answers a range query, or the check of an action, from the items of one revision.
 *
 * A long range is read twice, a page at a time: once for the length of the answer, which gRPC needs
 * first, and again while the client reads it. So a slow client keeps neither items nor a view in
 * memory.
 */

import { err, limits, ok, type Result } from "../../base/mod.ts";
import {
  type ActionCheck,
  type ActionStepResult,
  type KeyRange,
  type KeyValue,
  matchesRevisionFilters,
  type RangeQuery,
  satisfiesCheck,
  sortItems,
  valueBytesToCompare,
  withoutValue,
} from "../../kv/mod.ts";
import { refusal, REFUSALS, type ServiceError } from "../errors.ts";
import type { RangeReader } from "./range_reader.ts";

/**
 * Streams a result that is too large to keep in memory. Each call reads the same items again. If
 * their revision is no longer in the history, the stream ends with null.
 */
export type ItemStream = () => AsyncGenerator<readonly KeyValue[] | null, void>;

export type ReadResult = ActionStepResult<readonly KeyValue[] | ItemStream>;

type Read = Result<Extract<ReadResult, { kind: "items" }>, ServiceError>;

type Source = {
  readonly reader: RangeReader;
  /** The parts of the query's range that the caller may see. */
  readonly ranges: readonly KeyRange[];
  readonly budget: ReadBudget;
};

/** What one request may still keep in memory, sort and compare. */
export type ReadBudget = {
  items: number;
  sortedItems: number;
  sortedBytes: number;
  comparedBytes: number;
};

const COMPACTED = err(REFUSALS.compacted);
const TOO_MANY_TO_SORT = err(refusal(
  "parameterInvalid",
  `At most ${limits.sortedItemsMax} items with ${limits.sortedBytesMax} bytes can be sorted by ` +
    "anything but their keys; set a lower limit.",
));

const TOO_MUCH_TO_COMPARE = err(refusal(
  "parameterInvalid",
  `At most ${limits.comparedBytesMax} bytes of values can be sorted or compared; use a smaller range.`,
));

export function newReadBudget(): ReadBudget {
  return {
    items: limits.keptItemsMax,
    sortedItems: limits.sortedItemsMax,
    sortedBytes: limits.sortedBytesMax,
    comparedBytes: limits.comparedBytesMax,
  };
}

export async function executeRangeQuery(query: RangeQuery, source: Source): Promise<Read> {
  const { keys, returns } = query;
  if (keys instanceof Uint8Array) {
    const item = await source.reader.get(keys);
    if (item === null) return COMPACTED;
    const isReturned = item !== undefined && returns !== "count" &&
      matchesRevisionFilters(query, item);
    const items = isReturned ? returned(query, [{ key: keys, item }]) : [];
    return ok({ kind: "items", items, count: Number(item !== undefined), more: false });
  }
  const count = await source.reader.count(source.ranges);
  if (count === null) return COMPACTED;
  if (returns === "count" || count === 0) {
    return ok({ kind: "items", items: [], count, more: false });
  }
  return await (query.sortBy === "key" ? inKeyOrder : sorted)(query, source, count);
}

export async function evaluateActionCheck(
  check: ActionCheck,
  { reader, budget }: Omit<Source, "ranges">,
): Promise<Result<boolean, ServiceError>> {
  const { keys } = check;
  if (keys instanceof Uint8Array) {
    const item = await reader.get(keys);
    return item === null ? COMPACTED : ok(satisfiesCheck(check, item ?? null));
  }
  let isEmpty = true;
  for await (const page of reader.pages([keys], { expected: 1 })) {
    if (page === null) return COMPACTED;
    for (const { item } of page) {
      if ((budget.comparedBytes -= valueBytesToCompare(check, item)) < 0) {
        return TOO_MUCH_TO_COMPARE;
      }
      if (!satisfiesCheck(check, item)) return ok(false);
    }
    isEmpty = false;
  }
  return ok(!isEmpty || satisfiesCheck(check, null));
}

async function inKeyOrder(query: RangeQuery, source: Source, count: number): Promise<Read> {
  const limit = query.limit || Infinity;
  const many: ItemStream = () => matching(query, source, limit);
  const isFiltered = [query.revisions, query.created].some(([min, max]) =>
    min > 0 || max < Number.MAX_SAFE_INTEGER
  );
  if (!isFiltered && Math.min(count, limit) > source.budget.items) {
    return ok({ kind: "items", items: many, count, more: count > limit });
  }
  // With a filter, `count` may be too high, so one extra item is read to see if there are more.
  const items: KeyValue[] = [];
  let found = 0;
  for await (const page of matching(query, source, isFiltered ? limit + 1 : limit)) {
    if (page === null) return COMPACTED;
    found += page.length;
    if (items.length <= source.budget.items) items.push(...page);
  }
  const more = (isFiltered ? found : count) > limit;
  const length = Math.min(found, limit);
  if (length > source.budget.items) return ok({ kind: "items", items: many, count, more });
  source.budget.items -= length;
  return ok({ kind: "items", items: items.slice(0, length), count, more });
}

/** The first `countMax` items that the query returns in the order of keys. */
async function* matching(
  query: RangeQuery,
  { reader, ranges }: Source,
  countMax: number,
): ReturnType<ItemStream> {
  let left = countMax;
  for await (const page of reader.pages(ranges, { reverse: query.descending, expected: left })) {
    if (page === null) return yield null;
    const items = page.filter(({ item }) => matchesRevisionFilters(query, item)).slice(0, left);
    yield returned(query, items);
    left -= items.length;
    if (left === 0) return;
  }
}

/**
 * Answers a query that sorts by a field other than the key. It keeps only `limit` items, so the
 * range may be of any size.
 */
async function sorted(query: RangeQuery, source: Source, count: number): Promise<Read> {
  const { reader, ranges, budget } = source;
  const limit = query.limit || Infinity;
  let items: KeyValue[] = [];
  let found = 0;
  let unsorted: KeyValue[] = [];
  const merge = (): void => {
    // `items` is sorted already, and the sort of the runtime is fast on sorted runs.
    items = sortItems(query, items.concat(unsorted)).slice(0, limit);
    unsorted = [];
    reader.worked(items.length);
  };
  for await (const page of reader.pages(ranges)) {
    if (page === null) return COMPACTED;
    const matched = page.filter(({ item }) => matchesRevisionFilters(query, item));
    found += matched.length;
    for (const { item } of matched) budget.comparedBytes -= valueBytesToCompare(query, item);
    if (budget.comparedBytes < 0) return TOO_MUCH_TO_COMPARE;
    if (Math.min(found, limit) > budget.sortedItems) return TOO_MANY_TO_SORT;
    if (unsorted.push(...matched) >= limits.keptItemsMax) merge();
  }
  merge();
  items = returned(query, items);
  budget.sortedItems -= items.length;
  for (const { key, item } of items) budget.sortedBytes -= key.length + item.value.length;
  if (budget.sortedBytes < 0) return TOO_MANY_TO_SORT;
  return ok({ kind: "items", items, count, more: found > limit });
}

function returned({ returns }: RangeQuery, items: KeyValue[]): KeyValue[] {
  return returns === "keys" ? items.map(withoutValue) : items;
}
