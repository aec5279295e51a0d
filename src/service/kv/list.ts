/** One page of the items in a range of keys. */

import { compareBytes, limits, prefixEnd, successor } from "../../base/mod.ts";
import type { Item, KeyRange, KvState, Listed, Revision } from "../../kv/mod.ts";
import type { Reading } from "./reading.ts";
import type { Consistency } from "../types.ts";

export type ListRequest = {
  /** Empty: all keys. */
  readonly prefix: Uint8Array;
  /** `start` is included, `end` is not. Absent: only the prefix limits the keys. */
  readonly start?: Uint8Array | undefined;
  readonly end?: Uint8Array | undefined;
  /** The `next` of the previous page. */
  readonly after?: Uint8Array | undefined;
  /** From the last key to the first. */
  readonly reverse: boolean;
  /** 1 to `limits.listItemsMax`. */
  readonly limit: number;
  /** Whether values count towards the bytes of a page. */
  readonly values: boolean;
};

/** `next` is the `after` for the next page; null: this is the last one. */
export type Page = { readonly items: readonly Listed[]; readonly next: Uint8Array | null };

export type ListAnswer = Page & {
  /** The items are as of this revision. */
  readonly revision: Revision;
  readonly consistency: Consistency;
};

/** `ranges` has the keys that the caller may see. */
export function pageOf(
  state: Pick<KvState, "items">,
  request: ListRequest,
  ranges: readonly KeyRange[],
): Page {
  return firstPage(itemsIn(state, request, ranges), request);
}

/** The same at an earlier revision; null if that is no longer kept. */
export async function pageAt(
  reading: Reading,
  request: ListRequest,
  ranges: readonly KeyRange[],
): Promise<Page | null> {
  const { reverse, limit } = request;
  const found: [Uint8Array, Item][] = [];
  const visible = intersection(rangeOf(request), ranges);
  for await (const page of reading.pages(visible, { reverse, wanted: limit + 1 })) {
    if (page === null) return null;
    for (const { key, item } of page) found.push([key, item]);
    if (found.length > limit) break;
  }
  return firstPage(found, request);
}

function firstPage(all: Iterable<[key: Uint8Array, item: Item]>, request: ListRequest): Page {
  const items: Listed[] = [];
  let bytes = 0;
  for (const [key, item] of all) {
    const size = key.length + (request.values ? item.value.length : 0);
    const last = items.at(-1);
    const isFull = items.length === request.limit || bytes + size > limits.listBytesMax;
    if (last !== undefined && isFull) return { items, next: last.key };
    items.push({ key, item });
    bytes += size;
  }
  return { items, next: null };
}

/**
 * Looks up the next item before its range, because a policy may divide the keys into thousands of
 * ranges, most of them without items.
 */
export function* itemsIn(
  state: Pick<KvState, "items">,
  request: ListRequest,
  ranges: readonly KeyRange[],
): Generator<[key: Uint8Array, item: Item]> {
  const { reverse } = request;
  const ordered = reverse ? ranges.toReversed() : ranges;
  for (let rest: KeyRange | null = rangeOf(request); rest !== null;) {
    const [next] = state.items(rest, reverse);
    const range: KeyRange | undefined = next && rangeFor(next[0], ordered, reverse);
    if (range === undefined) return;
    const { start, end } = range;
    yield* state.items({ start: later(start, rest.start), end: earlier(end, rest.end) }, reverse);
    if (reverse) rest = { start: rest.start, end: start };
    else rest = end && { start: end, end: rest.end };
  }
}

/** The first of `ordered` that contains `key` or comes after it in their order. */
function rangeFor(
  key: Uint8Array,
  ordered: readonly KeyRange[],
  reverse: boolean,
): KeyRange | undefined {
  return ordered[positionFor(key, ordered, reverse)];
}

function positionFor(key: Uint8Array, ordered: readonly KeyRange[], reverse: boolean): number {
  let [low, high] = [0, ordered.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    const { start, end } = ordered[middle] as KeyRange;
    const isBefore = reverse
      ? compareBytes(start, key) > 0
      : end !== null && compareBytes(end, key) <= 0;
    if (isBefore) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The keys that begin with `prefix` and are between `start` and `end`. */
export function rangeUnder(
  prefix: Uint8Array,
  start: Uint8Array | undefined,
  end: Uint8Array | undefined,
): KeyRange {
  return {
    start: start === undefined ? prefix : later(prefix, start),
    end: earlier(prefixEnd(prefix), end ?? null),
  };
}

export function rangeOf({ prefix, start, end, after, reverse }: ListRequest): KeyRange {
  const range = rangeUnder(prefix, start, end);
  if (after === undefined) return range;
  if (reverse) return { start: range.start, end: earlier(range.end, after) };
  return { start: later(range.start, successor(after)), end: range.end };
}

/** Whether `range` has a key that is in one of the sorted `ranges`. */
export function overlaps({ start, end }: KeyRange, ranges: readonly KeyRange[]): boolean {
  const next = rangeFor(start, ranges, false);
  return next !== undefined && (end === null || compareBytes(next.start, end) < 0);
}

/** The parts of `range` that are in the sorted `ranges`. */
export function intersection(range: KeyRange, ranges: readonly KeyRange[]): KeyRange[] {
  const parts: KeyRange[] = [];
  for (let at = positionFor(range.start, ranges, false); at < ranges.length; at++) {
    const { start, end } = ranges[at] as KeyRange;
    const part = { start: later(start, range.start), end: earlier(end, range.end) };
    if (part.end !== null && compareBytes(part.start, part.end) >= 0) break;
    parts.push(part);
  }
  return parts;
}

function later(a: Uint8Array, b: Uint8Array): Uint8Array {
  return compareBytes(a, b) < 0 ? b : a;
}

/** Null is greater than every key. */
function earlier(a: Uint8Array | null, b: Uint8Array | null): Uint8Array | null {
  if (a === null || b === null) return a ?? b;
  return compareBytes(a, b) < 0 ? a : b;
}
