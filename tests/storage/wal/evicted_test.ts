/** Recovery leaves the payloads of committed entries on disk, and reads them when they are applied. */

import assert from "node:assert/strict";
import type { Entry } from "../../../src/consensus/raft/mod.ts";
import type { RecoveryLoader } from "../../../src/storage/mod.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import {
  appendAll,
  createSnapshot,
  entries,
  entry,
  hardState,
  type Open,
  openOn,
  overwrite,
  shown,
  snapshotAt,
  value,
  write,
} from "../support.ts";

const loader: RecoveryLoader = {
  segmentRead: () => Promise.resolve(),
  needs: ({ index }) => index === 3,
  load: () => Promise.resolve(false),
};

/** Takes one entry of each answer, as a state machine may that has much work. */
function readAll({ recovered: { snapshot, evicted }, wal }: Open): string[] {
  assert.ok(evicted !== undefined);
  return evicted.terms.flatMap((_, at) => {
    const read = value(
      wal.read(snapshot.position.index + 1 + at, evicted.terms.slice(at), "apply"),
    );
    assert.equal(read[0]?.payload.length, evicted.lengths[at]);
    return shown(read.slice(0, 1));
  });
}

for (const segmentBytes of [64, 1024 * 1024]) {
  Deno.test(`Recovery evicts committed entries, in segments of ${segmentBytes} bytes`, async () => {
    const disk = new SimDisk();
    const directory = await openOn(disk, { segmentBytes });
    const membership: Entry = { ...entry(7, 2, "members"), kind: "membership" };
    const later = [...entries(5, 6, 2), membership, ...entries(8, 12, 2)];
    await appendAll(directory, [write(1, { entries: entries(1, 9, 1) })]);
    await appendAll(directory, [
      write(2, { hard: hardState(2, null, 4), truncateFrom: 5, entries: later }),
    ]);
    await appendAll(directory, [write(3, { hard: hardState(2, null, 10) })]);
    await appendAll(directory, [write(4, { entries: entries(13, 30, 2) })]);
    const started = await openOn(disk.afterCrash("drop"), { loader });
    assert.deepEqual(
      shown(started.recovered.entries),
      shown([...entries(3, 3, 1), membership, ...entries(11, 30, 2)]),
    );
    assert.deepEqual(readAll(started), shown([...entries(1, 4, 1), ...later.slice(0, 6)]));
  });
}

Deno.test("Evicted entries begin after the snapshot, or earlier if that is damaged", async () => {
  const disk = new SimDisk();
  const directory = await openOn(disk, { segmentBytes: 64 });
  await appendAll(directory, [write(1, { entries: entries(1, 9, 1) })]);
  await createSnapshot(directory, snapshotAt(6, 1));
  await appendAll(directory, [
    write(2, { hard: hardState(1, null, 9), snapshot: snapshotAt(6, 1) }),
  ]);
  const started = await openOn(disk.afterCrash("drop"), { loader });
  assert.deepEqual([started.recovered.entries, readAll(started)], [[], shown(entries(7, 9, 1))]);
  const damaged = disk.afterCrash("drop");
  overwrite(damaged, `data/snapshots/${disk.list("data/snapshots")[0]}`, 40, Uint8Array.of(0xff));
  const again = await openOn(damaged, { loader });
  assert.deepEqual(readAll(again), shown(entries(1, 9, 1)));
});
