/** What a body and its decoded form count in the pool of bodies. */

import assert from "node:assert/strict";
import { BodyBuffer } from "../../../src/api/http/body_buffer.ts";
import { BodyMemoryBudget } from "../../../src/api/http/body_memory.ts";

const POOL_BYTES = 1_200_000;

function received(memory: BodyMemoryBudget, length: number): BodyBuffer {
  const buffer = new BodyBuffer(memory);
  buffer.start(length, length);
  assert.equal(buffer.append(new Uint8Array(length), 0, length), null);
  buffer.take();
  return buffer;
}

Deno.test("a body whose decoded form exceeds the pool is served if it comes alone", () => {
  const buffer = received(new BodyMemoryBudget(POOL_BYTES), 300_000);
  assert.equal(buffer.reserveDecoded(10 * POOL_BYTES), null);
});

Deno.test("of large bodies that arrive together, one is served", () => {
  const memory = new BodyMemoryBudget(POOL_BYTES);
  const buffers = Array.from({ length: 4 }, () => received(memory, 300_000));
  const refusals = buffers.map((buffer) => buffer.reserveDecoded(POOL_BYTES)?.code);
  assert.deepEqual(refusals, ["memoryLimit", "memoryLimit", undefined, "memoryLimit"]);
  for (const buffer of buffers) buffer.release();
  assert.equal(memory.heldBytes, 0);
});
