/**
 * The items as of an earlier revision: the present items, with the changes since then undone.
 *
 * A view goes through the history after its revision, and notes the first change of each key in the
 * range that is read. So writes keep no index for the past. If too many keys have changed, the view
 * covers only a part of the range, and goes through the history again for the next part.
 *
 * Every call does a bounded amount of work, and says which keys are left for the next one.
 */

import { compareBytes, EMPTY, latin1Bytes, latin1Text, limits, successor } from "../../base/mod.ts";
import type { Items } from "../items/items.ts";
import { newTree, type Tree } from "../items/tree.ts";
import type { KeyRange, Revision, StoredItem } from "../types.ts";
import type { Cursor } from "./change_block.ts";
import type { FoundBlock, History } from "./history.ts";

type PresentItems = {
  readonly items: Pick<Items, "range" | "count">;
  find(key: Uint8Array): StoredItem | undefined;
};

/** A key that has changed: its item at the view's revision, and whether it has one now. */
type Changed = { readonly before: StoredItem | null; existsNow: boolean };

/** A partial result. `rest` is the range that is left to examine, or null if nothing is left. */
type Part<T> = T & { readonly rest: KeyRange | null };

/**
 * `ready`: the view can be read until the next entry is applied. `behind`: ask again in a later
 * turn of the event loop. `forgotten`: the history no longer reaches back that far, or cannot be
 * read. After a promise, which waits for the disk, ask again.
 */
export type Readiness = "ready" | "behind" | "forgotten" | Promise<void>;

/** The memory for a changed key, besides the key itself. */
const CHANGED_BYTES = 240;
/** A view may use this much memory without counting towards `limits.changedKeysBytesMax`. */
const UNCOUNTED_BYTES = 64 * 1024;
/** Nobody closes a view, so its memory is freed when it was not read for this long. */
const UNUSED_MS = 10_000;
const PARKED_MAX = 16;

/** Keeps the memory of all views of one state within a limit. */
export class RevisionViews {
  readonly #data: PresentItems;
  readonly #history: History;
  /** The views whose memory counts, and when each was last seen to be in use. */
  readonly #large = new Map<RevisionView, number | null>();
  /** The views whose readers may ask for another page, oldest first. */
  readonly #parked: RevisionView[] = [];
  #sizeBytes = 0;

  constructor(data: PresentItems, history: History) {
    this.#data = data;
    this.#history = history;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  at(revision: Revision): RevisionView {
    const onUsed = (view: RevisionView) => this.#used(view);
    return new RevisionView(revision, { data: this.#data, history: this.#history, onUsed });
  }

  /** Keeps a view that nobody uses any more, or each page would go through the history again. */
  park(view: RevisionView): void {
    if (this.#parked.push(view) > PARKED_MAX) this.#parked.shift();
  }

  /** Takes out a parked view of `revision` that has noted the changes at the start of `range`. */
  resume(revision: Revision, range: KeyRange): RevisionView | undefined {
    const at = this.#parked.findIndex((one) => one.revision === revision && one.continues(range));
    return at === -1 ? undefined : this.#parked.splice(at, 1)[0];
  }

  tidy(nowMs: number): void {
    for (const [view, usedMs] of this.#large) {
      if (usedMs === null) this.#large.set(view, nowMs);
      else if (Math.abs(nowMs - usedMs) > UNUSED_MS && this.#large.delete(view)) view.clear();
    }
    this.#measure();
  }

  #used(view: RevisionView): void {
    if (view.sizeBytes <= Math.min(UNCOUNTED_BYTES, limits.changedKeysBytesMax)) return;
    this.#large.set(view, null);
    for (this.#measure(); this.#sizeBytes > limits.changedKeysBytesMax; this.#measure()) {
      const largest = this.#large.keys().reduce((a, b) => a.sizeBytes >= b.sizeBytes ? a : b);
      if (!largest.narrow() || largest.sizeBytes <= UNCOUNTED_BYTES) this.#large.delete(largest);
    }
  }

  #measure(): void {
    this.#sizeBytes = this.#large.keys().reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  }
}

type Sources = {
  readonly data: PresentItems;
  readonly history: History;
  readonly onUsed: (view: RevisionView) => void;
};

/** Call `prepare` with the same keys before each of `get`, `count` and `page`. */
export class RevisionView {
  readonly revision: Revision;
  /** The memory for the keys that have changed. */
  sizeBytes = 0;
  readonly #sources: Sources;
  /** The keys whose changes up to `#cursor` are in `#changed`. Null if there are none yet. */
  #covered: KeyRange | null = null;
  #changed: Tree<Changed> | undefined;
  #cursor: Cursor;
  #isReverse = false;
  #isLost = false;

  constructor(revision: Revision, sources: Sources) {
    this.revision = revision;
    this.#sources = sources;
    this.#cursor = { revision, position: Infinity };
  }

  /** Gets ready to read one key, or the beginning of a range in the given direction. */
  prepare(keys: Uint8Array | KeyRange, reverse = false): Readiness {
    const { history, data, onUsed } = this.#sources;
    if (this.#isLost || this.revision < history.floor) return "forgotten";
    if (!history.hasAnyAfter({ revision: this.revision, position: Infinity })) return "ready";
    const isOne = keys instanceof Uint8Array;
    if (isOne && (data.find(keys)?.revision ?? Infinity) <= this.revision) return "ready";
    const range = isOne ? { start: keys, end: successor(keys) } : keys;
    if (isEmpty(range)) return "ready";
    this.#isReverse = reverse;
    onUsed(this);
    for (let examined = 0; examined < limits.rangeChangesPerTurnMax;) {
      if (!this.#covers(range)) this.#cover(range);
      if (isOne && this.#changed?.has(latin1Text(keys))) return "ready";
      if (!history.hasAnyAfter(this.#cursor)) return "ready";
      const cursor = this.#cursor;
      const found = history.blockAfter(cursor);
      if (found instanceof Promise) {
        return found.then((later) => void (this.#cursor === cursor && this.#undo(later)));
      }
      examined += 1 + this.#undo(found);
      if (this.#isLost) return "forgotten";
    }
    return "behind";
  }

  get(key: Uint8Array): StoredItem | undefined {
    const stored = this.#sources.data.find(key);
    if (stored !== undefined && stored.revision <= this.revision) return stored;
    const before = this.#changed?.get(latin1Text(key))?.before;
    return before ? { ...before, key } : undefined;
  }

  /** Whether `key` was written or deleted after the view's revision. */
  hasChanged(key: Uint8Array): boolean {
    const stored = this.#sources.data.find(key);
    return stored ? stored.revision > this.revision : this.#changed?.has(latin1Text(key)) ?? false;
  }

  /** The first keys of `range` that have changed since, with the items that they had. */
  changes(
    range: KeyRange,
    countMax: number,
  ): Part<{ readonly keys: { readonly key: Uint8Array; readonly before: StoredItem | null }[] }> {
    const { changed, rest } = this.#changedIn(range, false, countMax);
    const keys = changed.map(([text, { before }]) => {
      const key = latin1Bytes(text);
      return { key, before: before && { ...before, key } };
    });
    return { keys, rest };
  }

  /** Whether reading `range` can use what the view has noted. */
  continues(range: KeyRange): boolean {
    return !this.#isLost && this.#covers(range);
  }

  /** Counts the items in a bounded first part of `range`, and returns the rest of the range. */
  count(range: KeyRange): Part<{ readonly count: number }> {
    const { changed, part, rest } = this.#changedIn(range, false, limits.rangeChangesPerTurnMax);
    let count = this.#sources.data.items.count(part);
    for (const [, { before, existsNow }] of changed) {
      count += Number(before !== null) - Number(existsNow);
    }
    return { count, rest };
  }

  /** The first items of `range`, or the last ones. About `countMax` keys are examined. */
  page(
    range: KeyRange,
    reverse: boolean,
    countMax: number,
  ): Part<{ readonly items: StoredItem[] }> {
    let { changed, part, rest } = this.#changedIn(range, reverse, countMax);
    const items: StoredItem[] = [];
    let examined = 0;
    for (const stored of this.#sources.data.items.range(part, reverse)) {
      if (examined++ === countMax) {
        [part, rest] = cutBefore(range, stored.key, reverse);
        break;
      }
      if (stored.revision <= this.revision) items.push(stored);
    }
    const { length: unchanged } = items;
    for (const [text, { before }] of changed) {
      const key = latin1Bytes(text);
      if (before !== null && contains(part, key)) items.push({ ...before, key });
    }
    const sign = reverse ? -1 : 1;
    if (items.length > unchanged) items.sort((a, b) => sign * compareBytes(a.key, b.key));
    return { items, rest };
  }

  /** Forgets the half of the changed keys that is read last. False if there is only one. */
  narrow(): boolean {
    const [changed, reverse] = [this.#changed, this.#isReverse];
    if (changed === undefined || changed.size < 2) return false;
    const entries = reverse ? changed.entriesReversed() : changed.entries();
    const kept = this.#changed = newTree();
    this.sizeBytes = 0;
    for (const [text, one] of entries) {
      if (2 * kept.size >= changed.size) {
        [this.#covered] = cutBefore(this.#covered as KeyRange, latin1Bytes(text), reverse);
        break;
      }
      kept.set(text, one);
      this.sizeBytes += CHANGED_BYTES + text.length;
    }
    return true;
  }

  /** Frees the memory. The next read goes through the history again. */
  clear(): void {
    [this.#covered, this.#changed, this.sizeBytes] = [null, undefined, 0];
    this.#cursor = { revision: this.revision, position: Infinity };
  }

  #covers({ start, end }: KeyRange): boolean {
    const covered = this.#covered;
    if (covered === null) return false;
    if (!this.#isReverse) return contains(covered, start);
    if (end === null) return covered.end === null;
    return compareBytes(covered.start, end) < 0 &&
      (covered.end === null || compareBytes(end, covered.end) <= 0);
  }

  /** Begins anew. A view that has left one range will probably be asked for those after it too. */
  #cover(range: KeyRange): void {
    const onward = this.#isReverse ? { ...range, start: EMPTY } : { ...range, end: null };
    const covered = this.#covered === null ? range : onward;
    this.clear();
    this.#covered = covered;
  }

  /** Notes the changes in a block, and returns how many it has examined. */
  #undo(found: FoundBlock | null): number {
    if (found === null) this.#isLost = true;
    if (found === null || this.#covered === null) return 0;
    const { block, end } = found;
    const first = block.firstAfter(this.#cursor);
    for (let at = first; at < block.length; at++) {
      if (!block.isIn(at, this.#covered)) continue;
      const { key, item, previous } = block.change(at);
      const [text, existsNow] = [latin1Text(key), item !== null];
      const known = (this.#changed ??= newTree()).get(text);
      if (known !== undefined) known.existsNow = existsNow;
      else {
        // The key is a part of the block, which must not stay in memory.
        this.#changed.set(text, { before: previous && { ...previous, key: EMPTY }, existsNow });
        this.sizeBytes += CHANGED_BYTES + text.length;
      }
    }
    const last = block.length - 1;
    this.#cursor = end ?? { revision: block.revision(last), position: Infinity };
    this.#sources.onUsed(this);
    return block.length - first;
  }

  /** The first changed keys in `range`, and the part of it in which there are no others. */
  #changedIn(
    range: KeyRange,
    reverse: boolean,
    countMax: number,
  ): Part<{ readonly changed: [string, Changed][]; readonly part: KeyRange }> {
    const changed: [string, Changed][] = [];
    const covered = this.#covered;
    if (covered === null || isEmpty(range)) return { changed, part: range, rest: null };
    const bound = reverse ? covered.start : covered.end;
    const isWhole = bound === null || !contains(range, bound) ||
      (reverse && compareBytes(bound, range.start) === 0);
    const [part, rest] = isWhole ? [range, null] : cutAt(range, bound, reverse);
    const [low, high] = [latin1Text(part.start), part.end ? latin1Text(part.end) : undefined];
    const tree = this.#changed ?? newTree<Changed>();
    const entries = reverse ? tree.entriesReversed(high, undefined, true) : tree.entries(low);
    for (const [text, one] of entries) {
      if (reverse ? text < low : high !== undefined && text >= high) break;
      if (changed.length === countMax) {
        const [part, rest] = cutBefore(range, latin1Bytes(text), reverse);
        return { changed, part, rest };
      }
      changed.push([text, one]);
    }
    return { changed, part, rest };
  }
}

function isEmpty({ start, end }: KeyRange): boolean {
  return end !== null && compareBytes(start, end) >= 0;
}

function contains({ start, end }: KeyRange, key: Uint8Array): boolean {
  return compareBytes(start, key) <= 0 && (end === null || compareBytes(key, end) < 0);
}

type Cut = [part: KeyRange, rest: KeyRange | null];

/** Splits `range` into the part before `key` in the direction of reading, and the rest. */
function cutBefore(range: KeyRange, key: Uint8Array, reverse: boolean): Cut {
  return cutAt(range, reverse ? successor(key) : key, reverse);
}

function cutAt(range: KeyRange, middle: Uint8Array, reverse: boolean): Cut {
  const [low, high] = [{ start: range.start, end: middle }, { start: middle, end: range.end }];
  return reverse ? [high, low] : [low, high];
}
