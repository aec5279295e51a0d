/** Runs each harness, and returns its results. */

import { ROOT } from "../../tools/paths.ts";
import { buildBinary } from "../../tools/build.ts";
import { exploreCrashes } from "../crash/explore.ts";
import { checkedCount, faultCounts, reportText } from "../e2e/chaos/report.ts";
import { runChaos } from "../e2e/chaos/run.ts";
import { reachedText, runBatch, type Summary, summaryText } from "../sim/batch.ts";
import { huntAll } from "../sim/mutants/hunt.ts";
import { MUTANTS } from "../sim/mutants/mutants.ts";
import { runSeed } from "../sim/run.ts";
import { measureCoverage, percent } from "./coverage.ts";
import type { Figure } from "./figures.ts";

const LINES_PERCENT = 95;
const BRANCHES_PERCENT = 90;
/** 100,000 operations in the default of three minutes. */
const CHAOS_OPERATIONS_PER_MINUTE = 100_000 / 3;
const JOBS = Math.max(1, navigator.hardwareConcurrency);

/** The replicas are part of this stage, because only they reach some of the states. */
export async function simulate(seeds: number, from: number): Promise<Figure[]> {
  const reached: Summary["reached"] = new Map();
  const run = (count: number, isReplicas: boolean) =>
    runBatch({
      seeds: Array.from({ length: count }, (_, number) => from + number),
      isReplicas,
      reached,
      jobs: JOBS,
      endsAtMs: Infinity,
      onDone: ({ seed, failure }) => {
        const name = `seed ${seed}${isReplicas ? " of replicas" : ""}`;
        if (failure !== null) console.log(`${name} fails: ${failure.split("\n")[0]}`);
      },
    });
  const summary = await run(seeds, false);
  const replicas = await run(Math.ceil(0.3 * seeds), true);
  console.log(`${reachedText(reached)}\n${summaryText(summary)}`);
  const share = seeds / 1_000;
  return [
    { what: "simulator seeds that pass", reached: seeds - summary.failures, wanted: seeds },
    {
      what: "seeds of replicas that pass",
      reached: replicas.seeds - replicas.failures,
      wanted: replicas.seeds,
    },
    {
      what: "named states and rare branches reached",
      reached: [...reached.values()].filter(({ times }) => times > 0).length,
      wanted: Math.max(1, reached.size),
    },
    { what: "simulated cluster-hours", reached: summary.virtualHours, wanted: 8 * share },
    {
      what: "operations checked linearizable",
      reached: summary.operations,
      wanted: 1_000_000 * share,
    },
    { what: "faults injected", reached: summary.faults, wanted: 10_000 * share },
    { what: "changes of voters", reached: summary.voterChanges, wanted: 1_500 * share },
  ];
}

export async function repeat(seeds: readonly number[]): Promise<Figure> {
  let equal = 0;
  for (const seed of seeds) {
    const [first, second] = [await runSeed(seed), await runSeed(seed)];
    if (first.hash === second.hash && first.events === second.events) equal++;
    else console.log(`two runs of seed ${seed} differ`);
  }
  return { what: "seeds run twice with equal traces", reached: equal, wanted: seeds.length };
}

export async function crash(wanted: number, from: number): Promise<Figure> {
  let recoveries = 0;
  for (let seed = from; recoveries < wanted; seed++) {
    recoveries += (await exploreCrashes(seed)).recoveries;
  }
  return { what: "recoveries of crashed disks", reached: recoveries, wanted };
}

export async function mutants(): Promise<Figure> {
  const { killed } = await huntAll(MUTANTS, { jobs: JOBS });
  return { what: "mutants killed", reached: killed, wanted: MUTANTS.length };
}

/** Runs the chaos test on real processes. */
export async function chaos(minutes: number, seed: number): Promise<Figure[]> {
  await buildBinary();
  const run = await runChaos({ durationMs: minutes * 60_000, seed });
  console.log(reportText(run));
  const faults = [...faultCounts(run.done).values()].reduce((sum, count) => sum + count, 0);
  const sound = run.verdict.violations.length === 0;
  return [
    {
      what: "operations on real processes checked linearizable",
      reached: sound ? checkedCount(run.history) : 0,
      wanted: CHAOS_OPERATIONS_PER_MINUTE * minutes,
    },
    { what: "faults on real processes", reached: faults, wanted: 4 * minutes },
    { what: "joins and removals on real processes", reached: 2 * run.visits, wanted: 2 * minutes },
  ];
}

/** Returns the number of inputs of the decoder that got the fewest. */
export async function fuzzAll(cases: number): Promise<Figure> {
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "-A",
      "--no-check",
      "tests/fuzz/main.ts",
      "--cases",
      `${cases}`,
      "--seconds",
      "7200",
    ],
    cwd: ROOT,
    stderr: "inherit",
  }).output();
  const text = new TextDecoder().decode(stdout);
  const counts = [...text.matchAll(/(\d+) cases/g)].map(([, count]) => Number(count));
  const sound = / 0 failed/.test(text) && counts.length > 0;
  if (!sound) console.log(text);
  const what = `fuzz cases for each of ${counts.length} decoders`;
  return { what, reached: sound ? Math.min(...counts) : 0, wanted: cases };
}

export async function coverage(): Promise<Figure[]> {
  const folders = await measureCoverage();
  for (const { missed } of folders) if (missed.length > 0) console.log(missed.join("\n"));
  return folders.flatMap(({ folder, lines, branches }): Figure[] => [
    { what: `lines run in ${folder}`, reached: percent(lines), wanted: LINES_PERCENT, unit: " %" },
    {
      what: `branches run in ${folder}`,
      reached: percent(branches),
      wanted: BRANCHES_PERCENT,
      unit: " %",
    },
  ]);
}
