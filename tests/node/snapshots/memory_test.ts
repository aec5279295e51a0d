/** The memory of a running follower that gets a snapshot, and so has two states for a while. */

import assert from "node:assert/strict";
import { EMPTY, limits, utf8 } from "../../../src/base/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { withLimits } from "../../support/with_limits.ts";

Deno.test("a follower frees its old state after it has loaded a snapshot", () =>
  withLimits({ logTailEntries: 1 }, async () => {
    const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 40 });
    const leader = await cluster.leader();
    const write = async (name: string, count: number, keys: number): Promise<void> => {
      for (let at = 0; at < count; at++) {
        const mutations = Array.from({ length: keys }, (_, one) => {
          const key = utf8(`${name}${at}.${one}`.padEnd(limits.keyBytesMax));
          return { kind: "put", key, value: EMPTY, contentType: "" } as const;
        });
        const deadlineAt = cluster.clock.now() + 5_000;
        await cluster.wait(cluster.node(leader).execute({ checks: [], mutations }, deadlineAt));
      }
    };
    await write("large", 34, 128);
    await cluster.converged();
    const late = cluster.ids.find((id) => id !== leader) as string;
    const old = cluster.node(late).state;
    const closedAtReturns: boolean[] = [];
    cluster.host(late).process.returnMemory = () => void closedAtReturns.push(old.isClosed);
    cluster.network.partition([late], cluster.ids.filter((id) => id !== late));
    await write("small", 200, 1);
    cluster.network.heal();
    await cluster.converged();
    assert.deepEqual(closedAtReturns, [true]);
  }));
