/**
 * The pages of the index, which form immutable B-trees. A leaf has the encoding of a block of the
 * history, but is sorted by key. A branch lists the summaries of its children:
 *
 * ```
 * summary  place, flags u8 (1 leaf, 2 some item was replaced), first key, last key,
 *          oldest replaced revision u64, created keys u64, deleted keys u64
 * ```
 *
 * No checkpoint names the files of these pages, so each start deletes them, in every release.
 */

import {
  andThen,
  ByteReader,
  ByteWriter,
  limits,
  type MaybePromise,
} from "../../../../base/mod.ts";
import { type Place, placeName, type Unreadable, type ValueFile } from "../../../values/mod.ts";
import { readPlace, writePlace } from "../../items/item_codec.ts";
import type { StateFiles } from "../../items/state_files.ts";
import { ChangeBlock, type NetEffect, type Totals } from "../change_block.ts";

/** What a query knows about a page, and all pages below it, without reading them. */
export type PageSummary = Totals & {
  readonly place: Place;
  readonly isLeaf: boolean;
  readonly first: Uint8Array;
  readonly last: Uint8Array;
};

/** How many bytes of pages are in each file. */
export type UsedFiles = Map<ValueFile, number>;

export type Page = ChangeBlock | readonly PageSummary[];

const [IS_LEAF, HAS_REPLACED] = [1, 2];
const PAGES_PER_BLOCK = 8;
/** Even with the longest keys, a branch has this many children. */
const CHILDREN_MIN = 4;
const SUMMARY_BYTES = 49;
/** A decoded summary takes this much memory. */
const DECODED_SUMMARY_BYTES = 400;

/** Stores and caches pages. Each level has its own files, because its trees expire together. */
export class PageStore {
  sizeBytes = 0;
  cachedBytes = 0;
  readonly #files: StateFiles;
  readonly #open: (ValueFile | undefined)[] = [];
  readonly #used: UsedFiles = new Map();
  /** From the least to the most recently used. */
  readonly #cached = new Map<string, { readonly page: Page; readonly bytes: number }>();

  constructor(files: StateFiles) {
    this.#files = files;
  }

  uses(file: number): boolean {
    return this.#used.keys().some(({ number }) => number === file);
  }

  /** Stores a page, and adds its file to `used`, which must later be passed to `release`. */
  append(bytes: Uint8Array, level: number, used: UsedFiles): Place {
    let file = this.#open[level];
    if (file?.isSealed !== false) file = this.#open[level] = this.#files.store.create();
    for (const one of [used, this.#used]) one.set(file, (one.get(file) ?? 0) + bytes.length);
    this.sizeBytes += bytes.length;
    return this.#files.appendTo(file, bytes);
  }

  release(used: UsedFiles): void {
    for (const [file, bytes] of used) {
      this.sizeBytes -= bytes;
      const left = (this.#used.get(file) as number) - bytes;
      this.#used.set(file, left);
      if (left > 0) continue;
      this.#used.delete(file);
      file.seal();
      file.release();
    }
    used.clear();
    if (this.#used.size > 0) return;
    this.#cached.clear();
    this.cachedBytes = 0;
  }

  /** A merge reads each page once, and passes `isOnce` so as not to empty the cache. */
  read({ place, isLeaf }: PageSummary, isOnce = false): MaybePromise<Page | Unreadable["kind"]> {
    const [{ store }, name] = [this.#files, placeName(place)];
    const known = this.#cached.get(name);
    if (known !== undefined) {
      this.#cached.delete(name);
      this.#cached.set(name, known);
      return known.page;
    }
    const atHand = store.readNow(place, "bulk");
    return andThen(atHand ? [atHand] : store.readEach([place], "index"), ([bytes]) => {
      if (!(bytes instanceof Uint8Array)) return (bytes as Unreadable).kind;
      const page = isLeaf ? new ChangeBlock(bytes) : decodeBranch(bytes);
      const decodedBytes = isLeaf ? 0 : DECODED_SUMMARY_BYTES * page.length;
      if (!isOnce) this.#remember(name, page, bytes.length + decodedBytes);
      return page;
    });
  }

  #remember(name: string, page: Page, bytes: number): void {
    if (this.#cached.has(name)) return;
    this.#cached.set(name, { page, bytes });
    this.cachedBytes += bytes;
    for (const [oldest, { bytes }] of this.#cached) {
      if (this.cachedBytes <= limits.historyMemoryBytes) break;
      this.#cached.delete(oldest);
      this.cachedBytes -= bytes;
    }
  }
}

/** Builds a tree from net changes, which must come in the order of their keys. */
export class TreeWriter {
  readonly #append: (page: Uint8Array) => Place;
  readonly #pageBytes = Math.ceil(limits.historyBlockBytes / PAGES_PER_BLOCK);
  #leaf = this.#newLeaf();
  /** For each height, the pages that have no parent yet. */
  readonly #orphans: PageSummary[][] = [];

  constructor(append: (page: Uint8Array) => Place) {
    this.#append = append;
  }

  /** Adds the key whose first change is number `at` of `block`. */
  add(block: ChangeBlock, at: number, effect: NetEffect): void {
    if (this.#leaf.sizeBytes >= this.#pageBytes) this.#endLeaf();
    this.#leaf.pushNet(block, at, effect);
  }

  /** Returns the root. At least one key must have been added. */
  finish(): PageSummary {
    this.#endLeaf();
    for (let height = 0;; height++) {
      const pages = this.#orphans[height] as PageSummary[];
      if (height === this.#orphans.length - 1 && pages.length === 1) return pages[0] as PageSummary;
      if (pages.length > 0) this.#endBranch(height);
    }
  }

  #newLeaf(): ChangeBlock {
    return new ChangeBlock(Math.ceil(this.#pageBytes * 17 / 16));
  }

  #endLeaf(): void {
    const leaf = this.#leaf;
    this.#leaf = this.#newLeaf();
    const [first, last] = [leaf.key(0).slice(), leaf.key(leaf.length - 1).slice()];
    this.#adopt(0, { ...leaf.totals, place: this.#append(leaf.bytes), isLeaf: true, first, last });
  }

  #endBranch(height: number): void {
    const children = (this.#orphans[height] as PageSummary[]).splice(0);
    this.#adopt(height + 1, {
      place: this.#append(encodeBranch(children)),
      isLeaf: false,
      first: (children[0] as PageSummary).first,
      last: (children.at(-1) as PageSummary).last,
      oldestReplaced: Math.min(...children.map(({ oldestReplaced }) => oldestReplaced)),
      created: children.reduce((sum, { created }) => sum + created, 0),
      deleted: children.reduce((sum, { deleted }) => sum + deleted, 0),
    });
  }

  #adopt(height: number, page: PageSummary): void {
    const count = (this.#orphans[height] ??= []).push(page);
    const bytes = count * (SUMMARY_BYTES + page.first.length + page.last.length);
    if (count >= CHILDREN_MIN && bytes >= this.#pageBytes) this.#endBranch(height);
  }
}

function encodeBranch(children: readonly PageSummary[]): Uint8Array {
  const writer = new ByteWriter();
  for (const { place, isLeaf, first, last, oldestReplaced, created, deleted } of children) {
    const hasReplaced = oldestReplaced < Infinity;
    writePlace(writer, place);
    writer.u8((isLeaf ? IS_LEAF : 0) | (hasReplaced ? HAS_REPLACED : 0)).bytes(first).bytes(last)
      .u64(hasReplaced ? oldestReplaced : 0).u64(created).u64(deleted);
  }
  return writer.view();
}

function decodeBranch(bytes: Uint8Array): PageSummary[] {
  const children: PageSummary[] = [];
  for (const reader = new ByteReader(bytes); reader.offset < bytes.length;) {
    const [place, flags] = [readPlace(reader), reader.u8()];
    const [first, last, revision] = [reader.bytes(), reader.bytes(), reader.u64()];
    children.push({
      place,
      isLeaf: (flags & IS_LEAF) !== 0,
      first,
      last,
      oldestReplaced: flags & HAS_REPLACED ? revision : Infinity,
      created: reader.u64(),
      deleted: reader.u64(),
    });
  }
  return children;
}
