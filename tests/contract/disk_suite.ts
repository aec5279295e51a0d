/** The contract of the Disk port. */

import assert from "node:assert/strict";
import {
  bytesEqual,
  type Disk,
  DiskError,
  type DiskErrorCode,
  TimeLimitedFiles,
} from "../../src/base/mod.ts";
import { Stopwatch } from "../support/processor.ts";
import { systemClock } from "../../src/server/platform/mod.ts";
import { appendOnlyFile, BulkWriter } from "../../src/storage/files/bulk_writer.ts";

/** A disk and an empty folder on it. */
export type DiskUnderTest = { disk: Disk; root: string; dispose: () => void };

export function diskSuite(name: string, make: () => DiskUnderTest): void {
  const test = (what: string, run: (disk: Disk, root: string) => void | Promise<void>): void => {
    Deno.test(`${name}: ${what}`, async () => {
      const { disk, root, dispose } = make();
      try {
        await run(disk, root);
      } finally {
        dispose();
      }
    });
  };

  test("open() creates only what is not there, and opens only what is", (disk, root) => {
    throwsDiskError("missing", () => disk.open(`${root}/a`, "read"));
    throwsDiskError("missing", () => disk.open(`${root}/a`, "write"));
    disk.open(`${root}/a`, "create").close();
    throwsDiskError("exists", () => disk.open(`${root}/a`, "create"));
    throwsDiskError("missing", () => disk.open(`${root}/none/a`, "create"));
    assert.equal(disk.exists(`${root}/a`), true);
    assert.equal(disk.exists(`${root}/b`), false);
  });

  test("permissions() of what was created are its owner's alone", (disk, root) => {
    throwsDiskError("missing", () => disk.permissions(`${root}/a`));
    disk.open(`${root}/a`, "create").close();
    assert.deepEqual(disk.permissions(`${root}/a`), { mode: 0o600, isOwn: true });
  });

  test("writeAt() and readAt() work at any offset; a gap reads as zeros", (disk, root) => {
    const file = disk.open(`${root}/a`, "create");
    file.writeAt(3, bytes(1, 2, 3));
    assert.equal(file.size(), 6);
    assert.deepEqual(readAll(file, 0, 10), [0, 0, 0, 1, 2, 3]);
    file.writeAt(4, bytes(9));
    assert.deepEqual(readAll(file, 2, 3), [0, 1, 9]);
    assert.deepEqual(readAll(file, 6, 3), []);
    assert.deepEqual(readAll(file, 600, 3), []);
    file.close();
    const again = disk.open(`${root}/a`, "read");
    assert.deepEqual(readAll(again, 0, 10), [0, 0, 0, 1, 9, 3]);
    again.close();
  });

  test("isAtPath() is false once the name leads to no file or another one", (disk, root) => {
    const [path, aside] = [`${root}/a`, `${root}/b`];
    const file = disk.open(path, "create");
    if (file.isAtPath === undefined) return file.close();
    assert.equal(file.isAtPath(), true);
    disk.rename(path, aside);
    assert.equal(file.isAtPath(), false);
    disk.open(path, "create").close();
    assert.equal(file.isAtPath(), false);
    disk.rename(aside, path);
    assert.equal(file.isAtPath(), true);
    file.close();
  });

  test("calls in the background read and write like readAt() and writeAt()", async (disk, root) => {
    // A simulated disk has these calls only for value files.
    const file = disk.open(`${root}/a.values`, "create");
    const bytes = Uint8Array.of(1, 2, 3);
    await (file.writeInBackground?.(0, bytes) ?? file.writeAt(0, bytes));
    const buffer = new Uint8Array(4);
    assert.equal(await (file.readInBackground?.(1, buffer) ?? file.readAt(1, buffer)), 2);
    assert.deepEqual([...buffer], [2, 3, 0, 0]);
    file.close();
  });

  test("writeAt() stores all of a large block", (disk, root) => {
    const large = new Uint8Array(3_000_001).map((_, at) => at % 251);
    const file = disk.open(`${root}/a`, "create");
    file.writeAt(0, large);
    file.close();
    assert.deepEqual(disk.read(`${root}/a`, large.length), large);
  });

  test("BulkWriter stores chunks of any size through two handles", async (disk, root) => {
    const large = new Uint8Array(19_500_001).map((_, at) => at % 251);
    const file = disk.open(`${root}/a`, "create");
    file.writeAt(0, large.subarray(0, 5));
    const syncHandle = disk.open(file.path, "write");
    const writer = new BulkWriter(appendOnlyFile(file, syncHandle, 5));
    for (let at = 5; at < large.length; at *= 7) await writer.append(large.subarray(at, 7 * at));
    await writer.finish();
    syncHandle.close();
    file.close();
    assert.ok(bytesEqual(disk.read(`${root}/a`, large.length), large));
  });

  test("OutsideFiles writes, lists, renames and removes the disk's files", async (disk, root) => {
    const files = new TimeLimitedFiles({ disk, clock: systemClock() });
    const file = await files.open(`${root}/b`, "create");
    await file.append(bytes(1, 2));
    await file.append(bytes(9, 3).subarray(1));
    await file.sync();
    await file.close();
    await assert.rejects(file.size(), { code: "io" });
    await assert.rejects(files.open(`${root}/b`, "create"), { code: "exists" });
    await files.rename(`${root}/b`, `${root}/a`);
    await files.syncDirectory(root);
    assert.deepEqual(disk.read(`${root}/a`, 3), bytes(1, 2, 3));
    assert.deepEqual(await files.permissions(`${root}/a`), { mode: 0o600, isOwn: true });
    assert.deepEqual(await files.list(root), ["a"]);
    assert.deepEqual(await files.list(`${root}/none`), []);
    assert.equal(await files.exists(`${root}/a`), true);
    await files.remove(`${root}/a`);
    await files.remove(`${root}/a`);
    assert.equal(await files.exists(`${root}/a`), false);
  });

  test("OutsideFiles reads whole files up to a bound, and parts", async (disk, root) => {
    const files = new TimeLimitedFiles({ disk, clock: systemClock() });
    const large = new Uint8Array(100_001).map((_, at) => at % 251);
    const written = disk.open(`${root}/a`, "create");
    written.writeAt(0, large);
    written.close();
    assert.ok(bytesEqual(await files.read(`${root}/a`, large.length), large));
    await assert.rejects(files.read(`${root}/a`, large.length - 1), { code: "io" });
    await assert.rejects(files.read(`${root}/b`, 1), { code: "missing" });
    await assert.rejects(files.open(`${root}/b`, "read"), { code: "missing" });
    const file = await files.open(`${root}/a`, "read");
    assert.equal(await file.size(), large.length);
    assert.deepEqual([...await file.readAt(99_999, 5)], [...large.subarray(99_999)]);
    assert.deepEqual([...await file.readAt(1, 2)], [1, 2]);
    await file.close();
  });

  test("OutsideFiles writes and reads 16 MB within seconds", async (disk, root) => {
    const files = new TimeLimitedFiles({ disk, clock: systemClock() });
    const large = new Uint8Array(16_000_000);
    const file = await files.open(`${root}/a`, "create");
    const stopwatch = new Stopwatch(() => [Deno.pid]);
    await file.append(large);
    await file.close();
    await files.read(`${root}/a`, large.length);
    // Passing a typed array to a thread would take a third of a second for each MB.
    assert.ok(stopwatch.stop() < 3_000);
  });

  test("truncate() cuts, and zeros what is written beyond again", (disk, root) => {
    const file = disk.open(`${root}/a`, "create");
    file.writeAt(0, bytes(1, 2, 3, 4));
    file.truncate(2);
    assert.equal(file.size(), 2);
    file.truncate(4);
    assert.deepEqual(readAll(file, 0, 9), [1, 2, 0, 0]);
    file.close();
  });

  test("read() refuses a file above its bound and names a missing one", (disk, root) => {
    const file = disk.open(`${root}/a`, "create");
    file.writeAt(0, bytes(1, 2, 3));
    file.close();
    assert.deepEqual(disk.read(`${root}/a`, 3), bytes(1, 2, 3));
    throwsDiskError("io", () => disk.read(`${root}/a`, 2));
    throwsDiskError("missing", () => disk.read(`${root}/b`, 2));
  });

  test("list() is sorted, shallow, and empty for a missing directory", (disk, root) => {
    assert.deepEqual(disk.list(`${root}/none`), []);
    for (const name of ["b", "a", "c"]) disk.open(`${root}/${name}`, "create").close();
    disk.makeDirectory(`${root}/d/e`);
    assert.deepEqual(disk.list(root), ["a", "b", "c", "d"]);
    assert.deepEqual(disk.list(`${root}/d`), ["e"]);
    throwsDiskError("io", () => disk.list(`${root}/a`));
  });

  test("makeDirectory() makes parents, and again is no error", (disk, root) => {
    disk.makeDirectory(`${root}/x/y`);
    disk.makeDirectory(`${root}/x/y`);
    assert.equal(disk.exists(`${root}/x/y`), true);
  });

  test("rename() replaces the target at once, also across directories", (disk, root) => {
    disk.makeDirectory(`${root}/d`);
    put(disk, `${root}/a`, bytes(1));
    put(disk, `${root}/d/b`, bytes(2));
    const before = disk.open(`${root}/d/b`, "read");
    disk.rename(`${root}/a`, `${root}/d/b`);
    assert.deepEqual(disk.read(`${root}/d/b`, 9), bytes(1));
    assert.equal(disk.exists(`${root}/a`), false);
    assert.deepEqual(readAll(before, 0, 9), [2], "an open file outlives its name");
    before.close();
    throwsDiskError("missing", () => disk.rename(`${root}/none`, `${root}/x`));
  });

  test("remove() takes a file away, and a missing one is no error", (disk, root) => {
    put(disk, `${root}/a`, bytes(7));
    const open = disk.open(`${root}/a`, "read");
    disk.remove(`${root}/a`);
    disk.remove(`${root}/a`);
    assert.equal(disk.exists(`${root}/a`), false);
    assert.deepEqual(readAll(open, 0, 9), [7], "an open file outlives its name");
    open.close();
  });

  test("sync() and syncDirectory() resolve", async (disk, root) => {
    const file = disk.open(`${root}/a`, "create");
    file.writeAt(0, bytes(1));
    await file.sync();
    file.close();
    await disk.syncDirectory(root);
    await rejectsDiskError("missing", () => disk.syncDirectory(`${root}/none`));
  });

  test("a closed file refuses every call with a DiskError", async (disk, root) => {
    const file = disk.open(`${root}/a`, "create");
    file.close();
    throwsDiskError("io", () => file.writeAt(0, bytes(1)));
    throwsDiskError("io", () => file.readAt(0, new Uint8Array(1)));
    throwsDiskError("io", () => file.size());
    await rejectsDiskError("io", () => file.sync());
  });

  test("lock() has one holder at a time", (disk, root) => {
    const first = disk.lock(`${root}/LOCK`);
    assert.ok(first.ok);
    const second = disk.lock(`${root}/LOCK`);
    assert.ok(!second.ok);
    assert.equal(second.error.code, "busy");
    first.value.release();
    const third = disk.lock(`${root}/LOCK`);
    assert.ok(third.ok);
    first.value.release(); // a second release is not the third's release
    assert.ok(!disk.lock(`${root}/LOCK`).ok);
    third.value.release();
  });

  test("freeBytes() is a number of bytes", (disk, root) => {
    assert.ok(disk.freeBytes(root) > 0);
  });
}

function bytes(...values: number[]): Uint8Array {
  return Uint8Array.from(values);
}

function put(disk: Disk, path: string, content: Uint8Array): void {
  const file = disk.open(path, "create");
  file.writeAt(0, content);
  file.close();
}

function readAll(
  file: { readAt(offset: number, buffer: Uint8Array): number },
  offset: number,
  lengthBytes: number,
): number[] {
  const buffer = new Uint8Array(lengthBytes);
  return [...buffer.subarray(0, file.readAt(offset, buffer))];
}

function throwsDiskError(code: DiskErrorCode, run: () => unknown): void {
  assert.throws(run, (error) => error instanceof DiskError && error.code === code);
}

async function rejectsDiskError(
  code: DiskErrorCode,
  run: () => Promise<unknown>,
): Promise<void> {
  await assert.rejects(run, (error) => error instanceof DiskError && error.code === code);
}
