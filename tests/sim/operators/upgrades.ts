/**
 * Operators who start nodes with an older or the newer version, and raise the level of the cluster.
 *
 * They sometimes skip the check that all nodes are new, because its answer may be outdated when the
 * level is raised. Even then, a node of the older version must never get data that it cannot read.
 */

import assert from "node:assert/strict";
import { LEVELS } from "../../../src/model/mod.ts";
import { nobody } from "../../../src/api/service/mod.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import { Asking, TIMEOUT_MS } from "../asking.ts";
import type { Nemesis } from "../faults/nemesis.ts";
import type { Swarm } from "../swarm.ts";
import type { Trace } from "../trace.ts";

export type UpgradesOptions = {
  readonly cluster: SimCluster;
  readonly nemesis: Nemesis;
  readonly random: SeededRandom;
  readonly swarm: Swarm;
  readonly trace: Trace;
};

/** The average number of actions in a run. */
const ACTIONS = 10;

export class Upgrades {
  readonly #options: UpgradesOptions;
  readonly #asking: Asking;
  #active = true;

  constructor(options: UpgradesOptions) {
    this.#options = options;
    this.#asking = new Asking(options.cluster);
    const { cluster, swarm } = options;
    for (const id of cluster.ids.slice(0, swarm.oldNodes)) cluster.levelMax.set(id, swarm.level);
  }

  start(): void {
    if (this.#options.swarm.oldNodes > 0) this.#later();
  }

  nodeEnded(id: string): void {
    this.#asking.nodeEnded(id);
  }

  /** Starts all nodes with the newer version. */
  finish(): void {
    this.#active = false;
    for (const id of this.#options.cluster.ids) this.#install(id, LEVELS.max);
  }

  /** Resolves to whether the upgrade is finished. All nodes must be up. */
  async complete(): Promise<boolean> {
    const { cluster, trace } = this.#options;
    const id = cluster.running[0] as string;
    const answer = await this.#asking.ask(id, ({ admin }) => admin.finishUpgrade(nobody));
    trace.add("upgrade", `${id}: ${answer?.ok ? "finished" : answer?.error.detail ?? "no answer"}`);
    return answer?.ok === true;
  }

  assertComplete(): void {
    const { cluster } = this.#options;
    for (const id of cluster.running) assert.equal(cluster.node(id).state.level, LEVELS.max, id);
  }

  #later(): void {
    const { cluster, random, swarm } = this.#options;
    cluster.clock.after(1 + random.below(2 * swarm.safetyMs / ACTIONS), () => {
      if (!this.#active) return;
      this.#act();
      this.#later();
    });
  }

  #act(): void {
    const { cluster, random, swarm } = this.#options;
    const id = cluster.ids[random.below(cluster.ids.length)] as string;
    const dice = random.below(4);
    if (dice < 2) return this.#install(id, LEVELS.max);
    if (dice === 2) return this.#install(id, swarm.level);
    if (!cluster.isRunning(id)) return;
    if (random.chance(1, 2)) return void this.complete();
    if (!cluster.levelMax.has(id)) this.#raise(id);
  }

  #install(id: string, levelMax: number): void {
    const { cluster, nemesis, trace } = this.#options;
    if ((cluster.levelMax.get(id) ?? LEVELS.max) === levelMax) return;
    if (levelMax === LEVELS.max) cluster.levelMax.delete(id);
    else cluster.levelMax.set(id, levelMax);
    trace.add("upgrade", `${id} gets the version that supports level ${levelMax}`);
    nemesis.replaceProcess(id);
  }

  /** Without the check that all nodes support it. */
  #raise(id: string): void {
    const { cluster, trace } = this.#options;
    trace.add("upgrade", `${id} raises the level`);
    const { clock } = cluster.host(id);
    const node = cluster.node(id);
    clock.soon(() => void node.raiseLevel(LEVELS.max, clock.now() + TIMEOUT_MS));
  }
}
