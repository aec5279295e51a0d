/** Repeating timers share their wake-ups. */

import assert from "node:assert/strict";
import { Intervals } from "../../../src/server/platform/intervals.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function observed() {
  const [clock, wakeUps] = [new VirtualClock(), [] as number[]];
  const startMs = clock.now();
  const now = () => clock.now() - startMs;
  const after = (ms: number, run: () => void) =>
    clock.after(ms, () => (wakeUps.push(now()), run()));
  return { clock, wakeUps, now, every: new Intervals({ now, after }).every };
}

Deno.test("a timer that may wait runs with the next other one, at its own rate", async () => {
  const { clock, wakeUps, now, every } = observed();
  const runs: number[] = [];
  every(100, () => {});
  every(250, () => runs.push(now()), { mayWait: true });
  await clock.advance(1_000);
  assert.deepEqual(wakeUps, [100, 200, 300, 400, 500, 600, 700, 800, 900, 1_000]);
  assert.deepEqual(runs, [300, 500, 800, 1_000]);
});

Deno.test("alone, such a timer is late by half an interval", async () => {
  const { clock, wakeUps, every } = observed();
  every(200, () => {}, { mayWait: true });
  await clock.advance(600);
  assert.deepEqual(wakeUps, [300, 500]);
});

Deno.test("cancelling many timers does not look for the next one each time", () => {
  const counts = { set: 0, cancelled: 0 };
  const after = () => (counts.set++, { cancel: () => void counts.cancelled++ });
  const { every } = new Intervals({ now: () => 0, after });
  const timers = Array.from({ length: 1_000 }, (_, at) => every(100 + at, () => {}));
  for (const timer of timers) timer.cancel();
  assert.deepEqual(counts, { set: 1, cancelled: 1 });
});
