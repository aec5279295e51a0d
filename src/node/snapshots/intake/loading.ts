/** Makes an arriving snapshot the node's state without storing its file. */

import { assert } from "../../../base/mod.ts";
import type { SnapshotChunk } from "../../../peers/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import { type IntakeContext, isOf, type Replies } from "./replies.ts";
import { StateReceiver } from "./state_receiver.ts";

/**
 * A load is aborted after this long without data, because a partial state takes much room. The
 * timeout is generous, because an aborted load must start over, and the sender may only have paused
 * to repair a damaged value.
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

  /** Resolves when the load has ended, in whichever way. */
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
    // A sender that has continued an earlier transfer must go back to the beginning.
    if (chunk.offset > 0) this.#replies.wants(from, chunk, 0);
    else this.add(chunk);
    return receiver.loaded.then((loaded) => {
      if (stage.now === load) this.#adopt(from, chunk, loaded);
      else if (loaded.ok) loaded.value.close();
    });
  }

  /** Takes a chunk of the running load. */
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

  /** The peers in `sending` get more time, because a long message from them is still arriving. */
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
