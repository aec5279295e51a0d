/**
 * Receives a snapshot from the leader in chunks. When the file is verified and durable, Raft gets
 * the leader's install message. There is one transfer at a time, and a new one replaces it.
 *
 * On a disk without room for the file and its values, the snapshot is loaded while it arrives. The
 * state is then ahead of the log, as it is after following the leader with a full disk. In both cases
 * a checkpoint of that state takes the place of the leader's snapshot.
 */

import { limits } from "../../base/mod.ts";
import { CHECKPOINT_FORMAT_LEVEL } from "../../kv/mod.ts";
import type { Index, NodeId, SnapshotRef } from "../../raft/mod.ts";
import type { SnapshotChunk } from "../../peers/mod.ts";
import {
  describeWithoutRemedy,
  snapshotLevelOf,
  type SnapshotReceiver,
  type StorageError,
} from "../../storage/mod.ts";
import type { Applier } from "../applier.ts";
import type { NodeContext } from "../context.ts";
import type { DiskSpace } from "../disk_space.ts";
import type { FullDiskHandler } from "../full_disk.ts";
import { StateReceiver } from "./state_receiver.ts";

type Transfer = {
  readonly from: NodeId;
  readonly attempt: number;
  readonly receiver: SnapshotReceiver;
  /** Set while the complete file is verified and moved into place. */
  finishing?: Promise<void>;
};

/** Identifies a transfer, because a term has one leader. */
type Attempt = Pick<SnapshotChunk, "term" | "attempt">;

type Loading = {
  readonly from: NodeId;
  readonly first: SnapshotChunk;
  readonly receiver: StateReceiver;
  heardAt: number;
};

export type SnapshotIntakeContext = NodeContext & {
  readonly applier: Applier;
  readonly fullDisk: FullDiskHandler;
  readonly space: DiskSpace;
  readonly onLevelRaised: () => void;
};

/** Writes the present state as a snapshot, and tells whether it is durable. Null if none can begin. */
type WriteState = (ref: SnapshotRef) => Promise<boolean> | null;

const NOT_STORED = "its disk is full";
/**
 * A load is given up after this long without data, because a part of a state takes much room. It
 * cannot be continued, so it outlasts a sender that first has to repair a value.
 */
const LOAD_SILENCE_MS_MAX = 20_000;

export class SnapshotIntake {
  readonly #context: SnapshotIntakeContext;
  #transfer: Transfer | null = null;
  #loading: Loading | null = null;
  /** The chunks of a refused transfer that are still on their way must not begin it again. */
  #refused: Attempt | undefined;
  /** The loads and deletions that were begun. */
  #work = Promise.resolve();
  /** The index of the last state of which a checkpoint has failed. */
  #failedAt: Index = 0;
  /** The received part of an image is deleted when the commit index reaches this one. */
  #partialUntil: Index;
  #received = 0;
  readonly #writeState: WriteState;
  #isWritingState = false;

  constructor(context: SnapshotIntakeContext, writeState: WriteState) {
    this.#context = context;
    this.#writeState = writeState;
    this.#partialUntil = context.raft.status.last.index + 1;
  }

  /** Snapshots received since the start. */
  get received(): number {
    return this.#received;
  }

  onChunk(from: NodeId, chunk: SnapshotChunk): void {
    const { term, commit } = this.#context.raft;
    if (chunk.term < term || isOf(chunk, this.#refused)) return;
    const { index } = chunk.snapshot.position;
    const { fullDisk, applier } = this.#context;
    const isOfUse = !applier.isRestoring && applier.needs(index);
    if (index <= commit && !(applier.isDiverged && isOfUse)) {
      // This node has the snapshot's entries already, so the transfer is skipped. Raft's answer
      // tells the leader where the log ends.
      this.#ack(from, chunk, { done: true, offset: chunk.sizeBytes });
      return this.#deliver(from, chunk);
    }
    if (fullDisk.isFull) fullDisk.offered({ index, bytes: chunk.sizeBytes });
    if (fullDisk.isFull && chunk.offset === 0 && !this.#isWritingState) this.#discardUnused();
    if (isOf(chunk, this.#loading?.first)) return this.#load(chunk);
    this.#abortLoading();
    if (this.#isWritingState || this.#storeOwnState(from, chunk)) return;
    if (isOfUse && this.#mustLoad(from, chunk)) return this.#beginLoading(from, chunk);
    if (fullDisk.isFull) return this.#refuse(from, chunk, NOT_STORED);
    // A checkpoint will soon be possible. Until then, the sender's timeout paces its offers.
    if (applier.applied >= index && applier.checkpointRef !== null) return;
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
   * Frees the room of transfers that have ended half way. The peers in `sending` get more time,
   * because a long message from them is still arriving.
   */
  tick(sending: readonly NodeId[]): void {
    const { applier, clock, directory, raft } = this.#context;
    const loading = this.#loading;
    if (loading && sending.includes(loading.from)) loading.heardAt = clock.now();
    if (loading && clock.now() - loading.heardAt > LOAD_SILENCE_MS_MAX) {
      this.#abortLoading();
      this.#refuse(loading.from, loading.first, "its rest has not arrived");
    }
    if (raft.commit < this.#partialUntil || applier.isDiverged || this.#transfer?.finishing) return;
    this.#partialUntil = Infinity;
    this.#suspend();
    directory.snapshots.discardIncoming();
  }

  /**
   * Waits for a file that is being moved into place, so that the lock of the directory can be
   * released.
   */
  async close(): Promise<void> {
    this.#suspend();
    this.#abortLoading();
    await Promise.all([this.#transfer?.finishing, this.#work]);
  }

  /** Whether a transfer that begins with `chunk` is possible only without storing the image. */
  #mustLoad(from: NodeId, { attempt, offset, bytes, sizeBytes }: SnapshotChunk): boolean {
    const { applier, directory, fullDisk, node, space } = this.#context;
    const current = this.#transfer;
    if (current?.finishing) return false;
    if (fullDisk.isFull) return sizeBytes <= directory.values.fullDiskBytesMax;
    const isNew = offset === 0 && (current?.from !== from || current.attempt !== attempt);
    // A wrong state is replaced together with its log, which takes a snapshot on the disk.
    if (!isNew || applier.isDiverged) return false;
    space.measure();
    return space.roomBytes < limits.storedSnapshotCopies * sizeBytes &&
      snapshotLevelOf(bytes, node.ports.hash) >= CHECKPOINT_FORMAT_LEVEL;
  }

  #beginLoading(from: NodeId, chunk: SnapshotChunk): void {
    const { clock, directory: { identity, values }, node } = this.#context;
    this.#discardUnused();
    const receiver = new StateReceiver({
      clock,
      hash: node.ports.hash,
      values,
      cluster: identity.cluster,
      position: chunk.snapshot.position,
      sizeBytes: chunk.sizeBytes,
      onUsed: (offset) => this.#ack(from, chunk, { done: false, offset }),
    });
    const loading = this.#loading = { from, first: chunk, receiver, heardAt: clock.now() };
    const ended = receiver.loaded.then((loaded) => {
      if (this.#loading === loading) this.#loaded(from, chunk, loaded);
      else if (loaded.ok) loaded.value.close();
    });
    this.#awaitAtClose(ended);
    // A sender that has continued an earlier transfer must go back to the beginning.
    if (chunk.offset > 0) this.#ack(from, chunk, { done: false, offset: 0 });
    else this.#load(chunk);
  }

  /** Deletes what earlier transfers have left. */
  #discardUnused(): void {
    const { directory: { snapshots }, raft } = this.#context;
    if (this.#transfer?.finishing) return;
    this.#suspend();
    snapshots.discardIncoming();
    this.#awaitAtClose(snapshots.discardAfter(raft.commit));
  }

  #awaitAtClose(work: Promise<unknown>): void {
    this.#work = Promise.all([this.#work, work]).then(() => {});
  }

  #load({ offset, bytes }: SnapshotChunk): void {
    const loading = this.#loading as Loading;
    loading.heardAt = this.#context.clock.now();
    if (offset === loading.receiver.offset) loading.receiver.add(bytes);
  }

  #abortLoading(): void {
    this.#loading?.receiver.abort();
    this.#loading = null;
  }

  #loaded(from: NodeId, chunk: SnapshotChunk, loaded: Awaited<StateReceiver["loaded"]>): void {
    const { applier, level, log, onLevelRaised, isStopped } = this.#context;
    const { index } = chunk.snapshot.position;
    this.#loading = null;
    if (!loaded.ok) return void (isStopped() || this.#failed(from, chunk, loaded.error));
    if (isStopped() || applier.isRestoring || !applier.needs(index)) {
      loaded.value.close();
      return void (isStopped() || this.#refuse(from, chunk, "it has a newer state by now"));
    }
    if (level.raise(loaded.value.level)) onLevelRaised();
    applier.adopt(loaded.value, chunk.snapshot);
    this.#received++;
    log.info("snapshot received", { from, index });
    // The leader offers it again until it is stored.
    if (!this.#storeOwnState(from, chunk)) this.#end(from, chunk, "it cannot be stored yet");
  }

  /**
   * Begins a checkpoint of a state that is ahead of the log, and returns whether it has. That takes
   * the place of the offered snapshot. If the offered one is newer, the checkpoint still frees the
   * files of the last one, and the leader's log may reach back to it.
   */
  #storeOwnState(from: NodeId, chunk: SnapshotChunk): boolean {
    const { applier, fullDisk, level, onLevelRaised, isStopped, raft } = this.#context;
    if (applier.applied <= raft.commit || fullDisk.isFull || this.#transfer?.finishing) {
      return false;
    }
    const snapshot = applier.checkpointRef;
    if (snapshot === null || snapshot.position.term > chunk.term) return false;
    const { index } = snapshot.position;
    const isEnough = index >= chunk.snapshot.position.index;
    if (!isEnough && index === this.#failedAt) return false;
    if (level.raise(applier.kv.level)) onLevelRaised();
    const writing = this.#writeState(snapshot);
    if (writing === null) return false;
    this.#suspend();
    this.#context.directory.snapshots.discardIncoming();
    this.#isWritingState = true;
    void writing.then((isDurable) => {
      this.#isWritingState = false;
      if (isStopped()) return;
      if (!isDurable || applier.isDiverged) {
        this.#failedAt = index;
        return this.#refuse(from, chunk, "it could not store its own state");
      }
      this.#deliver(from, { ...chunk, snapshot });
      if (isEnough) this.#ack(from, chunk, { done: true, offset: chunk.sizeBytes });
      else this.#end(from, chunk, "it has first stored its own state");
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
    const { snapshot, sizeBytes, attempt } = chunk;
    const receiver = this.#context.directory.snapshots.receive(snapshot, sizeBytes);
    if (!receiver.ok) {
      this.#failed(from, chunk, receiver.error);
      return null;
    }
    this.#partialUntil = snapshot.position.index;
    this.#transfer = { from, attempt, receiver: receiver.value };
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
    this.#received++;
    this.#context.log.info("snapshot received", { from, index: chunk.snapshot.position.index });
    this.#ack(from, chunk, { done: true, offset: chunk.sizeBytes });
    const { applier, raft } = this.#context;
    const replacesState = applier.isDiverged && chunk.snapshot.position.index <= raft.commit;
    this.#deliver(from, chunk, { replacesState });
  }

  /**
   * Passes the snapshot to Raft, which ignores it if the log is as new. A stored one that replaces
   * a wrong state is loaded anyway, and the log is made to start at it.
   */
  #deliver(from: NodeId, { term, snapshot }: SnapshotChunk, { replacesState = false } = {}): void {
    const { self, raft, applier, input } = this.#context;
    input(() => {
      raft.step({ kind: "install", from, to: self, term, snapshot });
      if (replacesState) raft.compact(snapshot);
    });
    if (replacesState) applier.restore(snapshot);
  }

  #failed(from: NodeId, chunk: SnapshotChunk, error: StorageError): void {
    const isFull = error.code === "full";
    this.#refuse(from, chunk, describeWithoutRemedy(error));
    // The received part would keep the disk full, even when the next snapshot is much smaller.
    if (isFull) this.#context.directory.snapshots.discardIncoming();
    const snapshot = { index: chunk.snapshot.position.index, bytes: chunk.sizeBytes };
    if (isFull) this.#context.fullDisk.becameFull(error, snapshot);
  }

  #refuse(from: NodeId, chunk: SnapshotChunk, reason: string): void {
    this.#context.log.warn("snapshot not received", { from, reason });
    this.#end(from, chunk, reason);
  }

  /** Makes the sender give the transfer up, and find out again what this node needs. */
  #end(from: NodeId, chunk: SnapshotChunk, reason: string): void {
    this.#suspend();
    this.#refused = { term: chunk.term, attempt: chunk.attempt };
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

function isOf({ term, attempt }: SnapshotChunk, transfer: Attempt | undefined): boolean {
  return term === transfer?.term && attempt === transfer.attempt;
}
