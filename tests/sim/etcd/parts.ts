/** What the clients and the watchers of etcd's API have in common. */

import type { Service } from "../../../src/api/service/mod.ts";
import type { RandomActions } from "../../state/kv/random_actions.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import type { Swarm } from "../swarm.ts";
import type { Trace } from "../trace.ts";
import type { Referee } from "./referee.ts";

/** How often each check has run. */
export const NO_CHECKS = {
  writes: 0,
  reads: 0,
  "old reads": 0,
  "compacted reads": 0,
  "expired leases": 0,
  "watch events": 0,
  "progress responses": 0,
  "resumed watches": 0,
  "compacted watches": 0,
};

export type Tally = typeof NO_CHECKS;

export type Parts = {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  readonly swarm: Swarm;
  readonly trace: Trace;
  readonly referee: Referee;
  readonly actions: RandomActions;
  readonly tally: Tally;
  /** One for each process, because it remembers the revisions that it has acknowledged. */
  readonly serviceOf: (id: string) => Service;
  readonly onWrong: (error: unknown) => void;
};

export function sumOf(one: Tally, other: Tally): Tally {
  const sum = { ...one };
  for (const name of Object.keys(sum) as (keyof Tally)[]) sum[name] += other[name];
  return sum;
}
