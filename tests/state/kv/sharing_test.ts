/** What the state machine keeps apart by caller from level 4 on: leases and remembered requests. */

import assert from "node:assert/strict";
import { limits } from "../../../src/base/mod.ts";
import type { Command } from "../../../src/state/kv/mod.ts";
import { correctTimeCommand } from "../../../src/state/kv/time_setting.ts";
import { fc } from "../../support/property.ts";
import { withLimits } from "../../support/with_limits.ts";
import { by, grant, put, SharedState, write } from "./level_4_samples.ts";
import { reloaded } from "./twins.ts";

const LEASED = put("k", 100, { lease: 7n });
const STEP = { ...LEASED, lease: 7n, returnsPrevious: false };
const USES: readonly Command[] = [
  { action: { kind: "renew", ids: [1n, 7n] } },
  { action: { kind: "revoke", id: 7n, asOf: 99 } },
  { action: { kind: "revokeLeases", ids: [7n], asOf: 99 } },
  { action: STEP },
  { action: { kind: "if", checks: [], steps: [], elseSteps: [STEP] } },
  write(LEASED),
  { checks: [], steps: [LEASED], elseSteps: [] },
  { checks: [], steps: [], elseSteps: [LEASED] },
];

function request(caller: string, key: number): Command {
  return { ...write(), request: `${caller}\n${key}` };
}

/** Which of a caller's first keys are remembered. */
function kept({ state }: SharedState, caller: string): number[] {
  return [...Array(100).keys()].filter((key) => state.request(`${caller}\n${key}`) !== undefined);
}

function send(shared: SharedState, caller: string, count: number): void {
  for (let key = 0; key < count; key++) shared.apply(request(caller, key));
}

/** Asks for leases until one is refused, and returns how many were granted. */
function grantAll(shared: SharedState, account: string, isAdmin = false): number {
  let count = 0;
  while (shared.try(by(account, grant(0n), { isAdmin })) === "done") count++;
  return count;
}

Deno.test("another caller's lease is refused exactly if the sender's node had not seen it", () => {
  for (const use of USES) {
    for (const [account, asOf] of [["ann", 1], ["bob", 2]] as const) {
      const shared = new SharedState();
      shared.apply(by("ann", grant(7n)));
      const lease = shared.state.leases.get(7n);
      assert.equal(shared.try(by("bob", use, { asOf: 1 })), "leaseUnchecked");
      assert.deepEqual([shared.state.leases.get(7n), shared.state.size], [lease, 0]);
      assert.equal(shared.try(by(account, use, { asOf })), "done");
    }
  }
});

Deno.test("a renewal keeps the owner, but a new lease with the same id needs a new check", () => {
  const [shared, renew] = [new SharedState(), USES[0] as Command];
  shared.apply(by("bob", grant(7n)));
  shared.apply(by("cid", renew, { asOf: 2 }));
  assert.deepEqual(shared.state.leases.get(7n)?.owner, { account: "bob", revision: 2 });
  shared.apply(USES[1] as Command);
  shared.apply(by("ann", grant(7n)));
  assert.equal(shared.try(by("bob", renew, { asOf: 3 })), "leaseUnchecked");
});

Deno.test("a lease from before level 4 belongs to everybody, and revokeLeases leaves it", () => {
  const shared = new SharedState(3);
  shared.apply(grant(7n));
  shared.raise(4);
  assert.equal(shared.try(by("bob", write(LEASED))), "done");
  shared.apply(USES[2] as Command);
  assert.equal(shared.state.leases.itemCount(7n), 1);
});

Deno.test("revokeLeases ends leases with their items, unless they were granted later", () => {
  const shared = new SharedState();
  for (const id of [7n, 8n]) shared.apply(by("ann", grant(id)));
  shared.apply(write(LEASED, put("l", 100, { lease: 8n })));
  shared.apply({ action: { kind: "revokeLeases", ids: [7n, 7n, 8n, 9n], asOf: 2 } });
  const { leases, size } = shared.state;
  assert.deepEqual([leases.get(7n), leases.itemCount(8n), size], [undefined, 1, 1]);
  assert.equal(leases.pool.heldBy("ann"), 1);
});

Deno.test("an unchecked lease is not remembered, and a repetition may have another sender", () => {
  const shared = new SharedState();
  shared.apply(by("ann", grant(7n)));
  const command = { ...write(LEASED), request: "bob\n1" };
  assert.equal(shared.try(by("bob", command, { asOf: 1 })), "leaseUnchecked");
  assert.deepEqual(kept(shared, "bob"), []);
  assert.equal(shared.try(by("bob", command, { asOf: 2 })), "done");
  assert.equal(shared.try(by("bob", command, { asOf: 1 })), "repeated");
  assert.equal(shared.try(command), "repeated");
});

Deno.test("a full pool of leases has a reserve for others, and its end for administrators", async () => {
  await withLimits({ leasesMax: 128 }, () => {
    const shared = new SharedState();
    assert.equal(grantAll(shared, "greedy"), 128);
    assert.equal(shared.try(grant(0n)), "leasesFull");
    assert.equal(grantAll(shared, "second"), 15);
    for (let count = 0; grantAll(shared, `caller-${count}`) > 0;) count++;
    const before = shared.state.leases.size;
    shared.state = reloaded(shared.state);
    assert.equal(grantAll(shared, "another"), 0);
    assert.ok(grantAll(shared, "root", true) > 0);
    assert.ok(before > 150 && reloaded(shared.state).leases.size <= 160, `${before} leases`);
  });
});

Deno.test("a caller that floods loses only its own requests, by number and by size", async () => {
  for (const small of [{ requestsMax: 4 }, { requestsBytesMax: 4 * 35 }]) {
    await withLimits(small, () => {
      const shared = new SharedState();
      send(shared, "ann", 4);
      send(shared, "bob", 10);
      assert.deepEqual([kept(shared, "ann"), kept(shared, "bob")], [[0, 1, 2, 3], [6, 7, 8, 9]]);
      const forgotten = ["ann\n0", "bob\n0"].map((name) => shared.state.requestsForgottenMs(name));
      assert.deepEqual(forgotten, [0, shared.timeMs - 5]);
    });
  }
});

Deno.test("when all callers together have too many requests, the largest loses its oldest", async () => {
  await withLimits({ requestsMax: 4 }, () => {
    const shared = new SharedState();
    send(shared, "ann", 2);
    send(shared, "bob", 4);
    send(shared, "cid", 3);
    assert.deepEqual(["ann", "bob", "cid"].map((one) => kept(shared, one)), [
      [0, 1],
      [1, 2, 3],
      [0, 1, 2],
    ]);
    for (let count = 0; count < 1_000; count++) send(shared, `caller-${count}`, 2);
    assert.equal(shared.state.pools[1]?.used, 8);
    assert.ok(shared.state.requestsForgottenMs("ann\n0") > 0);
  });
});

Deno.test("raising the level to 4 keeps the remembered requests, and separates their callers", async () => {
  await withLimits({ requestsMax: 4 }, () => {
    const shared = new SharedState(3);
    send(shared, "ann", 3);
    send(shared, "größe", 2);
    const forgottenMs = shared.state.requestsForgottenMs("bob\n0");
    assert.deepEqual([kept(shared, "ann"), forgottenMs > 0], [[1, 2], true]);
    shared.raise(4);
    assert.deepEqual(shared.state.pools[1]?.holdings, new Map([["ann", 2], ["größe", 2]]));
    send(shared, "bob", 20);
    assert.equal(shared.try(request("ann", 1)), "repeated");
    assert.equal(shared.try(request("größe", 0)), "repeated");
    assert.equal(shared.state.requestsForgottenMs("ann\n0"), forgottenMs);
  });
});

Deno.test("a correction of the time moves requests, evictions and leases, and keeps owners", async () => {
  for (const byMs of [-500, 5_000_000]) {
    await withLimits({ requestsMax: 2 }, () => {
      const shared = new SharedState();
      shared.apply(by("ann", grant(7n)));
      send(shared, "ann", 3);
      send(shared, "bob", 1);
      const { state } = shared;
      const times = () => [
        ...["ann\n1", "ann\n2", "bob\n0"].map((name) => state.request(name)?.timeMs as number),
        state.requestsForgottenMs("ann\n0"),
        state.leases.get(7n)?.expiresMs as number,
      ];
      const before = times();
      shared.apply(correctTimeCommand(state, state.timeMs, byMs));
      assert.deepEqual(times(), before.map((timeMs) => timeMs + byMs));
      assert.equal(state.leases.get(7n)?.owner?.account, "ann");
      assert.equal(shared.try(request("ann", 1)), "repeated");
      shared.timeMs += 2 * limits.requestRetentionMs + Math.abs(byMs);
      shared.apply(request("cid", 0));
      assert.deepEqual([kept(shared, "ann"), kept(shared, "bob")], [[], []]);
    });
  }
});

const STEPS = fc.array(
  fc.record({
    caller: fc.constantFrom("", "ann", "bob", "cid", "größe"),
    key: fc.nat(8),
    dice: fc.nat(39),
  }),
  { maxLength: 120, size: "max" },
);

Deno.test("a state that is loaded from a snapshot forgets and refuses exactly like the original", async () => {
  const small = { requestsMax: 4, requestsBytesMax: 200, leasesMax: 8, requestRetentionMs: 60 };
  await withLimits(small, async () => {
    await fc.assert(
      fc.property(STEPS, fc.nat(30), (steps, raisedAt) => {
        const [original, loaded] = [new SharedState(3), new SharedState(3)];
        for (const [at, { caller, key, dice }] of steps.entries()) {
          const { state } = original;
          const named = { ...key < 3 ? grant(0n) : write(), request: `${caller}\n${key}` };
          const isNew = at > raisedAt;
          const command = isNew && dice < 2
            ? correctTimeCommand(state, state.timeMs, dice === 0 ? -20 : 20)
            : isNew && caller !== ""
            ? by(caller, named)
            : named;
          if (dice % 4 === 3) loaded.state = reloaded(loaded.state);
          const [one, other] = [original, loaded].map((shared) => {
            if (at === raisedAt) shared.raise(4);
            if (dice === 39) shared.timeMs += 40;
            const outcome = shared.apply(command);
            const forgottenMs = shared.state.requestsForgottenMs(`${caller}\n`);
            return [outcome, shared.state.digest(), forgottenMs];
          });
          assert.deepEqual(other, one);
        }
      }),
      { numRuns: 40 },
    );
  });
});
