/** Which old backups are deleted. */

import assert from "node:assert/strict";
import { backupName, parseBackupName } from "../../../../src/storage/backup/format/name.ts";
import {
  expiredFiles,
  type RetentionPeriods,
} from "../../../../src/storage/backup/keep/retention.ts";
import { err, ok } from "../../../../src/base/mod.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const NOW_MS = Date.UTC(2026, 5, 15, 12, 30);
const KEEP: RetentionPeriods = { allMs: 48 * HOUR_MS, daysMs: 30 * DAY_MS, monthsMs: 365 * DAY_MS };

function name(atMs: number, revision = atMs / 1000): string {
  return backupName({ cluster: "shop", id: "aaaaaaaa", revision, atMs });
}

function hourly(count: number): string[] {
  return Array.from({ length: count }, (_, age) => name(NOW_MS - age * HOUR_MS));
}

type Given = {
  readonly keep?: RetentionPeriods;
  readonly damaged?: readonly string[];
  readonly nowMs?: number;
};

async function left(
  files: readonly string[],
  { keep = KEEP, damaged = [], nowMs = NOW_MS }: Given = {},
): Promise<{ readonly left: string[]; readonly read: string[] }> {
  const read: string[] = [];
  const expired = await expiredFiles(
    { full: files, changes: [] },
    {
      keep,
      nowMs,
      isValid: (file) => {
        read.push(file);
        return Promise.resolve(ok(!damaged.includes(file)));
      },
    },
  );
  assert.ok(expired.ok);
  return { left: files.filter((file) => !expired.value.full.includes(file)), read };
}

function times(files: readonly string[]): string[] {
  return files.map((file) => new Date(parseBackupName(file)?.atMs ?? 0).toISOString().slice(0, 13));
}

Deno.test("all recent backups are kept, then the first of each day, then the first of each month", async () => {
  const all = hourly(24 * 400);
  const kept = times((await left(all)).left);
  assert.equal(kept.filter((time) => time >= "2026-06-13T12").length, 49);
  const older = kept.filter((time) => time < "2026-06-13T12");
  // Hours have the minute 30, so the first of a day is at half past midnight.
  assert.deepEqual(older.slice(0, 3), ["2026-06-13T00", "2026-06-12T00", "2026-06-11T00"]);
  const months = older.filter((time) => time < "2026-05-16T12");
  assert.deepEqual(months.slice(0, 3), ["2026-05-01T00", "2026-04-01T00", "2026-03-01T00"]);
  assert.equal(months.at(-1), "2025-06-15T12");
});

Deno.test("backups that are made and deleted every hour leave the same as in one step", async () => {
  let files: string[] = [];
  for (let hour = 24 * 70; hour >= 0; hour--) {
    const nowMs = NOW_MS - hour * HOUR_MS;
    files = (await left([...files, name(nowMs)], { nowMs })).left;
    assert.ok(files.length < 49 + 31 + 5, `${files.length} files`);
  }
  const days = times(files).map((time) => time.slice(0, 10));
  for (let day = 0; day < 30; day++) {
    const date = new Date(NOW_MS - day * DAY_MS).toISOString().slice(0, 10);
    assert.ok(days.includes(date), `nothing is left of ${date}`);
  }
});

Deno.test("the newest backup that can be restored is kept, however old it is", async () => {
  const old = [900, 901, 902].map((days) => name(NOW_MS - days * DAY_MS));
  assert.deepEqual((await left(old)).left, [old[0]]);
  assert.deepEqual((await left(old, { damaged: [old[0] as string] })).left, [old[1]]);
  assert.deepEqual((await left(old, { damaged: old })).left, old);
});

Deno.test("the backup with the highest revision is kept, also if its clock was years behind", async () => {
  const files = [name(NOW_MS, 10), name(NOW_MS - 900 * DAY_MS, 20)];
  assert.deepEqual((await left(files)).left, files);
});

Deno.test("a backup is deleted only if the one that is kept in its place can be restored", async () => {
  const day = [1, 2, 3].map((hour) => name(Date.UTC(2026, 5, 1, hour)));
  const own = hourly(1);
  assert.deepEqual((await left([...day, ...own])).left, [day[0], ...own]);
  const { left: others } = await left([...day, ...own], { damaged: [day[0] as string] });
  assert.deepEqual(others, [day[1], ...own]);
  assert.deepEqual((await left([...day, ...own], { damaged: day })).left, [...day, ...own]);
});

Deno.test("nothing is read while nothing can be deleted, and nothing is deleted after an error", async () => {
  assert.deepEqual((await left(hourly(40))).read, []);
  const failed = await expiredFiles(
    { full: hourly(100), changes: [] },
    { keep: KEEP, nowMs: NOW_MS, isValid: () => Promise.resolve(err("the store does not answer")) },
  );
  assert.deepEqual(failed, err("the store does not answer"));
});

/** One change file after each of the hourly backups, which ends with the next one. */
async function keptChains(given: Given & { readonly isStoreFull?: boolean }): Promise<number[][]> {
  const full = hourly(10);
  const revisions = full.map((file) => parseBackupName(file)?.revision ?? 0);
  const changes = revisions.map((last, age) => ({
    name: String(age),
    first: (revisions[age + 1] ?? 0) + 1,
    last,
    atMs: NOW_MS - age * HOUR_MS,
  }));
  const expired = await expiredFiles(
    { full, changes },
    {
      keep: { allMs: 3.5 * HOUR_MS, daysMs: 0, monthsMs: 0 },
      nowMs: NOW_MS,
      isValid: (file) => Promise.resolve(ok(!given.damaged?.includes(file))),
      ...given,
    },
  );
  assert.ok(expired.ok);
  return [
    full.flatMap((file, age) => expired.value.full.includes(file) ? [] : [age]),
    changes.flatMap(({ name }, age) => expired.value.changes.includes(name) ? [] : [age]),
  ];
}

Deno.test("retention: the whole first period stays restorable, from the backup before it", async () => {
  assert.deepEqual(await keptChains({}), [[0, 1, 2, 3, 4], [0, 1, 2, 3]]);
});

Deno.test("retention: changes stay as far back as the newest sound backup", async () => {
  const all = hourly(10);
  assert.deepEqual(await keptChains({ damaged: all.slice(0, 6) }), [
    [0, 1, 2, 3, 6],
    [0, 1, 2, 3, 4, 5],
  ]);
  assert.equal((await keptChains({ damaged: all }))[1]?.length, 9);
});

Deno.test("retention: a damaged backup at the start of the period is replaced by the one before", async () => {
  assert.deepEqual(await keptChains({ damaged: [hourly(10)[4]!] }), [
    [0, 1, 2, 3, 5],
    [0, 1, 2, 3, 4],
  ]);
});

Deno.test("retention: in a full place, the changes before the newest backup make room", async () => {
  assert.deepEqual(await keptChains({ isStoreFull: true }), [[0, 1, 2, 3], []]);
});

for (const hasChanges of [true, false]) {
  Deno.test(`retention: the old backup that the leader continues stays; changes: ${hasChanges}`, async () => {
    const full = [name(NOW_MS - DAY_MS, 10), name(NOW_MS, 30)];
    const changes = hasChanges ? [{ name: "a", first: 8, last: 20, atMs: NOW_MS }] : [];
    const expired = await expiredFiles(
      { full, changes },
      {
        keep: { allMs: HOUR_MS, daysMs: 0, monthsMs: 0 },
        nowMs: NOW_MS,
        isValid: () => Promise.resolve(ok(true)),
        isContinuous: true,
      },
    );
    assert.deepEqual(expired, ok({ full: [], changes: [] }));
  });
}

Deno.test("retention: a quiet cluster keeps the backup from before the first period", async () => {
  const full = hourly(4);
  const expired = await expiredFiles(
    { full, changes: [] },
    {
      keep: { allMs: 1.5 * HOUR_MS, daysMs: 0, monthsMs: 0 },
      nowMs: NOW_MS,
      isValid: () => Promise.resolve(ok(true)),
      isContinuous: true,
    },
  );
  assert.deepEqual(expired, ok({ full: [full[3]], changes: [] }));
});

for (const isFirstDamaged of [false, true]) {
  Deno.test(`retention: one old backup is read per hour, and each day keeps a sound one; damage: ${isFirstDamaged}`, async () => {
    const isSound = (file: string) => !isFirstDamaged || !file.includes("T0030");
    let [full, reads] = [[] as string[], 0];
    for (let hour = 0; hour < 7 * 24; hour++) {
      const nowMs = NOW_MS + hour * HOUR_MS;
      full.push(name(nowMs));
      const isValid = (file: string) => {
        if (file !== name(nowMs)) reads++;
        return Promise.resolve(ok(isSound(file)));
      };
      const expired = await expiredFiles(
        { full, changes: [] },
        { keep: KEEP, nowMs, isValid, isContinuous: true },
      );
      assert.ok(expired.ok);
      full = full.filter((file) => !expired.value.full.includes(file));
    }
    assert.ok(reads <= 5 * (isFirstDamaged ? 28 : 25), `${reads}`);
    assert.deepEqual(
      times(full.slice(1, 5)),
      [16, 17, 18, 19].map((day) => `2026-06-${day}T${isFirstDamaged ? 23 : "00"}`),
    );
  });
}

Deno.test("retention: an expired backup stays if it is about to become the base of the changes", async () => {
  const full = [name(NOW_MS - DAY_MS, 10), name(NOW_MS - HOUR_MS - 1_000, 20), name(NOW_MS, 30)];
  const changes = [
    { name: "a", first: 11, last: 18, atMs: NOW_MS - 2 * HOUR_MS },
    { name: "b", first: 19, last: 22, atMs: NOW_MS - HOUR_MS + 1_000 },
  ];
  const at = (nowMs: number) =>
    expiredFiles(
      { full, changes },
      {
        keep: { allMs: HOUR_MS, daysMs: 0, monthsMs: 0 },
        nowMs,
        isValid: () => Promise.resolve(ok(true)),
        isContinuous: true,
      },
    );
  assert.deepEqual(await at(NOW_MS), ok({ full: [], changes: [] }));
  assert.deepEqual(await at(NOW_MS + 2_000), ok({ full: [full[0]], changes: ["a"] }));
});
