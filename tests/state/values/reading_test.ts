/** Reads never return damaged bytes, and a slow disk delays only those who need it. */

import assert from "node:assert/strict";
import { DiskError, limits } from "../../../src/base/mod.ts";
import type { Place } from "../../../src/state/values/mod.ts";
import { cutTo } from "../../storage/support.ts";
import { valueOf } from "../../support/value_of.ts";
import { append, bytesOf, Folder, pathOf } from "./support.ts";

const [A, B, C] = [bytesOf(1), bytesOf(2), bytesOf(3)];
const CACHED = { cacheBytes: 64 * 1024 };

Deno.test("a value can be read at every moment on its way to the disk", async () => {
  const folder = new Folder().begin();
  const file = folder.store.create();
  const values = Array.from(
    { length: 60 },
    (_, at) => bytesOf(at, at % 20 === 7 ? limits.turnBytesMax + 1 : at * 1_500),
  );
  const places: Place[] = [];
  const early: unknown[] = [];
  for (const value of values) {
    places.push(append(file, value));
    early.push(folder.store.readNow(places.at(-1) as Place));
    if (places.length % 3 === 0) await Promise.resolve();
    if (places.length % 16 === 0) assert.deepEqual(await folder.read(places), early);
  }
  valueOf(await folder.store.sync([file]));
  assert.equal(folder.store.unwrittenBytes, 0);
  assert.deepEqual(early, values, "a buffer that is used again has changed a value");
  assert.deepEqual(await folder.read(places.toReversed()), values.toReversed());
});

Deno.test("neighbours in a file are read with one call, and distant values each with its own", async () => {
  const folder = new Folder({ neverBlocks: true }).begin();
  const { places } = await folder.fileWith(A, B, bytesOf(4, 100_000), C);
  assert.deepEqual(await folder.read([3, 1, 0, 1].map((at) => places[at] as Place)), [C, B, A, B]);
  assert.deepEqual(folder.reads, { blocking: 0, background: 2 });
});

Deno.test("reads of clients fill the cache, bulk reads do not, and checks pass it by", async () => {
  const folder = new Folder(CACHED).begin();
  const place = await folder.placeOf(A);
  const counts = [];
  for (const purpose of ["bulk", "client", "client", "bulk", "check"] as const) {
    assert.deepEqual(await folder.read([place], purpose), [A]);
    counts.push(folder.store.readCounts.read);
  }
  assert.deepEqual(counts, [1, 2, 2, 2, 3]);
});

Deno.test("after a slow read none blocks for a while, and cached values are still at hand", async () => {
  const folder = new Folder(CACHED).begin();
  const { store, clock } = folder;
  const [a, b] = (await folder.fileWith(A, B)).places as [Place, Place];
  folder.readMs = 10;
  assert.deepEqual(store.readNow(a), A);
  assert.deepEqual([store.readNow(b), store.readNow(a)], [undefined, A]);
  assert.deepEqual(await folder.read([b], "bulk"), [B]);
  assert.deepEqual(folder.reads, { blocking: 1, background: 1 });
  await clock.advance(250);
  assert.deepEqual(store.readNow(b), B);
});

Deno.test("quick reads block for a few milliseconds in a row, and half of the time", async () => {
  const folder = new Folder().begin();
  const place = await folder.placeOf(A);
  folder.readMs = 0.1;
  while (folder.store.readNow(place) !== undefined) assert.ok(folder.clock.now() < 5);
  while (folder.clock.now() < 1_000) {
    if (folder.store.readNow(place) === undefined) folder.clock.stall(0.1);
  }
  const blockedMs = folder.reads.blocking * folder.readMs;
  assert.ok(blockedMs > 450 && blockedMs < 550, `${blockedMs} ms`);
});

Deno.test("reads that wait are limited, and scans delay neither short reads nor applying", async () => {
  const folder = new Folder({ neverBlocks: true }).begin();
  const places = [await folder.placeOf(A), await folder.placeOf(B)];
  const reading: Promise<unknown>[] = [];
  const running = async (count: number, read: () => Promise<unknown>) => {
    const before = folder.disk.heldReads;
    reading.push(...Array.from({ length: count }, read));
    await folder.clock.settle();
    return folder.disk.heldReads - before;
  };
  folder.disk.holdReads();
  assert.equal(await running(20, () => folder.read(places)), 2 * limits.longValueReadsMax);
  assert.equal(await running(20, () => folder.read(places.slice(1))), limits.shortValueReadsMax);
  assert.equal(await running(1, () => folder.read(places, "apply")), 2);
  folder.disk.releaseReads();
  await Promise.all(reading);
  assert.equal(folder.openFiles, 2);
});

Deno.test("only a limited number of files stay open, and none after the store is closed", async () => {
  const folder = new Folder().begin();
  for (let at = 0; at < 2 * limits.openValueFilesMax; at++) {
    assert.deepEqual(folder.store.readNow(await folder.placeOf(bytesOf(at))), bytesOf(at));
  }
  assert.equal(folder.openFiles, limits.openValueFilesMax);
  await folder.store.close();
  assert.equal(folder.openFiles, 0);
});

const DAMAGE: Record<string, (folder: Folder) => void> = {
  "a flipped bit": ({ disk }) => disk.corrupt(pathOf(1), 150, 4),
  "a short file": ({ disk }) => cutTo(disk, pathOf(1), 199),
  "a missing file": ({ disk }) => disk.remove(pathOf(1)),
};

for (const [name, damage] of Object.entries(DAMAGE)) {
  for (const neverBlocks of [false, true]) {
    const title = `${name}${neverBlocks ? " on a slow disk" : ""}`;

    Deno.test(`damaged bytes are never returned, nor wrong ones from a repair: ${title} (V2)`, async () => {
      const folder = new Folder({ ...CACHED, neverBlocks }).begin();
      const place = (await folder.fileWith(A, B)).places[1] as Place;
      damage(folder);
      for (const offered of [null, C, B.subarray(1)]) {
        folder.store.repair = () => Promise.resolve(offered);
        for (const purpose of ["client", "apply", "peer", "bulk", "check"] as const) {
          assert.deepEqual(await folder.read([place], purpose), ["damaged"]);
          assert.equal(folder.store.readNow(place), undefined);
        }
      }
    });

    Deno.test(`a value is repaired in its place, durably: ${title}`, async () => {
      const folder = new Folder({ neverBlocks }).begin();
      const { file, places } = await folder.fileWith(A, B);
      damage(folder);
      folder.store.repair = ({ wanted }) => Promise.resolve(wanted.offset === 0 ? A : B);
      assert.deepEqual(await folder.read(places.slice(1), "peer"), ["damaged"]);
      folder.disk.holdSyncs();
      assert.deepEqual(await folder.read(places), [A, B]);
      assert.ok(folder.store.isRepairing(1));
      assert.deepEqual(folder.store.readNow(places[1] as Place), B);
      folder.disk.releaseSyncs();
      await folder.clock.until(() => !folder.store.isRepairing(1));
      const next = new Folder({}, folder.disk.afterCrash("drop"));
      next.store.open(file);
      assert.deepEqual(await next.read(places), [A, B]);
    });
  }
}

Deno.test("a check finds damage behind the cache and an open file, and repairs it from the cache", async () => {
  const folder = new Folder(CACHED).begin();
  const place = await folder.placeOf(A);
  assert.deepEqual(await folder.read([place]), [A]);
  folder.disk.remove(pathOf(1));
  assert.deepEqual(await folder.read([place], "check"), [A]);
  await folder.clock.settle();
  assert.deepEqual(folder.disk.read(pathOf(1), Infinity), A);
});

Deno.test("a bad sector costs only the value in it", async () => {
  const folder = new Folder().begin();
  const { places } = await folder.fileWith(A, B, C);
  folder.onCall = (call, offset, length) => {
    if (offset <= 150 && offset + length > 150) throw new DiskError("io", "", call, "bad sector");
  };
  assert.deepEqual(await folder.read(places), [A, "damaged", C]);
});

Deno.test("a file that cannot be opened for the moment does not count as damaged", async () => {
  const folder = new Folder().begin();
  const place = await folder.placeOf(A);
  folder.store.repair = () => assert.fail("nothing is to be repaired");
  folder.onCall = (call) => {
    throw new DiskError("io", "", call, "too many open files");
  };
  assert.deepEqual(await folder.read([place]), ["failed"]);
  folder.onCall = () => {};
  assert.deepEqual(await folder.read([place]), [A]);
});

Deno.test("a read that keeps only the beginning of a value verifies all of it", async () => {
  const folder = new Folder().begin();
  const wanted = { ...await folder.placeOf(A), keptBytesMax: 10 };
  assert.deepEqual(await folder.read([wanted]), [A.slice(0, 10)]);
  folder.disk.corrupt(pathOf(1), 99, 1);
  assert.deepEqual(await folder.read([wanted]), ["damaged"]);
});
