/**
 * Experiments measure events such as a restart, or need their own clusters. They run only if they are
 * named.
 */

import type { Goal, Series } from "../comparison.ts";
import { inTurn } from "../measure.ts";
import type { Shape, Target, TargetName } from "../target.ts";
import { type Data, VALUE_BYTES, type Workload } from "../workload.ts";

export interface Stage {
  readonly targets: readonly TargetName[];
  /** Multiplies the sizes and durations of the experiments. */
  readonly scale: number;
  /** How often the experiments measure each figure. */
  readonly rounds: number;
  /** Starts a new cluster, and stops it after `run`. */
  with<T>(name: TargetName, run: (target: Target) => Promise<T>, shape?: Shape): Promise<T>;
  /** Does the same with several clusters at once, so that they can be measured in turn. */
  withAll<T>(
    names: readonly TargetName[],
    run: (targets: readonly Target[]) => Promise<T>,
    shape?: Shape,
  ): Promise<T>;
  say(progress: string): void;
}

export type Experiment = {
  /** The name for `--only`. */
  readonly name: string;
  readonly run: (stage: Stage) => Promise<Series[]>;
};

/** Within this time after its last request, a node has finished its work and collected garbage. */
export const REST_MS = 30_000;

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

/** Collects the figures of rounds as rows of the report. */
export class Results {
  readonly #rows = new Map<string, Series & { values: Record<string, number[]> }>();

  add(
    { name: target }: Target,
    { name, value, goal = null }: { name: string; value: number; goal?: Goal | null },
  ): void {
    if (!this.#rows.has(name)) this.#rows.set(name, { name, goal, values: {} });
    (this.#rows.get(name)!.values[target] ??= []).push(value);
  }

  get series(): Series[] {
    return [...this.#rows.values()];
  }
}

/** Yields each target once for each round. */
export function* turnsOf<T>(targets: readonly T[], rounds: number): Generator<T> {
  for (let round = 0; round < rounds; round++) yield* inTurn(targets, round);
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
