/**
 * Histograms for hot paths. The buckets are fixed arrays, so that an observation costs a short
 * search and two additions, and allocates nothing. Readers take snapshots.
 */

import { assert } from "./assert.ts";

export type HistogramSnapshot = {
  /** The inclusive upper bound of each bucket. One more bucket holds the values above the last. */
  readonly bounds: readonly number[];
  /** The number of values in each bucket, one more than there are bounds. */
  readonly counts: Float64Array;
  /** The sum of all observed values. */
  readonly sum: number;
};

/**
 * Bucket bounds for fsync times, request times and timer delays. A node's status reports bucket
 * counts without their bounds, so the bounds must not change.
 */
export const LATENCY_BOUNDS_MS: readonly number[] = [
  ...[0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 200, 500],
  ...[1_000, 2_000, 5_000, 10_000],
];
const BATCH_BOUNDS = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1_024, 2_048, 4_096];

export class Histogram {
  readonly #bounds: readonly number[];
  readonly #counts: Float64Array;
  #sum = 0;

  /** `bounds` must be in increasing order. */
  constructor(bounds: readonly number[]) {
    this.#bounds = bounds;
    this.#counts = new Float64Array(bounds.length + 1);
  }

  /** Creates a histogram for durations in milliseconds. */
  static ofLatency(): Histogram {
    return new Histogram(LATENCY_BOUNDS_MS);
  }

  /** Creates a histogram for batch sizes. */
  static ofBatches(): Histogram {
    return new Histogram(BATCH_BOUNDS);
  }

  observe(value: number): void {
    const bounds = this.#bounds;
    let bucket = 0;
    while (bucket < bounds.length && value > (bounds[bucket] as number)) bucket++;
    this.#counts[bucket] = (this.#counts[bucket] as number) + 1;
    this.#sum += value;
  }

  snapshot(): HistogramSnapshot {
    return { bounds: this.#bounds, counts: this.#counts.slice(), sum: this.#sum };
  }
}

/** The recent part of a histogram: the values of the current period and of the one before. */
export class RecentHistogram {
  readonly #histogram: Histogram;
  #periodStart: HistogramSnapshot;
  #previousStart: HistogramSnapshot;

  constructor(histogram: Histogram) {
    this.#histogram = histogram;
    this.#periodStart = this.#previousStart = histogram.snapshot();
  }

  startPeriod(): void {
    this.#previousStart = this.#periodStart;
    this.#periodStart = this.#histogram.snapshot();
  }

  /** The quantile `q` of the recent values, or undefined if there are fewer than `countMin`. */
  quantile(q: number, countMin = 1): number | undefined {
    const { bounds, counts } = this.#histogram.snapshot();
    const before = this.#previousStart.counts;
    const since = counts.map((count, bucket) => count - (before[bucket] as number));
    return totalCount({ counts: since }) < countMin
      ? undefined
      : quantile({ bounds, counts: since }, q);
  }
}

type Buckets = Pick<HistogramSnapshot, "bounds" | "counts">;

export function totalCount({ counts }: Pick<Buckets, "counts">): number {
  return counts.reduce((sum, count) => sum + count, 0);
}

/**
 * The quantile `q`, interpolated linearly within its bucket, and at most the last bound. Undefined
 * when there are no values.
 */
export function quantile(buckets: Buckets, q: number): number | undefined {
  assert(q > 0 && q <= 1, "a quantile is a share");
  const { bounds, counts } = buckets;
  const total = totalCount(buckets);
  if (total === 0) return undefined;
  let rest = q * total;
  for (const [bucket, bound] of bounds.entries()) {
    const count = counts[bucket] as number;
    const below = bounds[bucket - 1] ?? 0;
    if (rest <= count) return below + (bound - below) * (rest / count);
    rest -= count;
  }
  return bounds.at(-1);
}
