/**
 * A disk that becomes full at any byte: no acknowledged write is lost, and the log continues later.
 */

import assert from "node:assert/strict";
import { limits } from "../../../src/base/mod.ts";
import type { Entry } from "../../../src/consensus/raft/mod.ts";
import { openDataDirectory } from "../../../src/storage/mod.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import {
  appendAll,
  createSnapshot,
  entries,
  entry,
  Events,
  failure,
  hardState,
  type Open,
  openOn,
  optionsFor,
  shown,
  snapshotAt,
  until,
  value,
  write,
} from "../support.ts";

const WRITES = 12;

/** Appends writes until one does not fit. */
async function fill(directory: Open): Promise<void> {
  const { events, wal } = directory;
  for (let id = 1; id <= WRITES && wal.status().state !== "full"; id++) {
    const hard = id === 1 ? { hard: hardState(1, "n1") } : {};
    wal.append(write(id, { ...hard, entries: entries(id, id, 1) }));
    await until(() => events.stored.length === id || wal.status().state === "full");
  }
}

/** The start of a term: a vote, and an entry without a command. Appended again if refused. */
async function beginTerm({ events, wal }: Open, term: number, after: number): Promise<void> {
  const stored = events.stored.length;
  const first: Entry = { index: after + 1, term, kind: "noop", payload: new Uint8Array(0) };
  const one = write(100 * term, {
    hard: hardState(term, "n1"),
    truncateFrom: after + 1,
    entries: [first],
  });
  for (let attempt = 1; attempt <= 2 && events.stored.length === stored; attempt++) {
    const refused = events.full.length;
    wal.append(one);
    await until(() => events.stored.length > stored || events.full.length > refused);
  }
  assert.equal(events.stored.at(-1)?.id, one.id, "what begins a term is stored on a full device");
}

Deno.test("Wal: with any amount of free space, stored writes are kept and votes can be stored", async () => {
  const calm = new SimDisk();
  const before = await openOn(calm, { segmentBytes: 500 });
  const start = calm.usedBytes;
  await fill(before);
  assert.ok(before.wal.status().segments > 1, "a segment begins on the full device, too");
  const needed = calm.usedBytes - start;
  for (let space = 0; space < needed; space++) {
    const disk = new SimDisk();
    const directory = await openOn(disk, { segmentBytes: 500 });
    const { events, wal } = directory;
    disk.faults.capacityBytes = start + space;
    await fill(directory);
    const stored = events.stored.length;
    assert.ok(stored < WRITES && events.full.length === 1, `with ${space} bytes`);
    assert.equal(wal.status().state, "full");
    assert.equal(events.full[0]?.code, "full");
    for (const mode of ["drop", "keep"] as const) {
      const { recovered, decisions } = await openOn(disk.afterCrash(mode));
      assert.deepEqual(shown(recovered.entries), shown(entries(1, stored, 1)));
      assert.deepEqual(decisions, [], "the frame that did not fit has left no torn tail");
    }
    wal.retry();
    for (let turn = 0; turn < 100; turn++) await Promise.resolve();
    assert.deepEqual([events.spaceCount, wal.status().state], [0, "full"]);

    await beginTerm(directory, 2, stored);
    const restarted = disk.afterCrash("drop");
    restarted.faults.capacityBytes = restarted.usedBytes;
    const again = await openOn(restarted, { segmentBytes: 500 });
    assert.deepEqual(again.recovered.hard, hardState(2, "n1"));
    await beginTerm(again, 3, stored + 1);
    await again.release();
    await beginTerm(await openOn(restarted, { segmentBytes: 500 }), 4, stored + 2);

    disk.faults.capacityBytes = Infinity;
    wal.retry();
    await until(() => events.spaceCount === 1);
    const rest = { truncateFrom: stored + 1, entries: entries(stored + 1, WRITES, 2) };
    wal.append(write(1_000, rest));
    await until(() => events.stored.at(-1)?.id === 1_000);
    assert.equal(events.failures.length, 0);
    const { recovered } = await openOn(disk.afterCrash("drop"));
    const whole = [...entries(1, stored, 1), ...entries(stored + 1, WRITES, 2)];
    assert.deepEqual(shown(recovered.entries), shown(whole));
  }
  console.log(`    ${needed} sizes of a full device`);
});

Deno.test("Wal: a partly stored write is refused, and stored when it is appended again", async () => {
  const usual = limits.walFrameBytesMax;
  Object.assign(limits, { walFrameBytesMax: 5_000 });
  try {
    const disk = new SimDisk();
    const directory = await openOn(disk);
    const { events, wal } = directory;
    await appendAll(directory, [write(1, { entries: entries(1, 3, 1) })]);
    await createSnapshot(directory, snapshotAt(9, 1));
    disk.faults.capacityBytes = disk.usedBytes + 20_000;
    const long = Array.from({ length: 400 }, (_, at) => entry(10 + at, 2, "x".repeat(1_000)));
    const parts = { truncateFrom: 1, snapshot: snapshotAt(9, 1), entries: long };
    wal.append(write(2, parts));
    await until(() => events.full.length === 1);
    assert.equal(events.stored.length, 1);
    const partly = (await openOn(disk.afterCrash("drop"))).recovered;
    assert.ok(partly.entries.length > 0 && partly.entries.length < long.length);
    disk.faults.capacityBytes = Infinity;
    wal.retry();
    await until(() => events.spaceCount === 1);
    wal.append(write(3, parts));
    await until(() => events.stored.length === 2);
    const { recovered } = await openOn(disk.afterCrash("drop"));
    assert.deepEqual(shown(recovered.entries), shown(long));
  } finally {
    Object.assign(limits, { walFrameBytesMax: usual });
  }
});

Deno.test("Wal: votes wait if they cannot be stored, until there is space", async () => {
  const disk = new SimDisk();
  const directory = await openOn(disk);
  const { events, wal } = directory;
  disk.faults.capacityBytes = disk.usedBytes;
  let term = 1;
  for (; events.full.length < 2 || wal.status().queuedWrites === 0; term++) {
    assert.ok(term < 10_000, "a reserve ends");
    const seen = events.stored.length + events.full.length;
    wal.append(write(term, { hard: hardState(term, "n1") }));
    await until(() =>
      events.stored.length + events.full.length > seen || wal.status().queuedWrites > 0
    );
  }
  assert.ok(term > 200, `${term} votes`);
  disk.faults.capacityBytes = Infinity;
  wal.retry();
  await until(() => events.stored.at(-1)?.id === term - 1);
  assert.equal((await openOn(disk.afterCrash("drop"))).recovered.hard.term, term - 1);
});

Deno.test("Wal: larger frames can follow after a restart", async () => {
  const disk = new SimDisk();
  const directory = await openOn(disk);
  disk.faults.capacityBytes = disk.usedBytes + 40;
  directory.wal.append(write(1, { entries: entries(1, 3, 1) }));
  await until(() => directory.events.full.length === 1);
  await directory.release();
  assert.equal(directory.events.stored.length, 0);
  disk.faults.capacityBytes = Infinity;
  const again = await openOn(disk);
  again.wal.append(write(1, { entries: entries(1, 9, 2) }));
  await until(() => again.events.stored.length === 1);
  const { recovered } = await openOn(disk.afterCrash("drop"));
  assert.deepEqual(shown(recovered.entries), shown(entries(1, 9, 2)));
});

Deno.test("openDataDirectory() reports a full disk, and works when there is space", async () => {
  const calm = new SimDisk();
  await (await openOn(calm)).release();
  calm.remove("data/synced"); // a start does not need it
  const needed = calm.usedBytes - limits.walReserveBytes; // a start does not need the reserve
  for (let space = 0; space <= needed; space++) {
    const disk = new SimDisk();
    disk.faults.capacityBytes = space;
    const first = await openDataDirectory(optionsFor(disk));
    assert.equal(first.ok, space === needed);
    if (first.ok) {
      await first.value.release();
      continue;
    }
    assert.equal(first.error.code, "full", `with ${space} bytes`);
    disk.faults.capacityBytes = Infinity;
    await (await openOn(disk)).release();
  }
});

Deno.test("openDataDirectory() starts on a full disk, and counts the start", async () => {
  const disk = new SimDisk();
  const first = await openOn(disk);
  const { boot } = first.identity;
  await fill(first);
  await first.release();
  for (let space = 0; space < 200; space += 9) {
    const full = disk.afterCrash("drop");
    full.faults.capacityBytes = full.usedBytes + space;
    const again = await openOn(full);
    assert.equal(again.identity.boot, boot + 1);
    await again.release();
    const { identity, recovered } = await openOn(full.afterCrash("drop"));
    assert.equal(identity.boot, boot + 2);
    assert.equal(recovered.entries.length, first.recovered.entries.length + WRITES);
  }
});

Deno.test("SnapshotWriter fails on a full disk, and abort() frees the space", async () => {
  const disk = new SimDisk();
  const directory = await openOn(disk);
  const before = disk.usedBytes;
  const calm = disk.afterCrash("keep");
  await createSnapshot(await openOn(calm), snapshotAt(1, 1));
  const needed = calm.usedBytes - before;
  for (let space = 0; space < needed; space++) {
    disk.faults.capacityBytes = before + space;
    const writer = directory.snapshots.create(snapshotAt(1, 1), 1);
    if (!writer.ok) {
      assert.equal(writer.error.code, "full");
    } else {
      const appended = await writer.value.append(new Uint8Array(5));
      const result = appended.ok ? await writer.value.finish("digest of 1") : appended;
      assert.equal(failure(result).code, "full", `with ${space} bytes`);
      writer.value.abort();
      assert.equal(disk.usedBytes, before);
    }
    assert.equal(directory.snapshots.latest(), undefined);
  }
  disk.faults.capacityBytes = Infinity;
  await createSnapshot(directory, snapshotAt(1, 1));
  assert.deepEqual(directory.snapshots.latest(), snapshotAt(1, 1));
  value(await directory.retire(0));
});

Deno.test("openDataDirectory() returns one error for each kind of disk failure", async () => {
  const calm = new SimDisk();
  await (await openOn(calm)).release();
  for (const file of ["wal/0000000000000001.wal.tmp", "identity.tmp"]) {
    for (const fault of ["failWrite", "failSync"] as const) {
      const disk = new SimDisk();
      if (fault === "failWrite") {
        disk.faults.failWrite = (path) => path.endsWith(file) ? 0 : undefined;
      } else disk.faults.failSync = (path) => path.endsWith(file);
      const events = new Events();
      const error = failure(await openDataDirectory(optionsFor(disk, { events })));
      assert.deepEqual([error.code, error.path], ["io", `data/${file}`]);
      assert.match(error.remedy, /Check the device/);
      assert.ok(disk.lock("data/LOCK").ok, "the lock is free again");
    }
  }
});
