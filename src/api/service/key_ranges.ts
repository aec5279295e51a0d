/** Computations with ranges of keys. A list of ranges is sorted, and its ranges do not overlap. */

import { compareBytes, EMPTY, partitionPoint, prefixEnd } from "../../base/mod.ts";
import type { KeyRange } from "../../state/kv/mod.ts";

/** The keys that begin with `prefix` and are between `start` and `end`. */
export function prefixRange(prefix: Uint8Array, start?: Uint8Array, end?: Uint8Array): KeyRange {
  const all = { start: prefix, end: prefixEnd(prefix) };
  return intersectTwoRanges(all, { start: start ?? prefix, end: end ?? null });
}

/** The intersection of two ranges. If it is empty, the result ends at or before its start. */
export function intersectTwoRanges(a: KeyRange, b: KeyRange): KeyRange {
  const start = compareBytes(a.start, b.start) < 0 ? b.start : a.start;
  if (a.end === null || b.end === null) return { start, end: a.end ?? b.end };
  return { start, end: compareBytes(a.end, b.end) < 0 ? a.end : b.end };
}

/** The part of `range` that follows `passed` in the order of reading. It may be empty. */
export function rangeBeyond(range: KeyRange, passed: KeyRange, reverse: boolean): KeyRange {
  if (reverse) return intersectTwoRanges(range, { start: EMPTY, end: passed.start });
  if (passed.end === null) return { start: range.start, end: range.start };
  return intersectTwoRanges(range, { start: passed.end, end: null });
}

/** The parts of `range` that are in `ranges`. */
export function intersection(range: KeyRange, ranges: readonly KeyRange[]): KeyRange[] {
  const parts: KeyRange[] = [];
  for (let at = countBefore(range.start, ranges, false); at < ranges.length; at++) {
    const part = intersectTwoRanges(ranges[at] as KeyRange, range);
    if (isEmptyRange(part)) break;
    parts.push(part);
  }
  return parts;
}

/** The parts of `range` that are not in `ranges`. */
export function remainder(range: KeyRange, ranges: readonly KeyRange[]): KeyRange[] {
  const parts: KeyRange[] = [];
  let rest = range;
  for (const taken of intersection(range, ranges)) {
    parts.push(rangeBeyond(rest, taken, true));
    rest = rangeBeyond(rest, taken, false);
  }
  return [...parts, rest].filter((part) => !isEmptyRange(part));
}

export function isEmptyRange({ start, end }: KeyRange): boolean {
  return end !== null && compareBytes(start, end) >= 0;
}

/** The first range that contains `key` or follows it. With `reverse`, the ranges are descending. */
export function firstRangeAtOrAfter(
  key: Uint8Array,
  ordered: readonly KeyRange[],
  reverse: boolean,
): KeyRange | undefined {
  return ordered[countBefore(key, ordered, reverse)];
}

function countBefore(key: Uint8Array, ordered: readonly KeyRange[], reverse: boolean): number {
  return partitionPoint(0, ordered.length, (at) => {
    const { start, end } = ordered[at] as KeyRange;
    return reverse ? compareBytes(start, key) > 0 : end !== null && compareBytes(end, key) <= 0;
  });
}
