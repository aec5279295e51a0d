/** Measures the effect of snapshots on the latency of writes. */

import type { Goal } from "../comparison.ts";
import { fill } from "../measure.ts";
import { growthOf } from "../metrics.ts";
import type { Target } from "../target.ts";
import { type Experiment, p99sOf, pacedWrites, USUAL } from "./experiment.ts";

const ROUNDS = 3;
const PER_SECOND = 1_000;
const STEADY: Goal = { of: "keva", relation: "≤", bound: 1.5 };

/** More than the benchmark writes. */
const NEVER = "[storage]\nsnapshot_entries = 100000000\nsnapshot_bytes = 17179869184\n";
/** A snapshot every two seconds, so that each round has some. */
const OFTEN = `[storage]\nsnapshot_entries = ${2 * PER_SECOND}\n`;

export const snapshots: Experiment = {
  name: "writes during snapshots",
  run: async (stage) => {
    if (!stage.targets.includes("keva")) return [];
    const without = await stage.with("keva", async (target) => {
      await fill(target, USUAL);
      return await p99s(target);
    }, { settings: NEVER });
    const during = await stage.with("keva", async (target) => {
      await fill(target, USUAL);
      const before = await target.metrics();
      const rounds = await p99s(target);
      const taken = growthOf(COUNT, before, await target.metrics());
      if (taken.includes(0)) throw new Error("a node took no snapshot during the rounds");
      const seconds = growthOf(SECONDS, before, await target.metrics());
      const each = seconds.map((sum, node) => Math.round(sum * 1000 / (taken[node] ?? 1)));
      stage.say(`snapshots taken by each node: ${taken.join(", ")}, of ${each.join(", ")} ms`);
      return rounds;
    }, { settings: OFTEN });
    const times = during.map((p99Ms, round) => p99Ms / (without[round] ?? NaN));
    const at = `writes at ${PER_SECOND.toLocaleString("en")}/s`;
    return [
      { name: `${at}, no snapshots: p99 ms`, goal: null, values: { keva: without } },
      { name: `${at}, snapshots every 2 s: p99 ms`, goal: null, values: { keva: during } },
      { name: `${at}: p99 with to without snapshots`, goal: STEADY, values: { keva: times } },
    ];
  },
};

const COUNT = "keva_snapshot_duration_seconds_count";
const SECONDS = "keva_snapshot_duration_seconds_sum";

function p99s(target: Target): Promise<number[]> {
  return p99sOf(target, pacedWrites(PER_SECOND, 128), ROUNDS);
}
