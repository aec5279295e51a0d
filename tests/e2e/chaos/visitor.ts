/** A further node that joins and is removed again and again, while the faults go on. */

import { KevaClient, KevaError } from "../../../src/client/mod.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import { pause, until } from "../../support/wait.ts";
import type { Cluster, Node } from "../support/cluster.ts";

const STAY_MS_MAX = 6_000;

export class Visitor {
  readonly node: Node;
  /** How often it has become a voter and was removed. */
  visits = 0;
  readonly #cluster: Cluster;
  readonly #random: SeededRandom;
  readonly #client: KevaClient;

  constructor(cluster: Cluster, random: SeededRandom) {
    this.node = cluster.newcomer("visitor");
    this.#cluster = cluster;
    this.#random = random;
    this.#client = new KevaClient({ endpoints: cluster.endpoints.split(","), discover: false });
  }

  /** Ends after a removal. */
  async run(isOver: () => boolean): Promise<void> {
    const { node } = this;
    do {
      await this.#join();
      await pause(this.#random.below(STAY_MS_MAX));
      if (this.#random.chance(1, 3)) await node.kill();
      await insist(
        "the removal",
        async () => (await this.#client.removeMember(node.name)).isComplete,
      );
      await node.running.end();
      await Deno.remove(node.data, { recursive: true });
      this.visits++;
    } while (!isOver());
  }

  async #join(): Promise<void> {
    const { node } = this;
    const { invitation } = await insist(
      "an invitation",
      () => this.#client.inviteMember(node.name),
    );
    // The other nodes are not at their addresses in the registry: see `ClusterOptions.dialed`.
    const seeds = this.#cluster.nodes.map(({ address, peerPort }) =>
      `--seed=${address}:${peerPort}`
    );
    await until("a new voter", () => {
      if (!node.isRunning) node.join(invitation, seeds);
      return node.running.text.includes("is a voter");
    });
  }
}

/** Repeats a request that fails or is refused because of a fault. */
function insist<T>(what: string, request: () => Promise<T | false>): Promise<T> {
  return until(what, () =>
    request().catch((error) => {
      if (error instanceof KevaError) return undefined;
      throw error;
    }));
}
