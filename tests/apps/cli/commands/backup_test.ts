/** keva backup, verify and print, against a cluster in memory. */

import assert from "node:assert/strict";
import { concat, type Disk, DiskError } from "../../../../src/base/mod.ts";
import { LEVELS } from "../../../../src/model/mod.ts";
import { MemoryDisk } from "../../../../src/server/memory/mod.ts";
import type { TestCluster } from "../../../../src/mod.ts";
import { nativeHash, systemClock } from "../../../../src/server/platform/mod.ts";
import { SnapshotStream } from "../../../../src/storage/mod.ts";
import { run } from "../../../../src/apps/cli/mod.ts";
import { SimDisk } from "../../../support/sim_disk.ts";
import { ObjectStore } from "../../../support/object_store.ts";
import { world } from "../fake_context.ts";
import { on, withCluster, writeFile } from "../machines.ts";
import { fakeCluster } from "../../../client/fake_cluster.ts";

/** With it, the command asks for no status, which the fake nodes here could not answer. */
const CLEAR = "--clear-text";
const VALUE = Uint8Array.from({ length: 300_000 }, (_, i) => i * 7);

/** Items in several blocks, of which one expires, and a cluster to save. */
function withItems(
  test: (cluster: TestCluster, disk: MemoryDisk) => Promise<void>,
): Promise<void> {
  return withCluster(async (cluster) => {
    const client = cluster.node("n1").client();
    await client.put("app/a", "häßlich\n");
    await client.put(Uint8Array.of(97, 47, 255), VALUE, { contentType: "image/x" });
    await client.put("lock", "", { ttlMs: 3_600_000 });
    await test(cluster, new MemoryDisk(systemClock()));
  });
}

function read(disk: Disk, path: string): Uint8Array {
  return disk.read(path, Infinity);
}

Deno.test("a backup is named after cluster, revision and time, and has what export writes", () =>
  withItems(async (cluster, disk) => {
    disk.makeDirectory("/backup");
    let lowered = 0;
    const overrides = { lowerPriority: () => void lowered++ };
    const saved = await on(cluster, ["backup", "/backup/"], { disk, overrides });
    assert.deepEqual([saved.stderr, lowered], ["", 1]);
    const [name = "", ...others] = disk.list("/backup");
    assert.deepEqual(others, []);
    assert.match(name, /^keva-[0-9a-f]{8}-\d{16}-\d{8}T\d{6}Z\.snap$/);
    const revision = Number(name.split("-")[2]);
    assert.match(saved.stdout, /^Wrote \/backup\/keva-\S+\.snap \(3 items, 29\d KiB\)\.\n/);
    assert.match(saved.stdout, new RegExp(`as of revision ${revision} and .* before [\\d:]+ UTC`));

    const path = `/backup/${name}`;
    const verified = await on(cluster, ["backup", "verify", path], { disk });
    const digest = /digest of its data is (\w{16})/.exec(saved.stdout)?.[1];
    assert.match(verified.stdout, new RegExp(`3 items as of revision ${revision}.* ${digest}\n$`));
    const exported = await on(cluster, ["export"]);
    const printed = await on(cluster, ["backup", "print", path], { disk });
    assert.deepEqual([printed.exit, printed.stdout], [0, exported.stdout]);
    const some = await on(cluster, ["backup", "print", path, "app/"], { disk });
    assert.equal(some.stdout, (await on(cluster, ["export", "app/"])).stdout);
  }));

Deno.test("a backup replaces no file, and asks for a directory that exists", () =>
  withItems(async (cluster, disk) => {
    assert.equal((await on(cluster, ["backup", "/a.snap"], { disk })).exit, 0);
    const before = read(disk, "/a.snap");
    const cases: [string, RegExp][] = [
      ["/a.snap", /^keva: \/a\.snap exists already/],
      ["/a.snap/", /^keva: cannot read the directory \/a\.snap\/: not a directory\n$/],
      ["/none", /^keva: there is no directory \/none; create it, or name a file .* \.snap/],
      ["/none/b.snap", /^keva: there is no directory \/none\/; create it/],
    ];
    for (const [target, says] of cases) {
      const refused = await on(cluster, ["backup", target], { disk });
      assert.deepEqual([refused.exit, refused.stdout], [1, ""]);
      assert.match(refused.stderr, says);
    }
    assert.deepEqual(disk.list("/"), ["a.snap"]);
    assert.deepEqual(read(disk, "/a.snap"), before);
    assert.equal((await on(cluster, ["backup"], { disk })).exit, 2);
  }));

Deno.test("a backup on standard output is the same file", () =>
  withItems(async (cluster, disk) => {
    let given: ReturnType<typeof world>;
    let saved: string | undefined;
    let printed: string | undefined;
    // Nodes write entries of their own too, so two backups may be of different revisions.
    do {
      disk.remove("/a.snap");
      const file = await on(cluster, ["backup", "/a.snap"], { disk });
      given = world({ args: ["backup", "-"] });
      const exit = await run({ ...given.context, fetch: cluster.node("n1").fetch });
      assert.equal(exit, 0);
      saved = /as of revision (\d+) /.exec(file.stdout)?.[1];
      printed = /^wrote a backup as of revision (\d+); check it/.exec(given.stderr())?.[1];
      assert.ok(saved !== undefined && printed !== undefined);
    } while (saved !== printed);
    assert.deepEqual(given.stdoutBytes(), read(disk, "/a.snap"));
    const { stdout } = given.context;
    const terminal = { stdout: { ...stdout, isTerminal: true } };
    assert.equal((await on(cluster, ["backup", "-"], { overrides: terminal })).exit, 2);
  }));

Deno.test("verify and print refuse what cannot be restored, in one sentence", () =>
  withItems(async (cluster, disk) => {
    await on(cluster, ["backup", "/a.snap"], { disk });
    const whole = read(disk, "/a.snap");
    const changed = (at: number, bits: number) =>
      whole.with(at, (whole[at] as number) ^ bits) as Uint8Array;
    const cases: [string, Uint8Array, RegExp][] = [
      ["empty", new Uint8Array(0), /cannot be used: the file is empty/],
      ["foreign", new TextEncoder().encode('{"key":"a"}\n'), /is no backup of Keva/],
      ["cut", whole.subarray(0, whole.length - 8), /damaged or incomplete: the file ends early/],
      ["cut between frames", whole.subarray(0, frameEnd(whole, 2)), /the file ends early/],
      ["longer", concat([whole, Uint8Array.of(0)]), /bytes follow the trailer/],
      [
        "damaged",
        changed(whole.length - 100_000, 4),
        /a payload does not match its check, at byte/,
      ],
      ["damaged head", changed(9, 1), /a header does not match its check, at byte 0/],
      ["newer", newerBackup(), /was written by a newer version of Keva; use that version/],
    ];
    for (const [name, bytes, says] of cases) {
      writeFile(disk, `/${name}.snap`, bytes);
      for (const command of ["verify", "print"]) {
        const refused = await on(cluster, ["backup", command, `/${name}.snap`], { disk });
        assert.deepEqual([refused.exit, refused.stdout], [1, ""], name);
        assert.match(refused.stderr, says, name);
        assert.match(refused.stderr, /^keva: [^\n]+\n$/, name);
      }
    }
    const missing = await on(cluster, ["backup", "verify", "/none"], { disk });
    assert.match(missing.stderr, /^keva: cannot read \/none: /);
  }));

function newerBackup(): Uint8Array {
  const hash = nativeHash();
  const ref = { position: { index: 1, term: 1 }, membership: { voters: [], learners: [] } };
  const head = { cluster: new Uint8Array(16), ref, level: LEVELS.max + 1 };
  const file = new SnapshotStream(hash);
  const frames = [file.head(head), file.blocks([[VALUE], [VALUE]]), file.trailer("unknown")];
  return concat(frames.flatMap((chunks) => Array.from(chunks, (chunk) => chunk.slice())));
}

Deno.test("a backup of a later format is saved, but only if it is complete and undamaged", () =>
  withItems(async (cluster, disk) => {
    const whole = newerBackup();
    const save = (bytes: Uint8Array) => {
      const body = ReadableStream.from([bytes.slice(0, 5), bytes.slice(5, 999), bytes.slice(999)]);
      const { fetch } = fakeCluster(new Response(body, { headers: { "keva-revision": "1" } }));
      return on(cluster, ["backup", "/a.snap", CLEAR], { disk, overrides: { fetch } });
    };
    const damaged = [
      whole.slice(0, -8),
      whole.slice(0, frameEnd(whole, 3)),
      concat([whole.slice(0, frameEnd(whole, 1)), whole.slice(frameEnd(whole, 2))]),
      concat([whole, whole]),
      ...[40, frameEnd(whole, 1) + 9, 5_000].map((at) => whole.with(at, ~(whole[at] as number))),
    ];
    for (const bytes of damaged) {
      const { exit, stderr } = await save(bytes);
      assert.match(stderr, /damaged or incomplete/);
      assert.deepEqual([exit, disk.list("/")], [1, []]);
    }
    const { exit, stdout, stderr } = await save(whole);
    assert.deepEqual([exit, stderr, read(disk, "/a.snap")], [0, "", whole]);
    assert.match(stdout, /restore it with the cluster's newer version/);
  }));

/** Where frame number `count` ends. */
function frameEnd(bytes: Uint8Array, count: number): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  let at = 0;
  for (let left = count; left > 0; left--) {
    at += 32 + Math.ceil(view.getUint32(at + 8, true) / 8) * 8;
  }
  return at;
}

function brokenBackup(whole: Uint8Array, headers: HeadersInit): Response {
  const body = new ReadableStream<Uint8Array>({
    start: (controller) => controller.enqueue(whole.slice(0, 1_000)),
    pull: (controller) => controller.error(new TypeError("reset")),
  });
  return new Response(body, { headers });
}

Deno.test("a backup whose connection breaks begins again when its node is back", () =>
  withItems(async (cluster, disk) => {
    await on(cluster, ["backup", "/a.snap"], { disk });
    const [whole, headers] = [read(disk, "/a.snap"), { "keva-revision": "7" }];
    const { fetch } = fakeCluster(
      brokenBackup(whole, headers),
      "refused",
      new Response(whole.slice(), { headers }),
    );
    const again = await on(cluster, ["backup", "/b.snap", CLEAR], { disk, overrides: { fetch } });
    assert.equal(again.exit, 0, again.stderr);
    assert.match(again.stderr, /trying again for up to a minute: the connection/);
    assert.deepEqual(read(disk, "/b.snap"), whole);
  }));

Deno.test("a backup does not go back to an endpoint that has failed", () =>
  withItems(async (cluster, disk) => {
    const refused: string[] = [];
    const fetch: typeof globalThis.fetch = (url, init) => {
      const { port, pathname } = new URL(String(url));
      if (port !== "1") return cluster.node("n1").fetch(url, init);
      refused.push(pathname);
      return Promise.reject(
        new TypeError("error sending request: client error (Connect): refused"),
      );
    };
    const args = ["backup", "/a.snap", "--endpoints", "localhost:1,localhost:2"];
    const { exit, stderr } = await on(cluster, args, { disk, overrides: { fetch } });
    assert.deepEqual([exit, refused.includes("/v1/backup")], [0, false], stderr);
  }));

Deno.test("a backup that breaks after its reader has paused names that cause", async () => {
  const cluster = fakeCluster(brokenBackup(VALUE, { "keva-revision": "7" }));
  const { context, stderr } = world({ args: ["backup", "-", CLEAR], cluster });
  const { clock } = context.ports;
  let pausedMs = 0;
  const exit = await run({
    ...context,
    ports: { ...context.ports, clock: { ...clock, now: () => clock.now() + pausedMs } },
    stdout: { ...context.stdout, write: () => void (pausedMs += 36_000) },
  });
  assert.equal(exit, 1);
  assert.match(stderr(), /standard output was read too slowly: a node waits only 30 s/);
});

Deno.test("a newer backup with a name of its own is not passed over in its directory", () =>
  withItems(async (cluster, disk) => {
    disk.makeDirectory("/b");
    const backup = (...args: string[]) => on(cluster, ["backup", ...args], { disk });
    await backup("/b/older.snap");
    const revision = /as of revision (\d+)/.exec((await backup("/b")).stdout)?.[1] as string;
    await withCluster(async (stranger) => {
      for (let at = 0; at < 30; at++) await stranger.node("n1").client().put("k", "v");
      await on(stranger, ["backup", "/b/stranger.snap"], { disk });
    });
    assert.equal((await backup("print", "/b")).exit, 0);
    await cluster.node("n1").client().put("important", "new");
    await backup("/b/newer.snap");
    const printed = await backup("print", "/b");
    assert.deepEqual([printed.exit, printed.stdout], [1, ""]);
    assert.match(printed.stderr, RegExp(`/b/newer.snap has revision .* by --at ${revision}\n`));
    assert.equal((await backup("print", "/b", "--at", revision)).exit, 0);
    const compared = await on(cluster, ["diff", "app/", "--backup", "/b"], { disk });
    assert.match(compared.stderr, /do without it by --since/);
    assert.match((await backup("verify", "/b")).stdout, /^newer.snap can be restored: 4 items/m);
    const whole = read(disk, "/b/newer.snap");
    disk.rename("/b/newer.snap", "/b/friday.changes.bak");
    assert.match(
      (await backup("print", "/b")).stderr,
      /^keva: \/b\/friday.changes.bak has revision/,
    );
    disk.remove("/b/friday.changes.bak");
    writeFile(disk, "/b/newer.snap.env", new TextEncoder().encode("KEVA_TOKEN=x"));
    for (const length of [whole.length / 2, 30, 0]) {
      disk.remove("/b/newer.snap");
      writeFile(disk, "/b/newer.snap", whole.slice(0, length));
      const doubting = await backup("print", "/b");
      assert.equal(doubting.exit, 0);
      assert.match(doubting.stderr, /may be a newer backup is left out: \/b\/newer.snap /);
      const verified = await backup("verify", "/b");
      assert.equal(verified.exit, 1);
      assert.match(verified.stderr, /^keva: \/b\/newer.snap [^\n]*\n$/);
    }
    disk.remove("/b/newer.snap");
    writeFile(disk, "/b/newer.zst", Uint8Array.fromHex("28b52ffd00"));
    assert.match((await backup("print", "/b")).stderr, /left out: \S+zst is compressed with zstd/);
    const verified = await backup("verify", "/b");
    assert.deepEqual([verified.exit, verified.stderr], [0, ""]);
    assert.match(verified.stdout, /^Not checked: \/b\/newer.zst is compressed/m);
  }));

Deno.test("a directory with only names of the user's choice is verified, and lists its backups", () =>
  withItems(async (cluster, disk) => {
    disk.makeDirectory("/b");
    const backup = (...args: string[]) => on(cluster, ["backup", ...args], { disk });
    writeFile(disk, "/b/notes.txt", new TextEncoder().encode("no backup"));
    for (const command of ["verify", "print"]) {
      assert.match((await backup(command, "/b")).stderr, /^keva: \/b has no full backup;/);
    }
    await backup("/b/z.snap");
    await cluster.node("n1").client().put("important", "new");
    await backup("/b/a.snap");
    const verified = await backup("verify", "/b");
    assert.deepEqual([verified.exit, verified.stdout.match(/can be restored/g)?.length], [0, 2]);
    assert.equal((await backup("verify", "/b", "--cluster-id", "deadbeef")).exit, 1);
    for (let at = 0; at < 100; at++) writeFile(disk, `/b/${at}.gz`, "");
    const printed = await backup("print", "/b");
    assert.equal(printed.exit, 1);
    assert.match(printed.stderr, /has 101 files without the ending .snap, too many to read/);
    assert.match(
      printed.stderr,
      /name one file:\n.* \/b\/a.snap has revision \d+\n.* \/b\/z.snap /,
    );
  }));

Deno.test("in place of a damaged newest backup, only a sound revision is offered", () =>
  withItems(async (cluster, disk) => {
    disk.makeDirectory("/b");
    const backup = (...args: string[]) => on(cluster, ["backup", ...args], { disk });
    const revision = /as of revision (\d+)/.exec((await backup("/b")).stdout)?.[1] as string;
    await cluster.node("n1").client().put("important", "new");
    const newest = /^Wrote (\S+)/.exec((await backup("/b")).stdout)?.[1] as string;
    const half = read(disk, newest).slice(0, 1000);
    disk.remove(newest);
    writeFile(disk, newest, half);
    const { exit, stderr } = await backup("print", "/b");
    assert.equal(exit, 1);
    assert.match(
      stderr,
      RegExp(`can be is ${revision} \\([^)]*\\); give such a revision with --at`),
    );
    assert.doesNotMatch(stderr, /no later write is saved/);
  }));

Deno.test("nothing is left of a backup whose connection breaks, whose disk is full, or after Ctrl-C", () =>
  withItems(async (cluster, disk) => {
    await on(cluster, ["backup", "/a.snap"], { disk });
    const whole = read(disk, "/a.snap");
    disk.remove("/a.snap");
    const headers = {
      "keva-cluster": "../x",
      "keva-cluster-id": "0123456789",
      "keva-revision": "7",
    };

    const cut = fakeCluster(...Array.from({ length: 5 }, () => brokenBackup(whole, headers)));
    const lost = await on(cluster, ["backup", "/", CLEAR], {
      disk,
      overrides: { fetch: cut.fetch },
    });
    assert.equal(lost.exit, 1);
    assert.match(lost.stderr, /broke before the backup was complete/);

    const short = fakeCluster(new Response(whole.slice(0, -8), { headers }));
    const early = await on(cluster, ["backup", "/", CLEAR], {
      disk,
      overrides: { fetch: short.fetch },
    });
    assert.match(early.stderr, /damaged or incomplete: the file ends early/);

    const full = await on(cluster, ["backup", "/b.snap"], { disk: fullAfter(disk, 100_000) });
    assert.equal(full.exit, 1);
    assert.match(
      full.stderr,
      /^keva: cannot write \/b\.snap: no space left; nothing is left of the backup\n$/,
    );

    const waiting: typeof fetch = (_, init) => {
      const body = new ReadableStream<Uint8Array>({
        start(controller) {
          controller.enqueue(whole.slice(0, 1_000));
          init?.signal?.addEventListener("abort", () => controller.error(new Error("aborted")));
        },
      });
      return Promise.resolve(new Response(body, { headers }));
    };
    const given = world({ args: ["backup", "/", CLEAR], overrides: { fetch: waiting } });
    const stderr = { ...given.context.stderr, isTerminal: true };
    const ports = { ...given.context.ports, disk };
    const ended = run({ ...given.context, stderr, ports });
    await given.untilWritten("received ");
    given.raise("SIGINT");
    assert.equal(await ended, 1);
    assert.match(given.stderr(), /keva: interrupted; nothing was written\n$/);
    assert.deepEqual(disk.list("/"), []);
  }));

/** Every file has room for so many bytes. */
function fullAfter(disk: MemoryDisk, bytesMax: number): MemoryDisk {
  return new Proxy(disk, {
    get(target, name) {
      if (name !== "open") {
        const found = Reflect.get(target, name);
        return typeof found === "function" ? found.bind(target) : found;
      }
      return (...given: Parameters<Disk["open"]>) => {
        const file = target.open(...given);
        const write = file.writeAt.bind(file);
        file.writeAt = (offset, bytes) => {
          const isFull = offset + bytes.length > bytesMax;
          if (isFull) throw new DiskError("full", file.path, "write", "no space left");
          write(offset, bytes);
        };
        return file;
      };
    },
  });
}

Deno.test("backups are written to a store, verified there, and restored from there", () =>
  withItems(async (cluster, disk) => {
    const objects = new ObjectStore("backups");
    const variables = objects.variables("http://store.test");
    const overrides = { outside: { web: objects.fetch, variables } };
    const saved = await on(cluster, ["backup", "s3://backups/shop"], { disk, overrides });
    assert.equal(saved.stderr, "");
    const [key = ""] = objects.buckets.get("backups")?.keys() ?? [];
    assert.match(key, /^shop\/keva-[\w-]+\.snap$/);
    assert.ok(saved.stdout.startsWith(`Wrote s3://backups/${key} (3 items, `));
    const verified = await on(cluster, ["backup", "verify", `s3://backups/${key}`], {
      disk,
      overrides,
    });
    assert.match(verified.stdout, /can be restored: 3 items/);
    await on(cluster, ["backup", "s3://backups/own/a.snap"], { disk, overrides });
    const own = await on(cluster, ["backup", "verify", "s3://backups/own"], { disk, overrides });
    assert.match(own.stdout, /^a.snap can be restored/);
    objects.buckets.get("backups")?.delete("own/a.snap");
    const exported = await on(cluster, ["export"]);
    const printed = await on(cluster, ["backup", "print", `s3://backups/${key}`], {
      disk,
      overrides,
    });
    assert.equal(printed.stdout, exported.stdout);

    // The settings win over the variables.
    const config = `[cluster]\nname = "new"\n[backup]\nendpoint = "http://store.test"\n[[node]]\n` +
      `identity = "a"\naddress = "127.0.0.1"\nkeva_port = 1\nuser_port = 2\n`;
    writeFile(disk, "/keva.toml", new TextEncoder().encode(config));
    const other = { ...variables, AWS_ENDPOINT_URL: "http://other.test" };
    const web: typeof objects.fetch = (url, init) =>
      url.startsWith("http://store.test/")
        ? objects.fetch(url, init)
        : Promise.reject(new Error("the wrong store"));
    const restore = [
      "restore",
      `s3://backups/${key}`,
      "-c",
      "/keva.toml",
      "-i",
      "a",
      "-w",
      "/data",
    ];
    const restored = await on(cluster, restore, {
      disk,
      overrides: { outside: { web, variables: other } },
    });
    assert.match(restored.stdout, /^Restored 3 items to \/data/);

    // The store loses some bytes of the next one.
    objects.fault = async (request) => {
      if (request.method !== "PUT") return undefined;
      const { pathname } = new URL(request.url);
      const body = new Uint8Array(await request.arrayBuffer());
      objects.buckets.get("backups")?.set(
        pathname.slice("/backups/".length),
        body.fill(0, 5_000, 5_100),
      );
      return new Response(null);
    };
    const damaged = await on(cluster, ["backup", "s3://backups/b.snap"], { disk, overrides });
    assert.equal(damaged.exit, 1);
    assert.match(
      damaged.stderr,
      /^keva: s3:\/\/backups\/b\.snap is damaged: .* other bytes .*; nothing is left of the backup\n$/,
    );
    assert.deepEqual([...objects.buckets.get("backups")?.keys() ?? []], [key]);
  }));

Deno.test("print streams a large file, with the expiry times that follow its items", () =>
  withCluster(async (cluster) => {
    const disk = new SimDisk();
    const client = cluster.node("n1").client();
    const value = new Uint8Array(1_000_000).fill(0x61);
    for (let at = 0; at < 20; at++) await client.put(`k${at}`, value, at % 2 ? { ttlMs: 1e7 } : {});
    await on(cluster, ["backup", "/a.snap"], { disk });
    const sizeBytes = read(disk, "/a.snap").length;
    let [readAtFirstLine, printed] = [0, ""];
    disk.readBytes = 0;
    const send = (text: string | Uint8Array) => {
      readAtFirstLine ||= disk.readBytes;
      printed += text;
      return Promise.resolve();
    };
    const overrides = { stdout: { ...world().context.stdout, send } };
    assert.equal((await on(cluster, ["backup", "print", "/a.snap"], { disk, overrides })).exit, 0);
    assert.ok(printed === (await on(cluster, ["export"])).stdout);
    assert.ok(readAtFirstLine >= sizeBytes && readAtFirstLine < disk.readBytes - sizeBytes / 2);
  }));
