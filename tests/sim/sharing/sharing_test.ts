/** The shared cluster alone, to show that its workload reaches what its checks are about. */

import assert from "node:assert/strict";
import { withLimits } from "../../support/with_limits.ts";
import { drawSwarm } from "../swarm.ts";
import { Trace } from "../trace.ts";
import { NO_CHECKS } from "./referee.ts";
import { runSharing } from "./run.ts";

const SEEDS_MAX = 1_000;

Deno.test("simulator: the first seeds with several callers run every check", async () => {
  const missing = new Set(Object.keys(NO_CHECKS));
  for (let seed = 1; missing.size > 0 && seed <= SEEDS_MAX; seed++) {
    const swarm = drawSwarm(seed);
    if (swarm.scenario !== "sharing") continue;
    await withLimits(swarm.limits, async () => {
      const tally = await runSharing(swarm, new Trace(() => 0, 1));
      for (const [name, count] of Object.entries(tally)) if (count > 0) missing.delete(name);
    });
  }
  assert.deepEqual([...missing], []);
});
