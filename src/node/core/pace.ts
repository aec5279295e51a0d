/** Pauses long background work, so that it takes at most a quarter of the node's time. */

import { type Clock, sleep } from "../../base/mod.ts";

const PAUSE_SHARE = 3;
/** Limits the pauses, so that the work also ends on a very slow disk. */
const PAUSE_MS_MAX = 100;

export class Pacer {
  readonly #clock: Clock;
  #startedAt: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#startedAt = clock.now();
  }

  /** Sleeps in proportion to the time of the step that has just ended. */
  async pause(): Promise<void> {
    await rest(this.#clock, this.#clock.now() - this.#startedAt);
    this.#startedAt = this.#clock.now();
  }
}

/** A node counts as busy for this long after a write. */
const BUSY_MS = 100;
/** An idle node works at most this long before it lets waiting requests run. */
const TURN_MS = 2;

/**
 * Pauses like {@link Pacer} while clients write, and hardly at all otherwise. `writes` returns a
 * number that changes with each write.
 */
export function pauseWhenBusy(clock: Clock, writes: () => number): () => Promise<void> {
  let seen = writes();
  let busyUntil = -Infinity;
  let resumedAt = clock.now();
  return async () => {
    const now = clock.now();
    if (writes() !== seen) [seen, busyUntil] = [writes(), now + BUSY_MS];
    if (now < busyUntil) await rest(clock, now - resumedAt);
    else if (now - resumedAt >= TURN_MS) await clock.yield();
    else return;
    resumedAt = clock.now();
  };
}

function rest(clock: Clock, workedMs: number): Promise<void> {
  return sleep(clock, Math.min(PAUSE_SHARE * workedMs, PAUSE_MS_MAX));
}
