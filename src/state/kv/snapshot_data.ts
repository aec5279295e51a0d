/**
 * The content of a snapshot: the replicated state as a sequence of blocks. Every block begins with
 * its kind, so that new kinds can be added.
 *
 * A snapshot is an image, which contains the values, or from format level 4 on a checkpoint, which
 * has their places in the value files of its node. `snapshot/image.ts` makes one from the other.
 * An increment is a checkpoint without items and expiry times; see `snapshot/increment.ts`.
 *
 * ```
 * header   kind u8 (1), format u8 (1), applied u64, time u64 (ms), items u64
 * items    kind u8 (2), count u32, then key, content type (u16 length), revision u64, value
 * records  kind u8 (3), count u32, then of u8 (see `records.ts`), name (u16 length),
 *          revision u64, body
 * requests kind u8 (4), count u32, then name (u16 length), time u64 (ms), proof u32, outcome
 * forgotten kind u8 (5), time u64 (ms) of the last request that was forgotten
 * expiries kind u8 (6), count u32, then key, time u64 (ms) at which the item expires
 *
 * level 3:
 * counted  kind u8 (7), count u32, then an item as above and its counts; in place of kind 2
 * leases   kind u8 (8), count u32, then id i64, time to live u64 (ms), expiry time u64 (ms)
 * compacted kind u8 (9), revision u64
 * counts   flags u8; with flag 1 creation revision u64 and version u64; with flag 2 lease i64
 *
 * level 4:
 * owned    kind u8 (10), count u32, then a lease as above, the revision of its grant u64, and its
 *          owner (u16 length); in place of kind 8
 * evicted  kind u8 (11), count u32, then a caller (u16 length), and the time u64 (ms) of its last
 *          request that was forgotten for lack of room
 *
 * only in checkpoints:
 * placed   kind u8 (12), count u32, then key, content type, revision u64, place and counts; in place
 *          of kind 2, and as kind 13 in place of kind 7
 * files    kind u8 (14), count u32, then number u32, length u64, and the last revision u64 that
 *          refers to the file
 * floor    kind u8 (15), revision u64 and time u64 (ms) after which the history has all changes
 * history  kind u8 (16), count u32, then the place of a block, revision u64 and time u64 (ms) of its
 *          last change, that change's position u32 plus 1 if its entry goes on or else 0, and the
 *          size u64 of its changes
 * place    file u32, offset u32, length u32, check u32
 * ```
 *
 * Files and leases come before their items, and an item before its expiry time. Empty kinds are left out.
 * Keys, values, bodies and outcomes are preceded by their length (u32).
 *
 * Invariant S5: a snapshot can be loaded only if the result has the digest of the original state.
 */

import { type Account, ByteWriter, latin1Text, lengthOf, limits } from "../../base/mod.ts";
import type { FileExtent, ValueFile } from "../values/mod.ts";
import type { ElementBatch } from "./byte_queue.ts";
import type { FrozenHistory } from "./history/history.ts";
import type { FrozenFile, FrozenFiles } from "./items/state_files.ts";
import {
  VERSION_AND_LEASE_BYTES_MAX,
  writeStoredItem,
  writeVersionAndLease,
} from "./items/item_codec.ts";
import { LEASE_BYTES, writeLease, writeOwnedLease } from "./items/leases.ts";
import { writeRecordName } from "./records.ts";
import type { Item, Lease, StateRecord, StoredItem } from "./types.ts";
import type { PointInTimeView } from "./items/views.ts";
import { writeStoredBlock } from "./history/stored_block.ts";

export const HEADER_BLOCK_TAG = 1;
export const ITEMS_BLOCK_TAG = 2;
export const RECORDS_BLOCK_TAG = 3;
export const REQUESTS_BLOCK_TAG = 4;
export const REQUEST_EVICTION_BLOCK_TAG = 5;
export const EXPIRIES_BLOCK_TAG = 6;
export const VERSIONED_ITEMS_BLOCK_TAG = 7;
export const LEASES_BLOCK_TAG = 8;
export const COMPACTED_REVISION_BLOCK_TAG = 9;
export const OWNED_LEASES_BLOCK_TAG = 10;
export const CALLER_EVICTIONS_BLOCK_TAG = 11;
export const PLACED_ITEMS_BLOCK_TAG = 12;
export const PLACED_VERSIONED_ITEMS_BLOCK_TAG = 13;
export const FILES_BLOCK_TAG = 14;
export const HISTORY_FLOOR_BLOCK_TAG = 15;
export const HISTORY_BLOCK_TAG = 16;
/** The blocks of a checkpoint that are about its node, and have no counterpart in an image. */
export const LOCAL_BLOCK_TAGS: readonly number[] = [
  FILES_BLOCK_TAG,
  HISTORY_FLOOR_BLOCK_TAG,
  HISTORY_BLOCK_TAG,
];
export const SNAPSHOT_DATA_VERSION = 1;

/** The size of a block's head, which has its kind (u8) and the number of its elements (u32). */
export const BLOCK_PREFIX_BYTES = 5;

/** The most bytes of an item in a checkpoint, besides its key and content type. */
export const PLACED_ITEM_BYTES_MAX = 30 + VERSION_AND_LEASE_BYTES_MAX;
/** Blocks of items are smaller than others, because requests wait while one is encoded. */
const PLACED_BLOCK_SHARE = 1 / 4;
const FILE_BYTES = 20;
const HISTORY_BLOCK_BYTES = 44;

/** A block, in pieces, so that long values are not copied. */
export type Block = readonly Uint8Array[];

type Frozen = {
  readonly history: FrozenHistory;
  readonly files: FrozenFiles;
  readonly applied: number;
  readonly timeMs: number;
  readonly size: number;
  readonly digest: string;
  readonly level: number;
  readonly compacted: number;
  readonly leases: Iterable<Lease>;
  /** Null for an increment, which has no items. */
  readonly items: PointInTimeView | null;
  /** Whether any item has a lease, or a version above 1. */
  readonly hasCounts: boolean;
  readonly records: readonly StateRecord[];
  readonly requests: Iterable<ElementBatch>;
  readonly requestsForgottenMs: number;
  readonly requestsEvictedMs: readonly (readonly [Account, number])[];
};

/**
 * A frozen state. Its blocks can be read once, while the state continues to change. Close it
 * afterwards, because until then its value files stay on the disk.
 */
export class SnapshotData {
  readonly applied: number;
  readonly digest: string;
  /** The format level of the cluster when the state was frozen. */
  readonly level: number;
  readonly #frozen: Frozen;
  #isClosed = false;

  constructor(frozen: Frozen) {
    this.applied = frozen.applied;
    this.digest = frozen.digest;
    this.level = frozen.level;
    this.#frozen = frozen;
  }

  /** The files that must be durable before the checkpoint is. */
  get files(): readonly ValueFile[] {
    return this.#frozen.files.held;
  }

  /** The files without which the checkpoint would lack values. */
  get liveFiles(): readonly FileExtent[] {
    return this.#frozen.files.live;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#frozen.items?.close();
    for (const file of this.files) file.release();
  }

  /**
   * Encodes the state as a checkpoint. A block has at most `limits.snapshotBlockBytes`, unless a
   * single element is larger, and is valid until the next one.
   */
  *blocks(): Generator<Block, void, undefined> {
    const { timeMs, size, compacted, leases, items, hasCounts, records } = this.#frozen;
    const { requests, requestsForgottenMs, requestsEvictedMs, files, history } = this.#frozen;
    yield headerBlock(this.applied, timeMs, size);
    yield* section(FILES_BLOCK_TAG, files.all, () => FILE_BYTES, writeFile);
    yield new ByteWriter().u8(HISTORY_FLOOR_BLOCK_TAG).u64(history.floor).u64(history.floorTimeMs)
      .pieces();
    yield* section(HISTORY_BLOCK_TAG, history.blocks, () => HISTORY_BLOCK_BYTES, writeStoredBlock);
    yield* leaseBlocks(leases);
    const expiries = new WaitingExpiries();
    const write = (block: ByteWriter, stored: StoredItem): void => {
      writeStoredItem(block.bytes(stored.key), stored);
      if (stored.expiresMs !== 0) expiries.add(stored);
    };
    const kind = hasCounts ? PLACED_VERSIONED_ITEMS_BLOCK_TAG : PLACED_ITEMS_BLOCK_TAG;
    const bytesMax = PLACED_BLOCK_SHARE * limits.snapshotBlockBytes;
    const placed = section(kind, items?.entriesOnce() ?? [], placedItemBytes, write, bytesMax);
    // A backup may be given up at any time, and a closed view cannot be read.
    for (let next; !this.#isClosed && !(next = placed.next()).done;) {
      yield next.value;
      if (expiries.bytes > limits.snapshotBlockBytes / 2) yield* expiries.blocks();
    }
    yield* recordBlocks(records);
    for (const { count, parts } of requests) {
      const block = new ByteWriter(BLOCK_PREFIX_BYTES + lengthOf(parts)).u8(REQUESTS_BLOCK_TAG).u32(
        count,
      );
      for (const part of parts) block.raw(part);
      yield block.pieces();
    }
    yield* expiries.blocks();
    if (compacted > 0) yield compactedBlock(compacted);
    yield* section(
      CALLER_EVICTIONS_BLOCK_TAG,
      requestsEvictedMs,
      ([account]) => 10 + 3 * account.length,
      (block, [account, timeMs]) => block.text(account).u64(timeMs),
    );
    if (requestsForgottenMs === 0) return;
    yield new ByteWriter().u8(REQUEST_EVICTION_BLOCK_TAG).u64(requestsForgottenMs).pieces();
  }
}

type Expiry = readonly [keyText: string, expiresMs: number];

/** Collects items' expiry times, and is flushed often so as not to hold a copy of every key. */
class WaitingExpiries {
  bytes = 0;
  #expiries: Expiry[] = [];

  add({ key, expiresMs }: StoredItem): void {
    const expiry = [latin1Text(key), expiresMs] as const;
    this.#expiries.push(expiry);
    this.bytes += expiryBytes(expiry);
  }

  /** Encodes and clears the collected expiry times, in ascending order, which loads fastest. */
  blocks(): Iterable<Block> {
    const expiries = this.#expiries.sort((a, b) => a[1] - b[1]);
    [this.#expiries, this.bytes] = [[], 0];
    return section(EXPIRIES_BLOCK_TAG, expiries, expiryBytes, writeExpiry);
  }
}

export function headerBlock(applied: number, timeMs: number, size: number): Block {
  return new ByteWriter().u8(HEADER_BLOCK_TAG).u8(SNAPSHOT_DATA_VERSION).u64(applied).u64(timeMs)
    .u64(size).pieces();
}

export function compactedBlock(revision: number): Block {
  return new ByteWriter().u8(COMPACTED_REVISION_BLOCK_TAG).u64(revision).pieces();
}

/** Encodes leases. It iterates over them twice. */
export function* leaseBlocks(leases: Iterable<Lease>): Iterable<Block> {
  const isOwned = (lease: Lease): lease is Required<Lease> => lease.owner !== undefined;
  const ownerless = Iterator.from(leases).filter((lease) => !isOwned(lease));
  yield* section(LEASES_BLOCK_TAG, ownerless, () => LEASE_BYTES, writeLease);
  const sizeOf = ({ owner }: Required<Lease>) => LEASE_BYTES + 10 + 3 * owner.account.length;
  const owned = Iterator.from(leases).filter(isOwned);
  yield* section(OWNED_LEASES_BLOCK_TAG, owned, sizeOf, writeOwnedLease);
}

export function recordBlocks(records: Iterable<StateRecord>): Iterable<Block> {
  return section(RECORDS_BLOCK_TAG, records, recordBytes, writeRecord);
}

/** Encodes snapshot blocks from items that come from elsewhere, such as an import from etcd. */
export function itemBlocks(items: Iterable<readonly [Uint8Array, Item]>): Iterable<Block> {
  const sizeOf = ([key, { contentType, value }]: readonly [Uint8Array, Item]) =>
    18 + key.length + 3 * contentType.length + value.length + VERSION_AND_LEASE_BYTES_MAX;
  return section(VERSIONED_ITEMS_BLOCK_TAG, items, sizeOf, (block, [key, item]) => {
    writeVersionAndLease(
      block.bytes(key).text(item.contentType).u64(item.revision).bytes(item.value),
      item,
    );
  });
}

/** A copy of the header block `bytes`, with its applied index replaced by `applied`. */
export function headerWithApplied(applied: number, bytes: Uint8Array): Uint8Array {
  const start = 2;
  return new ByteWriter().raw(bytes.subarray(0, start)).u64(applied)
    .raw(bytes.subarray(start + 8)).finish();
}

function* section<T>(
  kind: number,
  parts: Iterable<T>,
  sizeOf: (part: T) => number,
  write: (block: ByteWriter, part: T) => void,
  bytesMax: number = limits.snapshotBlockBytes,
): Generator<readonly Uint8Array[], void, undefined> {
  // All blocks share one buffer, because allocating one takes longer than filling it.
  const block = new ByteWriter(undefined, limits.turnBytesMax).u8(kind).u32(0);
  let count = 0;
  for (const part of parts) {
    if (count > 0 && block.length + sizeOf(part) > bytesMax) {
      yield block.patchU32(1, count).pieces();
      block.reset().u8(kind).u32(0);
      count = 0;
    }
    write(block, part);
    count++;
  }
  if (count > 0) yield block.patchU32(1, count).pieces();
}

function placedItemBytes({ key, typeBytes }: StoredItem): number {
  return PLACED_ITEM_BYTES_MAX + key.length + typeBytes;
}

function writeFile(block: ByteWriter, { number, length, neededUntil }: FrozenFile): void {
  block.u32(number).u64(length).u64(neededUntil);
}

function expiryBytes([text]: Expiry): number {
  return 12 + text.length;
}

function writeExpiry(block: ByteWriter, [text, expiresMs]: Expiry): void {
  block.latin1(text).u64(expiresMs);
}

function recordBytes({ name, body }: StateRecord): number {
  return 15 + 3 * name.length + body.length;
}

function writeRecord(block: ByteWriter, record: StateRecord): void {
  writeRecordName(block, { of: record.kind, name: record.name });
  block.u64(record.revision).bytes(record.body);
}
