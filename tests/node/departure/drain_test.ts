/** A drained node can be stopped without failed requests. Otherwise it refuses to be drained. */

import assert from "node:assert/strict";
import type { Result } from "../../../src/base/mod.ts";
import { ELECTION_TIMEOUT_MS, SimCluster } from "../../support/sim_cluster.ts";

function drain(
  cluster: SimCluster,
  id: string,
  timeoutMs = 5_000,
): Promise<Result<readonly string[], string>> {
  return cluster.wait(cluster.node(id).drain(cluster.clock.now() + timeoutMs));
}

function others(cluster: SimCluster, id: string): string[] {
  return cluster.ids.filter((other) => other !== id);
}

Deno.test("drain: a leader hands over, finishes its writes and still works for proxies", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const leader = await cluster.leader();
  const offered = [1, 2, 3].map((n) => cluster.offer(leader, `key ${n}`, "value"));
  assert.deepEqual(await drain(cluster, leader), { ok: true, value: others(cluster, leader) });
  for (const outcome of await cluster.wait(Promise.all(offered))) assert.ok(outcome.ok);
  assert.notEqual(await cluster.leader(), leader);
  assert.equal(cluster.node(leader).status().drained, true);
  const { outage, departure } = cluster.node(leader);
  assert.deepEqual([outage?.code, outage?.effect, departure], ["stopping", "none", "drained"]);
  assert.ok((await cluster.put(leader, "key", "value")).ok);
  assert.equal(await cluster.get(leader, "key"), "value");
  for (const id of others(cluster, leader)) assert.equal(await cluster.get(id, "key 3"), "value");

  await cluster.stop(leader);
  await cluster.start(leader);
  assert.equal(await cluster.get(leader, "key 1"), "value", "a restart returns it to service");
});

Deno.test("drain: a node that the majority needs refuses, with the numbers, and goes on", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const leader = await cluster.leader();
  const [second, third] = others(cluster, leader) as [string, string];
  cluster.crash(third);
  assert.deepEqual(await drain(cluster, leader), {
    ok: false,
    error: `without ${leader}, 1 of 3 nodes would be healthy and up to date, and writes need 2: ` +
      `${third} cannot be reached`,
  });
  assert.equal(await cluster.leader(), leader);
  assert.equal(cluster.node(leader).status().drained, undefined);
  assert.equal((await cluster.put(leader, "key", "value")).ok, true);

  const drained = cluster.node(second).drain(cluster.clock.now() + 60_000);
  await cluster.clock.advance(5_000);
  await cluster.start(third);
  assert.equal((await cluster.wait(drained)).ok, true, "it waits for the node that is missing");
});

Deno.test("drain: a node that lags behind does not count", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const leader = await cluster.leader();
  const [second, third] = others(cluster, leader) as [string, string];
  cluster.network.route(leader, third).hold();
  cluster.network.route(second, third).hold();
  for (let n = 0; n < 5; n++) assert.ok((await cluster.put(leader, `key ${n}`, "value")).ok);
  const refused = await drain(cluster, second, ELECTION_TIMEOUT_MS);
  assert.match(refused.ok ? "" : refused.error, new RegExp(`1 of 3 .*: ${third} `));
  cluster.network.heal();
  assert.equal((await drain(cluster, second, 60_000)).ok, true);
});

Deno.test("drain: a node with a full disk counts only nodes with what it has not stored", async () => {
  const cluster = await SimCluster.started({ nodes: 5 });
  const leader = await cluster.leader();
  const [full, slow, ...complete] = others(cluster, leader) as [string, string];
  const disk = cluster.disk(full);
  disk.faults.capacityBytes = disk.usedBytes;
  assert.ok((await cluster.put(leader, "key 0", "long value ".repeat(50_000))).ok);
  await cluster.clock.until(() => cluster.node(full).status().diskFull);
  await cluster.clock.until(() => cluster.node(slow).applied === cluster.node(leader).applied);
  cluster.network.route(leader, slow).hold();
  assert.ok((await cluster.put(leader, "key 1", "value")).ok);
  assert.equal(await cluster.get(full, "key 1"), "value");
  const drained = await drain(cluster, full, ELECTION_TIMEOUT_MS);
  assert.deepEqual(drained.ok && drained.value.toSorted(), [leader, ...complete].sort());
});

Deno.test("drain: of two nodes at the same time, at most one can be stopped", async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const conditions = { delayMsMin: 0, delayMsMax: 5 };
    const cluster = await SimCluster.started({ nodes: 3, seed, conditions });
    const ends = cluster.clock.now() + 3_000;
    const pair = seed % 2 === 0 ? ["n1", "n2"] : ["n2", "n3"];
    const both = pair.map((id) => cluster.node(id).drain(ends));
    const drained = (await cluster.wait(Promise.all(both))).filter(({ ok }) => ok);
    assert.equal(drained.length, 1, `seed ${seed}`);
    const third = cluster.ids.find((id) => !pair.includes(id)) as string;
    assert.match(
      JSON.stringify(await drain(cluster, third, 500)),
      /is drained/,
      "and a third one afterwards neither",
    );
  }
});

Deno.test("drain: a cluster of five loses two nodes, but no third", async () => {
  const cluster = await SimCluster.started({ nodes: 5 });
  assert.equal((await drain(cluster, "n1")).ok, true);
  assert.deepEqual(await drain(cluster, "n2"), { ok: true, value: ["n3", "n4", "n5"] });
  assert.equal((await drain(cluster, "n3", 500)).ok, false);
  assert.ok(["n3", "n4", "n5"].includes(await cluster.leader()));
  for (const id of ["n1", "n2"]) await cluster.stop(id);
  assert.equal((await cluster.put("n3", "key", "value")).ok, true);
});

Deno.test("drain: the only node of a cluster is needed", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  const refused = await drain(cluster, "n1", 100);
  assert.match(refused.ok ? "" : refused.error, /^without n1, 0 of 1 nodes/);
  assert.equal((await cluster.put("n1", "key", "value")).ok, true);
});

Deno.test("drain: a drained node leads only while no other node can", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  assert.equal((await drain(cluster, "n1")).ok, true);
  const leads = (id: string) => cluster.node(id).status().role === "leader";
  const leader = await cluster.leader();
  const follower = leader === "n2" ? "n3" : "n2";
  cluster.crash(leader);
  await cluster.clock.until(() => leads(follower));
  assert.equal((await cluster.put(follower, "key", "value")).ok, true);
  await cluster.clock.advance(5 * ELECTION_TIMEOUT_MS);
  assert.ok(leads(follower));
});

Deno.test("drain: its end returns the node to service", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const changes: boolean[] = [];
  const node = cluster.node("n2");
  node.outages.listen(() => changes.push(node.outage !== null));
  assert.equal((await drain(cluster, "n2")).ok, true);
  assert.equal((await drain(cluster, "n2")).ok, true, "repeating it changes nothing");
  await cluster.wait(node.endDrain());
  assert.equal((await cluster.put("n2", "key", "value")).ok, true);
  assert.equal(await cluster.get("n2", "key"), "value");
  assert.deepEqual(changes, [true, false]);
  cluster.crash("n3");
  const refused = node.drain(cluster.clock.now() + 500);
  await cluster.wait(node.endDrain());
  assert.equal((await refused).ok, false);
  assert.deepEqual(changes, [true, false]);
});

Deno.test("drain: a second call does not get the outdated answer of one in progress", async () => {
  for (let pauseMs = 50; pauseMs < 500; pauseMs += 100) {
    const cluster = await SimCluster.started({ nodes: 3 });
    const leader = await cluster.leader();
    const [drained, slow] = others(cluster, leader) as [string, string];
    cluster.network.route(slow, drained).set({ delayMsMin: 200, delayMsMax: 200 });
    void cluster.node(drained).drain(cluster.clock.now() + 5_000);
    await cluster.clock.advance(pauseMs);
    cluster.network.route(leader, slow).hold();
    assert.ok((await cluster.put(leader, "key", "value")).ok);
    assert.ok(!(await drain(cluster, drained)).ok, `${slow} counts although it lacks a write`);
  }
});

Deno.test("drain: a node that is stopping does not count", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const [drained, stopping] = others(cluster, await cluster.leader()) as [string, string];
  void cluster.node(stopping).stop(20_000, () => new Promise(() => {}));
  const answer = await drain(cluster, drained);
  assert.match(answer.ok ? "both may stop" : answer.error, /is stopping/);
});

Deno.test("drain: the only node refuses at once, so that its stop is not delayed", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  const [id, startedAt] = [await cluster.leader(), cluster.clock.now()];
  assert.equal((await drain(cluster, id)).ok, false);
  assert.ok(cluster.clock.now() - startedAt < ELECTION_TIMEOUT_MS);
});
