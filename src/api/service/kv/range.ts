/**
 * Answers a range query, or the check of an action, from the items of one revision.
 *
 * A long range is read twice, a page at a time: once for the length of the answer, which gRPC needs
 * first, and again with its values while the client reads it. So a slow client keeps only a
 * few items in memory.
 */

import {
  andThen,
  err,
  limits,
  type MaybePromise,
  type MemoryBudget,
  ok,
  type Result,
} from "../../../base/mod.ts";
import {
  type ActionCheck,
  type ActionStepResult,
  type KeyRange,
  type KeyValue,
  matchesRevisionFilters,
  type RangeQuery,
  satisfiesCheck,
  sortItems,
  type StoredItem,
  valueBytesToCompare,
} from "../../../state/kv/mod.ts";
import { refusal, type ServiceError } from "../errors.ts";
import { type ItemStream, keyOnly, streamOf } from "./item_stream.ts";
import { type RangeReader, valueBytesOf } from "./range_reader.ts";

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
  bytes: number;
  sortedItems: number;
  sortedBytes: number;
  comparedBytes: number;
};

const TOO_MANY_TO_SORT = err(refusal(
  "parameterInvalid",
  `At most ${limits.sortedItemsMax} items with ${limits.sortedBytesMax} bytes can be sorted by ` +
    "anything but their keys; set a lower limit.",
));

const TOO_MUCH_TO_COMPARE = err(refusal(
  "parameterInvalid",
  `At most ${limits.comparedBytesMax} bytes of values can be sorted or compared; use a smaller range.`,
));

/** With their encoding, kept values take three times their size, and two results must fit. */
const KEPT_SHARE_OF_ANSWERS = 1 / 6;

export function newReadBudget({ unsentBytesMax }: MemoryBudget): ReadBudget {
  return {
    items: limits.keptItemsMax,
    bytes: Math.min(limits.keptBytesMax, KEPT_SHARE_OF_ANSWERS * unsentBytesMax),
    sortedItems: limits.sortedItemsMax,
    sortedBytes: limits.sortedBytesMax,
    comparedBytes: limits.comparedBytesMax,
  };
}

export function executeRangeQuery(query: RangeQuery, source: Source): MaybePromise<Read> {
  const { keys, returns } = query;
  const { reader } = source;
  if (keys instanceof Uint8Array) {
    return andThen(reader.find(keys), (item) => {
      if (item === null) return err(reader.failure);
      const isReturned = item !== undefined && returns !== "count" &&
        matchesRevisionFilters(query, item);
      const count = Number(item !== undefined);
      return resultOf({ items: isReturned ? [item] : [], count, more: false }, query, source);
    });
  }
  return ofRanges(query, source);
}

async function ofRanges(query: RangeQuery, source: Source): Promise<Read> {
  const { reader } = source;
  const count = await reader.count(source.ranges);
  if (count === null) return err(reader.failure);
  if (query.returns === "count" || count === 0) {
    return ok({ kind: "items", items: [], count, more: false });
  }
  return await (query.sortBy === "key" ? inKeyOrder : sorted)(query, source, count);
}

export async function evaluateActionCheck(
  check: ActionCheck,
  { reader, budget }: Omit<Source, "ranges">,
): Promise<Result<boolean, ServiceError>> {
  const { keys } = check;
  const one = keys instanceof Uint8Array ? await reader.find(keys) : undefined;
  if (one === null) return err(reader.failure);
  const pages = keys instanceof Uint8Array
    ? one ? [[one]] : []
    : reader.pages([keys], { expected: 1 });
  let isEmpty = true;
  for await (const page of pages) {
    if (page === null) return err(reader.failure);
    for (const stored of page) {
      if ((budget.comparedBytes -= valueBytesToCompare(check, stored.length)) < 0) {
        return TOO_MUCH_TO_COMPARE;
      }
      const loaded = check.target === "value" ? await reader.load([stored]) : [{ item: stored }];
      if (loaded === null) return err(reader.failure);
      if (!satisfiesCheck(check, loaded[0]?.item ?? null)) return ok(false);
    }
    isEmpty = false;
  }
  return ok(!isEmpty || satisfiesCheck(check, null));
}

async function inKeyOrder(query: RangeQuery, source: Source, count: number): Promise<Read> {
  const limit = query.limit || Infinity;
  const many = streamOf(
    () => matching(query, source, limit),
    source.reader,
    query.returns !== "keys",
  );
  const isFiltered = [query.revisions, query.created].some(([min, max]) =>
    min > 0 || max < Number.MAX_SAFE_INTEGER
  );
  if (!isFiltered && Math.min(count, limit) > source.budget.items) {
    return ok({ kind: "items", items: many, count, more: count > limit });
  }
  // With a filter, `count` may be too high, so one extra item is read to see if there are more.
  const items: StoredItem[] = [];
  let found = 0;
  for await (const page of matching(query, source, isFiltered ? limit + 1 : limit)) {
    if (page === null) return err(source.reader.failure);
    found += page.length;
    if (items.length <= source.budget.items) items.push(...page);
  }
  const more = (isFiltered ? found : count) > limit;
  const length = Math.min(found, limit);
  if (length > source.budget.items) return ok({ kind: "items", items: many, count, more });
  source.budget.items -= length;
  return await resultOf({ items: items.slice(0, length), count, more }, query, source);
}

/** The first `countMax` items that the query returns in the order of keys. */
async function* matching(
  query: RangeQuery,
  { reader, ranges }: Source,
  countMax: number,
): AsyncGenerator<StoredItem[] | null, void> {
  let left = countMax;
  for await (const page of reader.pages(ranges, { reverse: query.descending, expected: left })) {
    if (page === null) return yield null;
    const items = page.filter((item) => matchesRevisionFilters(query, item)).slice(0, left);
    yield items;
    left -= items.length;
    if (left === 0) return;
  }
}

type Sorted = { readonly key: Uint8Array; readonly item: StoredItem & { value?: Uint8Array } };

/**
 * Answers a query that sorts by a field other than the key. It keeps only `limit` items, so the
 * range may be of any size.
 */
async function sorted(query: RangeQuery, source: Source, count: number): Promise<Read> {
  const { reader, ranges, budget } = source;
  const limit = query.limit || Infinity;
  let items: Sorted[] = [];
  let found = 0;
  let unsorted: Sorted[] = [];
  const merge = (): void => {
    // `items` is sorted already, and the sort of the runtime is fast on sorted runs.
    items = sortItems(query, items.concat(unsorted)).slice(0, limit);
    unsorted = [];
    reader.worked(items.length);
  };
  for await (const page of reader.pages(ranges)) {
    if (page === null) return err(reader.failure);
    const matched = page.filter((item) => matchesRevisionFilters(query, item));
    found += matched.length;
    for (const { length } of matched) budget.comparedBytes -= valueBytesToCompare(query, length);
    if (budget.comparedBytes < 0) return TOO_MUCH_TO_COMPARE;
    if (Math.min(found, limit) > budget.sortedItems) return TOO_MANY_TO_SORT;
    const loaded = query.sortBy === "value" ? await reader.load(matched) : undefined;
    if (loaded === null) return err(reader.failure);
    for (const [at, stored] of matched.entries()) {
      const value = loaded?.[at]?.item.value;
      unsorted.push({ key: stored.key, item: value ? { ...stored, value } : stored });
    }
    if (unsorted.length >= limits.keptItemsMax) merge();
  }
  merge();
  budget.sortedItems -= items.length;
  for (const { key, item } of items) {
    budget.sortedBytes -= key.length + (query.returns === "keys" ? 0 : item.length);
  }
  if (budget.sortedBytes < 0) return TOO_MANY_TO_SORT;
  const stored = items.map(({ item: { value: _, ...item } }) => item);
  return await resultOf({ items: stored, count, more: found > limit }, query, source);
}

/** Reads the values of `found` now, or while they are sent if the request has read enough. */
function resultOf(
  found: { readonly items: readonly StoredItem[]; readonly count: number; readonly more: boolean },
  query: RangeQuery,
  { reader, budget }: Source,
): MaybePromise<Read> {
  const { items, count, more } = found;
  if (query.returns === "keys") {
    return ok({ kind: "items", items: items.map(keyOnly), count, more });
  }
  const bytes = valueBytesOf(items);
  const isLong = items.length > limits.keptItemsMax || (items.length > 0 && bytes > budget.bytes);
  if (items.length === 1 ? budget.bytes <= 0 : isLong) {
    return ok({ kind: "items", items: streamOf(items, reader), count, more });
  }
  budget.bytes -= bytes;
  return andThen(
    reader.load(items),
    (loaded): Read =>
      loaded === null ? err(reader.failure) : ok({ kind: "items", items: loaded, count, more }),
  );
}
