/** keva restore: what it makes, what it refuses, and that a failure leaves nothing. */

import assert from "node:assert/strict";
import { concat, type Disk, DiskError, type DiskFile } from "../../../../src/base/mod.ts";
import { KvState } from "../../../../src/state/kv/mod.ts";
import type { MemoryDisk } from "../../../../src/server/memory/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { SnapshotStream } from "../../../../src/storage/mod.ts";
import { imageOf } from "../../../support/state.ts";
import { RESTORE, withBackup } from "../backup_on_disk.ts";
import { on } from "../machines.ts";

function filesIn(disk: Disk): string[] {
  return ["", "/wal", "/snapshots", "/incoming", "/values"].flatMap((folder) =>
    disk.list(`/data${folder}`).map((name) => `${folder}/${name}`)
  ).filter((name) => !["/LOCK", "/wal", "/snapshots", "/incoming", "/values"].includes(name));
}

Deno.test("restore makes a data directory once, with revisions far above the old ones", () =>
  withBackup(async (cluster, disk) => {
    const restored = await on(cluster, RESTORE, { disk });
    assert.deepEqual([restored.exit, restored.stderr], [0, ""]);
    const revision = /continue after (1\d{12})\.\n/.exec(restored.stdout)?.[1];
    assert.match(
      restored.stdout,
      /^Restored 2 items to \/data, for host1 of the new cluster keva\.\n.*\n.* members: host1, host2\.\n.* for host2 too/,
    );
    const snapshot = `/data/snapshots/000${revision}-1.snap`;
    const verified = await on(cluster, ["backup", "verify", snapshot], { disk });
    assert.match(verified.stdout, new RegExp(`2 items as of revision ${revision}`));
    const printed = await on(cluster, ["backup", "print", snapshot], { disk });
    assert.equal(printed.stdout, (await on(cluster, ["export"])).stdout);

    const second = await on(cluster, [...RESTORE.slice(0, 3), "host2", "-w", "/other"], { disk });
    assert.equal(second.exit, 0);
    const copy = snapshot.replace("/data", "/other");
    assert.deepEqual(disk.read(copy, 1e6), disk.read(snapshot, 1e6));

    const before = filesIn(disk);
    const again = await on(cluster, RESTORE, { disk });
    assert.equal(again.exit, 1);
    assert.match(
      again.stderr,
      /^keva: \/data: there is data already\. .*nothing in it was changed/,
    );
    assert.deepEqual(filesIn(disk), before);
  }));

Deno.test("restore refuses a file that is damaged", () =>
  withBackup(async (cluster, disk) => {
    const file = disk.open("/a.snap", "write");
    file.truncate(file.size() - 8);
    file.close();
    const damaged = await on(cluster, RESTORE, { disk });
    assert.match(damaged.stderr, /^keva: \/a\.snap is damaged or incomplete/);
    assert.ok(!disk.exists("/data"));
  }));

Deno.test("restore leaves nothing of a file whose damage is only found while it is copied", () =>
  withBackup(async (cluster, disk) => {
    const whole = disk.read("/a.snap", 1e6);
    const damaged = whole.slice();
    damaged[whole.length - 100_000]! ^= 4;
    const cases: [Uint8Array, RegExp][] = [
      [damaged, /^keva: \/a\.snap is damaged .*: a payload does not match its check, at byte \d+;/],
      [withDigest("0123456789abcdef"), /the image should have the digest 0123456789abcdef, but/],
    ];
    for (const [bytes, says] of cases) {
      replace(disk, "/a.snap", bytes);
      const refused = await on(cluster, RESTORE, { disk });
      assert.deepEqual([refused.exit, refused.stdout], [1, ""]);
      assert.match(refused.stderr, says);
      assert.deepEqual(filesIn(disk), []);
    }
    replace(disk, "/a.snap", whole);
    assert.equal((await on(cluster, RESTORE, { disk })).exit, 0);
  }));

Deno.test("restore from a pipe gives the same data", () =>
  withBackup(async (cluster, disk) => {
    assert.equal((await on(cluster, RESTORE, { disk })).exit, 0);
    const [name = ""] = disk.list("/data/snapshots");
    const other = ["restore", "/a.snap", "-i", "host2", "-w", "/other"];
    assert.equal((await on(cluster, other, { disk: withPipes(disk) })).exit, 0);
    assert.deepEqual(
      disk.read(`/other/snapshots/${name}`, 1e6),
      disk.read(`/data/snapshots/${name}`, 1e6),
    );
  }));

/** A backup that is sound, except that its digest is that of other data. */
function withDigest(digest: string): Uint8Array {
  const hash = nativeHash();
  const ref = { position: { index: 0, term: 1 }, membership: { voters: [], learners: [] } };
  const head = { cluster: new Uint8Array(16), ref, level: 1 };
  const [state, file] = [new KvState(hash), new SnapshotStream(hash)];
  const copied = (chunks: Iterable<Uint8Array>) => Array.from(chunks, (chunk) => chunk.slice());
  return concat([
    ...copied(file.head(head)),
    ...copied(file.blocks(imageOf(state, state.freeze()))),
    ...copied(file.trailer(digest)),
  ]);
}

function replace(disk: Disk, path: string, bytes: Uint8Array): void {
  disk.remove(path);
  const file = disk.open(path, "create");
  file.writeAt(0, bytes);
  file.close();
}

/** Files have no known size, and are read once from their beginning. */
function withPipes(disk: MemoryDisk): MemoryDisk {
  return withFiles(disk, (file) => {
    const read = file.readAt.bind(file);
    let position = 0;
    file.size = () => 0;
    file.readAt = (offset, buffer) => {
      assert.equal(offset, position);
      const length = read(offset, buffer);
      position += length;
      return length;
    };
  });
}

Deno.test("restore on a full disk leaves nothing, wherever the space ends, and works afterwards", () =>
  withBackup(async (cluster, disk) => {
    let failed = 0;
    for (let writes = 0;; writes++) {
      const { exit, stderr } = await on(cluster, RESTORE, { disk: fullAfter(disk, writes) });
      if (exit === 0) break;
      assert.match(stderr, /no space left/);
      assert.deepEqual(filesIn(disk), [], `after ${writes} writes`);
      failed++;
    }
    // The head and the rest of the snapshot, the first segment, and the identity.
    assert.ok(failed >= 4, `${failed} attempts failed`);
  }));

Deno.test("restore warns if the disk lacks the room that the first start needs", () =>
  withBackup(async (cluster, disk) => {
    disk.freeBytes = () => 1_000;
    const { exit, stderr } = await on(cluster, RESTORE, { disk });
    assert.equal(exit, 0);
    assert.match(stderr, /no write until they fit; free [\d.]+ MiB more on the disk of \/data/);
  }));

/** There is space for so many writes. */
function fullAfter(disk: MemoryDisk, writesMax: number): MemoryDisk {
  let left = writesMax;
  return withFiles(disk, (file) => {
    const write = file.writeAt.bind(file);
    file.writeAt = (offset, bytes) => {
      if (left-- <= 0) throw new DiskError("full", file.path, "write", "no space left");
      write(offset, bytes);
    };
  });
}

/** The same disk, but `change` is called with each file that is opened. */
function withFiles(disk: MemoryDisk, change: (file: DiskFile) => void): MemoryDisk {
  const open = (...given: Parameters<Disk["open"]>) => {
    const file = disk.open(...given);
    change(file);
    return file;
  };
  return new Proxy(disk, {
    get(target, name) {
      if (name === "open") return open;
      const found = Reflect.get(target, name);
      return typeof found === "function" ? found.bind(target) : found;
    },
  });
}

Deno.test("restore and recover warn that revoked tokens are valid again", () =>
  withBackup(async (cluster, disk) => {
    await cluster.client().createToken("ci");
    disk.remove("/a.snap");
    await on(cluster, ["backup", "/a.snap"], { disk });
    for (const args of [RESTORE, ["recover", "/data", "--to", "/new", "--cluster-name", "keva"]]) {
      const { exit, stderr } = await on(cluster, args, { disk });
      assert.equal(exit, 0, stderr);
      assert.match(stderr, /revoked after .* are valid again\..*"keva token revoke"/);
    }
  }));
