import assert from "node:assert/strict";
import { utf8 } from "../../src/base/mod.ts";
import type { Command } from "../../src/kv/mod.ts";
import { SimCluster } from "../support/sim_cluster.ts";
import { withLimits } from "../support/with_limits.ts";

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
