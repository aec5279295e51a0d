/** What the clients, operators, faults and checks of the mixed scenario have in common. */

import type { SeededRandom } from "../support/seeded_random.ts";
import type { SimCluster } from "../support/sim_cluster.ts";
import type { Swarm } from "./swarm.ts";
import type { Trace } from "./trace.ts";

export type Actor = {
  /** Called when the faults begin. It does nothing if the seed has not drawn this actor. */
  start?(): void;
  /** Called when the faults end. */
  finish?(): void;
  /** Called after every event. */
  check?(): void;
  /** The process of `id` has ended, so its open requests get no answer. */
  nodeEnded?(id: string): void;
};

export type ActorOptions = {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  readonly swarm: Swarm;
  readonly trace: Trace;
  readonly onWrong: (error: unknown) => void;
};

/** Runs an action again and again after random pauses, while the faults last. */
export class Repeater {
  readonly #options: ActorOptions;
  #isActive = true;
  /** Whether an action has begun and not ended. */
  isBusy = false;

  constructor(options: ActorOptions) {
    this.#options = options;
  }

  /** `times` is the average number of actions in a run, if they take no time. */
  start(times: number, act: () => void | Promise<void>): void {
    const { cluster, random, swarm, onWrong } = this.#options;
    cluster.clock.after(1 + random.below(Math.ceil(2 * swarm.safetyMs / times)), async () => {
      if (!this.#isActive) return;
      this.isBusy = true;
      await Promise.try(act).catch(onWrong);
      this.isBusy = false;
      this.start(times, act);
    });
  }

  finish(): void {
    this.#isActive = false;
  }
}

/** Undefined if there is nothing to choose from. */
export function anyOf<T>(random: SeededRandom, choices: readonly T[]): T | undefined {
  return choices[random.below(Math.max(1, choices.length))];
}
