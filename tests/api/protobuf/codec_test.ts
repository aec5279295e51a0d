/** Protocol Buffers, with the examples of its guide to the encoding. */

import assert from "node:assert/strict";
import { decodeMessage, encodeMessage } from "../../../src/api/protobuf/codec.ts";
import { concat, err, ok } from "../../../src/base/mod.ts";

const SCHEMA = {
  a: [1, "int"],
  b: [2, "string"],
  c: [3, { a: [1, "int"], on: [2, "bool"] }],
  e: [5, "int", 3],
} as const;
const DEFAULTS = { a: 0, b: "", c: { a: 0, on: false }, e: [] };
const decoded = (hex: string) => decodeMessage(SCHEMA, Uint8Array.fromHex(hex));

Deno.test("protobuf: messages are encoded and decoded", () => {
  for (
    const [hex, message] of [
      ["", { a: 0, b: "" }],
      ["089601", { a: 150 }],
      ["08feffffffffffffffff01", { a: -2 }],
      ["08ffffffffffffff0f", { a: Number.MAX_SAFE_INTEGER }],
      ["120774657374696e67", { b: "testing" }],
      [`12ac02${"61".repeat(300)}`, { b: "a".repeat(300) }],
      ["1a03089601", { c: { a: 150, on: false } }],
      ["28002802", { e: [0, 2] }],
    ] as const
  ) {
    assert.equal(concat(encodeMessage(SCHEMA, message)).toHex(), hex);
    assert.deepEqual(decoded(hex), ok({ ...DEFAULTS, ...message }));
  }
});

Deno.test("protobuf: packed, unknown and repeated fields", () => {
  assert.deepEqual(decoded("2a03010203"), ok({ ...DEFAULTS, e: [1, 2, 3] }));
  assert.deepEqual(decoded("3001" + "3500000000" + "310000000000000000" + "320100"), ok(DEFAULTS));
  assert.deepEqual(
    decoded("08010802" + "1a020801" + "1a021001"),
    ok({ ...DEFAULTS, a: 2, c: { a: 1, on: true } }),
  );
});

Deno.test("protobuf: invalid messages are refused", () => {
  const reasons = {
    "0880": "it is incomplete",
    "12ffffffff0f": "it is incomplete",
    "1a010801": "it is incomplete",
    "1201ff": "a string is not UTF-8",
    "1001": "the field b has another type",
    "2a0401020304": "it has more than 3 e",
    "0000": "a field has no valid number",
  };
  for (const [hex, reason] of Object.entries(reasons)) assert.deepEqual(decoded(hex), err(reason));
});
