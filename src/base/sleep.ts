import type { Clock } from "./ports.ts";

export function sleep(clock: Pick<Clock, "after">, delayMs: number): Promise<void> {
  return new Promise((resolve) => void clock.after(delayMs, resolve));
}

/** Polls until `holds` is true, and returns true. Returns false once the deadline has passed. */
export async function pollUntil(
  clock: Pick<Clock, "after" | "now">,
  holds: () => boolean,
  { pollMs, deadlineAt = Infinity }: { readonly pollMs: number; readonly deadlineAt?: number },
): Promise<boolean> {
  while (!holds()) {
    if (clock.now() >= deadlineAt) return false;
    await sleep(clock, pollMs);
  }
  return true;
}

/** The result of `work`, or undefined once the deadline has passed. */
export function untilDeadline<T>(
  clock: Pick<Clock, "after" | "now">,
  work: Promise<T>,
  deadlineAt: number,
): Promise<T | undefined> {
  if (deadlineAt === Infinity) return work;
  return new Promise((resolve, reject) => {
    const timer = clock.after(Math.max(0, deadlineAt - clock.now()), () => resolve(undefined));
    work.then(resolve, reject).finally(() => timer.cancel());
  });
}

/**
 * Resolves at the end of this loop turn. Unlike `Clock.yield`, it never leaves a timer behind,
 * which a test runner would report if the node was closed in the meantime.
 */
export function endOfTurn(clock: Pick<Clock, "soon">): Promise<void> {
  return new Promise((resolve) => clock.soon(resolve));
}

/** Like `work`, but rejects with the reason of `signal` as soon as that is aborted. */
export function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason);
    if (signal.aborted) abort();
    signal.addEventListener("abort", abort);
    void work.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}
