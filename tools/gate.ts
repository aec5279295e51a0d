/**
 * Runs the checks that a change must pass: `deno task ok`, `test` and `quick`.
 *
 * Everything runs even if something else has failed. The last line is `N passed, N failed`, in which
 * each failed check that is not a test counts as one failure.
 */

import { buildBinary } from "./build.ts";
import { orUsage } from "./command_line.ts";
import { ROOT } from "./paths.ts";
import { poolForThisMachine, runInPool } from "./pool.ts";
import { isQuick, needsBuild, testFilesUnder, testJobs } from "./test_files.ts";
import { neverRun, progressLine, type SkipInJob, skipsOf, summary } from "./test_report.ts";
import { type Job, killJobs, type Outcome, runJob } from "./test_run.ts";

const USAGE = `deno task ok              checks formatting, types and lint, and runs every test
deno task quick           the same without end-to-end tests and other long ones
deno task test            the same as ok without formatting
deno task test PATH…      only the tests under these paths
deno task test --skipped  only the files in which the last full run skipped tests; fails if a test
                          is skipped again that this machine could run`;

const SOURCES = ["main.ts", "src", "tests", "tools", "bench", "examples"];
const FORMAT: Job = { name: "format", args: ["fmt", "--check"] };
const TYPES: Job = { name: "types", args: ["check", "--quiet", ...SOURCES] };
/** Given paths that span the workspace, Deno would leave out its rules for packages. */
const LINT: Job = { name: "lint", args: ["lint", "--quiet"] };

/** The tests that the last full run skipped. */
const SKIPS_FOLDER = `${ROOT}/dist/.cache`;
const SKIPS_FILE = `${SKIPS_FOLDER}/skipped.json`;

const outcomes: Outcome[] = [];
/** Failures outside of jobs. */
const problems: string[] = [];

async function main(mode: string | undefined, args: string[]): Promise<void> {
  const format = mode === "test" ? [] : [FORMAT];
  if (args.includes("--skipped")) await runSkipped();
  else if (args.length > 0) await run(format, args.flatMap(filesFor));
  else if (mode === "quick") await run([TYPES, LINT, ...format], filesFor("tests").filter(isQuick));
  else {
    await run([TYPES, LINT, ...format], filesFor("tests"));
    await Deno.mkdir(SKIPS_FOLDER, { recursive: true });
    await Deno.writeTextFile(SKIPS_FILE, JSON.stringify(skipsOf(outcomes)));
  }
}

async function runSkipped(): Promise<void> {
  const text = await Deno.readTextFile(SKIPS_FILE).catch(() => undefined);
  if (text === undefined) {
    problems.push("--skipped needs an earlier full run: run deno task test first.");
    return;
  }
  const before: SkipInJob[] = JSON.parse(text);
  const jobs = testJobs(filesFor("tests"))
    .filter(({ name }) => before.some(({ job }) => job === name));
  await run([], jobs.flatMap(({ files }) => files));
  for (const { job, test, reason } of neverRun(before, skipsOf(outcomes))) {
    problems.push(`${job}: "${test}" was skipped in both runs: it ${reason}.`);
  }
}

function filesFor(path: string): string[] {
  const files = testFilesUnder(path);
  if (files.length === 0) {
    problems.push(`Cannot find a test under ${path}: name a *_test.ts file or a folder of them.`);
  }
  return files;
}

async function run(checks: readonly Job[], files: readonly string[]): Promise<void> {
  const isBuilt = files.some(needsBuild) && await built();
  const tests = testJobs(files.filter((file) => isBuilt || !needsBuild(file)));
  const jobs = [...checks, ...tests];
  const runAndTell = (job: Job) => async (): Promise<void> => {
    const outcome = await runJob(job);
    outcomes.push(outcome);
    console.log(progressLine(outcome, outcomes.length, jobs.length));
  };
  await runInPool(jobs.map(runAndTell), poolForThisMachine());
}

async function built(): Promise<boolean> {
  try {
    await buildBinary();
    return true;
  } catch (error) {
    const reason = error instanceof Error ? error.message : error;
    problems.push(`No end-to-end test ran, because the build failed: ${reason}`);
    return false;
  }
}

function end(): never {
  console.log(summary(outcomes, problems));
  Deno.exit(problems.length === 0 && outcomes.every(({ failed }) => failed === 0) ? 0 : 1);
}

/** Undefined for `--help`. */
function parseArguments(args: string[]): string[] | undefined {
  if (args.includes("--help") || args.includes("-h")) return undefined;
  const flag = args.find((arg) => arg.startsWith("-") && arg !== "--skipped");
  if (flag !== undefined) throw new Error(`Unknown option '${flag}'`);
  if (args.includes("--skipped") && args.length > 1) throw new Error("--skipped takes no paths");
  return args;
}

const args = orUsage(USAGE, () => parseArguments(Deno.args.slice(1)));
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  if (Deno.build.os === "windows" && signal !== "SIGINT") continue;
  Deno.addSignalListener(signal, () => {
    problems.push(`${signal} ended the run during: ${killJobs().join(", ") || "the build"}.`);
    end();
  });
}
await main(Deno.args[0], args);
end();
