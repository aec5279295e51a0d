/** What a follower without room does with the entries of its leader. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { withLimits } from "../../support/with_limits.ts";

const VALUE = "x".repeat(10_000);

Deno.test("a follower that defers a value is not sent it again and again", () =>
  withLimits({ appendEntriesMax: 1 }, async () => {
    let sentBytes = 0;
    const cluster = await SimCluster.started({
      nodes: 3,
      conditions: { delayMsMin: 1, delayMsMax: 1 },
      onSend: (_from, _to, { length }) => sentBytes += length,
    });
    const leader = await cluster.leader();
    const { cleaner, space } = cluster.node(await cluster.follower()).parts;
    space.admit = () => false;
    cleaner.isRunning = true;
    await cluster.put(leader, "key", VALUE);
    const command = { checks: [], mutations: [{ kind: "delete", key: utf8("key") } as const] };
    await cluster.wait(cluster.node(leader).execute(command, cluster.clock.now() + 1_000));
    await cluster.clock.advance(1_000);
    const times = Math.floor(sentBytes / VALUE.length);
    assert.ok(times < 20, `the value was sent ${times} times in a second`);
    cleaner.isRunning = false;
    await cluster.converged();
  }));
