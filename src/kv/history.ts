/**
 * The latest changes of items, for watches. The history is not replicated: each node has the
 * changes since its start, or since the last snapshot that it received.
 *
 * Invariants:
 * - S9 no change after `floor` is missing. The oldest changes are removed first, and all changes of
 *   one entry together.
 * - The number of changes and the bytes of their keys and values are limited.
 */

import { assert, EMPTY, hasPrefix, limits } from "../base/mod.ts";
import { ContentTypes, type StoredItem } from "./items.ts";
import { Slab } from "./slabs.ts";
import type { Item, Revision } from "./types.ts";

/** The position after change `position` of entry `revision`; Infinity: after all of its changes. */
export type Cursor = { readonly revision: Revision; readonly position: number };

export type ChangeQuery = {
  /** The most changes to examine. */
  readonly countMax: number;
  /** The most bytes of keys and values to return. A single larger change is returned anyway. */
  readonly bytesMax: number;
  /** Absent: all keys. */
  readonly prefix?: Uint8Array;
};

export type ChangeBatch = {
  readonly changes: readonly Change[];
  /** The position after all examined changes. */
  readonly upTo: Cursor;
  /** Whether there are further changes. */
  readonly more: boolean;
};

/** One change of one key. */
export class Change {
  readonly revision: Revision;
  /** The position among the changes of the same entry. */
  readonly position: number;
  readonly deleted: boolean;
  readonly key: Uint8Array;
  /** 0: never. */
  readonly expiresMs: number;
  readonly #slab: Slab;
  readonly #typeAt: number;
  readonly #valueAt: number;
  readonly #length: number;

  constructor(ring: Ring, place: number) {
    this.revision = ring.revisions[place] as number;
    this.position = ring.positions[place] as number;
    this.deleted = ring.deletions[place] === 1;
    this.expiresMs = ring.expiriesMs[place] as number;
    const slab = this.#slab = ring.slabs[place] as Slab;
    const start = ring.offsets[place] as number;
    this.#typeAt = start + (ring.keyBytes[place] as number);
    this.#valueAt = this.#typeAt + (ring.typeBytes[place] as number);
    this.#length = ring.lengths[place] as number;
    this.key = slab.bytes.subarray(start, this.#typeAt);
  }

  /** The new item. Do not use it for a deletion. */
  get item(): Item {
    const { revision, expiresMs } = this;
    const value = this.#slab.value(this.#valueAt, this.#length);
    const contentType = TYPES.text(this.#slab.bytes, this.#typeAt, this.#valueAt);
    return { value, contentType, revision, ...expiresMs !== 0 && { expiresMs } };
  }
}

const TYPES = new ContentTypes();
const CAPACITY_MIN = 1024;
const KEY_SLAB_BYTES = 16 * 1024;

export class History {
  #ring = new Ring(CAPACITY_MIN);
  /** Changes are numbered. The ring has those from `#head` up to, but without, `#end`. */
  #head = 0;
  #end = 0;
  #bytes = 0;
  #floor: Revision;
  #deletedKeys = new Slab(0);

  /** Begins after the entry `floor`. */
  constructor(floor: Revision) {
    this.#floor = floor;
  }

  /** The last entry whose changes are not here. */
  get floor(): Revision {
    return this.#floor;
  }

  /** `stored` is the new item, or the deleted one. */
  add(revision: Revision, position: number, stored: StoredItem, deleted: boolean): void {
    if (this.#end - this.#head === this.#ring.capacity) this.#grow();
    const isFirst = this.#end === this.#head;
    assert(isFirst || this.#comesAfterLast(revision, position), "changes come in their order");
    this.#ring.set(this.#end, { revision, position }, stored, deleted);
    if (deleted) this.#copyKey(this.#ring.place(this.#end), stored.key);
    this.#bytes += this.#ring.sizeBytes(this.#end++);
    while (this.#isFull && this.#ring.revision(this.#head) < revision) this.#dropOldestEntry();
  }

  /** The next changes after `cursor` with a prefix; null when some of them were removed. */
  since(cursor: Cursor, { countMax, bytesMax, prefix = EMPTY }: ChangeQuery): ChangeBatch | null {
    const whole = this.#isWholeBehind(cursor);
    if (!whole) return null;
    const changes: Change[] = [];
    const first = this.#firstBehind(cursor);
    const end = Math.min(this.#end, first + countMax);
    let at = first;
    for (let bytes = 0; at < end; at++) {
      if (!hasPrefix(this.#ring.key(at), prefix)) continue;
      bytes += this.#ring.sizeBytes(at);
      if (bytes > bytesMax && changes.length > 0) break;
      changes.push(new Change(this.#ring, this.#ring.place(at)));
    }
    const upTo = at === first ? cursor : this.#ring.cursor(at - 1);
    return { changes, upTo, more: at < this.#end };
  }

  /** Calls `visit` with the key of each change after `cursor`. False when some were removed. */
  keysSince(cursor: Cursor, visit: (key: Uint8Array) => void): boolean {
    if (!this.#isWholeBehind(cursor)) return false;
    for (let at = this.#firstBehind(cursor); at < this.#end; at++) visit(this.#ring.key(at));
    return true;
  }

  /** In the slab of its item, a deleted key would keep all values of that slab in memory. */
  #copyKey(place: number, key: Uint8Array): void {
    if (!this.#deletedKeys.hasRoomFor(key.length)) {
      this.#deletedKeys = new Slab(Math.max(KEY_SLAB_BYTES, key.length));
    }
    const slab = this.#ring.slabs[place] = this.#deletedKeys;
    this.#ring.offsets[place] = slab.used;
    slab.bytes.set(key, slab.used);
    slab.used += key.length;
  }

  #isWholeBehind({ revision, position }: Cursor): boolean {
    return revision > this.#floor || (revision === this.#floor && position === Infinity);
  }

  get #isFull(): boolean {
    return this.#end - this.#head > limits.historyChangesMax ||
      this.#bytes > limits.historyBytesMax;
  }

  #comesAfterLast(revision: Revision, position: number): boolean {
    const place = this.#ring.place(this.#end - 1);
    const last = this.#ring.revisions[place] as number;
    return revision === last ? position > (this.#ring.positions[place] as number) : revision > last;
  }

  #dropOldestEntry(): void {
    const revision = this.#ring.revision(this.#head);
    for (; this.#ring.revision(this.#head) === revision; this.#head++) {
      this.#bytes -= this.#ring.sizeBytes(this.#head);
      this.#ring.clear(this.#head);
    }
    this.#floor = revision;
  }

  #firstBehind(cursor: Cursor): number {
    let [low, high] = [this.#head, this.#end];
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (this.#ring.isBehind(middle, cursor)) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  #grow(): void {
    const larger = new Ring(2 * this.#ring.capacity);
    for (let at = this.#head; at < this.#end; at++) larger.copy(at, this.#ring);
    this.#ring = larger;
  }
}

/**
 * A ring buffer with one array per field. A change is at its number modulo the capacity. With an
 * object for each of up to 65,536 changes, garbage collection would take longer.
 */
class Ring {
  readonly capacity: number;
  readonly revisions: Float64Array;
  readonly positions: Uint32Array;
  readonly deletions: Uint8Array;
  readonly expiriesMs: Float64Array;
  /** Where key, content type and value are stored. Of a deleted item, only the key is used. */
  readonly slabs: (Slab | undefined)[];
  readonly offsets: Uint32Array;
  readonly keyBytes: Uint32Array;
  readonly typeBytes: Uint32Array;
  readonly lengths: Uint32Array;

  constructor(capacity: number) {
    this.capacity = capacity;
    this.revisions = new Float64Array(capacity);
    this.positions = new Uint32Array(capacity);
    this.deletions = new Uint8Array(capacity);
    this.expiriesMs = new Float64Array(capacity);
    this.slabs = new Array(capacity).fill(undefined);
    this.offsets = new Uint32Array(capacity);
    this.keyBytes = new Uint32Array(capacity);
    this.typeBytes = new Uint32Array(capacity);
    this.lengths = new Uint32Array(capacity);
  }

  place(at: number): number {
    return at % this.capacity;
  }

  set(at: number, { revision, position }: Cursor, stored: StoredItem, deleted: boolean): void {
    const place = this.place(at);
    this.revisions[place] = revision;
    this.positions[place] = position;
    this.deletions[place] = deleted ? 1 : 0;
    this.expiriesMs[place] = deleted ? 0 : stored.expiresMs;
    this.slabs[place] = stored.slab;
    this.offsets[place] = stored.offset;
    this.keyBytes[place] = stored.keyBytes;
    this.typeBytes[place] = deleted ? 0 : stored.typeBytes;
    this.lengths[place] = deleted ? 0 : stored.length;
  }

  /** Drops the reference to the bytes of a change, so that they can be freed. */
  clear(at: number): void {
    this.slabs[this.place(at)] = undefined;
  }

  copy(at: number, from: Ring): void {
    const [place, source] = [this.place(at), from.place(at)];
    this.revisions[place] = from.revisions[source] as number;
    this.positions[place] = from.positions[source] as number;
    this.deletions[place] = from.deletions[source] as number;
    this.expiriesMs[place] = from.expiriesMs[source] as number;
    this.slabs[place] = from.slabs[source];
    this.offsets[place] = from.offsets[source] as number;
    this.keyBytes[place] = from.keyBytes[source] as number;
    this.typeBytes[place] = from.typeBytes[source] as number;
    this.lengths[place] = from.lengths[source] as number;
  }

  revision(at: number): Revision {
    return this.revisions[this.place(at)] as number;
  }

  cursor(at: number): Cursor {
    const place = this.place(at);
    const position = this.positions[place] as number;
    return { revision: this.revisions[place] as number, position };
  }

  key(at: number): Uint8Array {
    const place = this.place(at);
    const start = this.offsets[place] as number;
    const { bytes } = this.slabs[place] as Slab;
    return bytes.subarray(start, start + (this.keyBytes[place] as number));
  }

  /** Bytes of key and value. */
  sizeBytes(at: number): number {
    const place = this.place(at);
    return (this.keyBytes[place] as number) + (this.lengths[place] as number);
  }

  /** Whether the change `at` comes after the cursor. */
  isBehind(at: number, { revision, position }: Cursor): boolean {
    const place = this.place(at);
    const own = this.revisions[place] as number;
    return own === revision ? this.positions[place] as number > position : own > revision;
  }
}
