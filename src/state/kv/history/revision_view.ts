/**
 * The items as of an earlier revision R. Such an item was written at or before R, and is either
 * still present, or was replaced by a change after R. Each method first looks at the present, and
 * then at the changes up to that moment, so entries may be applied between its steps.
 *
 * A view keeps nothing between calls. A method returns null if the history no longer reaches back to
 * R, or cannot be read.
 */

import { compareBytes, EMPTY, latin1Bytes, successor } from "../../../base/mod.ts";
import type { Items } from "../items/items.ts";
import type { KeyRange, Revision, StoredItem } from "../types.ts";
import { type ChangeBlock, endOf, type Totals } from "./change_block.ts";
import type { History } from "./history.ts";
import { type Query, runQuery } from "./index/query.ts";
import type { Steps } from "./steps.ts";
import { commonJob, type Job } from "./jobs.ts";

type Present = {
  readonly applied: Revision;
  readonly items: Pick<Items, "range" | "count">;
  find(key: Uint8Array): StoredItem | undefined;
};

/** A key that has changed after the view's revision, with the item that it had until then. */
export type ChangedKey = {
  readonly key: Uint8Array;
  readonly before: StoredItem | null;
  /** The job that all its changes have in common. */
  job: Job;
};

/** The items of a key at the view's revision and now, and whether it has changed in between. */
export type KeyPast = {
  readonly before: StoredItem | null;
  readonly now: StoredItem | null;
  readonly hasChanged: boolean;
};

/** A partial result. `rest` is the range that is left to examine, or null if nothing is left. */
type Part<T> = T & { readonly rest: KeyRange | null };

export class RevisionView {
  readonly revision: Revision;
  readonly #data: Present;
  readonly #history: History;

  constructor(revision: Revision, data: Present, history: History) {
    this.revision = revision;
    this.#data = data;
    this.#history = history;
  }

  /** The item under `key`, or undefined if there was none. */
  *get(key: Uint8Array): Steps<StoredItem | undefined | null> {
    if (this.revision < this.#history.floor) return null;
    const stored = this.#data.find(key);
    if ((stored !== undefined && stored.revision <= this.revision) || this.#isPresent) {
      return stored;
    }
    const found = yield* this.lookUp([key]);
    return found && (found[0]?.before ?? undefined);
  }

  /** Looks up sorted `keys` in one pass. */
  *lookUp(keys: readonly Uint8Array[]): Steps<KeyPast[] | null> {
    const present = keys.map((key) => this.#data.find(key) ?? null);
    const unsure = keys.filter((_, at) => (present[at]?.revision ?? Infinity) > this.revision);
    const query = yield* this.#run(() => new FirstChanges(unsure));
    return query && keys.map((key, at) => {
      const [before, now = null] = [query.found.get(key), present[at]];
      return { before: before === undefined ? now : before, now, hasChanged: before !== undefined };
    });
  }

  /** The first keys of `range` that have changed after the view's revision, up to `until`. */
  *changes(
    range: KeyRange,
    { until, countMax }: { readonly until: Revision; readonly countMax: number },
  ): Steps<Part<{ readonly keys: ChangedKey[] }> | null> {
    const options = { reverse: false, countMax, replacedMax: Infinity };
    const query = yield* this.#run(() => new FirstKeys(range, options), until);
    if (query === null) return null;
    const keys = [...query.found.values()].sort((a, b) => compareBytes(a.key, b.key));
    return { keys, rest: restOf(range, query.range, false) };
  }

  *count(range: KeyRange): Steps<number | null> {
    const present = this.#data.items.count(range);
    const query = yield* this.#run(() => new Growth(range));
    return query && present - query.count;
  }

  /** The first items of `range`, or the last ones. About `countMax` keys are examined. */
  *page(
    range: KeyRange,
    reverse: boolean,
    countMax: number,
  ): Steps<Part<{ readonly items: StoredItem[] }> | null> {
    let [items, part, examined] = [[] as StoredItem[], range, 0];
    for (const stored of this.#data.items.range(range, reverse)) {
      if (examined++ === countMax) {
        part = partBefore(range, stored.key, reverse);
        break;
      }
      if (stored.revision <= this.revision) items.push(stored);
    }
    const options = { reverse, countMax, replacedMax: this.revision };
    const query = yield* this.#run(() => new FirstKeys(part, options));
    if (query === null) return null;
    if (query.range !== part) items = items.filter(({ key }) => contains(query.range, key));
    for (const { before } of query.found.values()) items.push(before as StoredItem);
    const sign = reverse ? -1 : 1;
    if (query.found.size > 0) items.sort((a, b) => sign * compareBytes(a.key, b.key));
    return { items, rest: restOf(range, query.range, reverse) };
  }

  get #isPresent(): boolean {
    return !this.#history.hasAnyAfter(endOf(this.revision));
  }

  *#run<Q extends Query>(create: () => Q, until = this.#data.applied): Steps<Q | null> {
    if (this.revision < this.#history.floor) return null;
    if (this.#isPresent) return create();
    return yield* runQuery(this.#history, { since: this.revision, until }, create);
  }
}

/** Finds the item that the first change of each given key has replaced. */
class FirstChanges implements Query {
  readonly found = new Map<Uint8Array, StoredItem | null>();
  readonly range: KeyRange;
  /** The keys of which no change was found yet. */
  readonly keys: Uint8Array[];

  constructor(keys: readonly Uint8Array[]) {
    this.keys = [...keys];
    this.range = { start: keys[0] ?? EMPTY, end: successor(keys.at(-1) ?? EMPTY) };
  }

  visit(block: ChangeBlock, selected: readonly number[]): void {
    for (const at of selected) {
      const number = block.numberAmong(at, this.keys);
      const [key] = number < 0 ? [] : this.keys.splice(number, 1);
      if (key !== undefined) this.found.set(key, block.previous(at, key));
    }
  }
}

type FirstKeysOptions = {
  readonly reverse: boolean;
  readonly countMax: number;
  /** A change counts if the item that it has replaced is no newer. Infinity includes new keys. */
  readonly replacedMax: Revision;
};

/** Collects changed keys. If there are too many, it narrows its range to the first ones. */
class FirstKeys implements Query {
  readonly found = new Map<string, ChangedKey>();
  readonly reverse: boolean;
  range: KeyRange;
  readonly #options: FirstKeysOptions;

  constructor(range: KeyRange, options: FirstKeysOptions) {
    this.range = range;
    this.reverse = options.reverse;
    this.#options = options;
  }

  needs({ oldestReplaced }: Totals): boolean {
    return oldestReplaced <= this.#options.replacedMax;
  }

  visit(block: ChangeBlock, selected: readonly number[]): void {
    const [{ found }, { reverse, countMax, replacedMax }] = [this, this.#options];
    const added = new Map<string, { readonly at: number; job: Job }>();
    for (const at of selected) {
      if (block.replacedRevision(at) > replacedMax) continue;
      const text = block.keyText(at);
      const known = found.get(text) ?? added.get(text);
      if (known === undefined) added.set(text, { at, job: block.job(at) });
      else known.job = commonJob(known.job, block.job(at));
    }
    if (found.size + added.size > countMax) {
      const sorted = [...found.keys(), ...added.keys()].sort();
      const excess = (reverse ? sorted.reverse() : sorted).slice(countMax);
      this.range = partBefore(this.range, latin1Bytes(excess[0] as string), reverse);
      for (const text of excess) if (!added.delete(text)) found.delete(text);
    }
    for (const [text, { at, job }] of added) {
      // A part of the block would keep all of it in memory.
      const key = latin1Bytes(text);
      found.set(text, { key, job, before: block.previous(at, key) });
    }
  }
}

/** Counts the keys that were created, less those that were deleted. */
class Growth implements Query {
  count = 0;
  readonly range: KeyRange;

  constructor(range: KeyRange) {
    this.range = range;
  }

  needs({ created, deleted }: Totals): boolean {
    return created + deleted > 0;
  }

  takes({ created, deleted }: Totals): boolean {
    this.count += created - deleted;
    return true;
  }

  visit(block: ChangeBlock, selected: readonly number[]): void {
    for (const at of selected) this.count += block.growth(at);
  }
}

function contains({ start, end }: KeyRange, key: Uint8Array): boolean {
  return compareBytes(start, key) <= 0 && (end === null || compareBytes(key, end) < 0);
}

/** The part of a range that comes before `key` in the direction of reading. */
function partBefore({ start, end }: KeyRange, key: Uint8Array, reverse: boolean): KeyRange {
  return reverse ? { start: successor(key), end } : { start, end: key };
}

function restOf(range: KeyRange, part: KeyRange, reverse: boolean): KeyRange | null {
  if (part === range) return null;
  return reverse ? { ...range, end: part.start } : { ...range, start: part.end as Uint8Array };
}
