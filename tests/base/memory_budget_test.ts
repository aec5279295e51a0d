import assert from "node:assert/strict";
import { limits, MEMORY_BYTES_MIN, MEMORY_SHARES, memoryBudget } from "../../src/base/mod.ts";
import { fc } from "../support/property.ts";

const MIB = 2 ** 20;
const memories = fc.integer({ min: MEMORY_BYTES_MIN / MIB, max: 65_536 }).map((mib) => mib * MIB);

function sum(values: number[]): number {
  return values.reduce((all, one) => all + one);
}

Deno.test("the shares add up to the memory", async () => {
  const leastMib = sum(Object.values(MEMORY_SHARES).map(({ leastMib }) => leastMib));
  assert.equal(leastMib * MIB, MEMORY_BYTES_MIN);
  await fc.assert(fc.property(memories, (memoryBytes) => {
    const { shares, lackingBytes } = memoryBudget({ memoryBytes });
    assert.deepEqual([sum(Object.values(shares)), lackingBytes], [memoryBytes, 0]);
  }));
});

Deno.test("the manual's formula gives enough memory for the keys", () => {
  for (let keyMib = 0; keyMib < 8_192; keyMib++) {
    const memoryBytes = Math.max(MEMORY_BYTES_MIN, (4.3 * keyMib + 220) * MIB);
    assert.ok(memoryBudget({ memoryBytes }).keyBytesMax >= keyMib * MIB, `${keyMib} MiB`);
  }
});

Deno.test("a node lacks memory below the least, or if a setting needs more", () => {
  const lackingMib = (mib: number, settings = {}) =>
    Math.round(memoryBudget({ memoryBytes: mib * MIB, ...settings }).lackingBytes / MIB);
  assert.equal(lackingMib(200), 56);
  assert.equal(lackingMib(256, { cacheBytes: 20 * MIB }), 16);
  assert.ok(lackingMib(256, { valueBytesMax: limits.valueBytesCeiling }) > 0);
  assert.equal(lackingMib(1_024, { valueBytesMax: limits.valueBytesCeiling }), 0);
});

Deno.test("without a known memory, every limit is at its ceiling", () => {
  const { watchesMax, bodyBytesMax, keyBytesMax, markBytes } = memoryBudget();
  assert.deepEqual(
    [watchesMax, bodyBytesMax, keyBytesMax, markBytes],
    [limits.watchesMax, limits.bodyBytesInFlightMax, Infinity, Infinity],
  );
});

Deno.test("garbage is collected early enough for the bodies, answers and writes of one turn", () => {
  const marks = [256, 1_024].map((mib) => memoryBudget({ memoryBytes: mib * 2 ** 20 }).markBytes);
  assert.deepEqual(marks.map((bytes) => Math.round(bytes / 2 ** 20)), [212, 880]);
});
