/** The samples of which the web page draws its plots. */

import assert from "node:assert/strict";
import type { ClusterStatus } from "../../../src/client/mod.ts";
import { RequestRateHistory, SAMPLE_RETENTION_MS } from "../../../src/apps/ui/overview/samples.ts";

/** Two nodes, each of which has had five writes a second. */
function statusAt(uptimeMs: number): ClusterStatus {
  const status = {
    ...{ version: "0.2.0", role: "follower", term: 1, leader: null, commit: 0, applied: 0 },
    ...{ diskFull: false, uptimeMs, writes: { errors: 0, durations: [uptimeMs / 200] } },
  };
  const member = { peerAddress: "", clientAddress: "", reachable: true, lag: 0, status };
  return { cluster: "c", answeredBy: "a", members: ["a", "b"].map((id) => ({ id, ...member })) };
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
