/** Writing on disks that are slow, full or failing, and the deletion of files. */

import assert from "node:assert/strict";
import { concat } from "../../../src/base/mod.ts";
import { errorOf, valueOf } from "../../support/value_of.ts";
import { withLimits } from "../../support/with_limits.ts";
import { append, bytesOf, Folder, pathOf } from "./support.ts";

const [A, B] = [bytesOf(1), bytesOf(2)];

Deno.test("sync() resolves when the bytes and the name of their file are durable", async () => {
  const folder = new Folder().begin();
  const file = folder.store.create();
  for (const values of [[A], [A, B]]) {
    append(file, values.at(-1) as Uint8Array);
    valueOf(await folder.store.sync([file]));
    assert.deepEqual(folder.disk.afterCrash("drop").read(pathOf(1), Infinity), concat(values));
  }
  await folder.clock.settle();
  file.seal();
  await folder.clock.settle();
  assert.equal(folder.openFiles, 0, "a file that is sealed after its last sync stays open");
});

Deno.test("sync() ends although its caller has released the files meanwhile", async () => {
  const folder = new Folder().begin();
  const file = folder.store.create();
  append(file, A);
  let isDone = false;
  void folder.store.sync([file]).then(() => isDone = true);
  file.release();
  await folder.clock.until(() => isDone);
  assert.deepEqual(folder.names, []);
});

Deno.test("many waiting files are written one after the other, so that few are open", async () => {
  const folder = new Folder().begin();
  const files = Array.from({ length: 50 }, () => folder.store.create());
  for (const file of files) {
    append(file, A);
    file.seal();
  }
  let openFilesMax = 0;
  folder.onCall = () => void (openFilesMax = Math.max(openFilesMax, folder.openFiles + 1));
  await folder.clock.until(() => files.every(({ syncedBytes }) => syncedBytes === A.length));
  assert.equal(openFilesMax, 1);
});

Deno.test("a growing file is synced on the way, so that no sync has much to store", async () => {
  const folder = new Folder().begin();
  const [file, value] = [folder.store.create(), bytesOf(1, 100_000)];
  for (let left = 50; left > 0; left--) {
    append(file, value);
    await folder.clock.settle();
    assert.ok(file.length - file.syncedBytes < 2 * 1024 * 1024);
  }
});

Deno.test("room() waits while a slow disk is too far behind", () =>
  withLimits({ unwrittenValueBytesMax: 150 }, async () => {
    const { store, disk, clock } = new Folder().begin();
    const file = store.create();
    disk.holdSyncs();
    for (const value of [A, A, B]) {
      assert.ok(!store.isBehind);
      append(file, value);
      file.requestSync();
      await clock.settle();
    }
    let hasRoom = false;
    void store.room().then(({ ok }) => hasRoom = ok);
    await clock.settle();
    assert.deepEqual([store.isBehind, hasRoom], [true, false]);
    disk.releaseSyncs();
    await clock.until(() => hasRoom);
  }));

Deno.test("values stay readable on a full disk, and are written when there is space", async () => {
  const folder = new Folder().begin();
  const { store, disk } = folder;
  const file = store.create();
  disk.faults.capacityBytes = 150;
  store.fullDiskBytesMax = 250;
  const places = [append(file, A), append(file, B)];
  assert.equal(errorOf(await store.sync([file])).code, "full");
  assert.deepEqual([store.isFull, store.isBehind, store.unwrittenBytes], [true, false, 200]);
  places.push(append(file, A));
  assert.equal(errorOf(await store.room({ waitsForSpace: false })).code, "full");
  const room = store.room();
  store.retry();
  await folder.clock.settle();
  assert.deepEqual(await folder.read(places), [A, B, A]);
  disk.faults.capacityBytes = Infinity;
  store.retry();
  valueOf(await room);
  valueOf(await store.sync([file]));
  assert.deepEqual(disk.afterCrash("drop").read(pathOf(1), Infinity), concat([A, B, A]));
  assert.deepEqual(folder.failures, []);
});

Deno.test("releasing a file on a full disk frees its space, and the memory of its rest", async () => {
  const folder = new Folder().begin();
  const { store, disk } = folder;
  const file = store.create();
  [disk.faults.capacityBytes, store.fullDiskBytesMax] = [50, 0];
  append(file, A);
  errorOf(await store.sync([file]));
  const room = store.room();
  file.release();
  valueOf(await room);
  assert.deepEqual([disk.usedBytes, store.unwrittenBytes, folder.openFiles], [0, 0, 0]);
});

const FAULTS: Record<string, (folder: Folder) => void> = {
  "a failed write": ({ disk }) => disk.faults.failWrite = () => 10,
  "a failed sync": ({ disk }) => disk.faults.failSync = () => true,
  "a failed sync of the folder": ({ disk }) => disk.faults.failSync = (path) => path === "values",
  "the deletion of the open file": ({ disk }) => {
    disk.schedule = (complete) => (disk.remove(pathOf(1)), complete());
  },
};

for (const [name, inject] of Object.entries(FAULTS)) {
  Deno.test(`${name} is reported once, and nothing is written after it (V4)`, async () => {
    const folder = new Folder().begin();
    const { store, disk } = folder;
    const file = store.create();
    inject(folder);
    append(file, A);
    const failure = errorOf(await store.sync([file]));
    const { operationCount } = disk;
    disk.faults.failWrite = disk.faults.failSync = undefined;
    append(file, B);
    store.retry();
    errorOf(await store.sync([file]));
    await folder.clock.settle();
    assert.deepEqual([folder.failures, disk.operationCount], [[failure], operationCount]);
  });
}

Deno.test("a file is deleted when its last holder and its last read are done (V3)", async () => {
  const folder = new Folder({ neverBlocks: true }).begin();
  const { file, places } = await folder.fileWith(A);
  file.hold().release();
  folder.disk.holdReads();
  const reading = folder.read(places);
  file.release();
  await folder.clock.settle();
  assert.deepEqual(folder.names, [1]);
  folder.disk.releaseReads();
  assert.deepEqual(await reading, [A]);
  await folder.clock.settle();
  assert.deepEqual([folder.names, folder.openFiles], [[], 0]);
  assert.deepEqual(await folder.read(places), ["deleted"]);
});

Deno.test("a store changes nothing until it begins, and then deletes what nothing holds", async () => {
  const before = new Folder().begin();
  const kept = await before.fileWith(A);
  await before.fileWith(B);
  const folder = new Folder({}, before.disk);
  const { store, disk } = folder;
  store.open(kept.file);
  const file = store.create();
  const places = [...kept.places, append(file, B)];
  file.seal();
  assert.deepEqual(await folder.read(places), [A, B]);
  assert.equal(disk.operationCount, 0);
  folder.begin();
  await folder.clock.settle();
  assert.deepEqual([folder.names, store.wasFound(1), store.wasFound(2)], [[1, 3], true, false]);
});

Deno.test("no new file gets the number of one that a checkpoint names, even if that is gone (V1)", () => {
  const { store } = new Folder();
  store.open({ number: 7, length: 100 });
  assert.equal(store.create().number, 8);
});

Deno.test("the size of a file includes what was written after its checkpoint", async () => {
  const before = new Folder().begin();
  await before.fileWith(A, B);
  const { store } = new Folder({}, before.disk);
  store.open({ number: 1, length: A.length });
  assert.equal(store.sizeBytes(), A.length + B.length);
});

Deno.test("a closed store deletes nothing, because another process may have the folder", async () => {
  const folder = new Folder().begin();
  const { file } = await folder.fileWith(A);
  await folder.store.close();
  file.release();
  assert.deepEqual(folder.names, [1]);
});

Deno.test("makeRoomNow() writes at once, but leaves the file that another thread is writing", () =>
  withLimits({ unwrittenValueBytesMax: 4 }, async () => {
    const folder = new Folder().begin();
    const [busy, other] = [folder.store.create(), folder.store.create()];
    folder.disk.holdSyncs();
    append(busy, A);
    busy.requestSync();
    await folder.clock.settle();
    for (const file of [busy, other]) {
      append(file, B);
      file.seal();
    }
    folder.store.makeRoomNow();
    assert.deepEqual([busy.writtenBytes, other.writtenBytes], [A.length, B.length]);
    folder.disk.releaseSyncs();
    valueOf(await folder.store.sync([busy, other]));
    const durable = folder.disk.afterCrash("drop");
    assert.deepEqual([1, 2].map((one) => durable.read(pathOf(one), Infinity)), [concat([A, B]), B]);
  }));

Deno.test("makeRoomNow() reports a failed write, and nothing more is written", () =>
  withLimits({ unwrittenValueBytesMax: 4 }, async () => {
    const folder = new Folder().begin();
    const file = folder.store.create();
    append(file, A);
    file.seal();
    let calls = 0;
    folder.disk.faults.failWrite = () => ++calls === 1 ? 0 : undefined;
    folder.store.makeRoomNow();
    await folder.clock.settle();
    assert.deepEqual([folder.failures.length, file.writtenBytes], [1, 0]);
    assert.ok(!(await folder.store.sync([file])).ok);
  }));
