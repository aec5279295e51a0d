/** Compares targets, and checks whether Keva reaches its goals. */

import { columns, type Figure, figureOf, number } from "./figures.ts";

/** A required bound for Keva's own figure, its `ratio` to etcd, or its ratio to the `floor`. */
export type Goal = {
  readonly of: "keva" | "ratio" | "floor";
  readonly relation: "≥" | "≤";
  readonly bound: number;
};

export function atLeast(timesEtcd: number): Goal {
  return { of: "ratio", relation: "≥", bound: timesEtcd };
}

export function atMost(timesEtcd: number): Goal {
  return { of: "ratio", relation: "≤", bound: timesEtcd };
}

/** The measured values of one row. */
export type Series = {
  readonly name: string;
  readonly goal: Goal | readonly Goal[] | null;
  /** The values of all rounds by target. Values with the same index were measured directly after another. */
  readonly values: Readonly<Record<string, readonly number[]>>;
};

type Verdict = Goal & {
  /** Null if the run lacks a target that the goal needs. */
  readonly reached: boolean | null;
};

export type Comparison = Omit<Series, "goal"> & {
  readonly figures: Readonly<Record<string, Figure>>;
  /**
   * Keva's ratio to each other target. It is taken in each round, so that a temporarily slower
   * machine does not distort it.
   */
  readonly ratios: Readonly<Record<string, Figure>>;
  readonly goals: readonly Verdict[];
};

/** The target that a goal refers to. None applies to another binary of Keva. */
const TARGET_OF = { keva: "keva", ratio: "etcd", floor: "floor" } as const;

export function compare({ name, goal, values }: Series): Comparison {
  const figures = Object.fromEntries(
    Object.entries(values).map(([target, rounds]) => [target, figureOf(rounds)]),
  );
  const ratios = ratiosOf(values);
  const goals = [goal ?? []].flat().map((one) => {
    const judged = (one.of === "keva" ? figures : ratios)[TARGET_OF[one.of]];
    return { ...one, reached: judged === undefined ? null : isReached(one, judged.median) };
  });
  return { name, values, figures, ratios, goals };
}

function ratiosOf({ keva, ...others }: Series["values"]): Record<string, Figure> {
  const ratios: Record<string, Figure> = {};
  for (const [target, rounds] of Object.entries(others)) {
    if (keva === undefined || rounds.every((value) => value === 0)) continue;
    ratios[target] = figureOf(keva.map((value, round) => value / (rounds[round] as number)));
  }
  return ratios;
}

function isReached({ relation, bound }: Goal, value: number): boolean {
  return relation === "≥" ? value >= bound : value <= bound;
}

/** A line for each row: the median of each target, Keva's ratios, and the goals. */
export function comparisonTable(
  comparisons: readonly Comparison[],
  targets: readonly string[],
): string {
  const others = targets.includes("keva") ? targets.filter((target) => target !== "keva") : [];
  return columns([
    ["", ...targets, ...others.map((target) => `keva/${target}`), "goals"],
    ...comparisons.map(({ name, figures, ratios, goals }) => {
      // Without a ratio, only the spread of the figures shows how noisy the row is.
      const figureText = Object.keys(ratios).length === 0 ? medianAndSpread : median;
      return [
        name,
        ...targets.map((target) => figureText(figures[target])),
        ...others.map((target) => medianAndSpread(ratios[target])),
        goals.map(verdictText).join(", "),
      ];
    }),
  ]);
}

function median(figure: Figure | undefined): string {
  return figure === undefined ? "–" : number(figure.median);
}

export function medianAndSpread(figure: Figure | undefined): string {
  if (figure === undefined) return "–";
  return `${median(figure)} (${number(figure.min)} – ${number(figure.max)})`;
}

export function verdictText({ of, relation, bound, reached }: Verdict): string {
  const goal = `${relation} ${bound}${of === "keva" ? "" : ` × ${TARGET_OF[of]}`}`;
  return reached === null ? goal : `${goal} ${reached ? "ok" : "SHORT"}`;
}
