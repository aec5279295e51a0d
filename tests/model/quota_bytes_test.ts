import assert from "node:assert/strict";
import { utf8 } from "../../src/base/mod.ts";
import { exceededQuotaOf, growthOf } from "../../src/model/mod.ts";

Deno.test("new keys exceed the quota for keys, and longer values only that for data", () => {
  const sized = (bytes: number) => ({ bytes, contentType: "" });
  const quotas = [{ prefix64: "", freeBytes: 1_000, freeKeyBytes: 100 }];
  const exceededBy = (from: number | null, to: number) => {
    const writes = ["a", "b"].map((key) =>
      growthOf(utf8(key), from === null ? null : sized(from), sized(to))
    );
    const exceeded = exceededQuotaOf(writes, quotas);
    return exceeded && [exceeded.isOfKeys, exceeded.lackingBytes];
  };
  assert.deepEqual(exceededBy(null, 1), [true, 30]);
  assert.deepEqual(exceededBy(0, 500), undefined);
  assert.deepEqual(exceededBy(0, 600), [false, 200]);
});
