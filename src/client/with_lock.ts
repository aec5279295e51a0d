/** Runs a function of the program while a lock is held. */

import { unlessAborted } from "../base/mod.ts";
import { pause } from "./deadline.ts";
import { KevaError } from "./error.ts";
import type { HeldLock, Lock } from "./types.ts";

/** `outer` only tells the work to stop. Releasing the lock under running work would let two run. */
export async function runLocked<T>(
  lock: Lock,
  work: (held: HeldLock) => T | PromiseLike<T>,
  outer: AbortSignal | undefined,
): Promise<T> {
  const [stopping, returned] = [new AbortController(), new AbortController()];
  const stop = () => stopping.abort(lock.signal.reason ?? outer?.reason);
  const signals = outer ? [lock.signal, outer] : [lock.signal];
  for (const signal of signals) signal.addEventListener("abort", stop);
  if (signals.some(({ aborted }) => aborted)) stop();
  const run = async () => await work({ signal: stopping.signal, token: lock.fencingToken, lock });
  const running = run().finally(() => returned.abort());
  try {
    await unlessAborted(running, lock.signal).catch(() => {});
    if (lock.isHeld() || lock.signal.reason.code !== "leaseLost") return await running;
    // The work gets the rest of the lease to stop, but may never do so.
    await pause(lock.remainingMs, returned.signal);
    const cause: KevaError = lock.signal.reason;
    const message = `the lock was lost during the work: ${cause.message}`;
    const next = "Another caller may have held it meanwhile, so check the result of the work.";
    throw new KevaError({ code: "leaseLost", effect: "unknown", message, next, cause });
  } finally {
    outer?.removeEventListener("abort", stop);
    // The lease expires if this fails, which must not hide the result of the work.
    await lock.release().catch(() => {});
  }
}
