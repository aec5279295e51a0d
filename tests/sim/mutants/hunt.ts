/**
 * Tests mutants: puts each mistake into a copy of the sources, and runs the harness there until a
 * check finds it.
 */

import { ROOT } from "../../../tools/paths.ts";
import { OLDEST_DENO } from "../../support/other_denos.ts";
import { computedMs } from "../../support/processor.ts";
import { type Harness, isFound, LOADED, type Mutant } from "./mutant.ts";

type Search = {
  /** The first seed to try. */
  readonly from?: number | undefined;
  /** The share of the usual seeds within which a mutant must be found. */
  readonly share?: number;
};

type Hunt = {
  readonly mutant: Mutant;
  readonly killed: boolean;
  /** The last seed that ran. */
  readonly seed: number;
  /** The number of seeds that ran. */
  readonly tries: number;
  readonly seconds: number;
  /** The failure that has killed it, or why it counts as a survivor. */
  readonly how: string;
};

/** A seed of the core explorer takes milliseconds, so more of them can be tried. */
const SEEDS_MAX: Record<Harness, number> = {
  sim: 200,
  replicas: 200,
  crash: 200,
  core: 20_000,
};
/**
 * A seed that computes longer counts as an endless loop, so the mistake is found. On a busy machine
 * sound seeds take longer too, but only because they wait for a processor.
 */
const SEED_COMPUTED_MS_MAX = 180_000;
const WATCH_MS = 1_000;
const NOT_COPIED = [".git", "bench", "dist", "keva-data", "node_modules"];

/** The runs that have passed without a mistake. Many mutants are found by the same seed. */
const passedUnchanged = new Set<string>();

/** Hunts mutants in parallel, and prints a line for each. None is begun after `endsAtMs`. */
export async function huntAll(
  mutants: readonly Mutant[],
  { jobs, endsAtMs = Infinity, ...search }: Search & { jobs: number; endsAtMs?: number },
): Promise<{ hunted: number; killed: number }> {
  const counts = { hunted: 0, killed: 0 };
  const work = async () => {
    const sandbox = makeSandbox();
    while (counts.hunted < mutants.length && Date.now() < endsAtMs) {
      try {
        const done = await hunt(sandbox, mutants[counts.hunted++] as Mutant, search);
        if (done.killed) counts.killed++;
        console.log(lineOf(done));
      } catch (error) {
        console.log(String(error)); // The mutant could not run, and counts as a survivor.
      }
    }
    Deno.removeSync(sandbox, { recursive: true });
  };
  await Promise.all(Array.from({ length: jobs }, work));
  return counts;
}

function lineOf({ mutant: { name, net }, killed, seed, tries, seconds, how }: Hunt): string {
  const where = net.startsWith("tests/") ? net : `${net} seed ${seed}, try ${tries}`;
  const cost = `${killed ? "killed by" : "SURVIVED"} ${where}`.padEnd(34) +
    `${seconds.toFixed(0)} s`.padStart(6);
  return `${name.padEnd(36)} ${cost}  ${how.replace(/^AssertionError.*?: /, "").slice(0, 120)}`;
}

/** A copy of the sources. Only one `hunt` at a time may use it. */
function makeSandbox(): string {
  const directory = Deno.makeTempDirSync({ prefix: "keva-mutants-" });
  for (const { name } of Deno.readDirSync(ROOT)) {
    if (!NOT_COPIED.includes(name)) copy(`${ROOT}/${name}`, `${directory}/${name}`);
  }
  Deno.symlinkSync(`${ROOT}/node_modules`, `${directory}/node_modules`);
  return directory;
}

async function hunt(
  sandbox: string,
  mutant: Mutant,
  { from = 1, share = 1 }: Search,
): Promise<Hunt> {
  if (mutant.needsOldestDeno) OLDEST_DENO.installIfMissing();
  const startedMs = performance.now();
  const path = `${sandbox}/${mutant.file}`;
  const sound = Deno.readTextFileSync(path);
  Deno.writeTextFileSync(path, sound.replace(mutant.find, () => mutant.replace));
  const seeds = { first: from, count: Math.ceil(share * (SEEDS_MAX[mutant.net as Harness] ?? 1)) };
  const { seed, tries, failure, ended } = await runNet(sandbox, mutant, seeds)
    .finally(() => Deno.writeTextFileSync(path, sound));
  const verdict = (killed: boolean, how: string) => {
    const seconds = (performance.now() - startedMs) / 1_000;
    return { mutant, killed, seed, tries, seconds, how: how.split("\n")[0] as string };
  };
  if (failure === null) return verdict(false, ended ? "the process ends" : "nothing fails");
  if (!isFound(mutant, failure)) return verdict(false, `another failure: ${failure}`);
  const run = JSON.stringify([mutant.net, mutant.scenario, mutant.only, seed]);
  if (!passedUnchanged.has(run)) {
    const unchanged = await runNet(sandbox, mutant, { first: seed, count: 1 });
    if (unchanged.failure !== null || unchanged.ended) {
      return verdict(false, `it also fails without the mistake: ${unchanged.failure}`);
    }
    passedUnchanged.add(run);
  }
  return verdict(true, failure);
}

/** The last seed, the last failure, and whether the process has ended before it was done. */
async function runNet(
  sandbox: string,
  { name }: Mutant,
  seeds: { first: number; count: number },
): Promise<{ seed: number; tries: number; failure: string | null; ended: boolean }> {
  const hunter = ["tests/sim/mutants/hunter.ts", name, `${seeds.first}`, `${seeds.count}`];
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--no-check", ...hunter],
    cwd: sandbox,
    stdout: "piped",
    stderr: "null",
  }).spawn();
  let [seed, tries] = [0, 0];
  let loaded = false;
  let loop = false;
  let seedFromMs = 0;
  const watch = setInterval(() => {
    if (computedMs(child.pid) - seedFromMs < SEED_COMPUTED_MS_MAX) return;
    loop = true;
    child.kill("SIGKILL");
    clearInterval(watch);
  }, WATCH_MS);
  let failure: string | null = null;
  let rest = "";
  for await (const text of child.stdout.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split("\n");
    rest = lines.pop() as string;
    loaded ||= lines.includes(LOADED);
    for (const line of lines.filter((one) => one.startsWith("{"))) {
      const report = JSON.parse(line) as { seed: number; failure: string | null };
      if (report.failure === null) tries++;
      seed = report.seed;
      failure = report.failure ?? failure;
    }
    seedFromMs = computedMs(child.pid);
  }
  clearInterval(watch);
  const { success } = await child.status;
  if (!loaded) throw new Error(`the mutant ${name} is not a valid program`);
  return { seed, tries, failure: loop ? "it never ends" : failure, ended: !success };
}

function copy(from: string, to: string): void {
  if (Deno.statSync(from).isFile) return Deno.copyFileSync(from, to);
  Deno.mkdirSync(to, { recursive: true });
  for (const { name } of Deno.readDirSync(from)) copy(`${from}/${name}`, `${to}/${name}`);
}
