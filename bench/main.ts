/** Builds if needed, runs the benchmark, and prints tables. Stops all processes that it has started. */

import { existsSync } from "node:fs";
import { buildBinary, isSingleBinary } from "../tools/build.ts";
import { bundleClient } from "../tools/bundle.ts";
import { orUsage } from "../tools/command_line.ts";
import { ROOT } from "../tools/paths.ts";
import { BINARY } from "../tests/e2e/support/cluster.ts";
import { etcdKind } from "./etcd/target.ts";
import { floorKind } from "./floor/target.ts";
import { CLIENT_BUNDLE } from "./keva/client_bundle.ts";
import { kevaKind } from "./keva/target.ts";
import { describeCommit, describeMachine } from "./machine.ts";
import { type Options, optionsOf, PAGE_REPORT, USAGE } from "./options.ts";
import { planMs } from "./plan.ts";
import { publish } from "./publish.ts";
import { joined, type Report, reportText, wrongAnswers } from "./report.ts";
import { run } from "./run.ts";
import { RealStage } from "./stage.ts";
import type { TargetKind } from "./target.ts";

/** How long each target may take to start, fill and stop, in addition to the rounds. */
const PATIENCE_MS = 300_000;
/** The limit for each experiment and target. That with 8 GiB takes etcd a quarter of an hour. */
const EXPERIMENT_MS_MAX = 40 * 60_000;
const LAUNCHER = "Keva is a launcher here: a binary may differ in start time and memory.";

async function main(options: Options): Promise<number> {
  if (Deno.build.os !== "linux") {
    throw new Error("the benchmark needs Linux, because it reads /proc");
  }
  // A binary that E2E_BINARY names is used as it is.
  if (!Deno.env.has("E2E_BINARY")) await buildBinary();
  if (options.plan.api === "libraries") {
    const { code } = await bundleClient(ROOT);
    await Deno.writeTextFile(CLIENT_BUNDLE, code);
  }
  await Deno.mkdir(options.dir, { recursive: true });
  const kinds = await kindsOf(options);
  const directory = await Deno.makeTempDir({ dir: options.dir, prefix: "bench-" });
  const stage = new RealStage(kinds, directory, options);
  let cleaned: Promise<void> | undefined;
  const cleanUp = (): Promise<void> =>
    cleaned ??= stage.stop().then(() => Deno.remove(directory, { recursive: true }));
  const giveUp = (reason: string): void => {
    console.error(`bench: ${reason}`);
    void cleanUp().finally(() => Deno.exit(1));
  };
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    Deno.addSignalListener(signal, () => giveUp(`stopped by ${signal}`));
  }
  const timer = setTimeout(() => giveUp("took too long"), timeoutMs(options));
  try {
    return await measureAll(options, directory, stage);
  } finally {
    clearTimeout(timer);
    await cleanUp();
  }
}

/** Twice the planned time, because each round also has to start and stop its clients. */
function timeoutMs({ plan, experiments, targets }: Options): number {
  const perTargetMs = 2 * planMs(plan) + PATIENCE_MS + experiments.length * EXPERIMENT_MS_MAX;
  return perTargetMs * targets.length;
}

/** Leaves out etcd if it is not available, unless the user named it. */
async function kindsOf({ targets, targetsNamed, against }: Options): Promise<TargetKind[]> {
  if (against !== undefined) {
    return [await kevaKind(), await kevaKind("other", Deno.realPathSync(against))];
  }
  const kinds: TargetKind[] = [];
  if (targets.includes("keva")) kinds.push(await kevaKind());
  if (targets.includes("etcd")) {
    try {
      kinds.push(await etcdKind());
    } catch (error) {
      if (targetsNamed) throw error;
      console.log(`etcd is left out: ${(error as Error).message}`);
    }
  }
  if (targets.includes("floor")) kinds.push(floorKind);
  return kinds;
}

async function measureAll(options: Options, directory: string, stage: RealStage): Promise<number> {
  const { json, addsToJson } = options;
  const commit = await describeCommit();
  const earlier = json !== undefined && addsToJson ? earlierReport(json, commit) : undefined;
  const notes = isSingleBinary(BINARY) ? [] : [LAUNCHER];
  for (const note of notes) console.error(note);
  const setting = { commit, machine: await describeMachine(directory), notes };
  const failures: string[] = [];
  let report: Report | undefined;
  for await (report of run(options, setting, { stage, failures })) {
    if (json === undefined) continue;
    Deno.writeTextFileSync(json, `${JSON.stringify(joined(earlier, report), null, 2)}\n`);
  }
  console.log(reportText(report!));
  const faults = [...failures, ...wrongAnswers(report!.details)];
  for (const fault of faults) console.error(fault);
  if (faults.length > 0) return 1;
  if (json === PAGE_REPORT) await publish(joined(earlier, report!));
  return 0;
}

/** Undefined if there is none. Throws if it is of another commit. */
function earlierReport(path: string, commit: string): Report | undefined {
  if (!existsSync(path)) return undefined;
  const report: Report = JSON.parse(Deno.readTextFileSync(path));
  if (report.commit === commit) return report;
  throw new Error(
    `${path} is of commit ${report.commit}, not ${commit}; run --page without --only`,
  );
}

const options = orUsage(USAGE, () => optionsOf(Deno.args));
try {
  Deno.exit(await main(options));
} catch (error) {
  console.error(`bench: ${error instanceof Error ? error.message : error}`);
  Deno.exit(1);
}
