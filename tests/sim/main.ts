/** The command line of the simulator. */

import { taskFlags } from "../../tools/command_line.ts";
import { runBatch, summaryText } from "./batch.ts";
import { runReplicas } from "./replicas/run.ts";
import { runSeed } from "./run.ts";
import { describeSwarm, drawSwarm } from "./swarm.ts";

const USAGE = `deno task sim --seed N                  runs one seed, and prints its trace
deno task sim [--seeds N] [--minutes M] runs many seeds (default: for 5 minutes)
              [--from SEED]             the first seed (default: the hash of the commit)
              [--members]               only seeds in which the members change
              [--quick]                 only short seeds without nodes of an older version
              [--undo]                  only the cluster with continuous backups and reverts
              [--jobs N]                how many run in parallel (default: one on each core)
deno task sim --replicas …              the same for clusters that form themselves (default: 300 seeds)`;

const flags = taskFlags(USAGE, {
  seed: "seed",
  seeds: "count",
  minutes: "amount",
  from: "seed",
  jobs: "count",
  members: "switch",
  quick: "switch",
  undo: "switch",
  replicas: "switch",
});

const only = flags.undo ? "undo" : undefined;

if (flags.replicas) await replicas();
else if (flags.seed === undefined) await many();
else await one(flags.seed);

async function one(seed: number): Promise<void> {
  const verdict = await runSeed(seed, { traceLinesMax: 1_000_000, only });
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
    seeds: numbers(from).filter(isWanted).take(
      count,
    ),
    only,
    jobs: flags.jobs ?? navigator.hardwareConcurrency,
    endsAtMs: Date.now() + minutes * 60_000,
    onDone: ({ swarm, failure }) => {
      if (failure === null) return;
      console.log(`\nseed ${swarm.seed} fails: ${failure.split("\n")[0]}`);
      console.log(`  deno task sim --seed ${swarm.seed}${only ? " --undo" : ""}`);
    },
  });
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

function isWanted(seed: number): boolean {
  const { memberChanges, oldNodes, safetyMs, thinkMsMax } = drawSwarm(seed);
  const isQuick = oldNodes === 0 && safetyMs <= 60_000 && thinkMsMax >= 50;
  return (memberChanges || !flags.members) && (isQuick || !flags.quick);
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
