/** Measures how long a cluster needs to restart after all nodes were killed. */

import { fill } from "../measure.ts";
import type { Target } from "../target.ts";
import { type Data, VALUE_BYTES } from "../workload.ts";
import { type Experiment, Results, type Stage, turnsOf } from "./experiment.ts";
import { scaled, SIZES } from "./sizes.ts";

const FEW: Data = { keys: 1_000, valueBytes: VALUE_BYTES };

/** Each round has a new cluster, because a second restart may find a shorter log than the first. */
export const RESTARTS: readonly Experiment[] = SIZES.map((size) => ({
  name: `restart with ${size.name}`,
  run: async (stage) => {
    const results = new Results();
    const name = `kill -9 of all, to first write, ${size.name}: ms`;
    for (const next of turnsOf(stage.targets, stage.rounds)) {
      await stage.with(next, async (target) => {
        await fill(target, scaled(size, stage));
        results.add(target, { name, value: await restartMs(target, stage), goal: size.restart });
      }, size.shape);
    }
    return results.series;
  },
}));

/** Kills all nodes, and returns the time from their start to the first acknowledged write. */
export async function restartMs(target: Target, stage: Stage): Promise<number> {
  await Promise.all(target.nodes.map(({ name }) => target.kill(name)));
  let startedAt = 0;
  let elapsedMs = NaN;
  const started = Promise.withResolvers<void>();
  const probed = target.load({ kind: "probe", data: FEW }, (edge) => {
    if (edge === "end") {
      elapsedMs = performance.now() - startedAt;
      return;
    }
    startedAt = performance.now();
    started.resolve(target.start());
  });
  await Promise.all([probed, started.promise]);
  stage.say(`${target.name}: first write ${Math.round(elapsedMs)} ms after the start`);
  return elapsedMs;
}
