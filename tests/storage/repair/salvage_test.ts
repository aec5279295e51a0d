/** What a salvage takes from a damaged log: never a wrong entry, and the truth about the rest. */

import assert from "node:assert/strict";
import { DiskError } from "../../../src/base/mod.ts";
import type { LogWrite } from "../../../src/consensus/raft/mod.ts";
import { type SalvagedDirectory, salvageDirectory } from "../../../src/storage/repair/salvage.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import {
  appendAll,
  createSnapshot,
  entries,
  hardState,
  openOn,
  optionsFor,
  shown,
  snapshotAt,
  value,
  write,
} from "../support.ts";

const SEGMENT = "data/wal/0000000000000001.wal";

/** Each write is a frame. Returns where each one ends. */
async function logOf(writes: readonly Partial<LogWrite>[], segmentBytes = 1 << 20) {
  const disk = new SimDisk();
  const directory = await openOn(disk, { segmentBytes });
  const ends = [directory.wal.status().sizeBytes];
  for (const [at, parts] of writes.entries()) {
    if (parts.snapshot) await createSnapshot(directory, parts.snapshot);
    await appendAll(directory, [write(at + 1, parts)]);
    ends.push(ends[0]! + directory.wal.status().bytes);
  }
  await directory.release();
  return { disk, ends };
}

function salvaged(disk: SimDisk): SalvagedDirectory {
  return value(salvageDirectory(optionsFor(disk)));
}

function singles(count: number): Partial<LogWrite>[] {
  return entries(1, count, 1).map((entry) => ({ entries: [entry] }));
}

Deno.test("salvage keeps the entries before each damaged byte, and says what is lost", async () => {
  const { disk, ends } = await logOf(singles(6));
  for (let at = 0; at < ends.at(-1)!; at++) {
    disk.corrupt(SEGMENT, at, 0x10);
    const frame = ends.findIndex((end) => at < end);
    if (frame === 1) assert.ok(!salvageDirectory(optionsFor(disk)).ok, "nothing is sound");
    else {
      const { recovered, salvage } = salvaged(disk);
      assert.deepEqual(shown(recovered.entries), shown(entries(1, frame === 0 ? 6 : frame - 1, 1)));
      assert.deepEqual(
        [salvage.knownThrough, salvage.isEndLost],
        [6, frame === 6],
      );
    }
    disk.corrupt(SEGMENT, at, 0x10);
  }
});

Deno.test("salvage loses nothing by damage that a snapshot covers", async () => {
  const later = [{ snapshot: snapshotAt(4, 1) }, { entries: entries(7, 9, 1) }];
  const { disk, ends } = await logOf([...singles(6), ...later]);
  disk.corrupt(SEGMENT, ends[2]! + 40, 1);
  const { recovered, salvage } = salvaged(disk);
  assert.equal(recovered.snapshot.position.index, 4);
  assert.deepEqual(shown(recovered.entries), shown(entries(5, 9, 1)));
  assert.deepEqual(salvage, { hasIdentity: true, knownThrough: 9, isEndLost: false });
});

Deno.test("salvage does not join entries across a lost truncation", async () => {
  const { disk, ends } = await logOf([
    { hard: hardState(1, null, 2), entries: entries(1, 4, 1) },
    { hard: hardState(2, null, 2), truncateFrom: 3, entries: entries(3, 4, 2) },
    { entries: entries(5, 6, 2) },
  ]);
  disk.corrupt(SEGMENT, ends[1]! + 40, 1);
  const { recovered, salvage } = salvaged(disk);
  assert.deepEqual(shown(recovered.entries), shown(entries(1, 4, 1)));
  assert.equal(salvage.knownThrough, 6);
});

Deno.test("salvage stops at a missing segment, and needs no identity", async () => {
  const { disk } = await logOf(singles(20), 400);
  disk.remove("data/identity");
  assert.equal(salvaged(disk).recovered.entries.length, 20);
  disk.remove(`data/wal/${disk.list("data/wal")[1]}`);
  const { identity, recovered: { entries: kept }, salvage } = salvaged(disk);
  assert.equal(identity.node, "n1");
  assert.ok(kept.length > 0 && kept.length < 10);
  assert.deepEqual(salvage, { hasIdentity: false, knownThrough: 20, isEndLost: false });
});

Deno.test("salvage reads around a page that the device cannot read", async () => {
  const { disk, ends } = await logOf(singles(200));
  const open = disk.open.bind(disk);
  disk.open = (path, mode) => {
    const file = open(path, mode);
    const readAt = (offset: number, buffer: Uint8Array) => {
      if (offset > 5_000 || offset + buffer.length <= 5_000) return file.readAt(offset, buffer);
      throw new DiskError("io", path, "read", "Input/output error");
    };
    return { ...file, readAt };
  };
  const { recovered, salvage } = salvaged(disk);
  assert.equal(recovered.entries.length, ends.findLastIndex((end) => end <= 4_096));
  assert.equal(salvage.knownThrough, 200);
});

Deno.test("salvage reads the blocks of a snapshot whose head is damaged", async () => {
  const { disk } = await logOf([{ snapshot: snapshotAt(4, 1) }, { entries: entries(5, 6, 1) }]);
  disk.corrupt(`data/snapshots/${disk.list("data/snapshots")[0]}`, 10, 1);
  const { recovered, salvage } = salvaged(disk);
  assert.deepEqual(recovered.snapshot, snapshotAt(4, 1));
  assert.deepEqual(shown(recovered.entries), shown(entries(5, 6, 1)));
  assert.equal([...salvage.partial!.blocks()].length, 1);
});
