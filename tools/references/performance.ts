/** Puts a report of the bench into docs/performance.md, its chart, the README and bench/RESULTS.md. */

import { type Comparison, medianAndSpread, verdictText } from "../../bench/comparison.ts";
import { number } from "../../bench/figures.ts";
import type { Report } from "../../bench/report.ts";
import { type Bar, chart } from "./chart.ts";
import { code, table } from "./markdown.ts";

type Line = {
  readonly label: string;
  /** The name in the report; for overwrites, the part after that of the experiment. */
  readonly row: string;
  /** Absent: less is better. `neither`: the figure only describes the run. */
  readonly better?: "more" | "neither";
  readonly inChart?: true;
};

const RESTART = "kill -9 of all, to first write";

const FROZEN = "longest gap of writes, leader frozen: ms";

function rate(workload: string): Line {
  return {
    label: workload.replace(/writes|reads/, "$&/s"),
    row: `${workload}: per s`,
    better: "more",
  };
}

/** A line is left out if the report lacks its row. */
const SMALL: readonly Line[] = [
  rate("writes, 1 client"),
  rate("writes, 64 clients"),
  rate("reads, 1 client"),
  rate("reads, 64 clients"),
  rate("secure, writes, 64 clients"),
  rate("secure, reads, 64 clients"),
  { label: "secure, CPU per write, µs", row: "secure, writes, 64 clients: CPU µs each" },
  { label: "secure, CPU per read, µs", row: "secure, reads, 64 clients: CPU µs each" },
  rate("2 ms apart, writes, 1 client"),
  rate("30 ms apart, writes, 1 client"),
  { label: "p99 of writes at 1,000/s, ms", row: "writes at 1,000/s: p99 ms" },
  {
    label: "pause after the leader is killed, ms",
    row: "longest gap of writes, leader killed -9: ms",
  },
  { label: "pause after it freezes, ms", row: FROZEN },
  { label: "restart without keys, ms", row: `${RESTART}, no keys: ms` },
  { label: "restart with 100,000 keys, ms", row: `${RESTART}, 100,000 keys: ms` },
  { label: "memory without keys, MiB", row: "memory per node, no keys: RSS MiB" },
  { label: "memory with 100,000 keys, MiB", row: "memory per node, 100,000 keys: RSS MiB" },
  { label: "anonymous memory after writes, MiB", row: "100,000 keys, after writes: anonymous MiB" },
  { label: "anonymous memory at rest, MiB", row: "100,000 keys, at rest: anonymous MiB" },
  { label: "idle CPU, ms/s", row: "idle node: CPU ms per s" },
];

const ALONE: readonly Line[] = [
  { label: "restart with a million keys, ms", row: `${RESTART}, a million keys, one node: ms` },
  { label: "restart with 1 GiB, ms", row: `${RESTART}, 1 GiB, one node: ms` },
  ...["after writes", "at rest"].flatMap((when) => [
    { label: `1 GiB: memory ${when}, MiB`, row: `1 GiB, one node, ${when}: RSS MiB` },
    { label: `1 GiB: anonymous ${when}, MiB`, row: `1 GiB, one node, ${when}: anonymous MiB` },
  ]),
  { label: "1 GiB: reads/s", row: "1 GiB, one node, reads, 64 clients: per s", better: "more" },
];

const LARGE: readonly Line[] = [
  { label: "writes/s at full speed", row: "full speed, writes/s", better: "more", inChart: true },
  { label: "longest pause at full speed, ms", row: "full speed, longest pause ms" },
  { label: "fixed rate: writes/s offered", row: "fixed rate, planned writes/s", better: "neither" },
  { label: "fixed rate: writes/s reached", row: "fixed rate, writes/s", better: "neither" },
  { label: "fixed rate: p99, ms", row: "fixed rate, p99 ms", inChart: true },
  { label: "failed writes", row: "failed writes" },
  { label: "peak memory, MiB", row: "peak RSS MiB", inChart: true },
  {
    label: "peak without cached files, MiB",
    row: "peak RSS MiB without file pages",
    inChart: true,
  },
  { label: "peak sending a snapshot, MiB", row: "sending a snapshot, peak MiB" },
  { label: "peak receiving a snapshot, MiB", row: "receiving a snapshot, peak MiB" },
  { label: "write amplification", row: "bytes on disk for each byte", inChart: true },
  { label: "disk space, MiB", row: "disk MiB" },
  { label: "disk: values", row: "disk MiB, values" },
  { label: "disk: history", row: "disk MiB, history" },
  { label: "disk: log and snapshots", row: "disk MiB, log and checkpoints" },
  { label: "restart, s", row: "restart, s", inChart: true },
  { label: "reads/s", row: "reads/s", better: "more" },
  { label: "reads/s, cold page cache", row: "cold page cache, reads/s", better: "more" },
  { label: "cold reads: p99, ms", row: "cold page cache, p99 ms" },
];

/** The unit of a row in the report. The README shows milliseconds as seconds. */
type Unit = "" | "ms" | "MiB";

/** The rows of the README's table, by their labels there. */
const HEADLINES: Readonly<Record<string, readonly [row: string, unit: Unit]>> = {
  "durable writes/s, 64 clients": ["writes, 64 clients: per s", ""],
  "linearizable reads/s, 64 clients": ["reads, 64 clients: per s", ""],
  "writes/s with TLS and tokens, 64 clients": ["secure, writes, 64 clients: per s", ""],
  "reads/s with TLS and tokens, 64 clients": ["secure, reads, 64 clients: per s", ""],
  "writes/s with TLS and tokens, 1 client": ["secure, writes, 1 client: per s", ""],
  "pause after the leader's process is killed": [
    "longest gap of writes, leader killed -9: ms",
    "ms",
  ],
  "pause after the leader's machine is lost": [FROZEN, "ms"],
  "restart of all nodes with 100,000 keys": [`${RESTART}, 100,000 keys: ms`, "ms"],
  "restart of a single node with 1 GiB": [`${RESTART}, 1 GiB, one node: ms`, "ms"],
  "memory of an empty node": ["memory per node, no keys: RSS MiB", "MiB"],
  "anonymous memory at rest, 100,000 keys": ["100,000 keys, at rest: anonymous MiB", "MiB"],
  "the same on a single node with 1 GiB": ["1 GiB, one node, at rest: anonymous MiB", "MiB"],
};

const NONE = "–";

/** Replaces the note of the bench, for readers who do not know the build. */
const LAUNCHER = "Keva ran through a [launcher script](../CONTRIBUTING.md#the-build). " +
  "The single binary may differ in start time and memory.";

type Pages = { readonly readme: string; readonly page: string };

/** Replaces the figures, and keeps the other text. */
export function performancePages(report: Report, pages: Pages): Pages & { chart: string } {
  const sizes = sizesOf(report, "three nodes");
  const parts = {
    run: runOf(report),
    small: tableOf(report, SMALL),
    cluster: tableOf(report, LARGE, sizes),
    alone: tableOf(report, ALONE),
  };
  const readme = replaced(
    pages.readme,
    /^\| +\| Keva +\| etcd \d.*(\n\|.*)+/m,
    headlinesOf(report),
  );
  const charted = LARGE.filter(({ inChart }) => inChart);
  const groups = [
    { title: "Small values, three nodes", bars: barsOf(report, SMALL, "") },
    ...sizes.slice(-1).map(({ title, prefix }) => (
      { title: `${title} in values of 4 KiB, three nodes`, bars: barsOf(report, charted, prefix) }
    )),
    { title: "Much data, one node", bars: barsOf(report, ALONE, "") },
  ].filter(({ bars }) => bars.length > 0);
  return { readme, page: withParts(pages.page, parts), chart: chart(groups) };
}

/** Replaces the figures of bench/RESULTS.md with all rows of the report. */
export function resultsPage(report: Report, page: string): string {
  const rows = report.rows.map((row) => [
    row.name,
    figure(row, "keva"),
    figure(row, "etcd"),
    medianAndSpread(row.ratios["etcd"]),
    row.goals.map(verdictText).join(", "),
  ]);
  const begin = "<!-- deno task bench --page -->";
  const all = table(["", "Keva", "etcd", "to etcd", "goal"], rows);
  return replaced(page, new RegExp(`${begin}[^]*`), `${begin}\n\n${runOf(report)}\n\n${all}\n`);
}

function withParts(page: string, parts: Readonly<Record<string, string>>): string {
  for (const [name, text] of Object.entries(parts)) {
    const begin = `<!-- deno task docs: ${name} -->`;
    page = replaced(page, new RegExp(`${begin}[^]*?(?=<!-- end -->)`), `${begin}\n\n${text}\n\n`);
  }
  return page;
}

function headlinesOf(report: Report): string {
  const version = report.targets.find(({ name }) => name === "etcd")!.version;
  const rows = Object.entries(HEADLINES).flatMap(([label, [name, unit]]) => {
    const row = rowOf(report, name);
    return row ? [[label, headline(row, "keva", unit), headline(row, "etcd", unit)]] : [];
  });
  return table(["", "Keva", `etcd ${version.split(".", 2).join(".")}`], rows);
}

function replaced(text: string, place: RegExp, part: string): string {
  if (!place.test(text)) throw new Error(`a page has no place for its figures: ${place}`);
  return text.replace(place, () => part);
}

function rowOf({ rows }: Report, name: string): Comparison | undefined {
  return rows.find((row) => row.name === name);
}

type Size = { readonly title: string; readonly prefix: string };

/** Those for which overwrites were measured, the smallest first. */
function sizesOf({ rows }: Report, nodes: string): Size[] {
  const pattern = new RegExp(`^overwrites in (.*), ${nodes}: `);
  const sizes = new Map(rows.flatMap(({ name }) => {
    const [prefix, title] = pattern.exec(name) ?? [];
    return prefix === undefined ? [] : [[prefix, { prefix, title: title! }] as const];
  }));
  const mib = ({ title }: Size) => parseInt(title) * (title.endsWith("GiB") ? 1024 : 1);
  return [...sizes.values()].sort((a, b) => mib(a) - mib(b));
}

function runOf({ commit, commands, targets, machine, notes }: Report): string {
  const { cores, cpu, memoryBytes, kernel, syncMs } = machine;
  return [
    `**Programs:** ${targets.map(({ name, version }) => `${name} ${version}`).join(" and ")}, ` +
    `at commit ${commit}.`,
    `**Machine:** ${cores} cores (${cpu}), ${Math.round(memoryBytes / 2 ** 30)} GiB, ` +
    `Linux ${parseFloat(kernel)}, ${syncMs.toFixed(2)} ms for a sync.`,
    `**Command:** ${commands.map(code).join(", then ")}`,
    ...notes.map((note) => note.replace(/^Keva is a launcher here.*/, LAUNCHER)),
  ].map((line) => `- ${line}`).join("\n");
}

function tableOf(
  report: Report,
  lines: readonly Line[],
  sizes: readonly Size[] = [{ title: "", prefix: "" }],
): string {
  const head = sizes.flatMap(({ title }) => [title ? `${title}: Keva` : "Keva", "etcd"]);
  const rows = lines.map((line) => [
    line.label,
    ...sizes.flatMap(({ prefix }) => {
      const row = rowOf(report, prefix + line.row);
      const keva = figure(row, "keva");
      return [isBehind(line, row) ? `**${keva}**` : keva, figure(row, "etcd")];
    }),
  ]).filter(([, ...cells]) => cells.some((cell) => cell !== NONE));
  if (rows.length === 0) return "Not measured.";
  return table(["", ...head], rows).replace(/^\| - \|.*/m, `|-|${"-:|".repeat(head.length)}`);
}

function barsOf(report: Report, lines: readonly Line[], prefix: string): Bar[] {
  return lines.flatMap((line) => {
    const row = rowOf(report, prefix + line.row);
    const advantage = advantageOf(line, row);
    if (!Number.isFinite(Math.log(advantage))) return [];
    return { label: line.label, keva: figure(row, "keva"), etcd: figure(row, "etcd"), advantage };
  });
}

/** Above 1 if Keva is better. From the medians, so that it agrees with the figures next to it. */
function advantageOf({ better }: Line, row: Comparison | undefined): number {
  const ratio = median(row, "keva") / median(row, "etcd");
  return better === "neither" ? NaN : better === "more" ? ratio : 1 / ratio;
}

function isBehind(line: Line, row: Comparison | undefined): boolean {
  return advantageOf(line, row) < 1;
}

function median(row: Comparison | undefined, target: string): number {
  return row?.figures[target]?.median ?? NaN;
}

function figure(row: Comparison | undefined, target: string): string {
  const value = median(row, target);
  if (Number.isNaN(value)) return NONE;
  return Number.isInteger(value) ? value.toLocaleString("en") : number(value);
}

function headline(row: Comparison | undefined, target: string, unit: Unit): string {
  const value = median(row, target);
  if (Number.isNaN(value)) return NONE;
  if (unit === "ms") return `${Number((value / 1000).toPrecision(2))} s`;
  return `${Math.round(Number(value.toPrecision(3))).toLocaleString("en")} ${unit}`.trim();
}
