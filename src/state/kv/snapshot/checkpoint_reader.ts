/** Decodes what only a checkpoint has: its value files, the places of its values, its history. */

import { type ByteReader, DecodeError } from "../../../base/mod.ts";
import type { Place } from "../../values/mod.ts";
import type { ReplicatedData } from "../data.ts";
import { isAfter } from "../history/change_block.ts";
import type { FrozenHistory, StoredBlock } from "../history/history.ts";
import type { FrozenFile } from "../items/state_files.ts";
import { FILES_BLOCK_TAG, HISTORY_BLOCK_TAG, HISTORY_FLOOR_BLOCK_TAG } from "../snapshot_data.ts";
import type { StoredItem } from "../types.ts";
import { readStoredBlock } from "../history/stored_block.ts";

/**
 * New files get higher numbers, which must still fit into 32 bits. A node that makes a file every
 * second would need over a century to get here, so a higher number is damage.
 */
const FILE_NUMBER_MAX = 4_000_000_000;

export class CheckpointReader {
  readonly #data: ReplicatedData;
  readonly #blocks: StoredBlock[] = [];
  readonly #files = new Map<number, FrozenFile>();
  #floor: Omit<FrozenHistory, "blocks"> | undefined;

  readonly decoders: Readonly<Record<number, (reader: ByteReader) => void>> = {
    [FILES_BLOCK_TAG]: (reader) => this.#readFiles(reader),
    [HISTORY_FLOOR_BLOCK_TAG]: (reader) => this.#readFloor(reader),
    [HISTORY_BLOCK_TAG]: (reader) => this.#readBlocks(reader),
  };

  constructor(data: ReplicatedData) {
    this.#data = data;
  }

  get history(): FrozenHistory | undefined {
    return this.#floor && { ...this.#floor, blocks: this.#blocks };
  }

  /** False if the history ends within a log entry, whose rest a reader would search forever. */
  get isComplete(): boolean {
    return (this.#blocks.at(-1)?.position ?? Infinity) === Infinity;
  }

  /** Stores an item. With `hasGaps`, the list of files may be among the lost blocks. */
  put(stored: StoredItem, hasGaps: boolean): void {
    const { files } = this.#data;
    if (!hasGaps) this.#checkPlace(stored);
    else if (stored.length > 0 && !files.uses(stored.file)) {
      files.restore({ number: stored.file, length: 0, neededUntil: 0 });
    }
    if (!this.#data.restoreItem(stored)) throw new DecodeError("a key that is out of order");
  }

  /** Adds the files of an older checkpoint that this one lacks, because they were cleaned since. */
  addOlderFiles(reader: ByteReader): void {
    this.#readFiles(reader, { isOlder: true });
  }

  #readFiles(reader: ByteReader, { isOlder = false } = {}): void {
    const { files, applied } = this.#data;
    for (let left = reader.u32(); left > 0; left--) {
      const file = { number: reader.u32(), length: reader.u64(), neededUntil: reader.u64() };
      if (isOlder && files.uses(file.number)) continue;
      const isPossible = file.number > 0 && file.number <= FILE_NUMBER_MAX;
      if (!isPossible || files.uses(file.number) || file.neededUntil > applied) {
        throw new DecodeError("a file that is repeated or impossible");
      }
      files.restore(file);
      this.#files.set(file.number, file);
    }
  }

  #readFloor(reader: ByteReader): void {
    this.#floor = { floor: reader.u64(), floorTimeMs: reader.u64() };
    if (this.#floor.floor > this.#data.applied) throw new DecodeError("a history of the future");
  }

  #readBlocks(reader: ByteReader): void {
    for (let left = reader.u32(); left > 0; left--) {
      const block = readStoredBlock(reader);
      const { file, length, revision } = block;
      this.#checkPlace(block);
      const last = this.#blocks.at(-1);
      // A block whose file was released before it would make the next checkpoint unreadable.
      const isHeld = length > 0 && revision <= (this.#files.get(file)?.neededUntil ?? 0);
      if (!isHeld || (last !== undefined && !isAfter(block, last))) {
        throw new DecodeError("a block of the history that is impossible or out of order");
      }
      this.#blocks.push(block);
    }
  }

  #checkPlace({ file, offset, length }: Place): void {
    if (length === 0 || offset + length <= (this.#files.get(file)?.length ?? 0)) return;
    throw new DecodeError(`a place that file ${file} does not have`);
  }
}
