/**
 * Old versions of items, by their slot. They are encoded, because one command may delete all items,
 * and objects for them would take several times the memory of the items themselves.
 */

import { ByteReader, ByteWriter, EMPTY, lengthOf } from "../../../base/mod.ts";
import { readStoredItem, writeStoredItem } from "./item_codec.ts";
import type { Slot } from "./slots.ts";
import type { StoredItem } from "../types.ts";

const CHUNK_BYTES = 64 * 1024;
/** More than an item takes besides its key. */
const FIELD_BYTES_MAX = 512;
/** One map for all slots would pause the node when it grows, and has a limited size. */
const SLOTS_PER_MAP = 65_536;
const MAP_ENTRY_BYTES = 40;

export class KeptItems {
  sizeBytes = 0;
  /** For each slot, the number of its chunk times `CHUNK_BYTES`, plus its offset there. */
  readonly #positions: (Map<Slot, number> | undefined)[] = [];
  readonly #chunks: Uint8Array[] = [];
  #open = new ByteWriter();

  /** Items that are added from now on have this position or a later one. */
  get end(): number {
    return this.#chunks.length * CHUNK_BYTES + this.#open.length;
  }

  /** Whether `slot` was added at the position `from` or later. */
  has(slot: Slot, from: number): boolean {
    return (this.#positionOf(slot) ?? -1) >= from;
  }

  get(slot: Slot, from: number): StoredItem | undefined {
    const position = this.#positionOf(slot) ?? -1;
    if (position < from) return undefined;
    const chunk = this.#chunks[Math.floor(position / CHUNK_BYTES)] ?? this.#open.view();
    const reader = new ByteReader(chunk.subarray(position % CHUNK_BYTES));
    return readStoredItem(reader, reader.bytes(), reader.u64());
  }

  /** Copies `stored`. The slot must not have an old version yet. */
  add(slot: Slot, stored: StoredItem): void {
    if (this.#open.length + stored.key.length + FIELD_BYTES_MAX > CHUNK_BYTES) {
      this.#chunks.push(this.#open.view());
      this.#open = new ByteWriter(CHUNK_BYTES);
    }
    const position = this.end;
    (this.#positions[Math.floor(slot / SLOTS_PER_MAP)] ??= new Map()).set(slot, position);
    writeStoredItem(this.#open.bytes(stored.key).u64(stored.expiresMs), stored);
    this.sizeBytes += MAP_ENTRY_BYTES + this.end - position;
  }

  /** Frees the chunks that end before `position`. Their items cannot be read any more. */
  freeBefore(position: number): void {
    const count = Math.floor(position / CHUNK_BYTES);
    this.sizeBytes -= lengthOf(this.#chunks.slice(0, count));
    this.#chunks.fill(EMPTY, 0, count);
  }

  #positionOf(slot: Slot): number | undefined {
    return this.#positions[Math.floor(slot / SLOTS_PER_MAP)]?.get(slot);
  }
}
