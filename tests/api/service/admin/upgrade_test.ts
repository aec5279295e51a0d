/** When an upgrade can be finished, and how it is refused. */

import assert from "node:assert/strict";
import { nobody, Service } from "../../../../src/api/service/mod.ts";
import { FakeReplica } from "../../../support/fake_replica.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

/** The levels of n1, n2 and so on; null for a node that is away. */
function clusterOf(...levels: (number | null)[]) {
  const replica = new FakeReplica();
  replica.memberLevels = new Map(levels.map((level, at) => [`n${at + 1}`, level]));
  const { admin } = new Service({ replica, clock: new VirtualClock() });
  return { replica, finish: () => admin.finishUpgrade(nobody) };
}

Deno.test("Administration.finishUpgrade() raises the level once, and can be repeated", async () => {
  const { replica, finish } = clusterOf(2, 2, 2);
  assert.deepEqual(await finish(), { ok: true, value: { level: 2, pending: [] } });
  assert.equal(replica.state.level, 2);
  replica.memberLevels = new Map([["n1", 2], ["n2", null]]);
  assert.deepEqual(await finish(), { ok: true, value: { level: 2, pending: [] } });
  assert.equal(replica.commands.length, 1);
  assert.equal(replica.linearizeCalls, 2);
});

Deno.test("Administration.finishUpgrade() names the members that are older or away", async () => {
  const table: [levels: (number | null)[], says: string][] = [
    [[2, 1, 2], "n2 still has a version that cannot read data of format version 2."],
    [[1, 1, 2], "n1 and n2 still have a version that cannot read data of format version 2."],
    [[2, 1, null], "n3 cannot be reached, and may be older."],
  ];
  for (const [levels, says] of table) {
    const { replica, finish } = clusterOf(...levels);
    const answer = await finish();
    assert.ok(!answer.ok);
    const { code, effect, detail } = answer.error;
    assert.deepEqual([code, effect, detail], ["upgradeIncomplete", "none", says]);
    assert.equal(replica.commands.length, 0);
  }
});

Deno.test("Administration.finishUpgrade() reports members that have not applied it, and failures", async () => {
  const { replica, finish } = clusterOf(2, 2);
  replica.members = [{
    id: "n2",
    peerAddress: "",
    clientAddress: "",
    role: "voter",
    isVoter: true,
    reachable: false,
  }];
  assert.deepEqual(await finish(), { ok: true, value: { level: 2, pending: ["n2"] } });
  const failing = clusterOf(2);
  failing.replica.recordsFull = true;
  const answer = await failing.finish();
  assert.equal(answer.ok ? "" : answer.error.code, "recordsFull");
});
