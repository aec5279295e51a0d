/**
 * Times the ticks of a node. One that has had nothing to do for a while rests: it wakes only for
 * every second tick, and runs its background parts only a few times a second. Waking up and looking
 * at all parts would otherwise take most of the processor time of an idle cluster.
 */

import type { Clock, Timer } from "../../base/mod.ts";

/** A node begins to rest after so many ticks without work. */
const IDLE_TICKS = 20;
/** While it rests, the timer fires for so many ticks at once, if that delays no heartbeat. */
export const RESTING_TICKS_MAX = 2;
/** While it rests, the background parts run at least this often, unless a tick takes longer. */
const BACKGROUND_MS = 500;

export type Tick = {
  /** How many ticks of Raft have passed. */
  readonly count: number;
  readonly isBackgroundDue: boolean;
  /** How long after its time the timer has fired. */
  readonly lateMs: number;
};

export type TickerOptions = {
  readonly clock: Clock;
  readonly tickMs: number;
  readonly heartbeatTicks: number;
  readonly isIdle: () => boolean;
  readonly onTick: (tick: Tick) => void;
};

export class Ticker {
  readonly #options: TickerOptions;
  #timer: Timer | undefined;
  /** How many ticks each run of the timer stands for, and when the next one is due. */
  #count = 1;
  #dueAt = 0;
  #idleTicks = 0;
  #backgroundTicks = 0;

  constructor(options: TickerOptions) {
    this.#options = options;
    this.#setTimer(1);
  }

  /** Ends the rest. Call it for every event that may give the background parts work. */
  wake(): void {
    this.#idleTicks = 0;
    if (this.#count === 1 || this.#timer === undefined) return;
    this.#setTimer(1);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #run(): void {
    const { clock, tickMs, heartbeatTicks, isIdle, onTick } = this.#options;
    const [now, intervalMs] = [clock.now(), this.#count * tickMs];
    const lateMs = Math.max(0, now - this.#dueAt);
    this.#dueAt = (lateMs < intervalMs ? this.#dueAt : now) + intervalMs;
    // A leader's last heartbeat may have come between two runs, and counted as older than it is. So
    // the run that ends a rest counts as one tick, and no election timeout is shortened.
    if (!isIdle()) this.wake();
    const count = this.#count;
    const isResting = (this.#idleTicks += count) > IDLE_TICKS;
    const mayDouble = heartbeatTicks % RESTING_TICKS_MAX === 0 &&
      RESTING_TICKS_MAX * tickMs <= BACKGROUND_MS;
    if (isResting && count === 1 && mayDouble) this.#setTimer(RESTING_TICKS_MAX);
    this.#backgroundTicks += count;
    const isBackgroundDue = !isResting ||
      (this.#backgroundTicks + this.#count) * tickMs > BACKGROUND_MS;
    if (isBackgroundDue) this.#backgroundTicks = 0;
    onTick({ count, isBackgroundDue, lateMs });
  }

  #setTimer(count: number): void {
    const { clock, tickMs } = this.#options;
    this.#timer?.cancel();
    [this.#count, this.#dueAt] = [count, clock.now() + count * tickMs];
    this.#timer = clock.every(count * tickMs, () => this.#run());
  }
}
