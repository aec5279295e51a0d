/**
 * Loads a state from a checkpoint and a later increment, so that a start need not apply the log
 * between them.
 *
 * An increment has all that a checkpoint has except the items, so it is quick to write however many
 * there are. The items follow from those of the checkpoint and from the history, which has every
 * change since then with the place of its value. The last change of each key is merged with the
 * checkpoint's items, in the order of keys, and the digest of the increment verifies the result.
 *
 * The history does not say that cleaning has moved a value. Such an item gets its former place,
 * whose file the checkpoint or the history holds.
 */

import {
  type ByteReader,
  compareBytes,
  decode,
  DecodeError,
  EMPTY,
  err,
  ok,
  type Result,
} from "../../../base/mod.ts";
import type { ValueStore, Wanted } from "../../values/mod.ts";
import { ReplicatedData } from "../data.ts";
import { ChangeBlock, endOf } from "../history/change_block.ts";
import { ChangeSorter } from "../history/index/sorter.ts";
import { readStoredItem } from "../items/item_codec.ts";
import {
  EXPIRIES_BLOCK_TAG,
  FILES_BLOCK_TAG,
  PLACED_ITEMS_BLOCK_TAG,
  PLACED_VERSIONED_ITEMS_BLOCK_TAG,
} from "../snapshot_data.ts";
import { KvState } from "../store.ts";
import type { Revision, StoredItem } from "../types.ts";
import { CheckpointReader } from "./checkpoint_reader.ts";
import {
  readAll,
  type ReadOptions,
  SnapshotDataReader,
  type SnapshotDataSource,
} from "./loader.ts";

type IncrementSources<E> = {
  readonly checkpoint: SnapshotDataSource<E>;
  /** The index of the last entry that the checkpoint contains. */
  readonly checkpointIndex: Revision;
  readonly increment: SnapshotDataSource<E>;
  /**
   * Whether to verify the values that were written after the checkpoint. Applying the log would make
   * them anew, so a node that cannot get a damaged one from a peer must do that instead.
   */
  readonly checksValues: boolean;
};

type LoadedIncrement = {
  readonly state: KvState;
  /** How many items were written or deleted after the checkpoint. */
  readonly changes: number;
};

/** The history is read this many blocks at a time, so that neighbours share a read. */
const BLOCKS_PER_READ = 16;

/** Fails if the history does not reach back to the checkpoint, or if a value file is incomplete. */
export async function loadIncrement<E>(
  sources: IncrementSources<E>,
  options: ReadOptions & { readonly values: ValueStore },
): Promise<Result<LoadedIncrement, E | string>> {
  const data = new ReplicatedData(options.hash, options.values);
  const loaded = await loadInto(data, sources, options);
  if (!loaded.ok) data.files.close();
  return loaded;
}

async function loadInto<E>(
  data: ReplicatedData,
  { checkpoint, checkpointIndex, increment, checksValues }: IncrementSources<E>,
  options: ReadOptions,
): Promise<Result<LoadedIncrement, E | string>> {
  const places = new CheckpointReader(data);
  const reader = new SnapshotDataReader(data, places);
  const digest = await readAll(
    increment,
    { block: (one) => reader.block(one), finish: (digest: string) => ok(digest) },
    options,
  );
  if (!digest.ok) return digest;
  const merge = new ItemMerge(data, places, checkpointIndex);
  const changes = await merge.readHistory({ ...options, checksValues });
  if (!changes.ok) return changes;
  const merged = await readAll(checkpoint, merge, options);
  if (!merged.ok) return merged;
  const completed = await merge.addRest(options);
  if (!completed.ok) return completed;
  reader.countItems(data.size);
  const verified = reader.finish(digest.value);
  if (!verified.ok) return verified;
  if (!data.files.wereFound) return err("a value file is missing or too short");
  return ok({ state: new KvState(data.hash, data, places.history), changes: changes.value });
}

/** `addRest` pauses after so many changes. */
const CHANGES_PER_STEP = 4_096;

/** Adds the items of a checkpoint to `data`, with the later changes in place of the replaced ones. */
class ItemMerge {
  readonly #data: ReplicatedData;
  readonly #places: CheckpointReader;
  readonly #checkpointIndex: Revision;
  /** The last change of each key, in the order of keys: its block, and its number there. */
  readonly #blocks: ChangeBlock[] = [];
  readonly #numbers: number[] = [];
  #taken = 0;
  /** The key of the next of these changes. */
  #next: Uint8Array | undefined;

  constructor(data: ReplicatedData, places: CheckpointReader, checkpointIndex: Revision) {
    this.#data = data;
    this.#places = places;
    this.#checkpointIndex = checkpointIndex;
  }

  /** Reads and sorts the changes after the checkpoint, and returns their number. */
  async readHistory(
    { pause, checksValues }: ReadOptions & { checksValues: boolean },
  ): Promise<Result<number, string>> {
    const [{ history, isComplete }, index] = [this.#places, this.#checkpointIndex];
    if (history === undefined || history.floor > index || !isComplete) {
      return err("the history does not have all changes after the checkpoint");
    }
    const stored = history.blocks.filter(({ revision }) => revision > index);
    const sorter = new ChangeSorter();
    let count = 0;
    for (let at = 0; at < stored.length; at += BLOCKS_PER_READ) {
      const read = await this.#read(stored.slice(at, at + BLOCKS_PER_READ));
      if (!read.ok) return read;
      for (const block of read.value.map((bytes) => new ChangeBlock(bytes))) {
        const first = block.firstAfter(endOf(index));
        sorter.add(block, first, block.length);
        count += block.length - first;
        const checked = checksValues ? await this.#read(writtenPlaces(block, first)) : ok();
        if (!checked.ok) return checked;
        await pause(0);
      }
    }
    const sorting = sorter.drainLast((block, at) => {
      this.#blocks.push(block);
      this.#numbers.push(at);
    });
    for (const _step of sorting) await pause(0);
    this.#next = this.#keyOfNext();
    return ok(count);
  }

  /** Takes the next block of the checkpoint. The increment has newer forms of all other kinds. */
  block(bytes: Uint8Array): Result<void, string> {
    const read = this.#decoders[bytes[0] ?? 0];
    return read === undefined ? ok() : decode(bytes.subarray(1), read);
  }

  /** The digest of the checkpoint is of no use, because the state has moved on. */
  finish(): Result<void, string> {
    return ok();
  }

  /** Adds the keys that come after all of the checkpoint. */
  async addRest({ pause }: ReadOptions): Promise<Result<void, string>> {
    try {
      while (this.#next !== undefined) {
        this.#addNext();
        if (this.#taken % CHANGES_PER_STEP === 0) await pause(0);
      }
      return ok();
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      return err(error.message);
    }
  }

  /** Reads as for a peer, which means without a repair, because the node does not run yet. */
  async #read(places: readonly Wanted[]): Promise<Result<Uint8Array[], string>> {
    const read = await this.#data.files.store.readAll(places, "peer");
    return read.ok ? read : err(`${read.error.path}: ${read.error.reason}`);
  }

  readonly #decoders: Readonly<Record<number, (reader: ByteReader) => void>> = {
    [FILES_BLOCK_TAG]: (reader) => this.#places.addOlderFiles(reader),
    [PLACED_ITEMS_BLOCK_TAG]: (reader) => this.#readItems(reader),
    [PLACED_VERSIONED_ITEMS_BLOCK_TAG]: (reader) => this.#readItems(reader),
    [EXPIRIES_BLOCK_TAG]: (reader) => this.#readExpiries(reader),
  };

  #readItems(reader: ByteReader): void {
    for (let left = reader.u32(); left > 0; left--) {
      const stored = readStoredItem(reader, reader.bytes());
      let order = -1;
      while (order < 0) {
        order = this.#next === undefined ? 1 : compareBytes(this.#next, stored.key);
        if (order <= 0) this.#addNext();
      }
      if (order > 0) this.#add(stored);
    }
  }

  #readExpiries(reader: ByteReader): void {
    for (let left = reader.u32(); left > 0; left--) {
      const [key, expiresMs] = [reader.bytes(), reader.u64()];
      const isUnchanged = (this.#data.find(key)?.revision ?? Infinity) <= this.#checkpointIndex;
      if (isUnchanged) this.#data.restoreExpiry(key, expiresMs);
    }
  }

  #addNext(): void {
    const at = this.#taken++;
    const item = this.#blocks[at]?.written(this.#numbers[at] as number, this.#next as Uint8Array);
    if (item) this.#add(item);
    this.#next = this.#keyOfNext();
  }

  #keyOfNext(): Uint8Array | undefined {
    return this.#blocks[this.#taken]?.key(this.#numbers[this.#taken] as number);
  }

  #add(stored: StoredItem): void {
    const data = this.#data;
    if (stored.lease !== undefined && data.leases.get(stored.lease) === undefined) {
      throw new DecodeError("an item whose lease is missing");
    }
    this.#places.put(stored, false);
    if (stored.expiresMs !== 0) data.restoreExpiry(stored.key, stored.expiresMs);
  }
}

/** The values that the changes from `first` on have written, to be verified and not kept. */
function writtenPlaces(block: ChangeBlock, first: number): Wanted[] {
  const places: Wanted[] = [];
  for (let at = first; at < block.length; at++) {
    const { file = 0, offset = 0, length = 0, check = 0 } = block.written(at, EMPTY) ?? {};
    if (length > 0) places.push({ file, offset, length, check, keptBytesMax: 0 });
  }
  return places;
}
