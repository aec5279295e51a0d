/** Files that a lifecycle rule has moved to an archive: the store lists them, but sends none. */

import assert from "node:assert/strict";
import { backupName } from "../../../src/storage/backup/format/name.ts";
import {
  replayTo,
  ScheduledBackupManager,
  verifyCluster,
} from "../../../src/storage/backup/mod.ts";
import { concat } from "../../../src/base/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { opened } from "../../support/backup_place.ts";
import { MemoryLog } from "../../support/memory_log.ts";
import { failure, ObjectStore } from "../../support/object_store.ts";
import { BACKUPS, SimCluster } from "../../support/sim_cluster.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import { valueOf } from "../../support/value_of.ts";
import { bucket } from "./places.ts";

const DAY_MS = 86_400_000;
const NOW_MS = Date.UTC(2026, 5, 15, 12);
const ID = "aaaaaaaa";

/** The files of a cluster that has made several full backups, with changes between them. */
const disk = new SimDisk();
{
  const keep = { allMs: 1e9, daysMs: 0, monthsMs: 0 };
  const backup = { everyMs: 60_000, keep, isContinuous: true };
  const cluster = await SimCluster.started({ nodes: 1, seed: 1, backup, backupDisk: disk });
  for (let count = 0; count < 10; count++) {
    await cluster.clock.advance(20_000);
    await cluster.put("n1", "key", String(count));
  }
  await cluster.stop("n1");
}
const local = await opened(disk, {});
const bytesOf = async (name: string) =>
  concat(await Array.fromAsync(local.store.read(name), (chunk) => chunk.slice()));
const FULL = local.files.full.map(({ file }) => file);
const SOUND = await bytesOf(FULL[0]!);

function archive() {
  const objects = new ObjectStore("shop");
  const archived = new Set<string>();
  objects.fault = ({ method, url }) =>
    method === "GET" && archived.has(url.slice(url.lastIndexOf("/") + 1))
      ? failure(403, "InvalidObjectState")
      : undefined;
  const store = bucket(objects, { where: "s3://shop" });
  return { store, archived, stored: objects.buckets.get("shop")! };
}

type State = "sound" | "archived" | "damaged";

/** A bucket with backups of these ages in days, from old to new. */
function kept(...backups: [daysAgo: number, state: State][]) {
  const { store, archived, stored } = archive();
  const names = backups.map(([daysAgo, state], revision) => {
    const name = backupName({ cluster: "sim", id: ID, revision, atMs: NOW_MS - daysAgo * DAY_MS });
    stored.set(name, state === "damaged" ? SOUND.subarray(0, 100) : SOUND);
    if (state === "archived") archived.add(name);
    return name;
  });
  const keep = { allMs: 2 * DAY_MS, daysMs: 30 * DAY_MS, monthsMs: 365 * DAY_MS };
  const keeper = new ScheduledBackupManager({
    plan: { store, everyMs: DAY_MS, keep, isContinuous: true },
    encryption: () => undefined,
    hash: nativeHash(),
    log: new MemoryLog(),
    cluster: "sim",
    origin: () => ID,
    backupId: () => ID,
    originIn: () => undefined,
    pause: () => Promise.resolve(),
  });
  const left = () => backups.filter((_, at) => stored.has(names[at]!)).map(([days]) => days);
  return { keeper, left, names, archived };
}

Deno.test("archived backups expire like others while a later one is sound", async () => {
  const { keeper, left } = kept(
    [400, "archived"],
    [90, "archived"],
    [89, "archived"],
    [3.25, "sound"],
    [3.125, "sound"],
    [3, "sound"],
    [0, "sound"],
  );
  valueOf(await keeper.prune(NOW_MS));
  assert.deepEqual([left(), keeper.damaged], [[90, 3.25, 3, 0], undefined]);
});

Deno.test("neither the last readable backup nor a later, archived one is deleted", async () => {
  for (const newest of ["archived", "damaged"] as const) {
    const { keeper, left } = kept([500, "sound"], [450, "archived"], [400, newest]);
    const pruned = await keeper.prune(NOW_MS);
    assert.match(pruned.ok ? "" : pruned.error, /\.snap is archived/);
    assert.deepEqual(left(), [500, 450, 400]);
  }
  const { keeper, left } = kept([90, "archived"], [89, "sound"], [88, "damaged"]);
  valueOf(await keeper.prune(NOW_MS));
  assert.ok(left().includes(89));
});

Deno.test("a backup that was found damaged replaces none after it is archived", async () => {
  const { keeper, left, names, archived } = kept([90, "damaged"], [89, "damaged"], [0, "sound"]);
  valueOf(await keeper.prune(NOW_MS));
  for (const name of names.slice(0, 2)) archived.add(name);
  valueOf(await keeper.prune(NOW_MS));
  assert.deepEqual(left(), [90, 89, 0]);
});

Deno.test("the search for the last backup passes over archived ones", async () => {
  const { keeper } = kept([3, "sound"], [2, "archived"]);
  assert.equal(valueOf(await keeper.newest())?.revision, 0);
});

async function copied(...names: string[]) {
  const { store, archived, stored } = archive();
  const paths = [...FULL, ...disk.list(`${BACKUPS}/changes`).map((name) => `changes/${name}`)];
  for (const path of paths) stored.set(path, await bytesOf(path));
  for (const name of names) archived.add(name);
  return { ...local, store };
}

Deno.test("verify leaves out archived files, and fails only if no later backup is sound", async () => {
  const old = [FULL[0]!, local.files.changes[0]!.file];
  const { faults, archived, chains } = await verifyCluster(await copied(...old));
  assert.deepEqual([faults, archived.length], [[], 2]);
  assert.equal(chains[0]?.base.file, FULL[1]);
  for (const newest of [FULL.at(-1)!, local.files.changes.at(-1)!.file]) {
    const found = await verifyCluster(await copied(newest));
    assert.match(found.faults.join(), new RegExp(`${newest} is archived`));
  }
});

Deno.test("a restore goes round an archived backup, or names the file to bring back", async () => {
  const restore = async (...names: string[]) => {
    const place = await copied(...names);
    const replayed = await place.withScratch((scratch) =>
      replayTo(undefined, { ...place, scratch, copies: 0 })
    );
    return replayed.ok ? String(replayed.value.head.ref.position.index) : replayed.error;
  };
  assert.equal(await restore(FULL.at(-1)!), String(local.files.changes.at(-1)?.last));
  assert.match(await restore(...FULL), new RegExp(`^s3://shop/${FULL.at(-1)} is archived: `));
});
