/** The part that keeps cluster time, and lets items and leases expire by it. */

import type { ClusterView } from "../core/cluster_view.ts";
import { HangDetector } from "../core/hangs.ts";
import { RESTING_TICKS_MAX } from "../core/ticker.ts";
import { ClusterTime } from "./cluster_time.ts";
import { Expirer } from "./expirer.ts";
import type { LeaseGraceContext } from "./lease_grace.ts";
import { TimeCorrection } from "./time_correction.ts";

export class TimePart {
  readonly time: ClusterTime;
  readonly timeCorrection: TimeCorrection;
  readonly expirer: Expirer;
  readonly hangs: HangDetector;
  readonly #restMs: number;

  constructor(context: Omit<LeaseGraceContext, "time"> & { readonly cluster: ClusterView }) {
    const time = this.time = new ClusterTime(context);
    const timeCorrection = this.timeCorrection = new TimeCorrection({ ...context, time });
    this.expirer = new Expirer({ ...context, time, timeCorrection });
    this.#restMs = RESTING_TICKS_MAX * context.tickMs;
    this.hangs = new HangDetector(context.clock, this.#restMs);
  }

  get isIdle(): boolean {
    return !this.expirer.isDueWithin(this.#restMs);
  }

  /** The time is checked and corrected first, because expiry depends on it. */
  tick(): void {
    for (const one of [this.time, this.timeCorrection, this.expirer]) one.tick();
  }
}
