/** Compares targets, and checks whether Keva reaches its goals. */

import { columns, type Figure, figureOf, number } from "./figures.ts";

/** A required bound for Keva's figure, or for its ratio to the other target. */
export type Goal = {
  readonly of: "ratio" | "keva";
  readonly relation: "≥" | "≤";
  readonly bound: number;
};

/** The measured values of one row. */
export type Series = {
  readonly name: string;
  readonly goal: Goal | null;
  /** The values of all rounds by target. Values with the same index were measured directly after another. */
  readonly values: Readonly<Record<string, readonly number[]>>;
};

export type Comparison = Series & {
  readonly figures: Readonly<Record<string, Figure>>;
  /** The ratio of each round, so that a temporarily slower machine does not distort it. */
  readonly ratio: Figure | null;
  /** Null if there is no goal or no other target. */
  readonly reached: boolean | null;
};

export function compare(series: Series): Comparison {
  const { values, goal } = series;
  const { keva, etcd, floor, other = etcd ?? floor } = values;
  const figures = Object.fromEntries(
    Object.entries(values).map(([target, rounds]) => [target, figureOf(rounds)]),
  );
  const ratio = keva === undefined || other === undefined || other.every((value) => value === 0)
    ? null
    : figureOf(keva.map((value, round) => value / (other[round] as number)));
  // Goals for ratios apply to etcd, not to another binary of Keva.
  const bar = goal?.of === "ratio" && etcd === undefined ? null : goal;
  const judged = bar === null ? undefined : bar.of === "ratio" ? ratio : figures["keva"];
  const reached = bar === null || !judged ? null : isReached(bar, judged.median);
  return { ...series, figures, ratio, reached };
}

function isReached({ relation, bound }: Goal, value: number): boolean {
  return relation === "≥" ? value >= bound : value <= bound;
}

/** A line for each row. The spread is that of the ratio, or of Keva's figure if there is no ratio. */
export function comparisonTable(
  comparisons: readonly Comparison[],
  targets: readonly string[],
): string {
  return columns([
    ["", ...targets, "ratio", "min – max", "target", ""],
    ...comparisons.map(({ name, figures, ratio, goal, reached }) => [
      name,
      ...targets.map((target) => figures[target] ? number(figures[target].median) : "–"),
      ratio === null ? "–" : number(ratio.median),
      spread(ratio ?? figures["keva"]),
      goal === null ? "" : goalText(goal),
      reached === null ? "" : reached ? "ok" : "SHORT",
    ]),
  ]);
}

function spread(figure: Figure | undefined): string {
  return figure === undefined ? "–" : `${number(figure.min)} – ${number(figure.max)}`;
}

function goalText({ of, relation, bound }: Goal): string {
  return of === "ratio" ? `${relation} ${bound} ×` : `${relation} ${bound}`;
}
