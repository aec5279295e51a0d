/** The gate must not report success for tests that failed or never ran. */

import assert from "node:assert/strict";
import { relative } from "node:path";
import { LAYERS } from "../../tools/layers.ts";
import { ROOT, toFileUrl } from "../../tools/paths.ts";
import { runInPool } from "../../tools/pool.ts";
import { isShort, LONG_FILES, testFilesUnder, testJobs, withOnly } from "../../tools/test_files.ts";
import { NOT_ON_THIS_MACHINE, resultsOf } from "../../tools/test_output.ts";
import { neverRun, summary } from "../../tools/test_report.ts";
import { type Outcome, runJob } from "../../tools/test_run.ts";
import { until } from "../support/wait.ts";

Deno.test("resultsOf() parses the summary of the test runner, with and without colours", () => {
  const line = "\x1b[31mFAILED\x1b[0m | 5 passed (2 steps) | 2 failed (1 step) | 1 ignored (3s)";
  assert.deepEqual(resultsOf(`skipped "a": needs b\nx ... ok\n${line}\n\n`, false), {
    passed: 5,
    failed: 2,
    skips: [{ test: "a", reason: "needs b" }],
  });
  assert.deepEqual(resultsOf("ok | 7 passed | 0 failed (1s)\n", true), {
    passed: 7,
    failed: 0,
    skips: [],
  });
});

Deno.test("resultsOf() uses the last summary, because a test may print another one", () => {
  const output = "ok | 9 passed | 0 failed (1s)\nok | 1 passed | 0 failed (1s)\n";
  assert.equal(resultsOf(output, true).passed, 1);
});

Deno.test("resultsOf() counts an aborted run as one failure", () => {
  assert.deepEqual(resultsOf("error: killed\n", false), { passed: 0, failed: 1, skips: [] });
  assert.equal(resultsOf("ok | 1 passed | 0 failed (1s)\n", false).failed, 1);
});

/** Runs files with these texts as one job. */
async function outcomeOf(...sources: string[]): Promise<Outcome> {
  const folder = await Deno.makeTempDir({ prefix: "keva-gate-" });
  try {
    const files = sources.map((source, number) => {
      Deno.writeTextFileSync(`${folder}/${number}_test.ts`, source);
      return relative(ROOT, `${folder}/${number}_test.ts`);
    });
    const [job, ...others] = testJobs(files);
    assert.ok(job !== undefined && others.length === 0);
    return await runJob(job);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

Deno.test("the summary has the output of a failed job, and its skipped tests with reasons", async () => {
  const outcome = await outcomeOf(
    `
    import { need, testWith } from "${toFileUrl("tests/support/needs.ts")}";
    const [air, moon] = [need("air", () => true), need("a moon", () => false)];
    testWith("passes", [air], () => {});
    testWith('says "hello": twice', [air, moon], () => { throw new Error("has run"); });`,
    `Deno.test("fails", () => { throw new Error("planted"); });`,
  );
  const text = summary([outcome], ["The build failed."], ["t/a_test.ts", "t/b_test.ts"]);
  assert.match(text, /── left out; .*\nt: a, b\n/);
  assert.match(text, /── output of [^]*Error: planted/);
  assert.match(text, /── 1 skipped: needs a moon\n\S+: says "hello": twice\n/);
  assert.match(text, /── failed\n.*\n +fails => .*\n +error: Error: planted/);
  assert.match(text, /The build failed.\n\n1 passed, 2 failed$/);
});

Deno.test("a file that cannot be loaded fails its job", async () => {
  const outcome = await outcomeOf(`Deno.test("passes", () => {});`, `import "./missing.ts";`);
  assert.equal(outcome.failed, 1);
  assert.match(outcome.output, /missing\.ts/);
});

Deno.test("a test that is ignored without a reason fails", async () => {
  const outcome = await outcomeOf(`Deno.test.ignore("hidden", () => {});`);
  assert.equal(outcome.failed, 1);
  assert.match(outcome.output, /testWith/);
});

Deno.test("neverRun() finds tests that two runs skipped, unless the machine cannot run them", () => {
  const skip = (test: string, reason = "needs curl") => ({ job: "a_test.ts", test, reason });
  const impossible = skip("mounts", `${NOT_ON_THIS_MACHINE} mounts`);
  const before = [skip("first"), skip("both", "needs git"), impossible];
  const now = [skip("second"), skip("both"), { ...skip("first"), job: "b_test.ts" }, impossible];
  assert.deepEqual(neverRun(before, now), [skip("both")]);
});

Deno.test("the pool runs its jobs in order, and more of them while processors are idle", async () => {
  const ends: (() => void)[] = [];
  const started: number[] = [];
  const jobs = [0, 1, 2, 3, 4, 5].map((number) => () => {
    started.push(number);
    return new Promise<void>((end) => ends.push(end));
  });
  let [idle, looks] = [false, 0];
  const isIdle = () => ++looks > 0 && idle;
  const looked = (count = looks + 5) => until("looks at the processors", () => looks >= count);
  const pool = runInPool(jobs, { least: 2, most: 4, isIdle, intervalMs: 1 });
  await looked();
  assert.deepEqual(started, [0, 1]);
  idle = true;
  await looked();
  assert.deepEqual(started, [0, 1, 2, 3]);
  idle = false;
  for (const end of ends.splice(0, 3)) end();
  await looked();
  assert.deepEqual(started, [0, 1, 2, 3, 4]);
  await until("the last job", () => {
    for (const end of ends.splice(0)) end();
    return started.length === jobs.length;
  });
  await pool;
});

Deno.test("a file that turns sanitizers off has a process of its own", () => {
  const file = "tests/client/bundle_test.ts";
  const jobs = testJobs(testFilesUnder("tests/client"));
  assert.deepEqual(jobs.find(({ name }) => name === file)?.files, [file]);
});

Deno.test("every file is in one job; long files exist, run alone and first, and are not short", () => {
  const files = testFilesUnder("./tests/");
  const jobs = testJobs([...files, ...files]);
  assert.deepEqual(jobs.flatMap(({ files }) => files).sort(), files.toSorted());
  assert.equal(LONG_FILES[jobs[0]?.name ?? ""], Math.max(...Object.values(LONG_FILES)));
  for (const file of [...Object.keys(LONG_FILES), "tests/e2e/lock_test.ts"]) {
    assert.deepEqual(jobs.find(({ name }) => name === file)?.files, [file]);
    assert.ok(!isShort(file));
  }
});

Deno.test("the short tests include every folder of src, every protocol and a real cluster", () => {
  const short = testFilesUnder("tests").filter(isShort);
  // These folders have no tests of their own: the simulator, test clusters and commands use them, or
  // they are types.
  const indirect = [
    "server/autopilot",
    "server/memory",
    "model/wire",
    "apps/backups",
    "apps/revert",
  ];
  const protocols = ["rest", "etcd", "distkv", "deno_kv", "grpc"].map((name) => `api/${name}`);
  const folders = LAYERS.map(({ folder }) => folder).filter((name) => !indirect.includes(name));
  for (const folder of [...folders, ...protocols, "sim", "sim/replicas", "e2e"]) {
    assert.ok(short.some((file) => file.startsWith(`tests/${folder}/`)), folder);
  }
});

Deno.test("withOnly() runs exactly the named tests, whatever characters they have", async () => {
  const name = String.raw`a (b) [c] $1 /v1/*, ö | \d.`;
  const directory = await Deno.makeTempDir();
  try {
    const file = `${directory}/a_test.ts`;
    const tests = [name, `${name} too`].map((one) =>
      `Deno.test(${JSON.stringify(one)}, () => {});`
    );
    await Deno.writeTextFile(file, tests.join("\n"));
    const job = { name: file, files: [file], args: ["test", "--no-check", file] };
    const { passed, failed } = await runJob(withOnly(job, [name]));
    assert.deepEqual({ passed, failed }, { passed: 1, failed: 0 });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
