/** Seeds that have failed before, the first short ones, and a check that a seed determines everything. */

import assert from "node:assert/strict";
import { runSeed } from "./run.ts";
import { quickSeeds, seedTest } from "./seed_tests.ts";

const regressions = Deno.readTextFileSync(new URL("./regressions.txt", import.meta.url))
  .split("\n").filter((line) => /^\d/.test(line)).map((line) => Number.parseInt(line));

new Set([...regressions, ...quickSeeds(24, 1)]).forEach(seedTest);

Deno.test("simulator: two runs of one seed are identical", async () => {
  for (const seed of quickSeeds(3, 1_000)) {
    const [first, second] = [await runSeed(seed), await runSeed(seed)];
    assert.equal(first.hash, second.hash, `seed ${seed}`);
    assert.equal(first.events, second.events, `seed ${seed}`);
  }
});
