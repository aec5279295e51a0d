/** The quotas of prefixes, and the room for locks when the cluster's quota is full. */

import assert from "node:assert/strict";
import { latin1Text, utf8 } from "../../../src/base/mod.ts";
import {
  type Command,
  type KeyMutation,
  type Lifetime,
  PREFIX_QUOTAS,
  prefixQuotaName,
  setQuotasCommand,
  type Step,
} from "../../../src/state/kv/mod.ts";
import { fc } from "../../support/property.ts";
import { itemsIn } from "../../support/state.ts";
import { withLimits } from "../../support/with_limits.ts";
import { by, grant, put, setQuota, SharedState, write } from "./level_4_samples.ts";
import { reloaded } from "./twins.ts";

const FULL = "prefixQuotaExceeded";

function usage({ state }: SharedState): Record<string, number> {
  const all = state.prefixQuotas.all();
  return Object.fromEntries(all.map(({ prefix, usedBytes }) => [latin1Text(prefix), usedBytes]));
}

function transaction(...steps: Step[]): Command {
  return { checks: [], steps, elseSteps: [] };
}

function remove(key: string): KeyMutation {
  return { kind: "delete", key: utf8(key) };
}

/** A state whose quota is used up by two items. Ann has the leases 1 and 2, and Bob has 3. */
function fullCluster(level = 4): SharedState {
  const shared = new SharedState(level);
  shared.apply(setQuotasCommand(shared.state, new Map([["0a", { bytes: 200 }]])) as Command);
  shared.apply(write(put("a"), put("b")));
  for (const [id, owner] of [[1n, "ann"], [2n, "ann"], [3n, "bob"]] as const) {
    shared.apply(level < 4 ? grant(id) : by(owner, grant(id)));
  }
  return shared;
}

Deno.test("a write must fit the quota of every prefix that its key has", () => {
  const shared = new SharedState();
  for (const [prefix, bytes] of [["", 500], ["a/", 300], ["a/b/", 100]] as const) {
    shared.apply(setQuota(prefix, bytes));
  }
  const puts = [
    put("a/b/1", 101),
    put("a/b/1"),
    put("a/2", 201),
    put("a/2", 200),
    put("a", 201),
    put("a", 200),
  ];
  assert.deepEqual(puts.map((one) => shared.try(write(one))), [
    FULL,
    "done",
    FULL,
    "done",
    FULL,
    "done",
  ]);
  assert.deepEqual(usage(shared), { "": 500, "a/": 300, "a/b/": 100 });
  assert.equal(shared.try(write(remove("a"), put("a/3"))), FULL);
  assert.equal(shared.try(write(remove("a/2"), put("a/3"))), "done");
});

Deno.test("every kind of command that adds data is refused by a full prefix, and changes nothing", () => {
  const [key, value] = [utf8("a/n"), utf8("1")];
  const step = { kind: "put", key, value, lease: 0n, returnsPrevious: false } as const;
  const commands: Command[] = [
    write(put("b"), put("a/n")),
    write(put("a/n", 100, { lease: 1n })),
    transaction(put("b"), put("a/n")),
    { checks: [{ kind: "exists", key }], steps: [], elseSteps: [put("a/n")] },
    transaction({ kind: "append", key: utf8("a/1"), value, bytesMax: 1_000 }),
    transaction({ kind: "sum", key, operand: 1n }),
    transaction({ kind: "putStamped", key, value, contentType: "" }),
    { action: step },
    { action: { kind: "if", checks: [], steps: [step], elseSteps: [] } },
  ];
  const shared = new SharedState();
  for (const one of [setQuota("a/", 100), write(put("a/1")), grant(1n)]) shared.apply(one);
  for (const command of commands) assert.equal(shared.try(command), FULL);
  assert.equal(shared.state.usedBytes, 100);
  shared.apply(write(PREFIX_QUOTAS.delete(prefixQuotaName(utf8("a/")))));
  for (const command of commands.toReversed()) assert.equal(shared.try(command), "done");
});

Deno.test("a quota counts the items from before, which may shrink but not grow", () => {
  const shared = new SharedState();
  shared.apply(write(put("a/1", 200), put("a/2", 200), put("a0"), put("a")));
  shared.apply(setQuota("a/", 100));
  assert.deepEqual(usage(shared), { "a/": 400 });
  const tried = [201, 200, 150].map((bytes) => shared.try(write(put("a/1", bytes))));
  assert.deepEqual(tried, [FULL, "done", "done"]);
  shared.apply(setQuota("a/", 1_000));
  shared.state = reloaded(shared.state);
  assert.deepEqual(usage(shared), { "a/": 350 });
});

Deno.test("a prefix gets its room back however an item goes", () => {
  const range = { start: utf8("a"), end: null };
  const ends: [Lifetime | undefined, Command][] = [
    [undefined, write(remove("a/1"))],
    [undefined, transaction({ kind: "deleteRange", range })],
    [undefined, { action: { kind: "delete", keys: range, returnsPrevious: false } }],
    [{ afterMs: 1 }, write({ kind: "expire", countMax: 1 })],
    [{ lease: 1n }, { action: { kind: "expireLeases", ids: [1n] } }],
    [{ lease: 1n }, { action: { kind: "revoke", id: 1n, asOf: 99 } }],
    [{ lease: 1n }, { action: { kind: "revokeLeases", ids: [1n], asOf: 99 } }],
  ];
  for (const [lifetime, end] of ends) {
    const shared = new SharedState();
    for (const one of [setQuota("a/", 100), by("ann", grant(1n))]) shared.apply(one);
    shared.apply(write(put("a/1", 100, lifetime)));
    shared.timeMs += 60_000;
    assert.deepEqual(
      [usage(shared), shared.try(end), usage(shared)],
      [{ "a/": 100 }, "done", {
        "a/": 0,
      }],
    );
  }
});

Deno.test("a quota whose record is malformed does not stop the state machine", () => {
  const shared = new SharedState();
  for (const [name, bytes] of [["prefix-quota/YQ", 3], ["prefix-quota/!", 8]] as const) {
    shared.apply(write({ kind: "setRecord", of: "setting", name, body: new Uint8Array(bytes) }));
  }
  assert.deepEqual([shared.try(write(put("a"))), usage(shared)], ["done", {}]);
});

Deno.test("under a full quota, each owner has room for locks in all its leases together", async () => {
  await withLimits({ lockBytesMax: 200 }, () => {
    const shared = fullCluster();
    const lock = (key: string, lease: bigint) => shared.try(write(put(key, 100, { lease })));
    assert.deepEqual(
      [lock("1", 1n), lock("2", 2n), lock("3", 2n)],
      ["done", "done", "quotaExceeded"],
    );
    shared.state = reloaded(shared.state);
    assert.deepEqual(
      [lock("3", 1n), lock("1", 1n), lock("3", 3n)],
      ["quotaExceeded", "done", "done"],
    );
    shared.apply({ action: { kind: "revoke", id: 1n, asOf: 99 } });
    assert.equal(lock("4", 2n), "done");
    assert.equal(shared.try(write(put("4"))), "quotaExceeded", "a lock leaves its lease");
    assert.equal(shared.try(write(put("5", 100, { lease: 3n }), put("6"))), "quotaExceeded");
  });
  assert.equal(fullCluster(3).try(write(put("1", 100, { lease: 1n }))), "quotaExceeded");
});

Deno.test("beyond the quota, items that do not grow may join a lease, however large they are", async () => {
  await withLimits({ lockBytesMax: 70 }, () => {
    const shared = fullCluster();
    shared.apply(setQuotasCommand(shared.state, new Map([["0a", { bytes: 100 }]])) as Command);
    const move = (key: string, bytes: number, lease?: bigint) =>
      shared.try(write(put(key, bytes, lease === undefined ? undefined : { lease })));
    assert.deepEqual([move("a", 90, 1n), move("b", 100, 1n)], ["done", "done"]);
    assert.deepEqual([move("b", 101, 1n), move("b", 100)], ["quotaExceeded", "done"]);
  });
});

const CHANGES = fc.array(
  fc.record({
    key: fc.constantFrom(..."abcdefgh"),
    bytes: fc.constantFrom(0, 70, 100),
    lifetime: fc.constantFrom(
      undefined,
      { afterMs: 9 },
      { lease: 1n },
      { lease: 2n },
      { lease: 3n },
    ),
  }),
  { minLength: 1, maxLength: 3 },
);

Deno.test("no sequence of writes uses the room for locks to grow any further", async () => {
  await withLimits({ lockBytesMax: 200 }, async () => {
    let mostBytes = 0;
    await fc.assert(fc.property(fc.array(CHANGES, { maxLength: 60, size: "max" }), (writes) => {
      const shared = fullCluster();
      for (const changes of writes) {
        const mutations = changes.map(({ key, bytes, lifetime }) =>
          bytes === 0 ? remove(key) : put(key, bytes, lifetime)
        );
        shared.apply(write(...mutations));
        const bytesOf = (...leases: (bigint | undefined)[]) =>
          itemsIn(shared.state)
            .filter(([, { lease }]) => leases.includes(lease))
            .reduce((sum, [, { value }]) => sum + 65 + value.length, 0);
        const beyondRoom = [bytesOf(1n, 2n), bytesOf(3n)].map((bytes) => Math.max(0, bytes - 200));
        assert.ok(beyondRoom.reduce((sum, bytes) => sum + bytes, bytesOf(undefined)) <= 200);
        mostBytes = Math.max(mostBytes, shared.state.usedBytes);
      }
    }));
    assert.ok(mostBytes > 500);
  });
});
