/** The memory of a running follower that gets a snapshot, and so has two states for a while. */

import assert from "node:assert/strict";
import { SimCluster } from "../../support/sim_cluster.ts";
import { withLimits } from "../../support/with_limits.ts";

Deno.test("a follower frees its old state after it has loaded a snapshot", () =>
  withLimits({ logTailEntries: 1 }, async () => {
    const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 40 });
    const leader = await cluster.leader();
    const late = await cluster.follower();
    await cluster.put(leader, "old", "value");
    await cluster.converged();
    const { state: old, parts: { memory } } = cluster.node(late);
    const drops: { isClosed: boolean; bytes: number }[] = [];
    memory.dropped = (bytes) => void drops.push({ isClosed: old.isClosed, bytes });
    // Closing removes the history, so the size is noted just before.
    let bytesBeforeClose = NaN;
    const close = old.close.bind(old);
    old.close = () => {
      bytesBeforeClose = old.checkpointBytes;
      close();
    };
    cluster.network.partition([late], cluster.ids.filter((id) => id !== late));
    for (let at = 0; at < 200; at++) await cluster.put(leader, `${at}`, "new");
    cluster.network.heal();
    await cluster.converged();
    assert.deepEqual(drops, [{ isClosed: true, bytes: bytesBeforeClose }]);
  }));
