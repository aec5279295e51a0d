/** A log that has lost durable frames at its end is damaged, not torn. */

import assert from "node:assert/strict";
import { inspectDirectory } from "../../../src/storage/repair/inspect.ts";
import { openStoppedDirectory } from "../../../src/storage/mod.ts";
import { readDurableLogEnd } from "../../../src/storage/wal/synced_end.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import {
  appendAll,
  cutTo,
  entries,
  hash,
  openOn,
  optionsFor,
  overwrite,
  refusalOn,
  value,
  write,
} from "../support.ts";

const SEGMENT = "data/wal/0000000000000001.wal";

async function stopped(segmentBytes: number): Promise<SimDisk> {
  const disk = new SimDisk();
  const directory = await openOn(disk, { segmentBytes });
  for (const entry of entries(1, 10, 1)) {
    await appendAll(directory, [write(entry.index, { entries: [entry] })]);
  }
  await directory.release();
  return disk;
}

Deno.test("a log that has lost its end after a clean stop is refused, and a salvage says so", async () => {
  const [cut, zeroed, rolled] = [await stopped(1e6), await stopped(1e6), await stopped(400)];
  const size = cut.read(SEGMENT, Infinity).length;
  cutTo(cut, SEGMENT, size - 1);
  overwrite(zeroed, SEGMENT, size - 200, new Uint8Array(200));
  rolled.remove(`data/wal/${rolled.list("data/wal").findLast((name) => name.endsWith(".wal"))}`);
  for (const disk of [cut, zeroed, rolled]) {
    assert.equal((await refusalOn(disk)).code, "corrupt");
    const { salvage } = value(openStoppedDirectory(optionsFor(disk), true));
    assert.deepEqual([salvage?.knownThrough, salvage?.isEndLost], [10, true]);
    const lines: string[] = [];
    inspectDirectory({ disk, hash, path: "data", print: (line) => lines.push(line) });
    assert.match(lines.join("\n"), /recovery refuses/);
  }
});

Deno.test("a running node records the end of its log, but not at once", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  assert.ok((await cluster.put("n1", "key", "value")).ok);
  const { lastIndex } = cluster.node("n1").status();
  const recorded = () => {
    const place = optionsFor(cluster.disk("n1").afterCrash("keep"));
    return readDurableLogEnd(place, value(openStoppedDirectory(place)).identity).lastIndex;
  };
  await cluster.clock.advance(59_000);
  assert.ok(recorded() < lastIndex);
  await cluster.clock.advance(65_000);
  assert.ok(recorded() >= lastIndex);
});
