/**
 * Stores an arriving snapshot in a file. When that is verified and durable, Raft gets the leader's
 * install message. A transfer that has ended half way is continued by the next one.
 */

import type { SnapshotChunk } from "../../../peers/mod.ts";
import type { Index, NodeId } from "../../../raft/mod.ts";
import type { SnapshotReceiver } from "../../../storage/mod.ts";
import type { IntakeContext, Replies } from "./replies.ts";

type Transfer = {
  readonly from: NodeId;
  readonly attempt: number;
  readonly receiver: SnapshotReceiver;
  finishing?: Promise<void>;
};

export class StoringIntake {
  readonly #context: IntakeContext;
  readonly #replies: Replies;
  #transfer: Transfer | null = null;
  /** The received part of an image is deleted when the commit index reaches this one. */
  #partialUntil: Index;

  constructor(context: IntakeContext, replies: Replies) {
    this.#context = context;
    this.#replies = replies;
    this.#partialUntil = context.raft.status.last.index + 1;
  }

  /** Set while a complete file is verified and moved into place. */
  get finishing(): Promise<void> | undefined {
    return this.#transfer?.finishing;
  }

  isRunning(from: NodeId, { attempt }: SnapshotChunk): boolean {
    return this.#transfer?.from === from && this.#transfer.attempt === attempt;
  }

  add(from: NodeId, chunk: SnapshotChunk): void {
    // A sender whose chunk is dropped here will try again.
    if (this.finishing) return;
    const transfer = this.isRunning(from, chunk) ? this.#transfer : this.#begin(from, chunk);
    if (transfer === null) return;
    const { receiver } = transfer;
    // After a crash the partial file may end inside this chunk, so only the rest of it is written.
    const knownBytes = receiver.offset - chunk.offset;
    if (knownBytes >= 0 && knownBytes < chunk.bytes.length) {
      const written = receiver.write(receiver.offset, chunk.bytes.subarray(knownBytes));
      if (!written.ok) return this.#replies.failed(from, chunk, written.error);
    }
    const { offset } = receiver;
    if (offset === chunk.sizeBytes) transfer.finishing = this.#finish(from, chunk, transfer);
    else this.#replies.wants(from, chunk, offset);
  }

  /** Stops the transfer but keeps the received part, from which the next transfer continues. */
  suspend(): void {
    if (this.finishing) return;
    this.#transfer?.receiver.suspend();
    this.#transfer = null;
  }

  /** Stops the transfer and deletes the received part. It must not be finishing. */
  discard(): void {
    this.suspend();
    this.#context.directory.snapshots.discardIncoming();
  }

  /** Deletes the received part of a snapshot that the log has overtaken. */
  tick(): void {
    const { applier, raft } = this.#context;
    if (raft.commit < this.#partialUntil || applier.isDiverged || this.finishing) return;
    this.#partialUntil = Infinity;
    this.discard();
  }

  #begin(from: NodeId, chunk: SnapshotChunk): Transfer | null {
    this.suspend();
    const { snapshot, sizeBytes, attempt } = chunk;
    const receiver = this.#context.directory.snapshots.receive(snapshot, sizeBytes);
    if (!receiver.ok) {
      this.#replies.failed(from, chunk, receiver.error);
      return null;
    }
    this.#partialUntil = snapshot.position.index;
    return this.#transfer = { from, attempt, receiver: receiver.value };
  }

  async #finish(from: NodeId, chunk: SnapshotChunk, transfer: Transfer): Promise<void> {
    const finished = await transfer.receiver.finish();
    this.#transfer = null;
    const { applier, isStopped, raft } = this.#context;
    if (isStopped()) return;
    if (!finished.ok) return this.#replies.failed(from, chunk, finished.error);
    this.#replies.received(from, chunk, finished.value.level);
    this.#replies.done(from, chunk);
    const replacesState = applier.isDiverged && chunk.snapshot.position.index <= raft.commit;
    this.#replies.deliver(from, chunk, { replacesState });
  }
}
