/** When each revision was first applied, in real time. Checks of ages cannot trust a node's clock. */

import type { SimCluster } from "../../support/sim_cluster.ts";

export class Timeline {
  readonly #cluster: SimCluster;
  readonly #appliedAt = [0];

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  /** The highest revision that any node has applied. */
  get newest(): number {
    return this.#appliedAt.length - 1;
  }

  ageMs(revision: number): number {
    const now = this.#cluster.clock.now();
    return now - (this.#appliedAt[revision] ?? now);
  }

  check(): void {
    const cluster = this.#cluster;
    for (const id of cluster.running) {
      while (this.newest < cluster.node(id).applied) this.#appliedAt.push(cluster.clock.now());
    }
  }
}
