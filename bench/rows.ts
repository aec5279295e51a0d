/** The workloads of the benchmark, their compared figures, and the goals. */

import { atLeast, atMost, type Goal, type Series } from "./comparison.ts";
import type { Sample } from "./measure.ts";
import type { Shape } from "./target.ts";
import type { Usage } from "./usage.ts";
import {
  type Data,
  RUNTIMES,
  type Setup,
  VALUE_BYTES,
  WATCHES,
  type Workload,
  workloadName,
} from "./workload.ts";

export type Measure = "perSecond" | "events" | "p50Ms" | "p99Ms" | "cpuMicros" | "clientMicros";

/** How the clients ask: by each system's own API, by etcd's on both, or by each system's library. */
export type Api = "own" | "grpc" | "libraries";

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

export const SHAPES: Readonly<Record<Setup, Shape>> = {
  "secure": { secure: true },
  "2 ms apart": { roundTripMs: 2 },
  "30 ms apart": { roundTripMs: 30 },
  "one node": { alone: true },
};

/** More would take minutes to write when each write waits for a distant node. */
const DISTANT_KEYS_MAX = 10_000;

/** `keys` is the number of keys with values of the default length. */
export function allRows(keys: number, api: Api): Row[] {
  const usual: Workload = {
    data: { keys, valueBytes: VALUE_BYTES },
    readShare: 0,
    clients: 64,
    hot: false,
    perSecond: null,
  };
  const row = (changes: Partial<Workload>, ...compared: Row["compared"]): Row => ({
    workload: { ...usual, ...changes },
    compared: [...compared, { measure: "cpuMicros", goals: [] }],
  });
  if (api === "libraries") {
    const cost: Compared = { measure: "clientMicros", goals: [] };
    const calls = (on: Partial<Workload>) =>
      [0, 1].flatMap((readShare) => [
        row({ ...on, readShare, clients: 1 }, rate(atLeast(1.1)), cost),
        row({ ...on, readShare }, rate(atLeast(3)), cost),
      ]);
    return [
      ...RUNTIMES.flatMap((library) => calls({ library })),
      row({ library: "Node", updates: true, hot: true }, rate(), cost),
      ...RUNTIMES.flatMap((library) => calls({ library, setup: "secure" })),
    ];
  }
  if (api === "grpc") {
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
  const parallel = (on: Partial<Workload>, times: number) =>
    [0, 1].flatMap((readShare) =>
      [64, 256].map((clients) => row({ ...on, readShare, clients }, rate(atLeast(times))))
    );
  const main = (on: Partial<Workload>) => [
    row({ ...on, clients: 1 }, rate(atLeast(1.1))),
    row({ ...on, clients: 1, readShare: 1 }, rate()),
    ...parallel(on, 2),
  ];
  const paced = { perSecond: 1_000, clients: PACED_CLIENTS };
  const data = { ...usual.data, keys: Math.min(keys, DISTANT_KEYS_MAX) };
  return [
    ...main({}),
    row({ readShare: 0.9 }, rate()),
    row({ data: OF_16_KIB }, rate()),
    row({ data: OF_16_KIB, readShare: 1 }, rate()),
    row(paced, ...LATENCIES),
    ...main({ setup: "secure" }),
    row({ ...paced, setup: "secure" }, ...LATENCIES),
    ...(["2 ms apart", "30 ms apart"] as const).flatMap((setup) => [
      row({ setup, data, clients: 1 }, rate(atLeast(1.1)), { measure: "p50Ms", goals: [] }),
      row({ setup, data }, rate()),
      row({ setup, data, readShare: 1 }, rate()),
    ]),
    ...parallel({ setup: "one node" }, 1.1),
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
    goal: null,
    values: Object.fromEntries(Object.entries(used).map(([name, nodes]) => [name, mib(nodes)])),
  };
}

const UNIT: Readonly<Record<Measure, string>> = {
  perSecond: "per s",
  events: "events per s",
  p50Ms: "p50 ms",
  p99Ms: "p99 ms",
  cpuMicros: "CPU µs each",
  clientMicros: "client's CPU µs each",
};

const VALUE: Readonly<Record<Measure, (sample: Sample) => number>> = {
  perSecond: ({ perSecond }) => perSecond,
  events: ({ perSecond }) => perSecond * WATCHES,
  p50Ms: ({ p50Ms }) => p50Ms,
  p99Ms: ({ p99Ms }) => p99Ms,
  cpuMicros: ({ cpuSecondsPer1000 }) => cpuSecondsPer1000 * 1000,
  clientMicros: ({ generatorCpuSecondsPer1000 }) => generatorCpuSecondsPer1000 * 1000,
};

function rate(...goals: Goal[]): Compared {
  return { measure: "perSecond", goals };
}
