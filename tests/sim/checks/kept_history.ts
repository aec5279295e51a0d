/**
 * No node drops history that is really younger than its limit, whatever its clock says, and neither
 * does a restart. The exceptions are an erasure, a received snapshot, damage, and a lack of space.
 * The node must state the true one, and in a healed cluster it fetches what another node still has.
 */

import assert from "node:assert/strict";
import { ERASURE } from "../../../src/state/kv/mod.ts";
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
  /** The last erasure that each node was seen to have finished. */
  readonly #erased = new WeakMap<Node, number>();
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

  /** Whether each node has all history that any node has, as far as no limit keeps it out. */
  get isWhole(): boolean {
    const { cluster, swarm } = this.#options;
    const states = cluster.running.map((id) => cluster.node(id).state);
    const oldest = Math.min(...states.map(({ history }) => history.floor));
    return !this.#isActive || swarm.hasSmallDisks ||
      states.every((state) => state.history.floor <= Math.max(oldest, ERASURE.revision(state)));
  }

  check(): void {
    if (!this.#isActive) return;
    const { cluster, swarm, timeline, isInTrouble } = this.#options;
    for (const id of cluster.running) {
      const node = cluster.node(id);
      const { floor, floorCause } = node.state.history;
      const wasErasing = this.#wasErasing(node);
      if (node.state.isClosed || floor <= (this.#excused.get(id) ?? 0)) continue;
      const ageMs = Math.round(timeline.ageMs(floor));
      const [isOld, hasTrouble] = [ageMs >= swarm.historyMs, isInTrouble(id)];
      const isTrue = {
        age: isOld,
        size: hasTrouble,
        space: hasTrouble,
        damage: hasTrouble,
        erasure: wasErasing,
        // A start finds the files of dropped changes missing, and does not know why.
        start: isOld || hasTrouble || wasErasing,
      }[floorCause];
      assert.ok(
        isTrue,
        `${id} has dropped its history up to ${floor}, which is only ${ageMs} ms old (${floorCause})`,
      );
      this.#excused.set(id, floor);
    }
  }

  /** Whether `node` has been erasing since the last check. It may drop history and finish in one step. */
  #wasErasing(node: Node): boolean {
    const revision = ERASURE.revision(node.state);
    if (revision <= (this.#erased.get(node) ?? 0)) return false;
    this.#erased.set(node, node.status().erasure?.doneRevision ?? 0);
    return true;
  }
}
