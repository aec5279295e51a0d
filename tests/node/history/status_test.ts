/** Why a node says that its history ends, also after it has forgotten the cause. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { ERASURE } from "../../../src/state/kv/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { StoredBackup } from "../../support/stored_backup.ts";
import { valueOf } from "../../support/value_of.ts";

const OPTIONS = { nodes: 1, historyBytes: 100_000 };

async function write(cluster: SimCluster, author: string, times: number): Promise<void> {
  const put = {
    kind: "put",
    key: utf8(author),
    value: new Uint8Array(1_000),
    contentType: "",
  } as const;
  for (let left = times; left > 0; left--) {
    valueOf(
      await cluster.wait(
        cluster.node("n1").execute({ checks: [], mutations: [put], author }, Infinity),
      ),
    );
  }
}

async function restart(cluster: SimCluster): Promise<void> {
  await cluster.dropLog("n1");
  await cluster.stop("n1");
  await cluster.start("n1");
}

async function settled(cluster: SimCluster, id = "n1") {
  await cluster.clock.advance(20_000);
  return cluster.node(id).metrics().status.history ?? assert.fail("no history");
}

Deno.test("the status names a caller only if it stands out in a history that is cut", async () => {
  const cluster = await SimCluster.started(OPTIONS);
  await write(cluster, "shop", 80);
  const young = await settled(cluster);
  assert.deepEqual([young.endedBy, young.mainAuthor], ["start", undefined]);
  await write(cluster, "shop", 80);
  assert.equal((await settled(cluster)).mainAuthor?.name, "shop");
  for (const name of "abcdefgh") await write(cluster, name, 60);
  assert.equal((await settled(cluster)).mainAuthor, undefined);
});

Deno.test("a full history is reported after a restart, and by a node that has fetched it", async () => {
  const cluster = await SimCluster.started(OPTIONS);
  await write(cluster, "shop", 160);
  await restart(cluster);
  assert.equal((await settled(cluster)).endedBy, "size");
  await cluster.grow("n2", "n1");
  assert.equal((await settled(cluster, "n2")).endedBy, "size");
});

Deno.test("a history that has grown since an erasure is not taken to be cut", async () => {
  const cluster = await SimCluster.started(OPTIONS);
  await write(cluster, "shop", 160);
  const node = cluster.node("n1");
  valueOf(await cluster.wait(node.execute(ERASURE.update(node.state, null), Infinity)));
  assert.equal((await settled(cluster)).endedBy, "erasure");
  await write(cluster, "shop", 70);
  await restart(cluster);
  assert.equal((await settled(cluster)).endedBy, "erasure");
});

Deno.test("the history of a restored cluster counts as cut only once it has dropped changes", async () => {
  const cluster = await SimCluster.started(OPTIONS);
  await write(cluster, "shop", 160);
  const backup = await StoredBackup.of(cluster, "n1");
  cluster.crash("n1");
  cluster.wipe("n1");
  await backup.restoreTo(cluster, "n1");
  await cluster.start("n1");
  assert.equal((await settled(cluster)).endedBy, "start");
  for (const endedBy of ["start", "size"]) {
    await write(cluster, "shop", 70);
    await restart(cluster);
    assert.equal((await settled(cluster)).endedBy, endedBy);
  }
});

Deno.test("the first writer after a restart or a join is not blamed for the history", async () => {
  const cluster = await SimCluster.started(OPTIONS);
  await write(cluster, "shop", 160);
  await restart(cluster);
  await cluster.ready();
  await cluster.grow("n2", "n1");
  await write(cluster, "bank", 2);
  for (const id of ["n1", "n2"]) {
    assert.equal((await settled(cluster, id)).mainAuthor?.name, "shop", id);
  }
});
