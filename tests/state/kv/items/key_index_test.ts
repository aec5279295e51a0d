import assert from "node:assert/strict";
import { KeyIndex } from "../../../../src/state/kv/items/key_index.ts";
import { NO_SLOT } from "../../../../src/state/kv/items/slots.ts";

Deno.test("KeyIndex finds and removes keys whose insertion was put off", () => {
  const [index, count] = [new KeyIndex(), 40_000];
  // All keys go to two tables, so that each collects several batches.
  const hashOf = (slot: number) => Math.imul(slot, 0x9e3779b1) >>> 5;
  const isRemoved = (slot: number) => slot % 19_000 === 7;
  for (let slot = 0; slot < count; slot++) {
    index.addLater(hashOf(slot), slot);
    if (isRemoved(slot)) index.remove(hashOf(slot), slot);
  }
  assert.equal(index.size, count - 3);
  for (let slot = 0; slot < count; slot++) {
    assert.equal(index.find(hashOf(slot), (one) => one === slot), isRemoved(slot) ? NO_SLOT : slot);
  }
});
