import assert from "node:assert/strict";
import { concat, limits, processInChunks } from "../../src/base/mod.ts";

Deno.test("processInChunks() passes on all bytes in order, and lets others run between the parts", async () => {
  const lengths = [3, limits.turnBytesMax, 0, 7, 2 * limits.turnBytesMax + 1];
  const pieces = lengths.map((length, number) => new Uint8Array(length).fill(number + 1));
  const turns: number[] = [];
  let turn = 0;
  const clock = {
    yield: () => {
      turns.push(turn);
      turn = 0;
      return Promise.resolve();
    },
  };
  const parts: Uint8Array[] = [];
  await processInChunks(clock, pieces, (part, at) => {
    assert.equal(at, concat(parts).length);
    parts.push(part);
    turn += part.length;
  });
  assert.deepEqual(concat(parts), concat(pieces));
  assert.deepEqual([...turns, turn], [...new Array(3).fill(limits.turnBytesMax), 11]);
});
