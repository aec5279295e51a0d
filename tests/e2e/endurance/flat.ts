/**
 * The rule for "flat". Snapshots and garbage collection make saw-teeth, and single samples have
 * peaks, so the rule compares medians: those of the first and of the last third of a series.
 */

import { figureOf } from "../../../bench/figures.ts";

/** A series may grow by the larger of the two. */
export type Tolerance = { readonly share: number; readonly amount: number };

export type Trend = {
  /** The medians of the three thirds. */
  readonly medians: readonly [number, number, number];
  readonly peak: number;
  /** Over the whole series. */
  readonly growth: number;
  readonly allowed: number;
  readonly isFlat: boolean;
};

/** The middles of the first and the last third are two thirds of the series apart. */
const TO_WHOLE = 3 / 2;

/** The samples must be evenly spaced. Too few are not flat. */
export function trendOf(series: readonly number[], { share, amount }: Tolerance): Trend {
  const third = (at: number): number =>
    figureOf(series.slice(at * series.length / 3, (at + 1) * series.length / 3)).median;
  const medians = [third(0), third(1), third(2)] as const;
  const growth = (medians[2] - medians[0]) * TO_WHOLE;
  const allowed = Math.max(share * medians[0], amount);
  return { medians, peak: Math.max(...series), growth, allowed, isFlat: growth <= allowed };
}
