/** The rows of a run, their order and duration. */

import type { Round } from "./measure.ts";
import { allRows, type Api, hasGoal, KEYS, type Row } from "./rows.ts";
import { type Data, type Workload, workloadName } from "./workload.ts";

export type Plan = {
  readonly rows: readonly Row[];
  readonly api: Api;
  /** The rounds of each row. The result is their median. */
  readonly rounds: number;
  /** The time before each measurement, for opening connections. */
  readonly warmupMs: number;
  readonly measureMs: number;
};

export type PlanOptions = {
  readonly quick: boolean;
  readonly api?: Api;
  /** Whether only the published rows can be selected. */
  readonly isPage?: boolean;
  /** Selects rows by name. */
  readonly only?: RegExp;
  readonly keys?: number;
  readonly rounds?: number;
  readonly measureMs?: number;
};

const THOROUGH = { rounds: 5, warmupMs: 400, measureMs: 1_200 };
/** Shows only large differences. */
const QUICK = { rounds: 3, warmupMs: 300, measureMs: 900 };
/** The warm-up grows by this for each client with TLS, so that no handshake is measured. */
const HANDSHAKE_MS = 6;
const UNPUBLISHED = /90\/10|16 KiB/;

export function planOf(options: PlanOptions): Plan {
  const { quick, api = "own", isPage = false, only, keys, rounds, measureMs } = options;
  const base = quick ? QUICK : THOROUGH;
  const rows = allRows(keys ?? KEYS, api).filter((row) =>
    only === undefined ? !quick || hasGoal(row) : only.test(workloadName(row.workload))
  ).filter(({ workload }) => !isPage || !UNPUBLISHED.test(workloadName(workload)));
  return {
    rows,
    api,
    rounds: rounds ?? base.rounds,
    warmupMs: base.warmupMs,
    measureMs: measureMs ?? base.measureMs,
  };
}

/** The names of all rows that the plan does not have. */
export function leftOut({ rows, api }: Plan): string[] {
  const names = new Set(rows.map(({ workload }) => workloadName(workload)));
  return allRows(KEYS, api).map(({ workload }) => workloadName(workload)).filter((name) =>
    !names.has(name)
  );
}

/**
 * Measures all rows in each round, so that changes during the run, such as a warmer machine or a
 * longer log, affect all rows.
 */
export function* roundsOf({ rows, rounds }: Plan): Generator<Workload> {
  for (let round = 0; round < rounds; round++) {
    for (const { workload } of rows) yield workload;
  }
}

/** The sets of keys that the rows need. */
export function dataOf({ rows }: Plan): Data[] {
  return [...new Map(rows.map(({ workload: { data } }) => [data.valueBytes, data])).values()];
}

export function timed(workload: Workload, { warmupMs, measureMs }: Plan): Round {
  const { setup, clients } = workload;
  if (setup === "secure") warmupMs += clients * HANDSHAKE_MS;
  // Otherwise a round has so few writes that one more would change the rate by 5 %.
  if (setup === "30 ms apart" && clients === 1) measureMs *= 3;
  return { workload, warmupMs, measureMs };
}

/** The duration of all rounds on one target. */
export function planMs(plan: Plan): number {
  return roundsOf(plan).map((workload) => timed(workload, plan))
    .reduce((sum, { warmupMs, measureMs }) => sum + warmupMs + measureMs, 0);
}
