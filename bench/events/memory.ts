/** Measures the memory of nodes right after their data was written and at rest, and then reads. */

import type { Goal } from "../comparison.ts";
import { figureOf } from "../figures.ts";
import { preload } from "../files.ts";
import { fill, inTurn, measure } from "../measure.ts";
import type { Target } from "../target.ts";
import { usageOf } from "../usage.ts";
import { type Experiment, pause, REST_MS, Results, type Stage } from "./experiment.ts";
import { scaled, type Size, SIZES } from "./sizes.ts";

type Run = { readonly size: Size; readonly stage: Stage; readonly results: Results };

export const MEMORIES: readonly Experiment[] = SIZES.map((size) => ({
  name: `memory ${size.reads ? "and reads " : ""}with ${size.name}`,
  run: async (stage) => {
    const run = { size, stage, results: new Results() };
    for (let round = 0; round < stage.rounds; round++) {
      await stage.withAll(
        inTurn(stage.targets, round),
        (all) => measureRound(all, run),
        size.shape,
      );
    }
    return run.results.series;
  },
}));

async function measureRound(targets: readonly Target[], run: Run): Promise<void> {
  const { size, stage, results } = run;
  const look = (target: Target, name: string): void => {
    const used = target.nodes.map(({ pid }) => usageOf(pid));
    const mib = (of: "anonymousBytes" | "rssBytes") =>
      figureOf(used.map((node) => node[of])).median / 1024 ** 2;
    results.add(target, {
      name: `${name}: anonymous MiB`,
      value: mib("anonymousBytes"),
      goal: size.memory,
    });
    results.add(target, { name: `${name}: RSS MiB`, value: mib("rssBytes") });
  };
  if (size.data.keys === 0) return targets.forEach((one) => look(one, "memory per node, no keys"));
  // One target rests while the next one is filled.
  let filled = Promise.resolve();
  await Promise.all(targets.map(async (target) => {
    await (filled = filled.then(() => fill(target, scaled(size, stage))));
    look(target, `${size.name}, after writes`);
    await pause(REST_MS * stage.scale);
    look(target, `${size.name}, at rest`);
  }));
  if (size.reads === undefined) return;
  for (const target of targets) await read(target, { ...run, goal: size.reads });
}

async function read(
  target: Target,
  { size, stage, results, goal }: Run & { goal: Goal },
): Promise<void> {
  const data = { ...size.data, keys: scaled(size, stage).keys };
  const workload = { data, readShare: 1, clients: 64, hot: false, perSecond: null };
  preload(target);
  const sample = await measure(target, { workload, warmupMs: 1_000, measureMs: 2_000 });
  const faults = Object.keys(sample.errors);
  if (faults.length > 0) throw new Error(`reads of ${target.name} failed: ${faults.join(", ")}`);
  const name = `${size.name}, reads, 64 clients`;
  results.add(target, { name: `${name}: per s`, value: sample.perSecond, goal });
  results.add(target, { name: `${name}: CPU µs each`, value: sample.cpuSecondsPer1000 * 1000 });
}
