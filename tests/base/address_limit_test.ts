import assert from "node:assert/strict";
import { AssertionError, ConnectionLimiter } from "../../src/base/mod.ts";

Deno.test("AddressLimit counts in total and per address", () => {
  const limit = new ConnectionLimiter({ max: 3, perAddressMax: 2 });
  assert.equal(limit.enter("a"), null);
  assert.equal(limit.enter("a"), null);
  assert.equal(limit.enter("a"), "address");
  assert.equal(limit.enter("b"), null);
  assert.equal(limit.enter("b"), "total");
  limit.leave("a");
  assert.equal(limit.enter("b"), null);
  assert.throws(() => limit.leave("c"), AssertionError);
});
