/** Files outside of the data directory that hang. */

import assert from "node:assert/strict";
import { FileCopies, FileTimeoutError, TimeLimitedFiles, utf8 } from "../../src/base/mod.ts";
import { SimDisk } from "../support/sim_disk.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

function setUp() {
  const ports = { disk: new SimDisk(), clock: new VirtualClock() };
  const write = (path: string, text: string): void => {
    ports.disk.remove(path);
    const file = ports.disk.open(path, "create");
    file.writeAt(0, utf8(text));
    file.close();
  };
  ports.disk.makeDirectory("share");
  write("share/a", "one");
  write("local", "here");
  return { ...ports, ports, write };
}

Deno.test("OutsideFiles has only one call that hangs, and works again when it has ended", async () => {
  const { disk, clock, ports } = setUp();
  const files = new TimeLimitedFiles(ports, 1_000);
  const end = disk.hang("share");
  const first = assert.rejects(files.read("share/a", 9), FileTimeoutError);
  await clock.advance(1_000);
  await first;
  for (let i = 0; i < 100; i++) await assert.rejects(files.list("share"), FileTimeoutError);
  assert.equal(disk.hangingCalls, 1);
  assert.deepEqual(await new TimeLimitedFiles(ports).read("local", 9), utf8("here"));
  end();
  await clock.settle();
  assert.deepEqual(await files.read("share/a", 9), utf8("one"));
});

Deno.test("OutsideFiles closes a file that was opened too late, or closed during a hang", async () => {
  const { disk, clock, ports } = setUp();
  let closed = 0;
  const open = disk.open.bind(disk);
  disk.open = (path, mode) => ({ ...open(path, mode), close: () => void closed++ });
  const files = new TimeLimitedFiles(ports, 1_000);
  const early = await files.open("share/a", "read");
  const end = disk.hang("share");
  const late = assert.rejects(files.open("share/a", "read"), FileTimeoutError);
  await clock.advance(1_000);
  await late;
  await early.close();
  assert.equal(closed, 0);
  end();
  await clock.settle();
  assert.equal(closed, 2);
});

Deno.test("OutsideFiles gives a sync more time, until it is told to hurry", async () => {
  const { disk, clock, ports } = setUp();
  const files = new TimeLimitedFiles(ports, 1_000);
  disk.holdSyncs();
  let failure: unknown;
  files.syncDirectory("share").catch((error) => failure = error);
  await clock.advance(3_000);
  assert.equal(failure, undefined);
  files.hurry(10);
  await clock.advance(10);
  assert.ok(failure! instanceof FileTimeoutError);
});

Deno.test("FileCopies reports a hang to all callers, and asks once for another refresh", async () => {
  const { disk, clock, ports, write } = setUp();
  const copies = new FileCopies(ports, () => [{ path: "local" }, { path: "share/a" }]);
  await copies.refresh();
  write("share/a", "two");
  assert.deepEqual(copies.read("share/a", 9), utf8("one"));
  assert.throws(() => copies.read("share/a", 2), /more than the 2 bytes/);

  const end = disk.hang("share");
  let again = 0;
  const all = Promise.all(Array.from({ length: 50 }, () => copies.refresh(() => again++)));
  await clock.advance(3_000);
  await all;
  assert.deepEqual([disk.hangingCalls, again], [1, 0]);
  assert.deepEqual(copies.read("local", 9), utf8("here"));
  assert.throws(() => copies.read("share/a", 9), /share\/a: its file system does not answer/);
  end();
  await clock.settle();
  assert.equal(again, 1);
  await copies.refresh();
  assert.deepEqual(copies.read("share/a", 9), utf8("two"));
});
