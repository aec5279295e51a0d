/** verify, print and restore with backups from pipes, compressed ones, and other formats. */

import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { concat, type Disk, latin1Text, utf8 } from "../../../../src/base/mod.ts";
import { gunzip } from "../../../../src/server/platform/mod.ts";
import { run } from "../../../../src/apps/cli/mod.ts";
import { ObjectStore } from "../../../support/object_store.ts";
import { RESTORE, withBackup } from "../backup_on_disk.ts";
import { world } from "../fake_context.ts";
import { on, writeFile } from "../machines.ts";

function restore(file: string, directory: string): string[] {
  return ["restore", file, "-i", "host1", "-w", directory];
}

/** The names in a data directory, and its snapshot. */
function contentOf(disk: Disk, directory: string): unknown {
  const [name] = disk.list(`${directory}/snapshots`);
  return [disk.list(directory), disk.read(`${directory}/snapshots/${name}`, 1e6)];
}

Deno.test("a backup gives the same from a pipe, with gzip, and with gzip in a pipe or a store", () =>
  withBackup(async (cluster, disk) => {
    const whole = disk.read("/a.snap", 1e6);
    const packed = new Uint8Array(gzipSync(whole));
    const members = concat([gzipSync(whole.subarray(0, 3)), gzipSync(whole.subarray(3))]);
    writeFile(disk, "/no-suffix", packed);
    const objects = new ObjectStore("shop");
    objects.buckets.get("shop")?.set("a.snap.gz", packed);
    const outside = { web: objects.fetch, variables: objects.variables("http://store.test") };
    const lines = (await on(cluster, ["export"])).stdout;
    await on(cluster, RESTORE, { disk });
    const inputs: [string, Uint8Array?][] = [
      ["-", whole],
      ["-", packed],
      ["-", members],
      ["/no-suffix"],
      ["s3://shop/a.snap.gz"],
    ];
    for (const [at, [file, stdin = ""]] of inputs.entries()) {
      const given = { disk, stdin, overrides: { outside } };
      const verified = await on(cluster, ["backup", "verify", file], given);
      const title = file === "-" ? "standard input" : file;
      assert.ok(verified.stdout.startsWith(`${title} can be restored: 2 items`), verified.stderr);
      assert.equal((await on(cluster, ["backup", "print", file], given)).stdout, lines);
      assert.equal((await on(cluster, restore(file, `/d${at}`), given)).stderr, "");
      assert.deepEqual(contentOf(disk, `/d${at}`), contentOf(disk, "/data"));
    }
  }));

Deno.test("other formats are named with their command, and damaged gzip is called damaged", () =>
  withBackup(async (cluster, disk) => {
    const whole = disk.read("/a.snap", 1e6);
    const packed = new Uint8Array(gzipSync(whole));
    const tar = concat([new Uint8Array(257).fill(97, 0, 1), utf8("ustar"), whole]);
    const cases: [Uint8Array, RegExp][] = [
      [Uint8Array.fromHex("28b52ffd2400"), /is compressed with zstd.*"zstd -dc FILE \| keva/],
      [Uint8Array.fromHex("fd377a585a000004"), /is compressed with xz/],
      [utf8("BZh91AY&SY"), /is compressed with bzip2/],
      [Uint8Array.fromHex("04224d186440"), /is compressed with lz4/],
      [utf8("PK\x03\x04\x14"), /is a zip archive/],
      [tar, /is a tar archive.*"tar -xOf FILE/],
      [gzipSync(tar), /is a tar archive inside of gzip.*"gzip -dc FILE \| tar -xOf - \|/],
      [gzipSync(packed), /is compressed with gzip inside of gzip/],
      [gzipSync("{}"), /is no backup of Keva/],
      [gzipSync(whole.subarray(0, -8)), /damaged or incomplete: the file ends early/],
      [packed.subarray(0, -20), /damaged or incomplete: gzip says "unexpected end of file"/],
      [packed.with(-6, (packed.at(-6) as number) ^ 1), /damaged or incomplete: gzip says/],
      [new Uint8Array(0), /the file is empty/],
    ];
    for (const [stdin, says] of cases) {
      writeFile(disk, "/x", stdin);
      for (
        const args of [["backup", "verify", "/x"], ["backup", "print", "-"], restore("-", "/d")]
      ) {
        const { exit, stdout, stderr } = await on(cluster, args, { disk, stdin });
        assert.deepEqual([exit, stdout, disk.list("/d")], [1, "", []], `${says}`);
        assert.match(stderr, /^keva: (\/x|standard input) [^\n]+\n$/);
        assert.match(stderr, says);
      }
    }
  }));

Deno.test("a backup whose value looks like the header of tar is a backup", () =>
  withBackup(async (cluster, disk) => {
    const found: string[] = [];
    for (let shift = 0; shift < 5; shift++) {
      await cluster.node("n1").client().put("a", ".".repeat(shift) + "ustar".repeat(100));
      await on(cluster, ["backup", `/${shift}.snap`], { disk });
      assert.equal(
        (await on(cluster, ["backup", "verify", `/${shift}.snap`], { disk })).stderr,
        "",
      );
      found.push(latin1Text(disk.read(`/${shift}.snap`, 1e6), 257, 262));
    }
    assert.ok(found.includes("ustar"), `${found}`);
  }));

Deno.test("restore waits neither for a terminal, nor for a pipe after a signal or in vain", () =>
  withBackup(async (cluster, disk) => {
    const start = async (directory: string, first: Uint8Array) => {
      const given = world({ args: restore("-", directory), stdin: "terminal" });
      const context = { ...given.context, ports: { ...given.context.ports, disk } };
      assert.equal(await run(context), 2);
      const stalled = Promise.withResolvers<void>();
      async function* chunks() {
        yield first;
        stalled.resolve();
        await new Promise(() => {});
      }
      const ended = run({ ...context, stdin: { ...context.stdin, isTerminal: false, chunks } });
      return { given, stalled: stalled.promise, said: ended.then(() => given.stderr()) };
    };
    const part = disk.read("/a.snap", 1e6).subarray(0, 1_000);
    for (const first of [part, gzipSync(part)]) {
      const { given, stalled, said } = await start("/d", first);
      await stalled;
      given.raise("SIGTERM");
      assert.match(await said, /keva: interrupted; nothing was restored\n$/);
      assert.deepEqual(disk.list("/d"), []);
    }
    const foreign = gzipSync(crypto.getRandomValues(new Uint8Array(1_000)).fill(0, 0, 9));
    assert.match(await (await start("/d", foreign)).said, /is no backup of Keva/);
    await on(cluster, RESTORE, { disk });
    assert.match(await (await start("/data", part)).said, /there is data already/);
  }));

Deno.test("gzip is expanded only as far as it is read", async () => {
  const member = gzipSync(new Uint8Array(16 * 1024 * 1024));
  let given = 0;
  async function* endless() {
    for (;; given++) yield await Promise.resolve(member);
  }
  let lengthBytes = 0;
  for await (const { length } of gunzip(endless())) {
    assert.ok(length <= 1024 * 1024, `${length}`);
    if ((lengthBytes += length) > 4 * 1024 * 1024) break;
  }
  assert.ok(given < 20, `${given}`);
});
