/** Starts from a checkpoint and an increment, and what happens when the increment is of no use. */

import assert from "node:assert/strict";
import { EMPTY, latin1Text, utf8 } from "../../../src/base/mod.ts";
import { LEVELS } from "../../../src/model/mod.ts";
import { cleanFile, type Command, type Lifetime } from "../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { nobody, Service } from "../../../src/api/service/mod.ts";
import { inspectSnapshot } from "../../../src/storage/repair/inspect.ts";
import { valueFileName } from "../../../src/state/values/mod.ts";
import { SimCluster, type SimClusterOptions, VALUES } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";

const SNAPSHOTS = "data/snapshots";
/** An increment is due after 40 writes. */
const SETTINGS = { nodes: 1, snapshotEntries: 1_000, segmentBytes: 4_096, cacheBytes: 0 };

async function execute(cluster: SimCluster, command: Command): Promise<void> {
  valueOf(await cluster.wait(cluster.node("n1").execute(command, cluster.clock.now() + 5_000)));
}

function put(cluster: SimCluster, key: string, lifetime?: Lifetime): Promise<void> {
  const value = utf8(`${key} at ${cluster.node("n1").state.applied}`);
  const mutation = { kind: "put", key: utf8(key), value, contentType: "text/plain" } as const;
  return execute(cluster, {
    checks: [],
    mutations: [{ ...mutation, ...lifetime && { lifetime } }],
  });
}

function remove(cluster: SimCluster, key: string): Promise<void> {
  return execute(cluster, { checks: [], mutations: [{ kind: "delete", key: utf8(key) }] });
}

/** A node whose checkpoint has plain, expiring and leased items. */
async function withCheckpoint(options: Partial<SimClusterOptions> = {}): Promise<SimCluster> {
  const cluster = await SimCluster.started({ ...SETTINGS, ...options });
  await cluster.clock.until(() => cluster.node("n1").state.level === LEVELS.max);
  for (const id of [1n, 2n]) {
    await execute(cluster, { action: { kind: "grant", id, ttlMs: 3_600_000 } });
    await put(cluster, `leased ${id}`, { lease: id });
  }
  for (let at = 0; at < 4; at++) await put(cluster, `expiring ${at}`, { afterMs: 3_600_000 });
  for (let at = 0; at < 20; at++) await put(cluster, `key ${at}`);
  valueOf(await cluster.wait(cluster.node("n1").parts.snapshots.upToDate())).close();
  await cluster.clock.advance(200);
  return cluster;
}

/** Writes until an increment covers all earlier writes, and the log says that it is committed. */
async function untilIncrement(cluster: SimCluster): Promise<number> {
  const { state: { applied }, parts: { directory } } = cluster.node("n1");
  const newest = () => directory.snapshots.increments.positions()[0]?.index ?? 0;
  for (let at = 0; newest() < applied; at++) {
    await put(cluster, `filler ${at % 7}`);
    await cluster.clock.advance(10);
    assert.ok(at < 200, "no increment is written");
  }
  await cluster.clock.advance(200);
  return newest();
}

async function contentOf(cluster: SimCluster): Promise<unknown> {
  const { state } = cluster.node("n1");
  const items = [...state.range({ start: EMPTY, end: null }, false)];
  const values = valueOf(await cluster.wait(state.values.readAll(items, "peer")));
  return items.map((
    { key, contentType, revision, created, version, lease, expiresMs },
    at,
  ) => [
    latin1Text(key),
    latin1Text(values[at]!),
    contentType,
    revision,
    created,
    version,
    lease,
    expiresMs,
  ]);
}

/** Checks that a power failure changes no item, and returns what the next start has logged. */
async function restart(cluster: SimCluster, meanwhile = () => {}): Promise<string> {
  const before = await contentOf(cluster);
  cluster.crash("n1");
  meanwhile();
  cluster.logged.get("n1")?.splice(0);
  valueOf(await cluster.start("n1"));
  await cluster.ready();
  assert.deepEqual(await contentOf(cluster), before);
  return cluster.logged.get("n1")!.join("\n");
}

function pathOf(file: number): string {
  return `${VALUES}/${valueFileName(file)}`;
}

function incrementsOf(cluster: SimCluster): string[] {
  return cluster.disk("n1").list(SNAPSHOTS).filter((name) => name.includes("increment"));
}

Deno.test("a start from an increment has every kind of change, also a second time", async () => {
  const cluster = await withCheckpoint();
  for (const key of ["a first", "key 1", "key 1", "key 10a", "expiring 0", "z last"]) {
    await put(cluster, key);
  }
  for (const key of ["key 2", "key 3", "expiring 1", "z last"]) await remove(cluster, key);
  await put(cluster, "key 3", { afterMs: 600_000 });
  await put(cluster, "expiring 2", { lease: 1n });
  await execute(cluster, { action: { kind: "revoke", id: 2n, asOf: 2 ** 40 } });
  for (const key of ["key 4", "key 5"]) {
    const index = await untilIncrement(cluster);
    await remove(cluster, key);
    assert.match(await restart(cluster), new RegExp(`recovered .*"increment":${index},`));
  }
});

Deno.test("an item whose value was moved after the checkpoint gets its former place", async () => {
  const cluster = await withCheckpoint();
  await put(cluster, "key 1");
  const { state } = cluster.node("n1");
  state.files.sealAll();
  for (const file of state.files.live()) {
    assert.equal(await cluster.wait(cleanFile(state, file, () => Promise.resolve(true))), null);
  }
  await untilIncrement(cluster);
  assert.match(await restart(cluster), /recovered .*"increment"/);
});

Deno.test("the log replaces an increment that is damaged, or whose files are", async () => {
  const newestValueFiles = (cluster: SimCluster) => {
    const { state, parts: { directory } } = cluster.node("n1");
    const isNew = (file: number) => !directory.snapshots.valueFiles().has(file);
    const { file, offset } = state.history.blocks.at(-1)!;
    return { values: state.files.live().filter(isNew).map(pathOf), history: pathOf(file), offset };
  };
  for (const damage of ["increment", "history", "values"]) {
    const cluster = await withCheckpoint();
    cluster.node("n1").state.files.sealAll();
    await untilIncrement(cluster);
    const { values, history, offset } = newestValueFiles(cluster);
    const logged = await restart(cluster, () => {
      const disk = cluster.disk("n1");
      if (damage === "values") values.forEach((path) => disk.remove(path));
      else if (damage === "history") disk.corrupt(history, offset + 30, 1);
      else disk.corrupt(`${SNAPSHOTS}/${incrementsOf(cluster).at(-1)}`, 400, 1);
    });
    assert.match(logged, /increment not used; the log replaces it/, damage);
  }
});

Deno.test("a single node computes a damaged value again from its log", async () => {
  const cluster = await withCheckpoint();
  // The first append makes the node take a checkpoint, and then it takes none for a minute.
  for (const text of ["first", "second"]) {
    const step = {
      kind: "append",
      key: utf8("key 1"),
      value: utf8(text),
      bytesMax: 1_000,
    } as const;
    await execute(cluster, { checks: [], steps: [step], elseSteps: [] });
    await cluster.clock.advance(1_000);
  }
  await untilIncrement(cluster);
  const { file, offset } = cluster.node("n1").state.find(utf8("key 1"))!;
  const logged = await restart(cluster, () => cluster.disk("n1").corrupt(pathOf(file), offset, 1));
  assert.match(logged, /increment not used.*do not match their check/);
});

Deno.test("the history is read and indexed only after the first requests of a start", async () => {
  const cluster = await withCheckpoint();
  await untilIncrement(cluster);
  await restart(cluster);
  const { history } = cluster.node("n1").state;
  await cluster.clock.advance(500);
  assert.equal(history.isMeasured, false);
  await cluster.clock.until(() => history.isMeasured);
});

Deno.test("no increment is written without the history since the checkpoint", async () => {
  const cluster = await withCheckpoint({ historyBytes: 1 });
  for (let at = 0; at < 100; at++) await put(cluster, "key 1");
  await cluster.clock.advance(200);
  assert.deepEqual(incrementsOf(cluster), []);
});

Deno.test("two increments are kept, until a checkpoint or an erasure", async () => {
  const cluster = await withCheckpoint();
  for (let count = 0; count < 3; count++) {
    await put(cluster, "key 1");
    await untilIncrement(cluster);
  }
  assert.equal(incrementsOf(cluster).length, 2);
  const [lines, path] = [[] as string[], `${SNAPSHOTS}/${incrementsOf(cluster)[0]}`];
  inspectSnapshot({
    disk: cluster.disk("n1"),
    hash: nativeHash(),
    path,
    print: (line) => void lines.push(line),
  });
  assert.match(lines[1] ?? "", /it is an increment/);
  const { admin } = new Service({ replica: cluster.node("n1"), clock: cluster.clock });
  const { revision } = valueOf(await cluster.wait(admin.eraseHistory(nobody)));
  await cluster.clock.until(() => cluster.node("n1").status().erasure?.doneRevision === revision);
  assert.deepEqual(incrementsOf(cluster), []);
});

Deno.test("a node that became the only voter after its increment applies the log", async () => {
  const cluster = await withCheckpoint({ nodes: 2 });
  await untilIncrement(cluster);
  const { members } = new Service({ replica: cluster.node("n1"), clock: cluster.clock });
  valueOf(await cluster.wait(members.remove(nobody, { name: "n2" })));
  await cluster.clock.until(() => cluster.node("n1").membership.voters.length === 1);
  await put(cluster, "key 1");
  cluster.kill("n2");
  assert.notDeepEqual(incrementsOf(cluster), []);
  assert.doesNotMatch(await restart(cluster), /recovered .*"increment"/);
});
