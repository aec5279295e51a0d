/**
 * Runs many seeds on all cores, and summarises the results.
 */

import { NO_CHECKS, sumOf, type Tally } from "./etcd/parts.ts";
import { NO_WORK } from "./run.ts";
import type { Done, Job } from "./worker.ts";

export type BatchOptions = {
  readonly seeds: Iterable<number>;
  readonly jobs: number;
  readonly isReplicas?: boolean;
  /** The counts of an earlier batch, to which this one adds. */
  readonly reached?: Summary["reached"];
  /** No seed is started after this time. */
  readonly endsAtMs: number;
  readonly onDone: (done: Done) => void;
};

/** Regular reports, so that a long run that is stopped early still has a result. */
const SEEDS_PER_REPORT = 100;
/** A seed takes seconds, so one that runs this long has a deadlock or an endless loop. */
const SEED_MS_MAX = 300_000;

export type Summary = {
  seeds: number;
  failures: number;
  virtualHours: number;
  operations: number;
  faults: number;
  voterChanges: number;
  expired: number;
  events: number;
  checks: number;
  etcd: Tally;
  /** For each named state and rare branch: how often it was reached, and in how many seeds. */
  readonly reached: Map<string, { times: number; seeds: number }>;
};

export async function runBatch(options: BatchOptions): Promise<Summary> {
  const summary: Summary = {
    seeds: 0,
    failures: 0,
    virtualHours: 0,
    operations: 0,
    faults: 0,
    voterChanges: 0,
    expired: 0,
    events: 0,
    checks: 0,
    etcd: NO_CHECKS,
    reached: options.reached ?? new Map(),
  };
  const seeds = options.seeds[Symbol.iterator]();
  const done = (one: Done) => {
    summary.seeds++;
    summary.failures += one.failure === null ? 0 : 1;
    summary.virtualHours += one.virtualMs / 3_600_000;
    summary.operations += one.operations;
    summary.faults += one.faults;
    summary.voterChanges += one.voterChanges;
    summary.expired += one.expired;
    summary.events += one.events;
    summary.checks += one.checks;
    summary.etcd = sumOf(summary.etcd, one.etcd);
    for (const [name, count] of one.reached) {
      const { times = 0, seeds = 0 } = summary.reached.get(name) ?? {};
      summary.reached.set(name, { times: times + count, seeds: seeds + Math.sign(count) });
    }
    options.onDone(one);
    if (summary.seeds % SEEDS_PER_REPORT === 0) console.log(`  so far: ${summaryText(summary)}`);
  };
  const nextSeed = () => Date.now() < options.endsAtMs ? seeds.next() : { done: true as const };
  await Promise.all(
    Array.from({ length: options.jobs }, () => runWorker(nextSeed, done, options)),
  );
  return summary;
}

async function runWorker(
  nextSeed: () => { done?: boolean; value?: number },
  done: (one: Done) => void,
  { isReplicas = false }: BatchOptions,
): Promise<void> {
  let worker = newWorker();
  for (let next = nextSeed(); !next.done; next = nextSeed()) {
    const seed = next.value as number;
    try {
      done(await ask(worker, { seed, isReplicas }));
    } catch (error) {
      done({ ...NO_WORK, seed, reached: new Map(), failure: String(error) });
      worker.terminate();
      worker = newWorker();
    }
  }
  worker.terminate();
}

function newWorker(): Worker {
  return new Worker(new URL("./worker.ts", import.meta.url), { type: "module" });
}

function ask(worker: Worker, job: Job): Promise<Done> {
  let timeout: ReturnType<typeof setTimeout> | undefined;
  return new Promise<Done>((resolve, reject) => {
    timeout = setTimeout(() => reject(new Error("it never ends")), SEED_MS_MAX);
    worker.onmessage = ({ data }: MessageEvent<Done>) => resolve(data);
    worker.onerror = (event) => {
      event.preventDefault();
      reject(new Error(event.message));
    };
    worker.postMessage(job);
  }).finally(() => clearTimeout(timeout));
}

/** A table of the named states and rare branches. */
export function reachedText(reached: Summary["reached"]): string {
  const rows = [...reached].sort(([a], [b]) => a < b ? -1 : 1)
    .map(([name, { times, seeds }]) => [times || "NEVER", seeds, name]);
  return [["times", "seeds", "state or branch"], ...rows]
    .map(([times, seeds, name]) => `${`${times}`.padStart(9)} ${`${seeds}`.padStart(6)}  ${name}`)
    .join("\n");
}

export function summaryText(summary: Summary): string {
  const { seeds, failures, virtualHours, operations, faults, expired, events, checks } = summary;
  const number = (value: number) => Math.round(value).toLocaleString("en");
  const etcd = Object.entries(summary.etcd).map(([name, count]) => `${number(count)} ${name}`);
  const result = `${number(seeds)} seeds, ${number(failures)} failed`;
  // Only the mixed scenario counts what it does.
  if (operations === 0) return result;
  return `${result}: ${virtualHours.toFixed(1)} ` +
    `cluster-hours, ${number(operations)} operations, ${number(faults)} faults, ` +
    `${number(summary.voterChanges)} changes of voters, ` +
    `${number(expired)} expired items, ${number(events)} events, ` +
    `${number(checks)} invariant checks; etcd's API: ${etcd.join(", ")}`;
}
