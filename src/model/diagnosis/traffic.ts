/** Rates and latencies of clients' requests, from the counters in two statuses of each node. */

import { LATENCY_BOUNDS_MS, quantile, totalCount } from "../../base/mod.ts";
import type { NodeStatus, RequestCounts } from "../wire/mod.ts";

type Sample = Partial<Pick<NodeStatus, "uptimeMs" | "reads" | "writes">>;

export type Rates = {
  /** Includes the requests that failed. */
  readonly perSecond: number;
  readonly errorsPerSecond: number;
  /** The latencies are undefined if there were no requests. */
  readonly p50Ms: number | undefined;
  readonly p99Ms: number | undefined;
};

/**
 * Computes the combined rates of reads or writes from two status samples per node. A node is left
 * out if it lacks the counters, or has restarted in between. Undefined if none remains.
 */
export function ratesBetween(
  samples: readonly (readonly [earlier: Sample | undefined, later: Sample | undefined])[],
  kind: "reads" | "writes",
): Rates | undefined {
  const changes = samples.flatMap(([earlier, later]) => {
    const seconds = ((later?.uptimeMs ?? NaN) - (earlier?.uptimeMs ?? NaN)) / 1000;
    const change = seconds > 0 ? difference(earlier?.[kind], later?.[kind]) : undefined;
    return change === undefined ? [] : [{ ...change, seconds }];
  });
  if (changes.length === 0) return undefined;
  const sum = (of: (change: typeof changes[number]) => number) =>
    changes.reduce((total, change) => total + of(change), 0);
  const counts = bucketsOf((at) => sum(({ counts }) => counts[at] as number));
  const all = { bounds: LATENCY_BOUNDS_MS, counts };
  return {
    perSecond: sum((change) => totalCount(change) / change.seconds),
    errorsPerSecond: sum(({ errors, seconds }) => errors / seconds),
    p50Ms: quantile(all, 0.5),
    p99Ms: quantile(all, 0.99),
  };
}

function difference(
  earlier: RequestCounts | undefined,
  later: RequestCounts | undefined,
): { readonly counts: Float64Array; readonly errors: number } | undefined {
  if (earlier === undefined || later === undefined) return undefined;
  const counts = bucketsOf((at) => (later.durations[at] ?? 0) - (earlier.durations[at] ?? 0));
  const errors = later.errors - earlier.errors;
  return errors < 0 || counts.some((count) => count < 0) ? undefined : { counts, errors };
}

function bucketsOf(count: (at: number) => number): Float64Array {
  return Float64Array.from({ length: LATENCY_BOUNDS_MS.length + 1 }, (_, at) => count(at));
}
