/** The tables and the verdict of an endurance run. */

import { columns, percent } from "../../../bench/figures.ts";
import { type Tolerance, type Trend, trendOf } from "./flat.ts";
import type { Endurance, Sample } from "./run.ts";

const MIB = 2 ** 20;

type Measure = Tolerance & { readonly name: string; readonly of: (sample: Sample) => number };

export const MEASURES = {
  memory: { name: "memory, MiB", of: (one) => one.memoryBytes / MIB, share: 0.05, amount: 0 },
  descriptors: { name: "descriptors", of: (one) => one.descriptors, share: 0, amount: 5 },
  disk: { name: "disk, MiB", of: (one) => one.diskBytes / MIB, share: 0.1, amount: 0 },
} as const satisfies Record<string, Measure>;

/** If more rounds of a kind fail, the run says too little about it. */
const UNAVAILABLE_SHARE_MAX = 0.1;

export function reportText(run: Endurance): string {
  const loads = [...run.tallies].map(([name, { done, unavailable, wrong }]) =>
    [name, done, unavailable, wrong].map(String)
  );
  const trends = trendsOf(run).map(([name, { medians, peak, growth, allowed }]) => [
    name,
    ...[...medians, peak, growth, allowed].map((value) => value.toFixed(1)),
  ]);
  const faults = faultsOf(run);
  return [
    columns([["rounds in the second half", "done", "unavailable", "wrong"], ...loads]),
    columns([
      ["medians of its thirds", "1st", "2nd", "3rd", "peak", "growth", "allowed"],
      ...trends,
    ]),
    `Nodes and load took ${percent(run.cores)} of a core.`,
    faults.length === 0 ? "PASSED: all is flat" : faults.map((one) => `FAILED: ${one}`).join("\n"),
  ].join("\n\n");
}

/** The run has passed if there is none. */
export function faultsOf(run: Endurance): string[] {
  const loads = [...run.tallies].flatMap(([name, { done, unavailable, wrong, firstError }]) => {
    if (wrong > 0) return [`${name}: ${wrong} wrong answers, first ${firstError}`];
    const isEnough = done > 0 && unavailable <= UNAVAILABLE_SHARE_MAX * (done + unavailable);
    return isEnough ? [] : [`${name}: only ${done} of ${done + unavailable} rounds were served`];
  });
  const growing = trendsOf(run).filter(([, { isFlat }]) => !isFlat)
    .map(([name]) => `${name} is not flat`);
  const unsteady = run.unsteady.length === 0
    ? []
    : [`the run is too short, as these still filled up at half time: ${run.unsteady.join(", ")}`];
  return [...loads, ...unsteady, ...growing];
}

function trendsOf({ samples }: Endurance): [name: string, Trend][] {
  return Object.values(MEASURES).flatMap((measure) =>
    [...samples].map(([node, all]): [string, Trend] => [
      `${node} ${measure.name}`,
      trendOf(all.map(measure.of), measure),
    ])
  );
}
