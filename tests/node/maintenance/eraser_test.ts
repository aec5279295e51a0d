/** Erasing the history: what is left in the files of each node, and what stays as it was. */

import assert from "node:assert/strict";
import { latin1Text, utf8 } from "../../../src/base/mod.ts";
import type { Command } from "../../../src/state/kv/mod.ts";
import { nobody, Service } from "../../../src/api/service/mod.ts";
import { valueFileName } from "../../../src/state/values/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";

const SECRET = "hunter2";
const FOLDERS = ["data", "data/wal", "data/snapshots", "data/incoming", "data/values"];

function filesWithSecret(cluster: SimCluster, id: string): string[] {
  const disk = cluster.disk(id);
  return FOLDERS.flatMap((folder) => disk.list(folder).map((name) => `${folder}/${name}`))
    .filter((path) => !FOLDERS.includes(path))
    .filter((path) => latin1Text(disk.read(path, Infinity)).includes(SECRET));
}

function serviceOf(cluster: SimCluster, id: string): Service {
  return new Service({ replica: cluster.node(id), clock: cluster.clock });
}

async function execute(cluster: SimCluster, command: Command) {
  const node = cluster.node(await cluster.leader());
  return valueOf(await cluster.wait(node.execute(command, cluster.clock.now() + 5_000)));
}

async function snapshot(cluster: SimCluster, id: string): Promise<void> {
  const node = cluster.node(id);
  const { applied } = node.state;
  for (let at = 0; node.status().snapshotIndex < applied; at++) await cluster.put(id, `f${at}`, "");
}

/** A cluster with the secret in an overwritten value, in a deleted key, and in a snapshot. */
async function leaked(options: ConstructorParameters<typeof SimCluster>[0]): Promise<SimCluster> {
  const cluster = await SimCluster.started({ snapshotEntries: 20, ...options });
  await cluster.clock.until(() => cluster.node("n1").state.level >= 4);
  await cluster.put("n1", "kept", "as it was");
  await cluster.put("n1", "password", SECRET);
  await cluster.put("n1", `token/${SECRET}`, "x");
  await snapshot(cluster, "n1");
  await cluster.put("n1", "password", "new");
  const key = utf8(`token/${SECRET}`);
  await execute(cluster, { checks: [], mutations: [{ kind: "delete", key }] });
  await cluster.converged();
  for (const id of cluster.ids) assert.notDeepEqual(filesWithSecret(cluster, id), []);
  return cluster;
}

async function erase(cluster: SimCluster): Promise<number> {
  const { admin } = serviceOf(cluster, await cluster.leader());
  return valueOf(await cluster.wait(admin.eraseHistory(nobody))).revision;
}

function isDone(cluster: SimCluster, id: string, revision: number): boolean {
  return cluster.node(id).status().erasure?.doneRevision === revision;
}

async function assertErased(cluster: SimCluster, id: string, revision: number): Promise<void> {
  await cluster.clock.until(() => isDone(cluster, id, revision));
  assert.deepEqual(filesWithSecret(cluster, id), []);
  assert.deepEqual([cluster.peek(id, "kept"), cluster.peek(id, "password")], ["as it was", "new"]);
}

function stepOf(cluster: SimCluster, id: string): string {
  return cluster.node(id).status().erasure?.step ?? "";
}

Deno.test("no file has an erased value or key, also on a node that was down", async () => {
  const cluster = await leaked({ nodes: 3 });
  const absent = await cluster.follower();
  cluster.kill(absent);
  const revision = await erase(cluster);
  for (const id of cluster.running) await assertErased(cluster, id, revision);
  cluster.disk(absent).open(
    `data/incoming/9-${cluster.disk(absent).list("data/snapshots")[0]}`,
    "create",
  )
    .writeAt(0, utf8(SECRET));
  await cluster.start(absent);
  await assertErased(cluster, absent, revision);
  assert.equal(cluster.node(absent).state.compacted, revision);
  await cluster.converged();
  // A start does not do the work again, and a repetition does no harm.
  cluster.crash(absent);
  await cluster.start(absent);
  assert.ok(isDone(cluster, absent, revision));
  const again = await erase(cluster);
  for (const id of cluster.ids) await assertErased(cluster, id, again);
});

Deno.test("erasing ends under writes, and keeps the history from then on", async () => {
  const cluster = await leaked({ nodes: 3, neverBlocks: true });
  const revision = await erase(cluster);
  for (let at = 0; !cluster.ids.every((id) => isDone(cluster, id, revision)); at++) {
    assert.ok(at < 1_000);
    valueOf(await cluster.put("n1", `busy${at % 3}`, `${at}`));
    await cluster.clock.advance(20);
  }
  for (const id of cluster.ids) await assertErased(cluster, id, revision);
  const { history, applied } = cluster.node("n1").state;
  assert.ok(history.floor < applied && history.floor >= revision - 1);
});

Deno.test("erasing finds what was appended to a value file after its checkpoint", async () => {
  const cluster = await SimCluster.started({ nodes: 1, snapshotEntries: 20 });
  await cluster.put("n1", "kept", "as it was");
  await snapshot(cluster, "n1");
  const path = `data/values/${valueFileName(cluster.node("n1").state.find(utf8("kept"))!.file)}`;
  await cluster.put("n1", "password", SECRET.repeat(200_000));
  await cluster.put("n1", "password", "new");
  await cluster.clock.until(() => filesWithSecret(cluster, "n1").includes(path));
  cluster.kill("n1");
  await cluster.start("n1");
  await assertErased(cluster, "n1", await erase(cluster));
});

Deno.test("a power cut at any disk call of erasing loses nothing, and spares nothing", async () => {
  for (let calls = 1, isComplete = false; !isComplete; calls++) {
    const cluster = await leaked({ nodes: 1 });
    const revision = await erase(cluster);
    const disk = cluster.disk("n1");
    const cutAt = disk.operationCount + calls;
    let copy: typeof disk | undefined;
    disk.onOperation = () => {
      if (disk.operationCount >= cutAt) {
        copy ??= disk.afterCrash(calls % 2 ? "drop" : "keep", calls);
      }
    };
    await cluster.clock.until(() => copy !== undefined || isDone(cluster, "n1", revision));
    isComplete = copy === undefined;
    cluster.crash("n1");
    if (copy !== undefined) cluster.copyTo("n1", copy);
    valueOf(await cluster.start("n1"));
    await cluster.ready();
    await assertErased(cluster, "n1", revision);
  }
});

Deno.test("erasing waits for a backup that reads old files, and says so", async () => {
  const cluster = await leaked({ nodes: 1 });
  const backup = valueOf(cluster.node("n1").backup());
  const revision = await erase(cluster);
  await cluster.clock.until(() => /a backup .* still reads/.test(stepOf(cluster, "n1")));
  backup.close();
  await assertErased(cluster, "n1", revision);
});

Deno.test("erasing does not fill the disk, and goes on when there is space", async () => {
  const cluster = await leaked({ nodes: 1 });
  const disk = cluster.disk("n1");
  await cluster.put("n1", "large", "v".repeat(900_000));
  await cluster.clock.advance(1_000);
  disk.faults.capacityBytes = disk.usedBytes + 800_000;
  const revision = await erase(cluster);
  await cluster.clock.until(() =>
    /^it needs \d+ MiB more free space/.test(stepOf(cluster, "n1") ?? "")
  );
  valueOf(await cluster.put("n1", "other", "write"));
  disk.faults.capacityBytes = Infinity;
  await assertErased(cluster, "n1", revision);
});

Deno.test("erasing names a value that nobody can read, and goes on once it is deleted", async () => {
  const cluster = await leaked({ nodes: 1, cacheBytes: 0 });
  await cluster.put("n1", "lost", "value");
  await cluster.dropLog("n1");
  const { file, offset } = cluster.node("n1").state.find(utf8("lost"))!;
  cluster.disk("n1").corrupt(`data/values/${valueFileName(file)}`, offset, 1);
  const revision = await erase(cluster);
  await cluster.clock.until(() => /the value of "lost" cannot be read/.test(stepOf(cluster, "n1")));
  await execute(cluster, { checks: [], mutations: [{ kind: "delete", key: utf8("lost") }] });
  await assertErased(cluster, "n1", revision);
});

Deno.test("a remembered request loses the values in its result, but is not applied again", async () => {
  const cluster = await leaked({ nodes: 3 });
  const key = utf8("other");
  await cluster.put("n1", "other", SECRET);
  const append = { kind: "append", key: utf8("count"), value: utf8("+"), bytesMax: 9 } as const;
  const send = (
    idempotencyKey: string,
    ...steps: (typeof append | { kind: "get"; key: Uint8Array })[]
  ) =>
    cluster.wait(
      serviceOf(cluster, "n2").transact(
        nobody,
        { checks: [], steps, elseSteps: [] },
        { idempotencyKey },
      ),
    );
  const first = valueOf(await send("reads", { kind: "get", key }, append));
  const plain = valueOf(await send("plain", append));
  const action = {
    kind: "delete",
    keys: key,
    returnsPrevious: true,
  } as const;
  await execute(cluster, { action, request: "\netcd" });
  const revision = await erase(cluster);
  for (const id of cluster.ids) await assertErased(cluster, id, revision);
  for (const id of cluster.ids) cluster.crash(id);
  for (const id of cluster.ids) await cluster.start(id);
  await cluster.ready();
  const again = await send("reads", { kind: "get", key }, append);
  assert.deepEqual(again.ok || [again.error.code, again.error.effect], ["resultErased", "unknown"]);
  assert.deepEqual(valueOf(await send("plain", append)), { ...plain, replayed: true });
  const known = valueOf(await cluster.wait(serviceOf(cluster, "n2").request(nobody, "reads")));
  assert.equal(known.state === "done" && known.revision, first.revision);
  assert.equal(await cluster.get("n1", "count"), "++");
  await cluster.converged();
});

Deno.test("a late request erases nothing", async () => {
  const cluster = await leaked({ nodes: 1 });
  const node = cluster.node("n1");
  const asOf = `${node.origin}.${node.state.applied}`;
  const request = () => cluster.wait(serviceOf(cluster, "n1").admin.eraseHistory(nobody, { asOf }));
  valueOf(await request());
  const late = await request();
  assert.equal(late.ok || late.error.code, "outdated");
});

Deno.test("a node that learns of the erasure from a snapshot cleans its old files too", async () => {
  const cluster = await leaked({ nodes: 3 });
  cluster.kill("n3");
  const revision = await erase(cluster);
  for (const id of ["n1", "n2"]) await assertErased(cluster, id, revision);
  // After a restart, they have no entries before their snapshots in memory either.
  for (const id of ["n1", "n2"]) cluster.crash(id);
  for (const id of cluster.ids) await cluster.start(id);
  await assertErased(cluster, "n3", revision);
  assert.equal(cluster.node("n3").metrics().snapshots.received, 1);
});

Deno.test("erasure: a snapshot that another program has deleted keeps no old values", async () => {
  const cluster = await leaked({ nodes: 1 });
  const disk = cluster.disk("n1");
  for (const name of disk.list("data/snapshots")) disk.remove(`data/snapshots/${name}`);
  await assertErased(cluster, "n1", await erase(cluster));
});
