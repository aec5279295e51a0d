/** An idle node rests, and is no slower to react for it. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";

const TIMEOUT_MS = 1_000;
const TICK_MS = 50;

async function resting(): Promise<{ cluster: SimCluster; leader: string }> {
  const cluster = await SimCluster.started({ nodes: 3, electionTimeoutMs: TIMEOUT_MS });
  const leader = await cluster.leader();
  await cluster.clock.advance(10_000);
  return { cluster, leader };
}

/** Counts how often the timer of a node fires in `ms`, and how often its background parts run. */
async function countTicks(cluster: SimCluster, id: string, ms: number): Promise<number[]> {
  const { hangs, cleaner } = cluster.node(id).parts;
  const counters = [hangs, cleaner].map((part) => {
    const [counter, tick] = [{ count: 0 }, part.tick.bind(part)];
    part.tick = () => (counter.count++, tick());
    return counter;
  });
  await cluster.clock.advance(ms);
  return counters.map(({ count }) => count);
}

Deno.test("an idle node wakes once for each heartbeat, until there is a write", async () => {
  const { cluster, leader } = await resting();
  const { term } = cluster.node(leader).status();
  for (const id of cluster.ids) assert.deepEqual(await countTicks(cluster, id, 2_000), [20, 4]);
  for (const id of cluster.ids) {
    valueOf(await cluster.put(leader, "key", "value"));
    assert.deepEqual(await countTicks(cluster, id, 10 * TICK_MS), [10, 10]);
  }
  assert.equal(cluster.node(leader).status().term, term);
});

Deno.test("a long election timeout does not make a resting node's background work rarer", async () => {
  const cluster = await SimCluster.started({ nodes: 1, electionTimeoutMs: 10 * TIMEOUT_MS });
  await cluster.clock.advance(60_000);
  assert.deepEqual(await countTicks(cluster, "n1", 5_000), [10, 10]);
});

Deno.test("resting followers wait a whole election timeout, and no longer than others", async () => {
  for (let phaseMs = 0; phaseMs < 2 * TICK_MS; phaseMs += 20) {
    const { cluster, leader } = await resting();
    await cluster.clock.advance(phaseMs);
    const followers = cluster.ids.filter((id) => id !== leader).map((id) => cluster.node(id));
    let heardAt = cluster.clock.now();
    for (const { parts: { raft } } of followers) {
      const step = raft.step.bind(raft);
      raft.step = (message) => {
        if (message.from === leader) heardAt = cluster.clock.now();
        step(message);
      };
    }
    await cluster.clock.advance(2 * TICK_MS);
    cluster.host(leader).pause();
    await cluster.clock.until(() => followers.some(({ parts }) => parts.raft.leader !== leader));
    const waitedMs = cluster.clock.now() - heardAt;
    assert.ok(waitedMs >= TIMEOUT_MS - TICK_MS, `${waitedMs} ms`);
    assert.ok(waitedMs <= 1.6 * TIMEOUT_MS + TICK_MS, `${waitedMs} ms`);
  }
});

Deno.test("a resting leader removes an item within a tick of its expiry", async () => {
  const { cluster, leader } = await resting();
  const node = cluster.node(leader);
  for (let afterMs = 5_000; afterMs < 5_000 + 2 * TICK_MS; afterMs += 20) {
    const put = { kind: "put", key: utf8("a"), value: utf8("1"), contentType: "" } as const;
    const mutations = [{ ...put, lifetime: { afterMs } }];
    valueOf(
      await cluster.wait(node.execute({ checks: [], mutations }, cluster.clock.now() + 5_000)),
    );
    const { nextExpiryMs } = node.state;
    await cluster.clock.until(() => node.state.size === 0);
    assert.ok(
      node.state.timeMs - nextExpiryMs <= TICK_MS,
      `${node.state.timeMs - nextExpiryMs} ms`,
    );
  }
});
