/** Disks of a known size that fill up: the history gives way, and deletes free space. */

import assert from "node:assert/strict";
import { limits, ok, sleep, utf8 } from "../../../src/base/mod.ts";
import type { Command, Mutation } from "../../../src/state/kv/mod.ts";
import { nobody, Service } from "../../../src/api/service/mod.ts";
import { incompleteIndexes, writeMarkerFile } from "../../../src/storage/files/marker_files.ts";
import { valueFileName } from "../../../src/state/values/mod.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";

const MIB = 2 ** 20;
const DISK_BYTES = 32 * MIB;
const VALUE = "v".repeat(MIB / 4);

async function started(nodes: number, options = {}, diskBytes = DISK_BYTES): Promise<SimCluster> {
  const cluster = new SimCluster({
    nodes,
    segmentBytes: 64 * MIB,
    prepareDisk: (disk) => {
      disk.faults.capacityBytes = diskBytes;
      Object.assign(disk, { sizeBytes: () => diskBytes });
    },
    ...options,
  });
  for (const id of cluster.ids) {
    cluster.quotaBytes.set(id, 2 * diskBytes);
    await cluster.start(id);
  }
  await cluster.ready();
  return cluster;
}

async function store(cluster: SimCluster, count: number): Promise<void> {
  for (let at = 0; at < count; at++) {
    valueOf(await cluster.put("n1", `key ${at}`, VALUE));
    await cluster.clock.advance(20);
  }
}

/** Writes new keys until they are refused for good. Returns how many were stored. */
async function fill(cluster: SimCluster, prefix = "key"): Promise<number> {
  for (let count = 0, refusals = 0;;) {
    const answer = await cluster.put("n1", `${prefix} ${count}`, VALUE);
    if (answer.ok) [count, refusals] = [count + 1, 0];
    else {
      assert.deepEqual([answer.error.code, answer.error.effect], ["diskFull", "none"]);
      if (++refusals === 10) return count;
      await cluster.clock.advance(500);
    }
  }
}

async function execute(cluster: SimCluster, command: Command): Promise<void> {
  valueOf(await cluster.wait(cluster.node("n1").execute(command, cluster.clock.now() + 5_000)));
}

function remove(cluster: SimCluster, key: string): Promise<void> {
  return execute(cluster, { checks: [], mutations: [{ kind: "delete", key: utf8(key) }] });
}

/** Lets another program take all free space. */
function takeFreeSpace(cluster: SimCluster, ids = cluster.ids): void {
  for (const id of ids) cluster.disk(id).faults.capacityBytes = cluster.disk(id).usedBytes;
}

/** Lets another program take space until the node has only its reserve. */
async function squeeze(cluster: SimCluster, id: string): Promise<void> {
  while (!cluster.node(id).status().acceptsDeletes) {
    takeFreeSpace(cluster, [id]);
    await cluster.clock.advance(2_000);
  }
}

async function untilRoom(cluster: SimCluster): Promise<void> {
  await cluster.clock.until(() => cluster.ids.every((id) => !cluster.node(id).status().diskFull));
  await cluster.clock.advance(3_000);
}

for (const nodes of [1, 3]) {
  Deno.test(`${nodes} nodes that have filled their disks free the space of scattered deletes`, async () => {
    const cluster = await started(nodes);
    const count = await fill(cluster);
    assert.ok(count * VALUE.length > 0.7 * DISK_BYTES, `only ${count} values fit`);
    const low = cluster.ids.map((id) => cluster.node(id).status()).filter((one) => one.diskFull);
    assert.ok(low.length > nodes / 2 && low.every((one) => one.acceptsDeletes));
    for (let at = 0; at < count; at += 4) await remove(cluster, `key ${at}`);
    await untilRoom(cluster);
    const again = await fill(cluster, "again");
    assert.ok(again >= count / 8, `${again} values fit after ${count / 4} deletes`);
    await cluster.converged();
    for (const id of cluster.ids) assert.equal(await cluster.get(id, "key 1"), VALUE);
  });

  Deno.test(`${nodes} nodes whose disks another program has filled free the space of deletes`, async () => {
    const cluster = await started(nodes);
    await store(cluster, 64);
    await cluster.clock.advance(2_000);
    const { term } = cluster.node("n1").status();
    // The program also takes the space that the nodes free by shortening their logs.
    for (let round = 0; round < 5; round++) {
      takeFreeSpace(cluster);
      await cluster.clock.advance(2_000);
    }
    assert.equal(cluster.node("n1").status().term, term, "no other node has room to lead");
    const refused = await cluster.put("n1", "more", VALUE);
    assert.match(refused.ok ? "" : refused.error.reason, /full, but deletes still work/);
    for (let at = 0; at < 64; at += 2) await remove(cluster, `key ${at}`);
    await untilRoom(cluster);
    assert.ok(await fill(cluster, "again") >= 8);
  });
}

Deno.test("an erasure that lacks space gets that of deleted values", async () => {
  const cluster = await started(1);
  const count = await fill(cluster);
  const node = cluster.node("n1");
  const { admin } = new Service({ replica: node, clock: cluster.clock });
  for (let at = 0; at < count; at += 3) await remove(cluster, `key ${at}`);
  await untilRoom(cluster);
  const { revision } = valueOf(await cluster.wait(admin.eraseHistory(nobody)));
  await cluster.clock.until(() => node.status().erasure?.doneRevision === revision);
});

/** Full nodes whose checkpoint is so large that the reserve has room for only one more. */
async function fullWithManyKeys(nodes = 1): Promise<SimCluster> {
  const cluster = await started(nodes, {}, 3 * DISK_BYTES);
  for (let round = 0; round < 150; round++) {
    const mutations = Array.from({ length: 100 }, (_, at) => {
      const key = utf8(`long ${round} ${at}`.padEnd(1_000));
      return { kind: "put", key, value: utf8("v"), contentType: "" } as const;
    });
    await execute(cluster, { checks: [], mutations });
    await cluster.clock.advance(100);
  }
  await fill(cluster);
  return cluster;
}

async function removeValues(cluster: SimCluster): Promise<void> {
  const steps = [{ kind: "deleteRange", range: { start: utf8("k"), end: utf8("l") } }] as const;
  await execute(cluster, { checks: [], steps, elseSteps: [] });
}

for (const isStopped of [false, true]) {
  const when = isStopped ? "at a stop" : "after a while";
  Deno.test(`a checkpoint ${when} that frees nothing leaves the reserve for deletes`, async () => {
    const cluster = await fullWithManyKeys();
    const key = utf8("long 0 0".padEnd(1_000));
    const checks = [{ kind: "value", key, value: utf8("v") }] as const;
    const node = cluster.node("n1");
    const command = { checks, mutations: [{ kind: "delete", key }] } as const;
    valueOf(await cluster.wait(node.execute(command, Infinity)));
    const { applied } = node.state;
    if (isStopped) {
      await cluster.stop("n1");
      valueOf(await cluster.start("n1"));
    }
    await cluster.clock.advance(90_000);
    assert.ok(cluster.node("n1").status().snapshotIndex >= applied);
    await removeValues(cluster);
    await untilRoom(cluster);
  });
}

for (const when of ["before", "after"]) {
  Deno.test(`a node killed just ${when} its log refers to a checkpoint still frees space`, async () => {
    const cluster = await fullWithManyKeys();
    const { directory, raft } = cluster.node("n1").parts;
    if (when === "before") raft.compact = () => {};
    directory.retire = () => Promise.resolve(ok());
    await removeValues(cluster);
    const { applied } = cluster.node("n1");
    await cluster.clock.until(() => directory.snapshots.latest()!.position.index >= applied);
    await cluster.clock.advance(50);
    cluster.kill("n1");
    valueOf(await cluster.start("n1"));
    await cluster.ready();
    await untilRoom(cluster);
  });
}

Deno.test("a follower with room for a snapshot's values, but not its keys, replaces its old values", async () => {
  const cluster = await fullWithManyKeys(3);
  await cluster.converged();
  await cluster.stop("n3");
  await cluster.ready();
  await removeValues(cluster);
  await cluster.clock.advance(15_000);
  await store(cluster, 90);
  const { lastIndex } = cluster.node(await cluster.leader()).status();
  await cluster.start("n3");
  await cluster.clock.until(() => cluster.node("n3").status().lastIndex >= lastIndex);
  assert.equal(await cluster.get("n3", "key 89"), VALUE);
});

Deno.test("deletes of the newest values free space, although their file is not full", async () => {
  const cluster = await started(1);
  await store(cluster, 30);
  await squeeze(cluster, "n1");
  const { state } = cluster.node("n1");
  const { file } = state.find(utf8("key 29")) ?? assert.fail();
  for (let at = 29; at > 16; at--) await remove(cluster, `key ${at}`);
  await cluster.clock.until(() => !cluster.disk("n1").exists(`data/values/${valueFileName(file)}`));
});

Deno.test("lost values do not make the cleaner use up the reserve", async () => {
  const cluster = await started(1, { cacheBytes: 0 });
  const count = await fill(cluster);
  await cluster.dropLog("n1");
  const damaged = new Set<number>();
  for (let at = 1; damaged.size < 3; at += 10) {
    const { file, offset } = cluster.node("n1").state.find(utf8(`key ${at}`))!;
    if (!damaged.has(file)) {
      cluster.disk("n1").corrupt(`data/values/${valueFileName(file)}`, offset, 1);
    }
    damaged.add(file);
  }
  for (let at = 0; at < count; at += 4) await remove(cluster, `key ${at}`);
  await untilRoom(cluster);
  assert.ok(await fill(cluster, "again") >= 4);
});

Deno.test("a full disk gets the space of a file as soon as its lost value is deleted", async () => {
  const cluster = await started(1, { cacheBytes: 0 });
  await fill(cluster);
  await cluster.dropLog("n1");
  const { file, offset } = cluster.node("n1").state.find(utf8("key 0")) ?? assert.fail();
  const path = `data/values/${valueFileName(file)}`;
  cluster.disk("n1").corrupt(path, offset, 1);
  for (let at = 1; at < 9; at++) await remove(cluster, `key ${at}`);
  await cluster.clock.advance(5_000);
  assert.ok(cluster.disk("n1").exists(path));
  await remove(cluster, "key 0");
  await cluster.clock.until(() => !cluster.disk("n1").exists(path), 20_000);
});

Deno.test("the reserve can clean the large files of a time with more data", async () => {
  const cluster = await started(1, {}, 16 * DISK_BYTES);
  await store(cluster, 900);
  const { state } = cluster.node("n1");
  const { file } = state.find(utf8("key 800"))!;
  const keys = Array.from({ length: 900 }, (_, at) => `key ${at}`);
  const kept = keys.filter((key) => state.find(utf8(key))!.file === file);
  for (const key of keys) if (!kept.includes(key)) await remove(cluster, key);
  for (let round = 0; round < 10; round++) {
    takeFreeSpace(cluster);
    await cluster.clock.advance(2_000);
  }
  await squeeze(cluster, "n1");
  for (const key of kept.filter((_, at) => at % 3 === 0)) await remove(cluster, key);
  await cluster.clock.until(() => !state.files.uses(file));
});

Deno.test("a program that is still filling the disk does not get the whole spare file", async () => {
  const cluster = await started(1);
  await store(cluster, 64);
  await cluster.clock.advance(2_000);
  valueOf(await cluster.put("n1", "last", VALUE));
  for (let ms = 0; ms < 300; ms++) {
    takeFreeSpace(cluster);
    await cluster.clock.advance(1);
  }
  assert.ok(cluster.disk("n1").open("data/spare", "read").size() >= 3 * MIB);
  for (let at = 0; at < 32; at++) await remove(cluster, `key ${at}`);
  await untilRoom(cluster);
});

/** The others get larger disks, so that they neither hand over the leadership nor drop their logs. */
async function oneFullFollower(): Promise<{ cluster: SimCluster; count: number; slow: string }> {
  const cluster = await started(3);
  const count = await fill(cluster);
  await cluster.converged();
  const slow = await cluster.follower();
  for (const id of cluster.ids) {
    if (id !== slow) cluster.disk(id).faults.capacityBytes = 8 * DISK_BYTES;
  }
  await cluster.clock.advance(2_000);
  return { cluster, count, slow };
}

Deno.test("a follower with slow checkpoints keeps its reserve while the others go on", async () => {
  const { cluster, count, slow } = await oneFullFollower();
  const disk = cluster.disk(slow);
  const syncDirectory = disk.syncDirectory.bind(disk);
  disk.syncDirectory = async (path) => {
    if (path.endsWith("snapshots")) await sleep(cluster.clock, 1_500);
    await syncDirectory(path);
  };
  for (let at = 0; at < count; at += 2) await remove(cluster, `key ${at}`);
  // The others have room again while the slow node is still cleaning its files.
  for (let at = 0; at < count / 4;) {
    if ((await cluster.put("n1", `again ${at}`, VALUE)).ok) at++;
    else await cluster.clock.advance(50);
  }
  await untilRoom(cluster);
  assert.ok(!cluster.logged.get(slow)!.some((line) => line.startsWith("disk full")));
});

for (const isKilled of [false, true]) {
  Deno.test(`a follower that has spent its reserve frees the space of earlier deletes; killed: ${isKilled}`, async () => {
    const { cluster, count, slow } = await oneFullFollower();
    const { cleaner, replacedValues } = cluster.node(slow).parts;
    const { tick } = cleaner;
    cleaner.tick = () => {};
    for (let at = 0; at < count; at += 2) await remove(cluster, `key ${at}`);
    let added = 0;
    const add = async () => {
      if ((await cluster.put("n1", `again ${added}`, VALUE)).ok) added++;
      await cluster.clock.advance(300);
    };
    const isFull = () => cluster.logged.get(slow)!.some((line) => line.startsWith("disk full"));
    while (added < count / 3 || !isFull()) await add();
    assert.ok(added < count / 2, "the data still fits");
    cleaner.tick = tick;
    if (isKilled) {
      await cluster.clock.until(() => replacedValues.isIncomplete && cleaner.cleanedFiles > 0);
      cluster.crash(slow);
      assert.ok((await cluster.start(slow)).ok);
    }
    const { lastIndex } = cluster.node(await cluster.leader()).status();
    await cluster.clock.until(() => cluster.node(slow).status().lastIndex >= lastIndex);
    await untilRoom(cluster);
    assert.deepEqual(incompleteIndexes({ disk: cluster.disk(slow), path: "data" }), []);
    for (const id of cluster.ids) cluster.crash(id);
    assert.ok((await cluster.start(slow)).ok);
    const { state } = cluster.node(slow);
    const items = [...state.range({ start: utf8("a"), end: utf8("z") }, false)];
    const loaded = valueOf(await cluster.wait(Promise.resolve(state.load(items))));
    assert.equal(loaded.length, Math.floor(count / 2) + added);
  });
}

for (const how of ["dead", "silent"]) {
  Deno.test(`a full follower keeps its checkpoint while the other one is ${how}`, async () => {
    const cluster = await started(3);
    const [leader, full] = [await cluster.leader(), await cluster.follower()];
    const other = cluster.ids.find((id) => id !== leader && id !== full) as string;
    await store(cluster, 80);
    await cluster.clock.advance(5_000);
    const { applier, cleaner, raft, replacedValues } = cluster.node(full).parts;
    cleaner.tick = () => {};
    for (let at = 0; at < 80; at += 2) await remove(cluster, `key ${at}`);
    for (let at = 0; applier.lastCommand <= raft.status.last.index; at++) {
      takeFreeSpace(cluster, [full]);
      await cluster.put(leader, `again ${at}`, VALUE);
      await cluster.clock.advance(20);
    }
    if (how === "dead") cluster.crash(other);
    else cluster.network.partition([other], [leader, full]);
    await cluster.clock.advance(20_000);
    assert.ok(!replacedValues.isIncomplete);
    if (how === "dead") await cluster.start(other);
    else cluster.network.heal();
    await cluster.clock.until(() => replacedValues.isIncomplete);
  });
}

Deno.test("a burst that is larger than the disk is refused in time, and leaves room for deletes", async () => {
  const cluster = await started(1);
  const outcomes = new Set<string>();
  for (let at = 0; at < 160;) {
    const offers = Array.from({ length: 40 }, () => cluster.offer("n1", `key ${at++}`, VALUE));
    for (const one of await cluster.wait(Promise.all(offers))) {
      outcomes.add(one.ok ? "stored" : one.error.code);
    }
  }
  assert.deepEqual([...outcomes].sort(), ["diskFull", "stored"]);
  await remove(cluster, "key 0");
});

Deno.test("a leader without room hands over, and values are refused when a majority has none", async () => {
  const cluster = await started(3);
  await store(cluster, 32);
  await cluster.clock.advance(2_000);
  const first = await cluster.leader();
  await squeeze(cluster, first);
  const second = await cluster.leader();
  assert.notEqual(second, first);
  valueOf(await cluster.put(first, "small", "value"));
  const third = cluster.ids.find((id) => id !== first && id !== second) as string;
  await squeeze(cluster, third);
  const refused = await cluster.put(second, "small", "value");
  assert.match(refused.ok ? "" : refused.error.reason, /the disks of n\d, n\d are full, but/);
  await remove(cluster, "small");
  assert.equal(await cluster.leader(), second);
});

Deno.test("the history gives way before writes do, and no further than it must", async () => {
  const cluster = await started(1, { historyBytes: 10 * DISK_BYTES });
  const { state } = cluster.node("n1");
  for (let round = 0; round < 200; round++) {
    valueOf(await cluster.put("n1", `key ${round % 8}`, VALUE));
    await cluster.clock.advance(20);
  }
  await cluster.clock.advance(30_000);
  const { sizeBytes } = state.history;
  assert.ok(sizeBytes > DISK_BYTES / 4 && sizeBytes < DISK_BYTES, `${sizeBytes}`);
  await cluster.dropLog("n1");
  await cluster.stop("n1");
  await cluster.start("n1");
  await cluster.clock.advance(10_000);
  assert.equal(cluster.node("n1").metrics().status.history?.endedBy, "space", "after a restart");
});

/** Overwrites all keys while n3 is down, until the log no longer has what it lacks. */
async function outdate(cluster: SimCluster, count: number): Promise<void> {
  await cluster.converged();
  await cluster.clock.advance(2_000);
  const { applied } = cluster.node("n3").state;
  await cluster.stop("n3");
  for (const id of ["n1", "n2"]) cluster.disk(id).faults.capacityBytes = 8 * DISK_BYTES;
  await cluster.ready();
  while (cluster.node(await cluster.leader()).consensus.first <= applied + 1) {
    await store(cluster, count);
  }
}

Deno.test("a follower with room for only two copies of the data loads a snapshot while it arrives", async () => {
  const cluster = await started(3, { snapshotBytes: 2 * MIB });
  await store(cluster, 48);
  await outdate(cluster, 48);
  await cluster.start("n3");
  cluster.node("n3").state.values.fullDiskBytesMax = MIB;
  await cluster.converged();
  await untilRoom(cluster);
  assert.equal(cluster.node("n3").metrics().snapshots.received, 1);
  assert.ok(!cluster.logged.get("n3")!.some((line) => line.startsWith("disk full")));
  cluster.crash("n3");
  assert.ok((await cluster.start("n3")).ok);
  assert.equal(await cluster.get("n3", "key 47"), VALUE);
});

for (const isKilled of [false, true]) {
  Deno.test(`a follower with room for one copy of the data replaces its old values; killed: ${isKilled}`, async () => {
    const cluster = await started(3, { snapshotBytes: 2 * MIB });
    await store(cluster, 72);
    await outdate(cluster, 72);
    await cluster.start("n3");
    const { snapshots } = cluster.node("n3").parts.directory;
    await cluster.clock.until(() => snapshots.valueFiles().size === 0);
    if (isKilled) {
      cluster.crash("n3");
      assert.ok((await cluster.start("n3")).ok);
      assert.ok(cluster.node("n3").parts.replica.needsRepair, "it knows that it lacks values");
    }
    const { lastIndex } = cluster.node(await cluster.leader()).status();
    await cluster.clock.until(() => cluster.node("n3").status().lastIndex >= lastIndex);
    await untilRoom(cluster);
    assert.deepEqual(incompleteIndexes({ disk: cluster.disk("n3"), path: "data" }), []);
    for (const id of cluster.ids) cluster.crash(id);
    assert.ok((await cluster.start("n3")).ok);
    const { state } = cluster.node("n3");
    const items = [...state.range({ start: utf8("key"), end: utf8("kez") }, false)];
    assert.equal(valueOf(await cluster.wait(Promise.resolve(state.load(items)))).length, 72);
  });
}

Deno.test("a follower that has deleted its values stores no write until it has a snapshot", async () => {
  const cluster = await started(3);
  await store(cluster, 4);
  await cluster.converged();
  const leader = await cluster.leader();
  const [marked, other] = cluster.ids.filter((id) => id !== leader) as [string, string];
  await cluster.stop(marked);
  valueOf(await writeMarkerFile({ disk: cluster.disk(marked), path: "data" }, "incomplete-0", ""));
  valueOf(await cluster.put(leader, "later", "value"));
  const { transfers } = cluster.node(leader).parts;
  const { provide } = transfers;
  transfers.provide = () => {};
  const { lastIndex } = valueOf(await cluster.start(marked)).status();
  await cluster.clock.advance(5_000);
  const status = cluster.node(marked).status();
  assert.deepEqual([status.lastIndex, status.wrongData], [lastIndex, undefined]);
  assert.match(status.outage?.reason ?? "", /has deleted outdated values/);

  transfers.provide = provide;
  await cluster.clock.until(() => !cluster.disk(marked).exists("data/incomplete-0"));
  await cluster.stop(other);
  valueOf(await cluster.put(leader, "last", "value"));
  assert.equal(await cluster.get(marked, "key 3"), VALUE);
});

for (const memoryBytes of [MIB, 256 * MIB]) {
  Deno.test(`a follower without room for a snapshot catches up after deletes, with ${memoryBytes / MIB} MiB for values`, async () => {
    const cluster = await started(3, { snapshotBytes: 2 * MIB });
    await store(cluster, 72);
    await outdate(cluster, 72);
    await cluster.start("n3");
    cluster.node("n3").state.values.fullDiskBytesMax = memoryBytes;
    await cluster.clock.until(() => cluster.node("n3").status().diskFull === true);
    await cluster.clock.advance(5_000);
    assert.deepEqual(cluster.disk("n3").list("data/incoming"), []);
    for (let at = 4; at < 72; at++) await remove(cluster, `key ${at}`);
    await untilRoom(cluster);
    await cluster.converged();
    const { lastIndex } = cluster.node(await cluster.leader()).status();
    await cluster.clock.until(() => cluster.node("n3").status().lastIndex >= lastIndex);
    assert.equal(await cluster.get("n3", "key 3"), VALUE);
  });
}

for (const hasNewLeader of [false, true]) {
  Deno.test(`a follower that was full stores its own state, because a snapshot would not fit; new leader: ${hasNewLeader}`, async () => {
    const cluster = await started(3, { snapshotBytes: 2 * MIB });
    await store(cluster, 80);
    const [leader, full] = [await cluster.leader(), await cluster.follower()];
    await cluster.clock.advance(2_000);
    const { lastIndex } = cluster.node(full).status();
    while (cluster.node(leader).consensus.first <= lastIndex + 5_000) {
      takeFreeSpace(cluster, [full]);
      const put = {
        kind: "put",
        key: utf8("k"),
        value: utf8("v".repeat(200)),
        contentType: "",
      } as const;
      const execute = () =>
        cluster.node(leader).execute({ checks: [], mutations: [put] }, cluster.clock.now() + 5_000);
      (await cluster.wait(Promise.all(Array.from({ length: 200 }, execute)))).forEach(valueOf);
      await cluster.clock.advance(100);
    }
    if (hasNewLeader) {
      await cluster.stop(leader);
      await cluster.start(leader);
      await cluster.ready();
    }
    const { lastIndex: wanted } = cluster.node(leader).status();
    assert.ok(cluster.node(full).status().lastIndex < cluster.node(leader).consensus.first);
    cluster.disk(full).faults.capacityBytes = DISK_BYTES;
    await cluster.clock.until(() => cluster.node(full).status().lastIndex >= wanted);
    await untilRoom(cluster);
    assert.equal(cluster.node(full).metrics().snapshots.received, 0);
    cluster.crash(full);
    assert.ok((await cluster.start(full)).ok);
    await cluster.converged();
    assert.equal(new Set(cluster.digests()).size, 1);
    assert.equal(await cluster.get(full, "key 79"), VALUE);
  });
}

Deno.test("a full follower loads the next transfer when one breaks off", async () => {
  const conditions = { delayMsMin: 20, delayMsMax: 20 };
  const cluster = await started(3, { snapshotBytes: 2 * MIB, conditions });
  await store(cluster, 48);
  await outdate(cluster, 48);
  takeFreeSpace(cluster, ["n3"]);
  const leader = await cluster.leader();
  await cluster.start("n3");
  const { values } = cluster.node("n3").state;
  await cluster.clock.until(() => values.isFull && values.unwrittenBytes > 2 * MIB);
  await cluster.stop(leader);
  await cluster.start(leader);
  await cluster.clock.until(() => cluster.node("n3").metrics().snapshots.received > 0);
  const refusals = cluster.logged.get("n3")!.filter((line) => line.includes("not received"));
  assert.ok(refusals.length <= 3, refusals.join("\n"));
  assert.equal(await cluster.get("n3", "key 47"), VALUE);
});

Deno.test("writes are refused without effect while one follower is full and the other is down", async () => {
  const cluster = await started(3, { snapshotBytes: 2 * MIB });
  await store(cluster, 72);
  await outdate(cluster, 72);
  await cluster.start("n3");
  cluster.node("n3").state.values.fullDiskBytesMax = MIB;
  await cluster.clock.until(() => cluster.node("n3").status().diskFull === true);
  await cluster.clock.advance(5_000);
  const leader = await cluster.leader();
  await cluster.stop(leader === "n1" ? "n2" : "n1");
  await cluster.clock.advance(500);
  const answer = await cluster.put(leader, "key", "value");
  assert.deepEqual(answer.ok || [answer.error.code, answer.error.effect], ["diskFull", "none"]);
});

Deno.test("a node joins with room for only one copy of the data", async () => {
  const cluster = await started(1, { snapshotBytes: 2 * MIB });
  await store(cluster, 72);
  await cluster.clock.until(() => cluster.node("n1").consensus.first > 1);
  cluster.quotaBytes.set("n2", 2 * DISK_BYTES);
  await cluster.grow("n2", "n1");
  assert.equal(cluster.node("n2").metrics().snapshots.received, 1);
  assert.ok(!cluster.logged.get("n2")!.some((line) => line.startsWith("disk full")));
  assert.equal(await cluster.get("n2", "key 71"), VALUE);
});

Deno.test("a burst does not use up the reserve of followers that have less room than the leader", async () => {
  const cluster = await started(3);
  await store(cluster, 80);
  await cluster.clock.advance(5_000);
  const leader = await cluster.leader();
  cluster.disk(leader).faults.capacityBytes = 8 * DISK_BYTES;
  await cluster.clock.advance(1_000);
  const offers = Array.from({ length: 48 }, (_, at) => cluster.offer(leader, `new ${at}`, VALUE));
  const outcomes = (await cluster.wait(Promise.all(offers))).map((one) => one.ok || one.error.code);
  assert.deepEqual(new Set(outcomes), new Set([true, "diskFull"]));
  for (let at = 0; at < 80; at += 2) await remove(cluster, `key ${at}`);
  await untilRoom(cluster);
  for (const id of cluster.ids) {
    assert.ok(!cluster.logged.get(id)!.some((line) => line.startsWith("disk full")), id);
  }
});

Deno.test("deletes free space although a checkpoint is much larger than a value file", async () => {
  const { valueFileBytesMax } = limits;
  Object.assign(limits, { valueFileBytesMax: 128 * 1024 });
  try {
    const cluster = await started(1);
    const write = (mutations: Mutation[]) =>
      cluster.wait(cluster.node("n1").execute({ checks: [], mutations }, Infinity));
    const keysFrom = (first: number, step: number) =>
      Array.from({ length: 100 }, (_, at) => utf8(`${first + step * at}`.padEnd(200)));
    const item = { kind: "put", value: new Uint8Array(2_000), contentType: "" } as const;
    let count = 0;
    for (let refusals = 0; refusals < 5; await cluster.clock.advance(200)) {
      const { ok } = await write(keysFrom(count, 1).map((key) => ({ ...item, key })));
      [count, refusals] = ok ? [count + 100, 0] : [count, refusals + 1];
    }
    for (let first = 0; first < 2_000; first += 200) {
      valueOf(await write(keysFrom(first, 2).map((key) => ({ kind: "delete", key }))));
    }
    await untilRoom(cluster);
  } finally {
    Object.assign(limits, { valueFileBytesMax });
  }
});

Deno.test("deletes free space although most of a checkpoint is remembered results", async () => {
  const cluster = await started(1);
  cluster.disk("n1").faults.capacityBytes = 2 * DISK_BYTES;
  await store(cluster, 24);
  for (let at = 0; at < 50; at++) {
    valueOf(await cluster.put("n1", "job", "j".repeat(100_000)));
    const steps = [
      { kind: "get", key: utf8("job") },
      { kind: "delete", key: utf8("job") },
    ] as const;
    const pop = { checks: [], steps, elseSteps: [], request: `pop ${at}` };
    valueOf(await cluster.wait(cluster.node("n1").execute(pop, Infinity)));
    await cluster.clock.advance(20);
  }
  cluster.disk("n1").faults.capacityBytes = cluster.disk("n1").usedBytes + 8 * MIB;
  await cluster.clock.advance(70_000);
  for (let round = 0; round < 10; round++) {
    takeFreeSpace(cluster);
    await cluster.clock.advance(2_000);
  }
  for (let at = 0; at < 24; at++) await remove(cluster, `key ${at}`);
  await cluster.clock.advance(30_000);
  assert.deepEqual(cluster.logged.get("n1")!.filter((line) => /^snapshot failed/.test(line)), []);
  valueOf(await cluster.put("n1", "again", VALUE));
});

for (const nodes of [1, 3]) {
  Deno.test(`${nodes} nodes refuse short appends whose values would take the reserve`, async () => {
    const cluster = await started(nodes);
    await store(cluster, 80);
    await cluster.clock.advance(5_000);
    const append = { kind: "append", value: utf8("x"), bytesMax: MIB } as const;
    const steps = Array.from({ length: 48 }, (_, at) => ({ ...append, key: utf8(`key ${at}`) }));
    const command = { checks: [], steps, elseSteps: [] };
    const answer = await cluster.wait(cluster.node("n1").execute(command, Infinity));
    assert.match(answer.ok ? "" : answer.error.reason, /too full for a write of this size/);
    valueOf(await cluster.put("n1", "small", "value"));
    await remove(cluster, "key 0");
  });
}

Deno.test("appends that wait for their commit keep their room", async () => {
  const cluster = await started(3);
  await store(cluster, 64);
  await cluster.clock.advance(5_000);
  const leader = await cluster.leader();
  const followers = cluster.ids.filter((id) => id !== leader);
  for (const id of followers) cluster.disk(id).holdSyncs();
  const append = { kind: "append", value: utf8("x"), bytesMax: MIB } as const;
  const steps = Array.from({ length: 16 }, (_, at) => ({ ...append, key: utf8(`key ${at}`) }));
  const answers = [];
  for (let round = 0; round < 8; round++) {
    answers.push(cluster.node(leader).execute({ checks: [], steps, elseSteps: [] }, Infinity));
    await cluster.clock.advance(50);
  }
  for (const id of followers) cluster.disk(id).releaseSyncs();
  const done = (await cluster.wait(Promise.all(answers))).filter(({ ok }) => ok).length;
  assert.ok(done >= 1 && done <= 3, `${done} appends of 4 MiB were accepted`);
  await remove(cluster, "key 0");
});

Deno.test("remembered results leave room for writes, because deletes do not free them", async () => {
  const cluster = await started(1);
  await store(cluster, 24);
  const steps = [{ kind: "get", key: utf8("key 0") }, { kind: "delete", key: utf8("x") }] as const;
  const reasons = new Set<string>();
  for (let at = 0; at < 100; at++) {
    const command = { checks: [], steps, elseSteps: [], request: `read ${at}` };
    const answer = await cluster.wait(cluster.node("n1").execute(command, Infinity));
    reasons.add(answer.ok ? "done" : answer.error.reason);
    await cluster.clock.advance(200);
  }
  assert.match([...reasons].join("\n"), /^done\n.*too full to remember the values[^\n]*$/);
  valueOf(await cluster.put("n1", "more", VALUE));
});

Deno.test("deletes on a full disk wait for the checkpoint that frees their log", async () => {
  const cluster = await started(1);
  await fill(cluster);
  const node = cluster.node("n1");
  const mutations = Array.from(
    { length: 100 },
    (_, at) => ({ kind: "delete", key: utf8(`${at}`.padEnd(1_000)) }) as const,
  );
  const codes = new Set<string>();
  for (let round = 0; round < 100; round++) {
    const burst = Array.from(
      { length: 8 },
      () => node.execute({ checks: [], mutations }, Infinity),
    );
    await remove(cluster, "a short command is not held up");
    for (const answer of await cluster.wait(Promise.all(burst))) {
      codes.add(answer.ok ? "done" : answer.error.code);
    }
    await cluster.clock.advance(10);
  }
  assert.deepEqual([...codes], ["done", "overloaded"]);
  await cluster.clock.advance(2_000);
  await remove(cluster, "key 0");
});

Deno.test("requests that delete nothing are remembered only while the checkpoint fits", async () => {
  const cluster = await started(1);
  await store(cluster, 64);
  await cluster.clock.advance(2_000);
  for (let round = 0; round < 5; round++) {
    takeFreeSpace(cluster);
    await cluster.clock.advance(2_000);
  }
  const send = (key: string, request: string) => {
    const command = {
      checks: [],
      mutations: [{ kind: "delete", key: utf8(key) }],
      request,
    } as const;
    return cluster.node("n1").execute(command, Infinity);
  };
  let last;
  for (let round = 0; round < 200; round++) {
    const burst = Array.from({ length: 100 }, (_, at) => send("x", `${round} ${at}`.padEnd(200)));
    last = (await cluster.wait(Promise.all(burst))).at(-1);
    await cluster.clock.advance(50);
  }
  assert.match(last?.ok ? "" : last!.error.reason, /too full for more leases and idempotency keys/);
  for (let at = 0; at < 32; at++) valueOf(await cluster.wait(send(`key ${at}`, `real ${at}`)));
  await untilRoom(cluster);
  valueOf(await cluster.wait(send("x", "again")));
});

Deno.test("deletes of small items are remembered only while the checkpoint fits", async () => {
  const cluster = await started(1);
  await store(cluster, 64);
  const node = cluster.node("n1");
  const keysOf = (round: number) => Array.from({ length: 100 }, (_, at) => utf8(`s${round} ${at}`));
  for (let round = 0; round < 200; round++) {
    const put = { kind: "put", value: utf8("v"), contentType: "" } as const;
    const mutations = keysOf(round).map((key) => ({ ...put, key }));
    valueOf(await cluster.wait(node.execute({ checks: [], mutations }, Infinity)));
  }
  for (let round = 0; round < 5; round++) {
    takeFreeSpace(cluster);
    await cluster.clock.advance(2_000);
  }
  let last;
  for (let round = 0; round < 200; round++) {
    const burst = keysOf(round).map((key, at) => {
      const request = `${round} ${at}`.padEnd(200);
      return node.execute({ checks: [], mutations: [{ kind: "delete", key }], request }, Infinity);
    });
    last = (await cluster.wait(Promise.all(burst))).at(-1);
    await cluster.clock.advance(50);
  }
  assert.match(last?.ok ? "" : last!.error.reason, /deletes of whole prefixes or of large items/);
  const steps = [{ kind: "deleteRange", range: { start: utf8("s19"), end: utf8("s2") } }] as const;
  const prefix = { checks: [], steps, elseSteps: [], request: "prefix" };
  valueOf(await cluster.wait(node.execute(prefix, Infinity)));
  for (let at = 0; at < 32; at++) await remove(cluster, `key ${at}`);
  await untilRoom(cluster);
});

Deno.test("remembered results count what commands that are not applied yet will append", async () => {
  const cluster = await started(1);
  await store(cluster, 56);
  await cluster.clock.advance(5_000);
  const key = utf8("log");
  const steps = [
    { kind: "append", key, value: new Uint8Array(5_000), bytesMax: MIB },
    { kind: "get", key },
  ] as const;
  const send = (request: string) =>
    cluster.node("n1").execute({ checks: [], steps, elseSteps: [], request }, Infinity);
  const burst = Array.from({ length: 120 }, (_, at) => send(`request ${at}`));
  const done = (await cluster.wait(Promise.all(burst))).filter(({ ok }) => ok).length;
  assert.ok(done >= 10 && done <= 50, `${done} requests were accepted`);
  await cluster.clock.advance(5_000);
  valueOf(await cluster.put("n1", "more", VALUE));
});

Deno.test("appends count what earlier steps of their transaction have stored", async () => {
  const cluster = await started(1);
  await store(cluster, 80);
  await cluster.clock.advance(5_000);
  const put = { kind: "put", key: utf8("k"), value: new Uint8Array(MIB), contentType: "" } as const;
  const append = { kind: "append", key: put.key, value: utf8("x"), bytesMax: 2 * MIB } as const;
  const command = { checks: [], steps: [put, ...new Array(14).fill(append)], elseSteps: [] };
  const answer = await cluster.wait(cluster.node("n1").execute(command, Infinity));
  assert.match(answer.ok ? "" : answer.error.reason, /too full for a write of this size/);
});
