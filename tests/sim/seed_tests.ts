/** Runs seeds of the simulator as tests. */

import assert from "node:assert/strict";
import { runSeed, type Verdict } from "./run.ts";
import { drawSwarm, type Swarm } from "./swarm.ts";

/** The first `count` seeds from `from` on that suit. */
export function seedsWith(
  suits: (swarm: Swarm) => boolean,
  { count = 1, from = 1 } = {},
): number[] {
  const seeds: number[] = [];
  for (let seed = from; seeds.length < count; seed++) if (suits(drawSwarm(seed))) seeds.push(seed);
  return seeds;
}

const verdicts = new Map<number, Verdict>();

/** Runs the seed, unless a test of this process has run it. */
export async function verdictOf(seed: number): Promise<Verdict> {
  if (!verdicts.has(seed)) verdicts.set(seed, await runSeed(seed));
  return verdicts.get(seed) as Verdict;
}

export function seedTest(seed: number): void {
  Deno.test(`simulator: seed ${seed} holds every invariant`, async () => {
    const { failure, trace } = await verdictOf(seed);
    assert.equal(failure, null, `${trace}\n\n${failure}\n  deno task sim --seed ${seed}`);
  });
}
