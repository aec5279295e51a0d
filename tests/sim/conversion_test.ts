/** The conversion of old format levels, with a power failure after each sync of any disk. */

import assert from "node:assert/strict";
import { LEVELS } from "../../src/model/mod.ts";
import type { SimCluster } from "../support/sim_cluster.ts";
import { OLD_ITEMS, OLD_LEVELS, oldCluster } from "./old_clusters.ts";

/** Which nodes start first. With `lagging`, a majority needs a snapshot of the old level. */
const FIRST = [
  ["leader", "follower", "lagging"],
  ["leader", "lagging"],
  ["follower", "lagging"],
] as const;

const MODES = ["drop", "keep", "random"] as const;

function isConverted(cluster: SimCluster, id: string): boolean {
  if (!cluster.isRunning(id)) return false;
  const { state, parts } = cluster.node(id);
  const revision = state.record("setting", "level")?.revision ?? Infinity;
  return state.level === LEVELS.min && parts.retention.newestIndex >= revision;
}

/** Returns false if the conversion and its first checkpoints have fewer steps. */
async function crashAt(step: number, level: number, first: typeof FIRST[number]): Promise<boolean> {
  const { cluster, ...roles } = await oldCluster(level, { seed: step, snapshotEntries: 4 });
  const started = first.map((role) => roles[role]);
  const syncs = () => cluster.ids.reduce((sum, id) => sum + cluster.disk(id).syncCount, 0);
  const [endsAt, acknowledged] = [syncs() + step, [] as string[]];
  for (const id of started) {
    void cluster.launch(id).then(async (node) => {
      for (let at = 0; node.ok && at < 4 && cluster.isRunning(id); at++) {
        const key = `${id} ${at}`;
        if ((await cluster.offer(id, key, key, 30_000)).ok) acknowledged.push(key);
      }
    });
  }
  const isDone = () => started.every((id) => isConverted(cluster, id));
  await cluster.clock.until(() => syncs() >= endsAt || isDone());
  const hasMore = !isDone();
  const victims = step % 2 === 0 ? started : [started[(step >> 1) % started.length] as string];
  for (const id of victims) cluster.crash(id, MODES[step % MODES.length]);
  for (const id of cluster.ids.filter((id) => victims.includes(id) || !started.includes(id))) {
    assert.ok((await cluster.start(id)).ok, `${id} starts`);
  }
  await cluster.clock.until(() => cluster.running.length === 3);
  await cluster.ready();
  await cluster.clock.until(() =>
    cluster.running.every((id) => cluster.node(id).status().bookRevision !== undefined)
  );
  const expected = [...OLD_ITEMS, ...acknowledged.map((key) => [key, key] as const)];
  await cluster.ready();
  await cluster.converged();
  for (const id of cluster.ids) {
    assert.equal(cluster.node(id).state.level, LEVELS.min);
    assert.deepEqual(expected.map(([key]) => [key, cluster.peek(id, key)]), expected, id);
  }
  // The digest leaves out from which revision on etcd's API has the history.
  const compacted = cluster.ids.map((id) => cluster.node(id).state.compacted);
  assert.deepEqual([new Set(cluster.digests()).size, new Set(compacted).size], [1, 1]);
  assert.deepEqual([...cluster.halted], []);
  return hasMore;
}

for (const level of OLD_LEVELS) {
  for (const first of FIRST) {
    Deno.test(`a conversion from level ${level} with ${first.join(", ")} survives a crash at each step`, async () => {
      let step = 1;
      const atStep = (cause: unknown) => Promise.reject(new Error(`at step ${step}`, { cause }));
      while (await crashAt(step, level, first).catch(atStep)) step++;
      assert.ok(step > 20, `only ${step} steps`);
    });
  }

  Deno.test(`a node of level ${level} keeps its format while no majority is new`, async () => {
    const { cluster, leader } = await oldCluster(level);
    await cluster.start(leader);
    const refused = await cluster.put(leader, "a", "1", 10_000);
    assert.deepEqual(refused.ok || [refused.error.code, refused.error.effect], [
      "noLeader",
      "none",
    ]);
    assert.match(cluster.node(leader).status().trouble ?? "", /waits for a majority.*old format/);
    await cluster.stop(leader);
    assert.equal(cluster.disk(leader).read("data/identity", 4096)[5], level);
  });
}

Deno.test("no command comes before the conversion", async () => {
  const { cluster } = await oldCluster(1);
  for (const id of cluster.ids) await cluster.start(id);
  const written = await cluster.wait(
    Promise.all(cluster.ids.map((id) => cluster.offer(id, id, "", 30_000))),
  );
  await cluster.converged();
  const { revision = Infinity } = cluster.node("n1").state.record("setting", "level") ?? {};
  for (const one of written) {
    assert.ok(one.ok && "revision" in one.value && one.value.revision > revision);
  }
});
