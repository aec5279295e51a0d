/**
 * The history of a state that a snapshot has replaced. It holds its value files until it is closed.
 *
 * ```
 * former   applied u64, floor u64, floor time u64, files u32, blocks u32, then the number u32 of
 *          each file, and each block as in a checkpoint
 * ```
 */

import type { ByteReader, ByteWriter, Hash } from "../../../base/mod.ts";
import type { ValueFile, ValueStore } from "../../values/mod.ts";
import { StateFiles } from "../items/state_files.ts";
import type { Revision } from "../types.ts";
import { type FrozenHistory, History, type StoredBlock } from "./history.ts";
import { readStoredBlock, writeStoredBlock } from "./stored_block.ts";

type Stored = FrozenHistory & { readonly applied: Revision; readonly files: readonly number[] };

export class FormerHistory {
  readonly history: History;
  readonly values: ValueStore;
  readonly applied: Revision;
  readonly files: readonly ValueFile[];

  constructor(hash: Hash, values: ValueStore, stored: Stored) {
    this.history = new History({ files: new StateFiles(hash, values), usedBytes: 0 }, stored);
    this.values = values;
    this.applied = stored.applied;
    this.files = stored.files.map((number) => values.open({ number, length: 0 }));
  }

  /** Undefined if one of its files is gone, as after a start of an older release. Throws DecodeError. */
  static read(reader: ByteReader, hash: Hash, values: ValueStore): FormerHistory | undefined {
    const [applied, floor, floorTimeMs] = [reader.u64(), reader.u64(), reader.u64()];
    const [fileCount, blockCount] = [reader.u32(), reader.u32()];
    const [files, blocks]: [number[], StoredBlock[]] = [[], []];
    while (files.length < fileCount) files.push(reader.u32());
    while (blocks.length < blockCount) blocks.push(readStoredBlock(reader));
    if (!files.every((file) => values.wasFound(file))) return undefined;
    return new FormerHistory(hash, values, { applied, floor, floorTimeMs, files, blocks });
  }

  write(writer: ByteWriter): void {
    const { floor, floorTimeMs, blocks } = this.history;
    writer.u64(this.applied).u64(floor).u64(floorTimeMs).u32(this.files.length).u32(blocks.length);
    for (const { number } of this.files) writer.u32(number);
    for (const block of blocks) writeStoredBlock(writer, block);
  }

  close(): void {
    for (const file of this.files) file.release();
  }
}
