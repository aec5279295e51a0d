/**
 * The log in memory: all entries after `base`, and which of them are already on disk. Old
 * entries may be evicted: then their terms stay here, and their payloads are only on disk.
 *
 * Invariants:
 * - R1 entries are contiguous, their terms never decrease, and none is at or below `base`.
 * - R2 base ≤ stable ≤ written ≤ last. Entries up to `written` were given to storage, those up to
 *   `stable` are durable.
 * - R3 a completed write makes only those of its entries stable that were not truncated since.
 *   Other entries may have taken their indexes, and these are not on disk yet.
 */

import { invariant } from "../../base/mod.ts";
import { Entries } from "./entries.ts";
import type { Entry, EvictedEntries, Index, Position, Term, WriteId } from "./types.ts";

/** A write that is not durable yet. `last` is its last index, which a truncation lowers. */
type Pending = { readonly id: WriteId; readonly truncateFrom: Index | undefined; last: Index };

/** The approximate size of an entry without its payload, in messages and in memory. */
const ENTRY_OVERHEAD_BYTES = 32;

export function entryBytes(entry: Entry): number {
  return entry.payload.length + ENTRY_OVERHEAD_BYTES;
}

export class Log {
  #base: Position;
  #last: Position;
  #entries: Entries;
  #written: Index;
  #stable: Index;
  #pending: Pending[] = [];
  /** The index from which the next write must truncate the log on disk, if it must. */
  #truncatedFrom: Index | undefined;

  /** Creates the log from the entries that were recovered from disk, which count as durable. */
  constructor(base: Position, entries: readonly Entry[], evicted?: EvictedEntries) {
    const { terms = [] } = evicted ?? {};
    const index = base.index + terms.length;
    this.#base = base;
    this.#last = { index, term: terms.at(-1) ?? base.term };
    this.#entries = new Entries(base.index + 1, evicted);
    const first = entries.findLastIndex((entry) => terms.length > 0 && entry.index <= index) + 1;
    for (const entry of entries.slice(first)) this.append(entry);
    this.#written = this.#stable = this.#last.index;
  }

  get base(): Position {
    return this.#base;
  }

  /** The index of the first entry in this log, or of the next one if it is empty. */
  get first(): Index {
    return this.#base.index + 1;
  }

  get last(): Position {
    return this.#last;
  }

  /** All entries up to this index are on this node's disk. */
  get stable(): Index {
    return this.#stable;
  }

  /** The memory that the payloads take. */
  get sizeBytes(): number {
    return this.#entries.sizeBytes;
  }

  /** Whether the entry at `index` is in this log, but must be read from disk. */
  isEvicted(index: Index): boolean {
    return this.#holds(index) && index < this.#entries.firstInMemory;
  }

  /** Frees the payloads of committed, synced entries while more than `keptBytes` are in memory. */
  evict(committed: Index, keptBytes: number): void {
    this.#entries.evict(Math.min(committed, this.#stable), keptBytes);
  }

  /** The size of the entry at `index` as `entryBytes` counts it, even if the entry is evicted. */
  bytesAt(index: Index): number {
    return this.#entries.payloadBytes(index) + ENTRY_OVERHEAD_BYTES;
  }

  /** The term of the entry at `index`; undefined when this log does not have it. */
  term(index: Index): Term | undefined {
    if (index === this.#base.index) return this.#base.term;
    return this.#holds(index) ? this.#entries.term(index) : undefined;
  }

  matches(position: Position): boolean {
    return this.term(position.index) === position.term;
  }

  /** Whether a log ending at `other` is at least as up to date as this one (Raft thesis §3.6.1). */
  notAheadOf(other: Position): boolean {
    const last = this.#last;
    return other.term > last.term || (other.term === last.term && other.index >= last.index);
  }

  entry(index: Index): Entry {
    invariant("R1", this.#holds(index), () => `no entry ${index} in ${this.describe()}`);
    return this.#entries.at(index);
  }

  /**
   * The entries `from` to `to`, inclusive, limited by `countMax` and `bytesMax`. The first entry is
   * returned even if it is larger than `bytesMax`.
   */
  slice(from: Index, to: Index, countMax: number, bytesMax: number): Entry[] {
    const entries: Entry[] = [];
    let bytes = 0;
    const end = Math.min(to, this.#last.index);
    for (let index = from; index <= end && entries.length < countMax; index++) {
      const entry = this.entry(index);
      bytes += entryBytes(entry);
      if (entries.length > 0 && bytes > bytesMax) break;
      entries.push(entry);
    }
    return entries;
  }

  /** The terms of the entries from `from` on that are only on disk, limited as in `slice`. */
  evictedTerms(from: Index, countMax: number, bytesMax: number): Term[] {
    const terms: Term[] = [];
    let bytes = 0;
    for (let index = from; this.isEvicted(index) && terms.length < countMax; index++) {
      bytes += this.bytesAt(index);
      if (terms.length > 0 && bytes > bytesMax) break;
      terms.push(this.#entries.term(index));
    }
    return terms;
  }

  append(entry: Entry): void {
    const last = this.#last;
    invariant(
      "R1",
      entry.index === last.index + 1 && entry.term >= last.term,
      () => `appending ${entry.index}@${entry.term} after ${last.index}@${last.term}`,
    );
    this.#entries.push(entry);
    this.#last = { index: entry.index, term: entry.term };
  }

  /** Drops the entries from `index` on. */
  truncate(index: Index): void {
    invariant(
      "R1",
      this.#holds(index),
      () => `truncating from ${index} in ${this.describe()}`,
    );
    this.#entries.truncate(index);
    const term = this.term(index - 1) as Term; // exists: `index - 1` is the base or an entry
    this.#last = { index: index - 1, term };
    if (index <= this.#written) {
      this.#truncatedFrom = Math.min(index, this.#truncatedFrom ?? index);
      this.#written = index - 1;
      this.#stable = Math.min(this.#stable, index - 1);
      for (const write of this.#pending) write.last = Math.min(write.last, index - 1);
    }
  }

  /** Removes the entries up to `index`, which a durable snapshot covers. */
  compact(index: Index): void {
    const term = this.term(index);
    invariant("R1", term !== undefined, () => `compacting to ${index} in ${this.describe()}`);
    this.#entries.forgetBefore(index + 1);
    this.#base = { index, term };
    this.#written = Math.max(this.#written, index);
    this.#stable = Math.max(this.#stable, index);
  }

  /**
   * Replaces the whole log by a durable snapshot at `position`, which contradicts the entries here.
   * The next write truncates the log on disk after `previous`, the index of the previous snapshot.
   */
  reset(position: Position, previous: Index): void {
    if (this.#written > previous) this.#truncatedFrom = previous + 1;
    this.#entries = new Entries(position.index + 1);
    this.#base = this.#last = position;
    this.#written = this.#stable = position.index;
    for (const write of this.#pending) write.last = 0;
  }

  /** The index up to which entries were handed to storage. They need not be durable yet. */
  get written(): Index {
    return this.#written;
  }

  /** Whether there are entries or a truncation that storage has not been given yet. */
  get hasUnwritten(): boolean {
    return this.#written < this.#last.index || this.#truncatedFrom !== undefined;
  }

  get unwrittenBytes(): number {
    const entries = this.slice(this.#written + 1, this.#last.index, Infinity, Infinity);
    return entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
  }

  /** The index just before the first command that storage has not been given, or the last index. */
  get lastBeforeCommand(): Index {
    let index = this.#written;
    while (index < this.#last.index && this.entry(index + 1).kind !== "command") index++;
    return index;
  }

  /** Takes the unwritten entries up to `to` as write `id`. Call `stored` when it is durable. */
  takeUnwritten(
    id: WriteId,
    to = this.#last.index,
  ): { truncateFrom?: Index; entries: readonly Entry[] } {
    invariant(
      "R3",
      id > (this.#pending.at(-1)?.id ?? 0),
      () => `write ${id} after ${this.#pending.at(-1)?.id}`,
    );
    const truncateFrom = this.#truncatedFrom;
    const entries = this.slice(this.#written + 1, to, Infinity, Infinity);
    this.#truncatedFrom = undefined;
    this.#written = to;
    this.#pending.push({ id, truncateFrom, last: to });
    return truncateFrom === undefined ? { entries } : { truncateFrom, entries };
  }

  get writesPending(): boolean {
    return this.#pending.length > 0;
  }

  /** Records that the write `id` and all earlier ones are durable. */
  stored(id: WriteId): void {
    while (this.#pending.length > 0 && (this.#pending[0] as Pending).id <= id) {
      const write = this.#pending.shift() as Pending;
      this.#stable = Math.max(this.#stable, write.last);
    }
    invariant("R2", this.#stable <= this.#written, () => this.describe());
  }

  /**
   * Records that storage has refused all pending writes. A part of them may be on disk, so the next
   * write begins by truncating everything after the durable entries.
   */
  refused(): void {
    const cuts = this.#pending.map(({ truncateFrom }) => truncateFrom ?? Infinity);
    this.#truncatedFrom = Math.min(...cuts, this.#truncatedFrom ?? Infinity, this.#stable + 1);
    this.#written = this.#stable;
    this.#pending = [];
  }

  #holds(index: Index): boolean {
    return index > this.#base.index && index <= this.#last.index;
  }

  describe(): string {
    const { index, term } = this.#last;
    return `log (${this.#base.index}@${this.#base.term}, ${index}@${term}], ` +
      `stable ${this.#stable}, written ${this.#written}`;
  }
}
