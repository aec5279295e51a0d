/** What a follower tells readers and operators while it catches up. */

import assert from "node:assert/strict";
import { sleep } from "../../../src/base/mod.ts";
import { servesClients } from "../../../src/model/mod.ts";
import { diagnose } from "../../../src/model/diagnosis/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";

const MINUTES_MS = 600_000;
const VALUES = 8;
const VALUE = "x".repeat(1_000_000);

/** Restarts a follower that has missed 8 MB. By default its links need 40 seconds for them. */
async function returningFollower(from: "the log" | "a snapshot", bytesPerMs = 200) {
  const isCompacted = from === "a snapshot";
  const cluster = await SimCluster.started({
    nodes: 3,
    snapshotEntries: isCompacted ? 100 : 1_000_000,
  });
  const [leader, follower] = [await cluster.leader(), await cluster.follower()];
  cluster.kill(follower);
  for (let at = 0; at < VALUES; at++) valueOf(await cluster.put(leader, `${at}`, VALUE));
  const fillers = { length: isCompacted ? 5_000 : 0 };
  await cluster.wait(Promise.all(Array.from(fillers, () => cluster.offer(leader, "b", ""))));
  await cluster.clock.advance(2_000);
  cluster.network.set({ bytesPerMs });
  valueOf(await cluster.start(follower));
  const node = cluster.node(follower);
  await cluster.clock.until(() => node.leader === leader);

  async function read(timeoutMs: number) {
    const askedAt = cluster.clock.now();
    let isDone = false;
    const reading = node.linearize(askedAt + timeoutMs).finally(() => isDone = true);
    await cluster.clock.until(() => isDone, 2 * MINUTES_MS);
    const result = await reading;
    return { failure: result.ok ? undefined : result.error, tookMs: cluster.clock.now() - askedAt };
  }
  const received = (bytes: number) =>
    cluster.clock.until(
      () => (node.status().incomingSnapshot?.receivedBytes ?? 0) >= bytes,
      MINUTES_MS,
    );
  return { cluster, leader, node, read, received };
}

Deno.test("catching up: a read that times out says how far the snapshot is", async () => {
  const { read, received } = await returningFollower("a snapshot");
  await received(VALUE.length);
  const { failure } = await read(5_000);
  assert.deepEqual([failure?.code, failure?.effect], ["timeout", "none"]);
  assert.match(failure?.reason ?? "", /has received [\d.]+ .iB of a snapshot of 7.\d+ MiB$/);
});

Deno.test("catching up: a node is not offered to clients until it has the snapshot", async () => {
  const { node, read, received } = await returningFollower("a snapshot");
  const isOffered = () => servesClients({ id: node.id, status: node.status() }, undefined);
  await received(VALUE.length);
  assert.equal(isOffered(), false);
  await read(MINUTES_MS);
  assert.equal(isOffered(), true);
});

Deno.test("catching up: a read that has time for the rest of the snapshot is served", async () => {
  const { node, read, received } = await returningFollower("a snapshot");
  await received(VALUE.length);
  const { failure, tookMs } = await read(45_000);
  assert.equal(failure, undefined);
  assert.ok(tookMs > 30_000, `${tookMs} ms`);
  assert.equal(node.status().incomingSnapshot, undefined);
});

Deno.test("catching up: a transfer whose leader is gone no longer counts", async () => {
  const { cluster, leader, node, read, received } = await returningFollower("a snapshot");
  await received(VALUE.length);
  for (const id of cluster.running.filter((id) => id !== node.id)) cluster.kill(id);
  await cluster.clock.until(() => node.leader !== leader);
  await cluster.clock.until(() => node.status().incomingSnapshot === undefined, 10_000);
  const { failure, tookMs } = await read(5_000);
  assert.equal(failure?.code, "noLeader");
  assert.ok(tookMs >= 5_000, `${tookMs} ms`);
});

Deno.test("catching up: a read that waits for the log does not blame the leader", async () => {
  const { read } = await returningFollower("the log");
  const { failure } = await read(15_000);
  assert.equal(failure?.code, "timeout");
  assert.match(failure?.reason ?? "", /^this node has not caught up/);
});

for (const from of ["the log", "a snapshot"] as const) {
  for (const bytesPerMs of [1_250, 200]) {
    Deno.test(`catching up: from ${from} at ${bytesPerMs} kB/s, no node is called down`, async () => {
      const { cluster, leader, node } = await returningFollower(from, bytesPerMs);
      const { commit } = cluster.node(leader).status();
      const kinds = new Set<string>();
      while (node.applied < commit) {
        for (const asked of [cluster.node(leader), node]) {
          const status = await cluster.wait(asked.clusterStatus());
          const members = status.members.map((member) => ({ ...member, lag: null }));
          for (const { kind } of diagnose({ ...status, members }).findings) kinds.add(kind);
        }
        await cluster.clock.advance(100);
      }
      assert.deepEqual([kinds.has("answerLate"), kinds.has("unreachable")], [true, false]);
    });
  }
}

Deno.test("catching up: a snapshot does not stall if the follower's own link comes up late", async () => {
  const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 100 });
  const { clock, network } = cluster;
  const [leader, follower] = [await cluster.leader(), await cluster.follower()];
  cluster.kill(follower);
  for (let at = 0; at < VALUES; at++) valueOf(await cluster.put(leader, `${at}`, VALUE));
  await cluster.wait(
    Promise.all(Array.from({ length: 5_000 }, () => cluster.offer(leader, "b", ""))),
  );
  await clock.advance(2_000);
  const own = network.on(follower);
  const dial: typeof own.dial = (...all) => sleep(clock, 1_500).then(() => own.dial(...all));
  network.on = () => ({ ...own, dial });
  valueOf(await cluster.start(follower));
  await clock.advance(3_000);
  assert.equal(cluster.node(follower).applied, cluster.node(leader).applied);
});
