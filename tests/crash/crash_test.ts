/**
 * A short run of the crash explorer. `deno task crash` explores more.
 */

import assert from "node:assert/strict";
import { exploreLogCrashes } from "./explore.ts";
import { exploreValueCrashes } from "./explore_values.ts";

const RECOVERIES = 3_000;

Deno.test("crash explorer: every recovery keeps what was confirmed", async () => {
  let recoveries = 0;
  let operations = 0;
  for (let seed = 1; recoveries < RECOVERIES; seed++) {
    const explored = await exploreLogCrashes(seed);
    recoveries += explored.recoveries;
    operations += explored.operations;
  }
  assert.ok(operations > 500, `only ${operations} calls to the disk`);
  console.log(`    ${recoveries} recoveries at ${operations} calls to the disk`);
});

Deno.test("crash explorer: every recovery has the confirmed values, and their history", async () => {
  const missing = new Set([
    ...["starting", "appending", "cleaning", "receiving", "start from the older snapshot"],
    ...["image", "checkpoint after an image", "checkpoint", "fetching history", "indexing"],
    ...["increment", "start from an increment"],
    ...["create", "write", "sync", "remove"].map((call) => `${call} of a value file`),
  ]);
  for (let seed = 1; missing.size > 0; seed++) {
    assert.ok(seed <= 10, `never reached: ${[...missing]}`);
    for (const one of (await exploreValueCrashes(seed)).seen) missing.delete(one);
  }
});

Deno.test("crash explorer: a seed determines everything", async () => {
  for (const explore of [exploreLogCrashes, exploreValueCrashes]) {
    const { recoveries, operations } = await explore(1);
    const again = await explore(1);
    assert.deepEqual([again.recoveries, again.operations], [recoveries, operations]);
  }
});
