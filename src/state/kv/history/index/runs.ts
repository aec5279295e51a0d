/**
 * The index of the history. A **run** covers consecutive blocks, and has one net change for each of
 * their keys: the item that the key had before them, and whether it has one after them. A run of
 * level 0 covers 16 blocks, one of level 1 covers 16 such runs, and so on. So any stretch of the
 * history consists of a few dozen runs and blocks, however long it is.
 *
 * Runs are built in the background, and again after each start. Queries read the blocks that no run
 * covers yet, so their results never depend on the index.
 */

import {
  compareBytes,
  limits,
  type MaybePromise,
  partitionPoint,
  successor,
} from "../../../../base/mod.ts";
import type { StateFiles } from "../../items/state_files.ts";
import type { Revision } from "../../types.ts";
import { ChangeBlock, type Cursor, endOf, isAfter } from "../change_block.ts";
import { awaited, type Steps } from "../steps.ts";
import { type Page, PageStore, type PageSummary, TreeWriter, type UsedFiles } from "./pages.ts";
import { ChangeSorter } from "./sorter.ts";

/** It has the changes after `after`, up to and including `end`. */
export type Run = {
  readonly after: Cursor;
  readonly end: Cursor;
  readonly level: number;
  readonly children: readonly Run[];
  readonly root: PageSummary;
  readonly files: UsedFiles;
};

type Indexed = {
  readonly floor: Revision;
  readonly mayIndexGrow: boolean;
  readonly blocks: readonly Cursor[];
  blockWith(cursor: Cursor): MaybePromise<{ readonly block: ChangeBlock } | null>;
};

type Plan = Omit<Run, "root" | "files"> & { readonly blocks: readonly Cursor[] };

/** One run in a merge: the rest of its leaf, which ends with the key `last`, and its unread pages. */
type Input = {
  leaf: ChangeBlock;
  at: number;
  last: Uint8Array | null;
  readonly unread: PageSummary[];
};

export class HistoryIndex {
  /** The runs without a parent, oldest first. The array is replaced, never changed. */
  roots: readonly Run[] = [];
  readonly #history: Indexed;
  readonly #pages: PageStore;
  /** The files of the run that is being built. `clear` replaces the map, which ends that build. */
  #building: UsedFiles = new Map();

  constructor(history: Indexed, files: StateFiles) {
    this.#history = history;
    this.#pages = new PageStore(files);
  }

  get sizeBytes(): number {
    return this.#pages.sizeBytes;
  }

  get memoryBytes(): number {
    return this.#pages.cachedBytes;
  }

  get isBehind(): boolean {
    return this.#plan() !== undefined;
  }

  uses(file: number): boolean {
    return this.#pages.uses(file);
  }

  /** Reads a page. Null means that its run is gone, so the query must begin again. */
  *read(summary: PageSummary, isOnce = false): Steps<Page | null> {
    const page = yield* awaited(this.#pages.read(summary, isOnce));
    if (typeof page !== "string") return page;
    if (page !== "deleted") this.clear();
    return null;
  }

  /** Builds one run, and returns false if it could not. Calls must not overlap. */
  *extend(): Steps<boolean> {
    const plan = this.#plan();
    if (plan === undefined) return false;
    const { after, end, level, children } = plan;
    const files = this.#building = new Map();
    const writer = new TreeWriter((page) => this.#pages.append(page, level, files));
    const steps = level === 0 ? this.#sort(plan, writer) : this.#merge(children, writer);
    try {
      let step = steps.next();
      for (; !step.done; step = steps.next()) {
        yield step.value;
        if (files !== this.#building || this.#isDropped(plan)) return false;
      }
      if (!step.value) return false;
      const run = { after, end, level, children, root: writer.finish(), files };
      this.#building = new Map();
      this.roots = [...this.roots.filter((one) => !children.includes(one)), run]
        .sort((a, b) => isAfter(a.end, b.end) ? 1 : -1);
      return true;
    } finally {
      this.#pages.release(this.#building);
    }
  }

  /** Replaces each run that begins before the floor of the history by its children. */
  trim(): void {
    while (this.roots[0] !== undefined && this.#isDropped(this.roots[0])) this.#splitOldest();
  }

  clear(): void {
    while (this.roots.length > 0) this.#splitOldest();
    this.#pages.release(this.#building);
    this.#building = new Map();
  }

  #isDropped({ after }: Pick<Run, "after">): boolean {
    return isAfter(endOf(this.#history.floor), after);
  }

  #splitOldest(): void {
    const [{ files, children }, ...others] = this.roots as [Run];
    this.#pages.release(files);
    this.roots = [...children, ...others];
  }

  /** The next run to build. Fetched history grows backwards, so runs are added at both ends. */
  #plan(): Plan | undefined {
    const [{ roots }, { blocks, floor }] = [this, this.#history];
    if (!this.#history.mayIndexGrow) return undefined;
    const count = limits.historyIndexFanout;
    for (let from = 0, to = 1; to <= roots.length; to++) {
      const { level, end } = roots[to - 1] as Run;
      if (level !== roots[from]?.level) from = to - 1;
      if (to - from < count) continue;
      const [{ after }, children] = [roots[from] as Run, roots.slice(from, to)];
      return { after, end, level: level + 1, children, blocks: [] };
    }
    const countUpTo = (cursor: Cursor) =>
      partitionPoint(0, blocks.length, (at) => !isAfter(blocks[at] as Cursor, cursor));
    const [oldest, newest] = [roots[0], roots.at(-1)];
    // The first run has the newest blocks, because the oldest ones are about to expire.
    const starts = oldest && newest
      ? [countUpTo(newest.end), countUpTo(oldest.after) - count]
      : [blocks.length - count];
    const start = starts.find((at) => at >= 0 && at + count <= blocks.length);
    if (start === undefined) return undefined;
    const [after, own] = [blocks[start - 1] ?? endOf(floor), blocks.slice(start, start + count)];
    return { after, end: own.at(-1) as Cursor, level: 0, children: [], blocks: own };
  }

  *#sort({ after, blocks }: Plan, writer: TreeWriter): Steps<boolean> {
    const sorter = new ChangeSorter();
    for (const end of blocks) {
      const { block } = (yield* awaited(this.#history.blockWith(end))) ?? {};
      if (block === undefined) return false;
      sorter.add(block, block.firstAfter(after), block.length);
      yield block.length;
    }
    if (sorter.isEmpty) return false;
    yield* sorter.drainTo(writer);
    return true;
  }

  *#merge(runs: readonly Run[], writer: TreeWriter): Steps<boolean> {
    const [leaf, sorter] = [new ChangeBlock(), new ChangeSorter()];
    const inputs = runs.map(({ root }): Input => ({ leaf, at: 0, last: null, unread: [root] }));
    while (true) {
      // All changes up to the lowest of the last keys are in the present leaves.
      let lowest: Uint8Array | null = null;
      for (const one of inputs) {
        if (one.at === one.leaf.length && !(yield* this.#nextLeaf(one))) return false;
        if (one.last && (lowest === null || compareBytes(one.last, lowest) < 0)) lowest = one.last;
      }
      if (lowest === null) return true;
      const end = successor(lowest);
      for (const one of inputs) sorter.add(one.leaf, one.at, one.at = one.leaf.firstFrom(end));
      yield* sorter.drainTo(writer);
    }
  }

  /** Moves `input` to its next leaf, or to its end. False if a page cannot be read. */
  *#nextLeaf(input: Input): Steps<boolean> {
    input.last = null;
    while (input.last === null && input.unread.length > 0) {
      const page = yield* this.read(input.unread.pop() as PageSummary, true);
      if (page === null) return false;
      if (page instanceof ChangeBlock) {
        [input.leaf, input.at, input.last] = [page, 0, page.key(page.length - 1)];
      } else input.unread.push(...page.toReversed());
    }
    return true;
  }
}
