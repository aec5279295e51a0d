/** Whose backups a cluster deletes in a place that it shares, and when. */

import assert from "node:assert/strict";
import { DirectoryStore } from "../../../../src/storage/backup/stores/directory_store.ts";
import { type BackupStore, ScheduledBackupManager } from "../../../../src/storage/backup/mod.ts";
import { backupName, changeFileName } from "../../../../src/storage/backup/format/name.ts";
import { concat } from "../../../../src/base/mod.ts";
import { storedRegistry } from "../../../../src/consensus/members/mod.ts";
import { clusterId } from "../../../../src/node/core/options.ts";
import { nativeHash, systemClock } from "../../../../src/server/platform/mod.ts";
import { MemoryLog } from "../../../support/memory_log.ts";
import { ObjectStore } from "../../../support/object_store.ts";
import { valueOf } from "../../../support/value_of.ts";
import { bucket } from "../places.ts";
import { fc } from "../../../support/property.ts";
import { SimCluster } from "../../../support/sim_cluster.ts";
import { SimDisk } from "../../../support/sim_disk.ts";

const DAY_MS = 86_400_000;
const NOW_MS = 1_000 * DAY_MS;

/** A cluster and a backup of it. */
async function clusterOf(seed: number): Promise<{ origin: string; bytes: Uint8Array }> {
  const cluster = new SimCluster({ nodes: 1, seed });
  await cluster.start("n1");
  await cluster.clock.advance(1_000);
  const backup = cluster.node("n1").backup();
  assert.ok(backup.ok);
  // Programs for 0.1.0 compare this id with one that they have stored.
  assert.equal(backup.value.clusterId, clusterId(nativeHash(), "sim").toHex());
  const chunks = { [Symbol.asyncIterator]: () => backup.value.frames };
  const frames = await cluster.wait(Array.fromAsync(chunks, (frame) => frame.slice()));
  return { origin: backup.value.origin, bytes: concat(frames) };
}

const [own, other] = [await clusterOf(1), await clusterOf(2)];

function place(store?: BackupStore) {
  const disk = new SimDisk();
  disk.makeDirectory("b");
  const log = new MemoryLog();
  const keep = { allMs: DAY_MS, daysMs: 30 * DAY_MS, monthsMs: 0 };
  const keeper = new ScheduledBackupManager({
    encryption: () => undefined,
    plan: {
      store: store ?? new DirectoryStore({ disk, clock: systemClock() }, "b"),
      everyMs: DAY_MS,
      keep,
    },
    hash: nativeHash(),
    log,
    cluster: "sim",
    origin: () => own.origin,
    backupId: () => own.origin,
    originIn: ({ head, records }) => storedRegistry(records, head.cluster.toHex())?.origin,
    pause: () => Promise.resolve(),
  });
  const add = (id: string, daysAgo: number, bytes: Uint8Array, suffix = "") => {
    const atMs = Math.round(NOW_MS - daysAgo * DAY_MS);
    const name = backupName({ cluster: "sim", id, revision: Math.floor(atMs / 1000), atMs }) +
      suffix;
    disk.open(`b/${name}`, "create").writeAt(0, bytes);
    return name;
  };
  const prune = async (nowMs = NOW_MS) => {
    assert.ok((await keeper.prune(nowMs)).ok);
    return disk.list("b");
  };
  return { disk, log, keeper, add, prune };
}

Deno.test("clusters of one name have origins of their own", () => {
  assert.equal(new Set([own, other].map(({ origin }) => origin.slice(0, 8))).size, 2);
});

Deno.test("the files of a cluster with the same name are neither deleted nor reported as own", async () => {
  const { keeper, add, prune, disk } = place();
  disk.open("b/notes.txt", "create");
  const theirs = [40, 41, 0.1].map((days) => add(other.origin, days, other.bytes));
  theirs.push("notes.txt", add(other.origin, 50, other.bytes, ".tmp"));
  assert.deepEqual(await keeper.newest(), { ok: true, value: undefined });
  add(own.origin, 40, own.bytes);
  add(own.origin, 50, own.bytes, ".tmp");
  const newest = add(own.origin, 0.5, own.bytes);
  assert.deepEqual(await prune(), [...theirs, newest].sort());
});

Deno.test("the surviving backup is read again, although it was whole when it was saved", async () => {
  const { keeper, disk, prune } = place();
  for (const revision of [1, 2, 3, 4]) {
    const chunks = ReadableStream.from([own.bytes]);
    assert.ok((await keeper.save({ revision, atMs: NOW_MS + revision * 1_000, chunks })).ok);
  }
  const [first, second, third] = await prune() as [string, string, string];
  const last = disk.list("b").at(-1);
  for (const name of [first, last]) disk.open(`b/${name}`, "write").truncate(100);
  assert.deepEqual(await prune(NOW_MS + 3 * DAY_MS), [second, third]);
});

Deno.test("a file with an own name and the data of another cluster replaces no backup", async () => {
  const { add, prune } = place();
  const kept = [add(own.origin, 40, own.bytes), add(own.origin, 0.5, other.bytes)];
  assert.deepEqual(await prune(), kept);
});

Deno.test("files of others are never deleted, whatever their names are", async () => {
  const similar = ["sim2", "my-sim"].map((cluster) =>
    backupName({ cluster, id: own.origin, revision: 1, atMs: 1_000 })
  );
  const names = fc.uniqueArray(fc.stringMatching(/^[-\w][-\w. ]*$/));
  await fc.assert(
    fc.property(names, async (random) => {
      const { disk, add, prune } = place();
      const foreign = [...similar, ...random];
      for (const name of foreign) disk.open(`b/${name}`, "create").writeAt(0, own.bytes);
      add(own.origin, 40, own.bytes);
      const newest = add(own.origin, 0.5, own.bytes);
      assert.deepEqual(await prune(), [...foreign, newest].sort());
    }),
    { numRuns: 30 },
  );
});

Deno.test("neither the files of other clusters nor the kept changes cost requests", async () => {
  const objects = new ObjectStore("shop");
  const { keeper } = place(bucket(objects, { where: "s3://shop" }));
  const files = objects.buckets.get("shop")!;
  const save = async (revision: number, atMs: number) =>
    valueOf(await keeper.save({ revision, atMs, chunks: ReadableStream.from([own.bytes]) }));
  await save(0, 1_000);
  const justSaved = await save(99, NOW_MS);
  for (let at = 1; at <= 100; at++) {
    const name = {
      cluster: "sim",
      first: at,
      last: at,
      atMs: NOW_MS,
      termMark: "000000",
      writer: 1,
      isStart: false,
    };
    for (const id of [own.origin, "ffffffff"]) {
      files.set(`changes/${changeFileName({ ...name, id })}`, own.bytes);
    }
    files.set(backupName({ cluster: "z", id: "ffffffff", revision: at, atMs: NOW_MS }), own.bytes);
  }
  objects.requests.length = 0;
  assert.equal(valueOf(await keeper.list(justSaved, 98)).changes.length, 2);
  valueOf(await keeper.prune(NOW_MS, { justSaved }));
  assert.deepEqual(objects.requests, Array(4).fill("GET /shop/"));
});

Deno.test("a damaged backup is reported until it is gone", async () => {
  const { keeper, add, prune, disk } = place();
  add(own.origin, 40, own.bytes);
  const path = `b/${add(own.origin, 0.5, own.bytes.subarray(0, 100))}`;
  await prune();
  await keeper.inspect();
  assert.equal(keeper.damaged, path);
  disk.remove(path);
  await keeper.inspect();
  assert.equal(keeper.damaged, undefined);
});
