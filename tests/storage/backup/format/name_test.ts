/** The names of backups, and the places that users name. */

import assert from "node:assert/strict";
import { backupName, parseBackupName } from "../../../../src/storage/backup/format/name.ts";
import { parseBackupLocation } from "../../../../src/model/mod.ts";
import { fc } from "../../../support/property.ts";

Deno.test("backupName() has cluster, id, revision and time, and can be read again", async () => {
  const of = {
    cluster: "my shop/1",
    id: "7f3a9c21aa",
    revision: 4711,
    atMs: Date.UTC(2026, 0, 31),
  };
  const name = backupName(of);
  assert.equal(name, "my_shop_1-7f3a9c21-0000000000004711-20260131T000000Z.snap");
  assert.deepEqual(parseBackupName(name), { ...of, cluster: "my_shop_1", id: "7f3a9c21" });
  const seconds = fc.integer({ min: 0, max: 2 ** 32 });
  await fc.assert(fc.property(seconds, fc.nat(), (second, revision) => {
    const parsed = parseBackupName(backupName({ ...of, revision, atMs: second * 1000 + 999 }));
    assert.deepEqual([parsed?.atMs, parsed?.revision], [second * 1000, revision]);
  }));
});

Deno.test("parseBackupName() refuses names that Keva does not write", () => {
  const names = [
    "a.snap",
    "shop-7f3a9c21-0000000000004711-20260131T000000Z.snap.tmp",
    "shop-7f3a9c21-4711-20260131T000000Z.snap",
    "shop-7F3A9C21-0000000000004711-20260131T000000Z.snap",
    "shop-7f3a9c21-0000000000004711-20260231T000000Z.snap",
    "shop-7f3a9c21-0000000000004711-20260131T250000Z.snap",
    "shop-7f3a9c21-0000000000004711-20260131T235960Z.snap",
    "-7f3a9c21-0000000000004711-20260131T000000Z.snap",
  ];
  for (const name of names) assert.equal(parseBackupName(name), null, name);
});

Deno.test("parseBackupLocation() reads paths and buckets, and refuses other places", () => {
  const read = (text: string) => {
    const parsed = parseBackupLocation(text);
    return parsed.ok ? parsed.value : parsed.error;
  };
  assert.deepEqual(read("/backup/"), { kind: "path", path: "/backup/" });
  assert.deepEqual(read("s3://b.1-x"), { kind: "s3", bucket: "b.1-x", key: "" });
  assert.deepEqual(read("S3://bucket/a b/ü/"), { kind: "s3", bucket: "bucket", key: "a b/ü" });
  const refused: [string, RegExp][] = [
    ["", /empty path/],
    ["~/backup", /only a shell expands/],
    ["gs://bucket", /must be a path or s3:\/\/BUCKET\/PREFIX, not "gs:/],
    ["s3://", /must name a bucket/],
    ["s3://-b/x", /must name a bucket/],
    ["s3://bucket/a//b", /parts without a name/],
    ["s3://bucket/../b", /parts without a name/],
    ["s3://bucket/a\nb", /parts without a name: "s3:\/\/bucket\/a\\u\{a\}b"/],
  ];
  for (const [text, says] of refused) assert.match(String(read(text)), says, text);
});
