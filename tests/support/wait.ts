/** Waits for a state, not for a time, so that tests pass on a slow machine. */

/** The pauses grow with the wait, because each look may cost three nodes a request. */
const POLL_MS = { min: 35, max: 100, shareOfWait: 0.1 };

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
    const found = await look();
    if (found !== undefined && found !== false) return found;
    const waitedMs = performance.now() - startedAt;
    if (waitedMs > timeoutMs) throw new Error(`${what}: not within ${timeoutMs} ms`);
    await pause(Math.min(Math.max(waitedMs * POLL_MS.shareOfWait, POLL_MS.min), POLL_MS.max));
  }
}

/** For durations that are part of a test. To wait for a state, use {@link until}. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
