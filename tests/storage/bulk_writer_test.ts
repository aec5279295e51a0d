import assert from "node:assert/strict";
import { BulkWriter } from "../../src/storage/mod.ts";

Deno.test("BulkWriter takes little memory for a small file", async () => {
  const written: Uint8Array[] = [];
  const writer = new BulkWriter({
    append: (bytes) => Promise.resolve(void written.push(bytes)),
    sync: () => Promise.resolve(),
  });
  for (let count = 0; count < 10; count++) await writer.append(new Uint8Array(100).fill(count));
  await writer.finish();
  assert.deepEqual(written, [Uint8Array.from({ length: 1_000 }, (_, at) => Math.floor(at / 100))]);
  assert.ok(written.every(({ buffer }) => buffer.byteLength <= 2_000));
});
