/** Protocol Buffers, with the examples of its guide to the encoding. */

import assert from "node:assert/strict";
import { decodeMessage, encodeMessage, MessageEncoder } from "../../../src/api/protobuf/codec.ts";
import { RECURSIONS_MAX, type Schema } from "../../../src/api/protobuf/schema.ts";
import { concat, EMPTY, err, ok } from "../../../src/base/mod.ts";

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

Deno.test("protobuf: 64-bit numbers are exact", () => {
  const schema = { id: [1, "bigint"] } as const;
  for (
    const [hex, id] of [
      ["0801", 1n],
      ["088180808080808010", 2n ** 53n + 1n],
      ["08ffffffffffffffff7f", 2n ** 63n - 1n],
      ["08ffffffffffffffffff01", -1n],
      ["0880808080808080808001", -(2n ** 63n)],
    ] as const
  ) {
    assert.equal(concat(encodeMessage(schema, { id })).toHex(), hex);
    assert.deepEqual(decodeMessage(schema, Uint8Array.fromHex(hex)), ok({ id }));
  }
});

Deno.test("protobuf: the last field of a oneof counts, even if it is empty", () => {
  const schema = { a: [1, "int", "oneof"], b: [2, {}, "oneof"] } as const;
  assert.equal(concat(encodeMessage(schema, { a: 0 })).toHex(), "0800");
  const decode = (hex: string) => decodeMessage(schema, Uint8Array.fromHex(hex));
  assert.deepEqual(decode(""), ok({ a: undefined, b: undefined }));
  assert.deepEqual(decode("08051200"), ok({ a: undefined, b: {} }));
  assert.deepEqual(decode("12000800"), ok({ a: 0, b: undefined }));
});

Deno.test("protobuf: recursion is bounded", () => {
  const schema: Schema = { inner: [1, () => schema, "oneof"] };
  const nested = (depth: number): object => depth === 0 ? {} : { inner: nested(depth - 1) };
  const decode = (depth: number) =>
    decodeMessage(schema, concat(encodeMessage(schema, nested(depth))));
  assert.ok(decode(RECURSIONS_MAX).ok);
  assert.deepEqual(decode(RECURSIONS_MAX + 1), err("it has more than 128 nested messages"));
});

Deno.test("protobuf: long lists give the same bytes, and are read as these are needed", async () => {
  const schema = {
    inner: [1, { items: [2, "bytes", Infinity], n: [3, "int"] }],
    m: [2, "int"],
  } as const;
  const pages = [0, 1, 30_000, 70_000, 5].map((length) =>
    Array(3).fill(new Uint8Array(length).fill(7))
  );
  let read = 0;
  const items = async function* () {
    for (const page of pages) yield (read++, page);
  };
  const encoder = new MessageEncoder(schema, { inner: { items, n: 1 }, m: 2 });
  await encoder.measure();
  read = 0;
  const pieces = encoder.pieces(EMPTY);
  const first = (await pieces.next()).value as Uint8Array;
  assert.equal(read, 3);
  const whole = concat(encodeMessage(schema, { inner: { items: pages.flat(), n: 1 }, m: 2 }));
  assert.equal(encoder.length, whole.length);
  assert.deepEqual(concat([first, ...await Array.fromAsync(pieces)]), whole);
});

Deno.test("a short message that is sent in pieces takes little more memory than its length", async () => {
  const schema = { text: [1, "string"], n: [2, "int"] } as const;
  for (const length of [0, 100, 20_000]) {
    const [head, message] = [new Uint8Array(5), { text: "x".repeat(length), n: -1 }];
    const pieces = await Array.fromAsync(new MessageEncoder(schema, message).pieces(head));
    assert.deepEqual(pieces, [concat([head, ...encodeMessage(schema, message)])]);
    assert.ok(pieces.every(({ buffer }) => buffer.byteLength < length + 50));
  }
});
