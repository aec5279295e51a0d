/** The report of a run, with warnings of conditions that distort it. */

import { type Comparison, comparisonTable } from "./comparison.ts";
import { type Detail, detailName, detailsOf, detailTable } from "./details.ts";
import { percent } from "./figures.ts";
import type { Machine } from "./machine.ts";
import type { Sample } from "./measure.ts";
import type { Plan } from "./plan.ts";

export type Report = {
  readonly commit: string;
  /** That of each run. */
  readonly commands: readonly string[];
  readonly startedAt: string;
  readonly targets: readonly { readonly name: string; readonly version: string }[];
  readonly machine: Machine;
  readonly plan: Plan;
  readonly rows: readonly Comparison[];
  readonly details: readonly Detail[];
  readonly notes: readonly string[];
  readonly samples: readonly Sample[];
};

/** Adds a later run of the same commit. Rows that were measured again are replaced. */
export function joined(earlier: Report | undefined, later: Report): Report {
  if (earlier === undefined) return later;
  const merged = <T>(of: (report: Report) => readonly T[], nameOf: (one: T) => string): T[] => {
    const names = new Set(of(later).map(nameOf));
    return [...of(earlier).filter((one) => !names.has(nameOf(one))), ...of(later)];
  };
  return {
    ...earlier,
    commands: merged(({ commands }) => commands, String),
    plan: later.plan.rows.length > 0 ? later.plan : earlier.plan,
    rows: merged(({ rows }) => rows, ({ name }) => name),
    details: merged(({ details }) => details, detailName),
    notes: merged(({ notes }) => notes, String),
    samples: merged(({ samples }) => samples, detailName),
  };
}

const GENERATOR_BUSY_MAX = 0.9;
/** The required share of the planned rate. With less, the system was overloaded, and latencies grow. */
const RATE_SHARE_MIN = 0.98;
/** With more, the round has answered requests that were due before it. */
const RATE_SHARE_MAX = 1.05;

/** The targets and the machine. */
export function headline({ targets, machine }: Pick<Report, "targets" | "machine">): string {
  const names = targets.map(({ name, version }) => `${name} ${version}`).join(", ");
  const { cores, cpu, kernel, syncMs } = machine;
  return `${names}: three nodes each and a load generator on ${cores} cores (${cpu}), ` +
    `kernel ${kernel}, ${syncMs.toFixed(2)} ms for a sync`;
}

export function reportText({ targets, rows, details, notes }: Report): string {
  const names = targets.map(({ name }) => name);
  const first = details.length === 0 ? [] : [detailTable(details), ""];
  return ["", ...first, comparisonTable(rows, names), "", ...notes].join("\n");
}

export function notesOf(samples: readonly Sample[], { cores, load1 }: Machine): string[] {
  const notes: string[] = [];
  if (load1 > cores / 4) {
    notes.push(`The machine was busy before the benchmark began (load ${load1.toFixed(2)}).`);
  }
  const clusterOf = ({ target, workload: { setup } }: Sample) =>
    setup ? `${target}, ${setup}` : target;
  for (const [target, rounds] of Map.groupBy(samples, clusterOf)) {
    const leaders = new Set(rounds.map(({ nodes }) => nodes.find(({ leads }) => leads)?.name));
    if (leaders.size > 1) notes.push(`${target}: the leader changed between rounds.`);
  }
  return [...notes, ...detailsOf(samples).flatMap(notesOfDetail)];
}

function notesOfDetail(detail: Detail): string[] {
  const notes: string[] = [];
  const { generatorBusy: { median: busy }, perSecond, workload } = detail;
  if (busy >= GENERATOR_BUSY_MAX) {
    notes.push(`the load generator was ${percent(busy)} busy, so it is the limit.`);
  }
  if (workload.perSecond !== null && perSecond.median < workload.perSecond * RATE_SHARE_MIN) {
    notes.push("it did not keep up with the rate, so its latencies mean nothing.");
  }
  if (workload.perSecond !== null && perSecond.median > workload.perSecond * RATE_SHARE_MAX) {
    notes.push("it was still catching up after the warm-up, so its latencies are too high.");
  }
  return notes.map((note) => `${detailName(detail)}: ${note}`);
}

/** Describes wrong answers, which no store may return. Missing answers are not included. */
export function wrongAnswers(details: readonly Detail[]): string[] {
  return details.flatMap((detail) =>
    Object.entries(detail.errors).filter(([kind]) => kind.startsWith("wrong"))
      .map(([kind, count]) => `${detailName(detail)}: ${kind}, ${count} times`)
  );
}
