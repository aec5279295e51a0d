/**
 * Experiments measure events such as a restart, or need their own clusters. They run only if they are
 * named.
 */

import { output } from "../../tests/e2e/support/process.ts";
import type { Goal, Series } from "../comparison.ts";
import { fill, measure } from "../measure.ts";
import type { Command, Shape, Target, TargetName } from "../target.ts";
import { usageOf } from "../usage.ts";
import { type Data, VALUE_BYTES, type Workload } from "../workload.ts";

export interface Stage {
  readonly targets: readonly TargetName[];
  /** Multiplies the sizes and durations of the experiments with much data or with floods. */
  readonly scale: number;
  /** How often the experiments with much data or with restarts measure each figure. */
  readonly rounds: number;
  /** Starts a new cluster, and stops it after `run`. */
  with<T>(name: TargetName, run: (target: Target) => Promise<T>, shape?: Shape): Promise<T>;
  say(progress: string): void;
}

export type Experiment = {
  /** The name for `--only`. */
  readonly name: string;
  readonly run: (stage: Stage) => Promise<Series[]>;
};

export const USUAL: Data = { keys: 100_000, valueBytes: VALUE_BYTES };

/** Writes at a fixed rate, through all nodes. */
export function pacedWrites(perSecond: number, clients: number): Workload {
  return { data: USUAL, readShare: 0, clients, hot: false, perSecond };
}

/** Runs on a new cluster of each target, one after another. */
export async function onEach<T>(
  stage: Stage,
  run: (target: Target) => Promise<T>,
  shape?: Shape,
): Promise<Partial<Record<TargetName, T>>> {
  const results: Partial<Record<TargetName, T>> = {};
  for (const name of stage.targets) results[name] = await stage.with(name, run, shape);
  return results;
}

/** Creates a row of the report from the measurements of each target. */
export function seriesOf<T>(
  name: string,
  goal: Goal | null,
  seen: Partial<Record<TargetName, T>>,
  figure: (of: T) => readonly number[],
): Series {
  const values = Object.entries(seen).map(([target, one]) => [target, figure(one)]);
  return { name, goal, values: Object.fromEntries(values) };
}

/** The memory of each node. */
export function rssBytes({ nodes }: Target): number[] {
  return nodes.map(({ pid }) => usageOf(pid).rssBytes);
}

/** The 99th percentiles of several rounds. */
export async function p99sOf(
  target: Target,
  workload: Workload,
  rounds: number,
): Promise<number[]> {
  const job = { kind: "round", workload, warmupMs: 1_000, measureMs: 5_000 } as const;
  const p99s: number[] = [];
  for (let round = 0; round < rounds; round++) {
    p99s.push((await target.load(job, () => {})).p99Ms);
  }
  return p99s;
}

const ROUNDS_IN_TURN = 15;

/** Operations per second. Targets are measured in turn, so that a slower machine affects all of them. */
export async function inTurn(targets: readonly Target[], workload: Workload): Promise<number[][]> {
  for (const target of targets) await fill(target, workload.data);
  const rates = targets.map((): number[] => []);
  for (let round = 0; round < ROUNDS_IN_TURN; round++) {
    for (const [at, target] of targets.entries()) {
      const sample = await measure(target, { workload, warmupMs: 400, measureMs: 2_400 });
      rates[at]?.push(sample.perSecond);
    }
  }
  return rates;
}

/** The duration of a command in milliseconds. */
export async function msOf([program, ...args]: Command): Promise<number> {
  const startMs = performance.now();
  const { code, stderr } = await output(program, { args });
  if (code !== 0) throw new Error(`${program} ended with ${code}: ${stderr}`);
  return performance.now() - startMs;
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
