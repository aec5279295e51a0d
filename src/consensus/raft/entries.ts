/**
 * The entries of the log in memory, packed into shared blocks of bytes. With an object and a buffer
 * per entry, 100,000 small entries would take several times their size, and garbage collection
 * would take longer. An {@link Entry} object is created each time an entry is read.
 *
 * Invariant R13: written bytes never change. So a returned payload stays valid, even after its
 * entry was truncated and replaced.
 */

import { assert, copyIfSmallView, EMPTY, limits } from "../../base/mod.ts";
import type { Entry, EntryKind, EvictedEntries, Index, Term } from "./types.ts";

const BLOCK_BYTES = 64 * 1024;
const EVICTED_BLOCK_ENTRIES = 1024;

/** In memory, each entry begins with one byte: the index of its kind in this list. */
const KINDS: readonly EntryKind[] = ["noop", "command", "membership"];

/** Consecutive entries in one buffer. An entry larger than a block has a block of its own. */
type Block = {
  readonly first: Index;
  /** Set instead of `bytes` if the block consists of one entry that is too long to copy. */
  long: Entry | undefined;
  /** The kinds and payloads of the entries. Empty once the block is evicted from memory. */
  bytes: Uint8Array;
  /** The offset in `bytes` at which each entry ends. */
  readonly ends: number[];
  readonly terms: Term[];
};

export class Entries {
  readonly #blocks: Block[] = [];
  /** The index of the next entry. */
  #next: Index;
  /** The block that was used last. Most reads are sequential, so this saves a binary search. */
  #recent: Block | undefined;
  /** How many of the oldest blocks are evicted: their payloads are only on disk. */
  #evicted = 0;
  #sizeBytes = 0;

  /** `next` is the index of the first entry. */
  constructor(next: Index, evicted?: EvictedEntries) {
    this.#next = next;
    const { terms = [], lengths = [] } = evicted ?? {};
    for (let from = 0; from < terms.length; from += EVICTED_BLOCK_ENTRIES) {
      const to = Math.min(terms.length, from + EVICTED_BLOCK_ENTRIES);
      let end = 0;
      const ends = lengths.slice(from, to).map((length) => end += 1 + length);
      this.#add({ long: undefined, bytes: EMPTY, ends, terms: terms.slice(from, to) });
      this.#next = next + to;
      this.#evicted++;
    }
  }

  /** The memory that the payloads take. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** The first index whose payload is in memory. Earlier entries have only term and length. */
  get firstInMemory(): Index {
    return this.#blocks[this.#evicted]?.first ?? this.#next;
  }

  /** Returns the entry at `index`, which must exist and be in memory. */
  at(index: Index): Entry {
    assert(index >= this.firstInMemory, "the entry is in memory");
    const block = this.#blockOf(index);
    if (block.long !== undefined) return block.long;
    const position = index - block.first;
    const start = position === 0 ? 0 : block.ends[position - 1] as number;
    return {
      index,
      term: block.terms[position] as Term,
      kind: KINDS[block.bytes[start] as number] as EntryKind,
      payload: block.bytes.subarray(start + 1, block.ends[position]),
    };
  }

  term(index: Index): Term {
    const { first, terms } = this.#blockOf(index);
    return terms[index - first] as Term;
  }

  payloadBytes(index: Index): number {
    const { first, ends } = this.#blockOf(index);
    const position = index - first;
    return (ends[position] as number) - (position === 0 ? 0 : ends[position - 1] as number) - 1;
  }

  /** Stores the next entry. A long payload is not copied, so it must not change any more. */
  push({ index, term, kind, payload }: Entry): void {
    assert(index === this.#next, "entries are contiguous");
    if (payload.length > limits.turnBytesMax) {
      const long = { index, term, kind, payload: copyIfSmallView(payload) };
      this.#add({ long, bytes: EMPTY, ends: [1 + payload.length], terms: [term] });
      this.#next++;
      return;
    }
    const { bytes, ends, terms } = this.#blockFor(1 + payload.length);
    const start = ends.at(-1) ?? 0;
    bytes[start] = KINDS.indexOf(kind);
    bytes.set(payload, start + 1);
    ends.push(start + 1 + payload.length);
    terms.push(term);
    this.#next++;
  }

  /** Drops the entries from `index` on. */
  truncate(index: Index): void {
    while (this.#blocks.length > 0 && (this.#blocks.at(-1) as Block).first >= index) {
      this.#sizeBytes -= sizeOf(this.#blocks.pop() as Block);
    }
    const last = this.#blocks.at(-1);
    if (last !== undefined && last.long === undefined) {
      this.#blocks.pop();
      const { first, bytes } = last;
      const ends = last.ends.slice(0, index - first);
      const terms = last.terms.slice(0, index - first);
      // Returned payloads may still point into the rest of the block, so it is not reused.
      this.#blocks.push({ ...last, bytes: bytes.subarray(0, ends.at(-1)), ends, terms });
    }
    this.#evicted = Math.min(this.#evicted, this.#blocks.length);
    this.#next = index;
    this.#recent = undefined;
  }

  /** Frees the blocks that contain only entries before `index`. */
  forgetBefore(index: Index): void {
    const kept = this.#blocks.findIndex(({ first, ends }) => first + ends.length > index);
    const gone = this.#blocks.splice(0, kept === -1 ? this.#blocks.length : kept);
    for (const block of gone) this.#sizeBytes -= sizeOf(block);
    this.#evicted = Math.max(0, this.#evicted - gone.length);
    this.#recent = undefined;
  }

  /**
   * Frees the oldest payloads while more than `keptBytes` are in memory. Entries after `index` and
   * the last block always stay.
   */
  evict(index: Index, keptBytes: number): void {
    while (this.#sizeBytes > keptBytes) {
      const following = this.#blocks[this.#evicted + 1];
      if (following === undefined || following.first - 1 > index) return;
      const block = this.#blocks[this.#evicted++] as Block;
      this.#sizeBytes -= sizeOf(block);
      block.long = undefined;
      block.bytes = EMPTY;
    }
  }

  #blockOf(index: Index): Block {
    let block = this.#recent;
    if (block === undefined || index < block.first || index >= block.first + block.ends.length) {
      block = this.#recent = this.#find(index);
    }
    return block;
  }

  #find(index: Index): Block {
    let [low, high] = [0, this.#blocks.length - 1];
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((this.#blocks[middle] as Block).first <= index) low = middle;
      else high = middle - 1;
    }
    const block = this.#blocks[low];
    const found = block !== undefined && index >= block.first && index < this.#next;
    assert(found, "the entry is here");
    return block;
  }

  #blockFor(lengthBytes: number): Block {
    const open = this.#blocks.at(-1);
    if (open !== undefined && (open.ends.at(-1) ?? 0) + lengthBytes <= open.bytes.length) {
      return open;
    }
    const bytes = new Uint8Array(Math.max(BLOCK_BYTES, lengthBytes));
    return this.#add({ long: undefined, bytes, ends: [], terms: [] });
  }

  #add(content: Omit<Block, "first">): Block {
    const block = { first: this.#next, ...content };
    this.#blocks.push(block);
    this.#sizeBytes += sizeOf(block);
    return block;
  }
}

function sizeOf({ long, bytes }: Block): number {
  return long?.payload.length ?? bytes.buffer.byteLength;
}
