/**
 * Long reads of the history are generators, so that the caller decides when to pause or give up, and
 * a read that needs neither the disk nor a pause makes no promise.
 */

import type { MaybePromise } from "../../../base/mod.ts";

/** Yields how many changes it has just examined, or a promise to await before the next step. */
export type Steps<T> = Generator<number | Promise<unknown>, T, void>;

export function* awaited<T>(value: MaybePromise<T>): Steps<T> {
  if (!(value instanceof Promise)) return value;
  let result: T | undefined;
  yield value.then((settled) => result = settled);
  return result as T;
}

/** Runs short work to its end. */
export function finish<T>(steps: Steps<T>): MaybePromise<T> {
  while (true) {
    const { done, value } = steps.next();
    if (done) return value;
    if (value instanceof Promise) return value.then(() => finish(steps));
  }
}

/** Runs work in the background. It is given up, with the result null, if `pause` returns false. */
export async function finishPaced<T>(
  steps: Steps<T>,
  pause: () => Promise<boolean>,
): Promise<T | null> {
  while (true) {
    const { done, value } = steps.next();
    if (done) return value;
    await value;
    if (await pause()) continue;
    steps.return(null as T);
    return null;
  }
}
