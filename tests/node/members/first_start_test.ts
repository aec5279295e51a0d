/** A new cluster that starts with a majority of its nodes. */

import assert from "node:assert/strict";
import { SimCluster, type SimClusterOptions } from "../../support/sim_cluster.ts";

const LONG_MS = 30_000;

/** The first `count` nodes run, and have acknowledged `key`. */
async function begun(count: number, options: Partial<SimClusterOptions> = {}): Promise<SimCluster> {
  const cluster = new SimCluster({ nodes: 3, bootstrap: "majority", ...options });
  for (const id of cluster.ids.slice(0, count)) await cluster.start(id);
  await cluster.ready();
  assert.ok((await cluster.put("n1", "key", "first")).ok);
  await cluster.clock.advance(1_000);
  return cluster;
}

function isBound(cluster: SimCluster, id: string): boolean {
  const { registry, membership, parts } = cluster.node(id);
  const isOwn = (one: { directory: string }) => one.directory === parts.registry.self.directory;
  return membership.voters.some(isOwn) && registry?.entries.some(isOwn) === true;
}

for (const isKeyed of [false, true]) {
  Deno.test(`first start: late nodes follow by themselves, keys: ${isKeyed}`, async () => {
    const cluster = await begun(3, { nodes: 5, isKeyed, snapshotEntries: 4 });
    const { origin } = cluster.node("n1");
    assert.notEqual(origin, null);
    for (const id of ["n4", "n5"]) {
      await cluster.start(id);
      assert.equal(await cluster.get(id, "key", LONG_MS), "first");
      await cluster.clock.until(() => isBound(cluster, id));
      assert.equal(cluster.node(id).origin, origin);
    }
    assert.deepEqual(cluster.node("n5").registry?.entries.map(({ id }) => id), cluster.ids);
    for (const id of ["n1", "n2"]) cluster.crash(id);
    await cluster.ready();
    assert.ok((await cluster.put("n5", "key", "second", LONG_MS)).ok);
  });
}

Deno.test("first start: a late node makes a majority with one that has the data", async () => {
  const cluster = await begun(2);
  cluster.crash("n2");
  await cluster.start("n3");
  assert.equal(await cluster.get("n3", "key", LONG_MS), "first");
});

Deno.test("first start: a late node that then loses its disk is refused", async () => {
  const cluster = await begun(2);
  await cluster.start("n3");
  await cluster.clock.until(() => isBound(cluster, "n3"));
  cluster.crash("n3");
  cluster.wipe("n3");
  await cluster.start("n3");
  await cluster.clock.advance(LONG_MS);
  assert.match(cluster.node("n3").status().trouble ?? "", /is bound to data directory/);
});

Deno.test("first start: an emptied node that a stale one takes for late is not told it was removed", async () => {
  const cluster = await begun(2);
  cluster.crash("n2");
  await cluster.start("n3");
  await cluster.clock.until(() => isBound(cluster, "n3"));
  for (const id of ["n1", "n3"]) cluster.crash(id);
  cluster.wipe("n3");
  for (const id of ["n2", "n3"]) await cluster.start(id);
  await cluster.clock.until(() => cluster.node("n3").parts.registry.newest !== null);
  cluster.crash("n2");
  await cluster.start("n1");
  await cluster.clock.advance(LONG_MS);
  assert.match(cluster.node("n3").status().trouble ?? "", /is bound to data directory/);
});

Deno.test("first start: a node that has never run can be removed, or come after others have joined", async () => {
  const cluster = await begun(3, { nodes: 5 });
  const removed = cluster.node("n1").memberOperations.remove("n5", cluster.terms());
  assert.deepEqual((await cluster.wait(removed)).ok, true);
  await cluster.grow("n6", "n1");
  await cluster.start("n4");
  await cluster.clock.until(() => isBound(cluster, "n4"));
  const voters = cluster.node("n4").membership.voters.map(({ id }) => id);
  assert.deepEqual(voters.sort(), ["n1", "n2", "n3", "n4", "n6"]);
});

Deno.test("first start: a waiting node names the setting", async () => {
  for (const [bootstrap, count] of [["all", 2], ["majority", 1]] as const) {
    const cluster = new SimCluster({ nodes: 3, bootstrap });
    for (const id of cluster.ids.slice(0, count)) await cluster.start(id);
    await cluster.clock.advance(LONG_MS);
    const { leader, trouble } = cluster.node("n1").status();
    assert.equal(leader, null);
    assert.match(trouble ?? "", /cluster\.bootstrap/);
  }
});

Deno.test("first start: emptied nodes found nothing while a node with data runs", async () => {
  const cluster = await begun(3);
  for (const id of ["n2", "n3"]) {
    cluster.crash(id);
    cluster.wipe(id);
  }
  for (const id of ["n2", "n3"]) await cluster.start(id);
  await cluster.clock.advance(LONG_MS);
  assert.deepEqual(cluster.ids.map((id) => cluster.node(id).leader), [null, null, null]);
});

for (const count of [2, 3]) {
  Deno.test(`first start: a node keeps the data of an earlier cluster of ${count}`, async () => {
    const cluster = await begun(count);
    for (const id of cluster.running) cluster.crash(id);
    for (const id of ["n2", "n3"]) cluster.wipe(id);
    for (const id of ["n2", "n3"]) await cluster.start(id);
    await cluster.ready();
    await cluster.start("n1");
    await cluster.clock.advance(LONG_MS);
    assert.equal(typeof await cluster.get("n1", "key"), "object", "it answers no read");
    assert.match(cluster.node("n1").outage?.reason ?? "", /another cluster/, "nor a stale one");
    assert.equal(cluster.peek("n1", "key"), "first");
    assert.match(
      cluster.node("n1").status().trouble ?? "",
      /data of another cluster.*keva recover/,
    );
    assert.equal(await cluster.get("n2", "key"), undefined);
    assert.deepEqual(cluster.node("n2").status().forks?.map(({ id }) => id), ["n1"]);

    cluster.crash("n1");
    cluster.wipe("n1");
    await cluster.start("n1");
    await cluster.clock.until(() => isBound(cluster, "n1"));
    assert.equal(cluster.node("n2").status().forks, undefined);
  });
}
