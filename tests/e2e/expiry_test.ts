/** Items expire on time, also when the leader or the whole cluster is restarted. */

import assert from "node:assert/strict";
import { Stopwatch } from "../support/processor.ts";
import { type Cluster, clusterTest, type Node } from "./support/cluster.ts";
import { bytesOf, get, keyTarget, put, textOf } from "./support/kv.ts";
import { PATIENCE_MS, until } from "../support/wait.ts";

/** For a tick, a write, and the election of another leader. */
const LATE_MS_MAX = 3_000;
const STALE = "?consistency=stale";
const MANY = 20_000;
const BATCH = 125;
/** Batches that measure how long this machine needs to store one. */
const TRIALS = 10;

async function store(node: Node, key: string, seconds: number): Promise<void> {
  const target = `${keyTarget(bytesOf(key))}?ttl=${seconds}`;
  const { status, body } = await node.client.request("PUT", target, { body: bytesOf("1") });
  assert.equal(status, 200, textOf(body));
}

/** The time at which all running nodes have removed the item. */
async function goneAt(cluster: Cluster, key: string): Promise<number> {
  const seen = await Promise.all(
    cluster.running.map((node) =>
      until(`${key} gone from ${node.name}`, async () => {
        const value = await get(node.client, bytesOf(key), STALE);
        return value === null && Date.now();
      })
    ),
  );
  assert.ok(seen.length >= 2, "a majority must run");
  return Math.min(...seen);
}

clusterTest("expiry: lifetimes continue after the leader or the whole cluster was killed", {
  waitTime: 1,
}, async ({ cluster }) => {
  await cluster.start();
  const leader = await cluster.leader();
  const startedMs = Date.now();
  const sinceStored = new Stopwatch(() => cluster.pids);
  await store(leader, "short", 4);
  await store(leader, "long", 3_600);
  await leader.kill();
  const tookMs = await goneAt(cluster, "short") - startedMs;
  assert.ok(tookMs >= 4_000, `gone after ${tookMs} ms`);
  assert.ok(sinceStored.stop() < 4_000 + LATE_MS_MAX, `gone only after ${tookMs} ms`);

  const again = Date.now();
  await store(await cluster.leader(), "over the night", 5);
  await Promise.all(cluster.running.map((node) => node.kill()));
  await cluster.start();
  const nightMs = await goneAt(cluster, "over the night") - again;
  assert.ok(nightMs >= 5_000, `gone after ${nightMs} ms`);
  console.log(`4 s over a killed leader: ${tookMs} ms; 5 s over a restart of all: ${nightMs} ms`);
  for (const { client } of cluster.nodes) {
    assert.equal(textOf(await get(client, bytesOf("long")) ?? bytesOf("none")), "1");
  }
  const statuses = await cluster.settled();
  assert.equal(new Set(statuses.map(({ digest }) => digest)).size, 1, "digests differ");
});

clusterTest("expiry: many items that expire together do not block writes", {
  waitTime: 5,
}, async ({ cluster }) => {
  await cluster.start();
  const leader = await cluster.leader();
  const { client } = leader;
  const storeBatch = async (from: number, ttl: number): Promise<void> => {
    const steps = Array.from({ length: BATCH }, (_, at) => (
      { op: "put", key: `many/${from + at}`, value: "1", ttl }
    ));
    const body = bytesOf(JSON.stringify({ then: steps }));
    const { status } = await client.request("POST", "/v1/storage/txn", { body });
    assert.equal(status, 200);
  };
  const tryOut = async (): Promise<void> => {
    for (let trial = 0; trial < TRIALS; trial++) await storeBatch(0, 3_600);
  };
  await tryOut(); // The first requests are many times slower than the later ones.
  const startedMs = performance.now();
  await tryOut();
  const secondsEach = (performance.now() - startedMs) / 1_000 / TRIALS;
  // Long enough to store all items before the first one expires, also on a busy machine.
  const lifetime = 5 + Math.ceil(3 * secondsEach * MANY / BATCH);
  for (let from = 0; from < MANY; from += BATCH) await storeBatch(from, lifetime);
  let [slowestMs, writes] = [0, 0];
  const itemsLeft = async () => (await leader.status())?.items ?? MANY;
  assert.ok(await itemsLeft() > MANY / 2, "the items expired before all were stored");
  await until("all items to expire", async () => {
    const startedMs = performance.now();
    const { effect } = await put(client, bytesOf("other"), bytesOf("1"));
    if (effect === "done") writes++;
    slowestMs = Math.max(slowestMs, performance.now() - startedMs);
    return await itemsLeft() === 1;
  }, lifetime * 1_000 + PATIENCE_MS);
  assert.ok(writes > 0, "no write succeeded meanwhile");
  console.log(`${MANY} items expired; the slowest write took ${slowestMs.toFixed(0)} ms`);
});
