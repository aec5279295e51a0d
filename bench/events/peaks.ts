/** Follows the memory of nodes. The system records a peak only for memory with cached files. */

import type { Target } from "../target.ts";
import { usageOf } from "../usage.ts";

const POLL_MS = 100;

/** The highest `RssAnon` of each node in MiB, by its name, while `run` lasts. */
export async function withPeaks<T>(
  target: Target,
  run: () => Promise<T>,
): Promise<[result: T, peakMib: Map<string, number>]> {
  const peaks = new Map<string, number>();
  const look = (): void => {
    for (const { name, pid } of target.nodes) {
      peaks.set(name, Math.max(peaks.get(name) ?? 0, anonymousMib(pid)));
    }
  };
  const timer = setInterval(look, POLL_MS);
  try {
    const result = await run();
    look();
    return [result, peaks];
  } finally {
    clearInterval(timer);
  }
}

/** 0 for a process that was killed. */
function anonymousMib(pid: number): number {
  try {
    return usageOf(pid).anonymousBytes / 1024 ** 2 || 0;
  } catch {
    return 0;
  }
}
