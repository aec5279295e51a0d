import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { clusterTest } from "./support/cluster.ts";
import { textOf } from "./support/kv.ts";

clusterTest(
  "memory goes back to the system after a mass delete",
  { nodes: 1 },
  async ({ cluster, random }) => {
    await cluster.start();
    const { client } = cluster.node("n1");
    const residentBytes = async (): Promise<number> => {
      const metrics = textOf((await client.request("GET", "/metrics")).body);
      return Number(/^\w*resident_memory_bytes (\d+)/m.exec(metrics)?.[1]);
    };
    const [count, body] = [2_000, random.bytes(100_000)];
    const emptyBytes = await residentBytes();
    for (let number = 0; number < count; number++) {
      assert.equal(
        (await client.request("PUT", `/v1/storage/key/k${number}`, { body })).status,
        200,
      );
    }
    assert.ok(await residentBytes() > emptyBytes + 0.9 * count * body.length);
    assert.equal((await cluster.keva(["delete", "--prefix", "k"])).code, 0);
    // The history for watches and the end of the log keep the latest values.
    await until(
      "less memory",
      async () => await residentBytes() < emptyBytes + 0.5 * count * body.length,
    );
  },
);
