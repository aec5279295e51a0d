/** Finds the changes of some keys in a stretch of the history, through the largest runs that fit. */

import { compareBytes, partitionPoint } from "../../../../base/mod.ts";
import type { KeyRange, Revision } from "../../types.ts";
import { ChangeBlock, type Cursor, endOf, isAfter, type Totals } from "../change_block.ts";
import type { History } from "../history.ts";
import { awaited, type Steps } from "../steps.ts";
import type { PageSummary } from "./pages.ts";
import type { HistoryIndex, Run } from "./runs.ts";

/** The keys in `range`, or only the sorted `keys` among them. A query may narrow both as it goes. */
type Selection = { range: KeyRange; keys?: readonly Uint8Array[] | undefined };

export type Query = Selection & {
  /** Whether to read the pages of a run in descending order. */
  readonly reverse?: boolean;
  /** Whether changes with these totals can matter. */
  readonly needs?: (totals: Totals) => boolean;
  /** Is offered a page whose keys are all in `range`. It returns true if the totals are enough. */
  readonly takes?: (totals: Totals) => boolean;
  /** Gets the numbers of the selected changes in a block or leaf. Each key's oldest come first. */
  readonly visit: (block: ChangeBlock, selected: readonly number[]) => void;
};

type Span = { readonly after: Cursor; readonly end: Cursor };

/** `lost`: a block is gone or unreadable. `again`: a run was deleted while it was read. */
type Failure = "lost" | "again";

/** Reading a page costs as much as examining this many changes in a block. */
const PAGE_WORK = 64;

/**
 * Runs a query on the changes after `since` up to `until`, and returns it, or null if the history
 * lacks some. `create` is called again if the query has to start over.
 */
export function* runQuery<Q extends Query>(
  history: History,
  { since, until }: { readonly since: Revision; readonly until: Revision },
  create: () => Q,
): Steps<Q | null> {
  const span = { after: endOf(since), end: endOf(until) };
  for (
    let runs = history.index.roots;;
    runs = runs === history.index.roots ? [] : history.index.roots
  ) {
    const query = create();
    const failure = yield* readSpan({ history, query }, runs, span);
    if (failure === "lost" || since < history.floor) return null;
    if (failure === null) return query;
  }
}

/** Moves `cursor` past the runs that have no key of `range`, forwards or backwards in time. */
export function* skipQuietRuns(
  index: HistoryIndex,
  cursor: Cursor,
  { range, backwards = false }: { readonly range: KeyRange; readonly backwards?: boolean },
): Steps<Cursor> {
  const isNext = ({ after, end }: Run) =>
    backwards
      ? isAfter(cursor, after) && !isAfter(cursor, end)
      : !isAfter(after, cursor) && isAfter(end, cursor);
  function* skip(runs: readonly Run[]): Steps<void> {
    for (const run of backwards ? runs.toReversed() : runs) {
      if (!isNext(run)) continue;
      if (yield* mayHave(index, run, { range })) yield* skip(run.children);
      else cursor = backwards ? run.after : run.end;
    }
  }
  yield* skip(index.roots);
  return { revision: cursor.revision, position: cursor.position };
}

type Reading = { readonly history: History; readonly query: Query };

function* readSpan(reading: Reading, runs: readonly Run[], span: Span): Steps<Failure | null> {
  const { history: { index }, query } = reading;
  let { after } = span;
  for (const run of runs) {
    if (!isAfter(run.end, after)) continue;
    if (!isAfter(span.end, run.after) || query.keys?.length === 0) break;
    if (isAfter(run.after, after)) {
      if (yield* readBlocks(reading, { after, end: run.after })) return "lost";
      after = run.after;
    }
    const end = isAfter(run.end, span.end) ? span.end : run.end;
    const failure = end === run.end && !isAfter(after, run.after)
      ? yield* readPages(index, [run.root], query)
      : (yield* mayHave(index, run, query))
      ? yield* readSpan(reading, run.children, { after, end })
      : null;
    if (failure !== null) return failure;
    after = end;
  }
  return yield* readBlocks(reading, { after, end: span.end });
}

function* readBlocks({ history, query }: Reading, { after, end }: Span): Steps<"lost" | null> {
  while (isAfter(end, after) && query.keys?.length !== 0) {
    const found = yield* awaited(history.blockAfter(after));
    if (found === null) return "lost";
    const { block } = found;
    if (query.needs?.(block.totals) !== false) {
      const numbers = block.numbersIn(query.range);
      if (numbers.length > 0) {
        const [from, to] = [block.firstAfter(after), block.firstAfter(end)];
        visitSelected(block, query, numbers.filter((at) => at >= from && at < to));
      }
    }
    after = found.end ?? end;
    yield block.length;
  }
  return null;
}

function* readPages(
  index: HistoryIndex,
  pages: readonly PageSummary[],
  query: Query,
): Steps<"again" | null> {
  const { start, end } = query.range;
  const firstFrom = (key: Uint8Array, side: "first" | "last") =>
    partitionPoint(
      0,
      pages.length,
      (at) => compareBytes((pages[at] as PageSummary)[side], key) < 0,
    );
  const near = pages.slice(firstFrom(start, "last"), end ? firstFrom(end, "first") : undefined);
  for (const summary of query.reverse ? near.reverse() : near) {
    if (query.needs?.(summary) === false || !overlaps(query, summary)) continue;
    if (query.takes && isWithin(query.range, summary) && query.takes(summary)) continue;
    const page = yield* index.read(summary);
    if (page === null) return "again";
    if (page instanceof ChangeBlock) {
      const { start, end } = query.range;
      const numbers: number[] = [];
      const to = end ? page.firstFrom(end) : page.length;
      for (let at = page.firstFrom(start); at < to; at++) numbers.push(at);
      visitSelected(page, query, numbers);
      yield PAGE_WORK;
    } else if (yield* readPages(index, page, query)) return "again";
  }
  return null;
}

/** False if it is certain that `run` has none of the keys. */
function* mayHave(index: HistoryIndex, run: Run, { range, keys }: Selection): Steps<boolean> {
  let isFound = false;
  const failure = yield* readPages(index, [run.root], {
    range,
    keys,
    needs: () => !isFound,
    takes: () => isFound = keys === undefined,
    visit: () => isFound = true,
  });
  return isFound || failure !== null;
}

function visitSelected(block: ChangeBlock, query: Query, inRange: readonly number[]): void {
  const { keys } = query;
  const selected = keys ? inRange.filter((at) => block.numberAmong(at, keys) >= 0) : inRange;
  if (selected.length > 0) query.visit(block, selected);
}

function overlaps(
  { range: { start, end }, keys }: Selection,
  { first, last }: PageSummary,
): boolean {
  if (keys === undefined) {
    return compareBytes(start, last) <= 0 && (end === null || compareBytes(first, end) < 0);
  }
  const isBefore = (at: number) => compareBytes(keys[at] as Uint8Array, first) < 0;
  const next = keys[partitionPoint(0, keys.length, isBefore)];
  return next !== undefined && compareBytes(next, last) <= 0;
}

function isWithin({ start, end }: KeyRange, { first, last }: PageSummary): boolean {
  return compareBytes(start, first) <= 0 && (end === null || compareBytes(last, end) < 0);
}
