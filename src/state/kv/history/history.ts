/**
 * The changes of items, for watches and for reads of earlier revisions. They are stored in blocks
 * in the value files. Only the list of blocks and the latest ones are in memory.
 *
 * Each node has its own limits, and fetches what it lacks in the background (`backfill.ts`). So
 * histories differ in length, and applying an entry must never read the history.
 *
 * Invariant S9: no change after `floor` is missing. The oldest changes are removed first.
 */

import { andThen, limits, type MaybePromise, partitionPoint } from "../../../base/mod.ts";
import type { Place, Unreadable } from "../../values/mod.ts";
import type { StateFiles } from "../items/state_files.ts";
import { itemQuotaBytes } from "../quota.ts";
import type { Revision } from "../types.ts";
import { Allowance } from "./allowance.ts";
import { AuthorShares } from "./authors.ts";
import { ChangeBlock, type Cursor, isAfter, type StoredChange } from "./change_block.ts";
import { HistoryIndex } from "./index/runs.ts";
import { awaited, type Steps } from "./steps.ts";

/** A stored block. As a cursor it is the end of the block, which may be within a log entry. */
export type StoredBlock = Place & Cursor & {
  /** The time of its last change, or of a later correction of the cluster's time. */
  timeMs: number;
} & BlockSizes;

/** A checkpoint has only `writtenBytes`, so `measure` finds out the others after a start. */
type BlockSizes = {
  /** The size of the changes with the values that they wrote, and with those that they replaced. */
  writtenBytes: number;
  changeBytes: number;
  /** By how much they made the data grow. */
  growthBytes?: number;
};

/** Why the history reaches no further back. With `start`, the state began there. */
export type FloorCause = "start" | "age" | "size" | "space" | "erasure" | "damage";

type Data = { readonly files: StateFiles; readonly usedBytes: number };

export type FrozenHistory = {
  readonly floor: Revision;
  readonly floorTimeMs: number;
  readonly blocks: readonly StoredBlock[];
};

/** A block, and the position after it. The newest block has no end, because it grows. */
export type FoundBlock = { readonly block: ChangeBlock; readonly end: Cursor | null };

/** The history is dropped in whole blocks, so a block has at most this share of each limit. */
const BLOCK_SHARE = 1 / 16;
/** The index counts towards a limit that was set, and gets no further run beyond this share. */
const INDEX_SHARE = 1 / 4;
const BLOCK_CHANGE_BYTES_MAX = 16 * 1024 * 1024;
/** The watches of a node have this long to read a change, however much disk space it holds. */
const READ_MS = 10_000;
/** Even on a full disk, watches that keep up can read this many of the latest changes for so long. */
const LATEST = { bytes: 1024 * 1024, ms: 2_000 };

export class History {
  /** The limits. They apply to the size of the changes, and to that of the files they hold. */
  bytesMax: number = limits.historyBytes;
  ageMsMax: number = limits.historyMs;
  readonly allowance = new Allowance();
  readonly authors = new AuthorShares();
  readonly index: HistoryIndex;
  readonly #data: Data;
  readonly #files: StateFiles;
  #blocks: StoredBlock[];
  /** The stored blocks that are in memory, from the least to the most recently used. */
  readonly #cached = new Map<StoredBlock, ChangeBlock>();
  #cachedBytes = 0;
  #open = new ChangeBlock();
  #openSizes = noSizes();
  /** The time of the first change in the open block. */
  #openedMs = 0;
  #floorCause: FloorCause = "start";
  #isMeasured: boolean;
  #last: { revision: Revision; position: number; timeMs: number };
  #floor: Revision;
  #floorTimeMs: number;
  #sizeBytes: number;
  /** No stored block has a later time. */
  #latestMs: number;

  constructor(data: Data, { floor, floorTimeMs, blocks }: FrozenHistory) {
    this.#data = data;
    const files = this.#files = data.files;
    this.#isMeasured = blocks.length === 0;
    this.index = new HistoryIndex(this, files);
    this.#floor = floor;
    this.#floorTimeMs = floorTimeMs;
    this.#blocks = [...blocks];
    const { revision = floor, timeMs = floorTimeMs } = blocks.at(-1) ?? {};
    this.#last = { revision, position: Infinity, timeMs };
    this.#sizeBytes = blocks.reduce((sum, { changeBytes }) => sum + changeBytes, 0);
    this.#latestMs = blocks.reduce((latest, { timeMs }) => Math.max(latest, timeMs), floorTimeMs);
    this.#findPeak();
  }

  /** The oldest revision that can be read. The changes after it are in the history. */
  get floor(): Revision {
    return this.#floor;
  }

  /** The cluster time from which the history has all changes. */
  get floorTimeMs(): number {
    return this.#floorTimeMs;
  }

  get floorCause(): FloorCause {
    return this.#floorCause;
  }

  /** The present limit on `sizeBytes`, without what holds add. */
  get limitBytes(): number {
    return this.allowance.size(this.bytesMax, 0);
  }

  /** Until this is true, nothing is dropped for its size. */
  get isMeasured(): boolean {
    return this.#isMeasured;
  }

  /** The size of the changes, with the values that they replaced. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** The disk space that only the history and its index need. */
  get fileBytes(): number {
    return this.#files.historyBytes + this.index.sizeBytes;
  }

  get mayIndexGrow(): boolean {
    const { allowance, bytesMax, index } = this;
    return allowance.isSizeDefault ||
      index.sizeBytes < INDEX_SHARE * bytesMax;
  }

  get memoryBytes(): number {
    return this.#cachedBytes + this.#open.sizeBytes + this.index.memoryBytes;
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

  /** Whether further changes of this size would certainly push `revision` out. */
  wouldDrop(revision: Revision, bytes: number): boolean {
    const older = this.#blocks.filter((block) => block.revision <= revision);
    const laterBytes = older.reduce((left, { changeBytes }) => left - changeBytes, this.#sizeBytes);
    return this.#isMeasured && !this.allowance.isSizeDefault && laterBytes + bytes > this.bytesMax;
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
    const ownBytes = this.#open.push(change);
    const bytes = ownBytes + (previous?.length ?? 0);
    const { allowance } = this;
    allowance.peakDataBytes = Math.max(allowance.peakDataBytes, this.#data.usedBytes);
    this.authors.add(change.author, bytes);
    addSizes(this.#openSizes, change, ownBytes);
    this.#sizeBytes += bytes;
    if (item !== null) this.#files.needUntil(item, revision);
    if (previous !== null) this.#files.needUntil(previous, revision);
    const last = this.#last;
    [last.revision, last.position, last.timeMs] = [revision, position, timeMs];
    if (this.#sizeBytes <= this.bytesMax) return;
    this.#dropWhile("size", (oldest) => this.#isTooLargeFor(oldest) && oldest.revision < revision);
  }

  /** Drops what exceeds the limits, and releases the files that only it needed. */
  tidy(nowMs: number, ageMsOf = (timeMs: number): number => nowMs - timeMs): void {
    const [files, { allowance }] = [this.#files, this];
    if (Math.max(this.#latestMs, this.#openedMs) > nowMs + READ_MS) this.#turnBack(nowMs);
    allowance.endOldHolds(nowMs);
    this.authors.fade(Math.max(this.#sizeBytes, LATEST.bytes));
    this.#findPeak();
    const isRead = ({ timeMs }: { timeMs: number }) => nowMs - timeMs >= READ_MS;
    const isTooLarge = () => this.#isTooLargeFor(this.#last) || this.#holdsTooMuchFor(this.#last);
    if (this.#isOpenOld(nowMs) || (isRead({ timeMs: this.#openedMs }) && isTooLarge())) {
      this.#seal();
    }
    this.#dropWhile(
      "age",
      ({ timeMs, revision }) => ageMsOf(timeMs) > allowance.age(this.ageMsMax, revision),
    );
    this.#dropWhile(
      "size",
      (oldest) =>
        this.#isTooLargeFor(oldest) && (oldest.revision < this.#last.revision || isRead(oldest)),
    );
    files.tidy(this.#floor);
    for (let [oldest] = this.#blocks; oldest && isRead(oldest); [oldest] = this.#blocks) {
      if (!this.#holdsTooMuchFor(oldest)) return;
      this.dropUntil(oldest.revision, "size");
      files.tidy(this.#floor);
    }
  }

  /** Drops the oldest changes until that has released `bytes` of files, or none is left to release. */
  giveWay(bytes: number, nowMs: number): void {
    const keptBytes = Math.max(0, this.fileBytes - bytes);
    while (this.fileBytes > keptBytes) {
      const { revision, timeMs } = this.#blocks[0] ?? this.#last;
      const isOld = nowMs - timeMs >= LATEST.ms;
      const hasEnoughLater = this.#sizeBytes > LATEST.bytes && revision < this.#last.revision;
      if (revision <= this.#floor || !(isOld || hasEnoughLater)) return;
      this.dropUntil(revision, "space");
      this.#files.tidy(this.#floor);
    }
  }

  /** Reads the blocks that came from a checkpoint to learn their sizes. False if one is unreadable. */
  *measure(): Steps<boolean> {
    for (const stored of this.#blocks.filter(({ growthBytes }) => growthBytes === undefined)) {
      const found = stored.revision > this.#floor ? yield* awaited(this.blockWith(stored)) : null;
      if (this.#blocks[this.#numberWith(stored)] !== stored) continue;
      if (found === null) return false;
      this.#sizeBytes -= stored.changeBytes;
      this.#sizeBytes += Object.assign(stored, sizesOf(found.block)).changeBytes;
      this.authors.addBlock(found.block);
      yield found.block.length;
    }
    this.#findPeak();
    return this.#isMeasured = true;
  }

  /** Marks the times before `timeMs` as unknown, because this cluster did not exist then. */
  beginAt(timeMs: number): void {
    this.#floorTimeMs = Math.max(this.#floorTimeMs, timeMs);
  }

  /** Drops the changes up to `revision`. It must not be called while an entry is applied. */
  dropUntil(revision: Revision, cause: FloorCause = "start"): void {
    if (revision <= this.#floor) return;
    this.#floorCause = cause;
    if (revision >= this.#last.revision) {
      this.#sizeBytes -= this.#openSizes.changeBytes;
      [this.#open, this.#openSizes] = [new ChangeBlock(), noSizes()];
    }
    this.#dropWhile(cause, (oldest) => oldest.revision <= revision);
    if (revision === this.#floor) return;
    this.#floor = revision;
    this.#floorTimeMs = (this.#blocks[0] ?? this.#last).timeMs;
    this.index.trim();
  }

  /** Stores the open block, and returns what a checkpoint needs. */
  freeze(): FrozenHistory {
    this.#seal();
    return { floor: this.#floor, floorTimeMs: this.#floorTimeMs, blocks: [...this.#blocks] };
  }

  // --- Adding older changes ----------------------------------------------------------------------

  /** False if older changes of this size would certainly exceed the limit. */
  hasRoomFor(bytes: number): boolean {
    return this.allowance.isSizeDefault || this.#sizeBytes + bytes <= this.bytesMax;
  }

  /** Records the limit that keeps older changes out. */
  refuseOlder(cause: "age" | "size"): false {
    this.#floorCause = cause;
    return false;
  }

  /** Adds all changes from an earlier floor up to the present one. The state must hold their files. */
  prepend({ floor, floorTimeMs, blocks }: FrozenHistory): void {
    if (this.#sizeBytes === 0) {
      const { revision = floor, timeMs = floorTimeMs } = blocks.at(-1) ?? {};
      this.#last = { revision, position: Infinity, timeMs };
    }
    this.#blocks = blocks.concat(this.#blocks);
    for (const { changeBytes } of blocks) this.#sizeBytes += changeBytes;
    [this.#floor, this.#floorTimeMs] = [floor, floorTimeMs];
    if (floor === 0) this.#floorCause = "start";
    if (this.#sizeBytes > this.limitBytes) this.#findPeak();
    this.#dropWhile("size", (oldest) => this.#isTooLargeFor(oldest) && blocks.includes(oldest));
  }

  replaceOldest(blocks: readonly StoredBlock[]): void {
    const [oldest] = this.#blocks.splice(0, 1, ...blocks) as [StoredBlock];
    this.#forget(oldest);
    this.#sizeBytes += (blocks[0]?.changeBytes ?? 0) - oldest.changeBytes;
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
  blockWith(
    cursor: Cursor,
  ): MaybePromise<{ block: ChangeBlock; start: Cursor; startMs: number } | null> {
    const blocks = this.#blocks;
    const at = this.#numberWith(cursor);
    const startMs = blocks[at - 1]?.timeMs ?? this.#floorTimeMs;
    const { revision = this.#floor, position = Infinity } = blocks[at - 1] ?? {};
    const [start, stored] = [{ revision, position }, blocks[at]];
    const block = stored === undefined ? this.#open : this.#cached.get(stored);
    if (block !== undefined || stored === undefined) {
      return { block: block as ChangeBlock, start, startMs };
    }
    const bytes = this.#files.store.readNow(stored, "bulk");
    if (bytes !== undefined) return { block: new ChangeBlock(bytes), start, startMs };
    return andThen(this.#files.store.readAll([stored], "bulk"), (read) => {
      if (read.ok) return { block: new ChangeBlock(read.value[0]), start, startMs };
      this.lose(read.error, stored.revision);
      return null;
    });
  }

  /** Ends the history after damage that nobody could repair, so that it has no gap (S9). */
  lose({ kind }: Unreadable, revision: Revision): void {
    if (kind === "damaged") this.dropUntil(revision, "damage");
  }

  /** Changes from before a correction of the cluster's time would otherwise never become old. */
  #turnBack(nowMs: number): void {
    for (const one of [...this.#blocks, this.#last]) one.timeMs = Math.min(one.timeMs, nowMs);
    this.#openedMs = Math.min(this.#openedMs, nowMs);
    this.#floorTimeMs = Math.min(this.#floorTimeMs, nowMs);
    this.#latestMs = nowMs;
  }

  #isTooLargeFor({ revision }: Cursor): boolean {
    return this.#isMeasured && this.#sizeBytes > this.allowance.size(this.bytesMax, revision);
  }

  /** A file may be kept for one of its values, so the files can be far larger than the changes. */
  #holdsTooMuchFor({ revision }: Cursor): boolean {
    const { allowance } = this;
    // With the default limit, the index of a large delete must not push that delete out.
    const bytes = allowance.isSizeDefault ? this.#files.historyBytes : this.fileBytes;
    return this.#isMeasured &&
      bytes > allowance.fileSize(this.bytesMax, revision) + this.#files.fileBytes;
  }

  /** Finds the largest size of the data. */
  #findPeak(): void {
    let bytes = this.#data.usedBytes - this.#openSizes.growthBytes;
    let peak = Math.max(bytes, this.#data.usedBytes);
    for (let at = this.#blocks.length - 1; at >= 0; at--) {
      const { growthBytes = 0 } = this.#blocks[at] as StoredBlock;
      peak = Math.max(peak, bytes -= growthBytes);
    }
    this.allowance.peakDataBytes = peak;
  }

  #numberWith(cursor: Cursor): number {
    const blocks = this.#blocks;
    return partitionPoint(0, blocks.length, (at) => isAfter(cursor, blocks[at] as StoredBlock));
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
      Math.max(this.#openSizes.changeBytes, this.#openSizes.writtenBytes) >=
        Math.min(BLOCK_SHARE * this.bytesMax, BLOCK_CHANGE_BYTES_MAX);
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
    const stored = { file, offset, length, check, revision, position, timeMs, ...this.#openSizes };
    this.#blocks.push(stored);
    this.#latestMs = Math.max(this.#latestMs, timeMs);
    // The blocks of one huge entry would pass through the cache, and pile up as old garbage.
    if (position === Infinity) this.#remember(stored, block);
    // A buffer that grew by doubling would take twice the memory, as a block ends just past 64 KiB.
    const expectedBytes = Math.ceil(Math.min(length, limits.historyBlockBytes) * 17 / 16);
    [this.#open, this.#openSizes] = [new ChangeBlock(expectedBytes), noSizes()];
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

  #dropWhile(cause: FloorCause, isDue: (oldest: StoredBlock) => boolean): void {
    let count = 0;
    for (const oldest of this.#blocks) {
      // The rest of a dropped entry goes too, because its file is released with the new floor.
      if (oldest.revision > this.#floor && !isDue(oldest)) break;
      count++;
      this.#floorCause = cause;
      this.#forget(oldest);
      this.#sizeBytes -= oldest.changeBytes;
      this.#floor = Math.max(this.#floor, oldest.revision);
      this.#floorTimeMs = oldest.timeMs;
    }
    if (count > 0) this.#blocks.splice(0, count);
    this.index.trim();
  }
}

export function sizesOf(block: ChangeBlock): Required<BlockSizes> {
  const sizes = noSizes();
  for (let at = 0; at < block.length; at++) {
    addSizes(sizes, block.change(at), at === 0 ? block.sizeBytes : 0);
  }
  return sizes;
}

function noSizes(): Required<BlockSizes> {
  return { writtenBytes: 0, changeBytes: 0, growthBytes: 0 };
}

function addSizes(
  sizes: Required<BlockSizes>,
  { item, previous }: StoredChange,
  ownBytes: number,
): void {
  sizes.writtenBytes += ownBytes + (item?.length ?? 0);
  sizes.changeBytes += ownBytes + (previous?.length ?? 0);
  sizes.growthBytes += (item ? itemQuotaBytes(item) : 0) -
    (previous ? itemQuotaBytes(previous) : 0);
}
