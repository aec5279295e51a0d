/**
 * A block of the history: consecutive changes, each with the item that it wrote and the one that it
 * replaced. Items have the places of their values, so going through the history reads no values.
 *
 * ```
 * change   length u32 of all of it, revision u64, position u32, time u64, flags u8,
 *          key (u16 length), then the written item and the replaced item, if there is one,
 *          and the author (u16 length)
 * item     with flag 4 (written) or 8 (replaced) its expiry time u64, then as in a checkpoint
 * flags    1 there is a written item, 2 there is a replaced item, 16 there is an author, 32 the
 *          item has expired, 64 its lease has ended, 128 (only in the index) the key has an item
 *          afterwards, which is left out
 * ```
 */

import {
  ByteReader,
  ByteWriter,
  DecodeError,
  latin1Text,
  partitionPoint,
  u32At,
} from "../../../base/mod.ts";
import {
  readStoredItem,
  storedItemEnd,
  storedItemRevisionAt,
  writeStoredItem,
} from "../items/item_codec.ts";
import type { Attribution, KeyRange, Revision, StoredItem } from "../types.ts";
import { type Job, jobInBytes, NO_JOB } from "./jobs.ts";

/**
 * A position in the history, just after the change with number `position` of the log entry
 * `revision`. The position Infinity is after all changes of that entry.
 */
export type Cursor = { readonly revision: Revision; readonly position: number };

/** One change of one key. `item` is null for a deletion, and `previous` for a new key. */
export type StoredChange = Cursor & Attribution & {
  readonly timeMs: number;
  readonly key: Uint8Array;
  readonly item: StoredItem | null;
  readonly previous: StoredItem | null;
};

/** What the index notes about all changes of one key in a run. */
export type NetEffect = { readonly exists: boolean; readonly job: Job };

/** What some changes add up to. */
export type Totals = {
  /** The lowest revision of a replaced item, or Infinity if all keys are new. */
  readonly oldestReplaced: Revision;
  readonly created: number;
  readonly deleted: number;
};

const [REVISION_AT, POSITION_AT, TIME_AT, FLAGS_AT] = [4, 12, 16, 24];
const [KEY_LENGTH_AT, KEY_AT] = [25, 27];
const [EXPIRY_BYTES, TEXT_LENGTH_BYTES] = [8, 2];
const EXISTS_AFTER = 128;
const WRITTEN = { exists: 1, expires: 4 };
const REPLACED = { exists: 2, expires: 8 };
const HAS_AUTHOR = 16;
const CAUSES = { expiry: 32, leaseEnd: 64 };
/** Sorting the keys of a block costs about as much as scanning them this many times. */
const SEARCHES_BEFORE_SORTING = 16;

/** The position after all changes of `revision`. */
export function endOf(revision: Revision): Cursor {
  return { revision, position: Infinity };
}

export function isAfter(a: Cursor, b: Cursor): boolean {
  return a.revision === b.revision ? a.position > b.position : a.revision > b.revision;
}

/** Written bytes never change, so the keys that a block returns stay valid. */
export class ChangeBlock {
  /** Only a block that was not read from a file takes changes. */
  readonly #writer: ByteWriter | undefined;
  /** Null if changes were added since the bytes were last read. */
  #bytes: Uint8Array | null;
  readonly #offsets: number[] = [];
  /** The totals of the first `length` changes. */
  readonly #totals = { length: 0, oldestReplaced: Infinity, created: 0, deleted: 0 };

  /** The numbers of the changes in the order of their keys, once the block is searched often. */
  #byKey: number[] = [];
  /** How often the block was searched since it last grew. */
  #searches = 0;

  /** The block with these verified bytes, or an empty one that expects this many. */
  constructor(bytes: Uint8Array | number = 0) {
    this.#bytes = typeof bytes === "number" ? null : bytes;
    if (typeof bytes === "number") this.#writer = new ByteWriter(bytes);
    else for (let at = 0; at < bytes.length; at += u32At(bytes, at)) this.#offsets.push(at);
  }

  /** The block with these bytes from another node. Throws DecodeError. */
  static checked(bytes: Uint8Array): ChangeBlock {
    for (const reader = new ByteReader(bytes); reader.remaining > 0;) {
      const length = reader.u32();
      if (length <= KEY_AT) throw new DecodeError("a change that is too short");
      reader.raw(length - REVISION_AT);
    }
    const block = new ChangeBlock(bytes);
    for (let at = 0, last = endOf(0); at < block.length; at++) {
      const change = block.change(at);
      if (!isAfter(change, last)) throw new DecodeError("a change that is out of order");
      last = change;
    }
    return block;
  }

  get bytes(): Uint8Array {
    return this.#bytes ??= (this.#writer as ByteWriter).view();
  }

  get sizeBytes(): number {
    return this.#writer?.length ?? this.bytes.length;
  }

  /** The number of changes. */
  get length(): number {
    return this.#offsets.length;
  }

  get totals(): Totals {
    const totals = this.#totals;
    for (; totals.length < this.length; totals.length++) {
      const growth = this.growth(totals.length);
      totals.oldestReplaced = Math.min(totals.oldestReplaced, this.replacedRevision(totals.length));
      if (growth > 0) totals.created++;
      if (growth < 0) totals.deleted++;
    }
    return totals;
  }

  /**
   * Appends change `at` of `block` as the index has it: without the written item and the author,
   * with the revision 0, and with the job in place of the position.
   */
  pushNet(block: ChangeBlock, at: number, { exists, job }: NetEffect): void {
    const writer = this.#writer as ByteWriter;
    const { bytes } = block;
    const start = writer.length;
    const flags = block.#flags(at) & (REPLACED.exists | REPLACED.expires);
    this.#offsets.push(start);
    this.#bytes = null;
    writer.u32(0).u64(0).u32(job).u64(0).u8(flags | (exists ? EXISTS_AFTER : 0))
      .u16(block.#keyBytes(at));
    block.copyKey(at, writer);
    if (flags !== 0) {
      const itemAt = block.#replacedAt(at);
      const from = flags & REPLACED.expires ? itemAt - EXPIRY_BYTES : itemAt;
      writer.part(bytes, from, storedItemEnd(bytes, itemAt) - from);
    }
    writer.patchU32(start, writer.length - start);
  }

  /** Appends a change, and returns its size. */
  push({ revision, position, timeMs, key, item, previous, author, cause }: StoredChange): number {
    const attribution = (author === undefined ? 0 : HAS_AUTHOR) | (cause ? CAUSES[cause] : 0);
    const writer = this.#writer as ByteWriter;
    const start = writer.length;
    this.#offsets.push(start);
    this.#bytes = null;
    this.#searches = 0;
    writer.u32(0).u64(revision).u32(position).u64(timeMs)
      .u8(flagsOf(item, WRITTEN) | flagsOf(previous, REPLACED) | attribution)
      .u16(key.length).raw(key);
    if (item !== null) writeItem(writer, item);
    if (previous !== null) writeItem(writer, previous);
    if (author !== undefined) writer.text(author);
    writer.patchU32(start, writer.length - start);
    return writer.length - start;
  }

  /** The number of the first change after `cursor`, or `length`. */
  firstAfter({ revision, position }: Cursor): number {
    return partitionPoint(0, this.length, (at) => {
      const own = this.revision(at);
      return own === revision ? this.position(at) <= position : own < revision;
    });
  }

  revision(at: number): Revision {
    return this.#u64(this.#start(at) + REVISION_AT);
  }

  timeMs(at: number): number {
    return this.#u64(this.#start(at) + TIME_AT);
  }

  position(at: number): number {
    return u32At(this.bytes, this.#start(at) + POSITION_AT);
  }

  key(at: number): Uint8Array {
    const start = this.#start(at) + KEY_AT;
    return this.bytes.subarray(start, start + this.#keyBytes(at));
  }

  copyKey(at: number, writer: ByteWriter): void {
    writer.part(this.bytes, this.#start(at) + KEY_AT, this.#keyBytes(at));
  }

  keyText(at: number): string {
    const start = this.#start(at) + KEY_AT;
    return latin1Text(this.bytes, start, start + this.#keyBytes(at));
  }

  existsAfter(at: number): boolean {
    return (this.#flags(at) & (WRITTEN.exists | EXISTS_AFTER)) !== 0;
  }

  job(at: number): Job {
    if (this.revision(at) === 0) return this.position(at);
    const flags = this.#flags(at);
    if (!(flags & HAS_AUTHOR)) return NO_JOB;
    const { bytes } = this;
    const itemAt = this.#replacedAt(at);
    const authorAt = flags & REPLACED.exists ? storedItemEnd(bytes, itemAt) : itemAt;
    return jobInBytes(bytes, authorAt + TEXT_LENGTH_BYTES, this.#offsets[at + 1] ?? bytes.length);
  }

  /** 1 if the change has created its key, -1 if it has deleted it, and otherwise 0. */
  growth(at: number): number {
    return Number(this.existsAfter(at)) - (this.#flags(at) & REPLACED.exists ? 1 : 0);
  }

  /** The revision of the replaced item, or Infinity if the key is new. */
  replacedRevision(at: number): Revision {
    if (!(this.#flags(at) & REPLACED.exists)) return Infinity;
    return this.#u64(storedItemRevisionAt(this.bytes, this.#replacedAt(at)));
  }

  /** The written item, with the caller's copy of its key. */
  written(at: number, key: Uint8Array): StoredItem | null {
    const flags = this.#flags(at);
    if (!(flags & WRITTEN.exists)) return null;
    const reader = new ByteReader(this.bytes, this.#start(at) + KEY_AT + this.#keyBytes(at));
    return readStoredItem(reader, key, flags & WRITTEN.expires ? reader.u64() : 0);
  }

  /** The replaced item, with the caller's copy of its key. */
  previous(at: number, key: Uint8Array): StoredItem | null {
    const flags = this.#flags(at);
    if (!(flags & REPLACED.exists)) return null;
    const itemAt = this.#replacedAt(at);
    const expiresMs = flags & REPLACED.expires ? this.#u64(itemAt - EXPIRY_BYTES) : 0;
    return readStoredItem(new ByteReader(this.bytes, itemAt), key, expiresMs);
  }

  /** In a leaf of the index, the number of the first change whose key is not below `key`. */
  firstFrom(key: Uint8Array): number {
    return partitionPoint(0, this.length, (at) => this.#compare(key, at) > 0);
  }

  /** Where the key of change `at` is among sorted `keys`, or -1. */
  numberAmong(at: number, keys: readonly Uint8Array[]): number {
    const isBelow = (number: number) => this.#compare(keys[number] as Uint8Array, at) < 0;
    const number = partitionPoint(0, keys.length, isBelow);
    return number < keys.length && this.isOf(at, keys[number] as Uint8Array) ? number : -1;
  }

  /** Whether the key of change `at` is in the range. Unlike `key()`, this allocates nothing. */
  isIn(at: number, { start, end }: KeyRange): boolean {
    return this.#compare(start, at) <= 0 && (end === null || this.#compare(end, at) > 0);
  }

  /** The numbers of the changes whose keys are in `range`. Those of one key are in ascending order. */
  numbersIn(range: KeyRange): number[] {
    if (this.#searches++ < SEARCHES_BEFORE_SORTING) {
      const numbers: number[] = [];
      for (let at = 0; at < this.length; at++) if (this.isIn(at, range)) numbers.push(at);
      return numbers;
    }
    if (this.#byKey.length < this.length) {
      const keys = this.#offsets.map((_, at) => this.key(at));
      this.#byKey = [...keys.keys()].sort((a, b) => this.#compare(keys[a] as Uint8Array, b));
    }
    const firstFrom = (key: Uint8Array) =>
      partitionPoint(0, this.length, (at) => this.#compare(key, this.#byKey[at] as number) > 0);
    return this.#byKey.slice(firstFrom(range.start), range.end ? firstFrom(range.end) : undefined);
  }

  /** Compares from the end, because the keys of one application often begin alike. */
  isOf(at: number, key: Uint8Array): boolean {
    if (this.#keyBytes(at) !== key.length) return false;
    const { bytes } = this;
    const start = this.#start(at) + KEY_AT;
    for (let i = key.length - 1; i >= 0; i--) if (key[i] !== bytes[start + i]) return false;
    return true;
  }

  change(at: number): StoredChange {
    const reader = new ByteReader(
      this.bytes.subarray(this.#start(at) + TIME_AT, this.#offsets[at + 1]),
    );
    const [timeMs, flags] = [reader.u64(), reader.u8()];
    const key = reader.raw(reader.u16());
    const read = ({ exists, expires }: typeof WRITTEN) =>
      flags & exists ? readStoredItem(reader, key, flags & expires ? reader.u64() : 0) : null;
    const [revision, position] = [this.revision(at), this.position(at)];
    const [item, previous] = [read(WRITTEN), read(REPLACED)];
    const author = flags & HAS_AUTHOR ? reader.text() : undefined;
    const cause = flags & CAUSES.expiry
      ? "expiry"
      : flags & CAUSES.leaseEnd
      ? "leaseEnd"
      : undefined;
    return { revision, position, timeMs, key, item, previous, author, cause };
  }

  /** The changes after `after`, up to and including `end`. */
  changesBetween(after: Cursor, end: Cursor): StoredChange[] {
    const first = this.firstAfter(after);
    return Array.from({ length: this.firstAfter(end) - first }, (_, at) => this.change(first + at));
  }

  #flags(at: number): number {
    return this.bytes[this.#start(at) + FLAGS_AT] as number;
  }

  /** The offset of the replaced item, after its expiry time. */
  #replacedAt(at: number): number {
    const flags = this.#flags(at);
    let offset = this.#start(at) + KEY_AT + this.#keyBytes(at);
    if (flags & WRITTEN.expires) offset += EXPIRY_BYTES;
    if (flags & WRITTEN.exists) offset = storedItemEnd(this.bytes, offset);
    return flags & REPLACED.expires ? offset + EXPIRY_BYTES : offset;
  }

  #u64(start: number): number {
    return u32At(this.bytes, start) + u32At(this.bytes, start + 4) * 2 ** 32;
  }

  #start(at: number): number {
    return this.#offsets[at] as number;
  }

  #keyBytes(at: number): number {
    const { bytes } = this;
    const start = this.#start(at) + KEY_LENGTH_AT;
    return (bytes[start] as number) | (bytes[start + 1] as number) << 8;
  }

  #compare(key: Uint8Array, at: number): number {
    const { bytes } = this;
    const start = this.#start(at) + KEY_AT;
    const length = this.#keyBytes(at);
    for (let i = 0; i < key.length && i < length; i++) {
      const difference = (key[i] as number) - (bytes[start + i] as number);
      if (difference !== 0) return difference;
    }
    return key.length - length;
  }
}

function flagsOf(item: StoredItem | null, { exists, expires }: typeof WRITTEN): number {
  if (item === null) return 0;
  return item.expiresMs === 0 ? exists : exists | expires;
}

function writeItem(writer: ByteWriter, item: StoredItem): void {
  if (item.expiresMs !== 0) writer.u64(item.expiresMs);
  writeStoredItem(writer, item);
}
