/** ByteQueue returns its elements unchanged and in order, also at the borders of chunks. */

import assert from "node:assert/strict";
import { concat, setU32At, u32At } from "../../../src/base/mod.ts";
import { ByteQueue, type QueuePosition } from "../../../src/state/kv/byte_queue.ts";
import { fc } from "../../support/property.ts";

const BYTES_MAX = 1_000;

/** An element begins with its length. */
const lengthAt = (bytes: Uint8Array, at: number) => u32At(bytes, at);

function recordOf(length: number, byte: number): Uint8Array {
  const record = new Uint8Array(Math.max(4, length)).fill(byte);
  setU32At(record, 0, record.length);
  return record;
}

/** Sizes for which a chunk has room for many elements, for one, or for none. */
const length = fc.oneof(
  { weight: 4, arbitrary: fc.nat(300) },
  { weight: 1, arbitrary: fc.nat(140_000) },
);

Deno.test("ByteQueue is a queue, and finds each record by its place", async () => {
  const step = fc.oneof({ weight: 3, arbitrary: length }, fc.constant("shift" as const));
  await fc.assert(fc.property(fc.array(step, { maxLength: 100 }), (steps) => {
    const queue = new ByteQueue(lengthAt);
    const model: { place: QueuePosition; record: Uint8Array }[] = [];
    let last = -1;
    steps.forEach((step, at) => {
      if (step === "shift") {
        if (model.shift() !== undefined) queue.shift();
      } else {
        const record = recordOf(step, at % 251);
        const place = queue.push(record);
        assert.ok(place > last, "places grow");
        last = place;
        model.push({ place, record });
      }
      assert.equal(queue.size, model.length);
      assert.equal(queue.sizeBytes, model.reduce((sum, { record }) => sum + record.length, 0));
      if (model[0] !== undefined) assert.equal(queue.first, model[0].place);
    });
    for (const { place, record } of model) assert.deepEqual(queue.at(place), record);
    const runs = [...queue.frozen(BYTES_MAX)];
    assert.deepEqual(
      concat(runs.flatMap(({ parts }) => parts)),
      concat(model.map(({ record }) => record)),
    );
    assert.equal(runs.reduce((sum, { count }) => sum + count, 0), model.length);
    for (const { count, parts } of runs) {
      assert.ok(count === 1 || concat(parts).length <= BYTES_MAX);
    }
    const copy = new ByteQueue(lengthAt);
    for (const { record } of model) copy.push(record);
    const counts = (of: ByteQueue) => [...of.frozen(BYTES_MAX)].map(({ count }) => count);
    assert.deepEqual(counts(queue), counts(copy), "what was removed before changes no run");
  }));
});

Deno.test("ByteQueue.frozen() stays what it was, whatever comes and goes meanwhile", () => {
  const queue = new ByteQueue(lengthAt);
  const before = [1, 2, 3].map((byte) => recordOf(30_000, byte));
  for (const record of before) queue.push(record);
  const frozen = queue.frozen(1);
  for (const _ of before) queue.shift();
  for (let byte = 4; byte < 9; byte++) queue.push(recordOf(30_000, byte));
  assert.deepEqual([...frozen].map(({ parts }) => concat(parts)), before);
});
