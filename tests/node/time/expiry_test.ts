/** Items with a lifetime on whole nodes: they expire on time, also after failures. */

import assert from "node:assert/strict";
import { limits, utf8 } from "../../../src/base/mod.ts";
import type { Lifetime } from "../../../src/state/kv/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";

/** The duration of a tick and of the command that removes items. */
const LATE_MS_MAX = 250;

async function put(cluster: SimCluster, key: string, lifetime: Lifetime): Promise<void> {
  const put = { kind: "put", key: utf8(key), value: utf8("1"), contentType: "", lifetime } as const;
  const leader = await cluster.leader();
  const id = cluster.running.find((id) => id !== leader) ?? leader;
  const outcome = cluster.node(id).execute(
    { checks: [], mutations: [put] },
    cluster.clock.now() + 5_000,
  );
  valueOf(await cluster.wait(outcome));
}

function present(cluster: SimCluster, key: string): boolean[] {
  return cluster.running.map((id) => cluster.peek(id, key) !== undefined);
}

Deno.test("expiry: an item expires on all nodes, soon after its time and never before", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const writtenMs = cluster.clock.now();
  await put(cluster, "a", { afterMs: 10_000 });
  await cluster.converged();
  await cluster.clock.advance(writtenMs + 9_999 - cluster.clock.now());
  assert.deepEqual(present(cluster, "a"), [true, true, true]);
  await cluster.clock.advance(LATE_MS_MAX);
  assert.deepEqual(present(cluster, "a"), [false, false, false], "an idle cluster keeps the item");
  await cluster.converged();
  assert.equal(new Set(cluster.digests()).size, 1);
});

Deno.test("expiry: a lifetime continues after the leader that accepted the write has crashed", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const writtenMs = cluster.clock.now();
  await put(cluster, "a", { afterMs: 10_000 });
  await cluster.converged();
  await cluster.clock.advance(5_000);
  cluster.crash(await cluster.leader());
  await cluster.clock.advance(writtenMs + 9_999 - cluster.clock.now());
  assert.deepEqual(present(cluster, "a"), [true, true]);
  await cluster.clock.until(() => !present(cluster, "a").includes(true));
  assert.ok(cluster.clock.now() - writtenMs < 10_000 + LATE_MS_MAX);
});

Deno.test("expiry: lifetimes continue while all nodes are down", async () => {
  const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 3 });
  await put(cluster, "short", { afterMs: 60_000 });
  await put(cluster, "long", { afterMs: 3_600_000 });
  for (let i = 0; i < 10; i++) valueOf(await cluster.put("n1", "other", `${i}`));
  await cluster.converged();
  for (const id of cluster.ids) cluster.crash(id);
  await cluster.clock.advance(120_000);
  for (const id of cluster.ids) valueOf(await cluster.start(id));
  await cluster.ready();
  await cluster.clock.until(() => !present(cluster, "short").includes(true));
  assert.deepEqual(present(cluster, "long"), [true, true, true]);
});

/** Stores an item for ten seconds, calls `act`, and expects the item to expire on time. */
async function expiresOnTime(cluster: SimCluster, act: () => void | Promise<void>): Promise<void> {
  const writtenMs = cluster.clock.now();
  await put(cluster, "a", { afterMs: 10_000 });
  await cluster.converged();
  await act();
  await cluster.clock.advance(writtenMs + 9_999 - cluster.clock.now());
  assert.ok(!present(cluster, "a").includes(false), "it expired too early");
  await cluster.clock.until(() => !present(cluster, "a").includes(true));
  assert.ok(cluster.clock.now() - writtenMs < 10_000 + LATE_MS_MAX, "it expired too late");
}

const HOUR_MS = 3_600_000;

for (const offsetMs of [HOUR_MS, -HOUR_MS]) {
  const direction = offsetMs > 0 ? "forwards" : "backwards";

  Deno.test(`expiry: setting a clock ${direction} changes no lifetime`, async () => {
    const cluster = await SimCluster.started({ nodes: 1 });
    const host = cluster.host("n1");
    await expiresOnTime(cluster, () => void (host.wallOffsetMs = offsetMs));
    await expiresOnTime(cluster, () => void (host.wallOffsetMs = 0));
    const { clockSet, clusterTimeMs } = cluster.node("n1").status();
    assert.equal(clockSet?.byMs, -offsetMs);
    assert.ok(Math.abs(clusterTimeMs as number - cluster.clock.wallTime()) < 2);
    assert.equal(cluster.node("n1").metrics().clockTimesSet, 2);
    const logged = cluster.logged.get("n1")?.filter((line) => line.includes("was set"));
    assert.deepEqual(logged?.map((line) => line.match(/-?\d+/)?.[0]), [
      `${offsetMs}`,
      `${-offsetMs}`,
    ]);
  });

  Deno.test(`expiry: a leader whose clock was always set ${direction} keeps lifetimes`, async () => {
    const cluster = await SimCluster.started({ nodes: 3 });
    const leader = await cluster.leader();
    for (const id of cluster.ids) if (id !== leader) cluster.host(id).wallOffsetMs = offsetMs;
    await expiresOnTime(cluster, () => cluster.crash(leader));
  });

  Deno.test(`expiry: a node that starts with a clock set ${direction} keeps lifetimes`, async () => {
    const cluster = await SimCluster.started({ nodes: 3 });
    await expiresOnTime(cluster, async () => {
      for (const id of cluster.ids) {
        cluster.crash(id);
        const starting = cluster.launch(id);
        cluster.host(id).wallOffsetMs = offsetMs;
        valueOf(await cluster.wait(starting));
        await cluster.ready();
        // It asks at its next tick. Without this, all nodes could restart within one.
        await cluster.clock.until(() => cluster.node(id).status().clusterTimeMs !== undefined);
      }
    });
  });

  Deno.test(`expiry: after a restart of all nodes, one clock set ${direction} is ignored`, async () => {
    const cluster = await SimCluster.started({ nodes: 3 });
    await expiresOnTime(cluster, async () => {
      for (const id of cluster.ids) cluster.crash(id);
      const starting = cluster.ids.map((id) => cluster.launch(id));
      cluster.host("n2").wallOffsetMs = offsetMs;
      for (const start of starting) valueOf(await cluster.wait(start));
      await cluster.ready();
    });
  });
}

Deno.test("expiry: cluster time never goes back, even if all clocks are behind it", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  await put(cluster, "a", { afterMs: 10_000 });
  await cluster.converged();
  for (const id of cluster.ids) cluster.crash(id);
  const startedMs = cluster.clock.now();
  const starting = cluster.ids.map((id) => cluster.launch(id));
  for (const id of cluster.ids) cluster.host(id).wallOffsetMs = -HOUR_MS;
  for (const start of starting) valueOf(await cluster.wait(start));
  await cluster.ready();
  const readyMs = cluster.clock.now();
  await cluster.clock.advance(startedMs + 9_999 - readyMs);
  assert.deepEqual(present(cluster, "a"), [true, true, true]);
  await cluster.clock.until(() => !present(cluster, "a").includes(true));
  assert.ok(cluster.clock.now() - readyMs < 10_000 + LATE_MS_MAX);
  const logged = [...cluster.logged.values()].flat().filter((line) => line.includes("are behind"));
  assert.equal(logged.length, 1);
});

Deno.test("expiry: lifetimes continue while a machine sleeps", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  await put(cluster, "a", { afterMs: 60_000 });
  const { clock } = cluster.host("n1");
  clock.sleptMs = () => 59_000;
  await cluster.clock.advance(500);
  assert.deepEqual(present(cluster, "a"), [true]);
  await cluster.clock.advance(700);
  assert.deepEqual(present(cluster, "a"), [false]);
});

Deno.test("expiry: many items that expire at once are removed in batches, with writes in between", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const id = await cluster.leader();
  const batch = limits.operationsPerCommandMax;
  const many = 4 * limits.expiriesPerCommandMax;
  const lifetime = { atMs: cluster.host(id).clock.wallTime() + 60_000 };
  for (let at = 0; at < many; at += batch) {
    const mutations = Array.from({ length: Math.min(batch, many - at) }, (_, i) => (
      { kind: "put", key: utf8(`k${at + i}`), value: utf8("1"), contentType: "", lifetime } as const
    ));
    const written = cluster.node(id).execute(
      { checks: [], mutations },
      cluster.clock.now() + 5_000,
    );
    valueOf(await cluster.wait(written));
  }
  const { state } = cluster.node(id);
  assert.equal(state.size, many);
  const revision = state.applied;
  await cluster.clock.until(() => state.size < many);
  assert.equal(state.size, many - limits.expiriesPerCommandMax);
  assert.equal((await cluster.put(id, "other", "1")).ok, true);
  await cluster.clock.until(() => state.size === 1);
  assert.equal(state.applied, revision + 4 + 1);
  await cluster.converged();
  await cluster.clock.advance(10_000);
  assert.equal(state.applied, revision + 4 + 1, "nothing is due, so nothing is said");
});

Deno.test("expiry: a node that does not know the cluster's time yet counts the time that it was down", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  valueOf(await cluster.put("n1", "a", "1"));
  const before = cluster.node("n1").clusterTimeMs;
  for (const id of cluster.ids) cluster.crash(id);
  await cluster.clock.advance(120_000);
  valueOf(await cluster.start("n1"));
  assert.equal(cluster.node("n1").status().clusterTimeMs, undefined);
  assert.ok(cluster.node("n1").clusterTimeMs >= before + 120_000);
});
