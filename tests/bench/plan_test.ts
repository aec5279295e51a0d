/** The rows and the duration of a run. */

import assert from "node:assert/strict";
import { optionsOf } from "../../bench/options.ts";
import { dataOf, leftOut, type Plan, planMs, planOf, roundsOf } from "../../bench/plan.ts";
import { hasGoal, seriesOf } from "../../bench/rows.ts";
import { RealStage } from "../../bench/stage.ts";
import { workloadName } from "../../bench/workload.ts";
import { sample, workload } from "./support.ts";

const TARGETS = 2;
const MINUTE_MS = 60_000;

function namesOf({ rows }: Plan): string[] {
  return rows.map((row) => workloadName(row.workload));
}

Deno.test("workloadName() is unique for every workload", () => {
  const names = namesOf(planOf({ quick: false }));
  assert.equal(new Set(names).size, names.length);
  assert.equal(workloadName(workload({ clients: 1 })), "writes, 1 client");
  assert.equal(workloadName(workload({ hot: true, readShare: 1 })), "reads of one key, 64 clients");
  assert.equal(
    workloadName(workload({ readShare: 0.9, perSecond: 5000 })),
    "reads and writes 90/10 at 5,000/s",
  );
  const data = { keys: 1, valueBytes: 16_384 };
  assert.equal(workloadName(workload({ data })), "writes of 16 KiB, 64 clients");
});

Deno.test("every round has all rows, and the total time is limited", () => {
  const plan = planOf({ quick: false });
  const once = namesOf(plan);
  const rounds = [...roundsOf(plan)].map(workloadName);
  assert.deepEqual(rounds, Array.from({ length: plan.rounds }, () => once).flat());
  assert.ok(planMs(plan) * TARGETS <= 9 * MINUTE_MS);
  assert.ok(planMs(planOf({ quick: true })) * TARGETS <= 3 * MINUTE_MS);
});

Deno.test("--quick selects the rows with a goal, and leftOut() returns the others", () => {
  const quick = planOf({ quick: true });
  assert.ok(quick.rows.every(hasGoal));
  assert.deepEqual(leftOut(planOf({ quick: false })), []);
  assert.ok(leftOut(quick).includes("reads, 1 client"));
  assert.equal(leftOut(quick).length + quick.rows.length, planOf({ quick: false }).rows.length);
});

Deno.test("--only selects rows by name, also those that --quick leaves out", () => {
  const plan = optionsOf(["--quick", "--only", "OF 16 kib"])?.plan as Plan;
  assert.equal(plan.rows.length, 2);
  assert.deepEqual(dataOf(plan).map(({ valueBytes }) => valueBytes), [16_384]);
});

Deno.test("--libraries selects rows for each runtime, with the client's CPU time", () => {
  const { plan, experiments } = optionsOf(["--libraries", "--only", "reads on .*, 64"])!;
  assert.deepEqual(
    namesOf(plan),
    ["", "secure, "].flatMap((setup) =>
      ["Node", "Deno", "Bun"].map((runtime) => `${setup}reads on ${runtime}, 64 clients`)
    ),
  );
  assert.match(seriesOf(plan.rows[0]!, [])[1]?.name ?? "", /: client's CPU µs each$/);
  assert.deepEqual(experiments, []);
  assert.throws(() => optionsOf(["--libraries", "--grpc"]), /exclude each other/);
});

Deno.test("--grpc selects other rows, each with a goal, and no experiments", () => {
  const { plan, experiments } = optionsOf(["--grpc", "--only", "."])!;
  assert.deepEqual(namesOf(plan), [
    "gRPC puts, 1 client",
    "gRPC puts, 64 clients",
    "gRPC ranges, 1 client",
    "gRPC ranges, 64 clients",
    "gRPC ranges of 100 items of 1 KiB, 64 clients",
    "gRPC compare-and-puts of 4 KiB, 1 client",
    "gRPC compare-and-puts of 4 KiB, 64 clients",
    "gRPC 1,000 watches of one key, 8 clients",
  ]);
  assert.ok(plan.rows.every(hasGoal));
  assert.deepEqual([experiments, leftOut(plan)], [[], []]);
  assert.ok(planMs(plan) * TARGETS <= 2.25 * MINUTE_MS);
});

Deno.test("experiments run only if they are named", () => {
  const namesOf = (...args: string[]): string[] | undefined =>
    optionsOf(args)?.experiments.map(({ name }) => name);
  assert.deepEqual(namesOf(), []);
  assert.deepEqual(namesOf("--quick"), []);
  assert.deepEqual(namesOf("--only", "leader killed|durability"), ["leader killed", "durability"]);
  assert.deepEqual(optionsOf(["--only", "leader killed"])?.plan.rows, []);
});

Deno.test("--page selects the rows and experiments of the page, and --only some of them", () => {
  const all = optionsOf(["--page"])!;
  assert.ok(namesOf(all.plan).includes("reads, 64 clients"));
  assert.ok(!namesOf(all.plan).includes("reads of 16 KiB, 64 clients"));
  for (const name of namesOf(planOf({ quick: true }))) assert.ok(namesOf(all.plan).includes(name));
  assert.ok(!all.addsToJson, "a whole run keeps no earlier figure");
  assert.ok(!all.experiments.some(({ name }) => name === "durability"));
  assert.match(all.json!, /bench\/report\.json$/);
  const { plan, experiments, command } = optionsOf(["--page", "--only", "frozen|durability"])!;
  assert.deepEqual(plan.rows, []);
  assert.deepEqual(experiments.map(({ name }) => name), ["leader frozen"]);
  assert.equal(command, "deno task bench --page --only 'frozen|durability'");
});

Deno.test("experiments leave out the targets that have only rows", () => {
  const { targets } = optionsOf(["--only", ".", "--targets", "keva,etcd,floor"])!;
  const kinds = targets.map((name) => ({ name, version: "1", make: () => assert.fail() }));
  assert.deepEqual(new RealStage(kinds, "unused").targets, ["keva", "etcd"]);
});

Deno.test("optionsOf() refuses wrong flags in one sentence", () => {
  const refused: [args: string[], reason: RegExp][] = [
    [["--only", "nothing"], /^no row's name matches --only "nothing"$/],
    [["--targets", "keva,other"], /^--targets has "other"; allowed: keva, etcd, floor$/],
    [
      ["--targets", "floor", "--only", "durability"],
      /^"durability" needs keva or etcd in --targets$/,
    ],
    [["--grpc", "--targets", "keva,floor"], /^--grpc allows only keva and etcd in --targets$/],
    [["--page", "--targets", "keva"], /^--page excludes /],
    [["--rounds", "1.5"], /^--rounds is "1.5"; allowed: whole numbers above 0$/],
    [["--keys", "0"], /^--keys is "0"; allowed: whole numbers above 0$/],
  ];
  for (const [args, message] of refused) assert.throws(() => optionsOf(args), { message });
});

Deno.test("the rounds of a row become series, one value for each round and target", () => {
  const row = planOf({ quick: true, only: /^writes, 64/ }).rows[0];
  assert.ok(row !== undefined);
  const round = (target: string, perSecond: number) =>
    sample({ target, perSecond, workload: row.workload, cpuSecondsPer1000: 0.5 });
  const other = sample({ workload: workload({ clients: 1 }) });
  const samples = [round("keva", 3), round("etcd", 1), other, round("keva", 4), round("etcd", 2)];
  const [rate, cpu] = seriesOf(row, samples);
  assert.deepEqual(rate?.values, { keva: [3, 4], etcd: [1, 2] });
  assert.deepEqual(cpu?.values, { keva: [500, 500], etcd: [500, 500] });
  assert.match(cpu?.name as string, /CPU µs each$/);
});
