/** Reads of value files at places that they do not have, and the files that stay open. */

import assert from "node:assert/strict";
import { limits } from "../../../src/base/mod.ts";
import { FileReader } from "../../../src/state/values/reader.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

Deno.test("a long read allocates no more than the file has", async () => {
  const disk = new SimDisk();
  disk.makeDirectory("values");
  const reader = new FileReader(
    { disk, clock: new VirtualClock(), path: "values" },
    { neverBlocks: true },
  );
  disk.open(reader.pathOf(1), "create").writeAt(0, Uint8Array.of(1, 2, 3));
  for (const [offset, expected] of [[1, [2, 3]], [9, []]] as const) {
    const bytes = await reader.read(1, { offset, length: 2 ** 26, reopens: false });
    assert.deepEqual([[...bytes], bytes.buffer.byteLength], [expected, expected.length]);
  }
});

Deno.test("further files stay open only while they are read all the time", async () => {
  const [disk, clock, busyFilesMax] = [new SimDisk(), new VirtualClock(), 5];
  disk.makeDirectory("values");
  const reader = new FileReader({ disk, clock, path: "values" }, { busyFilesMax });
  const filesMax = limits.openValueFilesMax + busyFilesMax;
  for (let file = 0; file <= filesMax; file++) disk.open(reader.pathOf(file), "create").close();
  const open = disk.open.bind(disk);
  let opened = 0;
  disk.open = (path, mode) => (opened++, open(path, mode));
  /** Reads the first `count` files, and returns how many had to be opened. */
  const openedFor = (count: number): number => {
    opened = 0;
    for (let file = 0; file < count; file++) reader.readNow(file, 0, 0);
    return opened;
  };
  assert.deepEqual([openedFor(filesMax), openedFor(filesMax)], [filesMax, 0]);
  await clock.advance(1_000);
  assert.deepEqual([openedFor(1), openedFor(1 + busyFilesMax)], [0, busyFilesMax]);
  openedFor(filesMax + 1);
  assert.equal(openedFor(1), 1, "one file too many closes the least recently used one");
});
