/** Nodes that have fallen far behind. */

import assert from "node:assert/strict";
import { SimCluster } from "../../support/sim_cluster.ts";
import { errorOf } from "../../support/value_of.ts";
import { withLimits } from "../../support/with_limits.ts";

Deno.test("a write that a snapshot has skipped may have happened", () =>
  withLimits({ logTailEntries: 1 }, async () => {
    const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 4 });
    const { network, clock } = cluster;
    const old = await cluster.leader();
    const others = cluster.ids.filter((id) => id !== old);
    for (const id of others) network.route(id, old).hold();
    const written = cluster.offer(old, "skipped", "x", 60_000);
    await clock.until(() => others.some((id) => cluster.node(id).leader === id));
    for (let at = 0; at < 30; at++) await cluster.put(await cluster.leader(), `k${at}`, "x");
    for (const id of others) network.reset(id, old);
    await clock.advance(10_000);
    network.heal();
    const { reason, effect } = errorOf(await cluster.wait(written));
    assert.match(reason, /caught up by a snapshot/);
    assert.equal(cluster.peek(old, "skipped"), "x");
    assert.equal(effect, "unknown", "a stored write is reported as having no effect");
  }));

Deno.test("a node lets its sockets be read while it applies a long backlog", () =>
  withLimits({ applyEntriesPerTurnMax: 1 }, async () => {
    const cluster = await SimCluster.started({ nodes: 1 });
    const { clock } = cluster.host("n1");
    const [usual, yieldedAt] = [clock.yield.bind(clock), [clock.now()]];
    clock.yield = () => {
      yieldedAt.push(clock.now());
      return usual();
    };
    cluster.node("n1").advances.listen(() => cluster.clock.stall(10));
    await cluster.wait(
      Promise.all(Array.from({ length: 50 }, () => cluster.offer("n1", "k", "x"))),
    );
    const gapsMs = yieldedAt.map((at, index) => (yieldedAt[index + 1] ?? clock.now()) - at);
    assert.ok(Math.max(...gapsMs) <= 100, `${gapsMs}`);
  }));
