/** A node moves the live values out of files that are mostly dead, while clients go on writing. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { valueFileName } from "../../../src/state/values/mod.ts";
import { SimCluster, VALUES } from "../../support/sim_cluster.ts";

const COLD_KEYS = Array.from({ length: 8 }, (_, at) => `cold${at}`);

/** Each file has one live value, and the first read of the cleaner waits. */
async function aboutToClean(): Promise<SimCluster> {
  const options = { segmentBytes: 2_048, cacheBytes: 0, neverBlocks: true };
  const cluster = await SimCluster.started({ nodes: 1, ...options, snapshotEntries: 4 });
  // Held reads would keep the log from being deleted, so the cleaner is paused instead.
  const { cleaner } = cluster.node("n1").parts;
  const tick = cleaner.tick;
  cleaner.tick = () => {};
  for (const key of COLD_KEYS) {
    await cluster.put("n1", key, `first ${key}`);
    await cluster.put("n1", "hot", "x".repeat(options.segmentBytes));
    await cluster.clock.advance(5);
  }
  await cluster.clock.advance(1_000);
  cluster.disk("n1").holdReads();
  cleaner.tick = tick;
  await cluster.clock.until(() => cluster.disk("n1").heldReads > 0);
  return cluster;
}

Deno.test("cleaning does not bring back a value that is replaced while it is read", async () => {
  const cluster = await aboutToClean();
  for (const key of COLD_KEYS) await cluster.put("n1", key, `second ${key}`);
  cluster.disk("n1").releaseReads();
  await cluster.clock.until(() => cluster.node("n1").parts.cleaner.cleanedFiles > 0);
  for (const key of COLD_KEYS) {
    assert.equal(cluster.peek("n1", key), `second ${key}`, "a replaced value has returned");
  }
});

Deno.test("a lost value does not keep the other files from being cleaned", async () => {
  const cluster = await aboutToClean();
  const { state } = cluster.node("n1");
  const [lost, ...others] = COLD_KEYS.map((key) => state.find(utf8(key))!);
  cluster.disk("n1").corrupt(`${VALUES}/${valueFileName(lost!.file)}`, lost!.offset, 1);
  cluster.disk("n1").releaseReads();
  await cluster.clock.advance(1_000);
  const moved = others.filter(({ key, file }) => state.find(key)?.file !== file);
  assert.ok(moved.length >= others.length - 2, `only ${moved.length} values were moved`);
  assert.equal(state.find(lost!.key)?.file, lost!.file);
  for (const key of COLD_KEYS.slice(1)) assert.equal(cluster.peek("n1", key), `first ${key}`);
});
