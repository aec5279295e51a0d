import assert from "node:assert/strict";
import { encodeJsonChunks } from "../../../src/api/protobuf/json.ts";
import { concat } from "../../../src/base/mod.ts";

Deno.test("a long value is encoded in short pieces, which join to its Base64", async () => {
  const schema = { value: [1, "bytes"], after: [2, "string"] } as const;
  for (const length of [65_537, 98_304, 1_000_000]) {
    const value = Uint8Array.from({ length }, (_, at) => at % 251);
    const pieces = await Array.fromAsync(encodeJsonChunks(schema, [{ value, after: "x" }]));
    const parsed = JSON.parse(new TextDecoder().decode(concat(pieces)));
    assert.deepEqual(parsed, { value: value.toBase64(), after: "x" });
    assert.ok(pieces.every((piece) => piece.length <= 128 * 1024));
  }
});
