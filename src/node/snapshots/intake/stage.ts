/** What a node is doing with a snapshot from the leader. It does one thing at a time. */

import { Transitions } from "../../../base/mod.ts";
import type { SnapshotChunk } from "../../../peers/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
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
  /** The chunks become the new state at once, because the disk has no room for the file. */
  | {
    readonly name: "loading";
    readonly from: NodeId;
    readonly first: SnapshotChunk;
    readonly receiver: StateReceiver;
    heardAt: number;
  }
  /** The node stores its own state, which is ahead of its log, in place of the snapshot. */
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

  /** Stops storing a file but keeps the received part, from which the next transfer continues. */
  suspend(): void {
    if (this.#now.name !== "storing") return;
    this.#now.receiver.suspend();
    this.enter({ name: "idle" });
  }
}
