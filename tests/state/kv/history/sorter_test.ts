/** The radix sort of the index, compared with a plain sort. */

import assert from "node:assert/strict";
import { latin1Text } from "../../../../src/base/mod.ts";
import { ChangeBlock } from "../../../../src/state/kv/history/change_block.ts";
import { ChangeSorter } from "../../../../src/state/kv/history/index/sorter.ts";
import { finish } from "../../../../src/state/kv/mod.ts";
import { SeededRandom } from "../../../support/seeded_random.ts";

Deno.test("the sorter gives the first change of each key in order, whatever the keys' bytes", () => {
  const [random, sorter] = [new SeededRandom(1), new ChangeSorter()];
  for (const length of [0, 1, 9_000, 2, 300]) {
    const [block, firsts] = [new ChangeBlock(), new Map<string, number>()];
    for (let at = 0; at < length; at++) {
      const key = Uint8Array.from({ length: random.below(9) }, () => [0, 1, 255][random.below(3)]!);
      block.push({ revision: 1, position: at, timeMs: 0, key, item: null, previous: null });
      if (!firsts.has(latin1Text(key))) firsts.set(latin1Text(key), at);
    }
    const found: number[] = [];
    sorter.add(block, 0, length);
    finish(sorter.drainTo({ add: (_, at) => found.push(at) }));
    assert.deepEqual(found, [...firsts.keys()].sort().map((key) => firsts.get(key)));
  }
});
