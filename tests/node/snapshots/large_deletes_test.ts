import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import type { Command } from "../../../src/state/kv/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { withLimits } from "../../support/with_limits.ts";

const range = { start: utf8("k"), end: utf8("l") };
const DELETES: Record<string, Command> = {
  "a transaction": { checks: [], steps: [{ kind: "deleteRange", range }], elseSteps: [] },
  "etcd's API": { action: { kind: "delete", keys: range, returnsPrevious: false } },
};
const PAUSE_MS = 4_000;

for (const [name, command] of Object.entries(DELETES)) {
  for (const leaderPauseMs of [2_500, 7_000]) {
    Deno.test(`a large delete by ${name} costs no leader that it pauses for ${leaderPauseMs} ms`, () =>
      withLimits({ transactionItemsMax: 5 }, async () => {
        const cluster = await SimCluster.started({ nodes: 3 });
        const { clock } = cluster;
        const leader = cluster.node(await cluster.leader());
        for (let at = 0; at < 10; at++) await cluster.put(leader.id, `k${at}`, "x");
        await cluster.converged();
        // Between two heartbeats, nothing else tells the followers of the commit.
        await clock.advance(130);
        const { term } = leader.consensus;
        const waiting = new Set(cluster.ids);
        clock.onSettled = () => {
          for (const id of waiting) {
            if (cluster.peek(id, "k0") !== undefined) continue;
            waiting.delete(id);
            cluster.host(id).pause();
            clock.after(
              id === leader.id ? leaderPauseMs : PAUSE_MS,
              () => cluster.host(id).resume(),
            );
          }
        };
        void leader.execute(command, clock.now() + 60_000);
        // While later entries are under way, a leader sends no commit index by itself.
        await clock.advance(1);
        void cluster.offer(leader.id, "other", "x");
        await clock.advance(4 * PAUSE_MS);
        assert.equal(waiting.size, 0);
        assert.match(
          `${cluster.logged.get(leader.id)}`,
          /large delete has paused this node.*"items":/,
        );
        assert.deepEqual(
          cluster.ids.map((id) => cluster.node(id).consensus.term),
          [
            term,
            term,
            term,
          ],
        );
      }));
  }
}

Deno.test("a large delete writes its history while it runs, instead of keeping it in memory", () =>
  withLimits({ transactionItemsMax: 500, unwrittenValueBytesMax: 1024 * 1024 }, async () => {
    const cluster = await SimCluster.started({ nodes: 1 });
    const node = cluster.node("n1");
    for (let round = 0; round < 80; round++) {
      const mutations = Array.from({ length: 100 }, (_, at) => {
        const key = utf8(`k${round} ${at}`.padEnd(400));
        return { kind: "put", key, value: utf8("x"), contentType: "" } as const;
      });
      assert.ok((await cluster.wait(node.execute({ checks: [], mutations }, Infinity))).ok);
    }
    await cluster.clock.advance(1_000);
    const { applied, changes, values } = node.state;
    let unwrittenBytes = 0;
    node.advances.listen(() => unwrittenBytes = Math.max(unwrittenBytes, values.unwrittenBytes));
    assert.ok((await cluster.wait(node.execute(DELETES["a transaction"]!, Infinity))).ok);
    assert.ok(unwrittenBytes > 0 && unwrittenBytes < 1024 * 1024, `${unwrittenBytes} bytes`);
    const query = { countMax: 1, bytesMax: Infinity };
    const first = await changes.since({ revision: applied, position: Infinity }, query);
    assert.deepEqual(first?.changes[0]?.key, utf8("k0 0".padEnd(400)));
  }));

Deno.test("a snapshot begins anew instead of keeping the items of a large delete", () =>
  withLimits({ transactionItemsMax: 5, snapshotBlockBytes: 100 }, async () => {
    const cluster = await SimCluster.started({ nodes: 1, snapshotEntries: 100 });
    const node = cluster.node("n1");
    let keptBytes = 0;
    cluster.clock.onSettled = () => {
      keptBytes = Math.max(keptBytes, node.state.viewBytes);
      // Otherwise the snapshot would take no time.
      if (node.parts.snapshots.canRestart) cluster.clock.stall(1);
    };
    await cluster.put("n1", "other", "x");
    for (let at = 0; !node.parts.snapshots.canRestart; at++) await cluster.put("n1", `k${at}`, "x");
    const deleted = await cluster.wait(node.execute(DELETES["a transaction"]!, Infinity));
    assert.ok(deleted.ok);
    await cluster.clock.until(() => node.consensus.snapshot.index > 0);
    assert.deepEqual([node.consensus.snapshot.index, keptBytes], [node.applied, 0]);
    cluster.crash("n1");
    await cluster.start("n1");
    await cluster.ready();
    assert.deepEqual([await cluster.get("n1", "other"), cluster.node("n1").state.size], ["x", 1]);
  }));

Deno.test("a snapshot that has begun anew frees the log from before the first attempt", () =>
  withLimits({ transactionItemsMax: 5, snapshotBlockBytes: 100, logTailEntries: 1 }, async () => {
    const cluster = await SimCluster.started({
      nodes: 1,
      snapshotBytes: 100_000,
      segmentBytes: 2_048,
    });
    const node = cluster.node("n1");
    const { snapshots, directory: { wal } } = node.parts;
    cluster.clock.onSettled = () => void (snapshots.canRestart && cluster.clock.stall(1));
    for (let at = 0; !snapshots.canRestart; at++) {
      await cluster.put("n1", `k${at}`, "x".repeat(1_000));
    }
    const { segments } = wal.status();
    assert.ok((await cluster.wait(node.execute(DELETES["a transaction"]!, Infinity))).ok);
    await cluster.clock.advance(1_000);
    assert.ok(wal.status().segments < segments / 4);
  }));
