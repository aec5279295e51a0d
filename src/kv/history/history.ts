/**
 * The changes of items, for watches and for reads of earlier revisions. They are stored in blocks
 * in the value files. Only the list of blocks and the latest ones are in memory.
 *
 * The history is not replicated, because nodes would have to agree on its size, and transfers would
 * contain it. A node that has received a snapshot has the changes since then. So applying an entry
 * must never read the history.
 *
 * Invariant S9: no change after `floor` is missing. The oldest changes are removed first.
 */

import { andThen, limits, type MaybePromise, partitionPoint } from "../../base/mod.ts";
import type { Place, Unreadable } from "../../values/mod.ts";
import type { StateFiles } from "../items/state_files.ts";
import type { Revision } from "../types.ts";
import { ChangeBlock, type Cursor, isAfter, type StoredChange } from "./change_block.ts";

/** A stored block. As a cursor it is the end of the block, which may be within a log entry. */
export type StoredBlock = Place & Cursor & {
  /** The time of its last change, or of a later correction of the cluster's time. */
  timeMs: number;
  /** The size of its changes, with the values that they wrote. */
  readonly changeBytes: number;
};

export type FrozenHistory = {
  readonly floor: Revision;
  readonly floorTimeMs: number;
  readonly blocks: readonly StoredBlock[];
};

/** A block, and the position after it. The newest block has no end, because it grows. */
export type FoundBlock = { readonly block: ChangeBlock; readonly end: Cursor | null };

/** The history is dropped in whole blocks, so a block has at most this share of each limit. */
const BLOCK_SHARE = 1 / 16;
const BLOCK_CHANGE_BYTES_MAX = 16 * 1024 * 1024;
/** The watches of a node have this long to read a change, however much disk space it holds. */
const READ_MS = 10_000;
/** Even on a full disk, watches that keep up can read this many of the latest changes for so long. */
const LATEST = { bytes: 1024 * 1024, ms: 2_000 };

export class History {
  /** The limits. They apply to the size of the changes, and to that of the files they hold. */
  bytesMax: number = limits.historyBytes;
  ageMsMax: number = limits.historyMs;
  readonly #files: StateFiles;
  readonly #blocks: StoredBlock[];
  /** The stored blocks that are in memory, from the least to the most recently used. */
  readonly #cached = new Map<StoredBlock, ChangeBlock>();
  #cachedBytes = 0;
  #open = new ChangeBlock();
  /** The size of the changes in the open block, and the time of its first one. */
  #openBytes = 0;
  #openedMs = 0;
  #last: { revision: Revision; position: number; timeMs: number };
  #floor: Revision;
  #floorTimeMs: number;
  #sizeBytes: number;
  /** No stored block has a later time. */
  #latestMs: number;

  constructor(files: StateFiles, { floor, floorTimeMs, blocks }: FrozenHistory) {
    this.#files = files;
    this.#floor = floor;
    this.#floorTimeMs = floorTimeMs;
    this.#blocks = [...blocks];
    const { revision = floor, timeMs = floorTimeMs } = blocks.at(-1) ?? {};
    this.#last = { revision, position: Infinity, timeMs };
    this.#sizeBytes = blocks.reduce((sum, { changeBytes }) => sum + changeBytes, 0);
    this.#latestMs = blocks.reduce((latest, { timeMs }) => Math.max(latest, timeMs), floorTimeMs);
  }

  /** The oldest revision that can be read. The changes after it are in the history. */
  get floor(): Revision {
    return this.#floor;
  }

  /** The cluster time from which the history has all changes. */
  get floorTimeMs(): number {
    return this.#floorTimeMs;
  }

  /** The size of the changes, with the values that they wrote. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  get memoryBytes(): number {
    return this.#cachedBytes + this.#open.sizeBytes;
  }

  /** The stored blocks, oldest first. */
  get blocks(): readonly StoredBlock[] {
    return this.#blocks;
  }

  /** The changes after the last of `blocks`. */
  get openBlock(): ChangeBlock {
    return this.#open;
  }

  hasAllAfter({ revision, position }: Cursor): boolean {
    return revision > this.#floor || (revision === this.#floor && position === Infinity);
  }

  hasAnyAfter(cursor: Cursor): boolean {
    return isAfter(this.#last, cursor);
  }

  // --- Writing -----------------------------------------------------------------------------------

  add(change: StoredChange): void {
    const { revision, position, timeMs, item, previous } = change;
    // A block ends between two log entries, unless one entry has very many changes.
    if (position === 0) {
      if (this.#isOpenFull || this.#isOpenOld(timeMs)) this.#seal();
    } else if (this.#open.sizeBytes >= 2 * limits.historyBlockBytes) this.#seal(position - 1);
    if (this.#open.length === 0) this.#openedMs = timeMs;
    const bytes = this.#open.push(change) + (item?.length ?? 0);
    this.#openBytes += bytes;
    this.#sizeBytes += bytes;
    if (item !== null) this.#files.needUntil(item, revision);
    if (previous !== null) this.#files.needUntil(previous, revision);
    const last = this.#last;
    [last.revision, last.position, last.timeMs] = [revision, position, timeMs];
    if (this.#sizeBytes <= this.bytesMax) return;
    this.#dropWhile((oldest) => this.#sizeBytes > this.bytesMax && oldest.revision < revision);
  }

  /** Drops what exceeds the limits, and releases the files that only it needed. */
  tidy(nowMs: number, ageMsOf = (timeMs: number): number => nowMs - timeMs): void {
    const files = this.#files;
    if (Math.max(this.#latestMs, this.#openedMs) > nowMs + READ_MS) this.#turnBack(nowMs);
    const isOpenOld = this.#isOpenOld(nowMs);
    const isRead = ({ timeMs }: { timeMs: number }) => nowMs - timeMs >= READ_MS;
    // A file may be kept for one of its values, so the files can be far larger than the changes.
    const holdsTooMuch = () => files.historyBytes > this.bytesMax + files.fileBytes;
    const isTooLarge = () => this.#sizeBytes > this.bytesMax || holdsTooMuch();
    if (isOpenOld || (isRead({ timeMs: this.#openedMs }) && isTooLarge())) this.#seal();
    this.#dropWhile((oldest) =>
      ageMsOf(oldest.timeMs) > this.ageMsMax ||
      (this.#sizeBytes > this.bytesMax && (oldest.revision < this.#last.revision || isRead(oldest)))
    );
    files.tidy(this.#floor);
    for (let [oldest] = this.#blocks; oldest && isRead(oldest); [oldest] = this.#blocks) {
      if (!holdsTooMuch()) return;
      this.dropUntil(oldest.revision);
      files.tidy(this.#floor);
    }
  }

  /** Drops the oldest changes until that has released `bytes` of files, or none is left to release. */
  giveWay(bytes: number, nowMs: number): void {
    const files = this.#files;
    const keptBytes = Math.max(0, files.historyBytes - bytes);
    while (files.historyBytes > keptBytes) {
      const { revision, timeMs } = this.#blocks[0] ?? this.#last;
      const isOld = nowMs - timeMs >= LATEST.ms;
      const hasEnoughLater = this.#sizeBytes > LATEST.bytes && revision < this.#last.revision;
      if (revision <= this.#floor || !(isOld || hasEnoughLater)) return;
      this.dropUntil(revision);
      files.tidy(this.#floor);
    }
  }

  /** Marks the times before `timeMs` as unknown, because this cluster did not exist then. */
  beginAt(timeMs: number): void {
    this.#floorTimeMs = Math.max(this.#floorTimeMs, timeMs);
  }

  /** Drops the changes up to `revision`. It must not be called while an entry is applied. */
  dropUntil(revision: Revision): void {
    if (revision <= this.#floor) return;
    if (revision >= this.#last.revision) {
      this.#sizeBytes -= this.#openBytes;
      [this.#open, this.#openBytes] = [new ChangeBlock(), 0];
    }
    this.#dropWhile((oldest) => oldest.revision <= revision);
    if (revision === this.#floor) return;
    this.#floor = revision;
    this.#floorTimeMs = (this.#blocks[0] ?? this.#last).timeMs;
  }

  /** Stores the open block, and returns what a checkpoint needs. */
  freeze(): FrozenHistory {
    this.#seal();
    return { floor: this.#floor, floorTimeMs: this.#floorTimeMs, blocks: [...this.#blocks] };
  }

  // --- Reading -----------------------------------------------------------------------------------

  /**
   * The block with the first change after `cursor`, or the newest block if there is none. Null if
   * some changes after `cursor` are no longer kept, or cannot be read.
   */
  blockAfter(cursor: Cursor): MaybePromise<FoundBlock | null> {
    const found = this.blockAtHand(cursor);
    if (found !== undefined) return found;
    const stored = this.#storedAfter(cursor) as StoredBlock;
    return andThen(this.#files.store.readAll([stored], "bulk"), (read) => {
      if (!read.ok) this.lose(read.error, stored.revision);
      if (!read.ok || !this.hasAllAfter(cursor)) return null;
      const block = this.#cached.get(stored) ?? new ChangeBlock(read.value[0]);
      return { block: this.#remember(stored, block), end: stored };
    });
  }

  /** Like `blockAfter`, but undefined if the block would have to be waited for. */
  blockAtHand(cursor: Cursor): FoundBlock | null | undefined {
    if (!this.hasAllAfter(cursor)) return null;
    const stored = this.#storedAfter(cursor);
    if (stored === undefined) return { block: this.#open, end: null };
    let block = this.#cached.get(stored);
    if (block === undefined) {
      const bytes = this.#files.store.readNow(stored, "bulk");
      if (bytes === undefined) return undefined;
      block = new ChangeBlock(bytes);
    }
    return { block: this.#remember(stored, block), end: stored };
  }

  /**
   * The block with the change at `cursor`, or with the next one, and the position before that block.
   * It is not cached, so that a long search does not displace the blocks that watches need. Null if
   * it cannot be read.
   */
  blockWith(cursor: Cursor): MaybePromise<{ block: ChangeBlock; start: Cursor } | null> {
    const blocks = this.#blocks;
    const at = partitionPoint(0, blocks.length, (at) => isAfter(cursor, blocks[at] as StoredBlock));
    const { revision = this.#floor, position = Infinity } = blocks[at - 1] ?? {};
    const [start, stored] = [{ revision, position }, blocks[at]];
    const block = stored === undefined ? this.#open : this.#cached.get(stored);
    if (block !== undefined || stored === undefined) return { block: block as ChangeBlock, start };
    const bytes = this.#files.store.readNow(stored, "bulk");
    if (bytes !== undefined) return { block: new ChangeBlock(bytes), start };
    return andThen(this.#files.store.readAll([stored], "bulk"), (read) => {
      if (read.ok) return { block: new ChangeBlock(read.value[0]), start };
      this.lose(read.error, stored.revision);
      return null;
    });
  }

  /** Ends the history after damage that nobody could repair, so that it has no gap (S9). */
  lose({ kind }: Unreadable, revision: Revision): void {
    if (kind === "damaged") this.dropUntil(revision);
  }

  /** Changes from before a correction of the cluster's time would otherwise never become old. */
  #turnBack(nowMs: number): void {
    for (const one of [...this.#blocks, this.#last]) one.timeMs = Math.min(one.timeMs, nowMs);
    this.#openedMs = Math.min(this.#openedMs, nowMs);
    this.#floorTimeMs = Math.min(this.#floorTimeMs, nowMs);
    this.#latestMs = nowMs;
  }

  #storedAfter(cursor: Cursor): StoredBlock | undefined {
    const blocks = this.#blocks;
    const newest = blocks.at(-1);
    if (newest === undefined || !isAfter(newest, cursor)) return undefined;
    const isBefore = (at: number) => !isAfter(blocks[at] as StoredBlock, cursor);
    return blocks[partitionPoint(0, blocks.length, isBefore)];
  }

  get #isOpenFull(): boolean {
    return this.#open.sizeBytes >= limits.historyBlockBytes ||
      this.#openBytes >= Math.min(BLOCK_SHARE * this.bytesMax, BLOCK_CHANGE_BYTES_MAX);
  }

  /** A block expires with its last change, so it must span little time, also when a log is replayed. */
  #isOpenOld(timeMs: number): boolean {
    return timeMs - this.#openedMs >= BLOCK_SHARE * this.ageMsMax;
  }

  /** Stores the open block. `position` is that of its last change, if the entry has more. */
  #seal(position = Infinity): void {
    const block = this.#open;
    if (block.length === 0) return;
    const { revision, timeMs } = this.#last;
    const historyBytes = this.#blocks.length * block.sizeBytes;
    const { file, offset, length, check } = this.#files.appendHistory(block.bytes, {
      revision,
      historyBytes,
    });
    const changeBytes = this.#openBytes;
    const stored = { file, offset, length, check, revision, position, timeMs, changeBytes };
    this.#blocks.push(stored);
    this.#latestMs = Math.max(this.#latestMs, timeMs);
    // The blocks of one huge entry would pass through the cache, and pile up as old garbage.
    if (position === Infinity) this.#remember(stored, block);
    // A buffer that grew by doubling would take twice the memory, as a block ends just past 64 KiB.
    const expectedBytes = Math.ceil(Math.min(length, limits.historyBlockBytes) * 17 / 16);
    [this.#open, this.#openBytes] = [new ChangeBlock(expectedBytes), 0];
  }

  #remember(stored: StoredBlock, block: ChangeBlock): ChangeBlock {
    this.#forget(stored);
    this.#cached.set(stored, block);
    this.#cachedBytes += stored.length;
    for (const oldest of this.#cached.keys()) {
      if (this.#cachedBytes <= limits.historyMemoryBytes) break;
      this.#forget(oldest);
    }
    return block;
  }

  #forget(stored: StoredBlock): void {
    if (this.#cached.delete(stored)) this.#cachedBytes -= stored.length;
  }

  #dropWhile(isDue: (oldest: StoredBlock) => boolean): void {
    let count = 0;
    for (const oldest of this.#blocks) {
      // The rest of a dropped entry goes too, because its file is released with the new floor.
      if (oldest.revision > this.#floor && !isDue(oldest)) break;
      count++;
      this.#forget(oldest);
      this.#sizeBytes -= oldest.changeBytes;
      this.#floor = Math.max(this.#floor, oldest.revision);
      this.#floorTimeMs = oldest.timeMs;
    }
    if (count > 0) this.#blocks.splice(0, count);
  }
}
