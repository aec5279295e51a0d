/** The first seeds, one of each scenario, and a check that a seed determines everything. */

import assert from "node:assert/strict";
import { NO_CHECKS, sumOf } from "./etcd/parts.ts";
import { runSeed } from "./run.ts";
import { seedsWith, seedTest, verdictOf } from "./seed_tests.ts";
import { SCENARIOS } from "./swarm.ts";

const seeds = seedsWith(({ scenario }) => scenario === "mixed", { count: 16 });
const others = Object.keys(SCENARIOS).flatMap((name) =>
  seedsWith(({ scenario }) => scenario === name)
);
for (const seed of new Set([...seeds, ...others])) seedTest(seed);

Deno.test("simulator: two runs of one seed are identical", async () => {
  for (const seed of seeds.slice(0, 2)) {
    const [first, second] = [await verdictOf(seed), await runSeed(seed)];
    assert.equal(first.hash, second.hash, `seed ${seed}`);
    assert.equal(first.events, second.events, `seed ${seed}`);
  }
});

Deno.test("simulator: the first seeds run every check of etcd's API", async () => {
  let tally = NO_CHECKS;
  const withEtcd = seedsWith((swarm) => swarm.scenario === "mixed" && swarm.etcdClients > 0, {
    count: 30,
  });
  for (const seed of withEtcd) {
    if (Object.values(tally).includes(0)) tally = sumOf(tally, (await verdictOf(seed)).etcd);
  }
  assert.deepEqual(Object.entries(tally).filter(([, count]) => count === 0), []);
});
