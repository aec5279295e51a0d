/**
 * Linearizable reads. A read waits until the leader has confirmed an index for it, and until this
 * node has applied the entries up to that index.
 *
 * Invariant N3: a read is released only after its own ticket (the number of its batch) was
 * confirmed and its index applied.
 */

import { err, Histogram, limits, ok, type Result } from "../../base/mod.ts";
import type { ConfirmedReads, Index, ReadBatchId } from "../../consensus/raft/mod.ts";
import { failures } from "./failures.ts";
import type { Failure } from "./types.ts";

type Reader = {
  readonly deadlineAt: number;
  readonly settle: (result: Result<void, Failure>) => void;
};

/** Reads that share one confirmation by the leader. `ticket` identifies that confirmation. */
type Batch = { readonly ticket: ReadBatchId; index: Index | null; readers: Reader[] };

export class Reads {
  /** The waiting batches of reads, oldest first. Their read indexes never decrease. */
  #batches: Batch[] = [];
  #count = 0;
  #begun = 0;
  #catchUp: Omit<Batch, "readers"> | null = null;
  /** The sizes of the completed read batches, for the metrics. */
  readonly batchReads = Histogram.ofBatches();

  get count(): number {
    return this.#count;
  }

  /** The number of reads since the start. */
  get begun(): number {
    return this.#begun;
  }

  /**
   * Waits until the leader has confirmed a read index for `ticket`, and this node has applied its
   * log up to that index. Never rejects.
   */
  wait(ticket: ReadBatchId, deadlineAt: number): Promise<Result<void, Failure>> {
    if (this.#count >= limits.readsWaitingMax) {
      return Promise.resolve(err(failures.overloaded("reads", null)));
    }
    let batch = this.#batches.at(-1);
    if (batch?.ticket !== ticket) {
      batch = { ticket, index: null, readers: [] };
      this.#batches.push(batch);
    }
    this.#count++;
    this.#begun++;
    const readers = batch.readers;
    return new Promise((settle) => readers.push({ deadlineAt, settle }));
  }

  get isCatchingUp(): boolean {
    return this.#catchUp !== null;
  }

  /**
   * Marks the node as catching up. The mark is cleared once the leader has confirmed a read index
   * for `ticket`, and this node has applied its log up to that index.
   */
  beginCatchUp(ticket: ReadBatchId): void {
    this.#catchUp = { ticket, index: null };
  }

  confirmed({ through, index }: ConfirmedReads): void {
    if (this.#catchUp !== null && this.#catchUp.ticket <= through) this.#catchUp.index ??= index;
    for (const batch of this.#batches) {
      if (batch.ticket <= through) batch.index ??= index;
    }
  }

  /** Called when the log is applied up to `index`. Resolves the reads that waited for that. */
  applied(index: Index): void {
    if ((this.#catchUp?.index ?? Infinity) <= index) this.#catchUp = null;
    while (this.#batches.length > 0) {
      const batch = this.#batches[0] as Batch;
      if (batch.index === null || batch.index > index) return;
      this.#batches.shift();
      this.#count -= batch.readers.length;
      this.batchReads.observe(batch.readers.length);
      for (const reader of batch.readers) reader.settle(ok());
    }
  }

  /**
   * Fails the reads whose deadline has passed. `failureOf` is told whether the leader has confirmed
   * them, in which case they were waiting for this node to apply its log.
   */
  expire(nowMs: number, failureOf: (isConfirmed: boolean) => Failure): void {
    for (const batch of this.#batches) {
      const late = batch.readers.filter((reader) => reader.deadlineAt <= nowMs);
      if (late.length === 0) continue;
      batch.readers = batch.readers.filter((reader) => reader.deadlineAt > nowMs);
      this.#count -= late.length;
      const failure = failureOf(batch.index !== null);
      for (const reader of late) reader.settle(err(failure));
    }
  }

  failAll(failure: Failure): void {
    const batches = this.#batches;
    this.#batches = [];
    this.#count = 0;
    for (const batch of batches) for (const reader of batch.readers) reader.settle(err(failure));
  }
}
