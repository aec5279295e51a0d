import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { clusterTest, type Node } from "./support/cluster.ts";
import { textOf } from "./support/kv.ts";
import { ManyItems } from "./support/many_items.ts";

const MIB = 1024 * 1024;

async function residentBytes({ client }: Node): Promise<number> {
  const metrics = textOf((await client.request("GET", "/metrics")).body);
  return Number(/^\w*resident_memory_bytes (\d+)/m.exec(metrics)?.[1]);
}

clusterTest(
  "a node serves more values than it has memory, also after it was killed",
  { nodes: 1, settings: `[storage]\nmemory_bytes = ${384 * MIB}\n` },
  async ({ cluster }) => {
    await cluster.start();
    const node = cluster.node("n1");
    const items = new ManyItems(5_000, { valueBytes: 100_000 });
    await items.write(node);
    assert.ok(await residentBytes(node) < 384 * MIB);
    await node.kill();
    await cluster.start();
    await cluster.settled();
    await items.check(node);
    assert.ok(await residentBytes(node) < 384 * MIB);
  },
);

clusterTest(
  "a node that has too little memory says so, and works with the least limits",
  { nodes: 1, settings: `[storage]\nmemory_bytes = ${200 * MIB}\n` },
  async ({ cluster }) => {
    await cluster.start();
    const node = cluster.node("n1");
    await node.process?.line(/too little memory.* has="200 MiB" lacks="5[56]/);
    const metrics = textOf((await node.client.request("GET", "/metrics")).body);
    assert.match(metrics, /^keva_pool_limit{pool="connections"} 170$/m);
  },
);

clusterTest(
  "a cache that is larger than the memory is made smaller",
  { nodes: 1, settings: `[storage]\nmemory_bytes = ${384 * MIB}\ncache_bytes = ${65_536 * MIB}\n` },
  async ({ cluster }) => {
    await cluster.start();
    const node = cluster.node("n1");
    await node.process?.line(/storage.cache_bytes is lowered .* bytes=201326592/);
    const items = new ManyItems(10, { valueBytes: 100 });
    await items.write(node);
    await items.check(node);
  },
);

clusterTest(
  "memory goes back to the system after a mass delete",
  { nodes: 1 },
  async ({ cluster }) => {
    await cluster.start();
    const node = cluster.node("n1");
    const prefix = "k".repeat(4_000);
    const items = new ManyItems(25_000, { valueBytes: 1, prefix });
    await items.write(node);
    const fullBytes = await residentBytes(node);
    assert.equal((await cluster.keva(["delete", "--raw-prefix", "k", "--timeout", "60s"])).code, 0);
    await until(
      "less memory",
      async () => await residentBytes(node) < fullBytes - 0.5 * items.count * prefix.length,
    );
  },
);

clusterTest(
  "in the least memory, the longest values reach many watchers at once, whatever their bytes",
  { nodes: 1, settings: `[storage]\nmemory_bytes = ${256 * MIB}\n` },
  async ({ cluster }) => {
    await cluster.start();
    const url = `http://${cluster.node("n1").endpoint}`;
    const put = (key: string, body: string) =>
      fetch(`${url}/v1/storage/key/${key}`, { method: "PUT", body }).then((one) => one.text());
    const watchers = {
      events: (key: string) => fetch(`${url}/v1/storage/watch?prefix=${key}`),
      gateway: (key: string) =>
        fetch(`${url}/v3/watch`, {
          method: "POST",
          body: JSON.stringify({ create_request: { key: btoa(key), prev_kv: true } }),
        }),
    };
    const values = ["a".repeat(1_500_000), "я".repeat(750_000), "\0".repeat(1_500_000)];
    for (const [name, watch] of Object.entries(watchers)) {
      for (const [at, value] of values.entries()) {
        const key = `${name}${at}`;
        await put(key, value);
        const streams = await Promise.all(Array.from({ length: 30 }, () => watch(key).then(begun)));
        await Promise.all([put(key, value), ...streams.map(readLongLine)]);
      }
    }
    const { revision } =
      await (await fetch(`${url}/v1/storage/txn`, { method: "POST", body: "{}" }))
        .json();
    await put("events2", "\x01".repeat(1_500_000));
    const diff = await fetch(`${url}/v1/history/diff?prefix=events2&values=true&since=${revision}`);
    assert.ok((await diff.text()).length > 18_000_000);
  },
);

/** The first message of a watch says that it exists. */
async function begun({ body }: Response): Promise<AsyncIterable<Uint8Array>> {
  const chunks = (body as ReadableStream<Uint8Array>).values();
  await chunks.next();
  return chunks;
}

async function readLongLine(chunks: AsyncIterable<Uint8Array>): Promise<void> {
  let bytes = 0;
  for await (const chunk of chunks) {
    bytes += chunk.length;
    if (bytes > MIB && chunk.at(-1) === 0x0a) return;
  }
  assert.fail(`a watch has ended after ${bytes} bytes`);
}
