/** Runs all harnesses in the amounts of a release, and prints a table of the results. */

import { taskFlags } from "../../tools/command_line.ts";
import { enough, type Figure, table } from "./figures.ts";
import { chaos, coverage, crash, fuzzAll, mutants, repeat, simulate } from "./stages.ts";

const USAGE = `deno task prove [--seeds N] [--recoveries N] [--fuzz-cases N] [--chaos-minutes M]
                [--from SEED] [--skip STAGE,…]

  --seeds N          seeds of the simulator (default 1000)
  --recoveries N     recoveries of the crash explorer (default 10000)
  --fuzz-cases N     inputs for each decoder (default 1000000)
  --chaos-minutes M  duration of the chaos test (default 3)
  --from SEED        the first seed (default 1)
  --skip STAGE,…     leaves out simulator, determinism, crashes, mutants, fuzz, chaos or coverage`;

const flags = taskFlags(USAGE, {
  seeds: "count",
  recoveries: "count",
  "fuzz-cases": "count",
  "chaos-minutes": "amount",
  from: "seed",
  skip: "text",
});
const { from = 1, seeds = 1_000, recoveries = 10_000 } = flags;
const skipped = flags.skip?.split(",") ?? [];
const figures: Figure[] = [];
await stage("simulator", () => simulate(seeds, from));
await stage(
  "determinism",
  async () => [await repeat(Array.from({ length: 10 }, (_, at) => from + at))],
);
await stage("crashes", async () => [await crash(recoveries, from)]);
await stage("mutants", async () => [await mutants()]);
await stage("fuzz", async () => [await fuzzAll(flags["fuzz-cases"] ?? 1_000_000)]);
await stage("chaos", () => chaos(flags["chaos-minutes"] ?? 3, from));
await stage("coverage", coverage);
console.log(`\n${table(figures)}`);
Deno.exit(enough(figures) ? 0 : 1);

async function stage(name: string, run: () => Promise<Figure[]>): Promise<void> {
  if (skipped.includes(name)) return;
  const startedMs = performance.now();
  console.log(`\n── ${name}`);
  try {
    figures.push(...await run());
  } catch (error) {
    console.log(error);
    figures.push({ what: `${name} without an exception`, reached: 0, wanted: 1 });
  }
  console.log(`${((performance.now() - startedMs) / 1_000).toFixed(0)} s`);
}
