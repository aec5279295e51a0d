/**
 * Runs jobs in order, as many at a time as keep the processors busy.
 *
 * Some tests mostly compute and others mostly wait, so no fixed number fits: it would leave processors
 * idle, or slow down the tests that have time limits.
 */

import { cpus } from "node:os";

export interface PoolOptions {
  /** So many jobs always run. */
  readonly least: number;
  /** Up to this number, one more starts whenever `isIdle` returns true. */
  readonly most: number;
  /** Called once in every `intervalMs`. */
  readonly isIdle: () => boolean;
  readonly intervalMs: number;
}

/** The share of one processor that is worth another job. */
const IDLE_MIN = 0.3;
const INTERVAL_MS = 500;
/** A job with its nodes takes up to a gigabyte of memory. */
const JOBS_MAX = 16;

export function poolForThisMachine(): PoolOptions {
  const most = Math.min(4 * navigator.hardwareConcurrency, JOBS_MAX);
  let before = { idleMs: idleMs(), at: performance.now() };
  const isIdle = (): boolean => {
    const now = { idleMs: idleMs(), at: performance.now() };
    const share = (now.idleMs - before.idleMs) / (now.at - before.at);
    before = now;
    return share >= IDLE_MIN;
  };
  const least = Math.min(navigator.hardwareConcurrency + 1, most);
  return { least, most, isIdle, intervalMs: INTERVAL_MS };
}

function idleMs(): number {
  return cpus().reduce((sum, { times }) => sum + times.idle, 0);
}

export function runInPool(
  jobs: readonly (() => Promise<void>)[],
  { least, most, isIdle, intervalMs }: PoolOptions,
): Promise<void> {
  const waiting = [...jobs];
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let running = 0;
  const fillTo = (count: number): void => {
    for (; running < count && waiting.length > 0; running++) {
      waiting.shift()?.().then(() => {
        running--;
        fillTo(least);
      }, reject);
    }
    if (running === 0) resolve();
  };
  const timer = setInterval(() => isIdle() && fillTo(Math.min(running + 1, most)), intervalMs);
  fillTo(least);
  return promise.finally(() => clearInterval(timer));
}
