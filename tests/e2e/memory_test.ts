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
