/** Which requests count as the reads and writes of clients. */

import assert from "node:assert/strict";
import { Harness } from "../support.ts";

Deno.test("reads, writes and their errors are counted, but no probes", async () => {
  const harness = await Harness.start();
  const ask = (line: string) =>
    harness.exchange(
      `${line} HTTP/1.1\r\nHost: n1\r\nContent-Length: 0\r\nConnection: close\r\n\r\n`,
    );
  const counted = () =>
    [harness.server.counters.reads, harness.server.counters.writes].map(({ counts }) =>
      `${counts.durations.reduce((sum, count) => sum + count, 0)} with ${counts.errors} errors`
    );
  for (
    const path of ["/v1/cluster/status", "/v0/cluster/status", "/readyz", "/livez"]
  ) {
    assert.match(await ask(`GET ${path}`), /^HTTP\/1.1 200/);
  }
  for (const path of ["/nowhere", "/deno/db", "/deno/db/watch"]) await ask(`POST ${path}`);
  assert.deepEqual(counted(), ["0 with 0 errors", "0 with 0 errors"]);

  assert.match(await ask("GET /v1/storage/key/a"), /^HTTP\/1.1 204/);
  await ask("PUT /v1/storage/key/a");
  await ask("POST /deno/db/snapshot_read");
  assert.deepEqual(counted(), ["2 with 0 errors", "1 with 0 errors"]);
  await ask("POST /deno/db/atomic_write");
  harness.replica.failure = { code: "noLeader", effect: "none", reason: "None.", leader: null };
  await ask("PUT /v1/storage/key/a");
  assert.deepEqual(counted(), ["2 with 0 errors", "3 with 1 errors"]);
  await harness.stop();
});
