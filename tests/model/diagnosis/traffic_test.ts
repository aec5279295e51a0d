/** Rates and percentiles from the counters of two statuses. */

import assert from "node:assert/strict";
import { LATENCY_BOUNDS_MS } from "../../../src/base/mod.ts";
import { ratesBetween } from "../../../src/model/diagnosis/mod.ts";

/** `fast` requests took 1 to 2 ms, and `slow` ones 100 to 200 ms. */
function sample(uptimeMs: number, { fast = 0, slow = 0, errors = 0 }) {
  const all = LATENCY_BOUNDS_MS.map((bound) => bound === 2 ? fast : bound === 200 ? slow : 0);
  const durations = all.slice(0, all.findLastIndex((count) => count > 0) + 1);
  return { uptimeMs, reads: { errors, durations } };
}

const EARLIER = sample(1_000, { fast: 500, errors: 1 });

Deno.test("ratesBetween() adds the rates of nodes, and takes percentiles over all requests", () => {
  const rates = ratesBetween([
    [EARLIER, sample(3_000, { fast: 580, errors: 1 })],
    [EARLIER, sample(5_000, { fast: 500, slow: 20, errors: 9 })],
  ], "reads");
  assert.deepEqual(rates, { perSecond: 45, errorsPerSecond: 2, p50Ms: 1.625, p99Ms: 195 });
});

Deno.test("ratesBetween() has no percentiles without requests", () => {
  assert.deepEqual(
    ratesBetween([[EARLIER, { ...EARLIER, uptimeMs: 2_000 }]], "reads"),
    { perSecond: 0, errorsPerSecond: 0, p50Ms: undefined, p99Ms: undefined },
  );
});

Deno.test("ratesBetween() leaves out nodes that restarted, are down, or count nothing", () => {
  const restarted = [sample(500, { fast: 900, errors: 1 }), sample(9_000, { fast: 3, errors: 1 })];
  for (const later of [...restarted, EARLIER, undefined, { uptimeMs: 3_000 }]) {
    assert.equal(ratesBetween([[EARLIER, later]], "reads"), undefined);
  }
});
