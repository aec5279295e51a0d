/**
 * Old versions of items, by their slot. They are encoded, because one command may delete all items,
 * and objects for them would take several times the memory of the items themselves.
 */

import { ByteReader, ByteWriter } from "../../../base/mod.ts";
import { readStoredItem, writeStoredItem } from "./item_codec.ts";
import type { Slot } from "./slots.ts";
import type { StoredItem } from "../types.ts";

/** Every item begins within this many bytes of the start of its chunk. */
const CHUNK_BYTES = 64 * 1024;
/** One map for all slots would pause the node when it grows, and has a limited size. */
const SLOTS_PER_MAP = 65_536;
const MAP_ENTRY_BYTES = 40;

export class KeptItems {
  sizeBytes = 0;
  /** For each slot, the number of its chunk times `CHUNK_BYTES`, plus its offset there. */
  readonly #positions: (Map<Slot, number> | undefined)[] = [];
  readonly #chunks: Uint8Array[] = [];
  #open = new ByteWriter();

  has(slot: Slot): boolean {
    return this.#positionOf(slot) !== undefined;
  }

  get(slot: Slot): StoredItem | undefined {
    const position = this.#positionOf(slot);
    if (position === undefined) return undefined;
    const chunk = this.#chunks[Math.floor(position / CHUNK_BYTES)] ?? this.#open.view();
    const reader = new ByteReader(chunk.subarray(position % CHUNK_BYTES));
    return readStoredItem(reader, reader.bytes(), reader.u64());
  }

  /** Copies `stored`. The slot must not have an old version yet. */
  add(slot: Slot, stored: StoredItem): void {
    if (this.#open.length >= CHUNK_BYTES) {
      this.#chunks.push(this.#open.view().slice());
      this.#open = new ByteWriter();
    }
    const offset = this.#open.length;
    const positions = this.#positions[Math.floor(slot / SLOTS_PER_MAP)] ??= new Map();
    positions.set(slot, this.#chunks.length * CHUNK_BYTES + offset);
    writeStoredItem(this.#open.bytes(stored.key).u64(stored.expiresMs), stored);
    this.sizeBytes += MAP_ENTRY_BYTES + this.#open.length - offset;
  }

  *slots(): Generator<Slot> {
    for (const positions of this.#positions) yield* positions?.keys() ?? [];
  }

  #positionOf(slot: Slot): number | undefined {
    return this.#positions[Math.floor(slot / SLOTS_PER_MAP)]?.get(slot);
  }
}
