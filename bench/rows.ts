/** The workloads of the benchmark, their compared figures, and the goals. */

import type { Goal, Series } from "./comparison.ts";
import type { Sample } from "./measure.ts";
import type { Usage } from "./usage.ts";
import { type Data, VALUE_BYTES, WATCHES, type Workload, workloadName } from "./workload.ts";

export type Measure = "perSecond" | "events" | "p50Ms" | "p99Ms" | "cpuMicros";

type Compared = { readonly measure: Measure; readonly goals: readonly Goal[] };

export type Row = {
  readonly workload: Workload;
  readonly compared: readonly Compared[];
};

/** The default number of keys. There are fewer with larger values. */
export const KEYS = 100_000;
const KIB = 1024;
const OF_1_KIB: Data = { keys: 10_000, valueBytes: KIB };
const OF_16_KIB: Data = { keys: 1_000, valueBytes: 16 * KIB };
const OF_4_KIB: Data = { keys: 10_000, valueBytes: 4 * KIB };

/** Enough to have a free client for every request at the rates below. */
const PACED_CLIENTS = 128;

/** Latencies are compared at a fixed rate, at which all systems do the same work. */
const LATENCIES: Row["compared"] = [
  { measure: "p50Ms", goals: [] },
  { measure: "p99Ms", goals: [atMost(1)] },
];

const PARALLEL_WRITES = rate(atLeast(1.9), atLeast(0.85, "floor"));

/**
 * The rows for each system's own API, or for etcd's. `keys` is the number of keys with values of the
 * default length.
 */
export function allRows(keys: number, isGrpc: boolean): Row[] {
  const usual: Workload = {
    data: { keys, valueBytes: VALUE_BYTES },
    readShare: 0,
    clients: 64,
    hot: false,
    perSecond: null,
  };
  const row = (changes: Partial<Workload>, ...compared: Row["compared"]): Row => ({
    workload: { ...usual, ...changes },
    compared,
  });
  if (isGrpc) {
    const [even, ahead] = [rate(atLeast(1)), rate(atLeast(1.5))];
    return [
      row({ grpc: "key", clients: 1 }, even),
      row({ grpc: "key" }, ahead),
      row({ grpc: "key", readShare: 1, clients: 1 }, even),
      row({ grpc: "key", readShare: 1 }, ahead),
      row({ grpc: "prefix", readShare: 1, data: { ...OF_1_KIB, grouped: true } }, ahead),
      row({ grpc: "compare", data: OF_4_KIB, clients: 1 }, even),
      row({ grpc: "compare", data: OF_4_KIB }, ahead),
      row({ grpc: "watch", hot: true, clients: 8 }, { measure: "events", goals: [atLeast(1)] }),
    ];
  }
  return [
    row({ clients: 1 }, rate(atLeast(0.7, "floor"))),
    row({ clients: 16 }, PARALLEL_WRITES),
    row(
      { clients: 64 },
      PARALLEL_WRITES,
      { measure: "p99Ms", goals: [atMost(0.5)] },
      { measure: "cpuMicros", goals: [] },
    ),
    row({ clients: 256 }, PARALLEL_WRITES),
    row({ clients: 1, readShare: 1 }, rate()),
    row({ clients: 16, readShare: 1 }, rate()),
    row({ clients: 64, readShare: 1 }, rate()),
    row({ clients: 256, readShare: 1 }, rate(atLeast(1.4))),
    row({ clients: 64, readShare: 0.9 }, rate()),
    row({ data: OF_1_KIB }, rate()),
    row({ data: OF_1_KIB, readShare: 1 }, rate()),
    row({ data: OF_16_KIB }, rate()),
    row({ data: OF_16_KIB, readShare: 1 }, rate()),
    row({ hot: true }, rate()),
    row({ hot: true, readShare: 1 }, rate()),
    row({ perSecond: 1_000, clients: PACED_CLIENTS }, ...LATENCIES),
    row({ perSecond: 5_000, clients: PACED_CLIENTS, readShare: 0.9 }, ...LATENCIES),
  ];
}

export function hasGoal({ compared }: Row): boolean {
  return compared.some(({ goals }) => goals.length > 0);
}

/** Converts the rounds of a workload to rows of the report. */
export function seriesOf({ workload, compared }: Row, samples: readonly Sample[]): Series[] {
  const name = workloadName(workload);
  const own = samples.filter((sample) => workloadName(sample.workload) === name);
  const byTarget = [...Map.groupBy(own, ({ target }) => target)];
  return compared.map(({ measure, goals }) => ({
    name: `${name}: ${UNIT[measure]}`,
    goal: goals,
    values: Object.fromEntries(
      byTarget.map(([target, rounds]) => [target, rounds.map(VALUE[measure])]),
    ),
  }));
}

/** The memory of each node with `keys`, in ascending order. */
export function memorySeries(
  keys: number,
  used: Readonly<Record<string, readonly Usage[]>>,
): Series {
  const mib = (nodes: readonly Usage[]): number[] =>
    nodes.map(({ rssBytes }) => rssBytes / KIB / KIB).sort((a, b) => a - b);
  return {
    name: `memory per node, ${keys.toLocaleString("en")} keys: RSS MiB`,
    goal: keys === KEYS ? atMost(1) : null,
    values: Object.fromEntries(Object.entries(used).map(([name, nodes]) => [name, mib(nodes)])),
  };
}

const UNIT: Readonly<Record<Measure, string>> = {
  perSecond: "per s",
  events: "events per s",
  p50Ms: "p50 ms",
  p99Ms: "p99 ms",
  cpuMicros: "CPU µs each",
};

const VALUE: Readonly<Record<Measure, (sample: Sample) => number>> = {
  perSecond: ({ perSecond }) => perSecond,
  events: ({ perSecond }) => perSecond * WATCHES,
  p50Ms: ({ p50Ms }) => p50Ms,
  p99Ms: ({ p99Ms }) => p99Ms,
  cpuMicros: ({ cpuSecondsPer1000 }) => cpuSecondsPer1000 * 1000,
};

function rate(...goals: Goal[]): Compared {
  return { measure: "perSecond", goals };
}

function atLeast(times: number, of: Goal["of"] = "ratio"): Goal {
  return { of, relation: "≥", bound: times };
}

function atMost(times: number): Goal {
  return { of: "ratio", relation: "≤", bound: times };
}
