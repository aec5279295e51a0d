/** The command line of the differential test. */

import { buildBinary } from "../../../tools/build.ts";
import { taskFlags } from "../../../tools/command_line.ts";
import { ROOT } from "../../../tools/paths.ts";
import { ETCD } from "../../support/needs.ts";
import { BINARY, PATIENT, withCluster } from "../support/cluster.ts";
import { Etcd } from "../support/etcd.ts";
import type { Report } from "./program.ts";
import { comparer } from "./run.ts";

const USAGE = `deno task differential [--calls N] [--seed S] [--nodes N] [--jobs J]

  --calls N  how many calls go to etcd and to Keva (default 10000)
  --seed S   repeats the calls of a run
  --nodes N  of Keva; each call goes to any of them (default 1)
  --jobs J   divides the calls among J pairs of stores, with the seeds from S on (default 1)`;

const flags = taskFlags(USAGE, { calls: "count", seed: "seed", nodes: "count", jobs: "count" });
const { calls = 10_000, seed: first = Math.floor(Math.random() * 2 ** 31), nodes = 1, jobs = 1 } =
  flags;
if (ETCD() !== undefined) {
  console.error(`The differential test ${ETCD()}.`);
  Deno.exit(2);
}
// A binary that E2E_BINARY names is used as it is.
if (BINARY === `${ROOT}/dist/keva`) await buildBinary();

const startedAt = performance.now();
const reports: (Report & { seed: number })[] = [];
// All jobs stop their stores, also if one of them throws.
const endings = await Promise.allSettled(Array.from({ length: jobs }, (_, job) => {
  const seed = first + job;
  return withCluster({ ...PATIENT, nodes, seed }, async ({ cluster }) => {
    await using etcd = await Etcd.start();
    await cluster.start();
    const compare = comparer(cluster, etcd);
    reports.push({ ...await compare({ seed, calls: calls / jobs }), seed });
  });
}));
for (const ending of endings) if (ending.status === "rejected") throw ending.reason;

const sum = (read: (report: Report) => number) => reports.reduce((sum, one) => sum + read(one), 0);
for (const outcome of [...new Set(reports.flatMap(({ tally }) => Object.keys(tally)))].sort()) {
  console.log(`${String(sum(({ tally }) => tally[outcome] ?? 0)).padStart(8)}  ${outcome}`);
}
const failed = reports.filter(({ difference }) => difference !== undefined);
for (const { seed, difference } of failed) {
  console.log(`\nThe last calls of --seed ${seed} --nodes ${nodes}:\n${difference}`);
}
const seconds = Math.round((performance.now() - startedAt) / 1000);
console.log(`\n${sum(({ calls }) => calls)} calls in ${seconds} s, ${failed.length} differences`);
Deno.exit(failed.length === 0 ? 0 : 1);
