/** Which nodes can form a cluster after a restore, and what they have. */

import assert from "node:assert/strict";
import { utf8 } from "../../../../src/base/mod.ts";
import { SimCluster } from "../../../support/sim_cluster.ts";
import { StoredBackup } from "../../../support/stored_backup.ts";

/** Long enough for every election and reconnection. */
const LONG_MS = 90_000;

async function withBackup(): Promise<{ cluster: SimCluster; backup: StoredBackup }> {
  const cluster = await SimCluster.started({ nodes: 3 });
  assert.ok((await cluster.put("n1", "key", "saved")).ok);
  await cluster.converged();
  return { cluster, backup: await StoredBackup.of(cluster, "n1") };
}

/** Replaces the data of stopped nodes by that of the backup. */
async function restore(cluster: SimCluster, backup: StoredBackup, ids: readonly string[]) {
  for (const id of ids) {
    cluster.wipe(id);
    await backup.restoreTo(cluster, id);
  }
}

async function startAll(cluster: SimCluster): Promise<void> {
  for (const id of cluster.ids) if (!cluster.isRunning(id)) await cluster.start(id);
}

function crashAll(cluster: SimCluster): void {
  for (const id of cluster.running) cluster.crash(id);
}

async function assertLeaderless(cluster: SimCluster): Promise<void> {
  for (let time = 0; time < LONG_MS; time += 5_000) {
    await cluster.clock.advance(5_000);
    for (const id of cluster.running) assert.equal(cluster.node(id).status().leader, null, id);
  }
}

Deno.test("restored nodes work only with nodes that were restored from the same backup", async () => {
  const { cluster, backup } = await withBackup();
  assert.ok((await cluster.put("n1", "key", "later")).ok);
  const other = await StoredBackup.of(cluster, "n1");
  crashAll(cluster);
  await restore(cluster, backup, ["n1", "n2"]);
  await startAll(cluster); // n3 has its old data.
  await assertLeaderless(cluster);
  assert.match(cluster.node("n3").status().trouble ?? "", /not restored from the same backup/);
  for (const prepare of [() => restore(cluster, other, ["n3"]), () => cluster.wipe("n3")]) {
    cluster.crash("n3");
    await prepare();
    await startAll(cluster);
    await assertLeaderless(cluster);
  }
  cluster.crash("n3");
  await restore(cluster, backup, ["n3"]);
  await startAll(cluster);
  await cluster.ready();
  for (const id of cluster.ids) assert.equal(await cluster.get(id, "key"), "saved");
});

Deno.test("two restores of one backup never mix their data", async () => {
  const { cluster, backup } = await withBackup();
  crashAll(cluster);
  await restore(cluster, backup, cluster.ids);
  await startAll(cluster);
  await cluster.ready();
  assert.ok((await cluster.put("n1", "key", "acknowledged")).ok);
  crashAll(cluster);
  await restore(cluster, backup, ["n3"]);
  await startAll(cluster);
  assert.equal(await cluster.get("n2", "key", 30_000), "acknowledged");
  assert.equal(cluster.node("n3").status().leader, null);
  crashAll(cluster);
  // With n3, it would be a majority that lacks the acknowledged write.
  await restore(cluster, backup, ["n2"]);
  await startAll(cluster);
  await assertLeaderless(cluster);
  const { trouble } = cluster.node("n2").status();
  assert.match(trouble ?? "", /refuse n2 .*n2 is bound to data directory/);
});

Deno.test("a restored cluster has the policy and requests of the old one, and resets its watches", async () => {
  const { cluster } = await withBackup();
  const rule = {
    kind: "setRecord",
    of: "policy",
    name: "rule",
    body: utf8("p, a, b, read"),
  } as const;
  const put = { kind: "put", key: utf8("once"), value: utf8("1"), contentType: "" } as const;
  const named = { checks: [], mutations: [rule, put], request: "order-7" };
  const deadlineAt = cluster.clock.now() + 5_000;
  const first = await cluster.wait(cluster.node("n1").execute(named, deadlineAt));
  assert.ok(first.ok && first.value.kind === "writeApplied");
  const cursor = cluster.node("n1").state.now;
  const backup = await StoredBackup.of(cluster, "n1");
  crashAll(cluster);
  await restore(cluster, backup, cluster.ids);
  await startAll(cluster);
  await cluster.ready();
  const { state } = cluster.node("n2");
  assert.deepEqual(state.records("policy").map(({ name }) => name), ["rule"]);
  assert.equal(state.changes.since(cursor, { countMax: 10, bytesMax: 1_000 }), null);
  const again = await cluster.wait(cluster.node("n2").execute(named, cluster.clock.now() + 5_000));
  assert.ok(again.ok && again.value.kind === "repeated");
  assert.deepEqual(again.value.first, first.value);
});

Deno.test("a second restore continues above the revisions of the first", async () => {
  const { cluster, backup } = await withBackup();
  const revisionOfNewWrite = async () => {
    await startAll(cluster);
    await cluster.ready();
    assert.ok((await cluster.put("n1", "key", "new")).ok);
    return cluster.node("n1").status().applied;
  };
  crashAll(cluster);
  await restore(cluster, backup, cluster.ids);
  const afterRevision = await revisionOfNewWrite();
  crashAll(cluster);
  for (const id of cluster.ids) {
    cluster.wipe(id);
    assert.ok((await backup.tryRestore(cluster, id, { afterRevision })).ok);
  }
  assert.ok(await revisionOfNewWrite() > afterRevision + 1e12);
});
