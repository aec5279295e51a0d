/**
 * Receives a snapshot from the leader in chunks. When the file is verified and durable, Raft gets
 * the leader's install message. There is one transfer at a time, and a new one replaces it.
 *
 * A node that has followed the leader from memory while its disk was full has the data already. It
 * writes a checkpoint instead, which needs neither the transfer nor room for a second copy.
 */

import { ok } from "../../base/mod.ts";
import type { NodeId, SnapshotRef } from "../../raft/mod.ts";
import type { SnapshotChunk } from "../../peers/mod.ts";
import {
  describeWithoutRemedy,
  type SnapshotReceiver,
  type StorageError,
} from "../../storage/mod.ts";
import type { Applier } from "../applier.ts";
import type { NodeContext } from "../context.ts";
import type { FullDiskHandler } from "../full_disk.ts";

type Transfer = {
  readonly from: NodeId;
  readonly attempt: number;
  readonly receiver: SnapshotReceiver;
  /** The snapshot is received only for the state machine, because there is no space to store it. */
  readonly inMemory: boolean;
  /** Set while the complete file is verified and moved into place. */
  finishing?: Promise<void>;
};

export type SnapshotIntakeContext = NodeContext & {
  readonly applier: Applier;
  readonly fullDisk: FullDiskHandler;
  readonly onLevelRaised: () => void;
};

/** Writes the present state as a snapshot, and tells whether it is durable. Null if none can begin. */
type WriteState = (ref: SnapshotRef) => Promise<boolean> | null;

const NOT_STORED = "its disk is full";

export class SnapshotIntake {
  readonly #context: SnapshotIntakeContext;
  #transfer: Transfer | null = null;
  #received = 0;
  readonly #writeState: WriteState;
  #isWritingState = false;

  constructor(context: SnapshotIntakeContext, writeState: WriteState) {
    this.#context = context;
    this.#writeState = writeState;
  }

  /** Snapshots received since the start. */
  get received(): number {
    return this.#received;
  }

  onChunk(from: NodeId, chunk: SnapshotChunk): void {
    const { term, commit } = this.#context.raft;
    if (chunk.term < term) return;
    const { index } = chunk.snapshot.position;
    const { fullDisk, applier } = this.#context;
    const isOfUse = !applier.isRestoring && applier.needs(index);
    if (index <= commit && !(applier.isDiverged && isOfUse)) {
      // This node has the snapshot's entries already, so the transfer is skipped. Raft's answer
      // tells the leader where the log ends.
      this.#ack(from, chunk, { done: true, offset: chunk.sizeBytes });
      return this.#deliver(from, chunk);
    }
    if (this.#isWritingState || this.#storeOwnState(from, chunk)) return;
    if (fullDisk.isFull) fullDisk.offered({ index, bytes: chunk.sizeBytes });
    if (fullDisk.isFull && !isOfUse) return this.#refuse(from, chunk, NOT_STORED);
    // In memory, the values would be there twice: in the file, and in the state that loads it.
    const fitsInMemory = 2 * chunk.sizeBytes <= this.#context.directory.values.fullDiskBytesMax;
    if (fullDisk.isFull && !fitsInMemory) return this.#refuse(from, chunk, NOT_STORED);
    const transfer = this.#transferFor(from, chunk);
    if (transfer === null || transfer.finishing) return;
    const { receiver } = transfer;
    // After a crash the partial file may end inside this chunk, so only the rest of it is written.
    const knownBytes = receiver.offset - chunk.offset;
    if (knownBytes >= 0 && knownBytes < chunk.bytes.length) {
      const written = receiver.write(receiver.offset, chunk.bytes.subarray(knownBytes));
      if (!written.ok) return this.#failed(from, chunk, written.error);
    }
    const { offset } = receiver;
    if (offset === chunk.sizeBytes) transfer.finishing = this.#finish(from, chunk, transfer);
    else this.#ack(from, chunk, { done: false, offset });
  }

  /**
   * Waits for a file that is being moved into place, so that the lock of the directory can be
   * released.
   */
  async close(): Promise<void> {
    this.#suspend();
    await this.#transfer?.finishing;
  }

  /** Begins a checkpoint in place of the offered snapshot, or returns false if that is impossible. */
  #storeOwnState(from: NodeId, chunk: SnapshotChunk): boolean {
    const { applier, fullDisk, level, onLevelRaised, isStopped } = this.#context;
    const { position } = chunk.snapshot;
    if (fullDisk.isFull || this.#transfer?.finishing || !applier.canReplace(position.index)) {
      return false;
    }
    const snapshot = { ...chunk.snapshot, position: { ...position, index: applier.applied } };
    if (level.raise(applier.kv.level)) onLevelRaised();
    const writing = this.#writeState(snapshot);
    if (writing === null) return false;
    this.#transfer?.receiver.discard();
    this.#transfer = null;
    this.#isWritingState = true;
    void writing.then((isDurable) => {
      this.#isWritingState = false;
      if (isStopped()) return;
      if (!isDurable) return this.#refuse(from, chunk, "it could not store its own state");
      this.#ack(from, chunk, { done: true, offset: chunk.sizeBytes });
      this.#deliver(from, { ...chunk, snapshot });
    });
    return true;
  }

  /** Stops the transfer but keeps the received part, from which the next transfer continues. */
  #suspend(): void {
    if (this.#transfer?.finishing) return;
    this.#transfer?.receiver.suspend();
    this.#transfer = null;
  }

  #transferFor(from: NodeId, chunk: SnapshotChunk): Transfer | null {
    const current = this.#transfer;
    if (current?.from === from && current.attempt === chunk.attempt) return current;
    if (current?.finishing) return null; // its file is being verified; the sender will try again
    this.#suspend();
    const { directory: { snapshots: store }, fullDisk } = this.#context;
    const { snapshot, sizeBytes, attempt } = chunk;
    const inMemory = fullDisk.isFull;
    const receiver = inMemory
      ? ok(store.receiveInMemory(snapshot, sizeBytes))
      : store.receive(snapshot, sizeBytes);
    if (!receiver.ok) {
      this.#failed(from, chunk, receiver.error);
      return null;
    }
    this.#transfer = { from, attempt, receiver: receiver.value, inMemory };
    return this.#transfer;
  }

  async #finish(from: NodeId, chunk: SnapshotChunk, transfer: Transfer): Promise<void> {
    const finished = await transfer.receiver.finish();
    this.#transfer = null;
    if (this.#context.isStopped()) return;
    if (!finished.ok) return this.#failed(from, chunk, finished.error);
    // The snapshot may have a higher format level, so older versions are locked out before the log
    // refers to it.
    if (this.#context.level.raise(finished.value.level)) this.#context.onLevelRaised();
    if (transfer.inMemory) {
      this.#context.applier.restore(chunk.snapshot);
      return this.#refuse(from, chunk, NOT_STORED); // it is sent again until there is space
    }
    this.#received++;
    this.#context.log.info("snapshot received", { from, index: chunk.snapshot.position.index });
    this.#ack(from, chunk, { done: true, offset: chunk.sizeBytes });
    this.#deliver(from, chunk);
  }

  /**
   * Passes the stored snapshot to Raft, which ignores it if the log is as new. If the snapshot
   * replaces a wrong state, it is loaded anyway, and the log is made to start at it.
   */
  #deliver(from: NodeId, { term, snapshot }: SnapshotChunk): void {
    const { self, raft, applier, input } = this.#context;
    const replacesState = applier.isDiverged && snapshot.position.index <= raft.commit;
    input(() => {
      raft.step({ kind: "install", from, to: self, term, snapshot });
      if (replacesState) raft.compact(snapshot);
    });
    if (replacesState) applier.restore(snapshot);
  }

  #failed(from: NodeId, chunk: SnapshotChunk, error: StorageError): void {
    const isFull = error.code === "full";
    // The received part would keep the disk full, even when the next snapshot is much smaller.
    if (isFull) this.#transfer?.receiver.discard();
    this.#refuse(from, chunk, describeWithoutRemedy(error));
    const snapshot = { index: chunk.snapshot.position.index, bytes: chunk.sizeBytes };
    if (isFull) this.#context.fullDisk.becameFull(error, snapshot);
  }

  #refuse(from: NodeId, chunk: SnapshotChunk, reason: string): void {
    this.#suspend();
    this.#context.log.warn("snapshot not received", { from, reason });
    this.#ack(from, chunk, { done: false, offset: 0, refused: reason });
  }

  #ack(
    to: NodeId,
    { term, snapshot: { position }, attempt }: SnapshotChunk,
    answer: { done: boolean; offset: number; refused?: string },
  ): void {
    this.#context.links.send(to, { kind: "snapshotAck", term, position, attempt, ...answer });
  }
}
