/**
 * The repeating timers of this process. They share one timer of the runtime, because waking up costs
 * an idle process more than most of them do.
 */

import type { Clock, Timer } from "../../base/mod.ts";

/** The longest delay that `setTimeout` supports. With a longer one it would fire at once. */
const DELAY_MS_MAX = 2 ** 31 - 1;

type Interval = {
  readonly intervalMs: number;
  /** How long after `dueAt` it may run. */
  readonly slackMs: number;
  readonly run: () => void;
  dueAt: number;
};

export class Intervals {
  readonly #clock: Pick<Clock, "now" | "after">;
  readonly #all = new Set<Interval>();
  #timer: Timer | undefined;
  #wakeAt = Infinity;

  constructor(clock: Pick<Clock, "now" | "after">) {
    this.#clock = clock;
  }

  /** Runs at a fixed rate without drift. Runs that were missed during a pause are skipped. */
  readonly every: Clock["every"] = (intervalMs, run, { mayWait = false } = {}) => {
    const slackMs = mayWait ? intervalMs / 2 : 0;
    const interval = { intervalMs, slackMs, run, dueAt: this.#clock.now() + intervalMs };
    this.#all.add(interval);
    this.#setTimer(Math.min(this.#wakeAt, interval.dueAt + slackMs));
    return { cancel: () => this.#cancel(interval) };
  };

  /** Each watch has an interval, so looking for the next one here would make a mass close slow. */
  #cancel(interval: Interval): void {
    if (this.#all.delete(interval) && this.#all.size === 0) this.#setTimer(Infinity);
  }

  #setTimer(wakeAt: number): void {
    if (wakeAt === this.#wakeAt) return;
    this.#timer?.cancel();
    [this.#timer, this.#wakeAt] = [undefined, wakeAt];
    if (wakeAt === Infinity) return;
    this.#timer = this.#clock.after(wakeAt - this.#clock.now(), () => this.#runDue());
  }

  #runDue(): void {
    // The runtime counts in whole milliseconds, so its timer may fire a little early.
    const now = Math.max(this.#clock.now(), this.#wakeAt);
    const due: Interval[] = [];
    let wakeAt = Infinity;
    for (const one of this.#all) {
      if (one.dueAt <= now) {
        one.dueAt = (one.dueAt + one.intervalMs > now ? one.dueAt : now) + one.intervalMs;
        due.push(one);
      }
      wakeAt = Math.min(wakeAt, one.dueAt + one.slackMs);
    }
    [this.#timer, this.#wakeAt] = [undefined, Infinity];
    this.#setTimer(wakeAt);
    // One may cancel another.
    for (const one of due) if (this.#all.has(one)) one.run();
  }
}

export function after(delayMs: number, run: () => void): Timer {
  const id = setTimeout(run, Math.min(Math.max(0, delayMs), DELAY_MS_MAX));
  return { cancel: () => clearTimeout(id) };
}

export const { every } = new Intervals({ now: () => performance.now(), after });
