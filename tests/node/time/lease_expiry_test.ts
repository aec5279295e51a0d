/** Leases on whole nodes: they end on time, and their holders can renew them after an interruption. */

import assert from "node:assert/strict";
import { limits, utf8 } from "../../../src/base/mod.ts";
import type { Action } from "../../../src/state/kv/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";
import { withLimits } from "../../support/with_limits.ts";

/** The duration of a tick and of the command that ends leases. */
const LATE_MS_MAX = 250;

async function act(cluster: SimCluster, action: Action): Promise<void> {
  const node = cluster.node(await cluster.leader());
  const outcome = await cluster.wait(node.execute({ action }, cluster.clock.now() + 5_000));
  assert.equal(valueOf(outcome).kind, "actionApplied");
}

/** Returns the time at which the lease has ended on some node. */
async function endOf(cluster: SimCluster, id: bigint): Promise<number> {
  await cluster.clock.until(() =>
    cluster.running.some((node) => cluster.node(node).state.leases.get(id) === undefined)
  );
  return cluster.clock.now();
}

/** Returns the time of the election. */
async function outage(cluster: SimCluster, ms: number): Promise<number> {
  await cluster.converged();
  for (const id of cluster.ids) cluster.kill(id);
  await cluster.clock.advance(ms);
  for (const id of cluster.ids) await cluster.start(id);
  await cluster.leader();
  const electedAt = cluster.clock.now();
  await cluster.ready();
  return electedAt;
}

function assertSoonAfter(actualMs: number, wantedMs: number): void {
  assert.ok(actualMs >= wantedMs && actualMs < wantedMs + LATE_MS_MAX, `${actualMs} ms`);
}

Deno.test("leases: one ends soon after its time to live, counted from its renewal", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  await act(cluster, { kind: "grant", id: 1n, ttlMs: 4_000 });
  await cluster.clock.advance(3_000);
  const renewedAt = cluster.clock.now();
  await act(cluster, { kind: "renew", ids: [1n] });
  assertSoonAfter(await endOf(cluster, 1n) - renewedAt, 4_000);
});

Deno.test("leases: after an election they last half their time to live, or 10 s", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  for (const [id, ttlMs] of [[1n, 60_000], [2n, 6_000], [3n, 6_000]] as const) {
    await act(cluster, { kind: "grant", id, ttlMs });
  }
  const electedAt = await outage(cluster, 120_000);
  await cluster.clock.advance(electedAt + 2_500 - cluster.clock.now());
  const renewedAt = cluster.clock.now();
  await act(cluster, { kind: "renew", ids: [3n] });
  assertSoonAfter(await endOf(cluster, 2n) - electedAt, 3_000);
  assertSoonAfter(await endOf(cluster, 3n) - renewedAt, 6_000);
  assertSoonAfter(await endOf(cluster, 1n) - electedAt, limits.leaseGraceMs);
});

Deno.test("leases: elections do not give them a new time to live", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const grantedAt = cluster.clock.now();
  await act(cluster, { kind: "grant", id: 1n, ttlMs: 60_000 });
  for (let count = 0; count < 3; count++) await outage(cluster, 10_000);
  assertSoonAfter(await endOf(cluster, 1n) - grantedAt, 60_000);
});

for (const role of ["leader", "follower"]) {
  Deno.test(`leases: the clients of a silent ${role} get time to reconnect, once`, async () => {
    const cluster = await SimCluster.started({ nodes: 3 });
    const leader = await cluster.leader();
    const grantedAt = cluster.clock.now();
    for (const id of [1n, 2n]) await act(cluster, { kind: "grant", id, ttlMs: 15_000 });
    await cluster.converged();
    const silent = cluster.ids.filter((id) => (id === leader) === (role === "leader")).slice(0, 1);
    cluster.network.partition(silent, cluster.ids.filter((id) => !silent.includes(id)));
    await cluster.clock.advance(16_000);
    const renewedAt = cluster.clock.now();
    await act(cluster, { kind: "renew", ids: [1n] });
    assertSoonAfter(await endOf(cluster, 2n) - grantedAt, 17_000);
    assertSoonAfter(await endOf(cluster, 1n) - renewedAt, 15_000);
  });
}

/** Each begins an interruption of a cluster of so many nodes, and returns how to end it. */
const INTERRUPTIONS: Record<string, [number, (cluster: SimCluster, leader: string) => () => void]> =
  {
    "a frozen sole node": [1, (cluster) => freeze(cluster, cluster.ids)],
    "frozen nodes": [3, (cluster) => freeze(cluster, cluster.ids)],
    "frozen followers": [3, (cluster, id) => freeze(cluster, cluster.ids.filter((o) => o !== id))],
    "a stalled disk": [1, stallDisks],
    "stalled disks": [3, stallDisks],
    "a full disk": [1, (cluster, id) => {
      const disk = cluster.disk(id);
      disk.faults.capacityBytes = disk.usedBytes;
      void cluster.offer(id, "large", "x".repeat(1_000_000));
      return () => disk.faults.capacityBytes = Infinity;
    }],
  };

function freeze(cluster: SimCluster, ids: readonly string[]): () => void {
  for (const id of ids) cluster.host(id).pause();
  return () => ids.forEach((id) => cluster.host(id).resume());
}

function stallDisks(cluster: SimCluster, leader: string): () => void {
  for (const id of cluster.ids) cluster.disk(id).holdSyncs();
  void cluster.offer(leader, "a", "1");
  return () => cluster.ids.forEach((id) => cluster.disk(id).releaseSyncs());
}

for (const [name, [nodes, interrupt]] of Object.entries(INTERRUPTIONS)) {
  Deno.test(`leases: after ${name} their holders can renew them`, async () => {
    const cluster = await SimCluster.started({ nodes });
    for (const id of [1n, 2n]) await act(cluster, { kind: "grant", id, ttlMs: 8_000 });
    const resume = interrupt(cluster, await cluster.leader());
    await cluster.clock.advance(20_000);
    resume();
    await cluster.clock.advance(3_500);
    await act(cluster, { kind: "renew", ids: [1n] });
    await cluster.clock.advance(4_000);
    const { leases } = cluster.node("n1").state;
    assert.deepEqual([1n, 2n].map((id) => leases.get(id) !== undefined), [true, false]);
  });
}

Deno.test("leases: a short loss of the majority spares one that expires in it", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const leader = await cluster.leader();
  await act(cluster, { kind: "grant", id: 1n, ttlMs: 4_000 });
  await cluster.clock.advance(3_900);
  cluster.network.partition([leader], cluster.ids.filter((id) => id !== leader));
  await cluster.clock.advance(400);
  assert.equal(cluster.node(leader).consensus.last.index, cluster.node(leader).applied);
});

Deno.test("leases: they get their grace after a pause of the followers that an idle leader survives", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const leader = await cluster.leader();
  const { term } = cluster.node(leader).status();
  await act(cluster, { kind: "grant", id: 1n, ttlMs: 4_000 });
  await cluster.clock.advance(3_500);
  const resume = freeze(cluster, cluster.ids.filter((id) => id !== leader));
  await cluster.clock.advance(700);
  resume();
  await cluster.clock.advance(1_500);
  assert.equal(cluster.node(leader).status().term, term);
  assert.equal(cluster.node(leader).state.leases.size, 1);
});

for (const how of ["freezes", "restarts"]) {
  Deno.test(`leases: a dead holder's ends although the node ${how} again and again`, async () => {
    const cluster = await SimCluster.started({ nodes: 1 });
    await act(cluster, { kind: "grant", id: 1n, ttlMs: 20_000 });
    await outage(cluster, 30_000);
    let rounds = 0;
    while (cluster.node("n1").state.leases.size > 0 && ++rounds < 20) {
      const resume = how === "freezes" ? freeze(cluster, cluster.ids) : () => outage(cluster, 0);
      await cluster.clock.advance(how === "freezes" ? 1_000 : 0);
      await resume();
      await cluster.clock.advance(2_200);
    }
    assert.equal(rounds, 5);
  });
}

Deno.test("leases: many that expire at once end in several entries, each with all its items", async () => {
  await withLimits({ leasesPerCommandMax: 3, expiriesPerCommandMax: 2 }, async () => {
    const cluster = await SimCluster.started({ nodes: 1 });
    const itemCounts = [3, 1, 1, 0, 0, 0, 0, 0];
    for (const [at, count] of itemCounts.entries()) {
      const lease = BigInt(at + 1);
      await act(cluster, { kind: "grant", id: lease, ttlMs: 2_000 });
      for (let item = 0; item < count; item++) {
        const key = utf8(`${lease}.${item}`);
        await act(cluster, { kind: "put", key, value: key, lease, returnsPrevious: false });
      }
    }
    await outage(cluster, 10_000);
    const { state } = cluster.node("n1");
    const before = state.now;
    await cluster.clock.until(() => state.leases.size === 0);
    const { changes = [] } = await state.changes.since(before, { countMax: 9, bytesMax: 99 }) ?? {};
    assert.deepEqual(changes.map(({ revision }) => revision - before.revision), [1, 1, 1, 2, 2]);
    assert.equal(state.applied - before.revision, 4);
  });
});

Deno.test("leases: the grace period of one does not wait for that of an earlier one", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  await act(cluster, { kind: "grant", id: 1n, ttlMs: 15_000 });
  await cluster.clock.advance(1_000);
  await act(cluster, { kind: "grant", id: 2n, ttlMs: 15_000 });
  const dueAt = cluster.clock.now() + 15_000;
  for (const waitMs of [11_600, 6_000]) {
    await cluster.clock.advance(waitMs);
    const resume = freeze(cluster, cluster.ids);
    await cluster.clock.advance(2_000);
    resume();
  }
  const lateMs = await endOf(cluster, 2n) - dueAt;
  assert.ok(lateMs >= 7_500 + 2_000 && lateMs < 10_400, `${lateMs} ms`);
  const lines = cluster.logged.get("n1")?.filter((line) => line.startsWith("expired leases"));
  const line = 'expired leases get a grace period {"reason":"the leader was paused"}';
  assert.deepEqual(lines, [line, line]);
});

for (const role of ["leader", "follower"]) {
  Deno.test(`leases: short stalls of the ${role} delay a failover only a little`, async () => {
    const cluster = await SimCluster.started({ nodes: 3 });
    const leader = await cluster.leader();
    const [dead, follower] = cluster.ids.filter((id) => id !== leader) as [string, string];
    const dueAt = cluster.clock.now() + 15_000;
    await act(cluster, { kind: "grant", id: 1n, ttlMs: 15_000 });
    cluster.kill(dead);
    await cluster.clock.advance(14_000);
    while (cluster.node(leader).state.leases.size > 0) {
      const resume = freeze(cluster, [role === "leader" ? leader : follower]);
      await cluster.clock.advance(600);
      resume();
      await cluster.clock.advance(1_000);
      assert.ok(cluster.clock.now() - dueAt < 6_000);
    }
  });
}

Deno.test("leases: a pause spares a short one also if the election timeout is long", async () => {
  const cluster = await SimCluster.started({ nodes: 1, electionTimeoutMs: 10_000 });
  await cluster.clock.advance(20_000);
  await act(cluster, { kind: "grant", id: 1n, ttlMs: 3_000 });
  const resume = freeze(cluster, cluster.ids);
  await cluster.clock.advance(3_500);
  resume();
  await cluster.clock.advance(1_000);
  assert.equal(cluster.node("n1").state.leases.size, 1);
});

Deno.test("leases: a holder that skips a renewal because of a pause can make the next", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  await act(cluster, { kind: "grant", id: 1n, ttlMs: 15_000 });
  await cluster.clock.advance(10_500);
  const resume = freeze(cluster, cluster.ids);
  await cluster.clock.advance(700);
  resume();
  await cluster.clock.advance(5_000);
  assert.equal(cluster.node("n1").state.leases.size, 1);
});
