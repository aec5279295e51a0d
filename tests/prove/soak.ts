/**
 * Runs new seeds for a given time, 80 % of it in the simulator and 20 % in the crash explorer. For
 * every failing seed it prints the command that repeats it.
 */

import { taskFlags } from "../../tools/command_line.ts";
import { exploreCrashes } from "../crash/explore.ts";
import { runBatch, summaryText } from "../sim/batch.ts";

const USAGE = `deno task soak [--minutes M] [--from SEED] [--jobs N]

  --minutes M  how long to run (default 60)
  --from SEED  the first seed (default: from the clock)
  --jobs N     how many seeds run in parallel (default: one on each core)`;

const {
  minutes = 60,
  from = Date.now() % 2 ** 31,
  jobs = navigator.hardwareConcurrency,
} = taskFlags(USAGE, { minutes: "amount", from: "seed", jobs: "count" });
const failing: string[] = [];

const summary = await runBatch({
  seeds: numbersFrom(from),
  jobs,
  endsAtMs: Date.now() + 0.8 * minutes * 60_000,
  onDone: ({ seed, failure }) => {
    if (failure !== null) fails(`deno task sim --seed ${seed}`, failure);
  },
});
const crashes = await crashUntil(Date.now() + 0.2 * minutes * 60_000);

console.log(`simulator, seeds from ${from}: ${summaryText(summary)}`);
console.log(`crash explorer, seeds from ${from}: ${crashes}`);
console.log(failing.length === 0 ? "nothing failed" : `failed:\n  ${failing.join("\n  ")}`);
Deno.exit(failing.length === 0 ? 0 : 1);

async function crashUntil(endsAtMs: number): Promise<string> {
  let seeds = 0;
  let recoveries = 0;
  for (const seed of numbersFrom(from)) {
    if (Date.now() >= endsAtMs) break;
    seeds++;
    try {
      recoveries += (await exploreCrashes(seed)).recoveries;
    } catch (error) {
      fails(`deno task crash --recoveries 1 --seed ${seed}`, Deno.inspect(error));
    }
  }
  return `${seeds} seeds, ${recoveries.toLocaleString("en")} recoveries`;
}

function fails(command: string, failure: string): void {
  failing.push(command);
  console.log(`${failure.split("\n")[0]}\n  ${command}`);
}

function* numbersFrom(first: number): Generator<number> {
  for (let seed = first;; seed++) yield seed;
}
