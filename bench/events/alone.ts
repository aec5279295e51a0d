/** Measures a single node. */

import type { Goal, Series } from "../comparison.ts";
import { fill, measure, type Sample, untilIdle } from "../measure.ts";
import type { Target, TargetName } from "../target.ts";
import { type Workload, workloadName } from "../workload.ts";
import { type Experiment, onEach, rssBytes, seriesOf, type Stage, USUAL } from "./experiment.ts";

const ROUNDS = 9;
const EVEN: Goal = { of: "keva", relation: "≤", bound: 5 };
const AHEAD: Goal = { of: "ratio", relation: "≥", bound: 1 };
const LOADS = [
  { readShare: 1, clients: 64 },
  { readShare: 1, clients: 256 },
  { readShare: 1, clients: 512 },
  { readShare: 0, clients: 64 },
  { readShare: 0, clients: 256 },
  { readShare: 0.8, clients: 64 },
  { readShare: 0.8, clients: 256 },
] as const;

type Seen = Partial<Record<TargetName, Sample[]>>;

export const alone: Experiment = {
  name: "one node alone",
  run: (stage) => withEach(stage, measureAll),
};

/** Without a rest, in which garbage would be collected. */
export const aloneMemory: Experiment = {
  name: "memory of one node",
  run: async (stage) => {
    const seen = await onEach(stage, async (target) => {
      await fill(target, USUAL);
      return rssBytes(target).map((bytes) => bytes / 1024 ** 2);
    }, { alone: true });
    const goal: Goal = { of: "ratio", relation: "≤", bound: 1 };
    return [seriesOf("one node, right after 100,000 writes: RSS MiB", goal, seen, (mib) => mib)];
  },
};

async function measureAll(targets: readonly Target[]): Promise<Series[]> {
  await Promise.all(targets.map((target) => fill(target, USUAL)));
  const series: Series[] = [];
  for (const load of LOADS) {
    const workload: Workload = { data: USUAL, ...load, hot: false, perSecond: null };
    const seen: Seen = {};
    // In turn, so that a change of the machine's speed affects all of them.
    for (let round = 0; round < ROUNDS; round++) {
      for (const target of targets) {
        const sample = await measure(target, { workload, warmupMs: 300, measureMs: 1_000 });
        (seen[target.name] ??= []).push(sample);
        if (load.readShare < 1) await untilIdle(targets);
      }
    }
    series.push(...rowsOf(`one node, ${workloadName(workload)}`, seen));
  }
  return series;
}

function rowsOf(what: string, seen: Seen): Series[] {
  const row = (name: string, goal: Goal | null, figure: (sample: Sample) => number) =>
    seriesOf(`${what}: ${name}`, goal, seen, (all) => all.map(figure));
  return [
    row("per s", AHEAD, ({ perSecond }) => perSecond),
    row("p50 ms", null, ({ p50Ms }) => p50Ms),
    row("p99 ms", null, ({ p99Ms }) => p99Ms),
    row("p99 to p50", EVEN, ({ p50Ms, p99Ms }) => p99Ms / p50Ms),
    row("CPU µs each", null, (one) => 1_000 * one.cpuSecondsPer1000),
    // Keva only: etcd has no thread with a fixed job.
    ...seen.keva === undefined ? [] : [{
      name: `${what}: of it main thread`,
      goal: null,
      values: { keva: seen.keva.map((one) => 1e6 * one.nodes[0]!.mainCpuSeconds / one.operations) },
    }],
    row("load CPU µs each", null, (one) => 1_000 * one.generatorCpuSecondsPer1000),
  ];
}

/** Starts a single node of each target, so that they can be measured in turn. */
function withEach<T>(stage: Stage, run: (targets: readonly Target[]) => Promise<T>): Promise<T> {
  const start = (started: readonly Target[]): Promise<T> => {
    const name = stage.targets[started.length];
    if (name === undefined) return run(started);
    return stage.with(name, (target) => start([...started, target]), { alone: true });
  };
  return start([]);
}
