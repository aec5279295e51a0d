/**
 * Receives a snapshot that the leader sends in chunks. Only one transfer runs at a time: a new
 * transfer replaces the running one.
 *
 * Usually the snapshot is stored as a file (`storing.ts`), and loading it later copies its values
 * into the value files. If the disk has no room for both copies, the snapshot is instead loaded
 * while it arrives (`loading.ts`).
 *
 * After such a load, the state is ahead of the log. The same happens when a node with a full disk
 * applies entries without storing them. In both cases the node writes a checkpoint of its state,
 * and Raft installs that checkpoint in place of the leader's snapshot.
 */

import { limits } from "../../../base/mod.ts";
import { LEVELS } from "../../../model/mod.ts";
import type { SnapshotChunk } from "../../../consensus/peers/mod.ts";
import type { Index, NodeId } from "../../../consensus/raft/mod.ts";
import { snapshotLevelOf } from "../../../storage/mod.ts";
import { LoadingIntake } from "./loading.ts";
import { IntakeProgress } from "./progress.ts";
import { type IntakeContext, Replies } from "./replies.ts";
import { IntakeStage } from "./stage.ts";
import { StoringIntake } from "./storing.ts";

export class SnapshotIntake {
  readonly progress: IntakeProgress;
  readonly #context: IntakeContext;
  readonly #replies: Replies;
  readonly #storing: StoringIntake;
  readonly #loading: LoadingIntake;
  /** Resolves when all loads begun by `#loading` have ended, including aborted ones. */
  #work = Promise.resolve();

  /** The applied index at which `#storeOwnState` last failed to write a checkpoint. */
  #failedAt: Index = 0;

  constructor(parts: Omit<IntakeContext, "stage">) {
    const context = this.#context = { ...parts, stage: new IntakeStage() };
    this.progress = new IntakeProgress(context);
    const replies = this.#replies = new Replies(context);
    this.#storing = new StoringIntake(context, replies);
    this.#loading = new LoadingIntake(context, replies, (from, chunk) => {
      // Called when the leader's snapshot has been loaded without being stored as a file. A
      // checkpoint must now make the new state durable. If the checkpoint cannot begin yet, the
      // transfer ends, and this node retries when the leader offers a snapshot again.
      if (!this.#storeOwnState(from, chunk)) replies.end(from, chunk, "it cannot be stored yet");
    });
  }

  /** The number of snapshots received since this node started. */
  get received(): number {
    return this.#replies.receivedCount;
  }

  connected(peer: NodeId): void {
    this.#replies.connected(peer);
  }

  onChunk(from: NodeId, chunk: SnapshotChunk): void {
    const { fullDisk, applier, replica, space, stage, raft: { term, commit } } = this.#context;
    if (chunk.term < term || this.#replies.isRefused(chunk)) return;
    const { index } = chunk.snapshot.position;
    const isOfUse = !replica.isLoading && applier.needs(index);
    if (index <= commit && !(replica.needsRepair && isOfUse)) {
      // This node has already committed all entries that the snapshot covers, so the transfer is
      // skipped. Raft still gets the install message, so that it reports its progress to the
      // leader.
      this.#replies.done(from, chunk);
      return this.#replies.deliver(from, chunk);
    }
    if (space.isFull) fullDisk.offered({ index, bytes: chunk.sizeBytes });
    // These two stages cannot be interrupted, so the chunk is dropped. The leader will retry.
    if (stage.is("verifying") || stage.is("checkpointing")) return;
    this.progress.onChunk(chunk);
    if (space.isFull && chunk.offset === 0) this.#storing.discard();
    if (this.#loading.isRunning(chunk)) return this.#loading.add(chunk);
    this.#loading.abort();
    if (this.#storeOwnState(from, chunk)) return;
    if (isOfUse && this.#mustLoad(from, chunk)) {
      this.#storing.discard();
      return this.#awaitAtClose(this.#loading.begin(from, chunk));
    }
    if (space.isFull) return this.#replies.refuse(from, chunk, "its disk is full");
    // This node has already applied all that the snapshot covers. It only needs a checkpoint of its
    // own state, but cannot begin one yet. So ignore the chunk: the leader retries after a timeout.
    if (applier.applied >= index && applier.checkpointRef !== null) return;
    this.#storing.add(from, chunk);
  }

  /**
   * Frees the disk space of abandoned transfers. `sending` lists the peers from which a long
   * message is still arriving. Their transfers do not time out.
   */
  tick(sending: readonly NodeId[]): void {
    const { leader } = this.#context.raft;
    if (leader !== null && sending.includes(leader)) this.progress.onPartOfMessage();
    this.#loading.tick(sending);
    this.#storing.tick();
  }

  /**
   * Stops the running transfer, and waits until it no longer writes to the data directory. The
   * directory's lock can then be released.
   */
  async close(): Promise<void> {
    const { stage } = this.#context;
    stage.suspend();
    this.#loading.abort();
    await Promise.all([stage.now.name === "verifying" && stage.now.done, this.#work]);
  }

  /**
   * Whether to load the snapshot directly as it arrives, because the disk has no room to store it
   * as a file first.
   */
  #mustLoad(from: NodeId, chunk: SnapshotChunk): boolean {
    const { directory, node, raft, replica, space } = this.#context;
    if (space.isFull) return chunk.sizeBytes <= directory.values.fullDiskBytesMax;
    const isNew = chunk.offset === 0 && this.#storing.transferOf(from, chunk) === null;
    // Direct loading works only for a snapshot that is ahead of this node's log, because only then
    // can `#storeOwnState` make the result durable. A snapshot sent to repair a wrong state is not
    // always ahead of the log.
    const isInLog = chunk.snapshot.position.index <= raft.status.last.index;
    if (!isNew || (replica.needsRepair && isInLog)) return false;
    space.measure();
    return space.roomBytes < limits.storedSnapshotCopies * chunk.sizeBytes &&
      snapshotLevelOf(chunk.bytes, node.ports.hash) >= LEVELS.min;
  }

  #awaitAtClose(work: Promise<unknown>): void {
    this.#work = Promise.all([this.#work, work]).then(() => {});
  }

  /**
   * Begins a checkpoint if this node's state is ahead of its log, and returns whether it began one.
   * Once the checkpoint is durable, Raft installs it in place of the leader's snapshot.
   *
   * Even a checkpoint older than the leader's snapshot is useful: it frees the files of the
   * previous checkpoint, and the leader's log may still have all the later entries.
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
        // If the checkpoint did not fit, `failed` marks the disk as full. The node then applies
        // committed entries without storing them, so that deletes can still free space.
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
