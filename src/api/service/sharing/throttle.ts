/**
 * Decides how many requests a caller may run at once while others are active.
 *
 * A busy caller is held to twice the demand of the most modest one, so equals do not slow each other
 * down. That alone would starve it behind a slow disk or network, where many requests wait at no
 * cost. So it may also use a window, which grows while this node's timers are on time, and shrinks
 * when they are late because the processor is busy.
 */

import { type Clock, limits, type Timer } from "../../../base/mod.ts";

/** How many requests of an account run or wait on average, and when the last one came. */
export type Demand = { average: number; lastAt: number };

/** A caller counts as active for this long after a request. */
const ACTIVE_MS = 150;
/** How often the most modest callers are looked for. */
const REVIEW_MS = 10;
/** The weight of one request in the average of its account. */
const SMOOTHING = 1 / 16;
const TICK_MS = 2;
/** A tick that comes this much too late shows that the processor is busy. */
const LATE_MS = 1.5;
const SHRINKING = 0.5;
const GROWTH = 0.25;

export class Throttle {
  readonly #clock: Clock;
  readonly #onTick: () => void;
  readonly #active = new Set<Demand>();
  /** The two active accounts with the least demand, the smaller one first. */
  #modest: readonly Demand[] = [];
  #reviewAt = -Infinity;
  #window: number = limits.contendedRequestsMin;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(clock: Clock, onTick: () => void) {
    this.#clock = clock;
    this.#onTick = onTick;
  }

  /** Notes a request of an account that now has `count` running or waiting. */
  note(demand: Demand, count: number, now: number): void {
    demand.average += (count - demand.average) * SMOOTHING;
    demand.lastAt = now;
    if (this.#active.has(demand)) return;
    this.#active.add(demand);
    if (this.#modest.length < 2) this.#reviewAt = -Infinity;
  }

  /** Whether an account other than `own` is active. */
  hasRival(own: Demand | undefined, now: number): boolean {
    return this.#mostModest(own, now) !== undefined;
  }

  runningMax(own: Demand, now: number): number {
    const rival = this.#mostModest(own, now);
    return rival === undefined ? Infinity : Math.max(this.#window, 2 * rival.average);
  }

  /** Makes sure that a tick follows. Only if requests were held back may it widen the window. */
  awaitTick(isHeldBack: () => boolean): void {
    if (this.#timer !== undefined || this.#isStopped) return;
    const lateAt = this.#clock.now() + TICK_MS + LATE_MS;
    this.#timer = this.#clock.after(TICK_MS, () => {
      this.#timer = undefined;
      if (this.#clock.now() >= lateAt) {
        this.#window = Math.max(this.#window * SHRINKING, limits.contendedRequestsMin);
      } else if (isHeldBack()) {
        this.#window = Math.min(this.#window + GROWTH, limits.runningRequestsMax);
      }
      this.#onTick();
    });
  }

  cancelTick(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  stop(): void {
    this.#isStopped = true;
    this.cancelTick();
  }

  #mostModest(own: Demand | undefined, now: number): Demand | undefined {
    if (now >= this.#reviewAt) {
      this.#reviewAt = now + REVIEW_MS;
      for (const one of this.#active) if (now >= one.lastAt + ACTIVE_MS) this.#active.delete(one);
      this.#modest = [...this.#active].sort((a, b) => a.average - b.average).slice(0, 2);
    }
    return this.#modest[this.#modest[0] === own ? 1 : 0];
  }
}
