/** The samples of which the web page draws its plots. */

import assert from "node:assert/strict";
import type { ClusterStatus } from "../../../src/client/mod.ts";
import { RequestRateHistory, SAMPLE_RETENTION_MS } from "../../../src/apps/ui/overview/samples.ts";
import { clusterOf, everywhere } from "../../model/diagnosis/support.ts";

/** Two nodes, each of which has had five writes a second. */
function statusAt(uptimeMs: number): ClusterStatus {
  return clusterOf(everywhere({ uptimeMs, writes: { errors: 0, durations: [uptimeMs / 200] } }), 2);
}

function sampled(timesMs: readonly number[]): RequestRateHistory {
  const samples = new RequestRateHistory();
  for (const atMs of timesMs) samples.add(statusAt(atMs), atMs);
  return samples;
}

Deno.test("the plots add up all nodes, and have a gap where nothing was measured", () => {
  const rates = sampled([0, 2_000, 60_000, 62_000]).all.map(({ writes }) => writes?.perSecond);
  assert.deepEqual(rates, [undefined, 10, undefined, 10]);
});

Deno.test("samples are dropped when they are old, or the clock is set back", () => {
  const times = (samples: RequestRateHistory) => samples.all.map(({ atMs }) => atMs);
  assert.deepEqual(times(sampled([0, 2_000, SAMPLE_RETENTION_MS + 1_000])), [
    2_000,
    SAMPLE_RETENTION_MS + 1_000,
  ]);
  assert.deepEqual(times(sampled([0, 4_000, 2_000])), [0, 2_000]);
});
