/** The rates and latencies of the last minutes, from the counters in successive statuses. */

import type { ClusterStatus } from "../../../client/mod.ts";
import { type Rates, ratesBetween } from "../../../model/diagnosis/mod.ts";

export const SAMPLE_RETENTION_MS = 5 * 60_000;
/** Statuses further apart leave a gap in the plots, as an average would hide the missing data. */
const INTERVAL_MS_MAX = 10_000;

export type RequestRateSample = {
  readonly atMs: number;
  readonly reads?: Rates | undefined;
  readonly writes?: Rates | undefined;
};

export class RequestRateHistory {
  all: readonly RequestRateSample[] = [];
  #last: ClusterStatus | undefined;

  add(status: ClusterStatus, atMs: number): void {
    // The second condition drops samples from the future, in case the clock was set back.
    const kept = this.all.filter((old) =>
      old.atMs >= atMs - SAMPLE_RETENTION_MS && old.atMs < atMs
    );
    const isGap = atMs - (kept.at(-1)?.atMs ?? -Infinity) > INTERVAL_MS_MAX;
    const earlier = isGap ? [] : this.#last?.members ?? [];
    const pairs = status.members.map(({ id, status }) =>
      [earlier.find((member) => member.id === id)?.status, status] as const
    );
    const [reads, writes] = [ratesBetween(pairs, "reads"), ratesBetween(pairs, "writes")];
    this.all = [...kept, { atMs, reads, writes }];
    this.#last = status;
  }
}
