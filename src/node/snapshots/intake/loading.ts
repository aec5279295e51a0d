/** Makes an arriving snapshot the node's state without storing its file. */

import type { SnapshotChunk } from "../../../peers/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import { type IntakeContext, isOf, type Replies } from "./replies.ts";
import { StateReceiver } from "./state_receiver.ts";

type Load = {
  readonly from: NodeId;
  readonly first: SnapshotChunk;
  readonly receiver: StateReceiver;
  heardAt: number;
};

/**
 * A load is given up after this long without data, because a part of a state takes much room. It
 * cannot be continued, so it outlasts a sender that first has to repair a value.
 */
const SILENCE_MS_MAX = 20_000;

export class LoadingIntake {
  readonly #context: IntakeContext;
  readonly #replies: Replies;
  readonly #onAdopted: (from: NodeId, chunk: SnapshotChunk) => void;
  #load: Load | null = null;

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
    return isOf(chunk, this.#load?.first);
  }

  /** Resolves when the load has ended, in whichever way. */
  begin(from: NodeId, chunk: SnapshotChunk): Promise<void> {
    const { clock, directory: { identity, values }, node } = this.#context;
    const receiver = new StateReceiver({
      clock,
      hash: node.ports.hash,
      values,
      cluster: identity.cluster,
      position: chunk.snapshot.position,
      sizeBytes: chunk.sizeBytes,
      onUsed: (offset) => this.#replies.wants(from, chunk, offset),
    });
    const load = this.#load = { from, first: chunk, receiver, heardAt: clock.now() };
    // A sender that has continued an earlier transfer must go back to the beginning.
    if (chunk.offset > 0) this.#replies.wants(from, chunk, 0);
    else this.add(chunk);
    return receiver.loaded.then((loaded) => {
      if (this.#load === load) this.#adopt(from, chunk, loaded);
      else if (loaded.ok) loaded.value.close();
    });
  }

  /** Takes a chunk of the running load. */
  add({ offset, bytes }: SnapshotChunk): void {
    const load = this.#load as Load;
    load.heardAt = this.#context.clock.now();
    if (offset === load.receiver.offset) load.receiver.add(bytes);
  }

  abort(): void {
    this.#load?.receiver.abort();
    this.#load = null;
  }

  /** The peers in `sending` get more time, because a long message from them is still arriving. */
  tick(sending: readonly NodeId[]): void {
    const [load, now] = [this.#load, this.#context.clock.now()];
    if (load === null) return;
    if (sending.includes(load.from)) load.heardAt = now;
    if (now - load.heardAt <= SILENCE_MS_MAX) return;
    this.abort();
    this.#replies.refuse(load.from, load.first, "its rest has not arrived");
  }

  #adopt(from: NodeId, chunk: SnapshotChunk, loaded: Awaited<StateReceiver["loaded"]>): void {
    const { applier, isStopped } = this.#context;
    this.#load = null;
    if (!loaded.ok) return void (isStopped() || this.#replies.failed(from, chunk, loaded.error));
    if (isStopped() || applier.isRestoring || !applier.needs(chunk.snapshot.position.index)) {
      loaded.value.close();
      return void (isStopped() || this.#replies.refuse(from, chunk, "it has a newer state by now"));
    }
    this.#replies.received(from, chunk, loaded.value.level);
    applier.adopt(loaded.value, chunk.snapshot);
    this.#onAdopted(from, chunk);
  }
}
