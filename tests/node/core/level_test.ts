/** The level of a cluster whose nodes have different versions. */

import assert from "node:assert/strict";
import { LEVELS } from "../../../src/model/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";

function levels(cluster: SimCluster): number[] {
  return cluster.running.map((id) => cluster.node(id).state.level);
}

async function raise(cluster: SimCluster): Promise<void> {
  const node = cluster.node(await cluster.follower());
  const outcome = await cluster.wait(node.raiseLevel(LEVELS.max, cluster.clock.now() + 5_000));
  assert.ok(outcome.ok && outcome.value.kind === "writeApplied");
}

/** n3 has an older version, so the cluster was founded with its level. `leads`: whether n3 leads. */
async function withOldNode(leads = false): Promise<SimCluster> {
  const cluster = new SimCluster({ nodes: 3 });
  cluster.levelMax.set("n3", LEVELS.min);
  for (const id of cluster.ids) await cluster.start(id);
  await cluster.ready();
  while ((await cluster.leader() === "n3") !== leads) {
    const leader = await cluster.leader();
    cluster.kill(leader);
    await cluster.leader();
    await cluster.start(leader);
    await cluster.ready();
  }
  return cluster;
}

Deno.test("a new cluster has the highest level that all its nodes support", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  await cluster.put("n1", "a", "1");
  await cluster.clock.until(() => levels(cluster).every((level) => level === LEVELS.max));
  const mixed = await withOldNode();
  await mixed.put("n1", "a", "1");
  await mixed.clock.advance(5_000);
  assert.deepEqual(levels(mixed), [4, 4, 4]);
});

Deno.test("nodes can go back to an older version until the level is raised", async () => {
  const cluster = await withOldNode();
  await cluster.stop("n1");
  cluster.levelMax.set("n1", LEVELS.min);
  assert.ok((await cluster.start("n1")).ok);
  await cluster.put("n1", "a", "1");
  for (const id of ["n1", "n3"]) {
    await cluster.stop(id);
    cluster.levelMax.delete(id);
    assert.ok((await cluster.start(id)).ok);
  }
  await cluster.ready();
  await raise(cluster);
  await cluster.clock.until(() => levels(cluster).every((level) => level === LEVELS.max));
  assert.ok(cluster.logged.get("n1")?.includes('level raised {"level":5,"to":5}'));
  await cluster.stop("n1");
  cluster.levelMax.set("n1", LEVELS.min);
  const started = await cluster.start("n1");
  assert.match(
    started.ok ? "started" : started.error.reason,
    /data has format version 5, but this version/,
  );
});

Deno.test("a leader of an older version refuses to raise the level", async () => {
  const cluster = await withOldNode(true);
  const node = cluster.node(await cluster.follower());
  const outcome = await cluster.wait(node.raiseLevel(LEVELS.max, cluster.clock.now() + 5_000));
  assert.match(
    outcome.ok ? "raised" : outcome.error.reason,
    /cannot read .* it is of format version 5/,
  );
});

Deno.test("a node of an older version never receives the entry that raises the level (N9)", async () => {
  const cluster = await withOldNode();
  await cluster.put("n1", "a", "1");
  await raise(cluster);
  await cluster.clock.until(() =>
    levels(cluster).filter((level) => level === LEVELS.max).length === 2
  );
  await cluster.put("n1", "b", "2");
  await cluster.clock.advance(5_000);
  assert.deepEqual([...cluster.halted], []);
  const old = cluster.node("n3");
  assert.equal(old.state.level, LEVELS.min);
  assert.match(old.status().trouble ?? "", /the version of Keva on n3 is too old for this cluster/);
  await cluster.stop("n3");
  cluster.levelMax.delete("n3");
  await cluster.start("n3");
  await cluster.clock.until(() => cluster.node("n3").state.level === LEVELS.max);
});

Deno.test("a node that catches up by a snapshot takes over its level", async () => {
  const cluster = new SimCluster({ nodes: 3, snapshotEntries: 20 });
  for (const id of cluster.ids) cluster.levelMax.set(id, LEVELS.min);
  for (const id of cluster.ids) await cluster.start(id);
  await cluster.ready();
  for (const id of cluster.ids) {
    await cluster.stop(id);
    cluster.levelMax.delete(id);
    await cluster.start(id);
    await cluster.ready();
  }
  await cluster.stop("n3");
  await raise(cluster);
  for (let at = 0; at < 100; at++) await cluster.put("n1", `key ${at}`, "value");
  await cluster.start("n3");
  await cluster.clock.until(() => cluster.node("n3").state.level === LEVELS.max);
  await cluster.stop("n3");
  assert.equal(cluster.disk("n3").read("data/identity", 4096)[5], LEVELS.max);
});
