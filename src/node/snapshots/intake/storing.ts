/**
 * Stores an arriving snapshot in a file. Once the file is verified and durable, Raft is told to
 * install it. If a transfer is interrupted, the next one resumes where it stopped.
 */

import type { SnapshotChunk } from "../../../consensus/peers/mod.ts";
import type { Index, NodeId } from "../../../consensus/raft/mod.ts";
import type { IntakeContext, Replies } from "./replies.ts";
import type { Storing } from "./stage.ts";

export class StoringIntake {
  readonly #context: IntakeContext;
  readonly #replies: Replies;
  /** The commit index at which a partly received image is obsolete, and is deleted. */
  #partialUntil: Index;

  constructor(context: IntakeContext, replies: Replies) {
    this.#context = context;
    this.#replies = replies;
    this.#partialUntil = context.raft.status.last.index + 1;
  }

  /** The running transfer, if `chunk` belongs to it. */
  transferOf(from: NodeId, { attempt }: SnapshotChunk): Storing | null {
    const { now } = this.#context.stage;
    return now.name === "storing" && now.from === from && now.attempt === attempt ? now : null;
  }

  add(from: NodeId, chunk: SnapshotChunk): void {
    const transfer = this.transferOf(from, chunk) ?? this.#begin(from, chunk);
    if (transfer === null) return;
    const { receiver } = transfer;
    // A transfer that resumes after a crash may already have the start of this chunk on disk. Only
    // the missing bytes are written.
    const knownBytes = receiver.offset - chunk.offset;
    if (knownBytes >= 0 && knownBytes < chunk.bytes.length) {
      const written = receiver.write(receiver.offset, chunk.bytes.subarray(knownBytes));
      if (!written.ok) return this.#replies.failed(from, chunk, written.error);
    }
    const { offset } = receiver;
    if (offset !== chunk.sizeBytes) return this.#replies.wants(from, chunk, offset);
    this.#context.stage.enter({ name: "verifying", done: this.#finish(from, chunk, transfer) });
  }

  /** Stops the transfer and deletes the received part. */
  discard(): void {
    this.#context.stage.suspend();
    this.#context.directory.snapshots.discardIncoming();
  }

  /** Deletes a partly received snapshot once this node has committed the entries that it covers. */
  tick(): void {
    const { replica, raft, stage } = this.#context;
    if (raft.commit < this.#partialUntil || replica.needsRepair || stage.is("verifying")) return;
    this.#partialUntil = Infinity;
    this.discard();
  }

  #begin(from: NodeId, chunk: SnapshotChunk): Storing | null {
    this.#context.stage.suspend();
    const { snapshot, sizeBytes, attempt } = chunk;
    const receiver = this.#context.directory.snapshots.receive(snapshot, sizeBytes);
    if (!receiver.ok) {
      this.#replies.failed(from, chunk, receiver.error);
      return null;
    }
    this.#partialUntil = snapshot.position.index;
    const transfer = { name: "storing", from, attempt, receiver: receiver.value } as const;
    this.#context.stage.enter(transfer);
    return transfer;
  }

  async #finish(from: NodeId, chunk: SnapshotChunk, transfer: Storing): Promise<void> {
    const finished = await transfer.receiver.finish();
    this.#context.stage.enter({ name: "idle" });
    const { replica, isStopped, raft } = this.#context;
    if (isStopped()) return;
    if (!finished.ok) return this.#replies.failed(from, chunk, finished.error);
    this.#replies.received(from, chunk, finished.value.level);
    this.#replies.done(from, chunk);
    const replacesState = replica.needsRepair && chunk.snapshot.position.index <= raft.commit;
    this.#replies.deliver(from, chunk, { replacesState });
  }
}
