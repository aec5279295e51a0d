/** Runs seeds of the simulator as tests. */

import assert from "node:assert/strict";
import { runSeed } from "./run.ts";
import { drawSwarm } from "./swarm.ts";

/** Seeds with short runs. */
export function quickSeeds(count: number, from: number): number[] {
  const seeds: number[] = [];
  for (let seed = from; seeds.length < count; seed++) {
    const { safetyMs, thinkMsMax } = drawSwarm(seed);
    if (safetyMs <= 60_000 && thinkMsMax >= 50) seeds.push(seed);
  }
  return seeds;
}

export function seedTest(seed: number): void {
  Deno.test(`simulator: seed ${seed} holds every invariant`, async () => {
    const { failure, trace } = await runSeed(seed);
    assert.equal(failure, null, `${trace}\n\n${failure}\n  deno task sim --seed ${seed}`);
  });
}
