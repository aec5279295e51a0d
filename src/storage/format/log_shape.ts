/**
 * The positions and terms of the log after a sequence of records, without the entries. The writer
 * and recovery both check records with these rules, so they accept the same ones.
 */

import { assert, err, ok, type Result } from "../../base/mod.ts";
import type { HardState, Index, Position, SnapshotRef, Term } from "../../consensus/raft/mod.ts";
import type { LogRecord } from "./records.ts";

/** The state of the log at the start of a segment, so that earlier segments can be deleted. */
export type LogState = {
  readonly hard: HardState;
  readonly snapshotRef: SnapshotRef;
  /** The last entry of the log, or the position of its snapshot if no entry follows that. */
  readonly last: Position;
};

/** Consecutive entries of one term: from the index `from` up to the next run. */
type TermRun = { readonly from: Index; readonly term: Term };

export class LogMetadata {
  #hard: HardState;
  #snapshotRef: SnapshotRef;
  /** The index after which the known entries begin. Earlier ones were in deleted segments. */
  #startIndex: Index;
  #startTerm: Term | undefined;
  #lastIndex: Index;
  #runs: TermRun[] = [];

  constructor(state: LogState) {
    this.#hard = state.hard;
    this.#snapshotRef = state.snapshotRef;
    this.#startIndex = this.#lastIndex = state.last.index;
    this.#startTerm = state.last.term;
  }

  copy(): LogMetadata {
    const start = { index: this.#startIndex, term: this.#startTerm ?? 0 };
    const copy = new LogMetadata({ hard: this.#hard, snapshotRef: this.#snapshotRef, last: start });
    copy.#startTerm = this.#startTerm;
    copy.#lastIndex = this.#lastIndex;
    copy.#runs = [...this.#runs];
    return copy;
  }

  /** This log as if it ended at `snapshotRef`. It still knows the terms of earlier entries. */
  upTo(snapshotRef: SnapshotRef): LogMetadata {
    const log = new LogMetadata({ hard: this.#hard, snapshotRef, last: snapshotRef.position });
    log.#runs = this.#runs.filter(({ from }) => from <= snapshotRef.position.index);
    return log;
  }

  get startIndex(): Index {
    return this.#startIndex;
  }

  get lastIndex(): Index {
    return this.#lastIndex;
  }

  get state(): LogState {
    const term = this.termAt(this.#lastIndex);
    assert(term !== undefined, `the term at the end of the log, ${this.#lastIndex}, is known`);
    const last = { index: this.#lastIndex, term };
    return { hard: this.#hard, snapshotRef: this.#snapshotRef, last };
  }

  get hard(): HardState {
    return this.#hard;
  }

  get snapshotRef(): SnapshotRef {
    return this.#snapshotRef;
  }

  /** Applies the record, or says why no correct writer can have written it (invariant W8). */
  apply(record: LogRecord): Result<void, string> {
    switch (record.kind) {
      case "hard":
        return this.#setHard(record.hard);
      case "truncate":
        return this.#truncate(record.from);
      case "snapshotRef":
        return this.#setSnapshotRef(record.snapshotRef);
      case "entry":
        return this.append(record.entry);
    }
  }

  /**
   * Compares the state in the head of a segment with the state after the earlier segments. Only the
   * snapshot reference may differ: it is lower after recovery has fallen back to an older snapshot.
   */
  resume(state: LogState): Result<void, string> {
    const { hard, last } = state;
    const before = this.#hard;
    if (hard.term !== before.term || hard.vote !== before.vote) {
      return err(`the hard state is of term ${hard.term}, expected ${before.term}`);
    }
    const term = this.termAt(this.#lastIndex) ?? last.term;
    if (last.index !== this.#lastIndex || last.term !== term) {
      return err(`it continues a log that ends at ${last.index}, expected ${this.#lastIndex}`);
    }
    if (state.snapshotRef.position.index > this.#snapshotRef.position.index) {
      return err(`its snapshot mark ${state.snapshotRef.position.index} was never set`);
    }
    this.#snapshotRef = state.snapshotRef;
    return ok();
  }

  #setHard(hard: HardState): Result<void, string> {
    const { term, vote } = this.#hard;
    if (hard.term < term) return err(`term ${hard.term} follows term ${term}`);
    if (hard.term === term && vote !== null && hard.vote !== vote) {
      return err(`a second vote in term ${term}`);
    }
    this.#hard = hard;
    return ok();
  }

  #truncate(from: Index): Result<void, string> {
    const { index } = this.#snapshotRef.position;
    if (from <= index) return err(`truncation from ${from} reaches the snapshot at ${index}`);
    if (from > this.#lastIndex + 1) {
      return err(`truncation from ${from} of a log that ends at ${this.#lastIndex}`);
    }
    if (from <= this.#startIndex) this.#restart(from - 1, undefined);
    while ((this.#runs.at(-1)?.from ?? 0) >= from) this.#runs.pop();
    this.#lastIndex = from - 1;
    return ok();
  }

  /**
   * Moves the start of the log to a snapshot. Later entries stay if the log contains the snapshot's
   * position. If the log is shorter or has another term there, all its entries are dropped.
   */
  #setSnapshotRef(snapshotRef: SnapshotRef): Result<void, string> {
    const { index, term } = snapshotRef.position;
    if (index < this.#snapshotRef.position.index) {
      return err(`snapshot mark ${index} follows mark ${this.#snapshotRef.position.index}`);
    }
    const known = this.termAt(index);
    this.#snapshotRef = snapshotRef;
    if (index > this.#lastIndex || (known !== undefined && known !== term)) {
      this.#restart(index, term);
    }
    return ok();
  }

  /** Appends the position of an entry, or says why it cannot follow the last one. */
  append(entry: Position): Result<void, string> {
    const { index, term } = entry;
    if (index <= this.#snapshotRef.position.index) return ok(); // superseded by the snapshot
    if (index !== this.#lastIndex + 1) return err(`entry ${index} follows ${this.#lastIndex}`);
    const before = this.termAt(this.#lastIndex);
    if (before !== undefined && term < before) return err(`term ${term} follows term ${before}`);
    if (this.#runs.at(-1)?.term !== term) this.#runs.push({ from: index, term });
    this.#lastIndex = index;
    return ok();
  }

  #restart(index: Index, term: Term | undefined): void {
    this.#startIndex = this.#lastIndex = index;
    this.#startTerm = term;
    this.#runs = [];
  }

  /** The term of the entry at `index`. Undefined if the records seen so far do not tell it. */
  termAt(index: Index): Term | undefined {
    for (let i = this.#runs.length - 1; i >= 0; i--) {
      const run = this.#runs[i] as TermRun;
      if (run.from <= index) return index <= this.#lastIndex ? run.term : undefined;
    }
    if (index === this.#startIndex && this.#startTerm !== undefined) return this.#startTerm;
    return index === this.#snapshotRef.position.index ? this.#snapshotRef.position.term : undefined;
  }
}
