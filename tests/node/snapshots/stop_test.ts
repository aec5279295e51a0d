/** A stopped node has released its data directory, so it must not write snapshots into it. */

import assert from "node:assert/strict";
import { SimCluster } from "../../support/sim_cluster.ts";

async function started() {
  const cluster = await SimCluster.started({ nodes: 1 });
  for (let count = 0; count < 20; count++) await cluster.put("n1", `${count}`, "x".repeat(200_000));
  const { snapshots, node: { directory } } = cluster.node("n1").parts;
  return { cluster, snapshots, files: () => cluster.disk("n1").list(`${directory}/snapshots`) };
}

Deno.test("A node that stops gives up the snapshot that it is writing", async () => {
  const { cluster, snapshots, files } = await started();
  const before = files();
  cluster.disk("n1").schedule = (complete) => void cluster.clock.after(300, complete);
  const taking = snapshots.upToDate();
  await cluster.wait(cluster.node("n1").stop(0));
  assert.deepEqual(files(), before);
  assert.equal((await cluster.wait(taking)).ok, false);
  assert.deepEqual(files(), before);
});

Deno.test("A backup that waits for a snapshot takes none after the node has stopped", async () => {
  const { cluster, snapshots, files } = await started();
  const before = files();
  await cluster.wait(cluster.node("n1").stop(0));
  assert.deepEqual(await cluster.wait(snapshots.upToDate()), {
    ok: false,
    error: "the node has stopped",
  });
  assert.deepEqual(files(), before);
});
