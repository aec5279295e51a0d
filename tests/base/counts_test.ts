import assert from "node:assert/strict";
import { AddressLimit, AssertionError } from "../../src/base/mod.ts";
import { SeededRandom } from "../support/seeded_random.ts";

Deno.test("AddressLimit counts in total and per address, alone and in shared memory", () => {
  const bounds = { max: 3, perAddressMax: 2 };
  const shared = AddressLimit.sharedMemory(new SeededRandom(1));
  const alone = new AddressLimit(bounds);
  const sharing = () => new AddressLimit({ ...bounds, shared });
  for (const [one, other] of [[alone, alone], [sharing(), sharing()]] as const) {
    assert.equal(one.enter("a"), null);
    assert.equal(other.enter("a"), null);
    assert.equal(one.enter("a"), "address");
    assert.equal(other.enter("b"), null);
    assert.equal(one.enter("b"), "total");
    other.leave("a");
    assert.equal(one.enter("b"), null);
    assert.throws(() => one.leave("c"), AssertionError);
  }
});
