/**
 * The bytes of items, packed into shared buffers (slabs). A separate buffer for each small item
 * would take more than half as much memory again, and make garbage collection slower.
 *
 * ```
 * block    slot u32, length u32 of the rest, then key, content type and value
 * ```
 *
 * Long values are not copied, because allocating 8 MiB may take 50 ms. Such an item has a slab of
 * its own with key and content type, next to the value that came with the command.
 *
 * Overwrites use up slabs quickly. If the garbage collector had to find them, it would go through
 * the whole heap twice a second, and delay requests each time. So a slab counts its users, and is
 * freed by the last one.
 *
 * Invariants:
 * - S6 written bytes never change, and an array that leaves this folder stays valid. Slabs are only
 *   appended to, and one that has handed out ("lent") a view of its memory is left to the garbage
 *   collector.
 * - S7 at most a fifth of a full slab is unused. When more is, the remaining items are moved to
 *   another slab. So a byte that is overwritten or deleted causes at most four to be moved.
 */

import {
  copyIfSmallView,
  EMPTY,
  invariant,
  limits,
  pooledBytes,
  setU32At,
  u32At,
} from "../../base/mod.ts";
import { type ItemSlotTable, NO_SLAB, type Slot } from "./slots.ts";

const SLAB_BYTES = 64 * 1024;
/** Items above this size get a slab of their own, so shared slabs waste little at their end. */
const SHARED_BYTES_MAX = SLAB_BYTES / 8;
const HEAD_BYTES = 8;
const CACHE_LINE_BYTES = 64;
const FETCHED_BYTES_MAX = 1024;

export class Slab {
  /** The slab's memory. The next change of an item may free it, unless `hold` was called. */
  readonly bytes: Uint8Array;
  /** The memory that the slab takes, including a long value that it refers to. */
  readonly sizeBytes: number;
  /** The buffer of `bytes`. Creating a view of it is faster than calling `subarray`. */
  readonly #memory: ArrayBuffer;
  readonly #longValue: Uint8Array | undefined;
  /** Whether the slab holds many small items. Otherwise it holds one large item. */
  readonly isShared: boolean;
  used = 0;
  liveBytes = 0;
  /** The reference count. The creator of the slab holds the first reference. */
  #users = 1;
  #isLent = false;

  /** Without `ownBytes`, the slab is shared by many items. */
  constructor(ownBytes?: number, longValue?: Uint8Array) {
    const sizeBytes = ownBytes ?? SLAB_BYTES;
    this.isShared = ownBytes === undefined;
    this.#memory = new ArrayBuffer(sizeBytes);
    this.bytes = new Uint8Array(this.#memory);
    this.#longValue = longValue;
    this.sizeBytes = sizeBytes + (longValue?.buffer.byteLength ?? 0);
  }

  /** Takes a reference, which keeps the bytes valid until `drop` is called. */
  hold(): void {
    this.#checkUsable();
    this.#users++;
  }

  drop(): void {
    if (--this.#users === 0 && !this.#isLent) this.#memory.transfer(0);
  }

  /** Stops `drop` from freeing the memory, so that views of it stay valid while they are in use. */
  lend(): void {
    this.#checkUsable();
    this.#isLent = true;
  }

  /** A view of some bytes. It stays valid, as the slab is then left to the garbage collector. */
  part(start: number, lengthBytes: number): Uint8Array {
    this.lend();
    return new Uint8Array(this.#memory, start, lengthBytes);
  }

  /** An item's value: the separately stored long value if there is one, or a view at `start`. */
  value(start: number, lengthBytes: number): Uint8Array {
    return this.#longValue ?? this.part(start, lengthBytes);
  }

  /** An item's value, copied if the slab is shared, so that it keeps no other items in memory. */
  valueCopy(start: number, lengthBytes: number): Uint8Array {
    if (!this.isShared) return this.value(start, lengthBytes);
    const copy = pooledBytes(lengthBytes);
    copy.set(new Uint8Array(this.#memory, start, lengthBytes));
    return copy;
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

  hasRoomFor(lengthBytes: number): boolean {
    return this.used + lengthBytes <= this.bytes.length;
  }

  get isWasteful(): boolean {
    return 5 * this.liveBytes < 4 * this.bytes.length;
  }

  #checkUsable(): void {
    invariant("S6", this.#users > 0 || this.#isLent, () => "a slab is used after it was freed");
  }
}

/** Packs copies of old items into new buffers, so that their original buffers can be freed. */
export class ItemCopyAllocator {
  #open: Slab | undefined;

  /**
   * Copies the first `length` bytes of an item to the end of a slab, and returns that slab. The
   * caller must `hold` or `lend` it.
   */
  add({ slab: { bytes }, offset }: { slab: Slab; offset: number }, length: number): Slab {
    if (this.#open?.hasRoomFor(length) !== true) {
      this.#open?.drop();
      this.#open = new Slab();
    }
    const slab = this.#open;
    slab.bytes.set(bytes.subarray(offset, offset + length), slab.used);
    slab.used += length;
    return slab;
  }
}

export class SlabAllocator {
  readonly #slots: ItemSlotTable;
  /** The slabs by their number. Number 0 (NO_SLAB) is not used. */
  readonly #slabs: (Slab | undefined)[] = [undefined];
  readonly #unusedNumbers: number[] = [];
  /** The number of the slab to which new items are appended. */
  #open: number;
  /**
   * The number of the slab to which compaction moves items. New items go elsewhere, because the
   * history keeps their slabs in memory, and moved items would count towards its limit.
   */
  #openForMoved = NO_SLAB;
  /** Slabs that the last write emptied. Freeing them waits, as the replaced item may be read. */
  readonly #emptied: Slab[] = [];
  #sizeBytes = 0;
  #itemBytes = 0;

  constructor(slots: ItemSlotTable) {
    this.#slots = slots;
    this.#open = this.#add(new Slab());
  }

  /** The size of all slabs, including unused bytes. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** The part of `sizeBytes` that is no key, content type or value of a present item. */
  get unusedBytes(): number {
    return this.#sizeBytes - this.#itemBytes;
  }

  /** The slab of `slot`, in which its bytes begin at its offset. */
  of(slot: Slot): Slab {
    return this.#slab(this.#slots.slab(slot));
  }

  /**
   * Prefetches the items into the processor's cache by reading one byte of each cache line, and
   * returns the sum of these bytes. The inner loop goes across the items, so that many reads are in
   * flight at once. The processor prefetches the rest of long items by itself. Deleted items are
   * skipped.
   */
  fetch(slots: Uint32Array): number {
    const { length } = slots;
    const [starts, ends] = [new Array<number>(length), new Array<number>(length)];
    const slabs = new Array<Uint8Array>(length);
    for (let i = 0; i < length; i++) starts[i] = this.#slots.offset(slots[i] as Slot);
    let longest = 0;
    for (let i = 0; i < length; i++) {
      const slot = slots[i] as Slot;
      const bytes = slabs[i] = this.#slabs[this.#slots.slab(slot)]?.bytes ?? EMPTY;
      const size = Math.min(FETCHED_BYTES_MAX, this.#slots.bytes(slot));
      ends[i] = Math.min(bytes.length, (starts[i] as number) + size);
      longest = Math.max(longest, size);
    }
    let sum = 0;
    for (let line = 0; line < longest; line += CACHE_LINE_BYTES) {
      for (let i = 0; i < length; i++) {
        const at = (starts[i] as number) + line;
        if (at < (ends[i] as number)) sum += (slabs[i] as Uint8Array)[at] as number;
      }
    }
    return sum;
  }

  /**
   * Stores the bytes of an item in `slot`, which must have none. A long value is not copied, so it
   * must not change any more.
   */
  put(slot: Slot, key: Uint8Array, type: Uint8Array, value: Uint8Array): void {
    const isLong = value.length > limits.turnBytesMax;
    const lengthBytes = key.length + type.length + value.length;
    const { bytes, at } = isLong
      ? this.#addLong(slot, key.length + type.length, copyIfSmallView(value))
      : this.#reserve(slot, lengthBytes, this.#slabForNew(HEAD_BYTES + lengthBytes));
    bytes.set(key, at);
    if (type.length > 0) bytes.set(type, at + key.length);
    if (!isLong) bytes.set(value, at + key.length + type.length);
    this.#slots.measure(slot, key.length, type.length, value.length);
    this.#itemBytes += lengthBytes;
  }

  /** Frees the bytes of the item in `slot`. They can still be read until the next call. */
  release(slot: Slot): void {
    while (this.#emptied.length > 0) this.#emptied.pop()?.drop();
    const number = this.#slots.slab(slot);
    const slab = this.#slab(number);
    const lengthBytes = this.#slots.bytes(slot);
    slab.liveBytes -= HEAD_BYTES + lengthBytes;
    this.#itemBytes -= lengthBytes;
    this.#slots.place(slot, NO_SLAB, 0);
    if (number !== this.#open && number !== this.#openForMoved) this.#tidy(number);
  }

  /** Adds a slab for one item with a long value. The slab refers to `value` without copying it. */
  #addLong(slot: Slot, lengthBytes: number, value: Uint8Array): { bytes: Uint8Array; at: number } {
    const slab = new Slab(lengthBytes, value);
    this.#slots.place(slot, this.#add(slab), 0);
    return { bytes: slab.bytes, at: 0 };
  }

  #reserve(slot: Slot, lengthBytes: number, number: number): { bytes: Uint8Array; at: number } {
    const slab = this.#slab(number);
    const at = slab.used + HEAD_BYTES;
    setU32At(slab.bytes, slab.used, slot);
    setU32At(slab.bytes, slab.used + 4, lengthBytes);
    this.#slots.place(slot, number, at);
    slab.used += HEAD_BYTES + lengthBytes;
    slab.liveBytes += HEAD_BYTES + lengthBytes;
    return { bytes: slab.bytes, at };
  }

  #slabForNew(lengthBytes: number): number {
    if (lengthBytes > SHARED_BYTES_MAX) return this.#add(new Slab(lengthBytes));
    if (!this.#slab(this.#open).hasRoomFor(lengthBytes)) {
      const full = this.#open;
      this.#open = this.#add(new Slab());
      this.#tidy(full);
    }
    return this.#open;
  }

  #slabForMoved(lengthBytes: number): number {
    const last = this.#openForMoved;
    if (this.#slabs[last]?.hasRoomFor(lengthBytes)) return last;
    this.#openForMoved = this.#add(new Slab());
    // Compacting the full slab fills at most four fifths of the new one, so the item still fits.
    if (last !== NO_SLAB) this.#tidy(last);
    return this.#openForMoved;
  }

  #add(slab: Slab): number {
    const number = this.#unusedNumbers.pop() ?? this.#slabs.length;
    this.#slabs[number] = slab;
    this.#sizeBytes += slab.sizeBytes;
    return number;
  }

  #slab(number: number): Slab {
    return this.#slabs[number] as Slab;
  }

  /**
   * Compacts a slab that is more than a fifth unused (invariant S7), by moving its items to another
   * slab. The history may keep the old slab in memory.
   */
  #tidy(number: number): void {
    const slab = this.#slab(number);
    if (!slab.isWasteful) return;
    for (let at = 0; at < slab.used;) {
      const slot = u32At(slab.bytes, at);
      const start = at + HEAD_BYTES;
      at = start + u32At(slab.bytes, at + 4);
      if (this.#slots.slab(slot) !== number || this.#slots.offset(slot) !== start) continue;
      const moved = this.#reserve(slot, at - start, this.#slabForMoved(HEAD_BYTES + at - start));
      moved.bytes.set(slab.bytes.subarray(start, at), moved.at);
    }
    this.#slabs[number] = undefined;
    this.#unusedNumbers.push(number);
    this.#emptied.push(slab);
    this.#sizeBytes -= slab.sizeBytes;
  }
}
