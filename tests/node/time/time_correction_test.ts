/** Wrong clocks at a start, and the ways back. */

import assert from "node:assert/strict";
import { concat, limits, utf8 } from "../../../src/base/mod.ts";
import { type Command, type Lifetime, SnapshotLoader } from "../../../src/state/kv/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";
import { imageOf } from "../../support/state.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";

const HOUR_MS = 3_600_000;
const WRONG_MS = 10 * HOUR_MS;

async function run(cluster: SimCluster, command: Command) {
  const node = cluster.node(cluster.running[0] as string);
  return valueOf(await cluster.wait(node.execute(command, cluster.clock.now() + 5_000)));
}

function put(key: string, lifetime: Lifetime) {
  return { kind: "put", key: utf8(key), value: utf8("1"), contentType: "", lifetime } as const;
}

async function store(cluster: SimCluster, key: string, lifetime: Lifetime): Promise<void> {
  await run(cluster, { checks: [], mutations: [put(key, lifetime)] });
}

/** Restarts all nodes, each with its clock ahead by `aheadMs`. */
async function restart(cluster: SimCluster, aheadMs: (id: string) => number): Promise<void> {
  await cluster.converged();
  for (const id of cluster.ids) cluster.kill(id);
  const starting = cluster.ids.map((id) => cluster.launch(id));
  for (const id of cluster.ids) cluster.host(id).wallOffsetMs = aheadMs(id);
  for (const start of starting) valueOf(await cluster.wait(start));
  await cluster.ready();
  await run(cluster, { checks: [], mutations: [] });
}

function setClocks(cluster: SimCluster, aheadMs: number): void {
  for (const id of cluster.ids) cluster.host(id).wallOffsetMs = aheadMs;
}

function offMs(cluster: SimCluster): number {
  const times = cluster.running.map((id) => cluster.node(id).clusterTimeMs);
  return Math.max(...times.map((ms) => Math.abs(ms - cluster.clock.wallTime())));
}

/** `expiresMs` is `leftMs` from now, by the true time. */
function assertLeft(cluster: SimCluster, expiresMs: number | undefined, leftMs: number): void {
  const actualMs = (expiresMs ?? NaN) - cluster.clock.wallTime();
  assert.ok(Math.abs(actualMs - leftMs) < 10_000, `${actualMs} ms are left, not ${leftMs}`);
}

function endOf(cluster: SimCluster, key: string): number | undefined {
  return cluster.node("n1").state.find(utf8(key))?.expiresMs;
}

function sync(cluster: SimCluster, id = "n1") {
  return cluster.wait(cluster.node(id).correctTime(cluster.clock.now() + 5_000));
}

for (const nodes of [1, 3]) {
  for (const how of ["are set right", "are right at the next start"]) {
    Deno.test(`time: a start ahead is undone when the clocks of ${nodes} ${how}`, async () => {
      const cluster = await SimCluster.started({ nodes, snapshotEntries: 4 });
      const atMs = cluster.clock.wallTime() + HOUR_MS;
      await store(cluster, "old", { atMs });
      await store(cluster, "old long", { afterMs: 24 * HOUR_MS });
      await run(cluster, { action: { kind: "grant", id: 1n, ttlMs: HOUR_MS } });
      await restart(cluster, () => WRONG_MS);
      await store(cluster, "ttl", { afterMs: 600_000 });
      await store(cluster, "until", { atMs });
      const grant = { action: { kind: "grant", id: 2n, ttlMs: 600_000 }, request: "r" } as const;
      await run(cluster, grant);
      await cluster.clock.advance(3_000);
      if (how === "are set right") setClocks(cluster, 0);
      else await restart(cluster, () => 0);
      await cluster.clock.until(() => offMs(cluster) < 100, 2_000);

      const { state } = cluster.node("n1");
      assert.deepEqual([endOf(cluster, "old"), endOf(cluster, "until")], [atMs, atMs]);
      assertLeft(cluster, endOf(cluster, "old long"), 24 * HOUR_MS);
      assertLeft(cluster, endOf(cluster, "ttl"), 600_000);
      assertLeft(cluster, state.leases.get(1n)?.expiresMs, HOUR_MS);
      assertLeft(cluster, state.leases.get(2n)?.expiresMs, 600_000);
      assertLeft(cluster, state.request("r")?.timeMs, 0);
      assert.equal((await run(cluster, grant)).kind, "repeated");

      await restart(cluster, () => 0);
      await store(cluster, "new", { atMs: cluster.clock.wallTime() + 30_000 });
      await cluster.clock.advance(29_000);
      assert.equal(cluster.peek("n1", "new"), "1");
      await cluster.clock.until(() => cluster.peek("n1", "new") === undefined, 1_250);
      await cluster.converged();
      assert.equal(new Set(cluster.digests()).size, 1);
    });
  }
}

Deno.test("time: after a long stop, what has expired goes as soon as clocks had time to be set", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  await store(cluster, "a", { afterMs: HOUR_MS });
  await restart(cluster, () => WRONG_MS);
  await cluster.clock.advance(19_000);
  assert.equal(cluster.peek("n1", "a"), "1");
  await cluster.clock.until(() => cluster.peek("n1", "a") === undefined, 2_000);
});

Deno.test("time: one clock of three neither causes a correction nor prevents one", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  await restart(cluster, () => WRONG_MS);
  const leader = await cluster.leader();
  cluster.host(leader).wallOffsetMs = 0;
  await cluster.clock.advance(10_000);
  assert.ok(offMs(cluster) > WRONG_MS - 100);
  setClocks(cluster, 0);
  cluster.host(leader).wallOffsetMs = WRONG_MS;
  await cluster.clock.until(() => offMs(cluster) < 100, 6_000);
});

for (const wrongMs of [WRONG_MS, -WRONG_MS]) {
  Deno.test(`time: a leader that is off by ${wrongMs} ms waits for the other clocks`, async () => {
    const conditions = { delayMsMin: 1, delayMsMax: 400 };
    const cluster = await SimCluster.started({ nodes: 3, conditions });
    for (let ledWrong = 0, round = 0; ledWrong < 3; round++) {
      await cluster.clock.advance(5_000);
      const wrong = cluster.ids[round % 3];
      await restart(cluster, (id) => id === wrong ? wrongMs : 0);
      const leader = await cluster.leader();
      if (leader === wrong) ledWrong++;
      assert.ok(Math.abs(cluster.node(leader).clusterTimeMs - cluster.clock.wallTime()) < 1_000);
    }
  });
}

for (const aheadMs of [WRONG_MS, -WRONG_MS]) {
  Deno.test(`time: on request it moves by ${aheadMs} ms, and lifetimes keep their length`, async () => {
    const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 5 });
    const keys = Array.from({ length: 35 * 100 }, (_, at) => `${at}`);
    for (let at = 0; at < keys.length; at += 100) {
      const puts = keys.slice(at, at + 100).map((key) => put(key, { afterMs: 60_000 + +key % 7 }));
      await run(cluster, { checks: [], mutations: puts });
    }
    await run(cluster, { action: { kind: "grant", id: 1n, ttlMs: 60_000 }, request: "r" });
    const invited = cluster.node("n1").memberOperations.invite("n4", cluster.terms());
    const { expiresMs: invitationEndMs } = valueOf(await cluster.wait(invited));
    const before = keys.map((key) => endOf(cluster, key) as number);
    setClocks(cluster, aheadMs);
    await cluster.clock.advance(3_000);
    assert.ok(offMs(cluster) < 100, "it has followed the clocks by itself");

    // The writes are stamped before the correction is applied, and the second request comes too late.
    const writing = cluster.clock.every(1, () => void cluster.offer("n2", "other", "1"));
    const both = cluster.ids.slice(0, 2).map((id) => cluster.node(id).correctTime(Infinity));
    const done = (await cluster.wait(Promise.all(both))).flatMap((one) => one.ok ? one.value : []);
    const byMs = done.reduce((sum, ms) => sum + ms);
    assert.ok(Math.abs(byMs - aheadMs) < 100);
    cluster.kill(await cluster.leader());
    writing.cancel();
    await cluster.start(cluster.ids.find((id) => !cluster.isRunning(id)) as string);
    setClocks(cluster, aheadMs);
    await cluster.ready();
    await cluster.clock.until(() => cluster.node("n1").state.timeSetting.move === null);
    assert.deepEqual(keys.map((key) => endOf(cluster, key)), before.map((ms) => ms + byMs));
    const node = cluster.node("n1");
    assertLeft(cluster, node.clusterTimeMs, aheadMs);
    assertLeft(cluster, node.state.leases.get(1n)?.expiresMs, aheadMs + 60_000);
    assertLeft(cluster, node.state.request("r")?.timeMs, aheadMs);
    assert.equal(node.memberList().invitations[0]?.expiresMs, invitationEndMs + byMs);
    assert.equal(valueOf(await sync(cluster)), 0);
    await restart(cluster, () => aheadMs);
    await cluster.converged();
    assert.equal(new Set(cluster.digests()).size, 1);
    await cluster.clock.advance(limits.invitationMs);
    assert.deepEqual(cluster.node("n1").memberList().invitations, []);
    assert.equal(cluster.node("n1").state.size, 1);
  });
}

for (const how of ["while they run", "at a start", "at a sync", "twice"]) {
  for (const isRestarted of [false, true]) {
    const end = isRestarted ? "at the next start" : "again";
    Deno.test(`time: clocks that are behind ${how} and right ${end} shorten nothing`, async () => {
      const cluster = await SimCluster.started({ nodes: 3 });
      await store(cluster, "old", { afterMs: 49 * HOUR_MS });
      const rightMs = 48 * HOUR_MS;
      await restart(cluster, () => rightMs);
      await store(cluster, "before", { afterMs: HOUR_MS });
      await run(cluster, { action: { kind: "grant", id: 1n, ttlMs: HOUR_MS } });
      const behindMs = how === "at a sync" ? 100 * HOUR_MS : WRONG_MS;
      if (how === "at a start") await restart(cluster, () => rightMs - behindMs);
      else setClocks(cluster, rightMs - behindMs);
      if (how === "at a sync") valueOf(await sync(cluster));
      await cluster.clock.advance(6_000);
      await store(cluster, "meanwhile", { afterMs: HOUR_MS });
      if (how === "twice") await restart(cluster, () => rightMs - behindMs / 2);
      if (isRestarted) await restart(cluster, () => rightMs);
      else setClocks(cluster, rightMs);
      await cluster.clock.advance(1_500);
      assertLeft(cluster, cluster.node("n1").clusterTimeMs, rightMs);
      await cluster.clock.advance(28_500);

      const { state, clusterTimeMs } = cluster.node("n1");
      const ends = [endOf(cluster, "before"), endOf(cluster, "meanwhile")];
      for (const endMs of [...ends, state.leases.get(1n)?.expiresMs]) {
        assertLeft(cluster, endMs, rightMs + HOUR_MS - 35_000);
      }
      assert.ok((endOf(cluster, "old") ?? 0) > clusterTimeMs + HOUR_MS - 60_000);
    });
  }
}

Deno.test("time: writes during a start ahead cost no remembered request and no lifetime", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  await store(cluster, "counter", { afterMs: 30 * HOUR_MS });
  const endMs = endOf(cluster, "counter");
  const order = { checks: [], mutations: [], request: "order" };
  await run(cluster, order);
  cluster.kill("n1");
  const starting = cluster.launch("n1");
  setClocks(cluster, 25 * HOUR_MS);
  valueOf(await cluster.wait(starting));
  // This write already waits when the leader takes the time from its clock.
  const steps = [{ kind: "append", key: utf8("counter"), value: utf8("1"), bytesMax: 2 }] as const;
  await run(cluster, { checks: [], steps, elseSteps: [], request: "other" });
  setClocks(cluster, 0);
  await cluster.clock.until(() => offMs(cluster) < 100, 6_000);
  assert.deepEqual([cluster.peek("n1", "counter"), endOf(cluster, "counter")], ["11", endMs]);
  assert.equal((await run(cluster, order)).kind, "repeated");
});

for (const isAsked of [false, true]) {
  Deno.test(`time: two starts ahead are undone ${isAsked ? "on request" : "unasked"}`, async () => {
    const cluster = await SimCluster.started({ nodes: 3 });
    for (const hours of [2, 4]) {
      await store(cluster, `before ${hours}`, { afterMs: 5 * HOUR_MS });
      await restart(cluster, () => hours * HOUR_MS);
    }
    await store(cluster, "after", { afterMs: 5 * HOUR_MS });
    setClocks(cluster, 0);
    const leader = await cluster.leader();
    if (isAsked) valueOf(await sync(cluster, cluster.ids.find((id) => id !== leader)));
    await cluster.clock.until(() => offMs(cluster) < 100, 6_000);
    for (const key of ["before 2", "before 4", "after"]) {
      assertLeft(cluster, endOf(cluster, key), 5 * HOUR_MS - 5_000);
    }
  });
}

Deno.test("time: a start ahead keeps an item that seems to have expired only just", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  await store(cluster, "a", { afterMs: HOUR_MS });
  await restart(cluster, () => HOUR_MS + 300_000);
  await cluster.clock.advance(15_000);
  assert.equal(cluster.peek("n1", "a"), "1");
});

Deno.test("time: a start ahead is recorded also if full disks delay that until another leads", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  await store(cluster, "a", { afterMs: HOUR_MS });
  valueOf(await cluster.put("n1", "too large for the spare room of the log", "x".repeat(300_000)));
  await cluster.converged();
  for (const id of cluster.ids) cluster.kill(id);
  const starting = cluster.ids.map((id) => cluster.launch(id));
  setClocks(cluster, WRONG_MS);
  for (const start of starting) valueOf(await cluster.wait(start));
  for (const id of cluster.ids) cluster.disk(id).faults.capacityBytes = cluster.disk(id).usedBytes;
  await cluster.clock.advance(8_000);
  const first = await cluster.leader();
  assert.deepEqual(cluster.node(first).state.timeSetting.jumps, []);
  cluster.kill(first);
  await cluster.clock.advance(3_000);
  for (const id of cluster.ids) cluster.disk(id).faults.capacityBytes = Infinity;
  await cluster.clock.advance(2_000);
  valueOf(await cluster.start(first));
  await cluster.ready();
  await run(cluster, { checks: [], mutations: [] });
  await cluster.clock.advance(3_000);
  assert.equal(cluster.node("n1").state.timeSetting.jumps.length, 1);
  setClocks(cluster, 0);
  await cluster.clock.advance(30_000);
  assert.equal(cluster.peek("n1", "a"), "1");
  assert.ok(offMs(cluster) < 2_000);
});

Deno.test("time: it is not set by clocks that disagree", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  cluster.host("n1").wallOffsetMs = HOUR_MS;
  cluster.host("n2").wallOffsetMs = 2 * HOUR_MS;
  const refused = await sync(cluster);
  assert.match(refused.ok ? "" : `${refused.error}`, /clocks that agree/);
  assert.ok(offMs(cluster) < 100);
});

Deno.test("time: an image keeps the expiry times that two corrections move meanwhile", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  await store(cluster, "a", { afterMs: HOUR_MS });
  const { state } = cluster.node("n1");
  const frozen = state.freeze();
  const expiresMs = endOf(cluster, "a");
  for (const aheadMs of [HOUR_MS, 2 * HOUR_MS]) {
    setClocks(cluster, aheadMs);
    valueOf(await sync(cluster));
  }
  const loader = new SnapshotLoader(nativeHash());
  for (const block of imageOf(state, frozen)) valueOf(loader.block(concat(block).slice()));
  assert.equal(valueOf(loader.finish(frozen.digest)).find(utf8("a"))?.expiresMs, expiresMs);
  assert.notEqual(endOf(cluster, "a"), expiresMs);
});

for (const isBehindFirst of [true, false]) {
  const when = isBehindFirst ? "before" : "after";
  Deno.test(`time: an item survives a start ahead if the clocks are behind ${when} it`, async () => {
    const cluster = await SimCluster.started({ nodes: 3 });
    await store(cluster, "a", { afterMs: 300_000 });
    if (isBehindFirst) {
      setClocks(cluster, -HOUR_MS);
      valueOf(await sync(cluster));
    }
    await restart(cluster, () => WRONG_MS);
    await cluster.clock.advance(3_000);
    setClocks(cluster, isBehindFirst ? 0 : -HOUR_MS);
    await cluster.clock.advance(3_000);
    assertLeft(cluster, endOf(cluster, "a"), 295_000);
    await cluster.clock.advance(60_000);
    assert.equal(cluster.peek("n1", "a"), "1");
  });
}
