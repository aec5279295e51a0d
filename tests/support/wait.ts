/** Waits for a state, not for a time, so that tests pass on a slow machine. */

/**
 * Polling can be expensive: it may start a process, or send a request to every node. So the pauses
 * grow with the time waited, and with the duration of the last poll.
 */
const POLL_MS = { min: 35, max: 250, shareOfWait: 0.05, timesLook: 3 };

/**
 * How long tests wait for a state. It is generous, because everything may take fifty times as long
 * on a busy machine. Only a test that fails waits so long.
 */
export const PATIENCE_MS = 180_000;

/** Polls until `look` returns something. After the deadline it throws an error that names `what`. */
export async function until<T>(
  what: string,
  look: () => T | undefined | false | Promise<T | undefined | false>,
  timeoutMs = PATIENCE_MS,
): Promise<T> {
  const startedAt = performance.now();
  while (true) {
    const lookedAt = performance.now();
    const found = await look();
    if (found !== undefined && found !== false) return found;
    const [waitedMs, lookMs] = [performance.now() - startedAt, performance.now() - lookedAt];
    if (waitedMs > timeoutMs) throw new Error(`${what}: not within ${timeoutMs} ms`);
    const { min, max, shareOfWait, timesLook } = POLL_MS;
    await pause(Math.min(Math.max(min, waitedMs * shareOfWait, lookMs * timesLook), max));
  }
}

/** For durations that are part of a test. To wait for a state, use {@link until}. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
