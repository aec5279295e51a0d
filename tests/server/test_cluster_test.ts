import assert from "node:assert/strict";
import { MemoryDisk } from "../../src/server/memory/mod.ts";
import { systemClock } from "../../src/server/platform/mod.ts";
import { on, withCluster } from "../apps/cli/machines.ts";
import { until } from "../support/wait.ts";

Deno.test("a test cluster starts no timer that could outlive the test", async () => {
  const { unrefTimer } = Deno;
  let detached = 0;
  Deno.unrefTimer = () => void detached++;
  try {
    await withCluster(async (cluster) => {
      const disk = new MemoryDisk(systemClock());
      assert.equal((await on(cluster, ["backup", "/a.snap"], { disk })).exit, 0);
      // This item outlives the delay after which a node returns the memory of a backup.
      const client = cluster.node("n1").client();
      await client.put("k", "", { ttlMs: 2_200 });
      await until("the item has expired", async () => !await client.get("k"));
    });
  } finally {
    Deno.unrefTimer = unrefTimer;
  }
  assert.equal(detached, 0);
});
