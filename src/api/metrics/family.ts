/** A metric family of Prometheus: a name, a description, and the current values. */

import { type HistogramSnapshot, totalCount } from "../../base/mod.ts";

export type Labels = Readonly<Record<string, string>>;

export type Sample = {
  readonly labels: Labels;
  readonly value: number;
  /** The suffix that a histogram sample adds to the name of the family, such as `_bucket`. */
  readonly suffix?: string;
};

export type Family = {
  readonly name: string;
  readonly help: string;
  readonly type: "counter" | "gauge" | "histogram";
  readonly samples: readonly Sample[];
};

/** One value, several with labels, or none if the value is unknown. */
export type Values = number | undefined | readonly Sample[];

export type LabelledDistribution = {
  readonly labels: Labels;
  readonly distribution: HistogramSnapshot;
};

const NO_LABELS: Labels = {};

/** A value that only increases. Its name must end in `_total`. */
export function counter(name: string, help: string, values: Values): Family {
  return { name, help, type: "counter", samples: samplesOf(values) };
}

export function gauge(name: string, help: string, values: Values): Family {
  return { name, help, type: "gauge", samples: samplesOf(values) };
}

export function histogram(
  name: string,
  help: string,
  values: HistogramSnapshot | readonly LabelledDistribution[],
): Family {
  const all = "counts" in values ? [{ labels: NO_LABELS, distribution: values }] : values;
  return { name, help, type: "histogram", samples: all.flatMap(bucketSamples) };
}

/** Converts a distribution from milliseconds to seconds, the unit that Prometheus uses. */
export function seconds({ bounds, counts, sum }: HistogramSnapshot): HistogramSnapshot {
  return { bounds: bounds.map((ms) => ms / 1000), counts, sum: sum / 1000 };
}

function samplesOf(values: Values): readonly Sample[] {
  if (values === undefined) return [];
  return typeof values === "number" ? [{ labels: NO_LABELS, value: values }] : values;
}

/** The samples of one histogram. Buckets are cumulative, as Prometheus expects. */
function bucketSamples({ labels, distribution }: LabelledDistribution): Sample[] {
  const { bounds, counts, sum } = distribution;
  const ends = [...bounds.map(String), "+Inf"];
  let value = 0;
  const buckets = ends.map((le, bucket) => {
    value += counts[bucket] as number;
    return { suffix: "_bucket", labels: { ...labels, le }, value };
  });
  return [
    ...buckets,
    { suffix: "_sum", labels, value: sum },
    { suffix: "_count", labels, value: totalCount(distribution) },
  ];
}
