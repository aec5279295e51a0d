/**
 * Decides what becomes of a snapshot that the leader sends in chunks. There is one transfer at a
 * time, and a new one replaces it.
 *
 * Usually the snapshot is stored (`storing.ts`). On a disk without room for the file and its
 * values, it is loaded while it arrives (`loading.ts`), which puts the state ahead of the log.
 * Applying entries from memory on a full disk does that too. A node whose state is ahead of its log
 * writes a checkpoint of that state, and installs it in place of the leader's snapshot.
 */

import { CHECKPOINT_FORMAT_LEVEL, limits } from "../../../base/mod.ts";
import type { SnapshotChunk } from "../../../peers/mod.ts";
import type { Index, NodeId } from "../../../raft/mod.ts";
import { snapshotLevelOf } from "../../../storage/mod.ts";
import { LoadingIntake } from "./loading.ts";
import { type IntakeContext, Replies } from "./replies.ts";
import { IntakeStage } from "./stage.ts";
import { StoringIntake } from "./storing.ts";

export class SnapshotIntake {
  readonly #context: IntakeContext;
  readonly #replies: Replies;
  readonly #storing: StoringIntake;
  readonly #loading: LoadingIntake;
  /** Resolves when all loads have ended, also the aborted ones. */
  #work = Promise.resolve();

  /** The applied index at which `#storeOwnState` last failed to write a checkpoint. */
  #failedAt: Index = 0;

  constructor(parts: Omit<IntakeContext, "stage">) {
    const context = this.#context = { ...parts, stage: new IntakeStage() };
    const replies = this.#replies = new Replies(context);
    this.#storing = new StoringIntake(context, replies);
    this.#loading = new LoadingIntake(context, replies, (from, chunk) => {
      // The leader offers its snapshot again until this node has stored the loaded state.
      if (!this.#storeOwnState(from, chunk)) replies.end(from, chunk, "it cannot be stored yet");
    });
  }

  /** Snapshots received since the start. */
  get received(): number {
    return this.#replies.receivedCount;
  }

  onChunk(from: NodeId, chunk: SnapshotChunk): void {
    const { fullDisk, applier, replica, space, stage, raft: { term, commit } } = this.#context;
    if (chunk.term < term || this.#replies.isRefused(chunk)) return;
    const { index } = chunk.snapshot.position;
    const isOfUse = !replica.isLoading && applier.needs(index);
    if (index <= commit && !(replica.needsRepair && isOfUse)) {
      // This node has the snapshot's entries already, so the transfer is skipped. Raft's answer
      // tells the leader where the log ends.
      this.#replies.done(from, chunk);
      return this.#replies.deliver(from, chunk);
    }
    if (space.isFull) fullDisk.offered({ index, bytes: chunk.sizeBytes });
    // A sender whose chunk is dropped here will try again.
    if (stage.is("verifying") || stage.is("checkpointing")) return;
    if (space.isFull && chunk.offset === 0) this.#storing.discard();
    if (this.#loading.isRunning(chunk)) return this.#loading.add(chunk);
    this.#loading.abort();
    if (this.#storeOwnState(from, chunk)) return;
    if (isOfUse && this.#mustLoad(from, chunk)) {
      this.#storing.discard();
      return this.#awaitAtClose(this.#loading.begin(from, chunk));
    }
    if (space.isFull) return this.#replies.refuse(from, chunk, "its disk is full");
    // The state already includes this snapshot, and only needs a checkpoint, which cannot begin
    // yet. The chunk gets no answer, so that the leader waits for its timeout before it offers
    // again.
    if (applier.applied >= index && applier.checkpointRef !== null) return;
    this.#storing.add(from, chunk);
  }

  /**
   * Frees the disk space of abandoned transfers. A message is still arriving from the peers in
   * `sending`, so their transfers do not time out.
   */
  tick(sending: readonly NodeId[]): void {
    this.#loading.tick(sending);
    this.#storing.tick();
  }

  /**
   * Waits for a file that is being moved into place, so that the lock of the directory can be
   * released.
   */
  async close(): Promise<void> {
    const { stage } = this.#context;
    stage.suspend();
    this.#loading.abort();
    await Promise.all([stage.now.name === "verifying" && stage.now.done, this.#work]);
  }

  /** Whether a transfer that begins with `chunk` is possible only without storing the image. */
  #mustLoad(from: NodeId, chunk: SnapshotChunk): boolean {
    const { directory, node, raft, replica, space } = this.#context;
    if (space.isFull) return chunk.sizeBytes <= directory.values.fullDiskBytesMax;
    const isNew = chunk.offset === 0 && this.#storing.transferOf(from, chunk) === null;
    // A state that is loaded without a file must be saved as a checkpoint later, which works only
    // if it is ahead of the log. So a snapshot that repairs the state is stored if the log reaches
    // it.
    const isInLog = chunk.snapshot.position.index <= raft.status.last.index;
    if (!isNew || (replica.needsRepair && isInLog)) return false;
    space.measure();
    return space.roomBytes < limits.storedSnapshotCopies * chunk.sizeBytes &&
      snapshotLevelOf(chunk.bytes, node.ports.hash) >= CHECKPOINT_FORMAT_LEVEL;
  }

  #awaitAtClose(work: Promise<unknown>): void {
    this.#work = Promise.all([this.#work, work]).then(() => {});
  }

  /**
   * Begins a checkpoint if the state is ahead of the log, and returns whether one has begun. Raft
   * installs the checkpoint in place of the offered snapshot. Even a checkpoint that is older than
   * the offer helps: it frees the files of the previous one, and the leader may still have the
   * entries after it.
   */
  #storeOwnState(from: NodeId, chunk: SnapshotChunk): boolean {
    const { applier, replica, space, level, onLevelRaised, isStopped, raft, snapshots, stage } =
      this.#context;
    if (applier.applied <= raft.commit || space.isFull) return false;
    const snapshot = applier.checkpointRef;
    if (snapshot === null || snapshot.position.term > chunk.term) return false;
    const { index } = snapshot.position;
    const isEnough = index >= chunk.snapshot.position.index;
    if (!isEnough && index === this.#failedAt) return false;
    if (level.raise(applier.kv.level)) onLevelRaised();
    if (!snapshots.isIdle) return false;
    const writing = snapshots.write(snapshot);
    this.#storing.discard();
    stage.enter({ name: "checkpointing" });
    void writing.then((isDurable) => {
      stage.enter({ name: "idle" });
      if (isStopped()) return;
      if (!isDurable || replica.needsRepair) {
        this.#failedAt = index;
        // Reporting the full disk lets the node apply entries from memory, and delete old values.
        const { failure } = snapshots;
        if (failure?.code === "full") return this.#replies.failed(from, chunk, failure);
        return this.#replies.refuse(from, chunk, "it could not store its own state");
      }
      this.#replies.deliver(from, { ...chunk, snapshot });
      if (isEnough) this.#replies.done(from, chunk);
      else this.#replies.end(from, chunk, "it has first stored its own state");
    });
    return true;
  }
}
