/**
 * Runs the checks that a change must pass: `deno task test` and `test:all`.
 *
 * Everything runs even if something else has failed. The last line is `N passed, N failed`, in which
 * each failed check that is not a test counts as one failure.
 */

import { buildBinary } from "./build.ts";
import { orUsage } from "./command_line.ts";
import { ROOT } from "./paths.ts";
import { poolForThisMachine, runInPool } from "./pool.ts";
import {
  isShort,
  needsBuild,
  productTestFiles,
  testFilesUnder,
  type TestJob,
  testJobs,
  withOnly,
} from "./test_files.ts";
import { neverRun, progressLine, type SkipInJob, skipsOf, summary } from "./test_report.ts";
import { type Job, killJobs, type Outcome, runJob } from "./test_run.ts";

const USAGE = `deno task test                checks lint, and runs the short tests
deno task test PATH…          runs the tests under these paths, also long ones
deno task test:all            checks formatting, types and lint, and runs every test of the product
deno task test:all --rest     only what deno task test leaves out
deno task test:all --skipped  only the tests that the last runs skipped; fails if one is skipped
                              again that this machine could run`;

const FORMAT: Job = { name: "format", args: ["fmt", "--check"] };
const TYPES: Job = {
  name: "types",
  args: ["check", "--quiet", "main.ts", "src", "tests", "tools", "bench", "examples/*.ts"],
};
/** Given paths that span the workspace, Deno would leave out its rules for packages. */
const LINT: Job = { name: "lint", args: ["lint", "--quiet"] };

/** The tests that were skipped since the last run of the short ones. */
const SKIPS_FOLDER = `${ROOT}/dist/.cache`;
const SKIPS_FILE = `${SKIPS_FOLDER}/skipped.json`;

const outcomes: Outcome[] = [];
/** Failures outside of jobs. */
const problems: string[] = [];
/** The test files that only `test:all` runs. */
let leftOut: string[] = [];

async function main(args: string[]): Promise<void> {
  if (args.includes("--skipped")) return await runSkipped();
  if (args.includes("--rest")) {
    await run([TYPES, FORMAT], testJobs(productTestFiles().filter((file) => !isShort(file))));
    return await storeSkips([...await storedSkips() ?? [], ...skipsOf(outcomes)]);
  }
  if (args.length > 0) return await run([], testJobs(args.flatMap(filesFor)));
  const files = productTestFiles();
  if (isAll) await run([TYPES, LINT, FORMAT], testJobs(files));
  else {
    leftOut = files.filter((file) => !isShort(file));
    await run([LINT], testJobs(files.filter(isShort)));
  }
  await storeSkips(skipsOf(outcomes));
}

async function runSkipped(): Promise<void> {
  const before = await storedSkips();
  if (before === undefined) {
    problems.push("--skipped needs an earlier run: run deno task test:all first.");
    return;
  }
  // Long files have jobs of their own, so a job has the same name in every run.
  const jobs = testJobs(productTestFiles()).flatMap((job) => {
    const tests = before.filter((skip) => skip.job === job.name).map(({ test }) => test);
    return tests.length === 0 ? [] : [withOnly(job, tests)];
  });
  await run([], jobs);
  for (const { job, test, reason } of neverRun(before, skipsOf(outcomes))) {
    problems.push(`${job}: "${test}" was skipped in both runs: it ${reason}.`);
  }
}

function storedSkips(): Promise<SkipInJob[] | undefined> {
  return Deno.readTextFile(SKIPS_FILE).then(JSON.parse, () => undefined);
}

async function storeSkips(skips: readonly SkipInJob[]): Promise<void> {
  await Deno.mkdir(SKIPS_FOLDER, { recursive: true });
  await Deno.writeTextFile(SKIPS_FILE, JSON.stringify(skips));
}

function filesFor(path: string): string[] {
  const files = testFilesUnder(path);
  if (files.length === 0) {
    problems.push(`Cannot find a test under ${path}: name a *_test.ts file or a folder of them.`);
  }
  return files;
}

async function run(checks: readonly Job[], tests: readonly TestJob[]): Promise<void> {
  const needsProgram = ({ files }: TestJob) => files.some(needsBuild);
  const isBuilt = tests.some(needsProgram) && await built();
  const jobs = [...checks, ...tests.filter((job) => isBuilt || !needsProgram(job))];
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
  console.log(summary(outcomes, problems, leftOut));
  Deno.exit(problems.length === 0 && outcomes.every(({ failed }) => failed === 0) ? 0 : 1);
}

/** Undefined for `--help`. */
function parseArguments(args: string[]): string[] | undefined {
  if (args.includes("--help") || args.includes("-h")) return undefined;
  const flag = args.find((arg) => arg.startsWith("-"));
  if (flag === undefined) return args;
  if (!isAll || !["--rest", "--skipped"].includes(flag)) {
    throw new Error(`Unknown option '${flag}'`);
  }
  if (args.length > 1) throw new Error(`${flag} takes no other arguments`);
  return args;
}

const isAll = Deno.args[0] === "all";
const args = orUsage(USAGE, () => parseArguments(Deno.args.slice(1)));
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  if (Deno.build.os === "windows" && signal !== "SIGINT") continue;
  Deno.addSignalListener(signal, () => {
    problems.push(`${signal} ended the run during: ${killJobs().join(", ") || "the build"}.`);
    end();
  });
}
await main(args);
end();
