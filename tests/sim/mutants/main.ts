/** The command line that checks that the harnesses find every mutant. */

import { taskFlags } from "../../../tools/command_line.ts";
import { type Hunt, hunt, makeSandbox } from "./hunt.ts";
import { MUTANTS } from "./mutants.ts";

const USAGE = `deno task mutants [--only TEXT,…] [--jobs N]

  --only TEXT,…  the mutants whose names contain one of the texts (default: all)
  --jobs N       how many run in parallel (default 2)`;

const { only = "", jobs = 2 } = taskFlags(USAGE, { only: "text", jobs: "count" });
const waiting = MUTANTS.filter(({ name }) => only.split(",").some((part) => name.includes(part)));
const total = waiting.length;
let killed = 0;
await Promise.all(Array.from({ length: jobs }, work));
console.log(`${killed} of ${total} mutants killed`);
Deno.exit(killed === total && total > 0 ? 0 : 1);

async function work(): Promise<void> {
  const sandbox = makeSandbox();
  try {
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      const done = await hunt(sandbox, next);
      killed += done.killed ? 1 : 0;
      console.log(lineOf(done));
    }
  } finally {
    Deno.removeSync(sandbox, { recursive: true });
  }
}

function lineOf({ mutant, killed, seed, seconds, how }: Hunt): string {
  const { name, net } = mutant;
  const where = net.startsWith("tests/") ? net : `${net} seed ${seed}`;
  const cost = `${killed ? "killed by" : "SURVIVED"} ${where}`.padEnd(26) +
    `${seconds.toFixed(0)} s`.padStart(6);
  return `${name.padEnd(36)} ${cost}  ${how.slice(0, 120)}`;
}
