/** The quota for keys, for which an item counts without its value. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { type Command, setQuotasCommand } from "../../../src/state/kv/mod.ts";
import { fc } from "../../support/property.ts";
import { withLimits } from "../../support/with_limits.ts";
import { by, grant, put, SharedState, write } from "./level_4_samples.ts";
import { reloaded } from "./twins.ts";

const FULL = "keyQuotaExceeded";
/** What an item with a key of one byte counts. */
const KEY_BYTES = 65;

function withRoomFor(keys: number): SharedState {
  const shared = new SharedState();
  const quotas = new Map([
    ["0a", { bytes: 1_000_000, keyBytes: keys * KEY_BYTES }],
    ["0b", { bytes: 100_000, keyBytes: 1_000_000 }],
    ["0c", { bytes: 1_000_000 }],
  ]);
  shared.apply(setQuotasCommand(shared.state, quotas) as Command);
  return shared;
}

Deno.test("the smallest of each quota applies, and a refusal says which one is full", () => {
  const shared = withRoomFor(2);
  assert.equal(shared.try(write(put("a", 10_000), put("b", 10_000))), "done");
  shared.state = reloaded(shared.state);
  assert.equal(shared.state.usedKeyBytes, 2 * KEY_BYTES);
  assert.equal(shared.try(write(put("c"))), FULL);
  assert.equal(shared.try(write({ ...put("a"), contentType: "x" })), FULL);
  assert.equal(shared.try(write(put("a", 90_000))), "done", "values may grow");
  assert.equal(shared.try(write(put("a", 90_001))), "quotaExceeded");
  assert.equal(shared.try(write({ kind: "delete", key: utf8("a") }, put("c"))), "done");
});

Deno.test("a range of large values that is deleted makes room for as many keys", async () => {
  await withLimits({ transactionItemsMax: 3 }, () => {
    const shared = withRoomFor(5);
    for (const key of "abcde") assert.equal(shared.try(write(put(key, 10_000))), "done");
    const clear = { kind: "deleteRange", range: { start: utf8("a"), end: utf8("f") } } as const;
    const steps = [clear, put("x"), put("y")];
    assert.equal(shared.try({ checks: [], steps, elseSteps: [] }), "done");
  });
});

Deno.test("locks have room beyond the quota for keys, and nothing else can use it", async () => {
  const changes = fc.array(
    fc.record({
      key: fc.constantFrom(..."abcdefgh"),
      bytes: fc.constantFrom(0, 70, 1_000),
      lifetime: fc.constantFrom(undefined, { lease: 1n }, { lease: 1n }),
    }),
    { minLength: 1, maxLength: 2 },
  );
  await withLimits({ lockBytesMax: 140 }, async () => {
    let mostKeys = 0;
    await fc.assert(fc.property(fc.array(changes, { maxLength: 60, size: "max" }), (writes) => {
      const shared = withRoomFor(1);
      shared.apply(by("ann", grant(1n)));
      for (const all of writes) {
        shared.try(write(
          ...all.map(({ key, bytes, lifetime }) =>
            bytes === 0 ? { kind: "delete", key: utf8(key) } as const : put(key, bytes, lifetime)
          ),
        ));
        mostKeys = Math.max(mostKeys, shared.state.size);
      }
    }));
    assert.equal(mostKeys, 3, "one within the quota, and two locks");
  });
});
