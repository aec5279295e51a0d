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
deno task sim --replicas …              the same for clusters that form themselves`;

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

if (flags.seed === undefined) await many();
else if (flags.replicas) await oneOfReplicas(flags.seed);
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
    isReplicas: flags.replicas === true,
    jobs: flags.jobs ?? navigator.hardwareConcurrency,
    endsAtMs: Date.now() + minutes * 60_000,
    onDone: ({ seed, failure }) => {
      if (failure === null) return;
      console.log(`\nseed ${seed} fails: ${failure.split("\n")[0]}`);
      console.log(`  deno task sim ${flags.replicas ? "--replicas " : ""}--seed ${seed}`);
    },
  });
  console.log(reachedText(summary.reached));
  console.log(`seeds from ${from}: ${summaryText(summary)}`);
  Deno.exit(summary.failures === 0 && summary.seeds > 0 ? 0 : 1);
}

async function oneOfReplicas(seed: number): Promise<void> {
  const failure = await runReplicas(seed, console.log);
  console.log(failure ?? `seed ${seed} passes`);
  Deno.exit(failure === null ? 0 : 1);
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

/** Every commit runs other seeds, which can be repeated. */
async function commitSeed(): Promise<number> {
  const git = new Deno.Command("git", { args: ["rev-parse", "--short=7", "HEAD"] });
  const { stdout } = await git.output();
  return Number.parseInt(new TextDecoder().decode(stdout).trim() || "1", 16);
}
