/** A restore gives exactly the moment that was asked for, or names the last one that it can. */

import assert from "node:assert/strict";
import { parseChangeFileName, verifyCluster } from "../../../../src/storage/backup/mod.ts";
import {
  backupName,
  changeFileName,
  parseBackupName,
} from "../../../../src/storage/backup/format/name.ts";
import { utf8 } from "../../../../src/base/mod.ts";
import { correctTimeCommand } from "../../../../src/state/kv/mod.ts";
import { MemoryDisk } from "../../../../src/server/memory/mod.ts";
import { systemClock } from "../../../../src/server/platform/mod.ts";
import { cutTo } from "../../support.ts";
import { fakeAge, opened, restoredState, verified } from "../../../support/backup_place.ts";
import { ObjectStore } from "../../../support/object_store.ts";
import { until } from "../../../support/wait.ts";
import { bucket } from "../places.ts";
import { BACKUPS, SimCluster } from "../../../support/sim_cluster.ts";
import { SimDisk } from "../../../support/sim_disk.ts";
import { valueOf } from "../../../support/value_of.ts";

const CHANGES = `${BACKUPS}/changes`;

type Point = { readonly revision: number; readonly timeMs: number; readonly digest: string };
type Saved = { cluster: SimCluster; disk: SimDisk; points: Point[]; files: string[] };
type Given = { seed?: number; text?: string; everyMs?: number; recipients?: string[] };

/** Twenty writes, of which the later ones read stored values, at intervals of a second. */
async function saved(
  { seed = 1, text = "a", everyMs = 1e9, recipients = [] }: Given = {},
): Promise<Saved> {
  const disk = new SimDisk();
  const keep = { allMs: 1e9, daysMs: 0, monthsMs: 0 };
  const backup = { everyMs, keep, isContinuous: true, age: fakeAge };
  const cluster = await SimCluster.started({
    nodes: 1,
    seed,
    backup,
    recipients,
    backupDisk: disk,
  });
  await caughtUp(cluster);
  const points: Point[] = [];
  for (let at = 0; at < 20; at++) {
    const value = utf8(text.repeat(500));
    const append = {
      kind: "append",
      key: utf8(`k${at % 3}`),
      value,
      bytesMax: 1e6,
      contentType: "",
    } as const;
    const node = cluster.node("n1");
    valueOf(
      await cluster.wait(node.execute({ checks: [], steps: [append], elseSteps: [] }, Infinity)),
    );
    points.push({ revision: node.applied, timeMs: node.state.timeMs, digest: node.digest });
    await cluster.clock.advance(1_000);
  }
  await caughtUp(cluster);
  const files = disk.list(CHANGES).filter((name) => !name.endsWith(".sha256"));
  return { cluster, disk, points, files: files.map((name) => `${CHANGES}/${name}`) };
}

function caughtUp(cluster: SimCluster): Promise<void> {
  const isSaved = () => cluster.node("n1").status().backup?.continuous?.lossMs === 0;
  return cluster.clock.until(isSaved, 100_000);
}

async function digestAt(...args: Parameters<typeof restoredState>): Promise<string> {
  const state = await restoredState(...args);
  return state.ok ? state.value.digest() : state.error;
}

function nameOf(path: string) {
  return parseChangeFileName(path.slice(CHANGES.length + 1)) ?? assert.fail(path);
}

function store(disk: SimDisk, path: string, bytes: Uint8Array): void {
  disk.remove(path);
  disk.open(path, "create").writeAt(0, bytes);
}

for (const given of [{}, { everyMs: 8_000 }, { recipients: ["key"] }]) {
  Deno.test(`replay: every revision and time gives its state, ${JSON.stringify(given)}`, async () => {
    const { disk, points } = await saved(given);
    for (const [at, { revision, timeMs, digest }] of points.entries()) {
      assert.equal(await digestAt(disk, revision), digest);
      if (at === points.length - 1) break;
      assert.equal(await digestAt(disk, { timeMs }), digest);
      assert.ok(valueOf(await restoredState(disk, { timeMs: timeMs - 1 })).applied < revision);
    }
    assert.deepEqual((await verified(disk)).faults, []);
  });
}

Deno.test("replay: values that do not fit in memory go to files that nobody else finds", async () => {
  const { disk, points } = await saved();
  const scratchDisk = new MemoryDisk(systemClock());
  let opened = 0;
  const open = scratchDisk.open.bind(scratchDisk);
  scratchDisk.open = (path, mode) => {
    opened++;
    const file = open(path, mode);
    const writeAt = file.writeAt.bind(file);
    file.writeAt = (offset, bytes) => {
      assert.deepEqual(scratchDisk.list("/scratch"), []);
      writeAt(offset, bytes);
    };
    return file;
  };
  const { revision, digest } = points[14]!;
  assert.equal(await digestAt(disk, revision, { scratchDisk, memoryBytes: 0 }), digest);
  assert.deepEqual([opened > 0, scratchDisk.exists("/scratch")], [true, false]);
});

Deno.test("replay: moments before and after the backups are refused", async () => {
  const { disk, points } = await saved();
  const { revision, timeMs } = points.at(-1)!;
  assert.match(await digestAt(disk, 1), /^revision 1 is before the oldest full backup/);
  assert.match(await digestAt(disk, { timeMs: 5 }), /is before the oldest full backup/);
  assert.match(
    await digestAt(disk, revision + 1),
    new RegExp(`which end at revision ${revision}$`),
  );
  assert.match(await digestAt(disk, { timeMs }), new RegExp(`may be missing; .* is ${revision} `));
});

const HARMS: Record<string, [(one: Saved, path: string) => unknown, RegExp]> = {
  missing: [({ disk }, path) => disk.remove(path), /revisions \d+ to \d+ are missing/],
  cut: [({ disk }, path) => cutTo(disk, path, 900), /ends early/],
  empty: [({ disk }, path) => cutTo(disk, path, 0), /is empty/],
  flipped: [({ disk }, path) => disk.corrupt(path, 900, 1), /is damaged/],
  "a copy of the one before": [
    ({ disk, files }, path) => store(disk, path, disk.read(files[files.indexOf(path) - 1]!, 1e6)),
    /not those in its name/,
  ],
  "a full backup": [({ disk }, path) => {
    const full = disk.list(BACKUPS).find((name) => name.endsWith(".snap"));
    store(disk, path, disk.read(`${BACKUPS}/${full}`, 1e6));
  }, /no change file/],
  "of another cluster": [(one, path) => replaceBy(one, path, { seed: 2 }), /another cluster/],
  "of a copy of the cluster": [(one, path) => replaceBy(one, path, { text: "b" }), /other data/],
};

async function replaceBy({ disk, files }: Saved, path: string, given: Given): Promise<void> {
  const other = await saved(given);
  store(disk, path, other.disk.read(other.files[files.indexOf(path)]!, 1e6));
}

for (const [name, [harm, cause]] of Object.entries(HARMS)) {
  Deno.test(`replay: it stops before a change file that is ${name}`, async () => {
    const one = await saved();
    const { disk, files, points } = one;
    const { first, last } = nameOf(files[3]!);
    await harm(one, files[3]!);
    for (const target of [undefined, first, last, { timeMs: points.at(-2)!.timeMs }]) {
      const refusal = await digestAt(disk, target);
      assert.match(refusal, cause);
      assert.match(refusal, new RegExp(`the last revision before it that can be is ${first - 1} `));
    }
    const { digest } = points.find(({ revision }) => revision === first - 1)!;
    assert.equal(await digestAt(disk, first - 1), digest);
    assert.match((await verified(disk)).faults.join(), cause);
  });
}

Deno.test("verify finds no fault in a file that was finished while it ran", async () => {
  const { disk, files } = await saved();
  const last = files.at(-1)!;
  disk.rename(last, `${last}.part`);
  const listed = await opened(disk, {});
  assert.match((await verifyCluster(listed)).faults.join(), /shows later changes/);
  disk.rename(`${last}.part`, last);
  assert.deepEqual((await verifyCluster(listed)).faults, []);
});

Deno.test("replay: a repeated change file does no harm, and stands in for a damaged one", async () => {
  const { disk, files, points } = await saved();
  const name = nameOf(files[3]!);
  const copy = `${CHANGES}/${changeFileName({ ...name, atMs: name.atMs + 1_000 })}`;
  store(disk, copy, disk.read(files[3]!, 1e6));
  assert.equal(await digestAt(disk), points.at(-1)?.digest);
  cutTo(disk, files[3]!, disk.read(copy, 1e6).length - 9);
  for (const { revision, digest } of points) assert.equal(await digestAt(disk, revision), digest);
});

Deno.test("replay: an older full backup stands in for a damaged one", async () => {
  const { disk, points } = await saved({ everyMs: 8_000 });
  const { revision, digest } = points.at(-1)!;
  const [, ...later] = disk.list(BACKUPS).filter((name) => name.endsWith(".snap"));
  for (const name of later) disk.corrupt(`${BACKUPS}/${name}`, 200, 1);
  const skipped: string[] = [];
  assert.equal(await digestAt(disk, revision, { onSkipped: (one) => skipped.push(one) }), digest);
  assert.match(skipped.join(), /is damaged/);
});

Deno.test("replay: a time that occurred twice is refused, and its revisions are not", async () => {
  const { cluster, disk, points } = await saved();
  const node = cluster.node("n1");
  const setBack = correctTimeCommand(node.state, node.clusterTimeMs, -10_000);
  valueOf(await cluster.wait(node.execute(setBack, Infinity)));
  await caughtUp(cluster);
  const [early, late] = [points[2]!, points[17]!];
  assert.match(await digestAt(disk, { timeMs: late.timeMs }), /was set back .* give a revision$/);
  assert.equal(await digestAt(disk, late.revision), late.digest);
  assert.equal(await digestAt(disk, { timeMs: early.timeMs }), early.digest);
});

for (
  const [damaged, intact, reason] of [
    ["those after the step", 1, /time was set back from/],
    ["also that of the step", 0, /tells whether the cluster's time was set back/],
  ] as const
) {
  Deno.test(`replay: a time that occurred twice is refused if files are damaged: ${damaged}`, async () => {
    const { cluster, disk, points, files } = await saved();
    const node = cluster.node("n1");
    const setBack = correctTimeCommand(node.state, node.clusterTimeMs, -15_000);
    valueOf(await cluster.wait(node.execute(setBack, Infinity)));
    for (let at = 0; at < 5; at++) {
      await caughtUp(cluster);
      valueOf(await cluster.put("n1", "later", `${at}`));
    }
    await caughtUp(cluster);
    const later = disk.list(CHANGES).slice(files.length + intact);
    for (const file of later.map((name) => `${CHANGES}/${name}`)) {
      disk.corrupt(file, 20, 1);
    }
    assert.match(await digestAt(disk, { timeMs: points[17]!.timeMs }), reason);
  });
}

Deno.test("replay: a time or an age is refused if a clock that was ahead has dated writes before it", async () => {
  const { cluster, disk, points } = await saved();
  const [node, last, dayMs] = [cluster.node("n1"), points.at(-1)!, 86_400_000];
  const setClock = async (aheadMs: number) => {
    cluster.host("n1").wallOffsetMs = aheadMs;
    valueOf(await cluster.wait(node.correctTime(Infinity)));
    await cluster.clock.advance(10_000);
  };
  await setClock(dayMs);
  valueOf(await cluster.put("n1", "ahead", "1"));
  const timeMs = node.state.timeMs - dayMs + 1_000;
  await cluster.clock.advance(10_000);
  await setClock(0);
  valueOf(await cluster.put("n1", "later", "1"));
  await caughtUp(cluster);
  assert.match(await digestAt(disk, { timeMs }), /was set back/);
  assert.match(await digestAt(disk, { timeMs: last.timeMs, isAge: true }), /was set back/);
  assert.equal(await digestAt(disk, { timeMs: last.timeMs }), last.digest);
});

Deno.test("replay: a time is refused if the last full backup is unreadable, and no changes lead to it", async () => {
  const { disk, points } = await saved();
  const [first, last] = [points[2]!, points.at(-1)!];
  const name = parseBackupName(disk.list(BACKUPS).at(-1)!)!;
  const later = backupName({ ...name, revision: last.revision + 9, atMs: last.timeMs + 9_000 });
  store(disk, `${BACKUPS}/${later}`, utf8("unreadable"));
  const { timeMs, revision, digest } = first;
  assert.match(await digestAt(disk, { timeMs }), /tells whether the cluster's time was set back/);
  assert.equal(await digestAt(disk, revision), digest);
});

Deno.test("replay: a step back that only a later full backup has is found", async () => {
  const { cluster, disk, points, files } = await saved({ everyMs: 60_000 });
  const node = cluster.node("n1");
  const setBack = correctTimeCommand(node.state, node.clusterTimeMs, -10_000);
  valueOf(await cluster.wait(node.execute(setBack, Infinity)));
  const count = disk.list(BACKUPS).length;
  await cluster.clock.until(() => disk.list(BACKUPS).length > count, 200_000);
  await cluster.clock.advance(10_000);
  for (const name of disk.list(CHANGES).slice(files.length)) disk.remove(`${CHANGES}/${name}`);
  assert.match(await digestAt(disk, { timeMs: points[17]!.timeMs }), /time was set back from/);
  assert.equal(await digestAt(disk, { timeMs: points[2]!.timeMs }), points[2]!.digest);
});

Deno.test("replay: after a clock was a year ahead, old changes go, and times work again", async () => {
  const [disk, keep] = [new SimDisk(), { allMs: 60_000, daysMs: 0, monthsMs: 0 }];
  const backup = { everyMs: 60_000, keep, isContinuous: true };
  const cluster = await SimCluster.started({ nodes: 1, backup, backupDisk: disk });
  const node = cluster.node("n1");
  const write = async (count: number) => {
    for (let at = 0; at < count; at++) {
      valueOf(await cluster.put("n1", "key", `${at}`));
      await cluster.clock.advance(5_000);
    }
  };
  const nowPoint = () => ({ at: { timeMs: node.state.timeMs }, digest: node.digest });
  await write(3);
  // The leader takes this back, because its wall clock disagrees.
  const ahead = correctTimeCommand(node.state, node.clusterTimeMs, 365 * 86_400_000);
  valueOf(await cluster.wait(node.execute(ahead, Infinity)));
  await write(3);
  const first = disk.list(CHANGES)[0]!;
  disk.rename(`${CHANGES}/${first}`, `${CHANGES}/${first.replace("-2020", "-2021")}`);
  assert.match(await digestAt(disk, nowPoint().at), /give a revision, such as \d+/);
  await write(72);
  const { at, digest } = nowPoint();
  await write(2);
  assert.ok(disk.list(CHANGES).length < 45, `${disk.list(CHANGES).length}`);
  assert.equal(await digestAt(disk, at), digest);
});

Deno.test("verify: without the key, it finds damaged, renamed and missing encrypted files", async () => {
  const { disk, files } = await saved({ recipients: ["key"] });
  const faults = async () => (await verified(disk, { hasKey: false })).faults.join("\n");
  assert.equal(await faults(), "");
  disk.corrupt(files[0]!, 100, 1);
  for (const suffix of ["", ".sha256"]) {
    store(disk, files[1] + suffix, disk.read(files[2] + suffix, 1e6));
  }
  disk.remove(files[3]!);
  assert.match(await faults(), /is damaged or incomplete.*\n.* was renamed.*\n.* are missing\n/);
});

Deno.test("a full backup for another key is passed over, and else named with the last revision", async () => {
  const { cluster, disk, points } = await saved({ recipients: ["key"] });
  const { revision, digest } = points.at(-1)!;
  const first = disk.list(BACKUPS).find((name) => name.endsWith(".age")) ?? assert.fail();
  await cluster.stop("n1");
  cluster.recipients.set("n1", ["new"]);
  await cluster.start("n1");
  await cluster.clock.advance(30_000);
  const second = disk.list(BACKUPS).findLast((name) => name.endsWith(".age"));
  assert.match(
    await digestAt(disk),
    new RegExp(`${second} is encrypted for another key.*\n.* that can be is ${revision} `),
  );
  assert.match(await digestAt(disk, revision, { key: "other" }), /^\S+ is encrypted for [^\n]+$/);
  const between = first.replace(/\d{16}/, String(revision - 1).padStart(16, "0"));
  disk.rename(`${BACKUPS}/${second}`, `${BACKUPS}/${between}`);
  assert.equal(await digestAt(disk, revision), digest);
});

Deno.test("retention needs no key, and keeps the changes after the oldest backup", async () => {
  const disk = new SimDisk();
  const keep = { allMs: 30_000, daysMs: 0, monthsMs: 0 };
  const age = { ...fakeAge, decrypt: () => assert.fail("a node has no private key") };
  const backup = {
    everyMs: 10_000,
    keep,
    isContinuous: true,
    encryption: { age, recipients: ["key"] },
  };
  const cluster = await SimCluster.started({ nodes: 1, backup, backupDisk: disk });
  for (let at = 0; at < 120; at++) {
    await cluster.put("n1", "key", String(at));
    await cluster.clock.advance(1_000);
  }
  await cluster.stop("n1");
  const { chains: [chain, ...others], faults } = await verified(disk);
  assert.deepEqual([others, faults], [[], []]);
  const spanMs = chain!.atMs - chain!.base.atMs;
  assert.ok(spanMs >= 30_000 && spanMs <= 60_000, `${spanMs}`);
  assert.ok(
    disk.list(CHANGES).length <= 2 * (60 / 4 + 1) && disk.list(BACKUPS).length <= 2 * 6 + 1,
  );
});

for (const hasKey of [true, false]) {
  Deno.test(`verify reads the change files of a bucket once, and at the same time; key: ${hasKey}`, async () => {
    const { disk, files } = await saved({ recipients: ["key"] });
    const objects = new ObjectStore("shop");
    for (
      const path of [BACKUPS, CHANGES].flatMap((folder) =>
        disk.list(folder).map((name) => `${folder}/${name}`)
      )
    ) {
      if (path !== CHANGES) objects.buckets.get("shop")?.set(path, disk.read(path, 1e6));
    }
    let [count, progress] = [0, [0, 0]];
    objects.fault = async ({ url }) => {
      if (url.endsWith(".changes.age") && ++count) {
        await until("all are asked for", () => count >= files.length);
      }
      return undefined;
    };
    const { faults } = await verifyCluster({
      ...await opened(disk, { hasKey }),
      store: bucket(objects, { where: `s3://shop/${BACKUPS}` }),
      onProgress: (...now) => progress = now,
    });
    assert.deepEqual([faults, count, progress], [[], files.length, [count + 1, count + 1]]);
  });
}
