/** Runs all rounds, then the experiments, and reports after each part. */

import { compare, type Series } from "./comparison.ts";
import { detailName, detailsOf } from "./details.ts";
import { number } from "./figures.ts";
import { fillAll } from "./fill.ts";
import { inTurn, measure, type Sample, untilIdle } from "./measure.ts";
import type { Options } from "./options.ts";
import { leftOut, type Plan, roundsOf, timed } from "./plan.ts";
import { headline, notesOf, type Report } from "./report.ts";
import { seriesOf, SHAPES } from "./rows.ts";
import type { RealStage } from "./stage.ts";
import type { Target } from "./target.ts";

/** What is known before a run. */
type Setting = Pick<Report, "commit" | "machine" | "notes">;

/** The last report is complete. An experiment that fails is skipped, and added to `failures`. */
export async function* run(
  { plan, experiments, command }: Options,
  { commit, machine, notes }: Setting,
  { stage, failures }: { stage: RealStage; failures: string[] },
): AsyncGenerator<Report> {
  const startedAt = new Date().toISOString();
  const targets = stage.kinds.map(({ name, version }) => ({ name, version }));
  console.log(headline({ targets, machine }));
  const samples: Sample[] = [];
  const series: Series[] = [];
  const report = (): Report => ({
    commit,
    commands: [command],
    startedAt,
    targets,
    machine,
    plan,
    rows: series.map(compare),
    details: detailsOf(samples),
    notes: [...notes, ...notesOf(samples, machine)],
    samples,
  });
  if (plan.rows.length > 0) console.log(`left out: ${leftOut(plan).join("; ") || "nothing"}`);
  for (const [setup, rows] of Map.groupBy(plan.rows, ({ workload }) => workload.setup)) {
    // The floor exists only as three plain nodes.
    const names = setup ? stage.targets : targets.map(({ name }) => name);
    const memory = await stage.withAll(names, async (targets) => {
      const memory = await fillAll({ ...plan, rows }, targets);
      samples.push(...await runRounds({ ...plan, rows }, targets));
      return setup ? [] : memory;
    }, { isGrpc: plan.api === "grpc", ...setup && SHAPES[setup] });
    series.push(...rows.flatMap((row) => seriesOf(row, samples)), ...memory);
    yield report();
  }
  for (const experiment of experiments) {
    stage.say(`${experiment.name}, from ${new Date().toTimeString().slice(0, 8)}:`);
    try {
      series.push(...await experiment.run(stage));
    } catch (error) {
      if (stage.isStopped) throw error;
      failures.push(`${experiment.name}: ${error instanceof Error ? error.message : error}`);
      stage.say(`failed: ${failures.at(-1)}`);
    }
    yield report();
  }
}

/** All targets run a row before the next one begins. */
async function runRounds(plan: Plan, targets: readonly Target[]): Promise<Sample[]> {
  const samples: Sample[] = [];
  await untilIdle(targets);
  for (const [at, workload] of [...roundsOf(plan)].entries()) {
    for (const target of inTurn(targets, Math.floor(at / plan.rows.length))) {
      const sample = await measure(target, timed(workload, plan));
      samples.push(sample);
      if (workload.readShare < 1) await untilIdle(targets);
      console.log(`${detailName(sample)}: ${number(sample.perSecond)}/s`);
    }
  }
  return samples;
}
