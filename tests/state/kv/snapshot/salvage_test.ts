/** The state from what is left of snapshot data. */

import assert from "node:assert/strict";
import { LEVELS } from "../../../../src/model/mod.ts";
import { KvState, SnapshotLoader } from "../../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { blocksOf } from "../twins.ts";

Deno.test("an image that has lost its records keeps its level, and the loss is reported", async () => {
  const hash = nativeHash();
  const blocks = blocksOf(new KvState(hash));
  const snapshotData = { level: LEVELS.max, blocks: () => blocks };
  const saved = await SnapshotLoader.salvage(snapshotData, {
    hash,
    pause: () => Promise.resolve(),
  });
  assert.deepEqual([saved?.state.level, saved?.areRecordsLost], [LEVELS.max, true]);
});
