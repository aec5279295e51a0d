/** Loads a state from the blocks of a snapshot, or only checks them. */

import {
  type ByteReader,
  ByteWriter,
  concat,
  decode,
  DecodeError,
  err,
  type Hash,
  limits,
  ok,
  type Result,
  withReserve,
} from "../../../base/mod.ts";
import type { ValueStore } from "../../values/mod.ts";
import { decodeOriginalOutcome } from "../commands/command.ts";
import { ReplicatedData } from "../data.ts";
import {
  CALLER_EVICTIONS_BLOCK_TAG,
  COMPACTED_REVISION_BLOCK_TAG,
  EXPIRIES_BLOCK_TAG,
  HEADER_BLOCK_TAG,
  headerWithApplied,
  ITEMS_BLOCK_TAG,
  LEASES_BLOCK_TAG,
  OWNED_LEASES_BLOCK_TAG,
  PLACED_ITEMS_BLOCK_TAG,
  PLACED_VERSIONED_ITEMS_BLOCK_TAG,
  recordBlocks,
  RECORDS_BLOCK_TAG,
  REQUEST_EVICTION_BLOCK_TAG,
  REQUESTS_BLOCK_TAG,
  SNAPSHOT_DATA_VERSION,
  VERSIONED_ITEMS_BLOCK_TAG,
} from "../snapshot_data.ts";
import { readStoredItem, readVersionAndLease } from "../items/item_codec.ts";
import { readLease, readOwnedLease } from "../items/leases.ts";
import { levelRecord, storedFormatLevel } from "../level.ts";
import { readRecordBody, readRecordName } from "../records.ts";
import { readRequestName } from "../requests.ts";
import { CheckpointReader } from "./checkpoint_reader.ts";
import { type ItemVisitor, SnapshotSummary } from "./summary.ts";
import { KvState } from "../store.ts";
import type { Item, RecordSource, StateRecord } from "../types.ts";
import { SHARING_FORMAT_LEVEL } from "../old_levels.ts";

/** What a snapshot is decoded into: the full state, or only a summary of it. */
type SnapshotDataTarget =
  & Pick<ReplicatedData, "applied" | "size" | "records" | "requests" | "digest">
  & Pick<ReplicatedData, "compacted" | "leases" | "restoreCounters" | "restoreExpiry">
  & { put(key: Uint8Array, item: Item): void };

/** Decodes the blocks of a snapshot into `data`. */
export class SnapshotDataReader<T extends SnapshotDataTarget> {
  readonly #data: T;
  /** The number of items that are still expected, or null until the header has been read. */
  #itemsLeft: number | null = null;

  /** Without `checkpoint`, only the blocks of an image are accepted. */
  constructor(data: T, checkpoint?: CheckpointReader) {
    this.#data = data;
    if (checkpoint === undefined) return;
    const readPlaced = (reader: ByteReader) =>
      this.#readItems(reader, () => {
        const stored = readStoredItem(reader, reader.bytes());
        if (this.#admits(stored)) checkpoint.put(stored, this.hasGaps);
      });
    Object.assign(this.#read, checkpoint.decoders, {
      [PLACED_ITEMS_BLOCK_TAG]: readPlaced,
      [PLACED_VERSIONED_ITEMS_BLOCK_TAG]: readPlaced,
    });
  }

  /**
   * Set when blocks of the snapshot are lost. An item whose lease is missing, or an expiry time
   * whose item is missing, is then skipped instead of causing an error.
   */
  hasGaps = false;
  /** The number of items that the header announces. */
  size: number | null = null;

  /** Loads the next block. */
  block(bytes: Uint8Array): Result<void, string> {
    return decode(bytes, (reader) => {
      const kind = reader.tag(Object.keys(this.#read).map(Number), "image block");
      if (kind !== HEADER_BLOCK_TAG && this.#itemsLeft === null) {
        throw new DecodeError("an image block before the header");
      }
      this.#read[kind]?.(reader);
    });
  }

  /** The decoder for each kind of block. */
  readonly #read: Record<number, (reader: ByteReader) => void> = {
    [HEADER_BLOCK_TAG]: (reader) => this.#readHeader(reader),
    [ITEMS_BLOCK_TAG]: (reader) => this.#readItems(reader, () => this.#readItem(reader, false)),
    [VERSIONED_ITEMS_BLOCK_TAG]: (reader) =>
      this.#readItems(reader, () => this.#readItem(reader, true)),
    [LEASES_BLOCK_TAG]: (reader) => this.#readLeases(reader, readLease),
    [OWNED_LEASES_BLOCK_TAG]: (reader) => this.#readLeases(reader, readOwnedLease),
    [CALLER_EVICTIONS_BLOCK_TAG]: (reader) => this.#readEvictions(reader),
    [COMPACTED_REVISION_BLOCK_TAG]: (reader) => this.#data.compacted = reader.u64(),
    [RECORDS_BLOCK_TAG]: (reader) => this.#readRecords(reader),
    [REQUESTS_BLOCK_TAG]: (reader) => this.#readRequests(reader),
    [REQUEST_EVICTION_BLOCK_TAG]: (reader) => this.#data.requests.restoreForgotten(reader.u64()),
    [EXPIRIES_BLOCK_TAG]: (reader) => this.#readExpiries(reader),
  };

  /** Records that the caller has added `count` items from elsewhere. */
  countItems(count: number): void {
    if (this.#itemsLeft !== null) this.#itemsLeft -= count;
  }

  /** The loaded data, or an error when it is incomplete or does not have `digest`. */
  finish(digest: string): Result<T, string> {
    if (this.#itemsLeft === null) return err("incomplete image: the header is missing");
    if (this.#itemsLeft > 0) return err(`incomplete image: ${this.#itemsLeft} items missing`);
    const actual = this.#data.digest();
    return actual === digest
      ? ok(this.#data)
      : err(`the image should have the digest ${digest}, but has ${actual}`);
  }

  #readHeader(reader: ByteReader): void {
    if (this.#itemsLeft !== null) throw new DecodeError("a second image header");
    reader.tag([SNAPSHOT_DATA_VERSION], "image format");
    const applied = reader.u64();
    this.#data.restoreCounters(applied, reader.u64());
    this.#itemsLeft = this.size = reader.u64();
  }

  #readItems(reader: ByteReader, readOne: () => void): void {
    const count = reader.u32();
    const left = this.#itemsLeft ?? 0;
    if (count > left) throw new DecodeError(`${count} items where ${left} are expected`);
    for (let read = 0; read < count; read++) readOne();
    this.#itemsLeft = left - count;
  }

  #readItem(reader: ByteReader, hasCounts: boolean): void {
    const key = reader.bytes();
    const plain = { contentType: reader.text(), revision: reader.u64(), value: reader.bytes() };
    const item: Item = hasCounts ? Object.assign(plain, readVersionAndLease(reader)) : plain;
    if (this.#admits(item)) this.#data.put(key, item);
  }

  /** Whether to store an item. Throws if no sound snapshot can have it. */
  #admits({ revision, lease }: Pick<Item, "revision" | "lease">): boolean {
    if (revision > this.#data.applied) {
      throw new DecodeError(`an item of ${revision} in an image at ${this.#data.applied}`);
    }
    if (lease === undefined || this.#data.leases.get(lease) !== undefined) return true;
    if (this.hasGaps) return false;
    throw new DecodeError("an item whose lease is missing");
  }

  #readLeases(reader: ByteReader, readOne: typeof readLease): void {
    const count = reader.u32();
    if (this.#data.leases.size + count > withReserve(limits.leasesMax)) {
      throw new DecodeError(`${count} leases are too many`);
    }
    for (let read = 0; read < count; read++) this.#data.leases.set(readOne(reader));
  }

  #readRecords(reader: ByteReader): void {
    const count = reader.u32();
    if (this.#data.records.size + count > limits.recordsMax) {
      throw new DecodeError(`${count} records are too many`);
    }
    for (let read = 0; read < count; read++) this.#data.records.set(readRecord(reader));
  }

  #readExpiries(reader: ByteReader): void {
    const count = reader.u32();
    for (let read = 0; read < count; read++) {
      const key = reader.bytes();
      const expiresMs = reader.u64();
      if (expiresMs === 0 || !(this.#data.restoreExpiry(key, expiresMs) || this.hasGaps)) {
        throw new DecodeError("an expiry time that is repeated or has no item");
      }
    }
  }

  #readEvictions(reader: ByteReader): void {
    for (let left = reader.u32(); left > 0; left--) {
      this.#data.requests.restoreEvicted(reader.text(), reader.u64());
    }
  }

  #readRequests(reader: ByteReader): void {
    const count = reader.u32();
    if (storedFormatLevel(this.#data.records) >= SHARING_FORMAT_LEVEL) {
      this.#data.requests.separateCallers();
    }
    if (this.#data.requests.size + count > this.#data.requests.counts.max) {
      throw new DecodeError(`${count} requests are too many`);
    }
    for (let read = 0; read < count; read++) {
      const start = reader.offset;
      const name = readRequestName(reader);
      reader.u64();
      reader.u32();
      const readable = decodeOriginalOutcome(reader.bytes());
      if (!readable.ok || this.#data.requests.get(name) !== undefined) {
        throw new DecodeError("a request that is repeated or has no valid outcome");
      }
      this.#data.requests.restore(reader.since(start));
    }
  }
}

function readRecord(reader: ByteReader): StateRecord {
  const { of: kind, name } = readRecordName(reader);
  return { kind, name, revision: reader.u64(), body: readRecordBody(reader).slice() };
}

type SalvagedSnapshotData = {
  readonly state: KvState;
  readonly itemsLost: number;
  readonly areRecordsLost: boolean;
};

/** Where a snapshot is loaded to. By default it is an image, whose values stay in memory. */
export type LoadTarget = {
  readonly values?: ValueStore | undefined;
  /** Whether the snapshot may be a checkpoint, which names files of `values`. */
  readonly isCheckpoint?: boolean | undefined;
};

export class SnapshotLoader {
  readonly #data: ReplicatedData;
  readonly #checkpoint: CheckpointReader | undefined;
  readonly #reader: SnapshotDataReader<ReplicatedData>;

  constructor(hash: Hash, { values, isCheckpoint }: LoadTarget = {}) {
    this.#data = new ReplicatedData(hash, values);
    this.#checkpoint = isCheckpoint ? new CheckpointReader(this.#data) : undefined;
    this.#reader = new SnapshotDataReader(this.#data, this.#checkpoint);
  }

  /** Loads the intact blocks of a damaged snapshot. Returns undefined if its header is lost. */
  static async salvage(
    snapshotData: { readonly level: number; blocks(): Iterable<Uint8Array> },
    { hash, pause, values }: ReadOptions & Pick<LoadTarget, "values">,
  ): Promise<SalvagedSnapshotData | undefined> {
    const loader = new SnapshotLoader(hash, { values, isCheckpoint: true });
    const [data, reader] = [loader.#data, loader.#reader];
    reader.hasGaps = true;
    for (const block of snapshotData.blocks()) {
      reader.block(block);
      await pause(block.length);
    }
    if (reader.size === null) return undefined;
    // The format level is stored as a record, so a wrong level shows that records (such as tokens
    // and rules) were lost.
    const areRecordsLost = storedFormatLevel(data.records) !== snapshotData.level;
    if (areRecordsLost) data.records.set(levelRecord(snapshotData.level, data.applied));
    return { state: new KvState(hash, data), itemsLost: reader.size - data.size, areRecordsLost };
  }

  /** Loads the next block. */
  block(bytes: Uint8Array): Result<void, string> {
    return this.#reader.block(bytes);
  }

  /** The loaded state, or an error when it is incomplete or does not have `digest`. */
  finish(digest: string): Result<KvState, string> {
    if (this.#checkpoint?.isComplete === false) return err("the history ends within an entry");
    const data = this.#reader.finish(digest);
    return data.ok ? ok(new KvState(data.value.hash, data.value, this.#checkpoint?.history)) : data;
  }

  /** Releases the value files after a failure. */
  abort(): void {
    this.#data.files.close();
  }
}

/** The records that a copy leaves out, and those that it adds. One that is replaced is in both. */
export type RecordChanges = {
  readonly removed: readonly Pick<StateRecord, "kind" | "name">[];
  readonly added: readonly StateRecord[];
};

/** Checks and copies a snapshot for a new cluster, whose revisions continue after `applied`. */
export class SnapshotDataCopy {
  readonly #reader: SnapshotDataReader<SnapshotSummary>;
  readonly #applied: number;
  readonly #changes: RecordChanges;

  constructor(hash: Hash, applied: number, changes: RecordChanges = { removed: [], added: [] }) {
    this.#changes = changes;
    this.#reader = new SnapshotDataReader(new SnapshotSummary(hash));
    this.#applied = applied;
  }

  /** Checks the next block of the original, and returns the block to write to the copy. */
  block(bytes: Uint8Array): Result<Uint8Array, string> {
    const read = this.#reader.block(bytes);
    if (!read.ok) return read;
    if (bytes[0] === RECORDS_BLOCK_TAG) return this.#withoutRemoved(bytes);
    return ok(bytes[0] === HEADER_BLOCK_TAG ? headerWithApplied(this.#applied, bytes) : bytes);
  }

  /** Returns the copy's size and digest. Fails if the original is incomplete or lacks `digest`. */
  finish(digest: string): Result<CopiedSnapshotData, string> {
    const finished = this.#reader.finish(digest);
    if (!finished.ok) return finished;
    const summary = finished.value;
    const { applied, size } = summary;
    summary.applied = this.#applied;
    const added = this.#changes.added.map((one) => ({
      ...one,
      revision: Math.min(one.revision, this.#applied),
    }));
    for (const { kind, name } of this.#changes.removed) summary.records.delete(kind, name, applied);
    for (const record of added) summary.records.set(record);
    const lastBlocks = Array.from(recordBlocks(added), (block) => concat(block).slice());
    const records = summary.recordSource;
    return ok({ applied, size, digest: summary.digest(), records, lastBlocks });
  }

  #withoutRemoved(block: Uint8Array): Result<Uint8Array, string> {
    const removed = new Set(this.#changes.removed.map(({ kind, name }) => `${kind} ${name}`));
    return decode(block.subarray(1), (reader) => {
      const kept = Array.from({ length: reader.u32() }, () => {
        const start = reader.offset;
        const { kind, name } = readRecord(reader);
        return removed.has(`${kind} ${name}`) ? [] : [reader.since(start)];
      }).flat();
      return new ByteWriter().u8(RECORDS_BLOCK_TAG).u32(kept.length).raw(concat(kept)).finish();
    });
  }
}

type CopiedSnapshotData = {
  /** The last applied index of the snapshot that was copied. */
  readonly applied: number;
  /** The number of items. */
  readonly size: number;
  /** The digest of the copy. */
  readonly digest: string;
  readonly records: RecordSource;
  /** The blocks with which the copy ends. */
  readonly lastBlocks: Uint8Array[];
};

/** Supplies the verified blocks of a snapshot, and its digest once all blocks were read. */
export type SnapshotDataSource<E> = {
  next(): Block<E> | Promise<Block<E>>;
  readonly digest: string | undefined;
};

type Block<E> = Result<Uint8Array | undefined, E>;

export type ReadOptions = {
  readonly hash: Hash;
  /** Awaited after each block, so that loading does not block the event loop. */
  readonly pause: (blockBytes: number) => Promise<void>;
};

/** Loads a state from all blocks of `source`, and verifies its digest. */
export async function loadSnapshotData<E>(
  source: SnapshotDataSource<E>,
  options: ReadOptions & LoadTarget,
): Promise<Result<KvState, E | string>> {
  const loader = new SnapshotLoader(options.hash, options);
  const state = await readAll(source, loader, options);
  if (!state.ok) loader.abort();
  return state;
}

/** Verifies a snapshot as far as is possible without keeping its items in memory. */
export async function checkSnapshotData<E>(
  source: SnapshotDataSource<E>,
  options: ReadOptions & { readonly visitor?: ItemVisitor | undefined },
): Promise<Result<SnapshotSummary, E | string>> {
  const summary = new SnapshotSummary(options.hash, options.visitor);
  return await readAll(source, new SnapshotDataReader(summary), options);
}

/** Passes all blocks of `source` to `reader`, and returns what that makes of them. */
export async function readAll<E, T>(
  source: SnapshotDataSource<E>,
  reader: Pick<SnapshotLoader, "block"> & { finish(digest: string): Result<T, string> },
  { pause }: ReadOptions,
): Promise<Result<T, E | string>> {
  while (true) {
    const next = source.next();
    const block = next instanceof Promise ? await next : next;
    if (!block.ok) return block;
    if (block.value === undefined) return reader.finish(source.digest ?? "");
    const taken = reader.block(block.value);
    if (!taken.ok) return taken;
    await pause(block.value.length);
  }
}
