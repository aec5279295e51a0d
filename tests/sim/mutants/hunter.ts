/**
 * Runs in a copy of the sources with a mistake: tries seeds until a check finds it. Prints each seed
 * before it runs, and again with the reason if it fails.
 */

import { exploreCrashes } from "../../crash/explore.ts";
import { explore } from "../../consensus/raft/explore/explore.ts";
import { OLDEST_DENO } from "../../support/other_denos.ts";
import { runReplicas } from "../replicas/run.ts";
import { runSeed } from "../run.ts";
import { drawSwarm } from "../swarm.ts";
import { type Harness, isFound, isTried, LOADED, type Mutant } from "./mutant.ts";
import { MUTANTS } from "./mutants.ts";

/** A test file that runs longer is stopped, which does not count as found. */
const TEST_FILE_MS_MAX = 900_000;

const [name, firstSeed, seedsMax] = Deno.args as [string, string, string];
const mutant = MUTANTS.find((mutant) => mutant.name === name) as Mutant;
const { net } = mutant;

/** Why the seed fails, or null. */
const harnesses: Record<Harness, (seed: number) => Promise<string | null>> = {
  sim: async (seed) => (await runSeed(seed, { traceLinesMax: 1 })).failure,
  replicas: (seed) => runReplicas(seed),
  crash: (seed) => exploreCrashes(seed).then(() => null, reasonOf),
  // The lines after the first are the trace, in which any word can occur.
  core: (seed) => Promise.resolve(explore(seed, 1).failure?.split("\n")[0] ?? null),
};
const run = harnesses[net as Harness] ?? runTestFile;

let seed = Number(firstSeed);
addEventListener("error", (event) => report(reasonOf(event.error)));
console.log(LOADED);
for (let tried = 0; tried < Number(seedsMax); seed++) {
  if (!isTried(mutant, drawSwarm(seed))) continue;
  tried++;
  report(null);
  const failure = await run(seed);
  if (failure === null) continue;
  report(failure);
  if (isFound(mutant, failure)) break;
}
Deno.exit(0);

function report(failure: string | null): void {
  console.log(JSON.stringify({ seed, failure }));
}

/** The innermost cause, which says what was found. */
function reasonOf(error: unknown): string {
  return error instanceof Error && error.cause !== undefined ? reasonOf(error.cause) : `${error}`;
}

/** The message of a failed test, if possible of one that finds the mistake. */
async function runTestFile(): Promise<string | null> {
  if (net.startsWith("tests/e2e/") && !(await deno("run", "-A", "tools/build.ts")).success) {
    Deno.exit(1);
  }
  const filter = mutant.only === undefined ? [] : ["--filter", mutant.only];
  const { success, stdout } = await deno(
    ...["test", "-A", "--no-check", "--reporter=tap", ...filter, net],
  );
  if (success) return null;
  const messages = [...new TextDecoder().decode(stdout).matchAll(/^ +\{"message":(".*"),"sev/gm)]
    .map(([, text]) => JSON.parse(text as string) as string)
    .filter((message) => !/^\d+ test steps? failed/.test(message));
  return messages.find((message) => isFound(mutant, message)) ?? messages[0] ?? Deno.exit(1);
}

function deno(...args: string[]): Promise<Deno.CommandOutput> {
  const signal = AbortSignal.timeout(TEST_FILE_MS_MAX);
  const program = mutant.needsOldestDeno ? OLDEST_DENO.deno : Deno.execPath();
  return new Deno.Command(program, { args, env: { NO_COLOR: "1" }, signal }).output();
}
