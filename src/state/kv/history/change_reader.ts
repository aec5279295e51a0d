/**
 * Reads changes with their values for watches. A call reads from one block of the history, and
 * returns a promise only if it has to wait for the disk.
 */

import {
  andThen,
  EMPTY,
  latin1Text,
  limits,
  type MaybePromise,
  prefixEnd,
  Semaphore,
} from "../../../base/mod.ts";
import type { ValueStore } from "../../values/mod.ts";
import { withValue } from "../items/items.ts";
import type { Item, KeyRange, Revision, StoredItem } from "../types.ts";
import { type Cursor, endOf, isAfter, type StoredChange } from "./change_block.ts";
import type { FoundBlock, History } from "./history.ts";
import { skipQuietRuns } from "./index/query.ts";
import { awaited, finish, type Steps } from "./steps.ts";

/** One change of one key. */
export type Change = Cursor & {
  readonly key: Uint8Array;
  /** The item after the change, or null for a deletion. */
  readonly item: Item | null;
  /** The item before the change. Null for a new key, and unless the query asked for it. */
  readonly previous: Item | null;
};

export type ChangeQuery = {
  /** The most changes to examine. */
  readonly countMax: number;
  /** The most bytes of keys and values to return. A single larger change is returned anyway. */
  readonly bytesMax: number;
  /** If set, nothing larger than `bytesMax` is returned, and each change counts with its memory. */
  readonly isShort?: boolean;
  /** Only changes of keys with this prefix are returned. By default, all changes are. */
  readonly prefix?: Uint8Array;
};

export type ChangeBatch = {
  readonly changes: readonly Change[];
  /** The position after all examined changes. */
  readonly upTo: Cursor;
  /** Whether a short query has left out a change because of its size. */
  readonly isFull?: true;
};

/** A query for whole log entries. Its limits may be exceeded to complete an entry. */
export type LogEntryChangesQuery = Omit<ChangeQuery, "prefix"> & {
  readonly range: KeyRange;
  /** The last entry to examine. */
  readonly upTo: Revision;
  readonly wantsPrevious?: boolean | undefined;
  /** Lets other work run between the blocks of a long entry. */
  readonly pause?: () => Promise<void>;
};

/** The changes of an entry that are too many to keep in memory. */
export type LongEntry = {
  /** Each call finds the same changes again, some at a time. It ends with null if they are gone. */
  pages(): AsyncGenerator<readonly StoredChange[] | null, void>;
};

export type LogEntryChangesBatch<One = Change> = {
  /** Set if the revision `upTo` has too many changes in the range. There are none then. */
  readonly isTooLong?: true;
  /** Set in place of `changes` if the revision `upTo` is the only one, and is long. */
  readonly long?: LongEntry;
  /** The changes found, with at most one for each key and log entry. */
  readonly changes: readonly One[];
  /** The last entry that was examined. */
  readonly upTo: Revision;
  /** The number of changes that were examined, and the memory of those that were returned. */
  readonly examined: number;
  readonly bytes: number;
  /** Whether a short query has left out an entry because of its size. */
  readonly isFull?: true;
};

/** `start` is set if the search may have skipped blocks, and is the position after them. */
type NextBlock = FoundBlock & { readonly start?: Cursor };

type Selected = LogEntryChangesBatch<StoredChange>;

/** The memory of a change that was read, besides its key and values. */
const READ_CHANGE_BYTES = 400;

export class ChangeReader {
  readonly #history: History;
  readonly #values: ValueStore;
  /** A long entry is examined over several turns, so only one is at a time. */
  readonly #longEntries = new Semaphore(1);

  constructor(history: History, values: ValueStore) {
    this.#history = history;
    this.#values = values;
  }

  /** The next changes under the prefix after `cursor`, or null if some are no longer kept. */
  since(cursor: Cursor, query: ChangeQuery): MaybePromise<ChangeBatch | null> {
    const { prefix = EMPTY } = query;
    const range = { start: prefix, end: prefixEnd(prefix) };
    return andThen(this.#nextBlock(cursor, range), (found) => {
      if (found === null) return null;
      const { selected, ...rest } = selectChanges(found, found.start ?? cursor, {
        ...query,
        range,
      });
      return andThen(this.load(selected, false), (changes) => changes && { changes, ...rest });
    });
  }

  /** The changes of a key range after `revision`, or null if some are no longer kept. */
  entriesSince(
    revision: Revision,
    query: LogEntryChangesQuery,
  ): MaybePromise<LogEntryChangesBatch | null> {
    const load = (selected: Selected | null) =>
      selected && andThen(
        this.load(selected.changes, query.wantsPrevious ?? false),
        (changes) => changes && { ...selected, changes },
      );
    return andThen(this.#nextBlock(endOf(revision), query.range), (found) => {
      if (found === null) return null;
      const selected = selectEntries(found, revision, query);
      if (typeof selected !== "number") return load(selected);
      if (query.isShort) {
        return { changes: [], upTo: revision, examined: 0, bytes: 0, isFull: true };
      }
      return this.#longEntries.run(async () => load(await this.#selectLongEntry(selected, query)));
    });
  }

  /** Visits the key of each change after `cursor`. Returns false unless all of them are at hand. */
  keysSince(cursor: Cursor, visit: (key: Uint8Array) => void): boolean {
    for (let after: Cursor | null = cursor; after !== null;) {
      const found = this.#history.blockAtHand(after);
      if (found === null || found === undefined) return false;
      const { block, end } = found;
      for (let at = block.firstAfter(after); at < block.length; at++) visit(block.key(at));
      after = end;
    }
    return true;
  }

  /** The first block after `cursor` that may have a change in `range`. */
  #nextBlock(cursor: Cursor, range: KeyRange): MaybePromise<NextBlock | null> {
    const history = this.#history;
    // A watch that keeps up needs only the newest block.
    const isBehind = isAfter(history.blocks.at(-1) ?? cursor, cursor);
    return isBehind ? finish(this.#skip(cursor, range)) : history.blockAfter(cursor);
  }

  *#skip(start: Cursor, range: KeyRange): Steps<NextBlock | null> {
    const history = this.#history;
    if (!history.hasAllAfter(start)) return null;
    start = yield* skipQuietRuns(history.index, start, { range });
    let found = yield* awaited(history.blockAfter(start));
    for (let left = limits.historyIndexFanout; found?.end && left > 0; left--) {
      if (found.block.numbersIn(range).length > 0) break;
      const next = history.blockAtHand(found.end);
      if (!next) break;
      [start, found] = [found.end, next];
    }
    return found && { ...found, start };
  }

  /** The changes of an entry in the range, a block at a time. The last is null if they are gone. */
  async *#blocksOf(
    entry: Revision,
    range: KeyRange,
  ): AsyncGenerator<{ changes: StoredChange[]; examined: number } | null, void> {
    for (let after: Cursor = { revision: entry - 1, position: Infinity };;) {
      const found = await this.#nextBlock(after, range);
      if (found === null) return yield null;
      const { block, end } = found;
      const [changes, first] = [[] as StoredChange[], block.firstAfter(after)];
      let at = first;
      for (; at < block.length && block.revision(at) === entry; at++) {
        if (block.isIn(at, range)) changes.push(block.change(at));
      }
      yield { changes, examined: at - first };
      if (end === null || end.revision > entry || end.position === Infinity) return;
      after = end;
    }
  }

  async #selectLongEntry(entry: Revision, query: LogEntryChangesQuery): Promise<Selected | null> {
    const first: StoredChange[] = [];
    // A key that changes twice was put at least once, and one command has few puts.
    const lastOfPut = new Map<string, StoredChange>();
    let [count, puts, examined, bytes] = [0, 0, 0, 0];
    for await (const block of this.#blocksOf(entry, query.range)) {
      if (block === null) return null;
      for (const change of block.changes) {
        bytes += memoryOf(change, query);
        if (count++ === 0 || bytes <= limits.watchBytesPerTurnMax) first.push(change);
        if (change.item !== null) puts++;
        if (puts === 0) continue;
        const name = latin1Text(change.key);
        if (change.item !== null || lastOfPut.has(name)) lastOfPut.set(name, withOwnKey(change));
      }
      examined += block.examined;
      if (isTooLong(count, bytes)) return tooLong(entry, examined);
      await query.pause?.();
    }
    if (first.length === count) return { changes: netChanges(first), upTo: entry, examined, bytes };
    const once = new Set(lastOfPut.keys());
    if (lastOfPut.size > 0 && lastOfPut.size < count) {
      const seen = new Set<string>();
      for await (const block of this.#blocksOf(entry, query.range)) {
        if (block === null) return null;
        for (const name of block.changes.map(({ key }) => latin1Text(key))) {
          if (seen.has(name)) once.delete(name);
          else if (once.has(name)) seen.add(name);
        }
        await query.pause?.();
      }
    }
    // Every watch that sends the entry keeps this map, so it has only the keys that change again.
    for (const name of once) lastOfPut.delete(name);
    const long = { pages: () => this.#pagesOf(entry, query, lastOfPut) };
    bytes = lastOfPut.keys().reduce((sum, key) => sum + READ_CHANGE_BYTES + 2 * key.length, 0);
    return { changes: [], long, upTo: entry, examined, bytes };
  }

  /** Like `netChanges`, but a page at a time. */
  async *#pagesOf(
    entry: Revision,
    query: LogEntryChangesQuery,
    lastOfPut: ReadonlyMap<string, StoredChange>,
  ): ReturnType<LongEntry["pages"]> {
    const returned = new Set<StoredChange>();
    for await (const block of this.#blocksOf(entry, query.range)) {
      if (block === null) return yield null;
      let [page, bytes] = [[] as StoredChange[], 0];
      for (let change of block.changes) {
        const last = lastOfPut.size > 0 ? lastOfPut.get(latin1Text(change.key)) : undefined;
        if (last !== undefined) {
          if (returned.has(last)) continue;
          returned.add(last);
          change = { ...last, previous: change.previous };
          if (change.item === null && change.previous === null) continue;
        }
        page.push(change);
        if ((bytes += memoryOf(change, query)) < limits.watchBytesPerTurnMax) continue;
        yield page;
        [page, bytes] = [[], 0];
      }
      if (page.length > 0) yield page;
    }
  }

  /** Reads the values of `selected`. Null if one of them is lost. */
  load(selected: readonly StoredChange[], wantsPrevious: boolean): MaybePromise<Change[] | null> {
    const wanted: StoredItem[] = [];
    for (const { item, previous } of selected) {
      if (item !== null) wanted.push(item);
      if (wantsPrevious && previous !== null) wanted.push(previous);
    }
    return andThen(this.#values.get(wanted), (read) => {
      if (!read.ok) {
        const { wanted: lost } = read.error;
        const change = selected.find(({ item, previous }) => item === lost || previous === lost);
        this.#history.lose(read.error, (change as StoredChange).revision);
        return null;
      }
      let at = 0;
      const take = (stored: StoredItem | null) =>
        stored && withValue(stored, read.value[at++] as Uint8Array);
      return selected.map(({ revision, position, key, item, previous }) => ({
        revision,
        position,
        key,
        item: take(item),
        previous: wantsPrevious ? take(previous) : null,
      }));
    });
  }
}

function selectChanges(
  { block, end: blockEnd }: FoundBlock,
  cursor: Cursor,
  { countMax, bytesMax, isShort, range }: ChangeQuery & { readonly range: KeyRange },
): Omit<ChangeBatch, "changes"> & { readonly selected: StoredChange[] } {
  const selected: StoredChange[] = [];
  const first = block.firstAfter(cursor);
  const end = Math.min(block.length, first + countMax);
  let at = first;
  for (let bytes = 0; at < end; at++) {
    if (!block.isIn(at, range)) continue;
    const change = block.change(at);
    bytes += change.key.length + (change.item?.length ?? 0) + (isShort ? READ_CHANGE_BYTES : 0);
    if (bytes > bytesMax && (isShort || selected.length > 0)) break;
    selected.push(change);
  }
  const { revision, position } = at === block.length && blockEnd !== null
    ? blockEnd
    : at === first
    ? cursor
    : { revision: block.revision(at - 1), position: block.position(at - 1) };
  return { selected, upTo: { revision, position }, ...isShort && at < end && { isFull: true } };
}

/** Selects whole entries. If the first is long or goes on in the next block, returns its revision. */
function selectEntries(
  { block, end }: FoundBlock,
  revision: Revision,
  query: LogEntryChangesQuery,
): Selected | Revision {
  const changes: StoredChange[] = [];
  const first = block.firstAfter({ revision, position: Infinity });
  const unfinished = end === null || end.position === Infinity ? null : end.revision;
  let [at, bytes] = [first, 0];
  while (at < block.length && block.revision(at) <= query.upTo) {
    const entry = block.revision(at);
    const before = { changes, upTo: entry - 1, examined: at - first, bytes };
    const isEnough = at - first >= query.countMax || (bytes >= query.bytesMax && !query.isShort);
    if (at > first && (isEnough || entry === unfinished)) return before;
    if (entry === unfinished) return entry;
    const found: StoredChange[] = [];
    for (; at < block.length && block.revision(at) === entry; at++) {
      if (!block.isIn(at, query.range)) continue;
      const change = block.change(at);
      found.push(change);
      bytes += memoryOf(change, query);
      if (query.isShort && bytes > query.bytesMax) return { ...before, isFull: true };
    }
    const isLong = found.length > 1 && bytes - before.bytes > limits.watchBytesPerTurnMax;
    if (isLong || isTooLong(found.length, 0)) return changes.length > 0 ? before : entry;
    changes.push(...netChanges(found));
  }
  const upTo = at < block.length ? query.upTo : Math.min(query.upTo, end?.revision ?? Infinity);
  return { changes, upTo, examined: at - first, bytes };
}

function memoryOf({ key, item, previous }: StoredChange, query: LogEntryChangesQuery): number {
  const previousBytes = query.wantsPrevious && previous ? key.length + previous.length : 0;
  return READ_CHANGE_BYTES + key.length + (item?.length ?? 0) + previousBytes;
}

/** A key is a view of its block, which would stay in memory with it. */
function withOwnKey(change: StoredChange): StoredChange {
  const key = change.key.slice();
  return { ...change, key, item: change.item && { ...change.item, key }, previous: null };
}

function isTooLong(count: number, bytes: number): boolean {
  return count > limits.revisionChangesMax || bytes > limits.revisionBytesMax;
}

function tooLong(entry: Revision, examined: number): Selected {
  return { changes: [], upTo: entry, examined, bytes: 0, isTooLong: true };
}

/** The net change of each key, as one entry may change a key twice. */
function netChanges(ofEntry: StoredChange[]): StoredChange[] {
  if (ofEntry.length <= 1) return ofEntry;
  const byKey = new Map<string, StoredChange>();
  for (const change of ofEntry) {
    const key = latin1Text(change.key);
    const first = byKey.get(key);
    byKey.set(key, first === undefined ? change : { ...change, previous: first.previous });
  }
  return byKey.values().filter(({ item, previous }) => item !== null || previous !== null)
    .toArray();
}
