/** Nodes that have joined follow the key files of the founders. */

import assert from "node:assert/strict";
import { firstKey, SimCluster } from "../../support/sim_cluster.ts";

const FOUNDERS = ["n1", "n2", "n3"];

async function grown() {
  const cluster = await SimCluster.started({ nodes: 3, isKeyed: true });
  for (const id of ["n4", "n5"]) await cluster.grow(id, "n1");
  const leader = await cluster.leader();
  return { cluster, leader, honest: FOUNDERS.filter((id) => id !== leader) as [string, string] };
}

/** Gives the founders `at` files in which `id` has `keys`. */
function edit(cluster: SimCluster, at: readonly string[], id: string, keys: Uint8Array[]): void {
  const files = new Map(FOUNDERS.map((one) => [one, one === id ? keys : [firstKey(one)]]));
  for (const founder of at) {
    cluster.keysInFiles.set(founder, files);
    if (cluster.isRunning(founder)) cluster.node(founder).authorise(files);
  }
}

function trusts(cluster: SimCluster, at: string, id: string): boolean {
  return Boolean(cluster.node(at).linkKeys().authorised?.get(id)?.length);
}

Deno.test("a revoked founder is shut out by all, also while the other founders are down", async () => {
  const { cluster, leader, honest } = await grown();
  edit(cluster, honest, leader, []);
  await cluster.clock.until(() => /key revoked for all/.test(`${[...cluster.logged.values()]}`));
  for (const id of honest) assert.ok((await cluster.put(id, "later", "secret")).ok);
  await cluster.clock.advance(1_000);
  for (const id of [...honest, "n4", "n5"]) cluster.crash(id);
  for (const id of ["n4", "n5"]) await cluster.start(id);
  await cluster.clock.advance(20_000);
  assert.equal(cluster.peek(leader, "later"), undefined);
  assert.equal(cluster.node("n4").status().leader, null);
});

Deno.test("a founder whose key is put back into the files takes part again", async () => {
  const { cluster, leader, honest } = await grown();
  edit(cluster, honest, leader, []);
  await cluster.clock.advance(10_000);
  assert.ok(!trusts(cluster, "n4", leader));
  edit(cluster, honest, leader, [firstKey(leader)]);
  await cluster.clock.until(() => trusts(cluster, "n4", leader) && trusts(cluster, "n5", leader));
  assert.ok((await cluster.put(leader, "back", "x", 20_000)).ok);
});

Deno.test("a mistake in the files of one founder shuts nobody out", async () => {
  const { cluster, leader, honest } = await grown();
  edit(cluster, [honest[0]], leader, []);
  await cluster.clock.advance(10_000);
  assert.ok(trusts(cluster, "n4", leader));
});

Deno.test("a founder that gets a new key while it is down is accepted by joined nodes", async () => {
  const { cluster, honest: [id] } = await grown();
  cluster.kill(id);
  cluster.keys.set(id, firstKey("next"));
  edit(cluster, FOUNDERS, id, [firstKey("next")]);
  await cluster.start(id);
  await cluster.clock.until(() => cluster.node(id).linkKeys().peers.every(({ isUp }) => isUp));
});

Deno.test("files do not revoke the keys of joined nodes, or of the only founder", async () => {
  const { cluster } = await grown();
  assert.ok(cluster.node("n1").keepsTrusting("n4", cluster.keys.get("n4") as Uint8Array));
  assert.ok(!cluster.node("n1").keepsTrusting("n2", firstKey("n2")));
  const small = await SimCluster.started({ nodes: 1, isKeyed: true });
  await small.grow("n2", "n1");
  assert.ok(small.node("n1").keepsTrusting("n1", firstKey("n1")));
});
