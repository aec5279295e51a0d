/** The reference of metrics, from the functions that answer `GET /metrics`. */

import { etcdFamilies } from "../../src/api/etcd/metrics.ts";
import { HttpCounters } from "../../src/api/http/counters.ts";
import { httpFamilies } from "../../src/api/metrics/http_families.ts";
import { type Family, nodeFamilies } from "../../src/api/metrics/mod.ts";
import { FakeReplica } from "../../tests/support/fake_replica.ts";
import { code, generatedFrom, table } from "./markdown.ts";

const INTRODUCTION =
  `Every node serves \`GET /metrics\` for [Prometheus](operations.md#monitoring). Authenticated
clients need the [permission](security.md#policy) \`inspect\`.

Unless marked otherwise, metrics that end in \`_total\` are counters, and the rest are gauges. Counters
restart with the node. Unknown values are omitted, such as the backup age before the first backup. Labels
never contain keys.`;

/** Labels of which every node reports all values. */
const ENUMERATED = ["role", "kind"];

export function metricsPage(): string {
  return [
    "# Metrics",
    generatedFrom("the descriptions in src/api/metrics"),
    INTRODUCTION,
    tableOf(families()),
    "## Names of etcd",
    "`GET /metrics?etcd=true` adds these, for [etcd's alerts](etcd.md#probes-and-metrics).",
    tableOf(etcdFamilies(new FakeReplica().metrics(), new HttpCounters())),
  ].join("\n\n");
}

function tableOf(all: readonly Family[]): string {
  const rows = all.toSorted((a, b) => a.name < b.name ? -1 : 1)
    .map((family) => [nameOf(family), meaningOf(family)]);
  return table(["metric", "meaning"], rows);
}

/** Adds the type unless the name implies it. */
function nameOf({ name, type }: Family): string {
  const implied = name.endsWith("_total") ? "counter" : "gauge";
  return type === implied ? code(name) : `${code(name)} (${type})`;
}

function meaningOf(family: Family): string {
  const labels = labelsOf(family);
  return labels === "" ? family.help : `${family.help} Labels: ${labels}.`;
}

/** Those of a leader that has a certificate and has answered a request, so that none is left out. */
function families(): Family[] {
  const counters = new HttpCounters();
  counters.certificateEndsAtMs = 0;
  counters.other.answered(200, 0);
  return [...nodeFamilies(new FakeReplica().metrics()), ...httpFamilies(counters)];
}

function labelsOf({ samples }: Family): string {
  const names = new Set(samples.flatMap(({ labels }) => Object.keys(labels)));
  // Every histogram has it.
  names.delete("le");
  return [...names].map((name) =>
    ENUMERATED.includes(name)
      ? `${code(name)} (${samples.map(({ labels }) => labels[name]).join(", ")})`
      : code(name)
  ).join(", ");
}
