/**
 * Rebuilds the log from its records. Entries up to the snapshot reference are kept until the end,
 * because a damaged snapshot may have to be replaced by an older one and the entries after it.
 *
 * The log may be as large as the state. So a starting node evicts the entries that are known to be
 * committed: only their terms and lengths stay in memory.
 */

import type { Result } from "../../base/mod.ts";
import type { Entry, EvictedEntries, Index, Position, Term } from "../../consensus/raft/mod.ts";
import { LogMetadata, type LogState } from "../format/log_shape.ts";
import { type LogRecord, readRecords } from "../format/records.ts";

export class Replay {
  readonly shape: LogMetadata;
  /** The state at the start of the oldest segment. */
  readonly oldest: LogState;
  #startIndex: Index;
  /** The terms and payload lengths of the entries left on disk, from `#startIndex + 1` on. */
  readonly #terms: Term[] = [];
  readonly #lengths: number[] = [];
  /** The committed entries that must stay in memory, such as changes of members. */
  #needed: Entry[] = [];
  /** The newest entries, which follow those left on disk and are entirely in memory. */
  #entries: Entry[] = [];
  readonly #isNeeded: ((entry: Entry) => boolean) | undefined;
  /** The largest index among the entries of the segment being read, 0 for none. */
  #segmentIndexMax: Index = 0;

  /**
   * `state` is the state at the start of the oldest segment. `isNeeded` selects the committed
   * entries that stay in memory. Without it, all entries stay.
   */
  constructor(state: LogState, isNeeded?: (entry: Entry) => boolean) {
    this.#isNeeded = isNeeded;
    this.oldest = state;
    this.shape = new LogMetadata(state);
    this.#startIndex = this.shape.startIndex;
  }

  /** Applies all records of a frame, or says why they are impossible. */
  read(payload: Uint8Array): Result<void, string> {
    const read = readRecords(payload, (record) => this.#apply(record));
    if (this.#isNeeded !== undefined) this.#evict(this.#isNeeded);
    return read;
  }

  get segmentIndexMax(): Index {
    return this.#segmentIndexMax;
  }

  /** Copies the payloads that are views of `memory`, so that the next segment can reuse it. */
  endSegment(memory: ArrayBufferLike): void {
    this.#segmentIndexMax = 0;
    this.#entries = this.#entries.map((one) => one.payload.buffer === memory ? copyOf(one) : one);
  }

  /** Whether the segments that were read contain every entry after `index`. */
  reaches(index: Index): boolean {
    return this.#startIndex <= index;
  }

  holds({ index, term }: Position): boolean {
    if (index === 0) return this.reaches(0);
    const at = index - this.#startIndex - 1;
    return (this.#terms[at] ?? this.#entries[at - this.#terms.length]?.term) === term;
  }

  /** The log after `index`: the entries in memory, and terms and lengths of those left on disk. */
  after(index: Index): { entries: Entry[] } & EvictedEntries {
    const from = Math.max(0, index - this.#startIndex);
    return {
      terms: this.#terms.slice(from),
      lengths: this.#lengths.slice(from),
      entries: [...this.#needed, ...this.#entries].filter((entry) => entry.index > index),
    };
  }

  #apply(record: LogRecord): Result<void, string> {
    const applied = this.shape.apply(record);
    if (!applied.ok) return applied;
    if (record.kind === "entry") this.#keep(record.entry);
    else if (record.kind !== "hard") this.#follow();
    return applied;
  }

  #keep(entry: Entry): void {
    this.#segmentIndexMax = Math.max(this.#segmentIndexMax, entry.index);
    if (entry.index <= this.shape.snapshotRef.position.index) return; // superseded by the snapshot
    this.#entries.push(entry);
  }

  #evict(isNeeded: (entry: Entry) => boolean): void {
    const count = this.shape.hard.commit - this.#startIndex - this.#terms.length;
    if (count <= 0) return;
    for (const entry of this.#entries.splice(0, count)) {
      this.#terms.push(entry.term);
      this.#lengths.push(entry.payload.length);
      if (entry.kind === "membership" || isNeeded(entry)) this.#needed.push(copyOf(entry));
    }
  }

  /** Removes entries that a truncation or a snapshot reference has removed from the log. */
  #follow(): void {
    const { startIndex, lastIndex } = this.shape;
    const count = startIndex === this.#startIndex ? lastIndex - startIndex : 0;
    this.#startIndex = startIndex;
    if (count < this.#terms.length) {
      this.#terms.length = this.#lengths.length = count;
      this.#needed = count === 0 ? [] : this.#needed.filter(({ index }) => index <= lastIndex);
    }
    this.#entries.length = Math.min(this.#entries.length, count - this.#terms.length);
  }
}

function copyOf(entry: Entry): Entry {
  return { ...entry, payload: entry.payload.slice() };
}
