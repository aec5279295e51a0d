/** The Clock port on the real clocks. */

import { uptime } from "node:os";
import { setImmediate } from "node:timers";
import type { Clock } from "../../base/mod.ts";
import { hasDenoPermission } from "./calls.ts";
import { after, every } from "./intervals.ts";
import { createFairYield } from "./workarounds/event_loop.ts";

export function systemClock(): Clock {
  return {
    now: () => performance.now(),
    wallTime: () => Date.now(),
    ...hasDenoPermission({ name: "sys", kind: "osUptime" }) && {
      sleptMs: createSuspendTimeMeter(() => uptime() * 1000, () => performance.now()),
    },
    after,
    every,
    soon: (run) => void setImmediate(run),
    yield: createFairYield(),
  };
}

/** The resolution of the machine's uptime, which keeps counting while the machine sleeps. */
const UPTIME_STEP_MS = 1_000;

/**
 * Returns a function that tells how long the machine has slept, or up to two seconds less. It reads
 * the uptime at most once a second, because every write calls it.
 */
export function createSuspendTimeMeter(uptimeMs: () => number, now: () => number): () => number {
  const startMs = uptimeMs() - now();
  let sleptMs = 0;
  let readAt = now();
  return () => {
    if (now() - readAt < UPTIME_STEP_MS) return sleptMs;
    readAt = now();
    const moreMs = uptimeMs() - readAt - startMs - sleptMs;
    if (moreMs > 2 * UPTIME_STEP_MS) sleptMs += moreMs - UPTIME_STEP_MS;
    return sleptMs;
  };
}
