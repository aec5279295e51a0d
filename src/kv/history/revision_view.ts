/**
 * The items as of an earlier revision: the present items, with the changes since then undone.
 *
 * The changes are indexed by key when somebody reads the past, so that writes need not do it. Every
 * call does a bounded amount of work, and says which keys are left for the next one.
 */

import {
  compareBytes,
  latin1Bytes,
  latin1Text,
  limits,
  partitionPoint,
  successor,
} from "../../base/mod.ts";
import type { ChangeLog } from "./change_log.ts";
import type { ReplicatedData } from "../data.ts";
import type { History } from "./history.ts";
import { newTree, type Tree } from "../items/tree.ts";
import type { Item, KeyRange, KeyValue, Revision } from "../types.ts";

/** Maps each key to the numbers of its changes, for the changes from `from` to before `end`. */
type Index = { readonly byKey: Tree<number[]>; readonly from: number; end: number };

/** A partial result. `rest` is the range that is left to examine, or null if nothing is left. */
type Part<T> = T & { readonly rest: KeyRange | null };

export class RevisionViews {
  readonly #data: ReplicatedData;
  readonly #history: History;
  #index: Index | null = null;

  constructor(data: ReplicatedData, history: History) {
    this.#data = data;
    this.#history = history;
  }

  /**
   * Returns the items as of `revision`, valid until the next entry is applied. "forgotten" means
   * that the history no longer reaches back that far. "indexing" means that the changes are still
   * being indexed, so ask again in a later turn of the event loop.
   */
  at(revision: Revision): RevisionView | "forgotten" | "indexing" {
    const { log, pastFloor } = this.#history;
    if (revision < pastFloor) return "forgotten";
    const isPresent = log.end === log.head || log.revision(log.end - 1) <= revision;
    const first = isPresent ? log.end : this.#history.firstAfter({ revision, position: Infinity });
    const index = isPresent ? null : this.#indexFrom(first);
    if (index !== null && !catchUp(index, log)) return "indexing";
    return new RevisionView(this.#data, revision, { log, first, byKey: index?.byKey });
  }

  /** Frees the index of changes by key once the history has dropped most of those changes. */
  dropStaleIndex(): void {
    const index = this.#index;
    if (index !== null && 2 * this.#history.log.head > index.from + index.end) this.#index = null;
  }

  /**
   * Returns an index of changes by key that starts at change `first` or earlier. A new index
   * reaches back at least twice as far as the last, if it can, so rebuilds are rare.
   */
  #indexFrom(first: number): Index {
    const { head, end } = this.#history.log;
    const last = this.#index;
    if (last !== null && last.from <= first) return last;
    const from = last === null ? first : Math.max(head, Math.min(first, 2 * last.from - end));
    return this.#index = { byKey: newTree(), from, end: from };
  }
}

/** Indexes a bounded number of further changes. Returns whether the index is complete. */
function catchUp(index: Index, log: ChangeLog): boolean {
  const end = Math.min(log.end, index.end + limits.rangeChangesPerTurnMax);
  for (let bytes = 0; index.end < end && bytes < limits.turnBytesMax; index.end++) {
    const key = latin1Text(log.key(index.end));
    const changes = index.byKey.get(key);
    if (changes === undefined) index.byKey.set(key, [index.end]);
    else changes.push(index.end);
    bytes += key.length;
  }
  return index.end === log.end;
}

/** The changes that a view undoes: those in `log` from `first` on, or none without `byKey`. */
type Undone = {
  readonly log: ChangeLog;
  readonly first: number;
  readonly byKey: Index["byKey"] | undefined;
};

export class RevisionView {
  readonly #data: ReplicatedData;
  readonly #revision: Revision;
  readonly #undone: Undone;

  constructor(data: ReplicatedData, revision: Revision, undone: Undone) {
    this.#data = data;
    this.#revision = revision;
    this.#undone = undone;
  }

  get(key: Uint8Array): Item | undefined {
    const stored = this.#data.get(key);
    if (stored !== undefined && stored.revision <= this.#revision) return stored.itemAlone;
    const at = this.#firstUndone(this.#undone.byKey?.get(latin1Text(key)) ?? []);
    return at === undefined ? undefined : this.#undone.log.previous(at)?.item;
  }

  /** Counts the items in a bounded first part of `range`, and returns the rest of the range. */
  count(range: KeyRange): Part<{ readonly count: number }> {
    const { log } = this.#undone;
    const { changed, next } = this.#changedIn(range, false, limits.rangeChangesPerTurnMax);
    const [part, rest] = cut(range, next, false);
    let count = this.#data.items.count(part);
    for (const changes of changed) {
      const at = this.#firstUndone(changes);
      if (at === undefined) continue;
      count += Number(log.isDeletion(changes.at(-1) as number)) - Number(log.isCreation(at));
    }
    return { count, rest };
  }

  /** The first items of `range`, or the last ones. About `countMax` keys are examined. */
  page(range: KeyRange, reverse: boolean, countMax: number): Part<{ readonly items: KeyValue[] }> {
    const { changed, next } = this.#changedIn(range, reverse, countMax);
    let [part, rest] = cut(range, next, reverse);
    const items: KeyValue[] = [];
    let examined = 0;
    for (const stored of this.#data.items.range(part, reverse)) {
      if (examined++ === countMax) {
        [part, rest] = cut(range, stored.key, reverse);
        break;
      }
      if (stored.revision <= this.#revision) items.push(stored.keyValue);
    }
    const { length: unchanged } = items;
    const { log } = this.#undone;
    for (const changes of changed) {
      const at = this.#firstUndone(changes);
      const previous = at !== undefined && log.isIn(at, part) ? log.previous(at) : null;
      if (previous !== null) items.push(previous.keyValue);
    }
    const sign = reverse ? -1 : 1;
    if (items.length > unchanged) items.sort((a, b) => sign * compareBytes(a.key, b.key));
    return { items, rest };
  }

  /** The changes of the first `countMax` indexed keys in `range`, and the key after these. */
  #changedIn(
    { start, end }: KeyRange,
    reverse: boolean,
    countMax: number,
  ): { readonly changed: (readonly number[])[]; readonly next: Uint8Array | null } {
    const { byKey } = this.#undone;
    const changed: number[][] = [];
    if (byKey === undefined) return { changed, next: null };
    const [low, high] = [latin1Text(start), end === null ? undefined : latin1Text(end)];
    const entries = reverse ? byKey.entriesReversed(high, undefined, true) : byKey.entries(low);
    for (const [key, changes] of entries) {
      if (reverse ? key < low : high !== undefined && key >= high) break;
      if (changed.length === countMax) return { changed, next: latin1Bytes(key) };
      changed.push(changes);
    }
    return { changed, next: null };
  }

  /**
   * Finds the first change of a key after the view's revision. The item that it replaced is the one
   * that the view shows.
   */
  #firstUndone(changes: readonly number[]): number | undefined {
    const { first } = this.#undone;
    return changes[partitionPoint(0, changes.length, (at) => (changes[at] as number) < first)];
  }
}

/** Splits `range` at `key`, into the part before it in the direction of reading, and the rest. */
function cut(
  range: KeyRange,
  key: Uint8Array | null,
  reverse: boolean,
): [part: KeyRange, rest: KeyRange | null] {
  if (key === null) return [range, null];
  const middle = reverse ? successor(key) : key;
  const [low, high] = [{ start: range.start, end: middle }, { start: middle, end: range.end }];
  return reverse ? [high, low] : [low, high];
}
