/**
 * The keys and content types of items, packed into shared buffers (slabs). A separate buffer for
 * each item would take several times as much memory, and make garbage collection slower.
 *
 * ```
 * block    slot u32, length u32 of the rest, then key and content type
 * ```
 *
 * Invariants:
 * - S6 written bytes never change, so a view of a key stays valid. Slabs are only appended to.
 * - S7 at most a fifth of a full slab is unused. When more is, the remaining keys are moved to
 *   another slab. So a byte that is deleted causes at most four to be moved.
 */

import { setU32At, u32At } from "../../../base/mod.ts";
import { type ItemSlotTable, NO_SLAB, type Slot } from "./slots.ts";

const SLAB_BYTES = 64 * 1024;
const HEAD_BYTES = 8;

class Slab {
  readonly bytes: Uint8Array;
  /** The buffer of `bytes`. Creating a view of it is faster than calling `subarray`. */
  readonly #memory: ArrayBuffer;
  used = 0;
  liveBytes = 0;

  constructor(sizeBytes: number) {
    this.#memory = new ArrayBuffer(sizeBytes);
    this.bytes = new Uint8Array(this.#memory);
  }

  part(start: number, lengthBytes: number): Uint8Array {
    return new Uint8Array(this.#memory, start, lengthBytes);
  }

  /** Like `compareBytes`, with a part of this slab as its second argument. */
  compare(key: Uint8Array, start: number, lengthBytes: number): number {
    const { bytes } = this;
    for (let i = 0; i < key.length && i < lengthBytes; i++) {
      const difference = (key[i] as number) - (bytes[start + i] as number);
      if (difference !== 0) return difference;
    }
    return key.length - lengthBytes;
  }
}

export class SlabAllocator {
  readonly #slots: ItemSlotTable;
  /** The slabs by their number. Number 0 (NO_SLAB) is not used. */
  readonly #slabs: (Slab | undefined)[] = [undefined];
  readonly #unusedNumbers: number[] = [];
  /** The number of the slab to which keys are appended. */
  #open = NO_SLAB;
  #sizeBytes = 0;
  #itemBytes = 0;

  constructor(slots: ItemSlotTable) {
    this.#slots = slots;
  }

  /** The size of all slabs, including unused bytes. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** The part of `sizeBytes` that is no key or content type of a present item. */
  get unusedBytes(): number {
    return this.#sizeBytes - this.#itemBytes;
  }

  /** The slab of `slot`, in which its key begins at its offset. */
  of(slot: Slot): Slab {
    return this.#slab(this.#slots.slab(slot));
  }

  /** Stores key and content type of the item in `slot`, which must have none. */
  put(slot: Slot, key: Uint8Array, type: Uint8Array): void {
    const at = this.#reserve(slot, key.length + type.length);
    const { bytes } = this.of(slot);
    bytes.set(key, at);
    if (type.length > 0) bytes.set(type, at + key.length);
    this.#slots.measure(slot, key.length, type.length);
    this.#itemBytes += key.length + type.length;
  }

  /** Frees key and content type of the item in `slot`. */
  release(slot: Slot): void {
    const number = this.#slots.slab(slot);
    const lengthBytes = this.#slots.keyBytes(slot) + this.#slots.typeBytes(slot);
    this.#slab(number).liveBytes -= HEAD_BYTES + lengthBytes;
    this.#itemBytes -= lengthBytes;
    this.#slots.place(slot, NO_SLAB, 0);
    if (number !== this.#open) this.#tidy(number);
  }

  /** Makes room for `slot` in the open slab, and returns its offset there. */
  #reserve(slot: Slot, lengthBytes: number): number {
    const blockBytes = HEAD_BYTES + lengthBytes;
    // Compacting the full slab moves keys into the new one, which may fill that too.
    while (!this.#hasRoomFor(blockBytes)) {
      const full = this.#open;
      this.#open = this.#unusedNumbers.pop() ?? this.#slabs.length;
      const slab = this.#slabs[this.#open] = new Slab(Math.max(SLAB_BYTES, 8 * blockBytes));
      this.#sizeBytes += slab.bytes.length;
      if (full !== NO_SLAB) this.#tidy(full);
    }
    const slab = this.#slab(this.#open);
    const at = slab.used + HEAD_BYTES;
    setU32At(slab.bytes, slab.used, slot);
    setU32At(slab.bytes, slab.used + 4, lengthBytes);
    this.#slots.place(slot, this.#open, at);
    slab.used += blockBytes;
    slab.liveBytes += blockBytes;
    return at;
  }

  #hasRoomFor(blockBytes: number): boolean {
    const slab = this.#slabs[this.#open];
    return slab !== undefined && slab.used + blockBytes <= slab.bytes.length;
  }

  #slab(number: number): Slab {
    return this.#slabs[number] as Slab;
  }

  /** Compacts a slab that is more than a fifth unused (invariant S7), by moving its keys away. */
  #tidy(number: number): void {
    const slab = this.#slab(number);
    if (5 * slab.liveBytes >= 4 * slab.bytes.length) return;
    for (let at = 0; at < slab.used;) {
      const slot = u32At(slab.bytes, at);
      const start = at + HEAD_BYTES;
      at = start + u32At(slab.bytes, at + 4);
      if (this.#slots.slab(slot) !== number || this.#slots.offset(slot) !== start) continue;
      const moved = this.#reserve(slot, at - start);
      this.of(slot).bytes.set(slab.bytes.subarray(start, at), moved);
    }
    this.#slabs[number] = undefined;
    this.#unusedNumbers.push(number);
    this.#sizeBytes -= slab.bytes.length;
  }
}
