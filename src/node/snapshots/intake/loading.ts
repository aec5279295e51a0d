/** Loads an arriving snapshot directly into a new state, without storing a snapshot file. */

import { assert } from "../../../base/mod.ts";
import type { SnapshotChunk } from "../../../consensus/peers/mod.ts";
import type { NodeId } from "../../../consensus/raft/mod.ts";
import { type IntakeContext, isOf, type Replies } from "./replies.ts";
import { StateReceiver } from "./state_receiver.ts";

/**
 * Loading a snapshot is aborted after this long without a chunk, because the partly loaded state
 * takes much disk space. The timeout is generous: an aborted load must start over, and the sender
 * may only have paused to repair a damaged value.
 */
const SILENCE_MS_MAX = 20_000;

export class LoadingIntake {
  readonly #context: IntakeContext;
  readonly #replies: Replies;
  readonly #onAdopted: (from: NodeId, chunk: SnapshotChunk) => void;

  constructor(
    context: IntakeContext,
    replies: Replies,
    onAdopted: (from: NodeId, chunk: SnapshotChunk) => void,
  ) {
    this.#context = context;
    this.#replies = replies;
    this.#onAdopted = onAdopted;
  }

  isRunning(chunk: SnapshotChunk): boolean {
    const { now } = this.#context.stage;
    return now.name === "loading" && isOf(chunk, now.first);
  }

  /** Starts loading the snapshot. Resolves when the load has succeeded, failed or been aborted. */
  begin(from: NodeId, chunk: SnapshotChunk): Promise<void> {
    const { clock, directory: { identity, values }, node, stage } = this.#context;
    const receiver = new StateReceiver({
      clock,
      hash: node.ports.hash,
      values,
      cluster: identity.cluster,
      position: chunk.snapshot.position,
      sizeBytes: chunk.sizeBytes,
      onUsed: (offset) => this.#replies.wants(from, chunk, offset),
    });
    const load = { name: "loading" as const, from, first: chunk, receiver, heardAt: clock.now() };
    stage.enter(load);
    // A load cannot resume an earlier transfer. If the sender is past offset 0, it must start over.
    if (chunk.offset > 0) this.#replies.wants(from, chunk, 0);
    else this.add(chunk);
    return receiver.loaded.then((loaded) => {
      if (stage.now === load) this.#adopt(from, chunk, loaded);
      else if (loaded.ok) loaded.value.close();
    });
  }

  /** Passes a chunk to the running load. A chunk that is out of order is ignored. */
  add({ offset, bytes }: SnapshotChunk): void {
    const load = this.#context.stage.now;
    assert(load.name === "loading", "a load is running");
    load.heardAt = this.#context.clock.now();
    if (offset === load.receiver.offset) load.receiver.add(bytes);
  }

  abort(): void {
    const { stage } = this.#context;
    if (stage.now.name !== "loading") return;
    stage.now.receiver.abort();
    stage.enter({ name: "idle" });
  }

  /**
   * Aborts the load if its sender has been silent for too long. The peers in `sending` do not count
   * as silent, because a long message from them is still arriving.
   */
  tick(sending: readonly NodeId[]): void {
    const [load, now] = [this.#context.stage.now, this.#context.clock.now()];
    if (load.name !== "loading") return;
    if (sending.includes(load.from)) load.heardAt = now;
    if (now - load.heardAt <= SILENCE_MS_MAX) return;
    this.abort();
    this.#replies.refuse(load.from, load.first, "its rest has not arrived");
  }

  #adopt(from: NodeId, chunk: SnapshotChunk, loaded: Awaited<StateReceiver["loaded"]>): void {
    const { applier, replica, isStopped } = this.#context;
    this.#context.stage.enter({ name: "idle" });
    if (!loaded.ok) return void (isStopped() || this.#replies.failed(from, chunk, loaded.error));
    if (isStopped() || replica.isLoading || !applier.needs(chunk.snapshot.position.index)) {
      loaded.value.close();
      return void (isStopped() || this.#replies.refuse(from, chunk, "it has a newer state by now"));
    }
    this.#replies.received(from, chunk, loaded.value.level);
    applier.adopt(loaded.value, chunk.snapshot);
    this.#onAdopted(from, chunk);
  }
}
