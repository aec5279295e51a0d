/**
 * Reads the items of one revision, over as many turns of the event loop as it takes. It holds no
 * items between its calls, so a client that reads slowly needs no memory. Items come without their
 * values, which `load` reads. If the history drops the revision meanwhile, or a value is lost, a
 * method returns null, and `failure` says why.
 */

import { limits, type MaybePromise } from "../../../base/mod.ts";
import {
  type ChangedKey,
  effectOfJob,
  hasLapsed,
  type Job,
  type JobEffect,
  type KeyPast,
  type KeyRange,
  type KeyValue,
  type KvState,
  type Revision,
  type RevisionView,
  type Steps,
  type StoredItem,
} from "../../../state/kv/mod.ts";
import {
  refusal,
  REFUSALS,
  type ServiceError,
  UNREADABLE_HISTORY,
  unreadableValue,
} from "../errors.ts";
import {
  firstRangeAtOrAfter,
  intersection,
  intersectTwoRanges,
  rangeBeyond,
} from "../key_ranges.ts";
import type { Turns } from "../sharing/scheduler.ts";

export type ScanRequest = {
  readonly range: KeyRange;
  /** The keys that the caller may see. Others are skipped. */
  readonly visible: readonly KeyRange[];
  readonly reverse: boolean;
  /** How many items are probably needed. */
  readonly expected: number;
};

/** Returns whether the scan goes on, or a range around the item, beyond which it goes on. */
type Visit = (found: StoredItem) => boolean | KeyRange;

/** The fixed cost of one read from the state, measured in items examined. */
const CALL_WORK = 4;
const PAGE_ITEMS_MIN = 16;
/** Reading this many bytes of values costs as much as examining one item. */
const BYTES_PER_WORK = 4096;
const TOO_SLOW = refusal("timeout", "The history could not be read in time; allow more time.");
const GONE_BEFORE_NAME: ServiceError = {
  ...refusal(
    "forbidden",
    "A value of that moment was gone before the caller's name existed, so only an administrator " +
      "may read it.",
  ),
  permission: "admin",
};

export class RangeReader {
  readonly revision: Revision;
  /** Why a method has returned null. */
  failure: ServiceError = REFUSALS.compacted;
  hasFailed = false;
  /** Values that were gone at this revision are refused; see `Access.readsSince`. */
  readsSince: Revision = 0;
  readonly #state: KvState;
  readonly #view: RevisionView;
  readonly #turns: Turns;
  /** The items examined since the last pause. The readers of one request share this count. */
  #work = { items: 0 };

  constructor(state: KvState, revision: Revision, turns: Turns) {
    this.#state = state;
    this.revision = revision;
    this.#view = state.at(revision);
    this.#turns = turns;
  }

  /** Asks the history to keep this revision for a while, because more of it will be read. */
  hold(): void {
    this.#state.history.allowance.hold(this.revision);
  }

  /** A reader of an earlier revision, for the same request. */
  at(revision: Revision): RangeReader {
    const earlier = new RangeReader(this.#state, revision, this.#turns);
    earlier.#work = this.#work;
    earlier.readsSince = this.readsSince;
    return earlier;
  }

  /** The item under `key`: undefined if there was none, null if the revision is not kept. */
  find(key: Uint8Array): MaybePromise<StoredItem | undefined | null> {
    return this.#run(this.#view.get(key));
  }

  /** The items of sorted `keys` at this revision and now. */
  lookUp(keys: readonly Uint8Array[]): MaybePromise<KeyPast[] | null> {
    return this.#run(this.#view.lookUp(keys));
  }

  /** The keys in sorted `ranges` that have changed up to `until`, in batches. A failure yields null. */
  async *changes(
    ranges: readonly KeyRange[],
    until: Revision,
  ): AsyncGenerator<ChangedKey[] | null, void> {
    const options = { until, countMax: limits.rangeItemsPerTurnMax };
    for (const range of ranges) {
      for (let rest: KeyRange | null = range; rest !== null;) {
        const next: KeyRange = rest;
        const part = await this.#run(this.#view.changes(next, options));
        if (part === null) return yield null;
        rest = part.rest;
        this.#work.items += part.keys.length;
        yield part.keys;
      }
    }
  }

  async hasLapsed(item: StoredItem): Promise<boolean> {
    this.#work.items += PAGE_ITEMS_MIN;
    await this.#pauseIfDue();
    return await hasLapsed(this.#state, item, this.#turns.pause);
  }

  /** What `job` has done to `key` after this revision, or undefined if nothing. */
  async effectOf(
    job: Job,
    key: Uint8Array,
    until: Revision,
  ): Promise<JobEffect | undefined | null> {
    const { pause, isCallerGone } = this.#turns;
    if (isCallerGone?.()) return this.#fail(TOO_SLOW);
    this.#work.items += PAGE_ITEMS_MIN;
    await this.#pauseIfDue();
    const effect = await effectOfJob(this.#state, { key, job, since: this.revision, until, pause });
    return effect === null ? this.#fail() : effect;
  }

  /** Whether the item of any revision was gone at `readsSince`. Null if that cannot be read. */
  async wasGone({ key, revision }: Pick<StoredItem, "key" | "revision">): Promise<boolean | null> {
    const since = Math.min(this.readsSince, this.#state.applied);
    if (revision > since || this.#state.find(key)?.revision === revision) return false;
    const then = await this.at(since).find(key);
    return then === null ? this.#fail() : then?.revision !== revision;
  }

  /** Reads the values of items of this revision. The caller limits their size. */
  load(items: readonly StoredItem[]): MaybePromise<KeyValue[] | null> {
    return this.revision < this.readsSince ? this.#loadUnlessGone(items) : this.#load(items);
  }

  async #loadUnlessGone(items: readonly StoredItem[]): Promise<KeyValue[] | null> {
    for (const item of items) {
      const wasGone = await this.wasGone(item);
      if (wasGone !== false) return wasGone ? this.#fail(GONE_BEFORE_NAME) : null;
    }
    return await this.#load(items);
  }

  #load(items: readonly StoredItem[]): MaybePromise<KeyValue[] | null> {
    const bytes = valueBytesOf(items);
    this.#work.items += bytes / BYTES_PER_WORK;
    const read = this.#state.load(items);
    if (!(read instanceof Promise) && read.ok) return read.value;
    return this.#turns.awaitDisk(Promise.resolve(read), bytes).then(async (first) => {
      let loaded = first;
      // Cleaning has moved a value since its item was found, and deleted the old file.
      if (!loaded.ok && loaded.error.kind === "deleted") {
        const moved: StoredItem[] = [];
        for (const { key, revision } of items) {
          const found = await this.find(key);
          if (found?.revision !== revision) return this.#fail();
          moved.push(found);
        }
        loaded = await this.#state.load(moved);
      }
      if (loaded.ok) return loaded.value;
      // The advice to write the key again would destroy a newer value.
      const isReplaced = this.#state.isReplaced(loaded.error);
      this.failure = isReplaced ? UNREADABLE_HISTORY : unreadableValue(loaded.error);
      this.hasFailed = true;
      return null;
    });
  }

  /**
   * Reads the values of `items` in parts of a bounded size. After a failure, the last is null.
   * `before` gets the bytes of each part, and may delay its read.
   */
  async *loadParts(
    items: readonly StoredItem[],
    before?: (bytes: number, turns: Turns) => Promise<void>,
  ): AsyncGenerator<KeyValue[] | null, void> {
    for (let from = 0, to = 0; from < items.length; from = to) {
      let bytes = 0;
      for (; to < items.length && bytes < limits.turnBytesMax; to++) {
        bytes += (items[to] as StoredItem).length;
      }
      if (from > 0) await this.#pauseIfDue();
      await before?.(bytes, this.#turns);
      const part = await this.load(items.slice(from, to));
      yield part;
      if (part === null) return;
    }
  }

  async count(ranges: readonly KeyRange[]): Promise<number | null> {
    let count = 0;
    for (const range of ranges) {
      const part = await this.#run(this.#view.count(range));
      if (part === null) return null;
      count += part;
    }
    return count;
  }

  /**
   * The items of sorted `ranges`, some at a time. `expected` says how many are probably needed.
   * If the revision is no longer kept, the last result is null.
   */
  async *pages(
    ranges: readonly KeyRange[],
    { reverse = false, expected = Infinity } = {},
  ): AsyncGenerator<StoredItem[] | null, void> {
    let countMax: number = Math.max(PAGE_ITEMS_MIN, expected);
    for (const range of reverse ? ranges.toReversed() : ranges) {
      for (let rest: KeyRange | null = range; rest !== null;) {
        const next: KeyRange = rest;
        const count: number = Math.min(countMax, limits.rangeItemsPerTurnMax);
        const page = await this.#run(this.#view.page(next, reverse, count));
        if (page === null) return yield null;
        rest = page.rest;
        if (rest !== null) this.hold();
        this.#work.items += rest === null ? page.items.length : count;
        countMax = 2 * count;
        if (page.items.length > 0) yield page.items;
      }
    }
  }

  /**
   * Calls `visit` for each item until it returns false. A range that it skips costs one seek.
   * Resolves to false if the revision is no longer kept. The newest revision is read in a single
   * turn and cannot fail, so `visit` must stop after a bounded number of items.
   */
  async scan(scan: ScanRequest, visit: Visit): Promise<boolean> {
    if (this.revision !== this.#state.applied) return await this.#scanEarlier(scan, visit);
    this.#scanNewest(scan, visit);
    return true;
  }

  /** Counts work that the caller has done, in items, so that the next call pauses in time. */
  worked(items: number): void {
    this.#work.items += items;
  }

  /**
   * Scans the present state. It finds the next item first, and then the visible range for it.
   * Visiting each range would be slow, because a policy may divide the keys into thousands of
   * ranges, most of them empty.
   */
  #scanNewest({ range, visible, reverse }: ScanRequest, visit: Visit): void {
    const ordered = reverse ? visible.toReversed() : visible;
    for (let rest = range;;) {
      const [next] = this.#state.range(rest, reverse);
      const part = next && firstRangeAtOrAfter(next.key, ordered, reverse);
      if (part === undefined) return;
      let skipped: ReturnType<Visit>;
      do {
        skipped = true;
        for (const found of this.#state.range(intersectTwoRanges(part, rest), reverse)) {
          if ((skipped = visit(found)) !== true) break;
        }
        if (skipped === false) return;
        rest = rangeBeyond(rest, skipped === true ? part : skipped, reverse);
      } while (skipped !== true);
    }
  }

  async #scanEarlier(scan: ScanRequest, visit: Visit): Promise<boolean> {
    const { reverse } = scan;
    const parts = intersection(scan.range, scan.visible);
    let { range: rest, expected } = scan;
    for (const part of reverse ? parts.toReversed() : parts) {
      for (let isRead = false; !isRead;) {
        isRead = true;
        const ranges = [intersectTwoRanges(part, rest)];
        for await (const page of this.pages(ranges, { reverse, expected })) {
          if (page === null) return false;
          const skipped = visitEach(page, visit);
          if (skipped === false) return true;
          if (skipped === true) continue;
          rest = rangeBeyond(rest, skipped, reverse);
          // More ranges will probably be skipped, and most of a long page would be read in vain.
          expected = 1;
          isRead = false;
          break;
        }
      }
    }
    return true;
  }

  #run<T>(steps: Steps<T | null>): MaybePromise<T | null> {
    const goOn = () => this.#run(steps);
    while (true) {
      const pause = this.#pauseIfDue();
      if (pause !== null) return pause.then(goOn);
      const { done, value } = steps.next();
      if (done) {
        this.#work.items += CALL_WORK;
        return value === null ? this.#fail() : value;
      }
      if (this.#turns.isCallerGone?.()) return this.#fail(TOO_SLOW);
      if (value instanceof Promise) return this.#turns.awaitDisk(value, 0).then(goOn);
      this.#work.items += value * limits.rangeItemsPerTurnMax / limits.rangeChangesPerTurnMax;
    }
  }

  #fail(failure = UNREADABLE_HISTORY): null {
    if (this.revision >= this.#state.history.floor) this.failure = failure;
    this.hasFailed = true;
    return null;
  }

  #pauseIfDue(): Promise<void> | null {
    if (this.#work.items < limits.rangeItemsPerTurnMax) return null;
    this.#work.items = 0;
    return this.#turns.pause();
  }
}

export function valueBytesOf(items: readonly StoredItem[]): number {
  return items.reduce((sum, { length }) => sum + length, 0);
}

/** Visits the items until `visit` returns anything but true, and returns that. */
function visitEach(items: readonly StoredItem[], visit: Visit): ReturnType<Visit> {
  for (const found of items) {
    const next = visit(found);
    if (next !== true) return next;
  }
  return true;
}
