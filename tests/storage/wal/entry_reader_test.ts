/** Reading entries back from the log on disk. */

import assert from "node:assert/strict";
import type { Entry } from "../../../src/consensus/raft/mod.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import {
  appendAll,
  entries,
  entry,
  failure,
  type Open,
  openOn,
  overwrite,
  shown,
  value,
  write,
} from "../support.ts";

function read({ wal }: Open, wanted: readonly Entry[]): Entry[] {
  return value(wal.read((wanted[0] as Entry).index, wanted.map(({ term }) => term), "send"));
}

for (const segmentBytes of [64, 1024 * 1024]) {
  Deno.test(`Wal.read() skips truncated entries, in segments of ${segmentBytes} bytes`, async () => {
    const directory = await openOn(new SimDisk(), { segmentBytes });
    await appendAll(directory, [write(1, { entries: entries(1, 9, 1) })]);
    await appendAll(directory, [write(2, { truncateFrom: 5, entries: entries(5, 7, 2) })]);
    await appendAll(directory, [write(3, { entries: entries(8, 12, 2) })]);
    const log = [...entries(1, 4, 1), ...entries(5, 12, 2)];
    for (let from = 0; from < log.length; from++) {
      const found = read(directory, log.slice(from));
      assert.deepEqual(shown(found), shown(log.slice(from, from + Math.max(1, found.length))));
    }
    assert.equal(failure(directory.wal.read(5, [3], "send")).code, "missing");
  });
}

Deno.test("Wal.read() finds a late entry without the frames before it, also after a restart", async () => {
  const disk = new SimDisk();
  const directory = await openOn(disk);
  const log = Array.from({ length: 60 }, (_, at) => entry(at + 1, 1, `${at}`.padEnd(100_000)));
  for (const one of log) await appendAll(directory, [write(one.index, { entries: [one] })]);
  const wanted = log.slice(55, 58);
  const copy = disk.afterCrash("drop");
  const again = await openOn(copy);
  for (const one of [disk, copy]) {
    overwrite(one, "data/wal/0000000000000001.wal", 5_000_000, Uint8Array.of(1));
  }
  assert.deepEqual(read(directory, wanted), wanted);
  assert.deepEqual(read(again, wanted), wanted);
  assert.deepEqual(read(again, log.slice(3, 5)), log.slice(3, 5));
});

Deno.test("Wal.read() returns nothing of a damaged frame", async () => {
  const disk = new SimDisk();
  const directory = await openOn(disk);
  await appendAll(directory, [write(1, { entries: [entry(1, 1, "x".repeat(9_000))] })]);
  overwrite(disk, "data/wal/0000000000000001.wal", 5_000, Uint8Array.of(1));
  assert.equal(failure(directory.wal.read(1, [1], "send")).code, "corrupt");
});

Deno.test("Entries that were read stay valid after later reads", async () => {
  const directory = await openOn(new SimDisk());
  const log = Array.from({ length: 40 }, (_, at) => entry(at + 1, 1, `${at}`.padEnd(20_000)));
  for (const one of log) await appendAll(directory, [write(one.index, { entries: [one] })]);
  const sent = read(directory, log);
  const applied = log.map(({ index }) => {
    read(directory, log.slice(0, 1));
    return value(directory.wal.read(index, [1], "apply"))[0];
  });
  for (const [at, one] of log.entries()) assert.deepEqual([applied[at], sent[at]], [one, one]);
});

Deno.test("Wal.read() finds entries to apply that were stored since its last call", async () => {
  const directory = await openOn(new SimDisk());
  for (const one of entries(1, 3, 1)) {
    await appendAll(directory, [write(one.index, { entries: [one] })]);
    assert.deepEqual(value(directory.wal.read(one.index, [1], "apply")), [one]);
  }
});

Deno.test("Wal.read() reads a long frame once for all the messages that it fills", async () => {
  const directory = await openOn(new SimDisk());
  const log = Array.from({ length: 8 }, (_, at) => entry(at + 1, 1, `${at}`.padEnd(100_000)));
  await appendAll(directory, [write(1, { entries: log })]);
  const sent = log.flatMap((one) => read(directory, [one]));
  assert.deepEqual(sent, log);
  const buffers = new Set(sent.map(({ payload }) => payload.buffer));
  assert.equal(buffers.size, 1);
  const [again] = read(directory, log.slice(0, 1)) as [Entry];
  assert.ok(!buffers.has(again.payload.buffer), "the frame is not kept after its last entry");
});
