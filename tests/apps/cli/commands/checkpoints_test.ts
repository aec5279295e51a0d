/** recover, inspect and restore with data directories whose values are in value files. */

import assert from "node:assert/strict";
import { type Disk, latin1Text, utf8 } from "../../../../src/base/mod.ts";
import { MemoryDisk } from "../../../../src/server/memory/mod.ts";
import { systemClock } from "../../../../src/server/platform/mod.ts";
import { SimCluster } from "../../../support/sim_cluster.ts";
import { valueOf } from "../../../support/value_of.ts";
import { CONFIG } from "../backup_on_disk.ts";
import { keva, world } from "../fake_context.ts";
import { filesOf, writeFile } from "../machines.ts";

const ITEMS = 30;
const FOLDERS = ["", "/wal", "/snapshots", "/values"];

/**
 * The directories /n1 to /n3, each with k0 to k15 only in a checkpoint. In the log after it, "+" is
 * appended to k3. /n3 lacks that write.
 */
async function stoppedNodes(options = {}): Promise<MemoryDisk> {
  const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 20, ...options });
  await cluster.clock.until(() => cluster.node("n1").state.level >= 4);
  for (let at = 0; at < ITEMS; at++) {
    await cluster.put("n1", `k${at}`, `<value ${at}>`);
    if (at !== ITEMS / 2) continue;
    await cluster.converged();
    for (const id of cluster.ids) await cluster.dropLog(id);
  }
  await cluster.converged();
  await cluster.clock.advance(1_000);
  await cluster.stop("n3");
  const append = { kind: "append", key: utf8("k3"), value: utf8("+"), bytesMax: 99 } as const;
  const node = cluster.node(await cluster.leader());
  const command = { checks: [], steps: [append], elseSteps: [] };
  valueOf(await cluster.wait(node.execute(command, cluster.clock.now() + 5_000)));
  await cluster.converged();
  const disk = new MemoryDisk(systemClock());
  for (const id of cluster.ids) {
    for (const folder of FOLDERS) disk.makeDirectory(`/${id}${folder}`);
    const from = cluster.disk(id);
    for (const folder of FOLDERS) {
      for (const name of from.list(`data${folder}`)) {
        if (folder === "" && ["wal", "snapshots", "values", "incoming"].includes(name)) continue;
        writeFile(disk, `/${id}${folder}/${name}`, from.read(`data${folder}/${name}`, Infinity));
      }
    }
  }
  return disk;
}

/** Damages the value of the item with this number, and returns its file. */
function damage(disk: Disk, directory: string, item: number): string {
  for (const [path, bytes] of Object.entries(filesOf(disk, `${directory}/values`))) {
    const at = latin1Text(bytes).indexOf(`<value ${item}>`);
    if (at < 0) continue;
    disk.open(path, "write").writeAt(at, utf8("!"));
    return path;
  }
  assert.fail("the value is in no file");
}

function recover(disk: Disk, ...args: string[]) {
  return keva(["recover", ...args, "--to", "/r.snap", "--cluster-name", "sim"], { disk });
}

async function recovered(disk: Disk): Promise<Record<string, string>> {
  const { stdout } = await keva(["backup", "print", "/r.snap"], { disk });
  disk.remove("/r.snap");
  const items = stdout.trim().split("\n").map((line) => JSON.parse(line));
  return Object.fromEntries(items.map(({ key, value }) => [key, value]));
}

Deno.test("recover reads a checkpoint and its value files, and changes nothing", async () => {
  const disk = await stoppedNodes();
  const before = structuredClone(filesOf(disk, "/n1"));
  assert.equal((await recover(disk, "/n1")).exit, 0);
  const items = await recovered(disk);
  assert.deepEqual(
    [Object.keys(items).length, items["k0"], items["k3"]],
    [ITEMS, "<value 0>", "<value 3>+"],
  );
  const single = await keva(["recover", "/n1", "--to", "/new", "--cluster-name", "sim"], { disk });
  assert.match(single.stdout, /Recovered 30 items to \/new/);
  assert.deepEqual(filesOf(disk, "/n1"), before);
});

Deno.test("recover refuses a lost value in one sentence, and salvages the others", async () => {
  // The value of k3 is needed while the log is applied, and that of k1 only afterwards.
  for (const item of [1, 3]) {
    const disk = await stoppedNodes();
    const path = damage(disk, "/n1", item);
    const refused = await recover(disk, "/n1");
    assert.deepEqual([refused.exit, refused.stdout, disk.exists("/r.snap")], [1, "", false]);
    assert.match(
      refused.stderr,
      new RegExp(
        `^keva: the value of "k${item}" cannot be read from ${path} .*, or add --salvage .*\n$`,
      ),
    );
    const saved = await recover(disk, "/n1", "--salvage");
    assert.ok(
      saved.stdout.includes(`Left out for lost values: 1 item, "k${item}".\n`),
      saved.stdout,
    );
    assert.equal(/Lost: the writes after revision \d+, because/.test(saved.stdout), item === 3);
    const items = await recovered(disk);
    assert.deepEqual([items[`k${item}`], items["k2"]], [undefined, "<value 2>"]);
  }
});

Deno.test("recover counts the items of a missing value file, and inspect shows that file", async () => {
  const disk = await stoppedNodes();
  const inspect = async () => (await keva(["inspect", "dir", "/n1"], { disk })).stdout;
  const path = damage(disk, "/n1", 0);
  assert.match(await inspect(), /at 0: snapshot at \d+@\d+, cluster \w+, a checkpoint/);
  assert.ok((await inspect()).includes(`bytes of ${path}: present\n`));
  assert.match(await inspect(), new RegExp(`^value file ${path}, \\d+ bytes, `, "m"));
  disk.open(path, "write").truncate(5);
  assert.ok((await inspect()).includes(`bytes of ${path}: TOO SHORT, it has 5\n`));
  disk.remove(path);
  assert.ok((await inspect()).includes(`bytes of ${path}: MISSING\n`));
  const { stdout } = await recover(disk, "/n1", "--salvage");
  const [, count] = /lost values: (\d+) items, ("k\d+"(, | and )){5}\d+ more\./.exec(stdout) ?? [];
  assert.equal(Object.keys(await recovered(disk)).length, ITEMS - Number(count), stdout);
});

Deno.test("recover takes each damaged value from any directory that has it", async () => {
  const disk = await stoppedNodes();
  const all = ["/n1", "/n2", "/n3"];
  // Only /n3, which is behind, has k1. Only the history of /n2 has the old value of k3.
  for (const [item, sound] of [[1, "/n3"], [2, "/n1"], [3, "/n2"]] as const) {
    for (const directory of all) if (directory !== sound) damage(disk, directory, item);
  }
  const before = structuredClone(all.map((directory) => filesOf(disk, directory)));
  assert.match((await recover(disk, ...all)).stdout, /It contains all acknowledged writes\.\n/);
  const { k1, k2, k3 } = await recovered(disk);
  assert.deepEqual([k1, k2, k3], ["<value 1>", "<value 2>", "<value 3>+"]);
  assert.deepEqual(all.map((directory) => filesOf(disk, directory)), before);

  damage(disk, "/n3", 1);
  assert.equal((await recover(disk, ...all)).exit, 1);
  const saved = await recover(disk, ...all, "--salvage");
  assert.match(saved.stdout, /lost values: 1 item, "k1"/);
  assert.match(saved.stdout, /all acknowledged writes except those of the items left out\.\n/);
  assert.equal((await recovered(disk))["k3"], "<value 3>+");

  damage(disk, "/n2", 3);
  const cut = await recover(disk, ...all, "--salvage");
  assert.match(cut.stdout, /3 of 3 nodes\. Acknowledged writes may be missing\./);
});

Deno.test("a snapshot whose head is damaged is not taken for another history", async () => {
  const disk = await stoppedNodes({ segmentBytes: 512, snapshotEntries: 8 });
  for (const name of disk.list("/n1/snapshots")) {
    disk.open(`/n1/snapshots/${name}`, "write").writeAt(40, utf8("oops"));
  }
  const { stdout } = await recover(disk, "/n1", "/n2", "--salvage");
  assert.doesNotMatch(stdout, /another history/);
  assert.equal((await recovered(disk))["k3"], "<value 3>+");
  const older = await recover(disk, "/n1", "/n3", "--salvage");
  assert.match(older.stdout, /\/n1 has later writes, .*: keva recover \/n1 --salvage --to/);
});

Deno.test("a value that is lost while recover writes leaves no result", async () => {
  for (const target of ["/r.snap", "/new"]) {
    const disk = await stoppedNodes();
    const { stdin, stdout } = world().context;
    const readLine = () => (damage(disk, "/n1", 1), Promise.resolve("sim"));
    const overrides = {
      stdin: { ...stdin, isTerminal: true },
      stdout: { ...stdout, isTerminal: true },
      readLine,
    };
    const { exit, stderr } = await keva(["recover", "/n1", "--to", target], { disk, overrides });
    assert.deepEqual(
      [exit, disk.exists("/r.snap"), disk.exists("/new/identity")],
      [1, false, false],
    );
    assert.match(stderr, /^keva: the value of "k1" cannot be read [^\n]*; try again[^\n]*\n$/);
  }
});

Deno.test("a checkpoint is no backup, and the advice for it works", async () => {
  const disk = await stoppedNodes();
  writeFile(disk, "/keva.toml", CONFIG);
  const file = `/n1/snapshots/${disk.list("/n1/snapshots").at(-1)}`;
  const restore = (path: string) => keva(["restore", path, "-i", "host1", "-w", "/data"], { disk });
  for (const refused of [await restore(file), await keva(["backup", "verify", file], { disk })]) {
    assert.equal(refused.exit, 1);
    assert.match(refused.stderr, /is a checkpoint, .* "keva recover DIRECTORY --to FILE\.snap"\n$/);
  }
  assert.equal((await recover(disk, "/n1")).exit, 0);
  assert.match(
    (await keva(["backup", "verify", "/r.snap"], { disk })).stdout,
    /restored: 30 items/,
  );
});
