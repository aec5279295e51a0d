/** Seeds that have failed before, the first short ones, and a check that a seed determines everything. */

import assert from "node:assert/strict";
import { NO_CHECKS, sumOf } from "./etcd/parts.ts";
import { runSeed } from "./run.ts";
import { quickSeeds, seedTest, verdictOf } from "./seed_tests.ts";

const regressions = Deno.readTextFileSync(new URL("./regressions.txt", import.meta.url))
  .split("\n").filter((line) => /^\d/.test(line)).map((line) => Number.parseInt(line));

const seeds = quickSeeds(8, 1);
for (const seed of new Set([...regressions, ...seeds])) seedTest(seed);

Deno.test("simulator: two runs of one seed are identical", async () => {
  for (const seed of seeds.slice(0, 2)) {
    const [first, second] = [await verdictOf(seed), await runSeed(seed)];
    assert.equal(first.hash, second.hash, `seed ${seed}`);
    assert.equal(first.events, second.events, `seed ${seed}`);
  }
});

Deno.test("simulator: the first short seeds run every check of etcd's API", async () => {
  let tally = NO_CHECKS;
  for (const seed of seeds) tally = sumOf(tally, (await verdictOf(seed)).etcd);
  assert.deepEqual(Object.entries(tally).filter(([, count]) => count === 0), []);
});
