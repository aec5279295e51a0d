/** Pauses long background work, so that it takes at most a quarter of the node's time. */

import type { Clock } from "../../base/mod.ts";
import type { NodeContext } from "./context.ts";

const PAUSE_SHARE = 3;
/** Pauses grow with the duration of a step. This cap lets work finish on a very slow disk too. */
const PAUSE_MS_MAX = 100;
/** Pauses overrun on a busy node. The work may then run this much longer before its next pause. */
const CREDIT_MS_MAX = 3;

export class Pacer {
  readonly #clock: Clock;
  #startedAt: number;
  /** How long the work may go on without a pause, because the last one took longer than asked. */
  #creditMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#startedAt = clock.now();
  }

  /** Call after each step of work. Sleeps three times as long as the step took, up to a cap. */
  async pause(): Promise<void> {
    const pausedAt = this.#clock.now();
    const workedMs = pausedAt - this.#startedAt - this.#creditMs;
    // Steps that take no measurable time would never use up the credit.
    if (workedMs < 0 && pausedAt > this.#startedAt) return;
    await rest(this.#clock, Math.max(0, workedMs));
    this.#startedAt = this.#clock.now();
    const unusedMs = (this.#startedAt - pausedAt) / PAUSE_SHARE - Math.max(0, workedMs);
    this.#creditMs = Math.max(0, Math.min(unusedMs, CREDIT_MS_MAX));
  }
}

/** A node counts as busy for this long after a request. */
const BUSY_MS = 100;
/** Without requests, background work yields to the event loop at this interval. */
const TURN_MS = 2;

/**
 * Returns a function for background work to await between steps. While clients read or write, it
 * sleeps like {@link Pacer}, because a request takes several turns of the event loop and would wait
 * for the work in each. Otherwise it only yields now and then. `signal` ends a sleep, so that work
 * for which a stop does not wait leaves no timer behind.
 */
export function pauseWhenBusy(
  { clock, activity }: Pick<NodeContext, "clock" | "activity">,
  { hasTinySteps = false, signal }: { hasTinySteps?: boolean; signal?: AbortSignal } = {},
): () => Promise<void> {
  let seen = activity();
  let busyUntil = -Infinity;
  let resumedAt = clock.now();
  return async () => {
    const now = clock.now();
    // A sleep takes a millisecond or more, which would make such steps many times slower.
    if (hasTinySteps && now - resumedAt < TURN_MS) return;
    if (activity() !== seen) [seen, busyUntil] = [activity(), now + BUSY_MS];
    if (now < busyUntil) await rest(clock, now - resumedAt, signal);
    else if (now - resumedAt >= TURN_MS) await clock.yield();
    else return;
    resumedAt = clock.now();
  };
}

function rest(clock: Clock, workedMs: number, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const end = () => {
      timer.cancel();
      signal?.removeEventListener("abort", end);
      resolve();
    };
    const timer = clock.after(Math.min(PAUSE_SHARE * workedMs, PAUSE_MS_MAX), end);
    signal?.addEventListener("abort", end);
  });
}
