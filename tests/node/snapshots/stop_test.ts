/** A stopped node has released its data directory, so it must not write snapshots into it. */

import assert from "node:assert/strict";
import { SimCluster } from "../../support/sim_cluster.ts";
import { withLimits } from "../../support/with_limits.ts";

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

Deno.test("A node that stops waits for the snapshot that it has received", () =>
  withLimits({ logTailEntries: 1 }, async () => {
    const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 10 });
    const leader = await cluster.leader();
    const late = cluster.ids.find((id) => id !== leader) as string;
    cluster.crash(late);
    for (let at = 0; at < 50; at++) assert.ok((await cluster.put(leader, `key${at}`, "x")).ok);
    await cluster.clock.advance(1_000);
    await cluster.start(late);
    const node = cluster.node(late);
    const store = node.parts.directory.snapshots;
    const receive = store.receive.bind(store);
    let isFinishing = false;
    store.receive = (...args) => {
      const receiver = receive(...args);
      assert.ok(receiver.ok);
      const finish = receiver.value.finish.bind(receiver.value);
      receiver.value.finish = async () => {
        isFinishing = true;
        await new Promise<void>((resolve) => cluster.clock.after(1_000, resolve));
        return await finish();
      };
      return receiver;
    };
    await cluster.clock.until(() => isFinishing);
    await cluster.wait(node.stop(0));
    const files = cluster.disk(late).list("data/snapshots");
    await cluster.clock.advance(2_000);
    assert.deepEqual(cluster.disk(late).list("data/snapshots"), files);
  }));

Deno.test("A node that has stopped deletes no old snapshots", async () => {
  const { cluster, snapshots, files } = await started();
  for (const key of ["a", "b"]) {
    await cluster.put("n1", key, "x");
    const opened = await cluster.wait(snapshots.upToDate());
    assert.ok(opened.ok);
    opened.value.close();
    await cluster.clock.advance(1_000);
  }
  const node = cluster.node("n1");
  await cluster.wait(node.stop(0));
  const before = files();
  assert.equal(before.length, 2);
  await cluster.wait(node.parts.retention.referenceStored(node.consensus.snapshot.index));
  assert.deepEqual(files(), before);
});

Deno.test("A stop ends only when the data directory is free, also after a halt or another stop", async () => {
  for (const before of ["halt", "stop"]) {
    const { cluster } = await started();
    const node = cluster.node("n1");
    const disk = cluster.disk("n1");
    disk.schedule = (complete) => void cluster.clock.after(300, complete);
    const { directory } = node.parts;
    const release = directory.release.bind(directory);
    let isReleased = false;
    directory.release = () => release().then(() => void (isReleased = true));
    void cluster.offer("n1", "late", "x");
    await cluster.clock.advance(10);
    if (before === "halt") node.parts.halt("removed");
    else void node.stop(0);
    assert.ok(await cluster.wait(node.stop(0).then(() => isReleased)), before);
  }
});

Deno.test("A node that stops no longer waits to delete its log", async () => {
  const { cluster, snapshots } = await started();
  const { retention } = cluster.node("n1").parts;
  const opened = await cluster.wait(snapshots.upToDate());
  assert.ok(opened.ok);
  opened.value.close();
  retention.holdForBackup(0, { isSaving: true });
  void retention.dropCovered();
  await cluster.clock.advance(1);
  assert.ok(retention.waitsForBackup);
  await cluster.wait(cluster.node("n1").stop(0));
  assert.ok(!retention.isDropping);
});
