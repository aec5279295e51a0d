/** The format version of a data directory, and the epoch in its identity. */

import assert from "node:assert/strict";
import { bytesEqual, ok, utf8 } from "../../../src/base/mod.ts";
import { restoreDataDirectory } from "../../../src/storage/mod.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import {
  appendAll,
  CLUSTER,
  entries,
  openOn,
  optionsFor,
  refusalOn,
  snapshotAt,
  value,
  write,
} from "../support.ts";

const IDENTITY = "data/identity";
/** Where the format version is in the header of a frame. */
const VERSION_OFFSET = 5;

function versionOf(disk: SimDisk): number {
  return disk.read(IDENTITY, 4096)[VERSION_OFFSET] as number;
}

Deno.test("DataDirectory.raiseLevel() is kept, and changes neither ids nor data", async () => {
  const disk = new SimDisk();
  const before = await openOn(disk);
  await appendAll(before, [write(1, { entries: entries(1, 2, 1) })]);
  assert.equal(versionOf(disk), 1);
  before.raiseLevel(2);
  before.raiseLevel(1);
  await appendAll(before, [write(2, { entries: entries(3, 3, 1) })]);
  await before.release();
  assert.equal(versionOf(disk), 2);
  const after = await openOn(disk);
  const { boot, formatVersion, ...rest } = after.identity;
  assert.deepEqual([boot, formatVersion], [2, 2]);
  assert.deepEqual({ ...rest, boot: 1, formatVersion: 1 }, before.identity);
  assert.deepEqual(after.recovered.entries, entries(1, 3, 1));
});

Deno.test("a full disk keeps the old identity, and the next start can raise the level again", async () => {
  const disk = new SimDisk();
  const first = await openOn(disk);
  disk.faults.capacityBytes = disk.usedBytes;
  first.raiseLevel(2);
  await first.release();
  disk.faults.capacityBytes = Infinity;
  assert.equal(versionOf(disk), 1);
  const second = await openOn(disk);
  second.raiseLevel(2);
  await second.release();
  assert.equal(versionOf(disk), 2);
});

Deno.test("a directory with an era belongs to another cluster than one without", async () => {
  const disk = new SimDisk();
  const epoch = utf8("era of 16 bytes!");
  const blocks = [utf8("state")];
  const snapshotData = { digest: "d", next: () => Promise.resolve(ok(blocks.pop())) };
  const state = { ref: snapshotAt(7, 3), level: 1, snapshotData };
  const role = () => ok({ kind: "founder", membership: state.ref.membership } as const);
  value(await restoreDataDirectory({ ...optionsFor(disk), epoch }, { ...state, role }));
  assert.equal(versionOf(disk), 2, "older versions would not know the era");
  const { identity, recovered } = await openOn(disk);
  assert.deepEqual(identity.epoch, epoch);
  assert.ok(!bytesEqual(identity.cluster, CLUSTER));
  assert.equal(recovered.snapshot.position.index, 7);
  assert.match((await refusalOn(disk, { cluster: utf8("another-16-bytes") })).reason, /process/);
});
