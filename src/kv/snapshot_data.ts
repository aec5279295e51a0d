/**
 * The content of a snapshot: the replicated state as a sequence of blocks. Every block begins with
 * its kind, so that new kinds can be added.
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
 * ```
 *
 * A lease comes before its items, and an item before its expiry time. Empty kinds are left out.
 * Keys, values, bodies and outcomes are preceded by their length (u32).
 *
 * Invariant S5: a snapshot can be loaded only if the result has the digest of the original state.
 */

import { type Account, ByteWriter, latin1Text, lengthOf, limits } from "../base/mod.ts";
import type { ElementBatch } from "./byte_queue.ts";
import type { StoredItem } from "./items/items.ts";
import { VERSION_AND_LEASE_BYTES_MAX, writeVersionAndLease } from "./items/item_codec.ts";
import { LEASE_BYTES, writeLease, writeOwnedLease } from "./items/leases.ts";
import { writeRecordName } from "./records.ts";
import type { Item, Lease, StateRecord } from "./types.ts";
import type { PointInTimeView } from "./items/views.ts";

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
export const SNAPSHOT_DATA_VERSION = 1;

/** The size of a block's head, which has its kind (u8) and the number of its elements (u32). */
export const BLOCK_PREFIX_BYTES = 5;

type Frozen = {
  readonly applied: number;
  readonly timeMs: number;
  readonly size: number;
  readonly digest: string;
  readonly level: number;
  readonly compacted: number;
  readonly leases: Iterable<Lease>;
  readonly items: PointInTimeView;
  /** Whether any item has a lease, or a version above 1. */
  readonly hasCounts: boolean;
  readonly records: readonly StateRecord[];
  readonly requests: Iterable<ElementBatch>;
  readonly requestsForgottenMs: number;
  readonly requestsEvictedMs: readonly (readonly [Account, number])[];
};

/**
 * A frozen state. Its blocks can be read once, while the state continues to change. Close it
 * afterwards, because until then old versions of changed items stay in memory.
 */
export class SnapshotData {
  readonly applied: number;
  readonly digest: string;
  /** The format level of the cluster when the state was frozen. */
  readonly level: number;
  readonly #frozen: Frozen;

  constructor(frozen: Frozen) {
    this.applied = frozen.applied;
    this.digest = frozen.digest;
    this.level = frozen.level;
    this.#frozen = frozen;
  }

  /** The memory for old versions of the items that have changed since the state was frozen. */
  get keptBytes(): number {
    return this.#frozen.items.keptBytes;
  }

  close(): void {
    this.#frozen.items.close();
  }

  /**
   * Encodes the state. A block has at most `limits.snapshotBlockBytes`, unless a single item is
   * larger. It comes in pieces, so that long values are not copied. The pieces are valid until the
   * next block.
   */
  *blocks(): Generator<readonly Uint8Array[], void, undefined> {
    const { timeMs, size, compacted, leases, items, hasCounts, records } = this.#frozen;
    const { requests, requestsForgottenMs, requestsEvictedMs } = this.#frozen;
    yield headerBlock(this.applied, timeMs, size);
    yield* leaseBlocks(leases);
    const expiries = new WaitingExpiries();
    const write = (block: ByteWriter, stored: StoredItem): void => {
      writeItem(block, stored);
      if (hasCounts) writeVersionAndLease(block, stored);
      if (stored.expiresMs !== 0) expiries.add(stored);
    };
    const [kind, sizeOf] = hasCounts
      ? [VERSIONED_ITEMS_BLOCK_TAG, countedItemBytes]
      : [ITEMS_BLOCK_TAG, itemBytes];
    for (const block of section(kind, items.entriesOnce(), sizeOf, write)) {
      yield block;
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

type Block = readonly Uint8Array[];
type Expiry = readonly [keyText: string, expiresMs: number];

/** Collects items' expiry times, and is flushed often so as not to hold a copy of every key. */
class WaitingExpiries {
  bytes = 0;
  #expiries: Expiry[] = [];

  add({ slab, offset, keyBytes, expiresMs }: StoredItem): void {
    const expiry = [latin1Text(slab.bytes.subarray(offset, offset + keyBytes)), expiresMs] as const;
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
): Generator<readonly Uint8Array[], void, undefined> {
  // All blocks share one buffer, because allocating one takes longer than filling it.
  const block = new ByteWriter(limits.snapshotBlockBytes, limits.turnBytesMax).u8(kind).u32(0);
  let count = 0;
  for (const part of parts) {
    if (count > 0 && block.length + sizeOf(part) > limits.snapshotBlockBytes) {
      yield block.patchU32(1, count).pieces();
      block.reset().u8(kind).u32(0);
      count = 0;
    }
    write(block, part);
    count++;
  }
  if (count > 0) yield block.patchU32(1, count).pieces();
}

function itemBytes({ keyBytes, typeBytes, length }: StoredItem): number {
  return 18 + keyBytes + typeBytes + length;
}

function writeItem(block: ByteWriter, stored: StoredItem): void {
  const { slab: { bytes, isShared }, offset, keyBytes, typeBytes, length } = stored;
  block.u32(keyBytes).part(bytes, offset, keyBytes);
  block.u16(typeBytes).part(bytes, offset + keyBytes, typeBytes);
  block.u64(stored.revision).u32(length);
  // Small values are copied, because a view would keep their slab from being freed early.
  if (isShared) block.part(bytes, stored.valueOffset, length);
  else block.raw(stored.value);
}

function countedItemBytes(stored: StoredItem): number {
  return itemBytes(stored) + VERSION_AND_LEASE_BYTES_MAX;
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
