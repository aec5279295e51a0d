/** The command line of the simulator. */

import { taskFlags } from "../../tools/command_line.ts";
import { reachedText, runBatch, summaryText } from "./batch.ts";
import { runReplicas } from "./replicas/run.ts";
import { runSeed } from "./run.ts";
import { describeSwarm, drawSwarm } from "./swarm.ts";

const USAGE = `deno task sim --seed N                  runs one seed, and prints its trace
deno task sim [--seeds N] [--minutes M] runs many seeds (default: for 5 minutes)
              [--from SEED]             the first seed (default: the hash of the commit)
              [--with OPTION[=VALUE],…] only seeds that have drawn these, as in scenario=undo or
                                        erases,faults=crash; a trace begins with all options
              [--jobs N]                how many run in parallel (default: one on each core)
deno task sim --replicas …              the same for clusters that form themselves (default: 300 seeds)`;

const flags = taskFlags(USAGE, {
  seed: "seed",
  seeds: "count",
  minutes: "amount",
  from: "seed",
  jobs: "count",
  with: "text",
  replicas: "switch",
});

/** If so many seeds in a row do not match `--with`, it asks for something that is never drawn. */
const MISSES_MAX = 100_000;

if (flags.replicas) await replicas();
else if (flags.seed === undefined) await many();
else await one(flags.seed);

async function one(seed: number): Promise<void> {
  const verdict = await runSeed(seed, { traceLinesMax: 1_000_000 });
  console.log(describeSwarm(verdict.swarm));
  console.log(verdict.trace);
  console.log(verdict.failure ?? `seed ${seed} passes; trace ${verdict.hash}`);
  Deno.exit(verdict.failure === null ? 0 : 1);
}

async function many(): Promise<void> {
  const from = flags.from ?? await commitSeed();
  const minutes = flags.minutes ?? (flags.seeds === undefined ? 5 : 600);
  const count = flags.seeds ?? Infinity;
  const summary = await runBatch({
    seeds: wantedSeeds(from).take(count),
    jobs: flags.jobs ?? navigator.hardwareConcurrency,
    endsAtMs: Date.now() + minutes * 60_000,
    onDone: ({ swarm, failure }) => {
      if (failure === null) return;
      console.log(`\nseed ${swarm.seed} fails: ${failure.split("\n")[0]}`);
      console.log(`  deno task sim --seed ${swarm.seed}`);
    },
  });
  console.log(reachedText(summary));
  console.log(`seeds from ${from}: ${summaryText(summary)}`);
  Deno.exit(summary.failures === 0 && summary.seeds > 0 ? 0 : 1);
}

async function replicas(): Promise<void> {
  const from = flags.seed ?? flags.from ?? await commitSeed();
  const endsAtMs = Date.now() + (flags.minutes ?? 600) * 60_000;
  const count = flags.seed === undefined ? flags.seeds ?? (flags.minutes ? Infinity : 300) : 1;
  let [done, failed] = [0, 0];
  for (const seed of numbers(from).take(count)) {
    if (Date.now() >= endsAtMs) break;
    const failure = await runReplicas(seed, flags.seed === undefined ? undefined : console.log);
    done++;
    if (failure === null) continue;
    failed++;
    console.log(`\nseed ${seed} fails: ${failure}\n  deno task sim --replicas --seed ${seed}`);
  }
  console.log(`replicas, seeds from ${from}: ${done} seeds, ${failed} failed`);
  Deno.exit(failed === 0 ? 0 : 1);
}

function* wantedSeeds(from: number): Generator<number> {
  for (let seed = from, last = from; seed < last + MISSES_MAX; seed++) {
    if (isWanted(seed)) yield last = seed;
  }
  console.error(`no seed has ${flags.with}`);
}

function isWanted(seed: number): boolean {
  const swarm = drawSwarm(seed);
  const options: Record<string, unknown> = { ...swarm, ...swarm.limits };
  return (flags.with?.split(",") ?? []).every((wanted) => {
    const [name = "", value] = wanted.split("=");
    return [options[name]].flat().some((one) => value === undefined ? one : `${one}` === value);
  });
}

function* numbers(from: number): Generator<number> {
  for (let seed = from;; seed++) yield seed;
}

/** Every commit runs other seeds, which can be repeated. */
async function commitSeed(): Promise<number> {
  const git = new Deno.Command("git", { args: ["rev-parse", "--short=7", "HEAD"] });
  const { stdout } = await git.output();
  return Number.parseInt(new TextDecoder().decode(stdout).trim() || "1", 16);
}
