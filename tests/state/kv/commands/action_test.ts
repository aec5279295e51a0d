/** The actions of level 3, and the counts of writes, compared with a model. */

import assert from "node:assert/strict";
import { limits, utf8 } from "../../../../src/base/mod.ts";
import {
  type Action,
  type ActionStep,
  type Command,
  encodeCommand,
  type KvState,
} from "../../../../src/state/kv/mod.ts";
import { applyTo, itemIn, itemsIn } from "../../../support/state.ts";
import { withLimits } from "../../../support/with_limits.ts";
import { forTwins, reloaded, Twins } from "../twins.ts";

const ALL = { start: utf8(""), end: null };

function set(key: string, { value = "1", lease = 0n } = {}): ActionStep {
  return { kind: "put", key: utf8(key), value: utf8(value), lease, returnsPrevious: false };
}

function put(key: string): Command {
  const mutation = { kind: "put", key: utf8(key), value: utf8("1"), contentType: "" } as const;
  return { checks: [], mutations: [mutation] };
}

function all(...steps: ActionStep[]): ActionStep {
  return { kind: "if", checks: [], steps, elseSteps: [] };
}

Deno.test("KvState answers every action as the model does", async () => {
  const seen = new Set<string>();
  await withLimits({ leasesMax: 3, leaseItemsMax: 3 }, () =>
    forTwins(100, (twins) => {
      twins.run(2);
      twins.raise();
      for (let count = 0; count < 80; count++) {
        const outcome = twins.apply(twins.actions.command());
        seen.add(outcome.kind === "refused" ? outcome.reason : outcome.kind);
      }
    }));
  assert.deepEqual([...seen].sort(), [
    ...["actionApplied", "compacted", "futureRevision", "itemMissing", "leaseChanged"],
    ...[
      "leaseExists",
      "leaseFull",
      "leaseMissing",
      "leasesFull",
      "transactionApplied",
      "writeApplied",
    ],
  ]);
});

Deno.test("KvState goes on in the same way from an image of any entry, also around the upgrade", async () => {
  await forTwins(15, (twins) => {
    const copies: KvState[] = [];
    for (let count = 0; count < 30; count++) {
      if (count === 4 || count === 12) twins.raise(count === 4 ? 2 : 3);
      else twins.run(1);
      copies.push(reloaded(twins.state));
    }
    for (const copy of copies) {
      for (const entry of twins.log.slice(copy.applied)) copy.apply(copy.applied + 1, entry);
      assert.equal(copy.digest(), twins.state.digest());
      assert.deepEqual([...itemsIn(copy, ALL)], [...itemsIn(twins.state, ALL)]);
    }
  });
});

Deno.test("KvState counts writes from the entry that raises the level, and compacts to it", () => {
  const twins = new Twins().raise(2);
  const counts = () => {
    const { created, revision, version } = itemIn(twins.state, utf8("a")) ?? {};
    return { created, revision, version };
  };
  twins.apply(put("a"));
  twins.apply(put("a"));
  assert.deepEqual(twins.apply({ action: set("a") }), { kind: "refused", reason: "levelTooLow" });
  twins.raise();
  assert.deepEqual(counts(), { created: undefined, revision: 3, version: undefined });
  assert.equal(twins.state.compacted, 5);
  twins.apply(put("a"));
  assert.deepEqual(counts(), { created: 3, revision: 6, version: 2 });
  assert.equal(new Twins().raise().state.compacted, 0, "a new cluster can be read from its start");
});

Deno.test("KvState applies a repeated action once, and remembers its result in images", async () => {
  await forTwins(50, (twins) => {
    twins.raise().run(20);
    const action = twins.actions.pick<Action>([twins.actions.write(), twins.actions.leaseAction()]);
    const first = twins.apply({ action, request: "\nonce" });
    for (const state of [reloaded(twins.state), twins.state]) {
      const before = [...itemsIn(state, ALL)];
      const again = state.apply(state.applied + 1, twins.log.at(-1) as Uint8Array);
      assert.deepEqual(again, { kind: "repeated", first });
      assert.deepEqual([...itemsIn(state, ALL)], before);
    }
  });
});

Deno.test("KvState ends a lease at its time, with the items that it has then", () => {
  const twins = new Twins().raise();
  const keys = () => twins.model.rowsAt(Infinity, ALL).map(({ key }) => key).join();
  const expireAt = (ms: number) => twins.apply({ action: { kind: "expireLeases", ids: [7n] } }, ms);
  twins.apply({ action: { kind: "grant", id: 7n, ttlMs: 100 } }, 1_000);
  twins.apply({ action: all(...["a", "b", "c"].map((key) => set(key, { lease: 7n }))) }, 1_000);
  twins.apply({ action: set("b") }, 1_000);
  twins.apply({ action: { kind: "renew", ids: [7n] } }, 1_100);
  expireAt(1_199);
  assert.equal(keys(), "a,b,c");
  expireAt(1_200);
  assert.equal(keys(), "b");
  assert.equal(twins.state.leases.size, 0);
});

Deno.test("KvState refuses an operation above a limit, and changes nothing", async () => {
  const small = { transactionItemsMax: 6, transactionBytesMax: 10, transactionResultBytesMax: 150 };
  const remove = { kind: "delete", keys: ALL, returnsPrevious: false } as const;
  const compare = { keys: ALL, relation: "greater", target: "version", operand: 0n } as const;
  const cases: [reason: string, ActionStep][] = [
    ["tooManyItems", all(set("f"), remove)],
    ["tooManyItems", { kind: "if", checks: [compare], steps: [set("f")], elseSteps: [] }],
    ["tooManyBytes", all(set("f", { value: "123456" }), set("g", { value: "12345" }))],
    ["resultsTooLong", { ...remove, returnsPrevious: true }],
  ];
  await withLimits(small, () => {
    const twins = new Twins().raise();
    for (const key of "abcde") twins.apply(put(key));
    const { state } = twins;
    const before = [...itemsIn(state, ALL)];
    for (const [reason, action] of cases) {
      const copy = reloaded(state);
      const outcome = applyTo(copy, copy.applied + 1, encodeCommand({ action }));
      assert.deepEqual(outcome, { kind: "refused", reason });
      assert.deepEqual([...itemsIn(copy, ALL)], before);
    }
    twins.apply({ action: set("f", { value: "x".repeat(limits.transactionBytesMax) }) });
    twins.apply({ action: remove });
    assert.equal(state.size, 0);
  });
});
