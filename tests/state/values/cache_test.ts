/** The cache returns the right bytes or none, keeps what is in use, and stays within its size. */

import assert from "node:assert/strict";
import { ValueCache } from "../../../src/state/values/cache.ts";
import type { Place } from "../../../src/state/values/mod.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import { bytesOf } from "./support.ts";

function placeOf(number: number, length: number): Place {
  return { file: 1 + number % 3, offset: 2 ** 32 - 1 - Math.floor(number / 3), length, check: 0 };
}

Deno.test("ValueCache returns what was put at a place, or nothing, within its size", () => {
  for (const sizeBytes of [0, 300, 1_001, 20_000]) {
    const [cache, random] = [new ValueCache(sizeBytes), new SeededRandom(sizeBytes)];
    const lengthOf = (at: number) => random.between(1, [8, 100, 2_000][at % 3] as number);
    const values = Array.from({ length: 90 }, (_, at) => bytesOf(at, lengthOf(at)));
    const returned: [Uint8Array, number][] = [];
    for (let left = 3_000; left > 0; left--) {
      const number = random.below(values.length);
      const value = values[number] as Uint8Array;
      const found = cache.get(placeOf(number, value.length));
      if (found === undefined) cache.put(placeOf(number, value.length), value);
      else returned.push([found, number]);
      // The table of positions adds a sixteenth.
      assert.ok(cache.sizeBytes <= sizeBytes * 17 / 16, `${cache.sizeBytes} bytes`);
    }
    for (const [found, number] of returned) assert.deepEqual(found, values[number]);
    assert.equal(returned.length > 0, sizeBytes > 0);
  }
});

for (const [kind, length] of [["short", 1_000], ["long", 40_000]] as const) {
  Deno.test(`ValueCache keeps a ${kind} value that is in use during a scan`, () => {
    const cache = new ValueCache(1024 * 1024);
    const value = bytesOf(1, length);
    for (const number of [0, 1]) cache.put(placeOf(number, length), value);
    for (let number = 2; number < 3_000; number++) {
      cache.put(placeOf(number, length), value);
      if (number % 5 === 0) assert.notEqual(cache.get(placeOf(0, length)), undefined);
    }
    assert.equal(cache.get(placeOf(1, length)), undefined);
  });
}

Deno.test("ValueCache stays small under writes, and grows until it has what clients read", () => {
  const [cache, value] = [new ValueCache(64 * 2 ** 20), bytesOf(1, 4_000)];
  const places = Array.from({ length: 1_400 }, (_, number) => placeOf(number, value.length));
  for (const place of places) cache.put(place, value);
  assert.ok(cache.sizeBytes < 4 * 2 ** 20, `${cache.sizeBytes} bytes`);
  for (const place of [...places, ...places, ...places]) {
    if (cache.get(place) === undefined) cache.putMissed(place, value);
  }
  assert.equal(places.filter((place) => cache.get(place) === undefined).length, 0);
});
