/**
 * No node drops history that is really younger than its limit, whatever its clock says, and neither
 * does a restart. The exceptions are an erasure, a received snapshot, damage, and a lack of space.
 */

import assert from "node:assert/strict";
import { CHECKPOINT_FORMAT_LEVEL } from "../../../src/base/mod.ts";
import { ERASURE } from "../../../src/kv/mod.ts";
import type { Node } from "../../../src/node/mod.ts";
import type { ActorOptions } from "../actor.ts";
import type { Timeline } from "./timeline.ts";

type Options = ActorOptions & {
  readonly timeline: Timeline;
  /** Whether `id` is short of space, or has damaged files. */
  readonly isInTrouble: (id: string) => boolean;
};

/** No run writes this much, so only age counts with such a limit. */
const AMPLE_BYTES = 32 * 1024 * 1024;

export class KeptHistory {
  readonly #options: Options;
  /** Up to which revision each node may have dropped its history. */
  readonly #excused = new Map<string, number>();
  #isActive: boolean;

  constructor(options: Options) {
    const { limits, historyMs, safetyMs } = options.swarm;
    this.#options = options;
    // A change is stamped when it is proposed, which a fault can put long before it is applied.
    this.#isActive = limits.historyBytes >= AMPLE_BYTES && historyMs > 10 * safetyMs;
  }

  /** The history of `id` up to now may go. */
  excuse(id: string): void {
    this.#excused.set(id, this.#options.timeline.newest);
  }

  /** Ends the checks, because an operator is about to tell the cluster that much time has passed. */
  stop(): void {
    this.#isActive = false;
  }

  check(): void {
    if (!this.#isActive) return;
    const { cluster, swarm, timeline, isInTrouble } = this.#options;
    for (const id of cluster.running) {
      const node = cluster.node(id);
      const { level, history: { floor } } = node.state;
      if (level < CHECKPOINT_FORMAT_LEVEL) this.excuse(id);
      if (node.state.isClosed || floor <= (this.#excused.get(id) ?? 0)) continue;
      const ageMs = Math.round(timeline.ageMs(floor));
      assert.ok(
        ageMs >= swarm.historyMs || isInTrouble(id) || isErasing(node),
        `${id} has dropped its history up to ${floor}, which is only ${ageMs} ms old`,
      );
      this.#excused.set(id, floor);
    }
  }
}

function isErasing(node: Node): boolean {
  return ERASURE.revision(node.state) > (node.status().erasure?.doneRevision ?? 0);
}
