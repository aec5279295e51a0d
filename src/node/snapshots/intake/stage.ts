/** What a node is doing with a snapshot from the leader. It does one thing at a time. */

import { Transitions } from "../../../base/mod.ts";
import type { SnapshotChunk } from "../../../consensus/peers/mod.ts";
import type { NodeId } from "../../../consensus/raft/mod.ts";
import type { SnapshotReceiver } from "../../../storage/mod.ts";
import type { StateReceiver } from "./state_receiver.ts";

export type Storing = {
  readonly name: "storing";
  readonly from: NodeId;
  readonly attempt: number;
  readonly receiver: SnapshotReceiver;
};

type Stage =
  | { readonly name: "idle" }
  /** The chunks are written to a file. */
  | Storing
  /** The complete file is verified and moved into place. That cannot be interrupted. */
  | { readonly name: "verifying"; readonly done: Promise<void> }
  /**
   * The chunks are loaded directly into a new state, as the disk has no room for a snapshot file.
   */
  | {
    readonly name: "loading";
    readonly from: NodeId;
    readonly first: SnapshotChunk;
    readonly receiver: StateReceiver;
    heardAt: number;
  }
  /**
   * The node's state is ahead of its log. The node writes a checkpoint of that state, to install in
   * place of the leader's snapshot.
   */
  | { readonly name: "checkpointing" };

const STAGES = new Transitions<Stage["name"]>("snapshot intake", {
  idle: ["storing", "loading", "checkpointing"],
  storing: ["idle", "verifying"],
  verifying: ["idle"],
  loading: ["idle"],
  checkpointing: ["idle"],
});

export class IntakeStage {
  #now: Stage = { name: "idle" };

  get now(): Stage {
    return this.#now;
  }

  is(name: Stage["name"]): boolean {
    return this.#now.name === name;
  }

  enter(next: Stage): void {
    STAGES.step(this.#now.name, next.name);
    this.#now = next;
  }

  /** Stops storing the snapshot. The partial file stays, so that the next transfer can resume. */
  suspend(): void {
    if (this.#now.name !== "storing") return;
    this.#now.receiver.suspend();
    this.enter({ name: "idle" });
  }
}
