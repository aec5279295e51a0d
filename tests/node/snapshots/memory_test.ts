/** The memory of a running follower that gets a snapshot, and so has two states for a while. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { withLimits } from "../../support/with_limits.ts";

const MIB = 2 ** 20;

Deno.test("a follower frees its history before it loads a snapshot, and its state afterwards", () =>
  withLimits({ logTailEntries: 1 }, async () => {
    const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 40 });
    const leader = await cluster.leader();
    const write = async (name: string, count: number, bytes: number): Promise<void> => {
      for (let at = 0; at < count; at++) {
        const [key, value] = [utf8(`${name}${at}`), new Uint8Array(bytes)];
        const mutations = [{ kind: "put", key, value, contentType: "" }] as const;
        const deadlineAt = cluster.clock.now() + 5_000;
        await cluster.wait(cluster.node(leader).execute({ checks: [], mutations }, deadlineAt));
      }
    };
    await write("large", 17, MIB);
    await cluster.converged();
    const late = cluster.ids.find((id) => id !== leader) as string;
    const old = cluster.node(late).state;
    const returns: { isOld: boolean; historyBytes: number }[] = [];
    cluster.host(late).process.returnMemory = () => {
      const isOld = cluster.node(late).state === old;
      returns.push({ isOld, historyBytes: old.history.sizeBytes });
    };
    cluster.network.partition([late], cluster.ids.filter((id) => id !== late));
    await write("small", 200, 1);
    cluster.network.heal();
    await cluster.converged();
    assert.deepEqual(returns, [
      { isOld: true, historyBytes: 0 },
      { isOld: false, historyBytes: 0 },
    ]);
  }));
