/** The commands that read a place with backups, and those that encrypt and decrypt. */

import assert from "node:assert/strict";
import {
  generateHybridIdentity,
  generateX25519Identity,
  identityToRecipient,
} from "age-encryption";
import type { Disk } from "../../../../src/base/mod.ts";
import { timeText } from "../../../../src/model/mod.ts";
import { BACKUPS, SimCluster } from "../../../support/sim_cluster.ts";
import { SimDisk } from "../../../support/sim_disk.ts";
import { CONFIG, RESTORE, withBackup } from "../backup_on_disk.ts";
import { keva, world } from "../fake_context.ts";
import { on, writeFile } from "../machines.ts";

/** Saves the values 0, 1 and 2 of one key, and returns the revisions and times of these writes. */
async function saveTo(disk: SimDisk, seed = 1) {
  const keep = { allMs: 1e9, daysMs: 0, monthsMs: 0 };
  const backup = { everyMs: 1e9, keep, isContinuous: true };
  const cluster = await SimCluster.started({ nodes: 1, seed, backup, backupDisk: disk });
  const writes = [];
  for (const value of ["0", "1", "2"]) {
    await cluster.clock.advance(10_000);
    await cluster.put("n1", "key", value);
    const { applied, timeMs } = cluster.node("n1").state;
    writes.push({ revision: String(applied), time: timeText(timeMs + 1) });
  }
  await cluster.stop("n1");
  return writes;
}

function run(disk: Disk, ...args: string[]) {
  return keva(args, { disk });
}

Deno.test("backup print and restore take a place, and a revision or a time", async () => {
  const disk = new SimDisk();
  const [first, second] = await saveTo(disk);
  const valueAt = async (...at: string[]) =>
    JSON.parse((await run(disk, "backup", "print", BACKUPS, ...at)).stdout).value;
  assert.deepEqual(
    [await valueAt(), await valueAt("--at", first!.revision), await valueAt("--at", second!.time)],
    ["2", "0", "1"],
  );
  writeFile(disk, "keva.toml", CONFIG);
  const restore = ["restore", BACKUPS, "-c", "keva.toml", "-i", "host1", "-w", "data", "--at"];
  const refused = await run(disk, ...restore, "1");
  assert.match(refused.stderr, /revision 1 is before the oldest full backup/);
  assert.deepEqual([refused.exit, disk.list("data")], [1, []]);
  const { stdout } = await run(disk, ...restore, second!.time);
  assert.match(
    stdout,
    new RegExp(`that of revision ${second!.revision}, [^]*--at ${second!.revision} for host2`),
  );
  const snapshot = `data/snapshots/${disk.list("data/snapshots")[0]}`;
  assert.equal(JSON.parse((await run(disk, "backup", "print", snapshot)).stdout).value, "1");
});

Deno.test("an age is refused for backups whose clock is ahead of this machine's", async () => {
  const disk = new SimDisk();
  const [, second, third] = await saveTo(disk);
  const printAt = (nowMs: number, age: string) => {
    const { ports } = world({ disk }).context;
    const overrides = { ports: { ...ports, clock: { ...ports.clock, wallTime: () => nowMs } } };
    return keva(["backup", "print", BACKUPS, "--at", age], { overrides });
  };
  const printed = await printAt(Date.parse(second!.time) + 60_000, "1m");
  assert.equal(JSON.parse(printed.stdout).value, "1");
  const refused = await printAt(Date.parse(third!.time) - 9_000, "1s");
  assert.match(refused.stderr, /in the future of this machine, so an age would mean another/);
});

Deno.test("of several clusters in a place, none is restored unasked", async () => {
  const disk = new SimDisk();
  await saveTo(disk, 1);
  await saveTo(disk, 2);
  const { exit, stderr } = await run(disk, "backup", "print", BACKUPS);
  const ids = [...stderr.matchAll(/--cluster-id (\w{8}) /g)].map(([, id]) => id!);
  assert.deepEqual([exit, ids.length], [1, 2]);
  assert.equal((await run(disk, "backup", "print", BACKUPS, "--cluster-id", ids[1]!)).exit, 0);
  assert.equal((await run(disk, "backup", "print", BACKUPS, "--at", "8")).exit, 1);
  const verified = await run(disk, "backup", "verify", BACKUPS);
  assert.equal(verified.stdout.match(/^Revisions \d+ to \d+ can be restored/gm)?.length, 2);
});

Deno.test("backup verify fails for a place that lacks a change file", async () => {
  const disk = new SimDisk();
  await saveTo(disk);
  const [, second] = disk.list(`${BACKUPS}/changes`).map((name) => `${BACKUPS}/changes/${name}`);
  assert.match((await run(disk, "backup", "verify", second!)).stderr, /has only changes/);
  disk.remove(second!);
  const { exit, stderr } = await run(disk, "backup", "verify", BACKUPS);
  assert.equal(exit, 1);
  assert.match(stderr, /the change files of the revisions \d+ to \d+ are missing/);
});

Deno.test("a second restore from a place must continue after the revisions of the first", async () => {
  const disk = new SimDisk();
  await saveTo(disk);
  const id = disk.list(BACKUPS).at(-1)?.split("-")[1] ?? "";
  writeFile(disk, `${BACKUPS}/renamed-0000abcd-0001000000000020-20200102T000000Z.snap`, "");
  writeFile(disk, "keva.toml", CONFIG);
  const restore = [
    "restore",
    BACKUPS,
    "-c",
    "keva.toml",
    "-i",
    "host1",
    "-w",
    "data",
    "--cluster-id",
    id,
  ];
  for (const flags of [[], ["--after-revision", "30"]]) {
    assert.match(
      (await run(disk, ...restore, ...flags)).stderr,
      /--after-revision 1000000000020\n/,
    );
  }
  const joined = '[cluster]\nmay_found = false\nseeds = ["10.0.0.9"]\n';
  const own = CONFIG.slice(0, CONFIG.lastIndexOf("[[node]]")).replace("host1", "n1");
  writeFile(disk, "joined.toml", own + joined);
  // Both nodes would bootstrap a cluster, but for the second only the backup tells that.
  for (const flags of [["--as-configured"], []]) {
    const { stderr } = await run(disk, ...restore, "-c", "joined.toml", "-i", "n1", ...flags);
    assert.match(stderr, /--after-revision 1000000000020\n/);
  }
  const { stdout } = await run(disk, ...restore, "--after-revision", "1000000000020");
  assert.match(stdout, /continue after 2000000000020/);
});

Deno.test("a restore keeps nodes out from its first read on, and leaves nothing if it fails", async () => {
  const disk = new SimDisk();
  await saveTo(disk);
  writeFile(disk, "keva.toml", CONFIG);
  const [open, isMarked] = [disk.open.bind(disk), new Set<boolean>()];
  disk.open = (path, mode) => {
    if (path.startsWith(BACKUPS)) isMarked.add(disk.exists("data/restoring"));
    return open(path, mode);
  };
  const restore = ["restore", BACKUPS, "-c", "keva.toml", "-i", "host1", "-w", "data"];
  assert.equal((await run(disk, ...restore, "--at", "999")).exit, 1);
  assert.equal(disk.exists("data"), false);
  assert.equal((await run(disk, ...restore)).exit, 0);
  assert.deepEqual([[...isMarked], disk.exists("data/restoring")], [[true], false]);
});

Deno.test("a trace of a later change file keeps an older state from passing for the newest", async () => {
  const disk = new SimDisk();
  await saveTo(disk);
  const last = `${BACKUPS}/changes/${disk.list(`${BACKUPS}/changes`).at(-1)}`;
  disk.rename(last, `${last}.gz`);
  const refused = await run(disk, "backup", "print", BACKUPS);
  const at = /\.gz shows later changes.* --at (\d+)\n/.exec(refused.stderr)?.[1] ?? assert.fail();
  assert.deepEqual([refused.exit, refused.stdout], [1, ""]);
  assert.equal((await run(disk, "backup", "print", BACKUPS, "--at", at)).exit, 0);
  const { exit, stderr } = await run(disk, "backup", "verify", BACKUPS);
  assert.deepEqual([exit, /\.gz shows later changes/.test(stderr)], [1, true]);
});

Deno.test("no error repeats a private key or a password that was given by mistake", async () => {
  const key = await generateX25519Identity();
  for (
    const args of [
      ["a.snap", "--age-identity", `# key\n${key}`],
      ["a.snap", `--age=${key}`],
      ["a.snap", "--at", key],
      [key],
      ["s3://user:SECRET-KEY-1@backups/shop"],
    ]
  ) {
    const { exit, stderr } = await run(new SimDisk(), "backup", "print", ...args);
    assert.deepEqual([exit > 0, /SECRET-KEY-1/.test(stderr)], [true, false], stderr);
  }
});

Deno.test("--at is refused for a single file", () =>
  withBackup(async (_, disk) => {
    const { exit, stderr } = await run(disk, ...RESTORE, "--at", "5");
    assert.deepEqual([exit, disk.exists("/data")], [2, false]);
    assert.match(stderr, /--at needs the directory or bucket/);
  }));

Deno.test("an encrypted backup is checked without its key, and read only with it", () =>
  withBackup(async (cluster, disk) => {
    const [key, other] = [await generateX25519Identity(), await generateX25519Identity()];
    const recipient = await identityToRecipient(key);
    const saved = await on(cluster, ["backup", "/b.snap", "--age-recipient", recipient], { disk });
    assert.match(saved.stdout, /^Wrote \/b\.snap\.age \(2 items/);
    const beside = await on(cluster, ["backup", "/c.snap"], { disk });
    assert.deepEqual([saved.stderr, beside.exit, disk.exists("/c.snap")], ["", 1, false]);
    assert.match(beside.stderr, /other backups in .* are encrypted; give --age-recipient, or --cl/);
    assert.equal((await on(cluster, ["backup", "/c.snap", "--clear-text"], { disk })).exit, 0);
    assert.match(
      (await run(disk, "backup", "verify", "/b.snap.age")).stdout,
      /matches its checksum/,
    );
    const print = (content: string | Uint8Array) => {
      writeFile(disk, "/key", content);
      return run(disk, "backup", "print", "/b.snap.age", "--age-identity", "/key");
    };
    const { stdout: expected } = await run(disk, "backup", "print", "/a.snap");
    const utf16 = new Uint8Array(
      Uint16Array.from(`\ufeff# key\r\n${key}\r\n`, (c) => c.charCodeAt(0)).buffer,
    );
    for (const content of [`# both\n${other}\n${key}\n`, key.toLowerCase(), utf16]) {
      assert.equal((await print(content)).stdout, expected);
    }
    const refusals = [
      [other, /another key/],
      [recipient, /has no line/],
      [`${key}Q`, /line 1 is no/],
    ] as const;
    for (const [content, message] of refusals) {
      const { stderr } = await print(content);
      assert.match(stderr, message);
      assert.ok(!stderr.includes(key));
    }
    assert.match((await run(disk, "backup", "print", "/b.snap.age")).stderr, /is encrypted; name/);
    const restore = RESTORE.with(1, "/b.snap.age");
    writeFile(disk, "/key", key);
    assert.match(
      (await run(disk, ...restore, "--age-identity", "/key")).stdout,
      /^Restored 2 items/,
    );
    disk.makeDirectory("/place");
    for (const text of ["1", "2"]) {
      await cluster.client().put("a", text);
      await on(cluster, ["backup", "/place", "--age-recipient", recipient], { disk });
    }
    disk.remove(`/place/${disk.list("/place").sort().at(-1)}`);
    const unchecked = await run(disk, "backup", "verify", "/place");
    assert.deepEqual([unchecked.exit, /lack of a checksum file/.test(unchecked.stderr)], [1, true]);
    writeFile(disk, "/b.snap.age", disk.read("/b.snap.age", 1e7).slice(0, -70_000));
    assert.match((await print(key)).stderr, /is damaged or incomplete: age says/);
    assert.match(
      (await run(disk, "backup", "verify", "/b.snap.age")).stderr,
      /is damaged or incomplete/,
    );
  }));

Deno.test("a private or mistyped key is refused as a recipient, and a private one is not shown", () =>
  withBackup(async (cluster, disk) => {
    const key = await generateX25519Identity();
    const mistyped = (await identityToRecipient(key)).replace(
      /.$/,
      (last) => last === "q" ? "p" : "q",
    );
    disk.makeDirectory("/backup");
    for (const [given, message] of [[key, /is a private key/], [mistyped, /mistyped/]] as const) {
      const set = ["--set", "backup.to=/backup", "--set", `backup.age_recipients=${given}`];
      for (
        const args of [
          ["backup", "/b.snap", "--age-recipient", given],
          ["check-config", "-i", "host1", ...set],
        ]
      ) {
        const { stdout, stderr } = await on(cluster, args, { disk });
        assert.match(stderr, message);
        assert.ok(!(stdout + stderr).includes(key));
      }
    }
    const unset = ["check-config", "-i", "host1", "--set", "backup.age_recipients="];
    assert.match((await on(cluster, unset, { disk })).stderr, /public keys of age/);
  }));

Deno.test("a post-quantum key works, and a restore is refused if the new backups would lack it", () =>
  withBackup(async (cluster, disk) => {
    const key = await generateHybridIdentity();
    const recipient = await identityToRecipient(key);
    const save = (to: string) =>
      on(cluster, ["backup", "/b.snap", "--age-recipient", to], { disk });
    assert.match((await save(recipient.slice(0, -1))).stderr, /mistyped or missing/);
    const classic = await identityToRecipient(await generateX25519Identity());
    const both = [recipient, classic].flatMap((one) => ["--age-recipient", one]);
    assert.match(
      (await on(cluster, ["backup", "/b.snap", ...both], { disk })).stderr,
      /use one kind/,
    );
    assert.equal((await save(recipient)).exit, 0);
    writeFile(disk, "/key", key);
    for (const keys of [[], [recipient]]) {
      writeFile(
        disk,
        "/new.toml",
        `${CONFIG}\n[backup]\nto = "/b"\nage_recipients = ${JSON.stringify(keys)}`,
      );
      const line =
        `restore /b.snap.age --age-identity /key -c /new.toml -i host1 -w /d${keys.length}`;
      const { exit, stderr } = await run(disk, ...line.split(" "));
      assert.deepEqual(
        [exit, /set backup.age_recipients, or/.test(stderr), disk.exists(`/d${keys.length}`)],
        keys.length === 0 ? [1, true, false] : [0, false, true],
        stderr,
      );
    }
  }));

Deno.test("an unset variable as prefix or directory does not stand for all keys or the root", () =>
  withBackup(async (_, disk) => {
    for (const args of [["backup", "print", "/a.snap", ""], ["keygen", "--out", ""]]) {
      const { exit, stdout } = await run(disk, ...args);
      assert.deepEqual([exit, stdout], [2, ""]);
    }
    assert.match((await run(disk, "backup", "print", "/a.snap", "", "--all")).stdout, /"key":"a"/);
  }));
