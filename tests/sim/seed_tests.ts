/** Runs seeds of the simulator as tests. */

import assert from "node:assert/strict";
import { type RunOptions, runSeed, type Verdict } from "./run.ts";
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

const verdicts = new Map<string, Verdict>();

/** Runs the seed, unless a test of this process has run it with the same options. */
export async function verdictOf(seed: number, options: RunOptions = {}): Promise<Verdict> {
  const key = JSON.stringify([seed, options]);
  if (!verdicts.has(key)) verdicts.set(key, await runSeed(seed, options));
  return verdicts.get(key) as Verdict;
}

export function seedTest(seed: number, options?: RunOptions): void {
  Deno.test(`simulator: seed ${seed} holds every invariant`, async () => {
    const { failure, trace } = await verdictOf(seed, options);
    assert.equal(failure, null, `${trace}\n\n${failure}\n  deno task sim --seed ${seed}`);
  });
}
