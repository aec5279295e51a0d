import assert from "node:assert/strict";
import { limits, utf8 } from "../../src/base/mod.ts";
import { SimCluster } from "../support/sim_cluster.ts";
import { withLimits } from "../support/with_limits.ts";

Deno.test("storage.history_bytes applies on every node, also after it has received a snapshot", () =>
  withLimits({ logTailEntries: 1 }, async () => {
    const historyBytes = 10 * limits.changeBytesMin;
    const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 20, historyBytes });
    const leader = await cluster.leader();
    const write = async (): Promise<void> => {
      const put = { kind: "put", key: utf8("k"), value: utf8("v"), contentType: "" } as const;
      for (let left = 50; left > 0; left--) {
        const deadlineAt = cluster.clock.now() + 5_000;
        await cluster.wait(
          cluster.node(leader).execute({ checks: [], mutations: [put] }, deadlineAt),
        );
      }
    };
    const late = cluster.ids.find((id) => id !== leader) as string;
    cluster.kill(late);
    await write();
    await cluster.start(late);
    await cluster.converged();
    assert.equal(cluster.node(late).metrics().snapshots.received, 1);
    await write();
    await cluster.converged();
    for (const id of cluster.ids) {
      assert.equal(cluster.node(id).state.history.sizeBytes, historyBytes);
    }
  }));
