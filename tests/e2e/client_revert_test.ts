/** Reverts in parts that a node alone could not complete. */

import assert from "node:assert/strict";
import { KevaClient } from "../../src/client/mod.ts";
import { withLimits } from "../support/with_limits.ts";
import { clusterTest } from "./support/cluster.ts";

const OPTIONS = { nodes: 1, settings: "[storage]\nhistory_bytes = 2000000\n" };

/** Writes more keys than a node reverts at once. */
async function fill(client: KevaClient, prefix: string, bytes: number): Promise<number> {
  const value = "v".repeat(bytes);
  for (let part = 0; part < 55; part++) {
    const then = Array.from(
      { length: 100 },
      (_, at) => ({ op: "put", key: `${prefix}${part}/${at}`, value } as const),
    );
    await client.txn({ then });
  }
  return await client.revision();
}

async function sizesOf(client: KevaClient, prefix: string): Promise<number[]> {
  return [...new Set(await Array.fromAsync(client.list({ prefix }), ({ bytes }) => bytes))];
}

clusterTest("a revert in parts keeps its source", OPTIONS, async ({ cluster }) => {
  await cluster.start();
  const { endpoint } = cluster.node("n1");
  const client = new KevaClient({ endpoints: [endpoint], timeoutMs: 60_000 });
  const since = await fill(client, "a/", 4);
  await fill(client, "a/", 1_000);
  const url = `http://${endpoint}/v1/history/revert?prefix=a/&since=${since}&in_parts=true`;
  assert.match(await (await fetch(url, { method: "POST" })).text(), /would push the values/);
  await withLimits(
    { heldRevertBytesMax: 100_000 },
    () =>
      assert.rejects(client.revert({ prefix: "a/", since, inParts: true }), {
        effect: "none",
        message: /take more than/,
      }),
  );
  assert.equal((await client.revert({ prefix: "a/", since, inParts: true })).reverted, 5_500);
  assert.deepEqual(await sizesOf(client, "a/"), [4]);

  // Two keys change during the revert.
  const good = await client.revision();
  await fill(client, "a/", 1_000);
  let parts = 0;
  const disturbed = new KevaClient({
    endpoints: [endpoint],
    discover: false,
    timeoutMs: 60_000,
    async fetch(url, init) {
      if (String(url).includes("/txn") && ++parts === 2) {
        await client.put("a/5/0", "vvvv");
        await client.put("a/6/0", "later");
      }
      return await fetch(url, init);
    },
  });
  await assert.rejects(
    disturbed.revert({ prefix: "a/", since: good, inParts: true }),
    /a.6.0 has changed/,
  );
  assert.deepEqual(await sizesOf(client, "a/"), [4, 5]);
  await client.close();
});

clusterTest(
  "a revert in parts fits a quota that its result fits",
  { nodes: 1 },
  async ({ cluster }) => {
    await cluster.start();
    const client = new KevaClient({ endpoints: [cluster.node("n1").endpoint], timeoutMs: 60_000 });
    await fill(client, "q/out/", 1_000);
    const since = await fill(client, "q/in/a/", 1_000);
    await client.txn({ then: [{ op: "delete-range", prefix: "q/" }] });
    await fill(client, "q/in/b/", 999);
    await client.setQuota("q/in/", 9_500_000);
    assert.equal((await client.revert({ prefix: "q/", since, inParts: true })).reverted, 16_500);
    assert.deepEqual(await sizesOf(client, "q/"), [1_000]);
    await client.close();
  },
);

clusterTest(
  "a revert first overwrites the keys that others have made larger",
  { nodes: 1 },
  async ({ cluster }) => {
    await cluster.start();
    await using client = new KevaClient({
      endpoints: [cluster.node("n1").endpoint],
      timeoutMs: 60_000,
    });
    await fill(client, "q/a/", 1_000);
    const since = await fill(client, "q/b/", 10);
    await fill(client, "q/a/", 9);
    const until = await fill(client, "q/b/", 9);
    await fill(client, "q/b/", 1_000);
    await client.setQuota("q/", 7_500_000);
    await client.revert({ prefix: "q/", since, until, conflicts: "overwrite", inParts: true });
    assert.deepEqual(await sizesOf(client, "q/"), [1_000, 10]);
  },
);
