/** The page of results shows what its report has. tests/tidy checks that it is current. */

import assert from "node:assert/strict";
import { compare } from "../../bench/comparison.ts";
import { joined, type Report } from "../../bench/report.ts";
import { ROOT } from "../../tools/paths.ts";
import { performancePages, resultsPage } from "../../tools/references/performance.ts";

const read = (path: string) => Deno.readTextFileSync(`${ROOT}/${path}`);
const PAGES = { readme: read("README.md"), page: read("docs/performance.md") };

function report(command: string, rows: Record<string, [keva: number, etcd: number]>): Report {
  return {
    ...JSON.parse(read("bench/report.json")),
    commands: [command],
    rows: Object.entries(rows).map(([name, [keva, etcd]]) =>
      compare({ name, goal: null, values: { keva: [keva], etcd: [etcd] } })
    ),
  };
}

Deno.test("tables, chart and README show the report, and mark where Keva is behind", () => {
  const { page, chart, readme } = performancePages(
    report("bench", {
      "writes, 64 clients: per s": [12_345, 6_000],
      "reads, 64 clients: per s": [1_000, 3_000],
      "overwrites in 2 GiB, three nodes: restart, s": [42.04, 10.5],
      "overwrites in 500 MiB, three nodes: restart, s": [2.5, 3],
    }),
    PAGES,
  );
  assert.ok(page.includes("| writes/s, 64 clients | 12,345 | 6,000 |"));
  assert.ok(page.includes("| reads/s, 64 clients | **1,000** | 3,000 |"));
  assert.ok(page.includes("| restart, s | 2.50 | 3 | **42.0** | 10.5 |"));
  assert.ok(!page.includes("writes/s, 1 client"), "no figure of an earlier report stays");
  assert.ok(readme.includes("| durable writes/s, 64 clients | 12,300 | 6,000 |"));
  const bars = [...chart.matchAll(/<rect class="(keva|etcd)".*\n.*>(.*)×/g)];
  assert.deepEqual(bars.map(([, by, factor]) => `${by} ${factor}`), [
    "keva 2.1",
    "etcd 3.0",
    "etcd 4.0",
  ]);
});

Deno.test("a later run adds its rows to a report, and replaces those measured again", () => {
  const { rows, commands } = joined(
    report("first", { a: [1, 1], b: [2, 2] }),
    report("second", { b: [3, 3], c: [4, 4] }),
  );
  assert.deepEqual(rows.map(({ name, values }) => name + values["keva"]), ["a1", "b3", "c4"]);
  assert.deepEqual(commands, ["first", "second"]);
});

Deno.test("the README gains the headlines that a report has, and loses the others", () => {
  const rows = report("bench", { "longest gap of writes, leader frozen: ms": [1_300, 1_200] });
  const { readme } = performancePages(rows, PAGES);
  assert.ok(readme.includes("| pause after the leader's machine is lost | 1.3 s | 1.2 s |"));
  assert.ok(!readme.includes("durable writes/s"));
});

Deno.test("bench/RESULTS.md has the figures of the report", () => {
  const unformatted = (text: string) => text.replace(/[\s-]+/g, " ");
  const page = read("bench/RESULTS.md");
  const expected = resultsPage(JSON.parse(read("bench/report.json")), page);
  assert.equal(unformatted(page), unformatted(expected));
});
