/** A deleted range may have any size from format level 4 on. */

import assert from "node:assert/strict";
import { utf8 } from "../../../../src/base/mod.ts";
import type { ActionStep, Command } from "../../../../src/state/kv/mod.ts";
import { fc } from "../../../support/property.ts";
import { withLimits } from "../../../support/with_limits.ts";
import { put, setQuota, SharedState, write } from "../level_4_samples.ts";

const KEYS = Array.from({ length: 60 }, (_, at) => `${10 + at}`);
const ANY = [0, Number.MAX_SAFE_INTEGER] as const;

function filled(level: number): SharedState {
  const shared = new SharedState(level);
  shared.apply(write(...KEYS.map((key) => put(key))));
  return shared;
}

const key = fc.constantFrom(...KEYS).map(utf8);
const rangeOf = (length: number) =>
  fc.nat(60 - length).map((at) => ({
    start: utf8(`${10 + at}`),
    end: utf8(`${10 + at + length}`),
  }));
const keys = fc.oneof(key, rangeOf(3));
const query = { limit: 0, sortBy: "key", descending: false, returns: "items" } as const;
const small = fc.oneof(
  key.map((key): ActionStep => ({
    kind: "put",
    key,
    value: key,
    lease: 0n,
    returnsPrevious: true,
  })),
  keys.map((keys): ActionStep => ({ kind: "delete", keys, returnsPrevious: false })),
  keys.map((keys): ActionStep => ({ kind: "range", keys, ...query, revisions: ANY, created: ANY })),
);

Deno.test("a range above the limit on items is deleted with the same results as below it", async () => {
  const cases = await fc.sample(fc.tuple(keys, rangeOf(40), fc.array(small, { maxLength: 6 })), {
    numRuns: 200,
    seed: 1,
  });
  for (const [first, large, later] of cases) {
    const deletes = [first, large].map((
      keys,
    ) => ({ kind: "delete", keys, returnsPrevious: false } as const));
    const steps = [...deletes, ...later];
    const command: Command = { action: { kind: "if", checks: [], steps, elseSteps: [] } };
    const [listed, cleared] = [filled(4), filled(4)];
    const expected = listed.apply(command);
    await withLimits(
      { transactionItemsMax: 34 },
      () => assert.deepEqual(cleared.apply(command), expected),
    );
    assert.equal(cleared.state.digest(), listed.state.digest());
  }
});

Deno.test("older format levels refuse such a range, as their nodes do", () =>
  withLimits({ transactionItemsMax: 30 }, () => {
    const steps = [{ kind: "deleteRange", range: { start: utf8(""), end: null } }] as const;
    const [old, present] = [filled(3), filled(4)];
    for (const shared of [old, present]) shared.apply({ checks: [], steps, elseSteps: [] });
    assert.deepEqual([old.state.size, present.state.size], [60, 0]);
  }));

Deno.test("such a range makes room for the puts of its transaction", () =>
  withLimits({ transactionItemsMax: 30 }, () => {
    const shared = filled(4);
    shared.apply(setQuota("", 1_000));
    const clear = { kind: "deleteRange", range: { start: utf8("1"), end: utf8("5") } } as const;
    const tried = [4_001, 4_000].map((bytes) =>
      shared.try({ checks: [], steps: [clear, put("new", bytes)], elseSteps: [] })
    );
    assert.deepEqual(tried, ["prefixQuotaExceeded", "done"]);
    const inner = filled(4);
    inner.apply(setQuota("4", 200));
    assert.equal(inner.try({ checks: [], steps: [clear, put("4new")], elseSteps: [] }), "done");
  }));
