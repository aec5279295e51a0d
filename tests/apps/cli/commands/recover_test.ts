/** keva recover: what it makes from data directories, what it asks, and what it refuses. */

import assert from "node:assert/strict";
import { backupName, parseBackupName } from "../../../../src/storage/backup/mod.ts";
import { utf8 } from "../../../../src/base/mod.ts";
import type { MemoryDisk } from "../../../../src/server/memory/mod.ts";
import type { TestCluster } from "../../../../src/mod.ts";
import { CONFIG, RESTORE, withBackup } from "../backup_on_disk.ts";
import { world } from "../fake_context.ts";
import { on, writeFile } from "../machines.ts";

/** A disk with the data directories `/data` of host1 and `/other` of host2, with two items each. */
function withDirectories(test: (cluster: TestCluster, disk: MemoryDisk) => Promise<void>) {
  return withBackup(async (cluster, disk) => {
    assert.equal((await on(cluster, RESTORE, { disk })).exit, 0);
    const other = ["restore", "/a.snap", "-i", "host2", "-w", "/other"];
    assert.equal((await on(cluster, other, { disk })).exit, 0);
    await test(cluster, disk);
  });
}

Deno.test("recover writes a backup of all data, and says what is known", () =>
  withDirectories(async (cluster, disk) => {
    const recover = ["recover", "/data", "/other", "--to", "/r.snap", "--cluster-name", "keva"];
    const { exit, stdout, stderr } = await on(cluster, recover, { disk });
    assert.deepEqual([exit, stderr], [0, ""]);
    assert.match(
      stdout,
      /^\/data: host1, up to revision (\d+) of term 1\n\/other: host2, up to revision \1 of term 1\n/,
    );
    assert.match(
      stdout,
      /\nThis is the data of 2 of 2 nodes\. It contains all acknowledged writes\.\n/,
    );
    assert.match(
      stdout,
      /\nWrote \/r\.snap \(2 items, 29\d KiB\)\.\n.*: keva restore \/r\.snap\nBefore the new cluster .*\n$/,
    );
    const printed = await on(cluster, ["backup", "print", "/r.snap"], { disk });
    assert.equal(printed.stdout, (await on(cluster, ["export"])).stdout);
    const again = await on(cluster, recover, { disk });
    assert.match(again.stderr, /^keva: \/r\.snap exists already/);
  }));

Deno.test("recover asks for the name of the cluster, and does nothing for another one", () =>
  withDirectories(async (cluster, disk) => {
    const recover = ["recover", "/data", "--to", "/r.snap"];
    const before = disk.list("/");
    const silent = await on(cluster, recover, { disk });
    assert.equal(silent.exit, 2);
    assert.match(silent.stderr, /--cluster-name/);
    const { stdin, stdout } = world().context;
    const typing = (typed: string | null) => {
      const given = world({ args: recover });
      const terminal = {
        stdin: { ...stdin, isTerminal: true },
        stdout: { ...stdout, isTerminal: true },
      };
      return on(cluster, recover, {
        disk,
        overrides: {
          ...terminal,
          readLine: () => Promise.resolve(typed),
          exit: given.context.exit,
        },
      });
    };
    assert.match((await typing("old")).stderr, /^keva: the cluster is not called "old"\n$/);
    assert.match((await typing("")).stderr, /^keva: nothing was recovered\n$/);
    assert.match((await typing(null)).stderr, /^keva: nothing was recovered\n$/);
    assert.deepEqual(disk.list("/"), before);
    assert.equal((await typing(" keva ")).exit, 0);
    assert.ok(disk.exists("/r.snap"));
  }));

Deno.test("recover makes the data directory of a cluster with one node", () =>
  withDirectories(async (cluster, disk) => {
    const recover = ["recover", "/other", "/data", "--to", "/new", "--cluster-name", "keva"];
    const { exit, stdout } = await on(cluster, recover, { disk });
    assert.equal(exit, 0);
    assert.match(
      stdout,
      /\nRecovered 2 items to \/new, for host2 as the only node of the new cluster/,
    );
    assert.match(stdout, /\nIts revisions continue after 2\d{12}\.\n/);
    const [identity] = (await on(cluster, ["inspect", "dir", "/new"], { disk })).stdout.match(
      /identity: node .*/,
    ) ?? [];
    const before = await on(cluster, ["inspect", "dir", "/other"], { disk });
    assert.match(identity ?? "", /node host2, cluster \w{32}/);
    assert.ok(!before.stdout.includes(identity as string), "the cluster has a new id");
    const again = await on(cluster, recover, { disk });
    assert.match(again.stderr, /^keva: \/new: there is data already/);
  }));

Deno.test("recover makes no cluster from data that is older than its backups", () =>
  withDirectories(async (cluster, disk) => {
    const recover = (to: string, ...flags: string[]) =>
      on(cluster, ["recover", "/data", "--to", to, "--cluster-name", "keva", ...flags], { disk });
    writeFile(disk, "/keva.toml", `${CONFIG}[backup]\nto = "/backups"\n`);
    disk.makeDirectory("/backups");
    await on(cluster, ["backup", "/backups"], { disk });
    assert.equal((await recover("/first")).exit, 0);
    const older = parseBackupName(disk.list("/backups")[0]!)!;
    for (const [id, revision] of [["0123abcd", 2e12], [older.id, 1.5e12]] as const) {
      const path = `/backups/${backupName({ ...older, id, revision })}`;
      writeFile(disk, path, "");
      assert.match((await recover("/second")).stderr, new RegExp(`go up to revision ${revision}`));
      if (id !== older.id) disk.remove(path);
    }
    assert.ok(!disk.exists("/second"));
    assert.match((await recover("/r.snap")).stderr, /prefer them for a new cluster/);
    assert.equal((await recover("/second", "--revive-revoked")).exit, 0);
  }));

Deno.test("recover saves a single halted directory, and warns", () =>
  withDirectories(async (cluster, disk) => {
    writeFile(disk, "/data/halted", "it has another history");
    const recover = ["recover", "/data", "--to", "/r.snap", "--cluster-name", "keva"];
    const { exit, stdout } = await on(cluster, recover, { disk });
    assert.equal(exit, 0);
    assert.match(stdout, /1 of 2 nodes.* only host2 had are lost\. Others may be missing\.\n/);
    assert.match(stdout, /\nIf the other nodes still serve clients, leave them running/);
    assert.match(stdout, /\nOnly if the old cluster is given up, restore it/);
  }));

Deno.test("recover salvages a directory without identity and log on request", () =>
  withDirectories(async (cluster, disk) => {
    disk.remove("/data/identity");
    for (const name of disk.list("/data/wal")) disk.remove(`/data/wal/${name}`);
    const recover = ["recover", "/data", "--to", "/new", "--cluster-name", "keva"];
    const refused = await on(cluster, recover, { disk });
    assert.match(refused.stderr, /^keva: \/data\/identity: the file is missing; add --salvage/);
    const { exit, stdout } = await on(cluster, [...recover, "--salvage"], { disk });
    assert.equal(exit, 0);
    assert.match(stdout, /Lost here: any writes after revision \d+, because the end of the log/);
    assert.match(stdout, /Recovered 2 items to \/new, for host1 /);
  }));

Deno.test("recover gives a single node its key, and a configuration that lists only that node", () =>
  withDirectories(async (cluster, disk) => {
    const recover = (to: string) =>
      on(cluster, ["recover", "/data", "--to", to, "--cluster-name", "keva"], { disk });
    writeFile(disk, "/data/node.key", "the key");
    writeFile(disk, "/data/keva.toml", CONFIG);
    assert.match((await recover("/first")).stdout, /It has the node\.key of \/data\.\nIf keva/);
    assert.deepEqual(disk.read("/first/node.key", 100), utf8("the key"));
    assert.ok(!disk.exists("/first/keva.toml"));
    const own = CONFIG.slice(0, CONFIG.lastIndexOf("[[node]]"));
    writeFile(disk, "/data/keva.toml", own);
    assert.match((await recover("/second")).stdout, /: keva serve --working-directory \/second\n/);
    assert.deepEqual(disk.read("/second/keva.toml", 1000), utf8(own));
    assert.match((await recover("/r.snap")).stdout, /: keva init --from \/r\.snap\n/);
    assert.match((await recover("/other")).stderr, /there is data already/);
    assert.ok(!disk.exists("/other/node.key"));
  }));
