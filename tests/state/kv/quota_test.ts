/** The measure of the data and the refusals, compared with a model. */

import assert from "node:assert/strict";
import { limits, utf8 } from "../../../src/base/mod.ts";
import {
  type ActionStep,
  type Command,
  encodeCommand,
  type KeyMutation,
  KvState,
  type Outcome,
  raiseLevelCommand,
  setQuotasCommand,
} from "../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { fc } from "../../support/property.ts";
import { applyTo } from "../../support/state.ts";
import { reloaded } from "./twins.ts";

const REFUSED = { kind: "refused", reason: "quotaExceeded" };

function apply(state: KvState, command: Command): Outcome {
  return applyTo(state, state.applied + 1, encodeCommand(command));
}

function setQuota(state: KvState, bytes: number): void {
  const command = setQuotasCommand(
    state,
    new Map([["0a", { bytes: bytes + 1 }], ["0b", { bytes }]]),
  );
  if (command !== null) apply(state, command);
}

function stateOf(level: number, quotaBytes: number): KvState {
  const state = new KvState(nativeHash());
  apply(state, raiseLevelCommand([], level));
  setQuota(state, quotaBytes);
  return state;
}

function put(key: string, bytes: number, contentType = ""): KeyMutation {
  return { kind: "put", key: utf8(key), value: new Uint8Array(bytes), contentType };
}

function operationOf(one: KeyMutation): ActionStep {
  return one.kind === "put"
    ? { kind: "put", key: one.key, value: one.value, lease: 0n, returnsPrevious: false }
    : { kind: "delete", keys: one.key, returnsPrevious: false };
}

const FORMS = {
  write: (mutations: KeyMutation[]): Command => ({ checks: [], mutations }),
  transaction: (steps: KeyMutation[]): Command => ({ checks: [], steps, elseSteps: [] }),
  operation: (all: KeyMutation[]): Command => ({
    action: { kind: "if", checks: [], steps: all.map(operationOf), elseSteps: [] },
  }),
};

const steps = fc.record({
  form: fc.constantFrom("write", "transaction", "operation"),
  quota: fc.option(fc.integer({ min: 0, max: 400 }), { freq: 2 }),
  isReloaded: fc.boolean(),
  changes: fc.array(
    fc.record({
      key: fc.constantFrom("a", "bb", "ccc", "dddd"),
      bytes: fc.option(fc.nat(20)),
      type: fc.constantFrom("", "a/b", "€"),
    }),
    { minLength: 1, maxLength: 4 },
  ),
});

Deno.test("a command is refused exactly if it adds data and leaves more than the quota", async () => {
  const seen = new Set<string>();
  const total = (sizes: Map<string, number>) => sizes.values().reduce((a, b) => a + b, 0);
  await fc.assert(fc.property(fc.array(steps, { maxLength: 30, size: "max" }), (all) => {
    let [state, quotaBytes, sizes] = [stateOf(3, 200), 200, new Map<string, number>()];
    for (const { form, quota, isReloaded, changes } of all) {
      if (quota !== null) setQuota(state, quotaBytes = quota);
      if (isReloaded) state = reloaded(state);
      const next = new Map(sizes);
      const mutations = changes.map(({ key, bytes, type }): KeyMutation => {
        const typeBytes = form === "operation" ? 0 : utf8(type).length;
        next.set(key, bytes === null ? 0 : 64 + key.length + typeBytes + bytes);
        return bytes === null ? { kind: "delete", key: utf8(key) } : put(key, bytes, type);
      });
      const outcome = apply(state, FORMS[form](mutations));
      const [grows, isAbove] = [total(next) > total(sizes), total(next) > quotaBytes];
      seen.add(`${form} ${grows} ${isAbove}`);
      if (grows && isAbove) assert.deepEqual(outcome, REFUSED);
      else {
        assert.ok("revision" in outcome);
        sizes = next;
      }
      assert.equal(state.usedBytes, total(sizes));
    }
  }));
  assert.equal(seen.size, 3 * 2 * 2);
});

Deno.test("the quota can be reached exactly, and then leases and records still pass", () => {
  const state = stateOf(3, 100);
  assert.deepEqual(apply(state, FORMS.write([put("a", 36)])), REFUSED);
  assert.equal(apply(state, FORMS.write([put("a", 35)])).kind, "writeApplied");
  assert.equal(
    apply(state, { action: { kind: "grant", id: 1n, ttlMs: 1_000 } }).kind,
    "actionApplied",
  );
  const token = { kind: "setRecord", of: "token", name: "t", body: utf8("x") } as const;
  assert.equal(apply(state, { checks: [], mutations: [token] }).kind, "writeApplied");
});

for (const level of [3, 4]) {
  Deno.test(`at level ${level}, the largest cluster settles on its smallest quota`, () => {
    const state = new KvState(nativeHash());
    apply(state, raiseLevelCommand([], level));
    const members = new Map(Array.from(
      { length: limits.nodesMax },
      (_, at) => [at.toString(16).padStart(32, "0"), at < 90 ? 5_000 : 4_000 - at],
    ));
    /** Each member corrects the records once. Returns how many had to. */
    const round = (): number =>
      [...members].filter(([directory, bytes]) => {
        const present = [...state.quotas].filter(([one]) => members.has(one));
        const command = setQuotasCommand(state, new Map([...present, [directory, { bytes }]]));
        return command !== null && apply(state, command);
      }).length;
    assert.deepEqual([round(), round()], [limits.nodesMax, 0]);
    assert.deepEqual([state.quotaBytes, reloaded(state).quotaBytes], [3_901, 3_901]);
    for (const directory of [...members.keys()].slice(-10)) members.delete(directory);
    round();
    assert.deepEqual([round(), state.quotaBytes, state.quotas.size], [0, 5_000, 90]);
  });
}

Deno.test("at level 4, members that announce their quotas at once do not get in each other's way", () => {
  const state = stateOf(4, 100);
  const commands = ["0c", "0d"].map((one) =>
    setQuotasCommand(state, new Map([...state.quotas, [one, { bytes: 50 }]])) as Command
  );
  assert.deepEqual(commands.map((one) => apply(state, one).kind), ["writeApplied", "writeApplied"]);
  assert.deepEqual([state.quotas.size, state.quotaBytes], [4, 50]);
});
