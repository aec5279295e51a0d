/** Takes a cluster in use through maintenance and failures, and asks its applications how it went. */

import { rmSync } from "node:fs";
import { buildBinary } from "../../../tools/build.ts";
import { orUsage, taskFlags } from "../../../tools/command_line.ts";
import { ROOT } from "../../../tools/paths.ts";
import { NOT_ON_THIS_MACHINE } from "../../../tools/test_output.ts";
import { ETCD } from "../../support/needs.ts";
import { EtcdStore } from "../in_use/etcd_store.ts";
import { type InUse, withClusterInUse } from "../in_use/in_use.ts";
import { KEVA_STORE, KevaStore } from "../in_use/keva_store.ts";
import { GO_CLIENT, PROGRAMS } from "../in_use/programs.ts";
import { SITE } from "../in_use/site.ts";
import type { Testimony } from "../in_use/witness.ts";
import { BINARY } from "../support/cluster.ts";
import { releasedBinary, releaseNeeds, RELEASES } from "../support/release.ts";
import { type Event, EVENTS, settle, SHORT_EVENTS, UPGRADE } from "./events.ts";
import { type Cell, examplesOf, faultOf, reportOf, summaryOf } from "./verdict.ts";

const USAGE =
  `deno task rehearse [--short] [--events LIST] [--programs LIST] [--without-etcd] [--logs PATH]

  --short          a drain, a rolling restart and a failover, without etcd
  --events LIST    only the events that have one of these words in their name, as in drain,frozen
  --programs LIST  the same for programs, as in patroni,lock
  --without-etcd   does not run the same on etcd
  --logs PATH      the folder for the logs (default dist/rehearsal)`;

const EQUAL_LOAD = "Keva with equal load";

const flags = taskFlags(USAGE, {
  "short": "switch",
  "events": "text",
  "programs": "text",
  "without-etcd": "switch",
  "logs": "text",
});
const events = chosen(flags.short ? SHORT_EVENTS : EVENTS, flags.events);
const programs = chosen(PROGRAMS, flags.programs);
const hasEtcd = !flags.short && !flags["without-etcd"];
const commit = events.includes(UPGRADE) ? RELEASES.at(-1)?.commit : undefined;
const logs = flags.logs ?? `${ROOT}/dist/rehearsal`;
/** By store, event and program. */
const testimonies = new Map<string, Testimony>();
/** Without an orderly end, the machines and their networks would stay. */
const interruption = Promise.withResolvers<never>();
interruption.promise.catch(() => {});
for (const signal of ["SIGINT", "SIGTERM"] as const) {
  Deno.addSignalListener(signal, () => interruption.reject(`${signal} has ended the rehearsal.`));
}

function chosen<T extends { name: string }>(all: readonly T[], list = ""): T[] {
  const words = list.toLowerCase().split(",");
  const has = ({ name }: T, word: string) => name.toLowerCase().includes(word);
  return orUsage(USAGE, () => {
    const unknown = words.find((word) => !all.some((one) => has(one, word)));
    if (unknown === undefined) return all.filter((one) => words.some((word) => has(one, word)));
    throw new Error(
      `none of these has "${unknown}" in its name: ${all.map(({ name }) => name).join("; ")}`,
    );
  });
}

function exitUnlessNeedsAreMet(): void {
  const needs = [...SITE, ...KEVA_STORE, ...programs.flatMap(({ needs }) => needs)]
    .concat(hasEtcd ? [ETCD] : [], commit ? releaseNeeds(commit) : []);
  const reasons = needs.flatMap((need) => need() ?? []);
  if (reasons.length === 0) return;
  for (const reason of reasons) console.error(`The rehearsal was skipped: it ${reason}.`);
  Deno.exit(reasons.every((reason) => reason.startsWith(NOT_ON_THIS_MACHINE)) ? 0 : 2);
}

/** A program that cannot run on etcd is compared with etcd's own client. */
function counterpartOf(program: typeof GO_CLIENT): typeof GO_CLIENT {
  return program.runsOnEtcd ? program : GO_CLIENT;
}

async function rehearse(cluster: InUse): Promise<void> {
  const { store } = cluster;
  for (const event of events) {
    if (event.startsAll) await runWithEqualLoad(cluster, event);
    await runEvent(cluster, event, store.name);
  }
  if (store instanceof KevaStore) await store.check();
}

/** Runs the event with only the programs that also run on etcd. */
async function runWithEqualLoad(cluster: InUse, event: Event): Promise<void> {
  const applications = cluster.applications.filter(({ program }) => program.runsOnEtcd);
  const others = cluster.applications.filter(({ program }) => !program.runsOnEtcd);
  if (applications.length === 0 || others.length === 0) return;
  await Promise.all(others.map((application) => application.kill()));
  await runEvent({ ...cluster, applications }, event, EQUAL_LOAD);
  for (const application of others) application.start();
  await settle(cluster);
  // Their pause was no result of the event, but harm at their start still counts.
  for (const { witness } of others) for (const harm of witness.take().harms) witness.add(harm);
}

async function runEvent(cluster: InUse, event: Event, label: string): Promise<void> {
  cluster.site.log("operator", `--- ${event.name}`);
  await Promise.race([event.run(cluster).then(() => settle(cluster)), interruption.promise]);
  console.log(`${new Date().toISOString().slice(11, 19)} ${label}: ${event.name}`);
  for (const { program, witness } of cluster.applications) {
    const testimony = witness.take();
    testimonies.set([label, event.name, program.name].join(), testimony);
    if (summaryOf(testimony) === "clean") continue;
    console.log(
      [`  ${program.name}: ${summaryOf(testimony)}`, ...examplesOf(testimony)].join("\n"),
    );
  }
}

exitUnlessNeedsAreMet();
// A binary that E2E_BINARY names is used as it is.
if (BINARY === `${ROOT}/dist/keva`) await buildBinary();
const release = commit && await releasedBinary(commit);
for (const name of ["keva-logs", "etcd-logs"]) {
  rmSync(`${logs}/${name}`, { recursive: true, force: true });
}
console.log(`The logs are in ${logs}.`);
const runs: Parameters<typeof withClusterInUse>[0][] = [
  { store: (site) => new KevaStore(site, release), programs, logs: `${logs}/keva-logs` },
];
if (hasEtcd) {
  const counterparts = [...new Set(programs.map(counterpartOf))];
  runs.push({
    store: (site) => new EtcdStore(site),
    programs: counterparts,
    logs: `${logs}/etcd-logs`,
  });
}
// One cluster with its applications nearly fills two processors. Beside a second one, programs
// would miss their timeouts because they wait for a processor.
let isComplete = true;
try {
  for (const run of runs) await withClusterInUse(run, rehearse);
} catch (error) {
  console.error(error);
  isComplete = false;
}
const cells = events.flatMap(({ name: event, isPlanned, isSilent, chanceMs, knownErrors }) =>
  programs.flatMap((program): Cell[] => {
    const keva = testimonies.get(["Keva", event, program.name].join());
    const equalLoad = testimonies.get([EQUAL_LOAD, event, program.name].join());
    const etcd = testimonies.get(["etcd", event, counterpartOf(program).name].join());
    const alike = events.filter((other) => program.runsOnEtcd && isSilent && other.isSilent)
      .flatMap(({ name }) => testimonies.get(["etcd", name, program.name].join()) ?? []);
    const rules = {
      isPlanned,
      chanceMs: chanceMs?.[program.name],
      knownErrors: knownErrors?.[program.name],
    };
    return keva ? [{ event, program: program.name, ...rules, keva, equalLoad, etcd, alike }] : [];
  })
);
console.log(`\n${reportOf(cells)}`);
if (!isComplete) console.error("The rehearsal broke off with the error above.");
Deno.exit(isComplete && !cells.some(faultOf) ? 0 : 1);
