/** Runs a function of the program while a lock is held. */

import { unlessAborted } from "../../base/mod.ts";
import { awaitProgram, errorOf, isAbortBy } from "../callbacks.ts";
import { Deadline } from "../deadline.ts";
import { KevaError } from "../error.ts";
import type { HeldLock, Lock } from "../types.ts";

/** `outer` only tells the work to stop. Releasing the lock under running work would let two run. */
export async function runLocked<T>(
  lock: Lock,
  work: (held: HeldLock) => T | PromiseLike<T>,
  outer: AbortSignal | undefined,
): Promise<T> {
  const stopping = new AbortController();
  const stop = () => stopping.abort(lock.signal.reason ?? outer?.reason);
  const signals = outer ? [lock.signal, outer] : [lock.signal];
  for (const signal of signals) signal.addEventListener("abort", stop);
  if (signals.some(({ aborted }) => aborted)) stop();
  const run = async () => await work({ signal: stopping.signal, token: lock.fencingToken, lock });
  const running = run();
  try {
    await unlessAborted(running, lock.signal).catch(() => {});
    if (lock.isHeld() || lock.signal.reason.code !== "leaseLost") return await running;
    // The work gets the rest of the lease to stop, but may never do so.
    const rest = new Deadline(lock.remainingMs, undefined);
    const failure = await awaitProgram(running, rest.signal).then(
      () => undefined,
      (error) => rest.timedOut || isAbortBy(stopping.signal, error) ? undefined : errorOf(error),
    ).finally(() => rest.clear());
    const message = `the lock was lost during the work: ${lock.signal.reason.message}` +
      (failure ? `; the work failed too: ${failure.message}` : "");
    const next = "Another caller may have held it meanwhile, so check the result of the work.";
    const cause = failure ?? lock.signal.reason;
    throw new KevaError({ code: "leaseLost", effect: "unknown", message, next, cause });
  } finally {
    outer?.removeEventListener("abort", stop);
    // The lease expires if this fails, which must not hide the result of the work.
    await lock.release().catch(() => {});
  }
}
