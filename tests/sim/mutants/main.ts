/** The command line that checks that the harnesses find every mutant. */

import { createHash } from "node:crypto";
import { taskFlags } from "../../../tools/command_line.ts";
import { fingerprint } from "../../../tools/paths.ts";
import { huntAll } from "./hunt.ts";
import type { Mutant } from "./mutant.ts";
import { MUTANTS } from "./mutants.ts";

const USAGE = `deno task mutants [--only TEXT,…] [--sample N] [--from SEED] [--margin N] [--jobs N]

  --only TEXT,…  the mutants whose names contain one of the texts (default: all)
  --sample N     at most N of them, which change with the sources; none begins after two minutes
  --from SEED    the first seed to try (default 1)
  --margin N     allows N times fewer seeds, to show that finding a mutant takes no luck
  --jobs N       how many run in parallel (default 2)`;

const SAMPLE_MS = 120_000;

const { only = "", sample, from, margin = 1, jobs = 2 } = taskFlags(USAGE, {
  only: "text",
  sample: "count",
  from: "seed",
  margin: "count",
  jobs: "count",
});
const named = MUTANTS.filter(({ name }) => only.split(",").some((part) => name.includes(part)));
const { hunted, killed } = await huntAll(sample ? shuffled(named).slice(0, sample) : named, {
  jobs,
  from,
  share: 1 / margin,
  endsAtMs: sample ? Date.now() + SAMPLE_MS : Infinity,
});
console.log(`${killed} of ${hunted} mutants killed`);
Deno.exit(killed === hunted && hunted > 0 ? 0 : 1);

/** The order depends on the files and not on the commit, so the author of a change can try it first. */
function shuffled(mutants: readonly Mutant[]): Mutant[] {
  const sources = fingerprint(["src", "tests"]);
  const rank = ({ name }: Mutant) => createHash("sha256").update(sources + name).digest("hex");
  return mutants.toSorted((one, other) => rank(one) < rank(other) ? -1 : 1);
}
