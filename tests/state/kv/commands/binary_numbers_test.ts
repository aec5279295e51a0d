/** The numbers of Deno KV, next to what V8 and JavaScript compute. */

import assert from "node:assert/strict";
import { deserialize, serialize } from "node:v8";
import { U64_CONTENT_TYPE, V8_CONTENT_TYPE } from "../../../../src/model/mod.ts";
import { combineDenoKvNumbers } from "../../../../src/state/kv/commands/binary_numbers.ts";
import { fc } from "../../../support/property.ts";

const raw = (hex: string, contentType = V8_CONTENT_TYPE) => ({
  value: Uint8Array.fromHex(hex),
  contentType,
});
const v8 = (value: unknown) => raw(serialize(value).toString("hex"));
const u64 = (hex: string) => raw(hex.padEnd(16, "0"), U64_CONTENT_TYPE);
type Typed = ReturnType<typeof raw>;

function result(stored: Typed, operand: Typed, how: "sum" | "min" | "max" = "sum"): string {
  const combined = combineDenoKvNumbers(stored, {
    kind: "combine",
    how,
    key: Uint8Array.of(1),
    ...operand,
  });
  return combined.ok ? combined.value.value.toHex() : combined.error;
}

Deno.test("combine() adds numbers and bigints as JavaScript does", async () => {
  const number = fc.oneof(fc.integer(), fc.double());
  const bigint = fc.bigInt(-(2n ** 600n), 2n ** 600n);
  await fc.assert(
    fc.property(number, number, bigint, bigint, (a, b, c, d) => {
      assert.equal(deserialize(Uint8Array.fromHex(result(v8(a), v8(b)))), a + b);
      assert.equal(result(v8(c), v8(d)), v8(c + d).value.toHex());
    }),
    { seed: 1, numRuns: 500, examples: [[0, -0, 1n, -1n]] },
  );
  assert.equal(result(v8(Infinity), v8(-Infinity)), "ff0f4e000000000000f87f");
});

Deno.test("combine() treats 8 bytes as unsigned, and wraps their sum", () => {
  const [most, two] = [u64("ff".repeat(8)), u64("02")];
  assert.equal(result(most, two), "0100000000000000");
  assert.equal(result(most, v8(2n)), "0100000000000000");
  assert.equal(result(most, two, "min"), two.value.toHex());
  assert.equal(result(most, two, "max"), most.value.toHex());
});

Deno.test("combine() refuses other types, and a sum that is too long", () => {
  for (
    const stored of [
      v8(1),
      v8(1n),
      v8("1"),
      raw("01", U64_CONTENT_TYPE),
      raw("31", ""),
      raw("ff0f49ffffffffff"),
    ]
  ) {
    assert.equal(result(stored, u64("01")), "otherType");
  }
  assert.equal(result(u64("01"), v8(-1n)), "otherType");
  assert.equal(result(v8(1), v8(2), "min"), "otherType");
  assert.equal(result(v8(2n ** (8n * 1_016n) - 1n), v8(1n)), "otherType");
});
