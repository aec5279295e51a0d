import assert from "node:assert/strict";
import { SimCluster } from "../../support/sim_cluster.ts";
import { withLimits } from "../../support/with_limits.ts";

Deno.test("a transfer continues from a part that ends in the middle of a chunk", () =>
  withLimits({ logTailEntries: 1 }, async () => {
    const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 10 });
    const leader = await cluster.leader();
    const late = cluster.ids.find((id) => id !== leader) as string;
    cluster.crash(late);
    for (let at = 0; at < 50; at++) assert.ok((await cluster.put(leader, `key${at}`, "x")).ok);
    await cluster.clock.advance(1_000);
    const name = cluster.disk(leader).list("data/snapshots").sort().at(-1);
    const bytes = cluster.disk(leader).read(`data/snapshots/${name}`, Infinity);
    cluster.disk(late).open(`data/incoming/${bytes.length}-${name}`, "create")
      .writeAt(0, bytes.subarray(0, 100));
    await cluster.start(late);
    assert.equal(await cluster.get(late, "key49", 20_000), "x");
  }));
