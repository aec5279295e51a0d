/** Which data a recovery uses after the loss of a majority, and what it knows about the rest. */

import assert from "node:assert/strict";
import { type Disk, latin1Text, utf8 } from "../../../../src/base/mod.ts";
import { nativeHash, systemClock } from "../../../../src/server/platform/mod.ts";
import { TERM_STARTS_MAX } from "../../../../src/consensus/raft/mod.ts";
import { openRecovery, type Recovery } from "../../../../src/server/setup/mod.ts";
import { valueFileName } from "../../../../src/state/values/mod.ts";
import { cutTo, overwrite } from "../../../storage/support.ts";
import { disksOf } from "../../../support/disks_of.ts";
import { checkedRecord } from "../../../support/same_checksum.ts";
import { SimCluster } from "../../../support/sim_cluster.ts";
import { oldCluster } from "../../../sim/old_clusters.ts";

function stopped(cluster: SimCluster): Disk {
  return disksOf(new Map(cluster.ids.map((id) => [id, cluster.disk(id)])));
}

function open(disk: Disk, paths: readonly string[]): Recovery {
  const opened = openRecovery({ ports: { disk, hash: nativeHash(), clock: systemClock() }, paths });
  assert.ok(opened.ok, opened.ok ? "" : opened.error.reason);
  return opened.value;
}

function refusal(disk: Disk, paths: readonly string[]): string {
  const opened = openRecovery({ ports: { disk, hash: nativeHash(), clock: systemClock() }, paths });
  assert.ok(!opened.ok, "it must be refused");
  return opened.error.reason;
}

async function digestOf(recovery: Recovery): Promise<string> {
  const loaded = await recovery.load(() => Promise.resolve());
  assert.ok(loaded.ok, loaded.ok ? "" : loaded.error.reason);
  const { state, head } = loaded.value;
  assert.equal(state.applied, head.ref.position.index);
  return state.digest();
}

/** A cluster with snapshots, whose first leader has a long tail that nobody else has. */
async function divergent() {
  const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 20 });
  for (let count = 0; count < 50; count++) await cluster.put("n1", `key${count % 7}`, `${count}`);
  await cluster.converged();
  const cut = await cluster.leader();
  const others = cluster.ids.filter((id) => id !== cut);
  cluster.network.partition([cut], others);
  const lost = Array.from({ length: 9 }, (_, i) => cluster.offer(cut, `lost${i}`, "x", 500));
  await cluster.wait(Promise.all(lost));
  const [near] = others as [string];
  await cluster.clock.until(() => others.includes(cluster.node(near).status().leader ?? ""));
  assert.ok((await cluster.put(near, "last", "acknowledged")).ok);
  const leader = cluster.node(near).status().leader as string;
  return { cluster, cut, leader, follower: others.find((id) => id !== leader) as string };
}

Deno.test("recovery uses the log with the highest term, even if another one is longer", async () => {
  const { cluster, cut, leader, follower } = await divergent();
  await cluster.clock.until(() => cluster.node(follower).applied === cluster.node(leader).applied);
  const expected = cluster.node(leader).digest;
  for (const id of cluster.ids) cluster.kill(id);
  const disk = stopped(cluster);
  for (const rest of [follower, leader]) {
    const recovery = open(disk, [`/${cut}`, `/${rest}`]);
    const [best, other] = recovery.found;
    assert.deepEqual([best.id, other?.id], [rest, cut], "a recovery uses the log of an older term");
    assert.ok(
      best.last.term > (other?.last.term ?? 0) && best.last.index < (other?.last.index ?? 0),
    );
    assert.deepEqual([recovery.voters, recovery.missing.length], [3, 1]);
    assert.equal(await isComplete(recovery), true);
    assert.equal(await digestOf(recovery), expected);
    recovery.close();
  }
});

const started = async (nodes: number, snapshotEntries: number) => {
  const cluster = new SimCluster({ nodes, snapshotEntries });
  for (const id of cluster.ids) {
    await cluster.start(id);
  }
  await cluster.ready();
  await write(cluster, "common");
  return cluster;
};

for (const snapshotEntries of [1_000, 3]) {
  const name = `snapshots after ${snapshotEntries} entries`;
  Deno.test(`recovery prefers added members to the terms of a copy that was alone, ${name}`, async () => {
    const cluster = await started(1, snapshotEntries);
    const copy = cluster.disk("n1").afterCrash("drop");
    for (const id of ["n2", "n3"]) await cluster.grow(id, "n1");
    await write(cluster, "later");
    for (const id of ["n1", "n2", "n3"]) cluster.kill(id);
    cluster.copyTo("n1", copy);
    for (let count = 0; count < 4; count++) {
      await cluster.start("n1");
      await write(cluster, "alone", 1);
      cluster.kill("n1");
    }
    const disk = disksOf(new Map(["n1", "n2", "n3"].map((id) => [id, cluster.disk(id)])));
    const recovery = open(disk, ["/n1", "/n2", "/n3"]);
    assert.notEqual(recovery.found[0].id, "n1");
    assert.deepEqual(recovery.rivals.map(({ node }) => node.id), ["n1"]);
    assert.equal(await isComplete(recovery), false);
  });
}

Deno.test("recovery names committed writes that a restored majority lacks", async () => {
  const cluster = await started(3, 1_000);
  const copies = ["n1", "n2"].map((id) => [id, cluster.disk(id).afterCrash("drop")] as const);
  const index = cluster.node("n3").applied + 1;
  await write(cluster, "lost");
  const commit = cluster.node("n3").applied;
  for (const id of cluster.ids) cluster.kill(id);
  for (const [id, disk] of copies) cluster.copyTo(id, disk);
  for (const [id] of copies) await cluster.start(id);
  await write(cluster, "later");
  for (const [id] of copies) cluster.kill(id);
  const recovery = open(stopped(cluster), ["/n1", "/n2", "/n3"]);
  const rivals = recovery.rivals.map((one) => [one.node.id, one.index, one.commit]);
  assert.deepEqual(rivals, [["n3", index, commit]]);
  assert.equal(await isComplete(recovery), false);
});

async function write(cluster: SimCluster, prefix: string, count = 5): Promise<void> {
  for (let number = 0; number < count; number++) {
    assert.ok((await cluster.put("n1", `${prefix}${number}`, "x", 20_000)).ok);
  }
  await cluster.clock.advance(500);
}

Deno.test("recovery from one of three nodes says whose writes may be lost, and changes no file", async () => {
  const { cluster, cut } = await divergent();
  for (const id of cluster.ids) cluster.kill(id);
  const disk = stopped(cluster);
  const { operationCount } = cluster.disk(cut);
  const recovery = open(disk, [`/${cut}`, `/${cut}`]);
  assert.deepEqual(recovery.missing, cluster.ids.filter((id) => id !== cut));
  assert.equal(await isComplete(recovery), false);
  assert.equal(recovery.isNamed("sim"), true);
  assert.equal(recovery.isNamed("keva"), false);
  await digestOf(recovery);
  assert.match(
    refusal(disk, [`/${cut}`]),
    /^\/n\d: a node is running on this data directory; stop/,
  );
  recovery.close();
  assert.equal(cluster.disk(cut).operationCount, operationCount);
});

Deno.test("recovery does not count a node that came back with an emptied disk", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  await cluster.put("n1", "key", "value");
  for (const id of cluster.ids) cluster.crash(id);
  cluster.wipe("n2");
  await cluster.start("n2");
  cluster.kill("n2");
  const disk = stopped(cluster);
  const recovery = open(disk, ["/n2", "/n1"]);
  assert.deepEqual(recovery.found.map(({ id }) => id), ["n1", "n2"]);
  assert.deepEqual(recovery.missing, ["n2", "n3"]);
  assert.equal(await isComplete(recovery), false);
  recovery.close();
  assert.match(refusal(disk, ["/n2"]), /^\/n2 has no data/);
});

Deno.test("recovery does not count a copy of which another node has seen a later start", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  await write(cluster, "common");
  cluster.kill("n2");
  const copy = cluster.disk("n2").afterCrash("drop");
  await cluster.start("n2");
  await cluster.ready();
  await write(cluster, "later");
  for (const id of cluster.ids) cluster.kill(id);
  const current = open(stopped(cluster), ["/n2", "/n3"]);
  assert.equal(await isComplete(current), true);
  current.close();
  cluster.copyTo("n2", copy);
  const recovery = open(stopped(cluster), ["/n2", "/n3"]);
  const copies = recovery.found.filter(({ isOldCopy }) => isOldCopy);
  assert.deepEqual(copies.map(({ id }) => id), ["n2"]);
  assert.equal(await isComplete(recovery), false);
});

Deno.test("recovery refuses what is no data directory, damaged, or of another cluster", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  await cluster.put("n1", "key", "value");
  for (const id of cluster.ids) cluster.kill(id);
  cluster.wipe("n3");
  const disk = stopped(cluster);
  assert.match(refusal(disk, ["/n1", "/n3"]), /^\/n3: this is no data directory of a node/);
  cluster.disk("n2").corrupt(`data/wal/${disk.list("/n2/wal")[0]}`, 100, 1);
  assert.match(refusal(disk, ["/n1", "/n2"]), /^\/n2\/wal\/\d+\.wal at byte \d+: .*without \/n2/);
  open(disk, ["/n1"]).close(); // A refusal has released the others.
});

Deno.test("recover: half of the disks are enough only if the members have never changed", async () => {
  const cluster = await SimCluster.started({ nodes: 2 });
  const isEnough = (id: string) => {
    const disk = disksOf(new Map([[id, cluster.disk(id).afterCrash("drop")]]));
    const ports = { clock: cluster.clock, disk, hash: nativeHash() };
    const opened = openRecovery({ ports, paths: [`/${id}`] });
    assert.ok(opened.ok);
    return isComplete(opened.value);
  };
  const [leader, other] = [cluster.node(await cluster.leader()), await cluster.follower()];
  assert.equal(await isEnough(other), true);
  void leader.memberOperations.remove(other, cluster.terms(Infinity));
  await cluster.clock.until(() => leader.membership.voters.length === 1);
  cluster.crash(other); // its log still has two voters
  assert.ok((await cluster.put(leader.id, "only", "here")).ok);
  assert.equal(await isEnough(other), false);
});

async function isComplete(recovery: Recovery): Promise<boolean> {
  const loaded = await recovery.load(() => Promise.resolve());
  assert.ok(loaded.ok);
  return recovery.isComplete(loaded.value.state);
}

Deno.test("recovery refuses directories of two clusters with one name", async () => {
  const disks = new Map<string, Disk>();
  for (const seed of [1, 2]) {
    const cluster = new SimCluster({ nodes: 3, seed });
    for (const id of cluster.ids) {
      await cluster.start(id);
    }
    await cluster.ready();
    await cluster.clock.advance(1_000);
    disks.set(`n${seed}`, cluster.disk(`n${seed}`).afterCrash("drop"));
  }
  assert.match(refusal(disksOf(disks), ["/n1", "/n2"]), /data of different clusters/);
});

Deno.test("recovery knows a founder without a registry, although all voters were replaced", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  await cluster.put("n1", "key", "value");
  const founder = cluster.disk("n1").afterCrash("drop");
  if (founder.exists("data/members")) founder.remove("data/members");
  await cluster.grow("n2", "n1");
  await cluster.wait(cluster.node("n2").memberOperations.remove("n1", cluster.terms()));
  await cluster.clock.until(() => cluster.node("n2").memberList().members.length === 1);
  cluster.kill("n2");
  const disk = disksOf(new Map([["n1", founder], ["n2", cluster.disk("n2")]]));
  assert.equal(open(disk, ["/n1", "/n2"]).found[0].id, "n2");
});

function salvage(cluster: SimCluster, ids: readonly string[]): Recovery {
  const ports = { disk: stopped(cluster), hash: nativeHash(), clock: systemClock() };
  const opened = openRecovery({ ports, paths: ids.map((id) => `/${id}`), maySalvage: true });
  assert.ok(opened.ok, opened.ok ? "" : opened.error.reason);
  return opened.value;
}

Deno.test("a salvage uses the best of several directories, and counts only the whole ones", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  for (let count = 0; count < 20; count++) await cluster.put("n1", `key${count}`, "x".repeat(200));
  await cluster.converged();
  const expected = cluster.node("n1").digest;
  for (const id of cluster.ids) cluster.kill(id);
  cluster.disk("n1").corrupt("data/wal/0000000000000001.wal", 4_000, 1);
  cluster.disk("n2").corrupt("data/identity", 40, 1);
  for (const [ids, isWhole] of [[["n1", "n2"], false], [cluster.ids, true]] as const) {
    const recovery = salvage(cluster, ids);
    assert.deepEqual([recovery.found[0].id, recovery.found.at(-1)?.id], ["n2", "n1"]);
    assert.equal(await digestOf(recovery), expected);
    assert.equal(await isComplete(recovery), isWhole);
    assert.deepEqual([recovery.isNamed("sim"), recovery.isNamed("keva")], [true, false]);
    recovery.close();
  }
  cluster.disk("n3").remove("data/wal/0000000000000001.wal");
  assert.match(salvage(cluster, cluster.ids).unusable.join(), /^\/n3: neither a snapshot nor/);
});

Deno.test("a salvage does not use the snapshots of another cluster with the same name", async () => {
  const [ours, theirs] = await Promise.all([1, 2].map(async (seed) => {
    const cluster = await SimCluster.started({
      nodes: 1,
      snapshotEntries: 25,
      segmentBytes: 2_048,
      seed,
    });
    for (let count = 0; count < 90; count++) {
      await cluster.put("n1", `key${count}`, `${seed}`.repeat(50));
      await cluster.clock.advance(50);
    }
    cluster.kill("n1");
    return { cluster, disk: cluster.disk("n1") };
  }));
  assert.ok(ours && theirs);
  for (const name of ours.disk.list("data/snapshots")) {
    const path = `data/snapshots/${name}`;
    cutTo(ours.disk, path, 0);
    overwrite(ours.disk, path, 0, theirs.disk.read(path, 1 << 20));
  }
  const ports = { disk: stopped(ours.cluster), hash: nativeHash(), clock: systemClock() };
  const opened = openRecovery({ ports, paths: ["/n1"], maySalvage: true });
  assert.match(opened.ok ? "" : opened.error.reason, /neither a snapshot nor/);
});

Deno.test("a salvage takes the sound blocks of an image if nothing else is left", async () => {
  const { cluster } = await oldCluster(3);
  const disk = cluster.disk("n1");
  for (const name of disk.list("data/snapshots")) {
    disk.corrupt(`data/snapshots/${name}`, 1_500, 1);
  }
  assert.match(refusal(stopped(cluster), ["/n1"]), /the snapshot is damaged.* --salvage /);
  const recovery = salvage(cluster, ["n1"]);
  const loaded = await recovery.load(() => Promise.resolve());
  assert.ok(loaded.ok);
  const { state, itemsLost } = loaded.value;
  assert.deepEqual([state.size, itemsLost, recovery.isComplete(state)], [4, 46, false]);
});

Deno.test("recovery prefers a sound majority to a halted node with a longer log", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const leader = await cluster.leader();
  const others = cluster.ids.filter((id) => id !== leader);
  await cluster.converged();
  for (const id of others) cluster.kill(id);
  await cluster.put(leader, "alone", "x", 200);
  cluster.kill(leader);
  cluster.disk(leader).open("data/halted", "create");
  const all = open(stopped(cluster), [leader, ...others].map((id) => `/${id}`));
  assert.ok(others.includes(all.found[0].id));
  all.close();
  const alone = open(stopped(cluster), [`/${leader}`]);
  const loaded = await alone.load(() => Promise.resolve());
  assert.ok(loaded.ok && loaded.value.state.size === 1 && !alone.isComplete(loaded.value.state));
  assert.deepEqual(alone.absent, others);
});

Deno.test("recovery prefers a halted node to old copies that lack what it has committed", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  await cluster.converged();
  const old = ["n2", "n3"].map((id) => [id, cluster.disk(id).afterCrash("drop")] as const);
  assert.ok((await cluster.put("n1", "late", "x")).ok);
  await cluster.clock.advance(1_000);
  cluster.kill("n1");
  cluster.disk("n1").open("data/halted", "create");
  const recovery = open(disksOf(new Map([...old, ["n1", cluster.disk("n1")]])), [
    "/n2",
    "/n3",
    "/n1",
  ]);
  const loaded = await recovery.load(() => Promise.resolve());
  assert.ok(loaded.ok);
  const { state } = loaded.value;
  assert.deepEqual(
    [recovery.found[0].id, state.size, recovery.isComplete(state)],
    ["n1", 1, false],
  );
});

Deno.test("recovery uses another directory if the log of the first needs a lost value", async () => {
  const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 20, historyBytes: 1 });
  await cluster.put("n1", "key", "value");
  await cluster.dropLog("n1");
  const checks = [{ kind: "value", key: utf8("key"), value: utf8("value") }] as const;
  const mutations = [{ kind: "delete", key: utf8("key") }] as const;
  await cluster.wait(cluster.node("n1").execute({ checks, mutations }, Infinity));
  await cluster.put("n1", "last", "acknowledged");
  await cluster.converged();
  await cluster.clock.advance(30_000);
  for (const id of ["n2", "n3"]) await cluster.wait(cluster.node(id).parts.snapshots.renew(1));
  await cluster.clock.advance(1_000);
  const { digest } = cluster.node("n1");
  for (const id of cluster.ids) cluster.kill(id);
  const disk = cluster.disk("n1");
  disk.corrupt(`data/values/${disk.list("data/values")[0]}`, 0, 1);
  const alone = open(stopped(cluster), ["/n1"]);
  assert.ok(!(await alone.load(() => Promise.resolve())).ok);
  alone.close();
  assert.equal(await digestOf(open(stopped(cluster), ["/n1", "/n2", "/n3"])), digest);
});

Deno.test("recovery takes a damaged value from the log before the snapshot", async () => {
  const cluster = await SimCluster.started({ nodes: 1, segmentBytes: 1_048_576 });
  await cluster.put("n1", "key", "value");
  await cluster.wait(cluster.node("n1").parts.snapshots.renew(1));
  await cluster.clock.advance(1_000);
  const { digest, state } = cluster.node("n1");
  const { file, offset } = state.find(utf8("key")) ?? assert.fail();
  cluster.kill("n1");
  cluster.disk("n1").corrupt(`data/values/${valueFileName(file)}`, offset, 1);
  const whole = open(stopped(cluster), ["/n1"]);
  assert.equal(await digestOf(whole), digest);
  whole.close();
  cluster.disk("n1").remove("data/identity");
  const ports = { disk: stopped(cluster), hash: nativeHash(), clock: systemClock() };
  const salvaged = openRecovery({ ports, paths: ["/n1"], maySalvage: true });
  assert.equal(salvaged.ok && await digestOf(salvaged.value), digest);
});

Deno.test("recovery takes a value from a term that the snapshot has forgotten", async () => {
  const cluster = await SimCluster.started({ nodes: 1, segmentBytes: 1_048_576 });
  await cluster.put("n1", "key", "value");
  await cluster.wait(cluster.node("n1").parts.snapshots.renew(1));
  await cluster.clock.advance(1_000);
  for (let term = 0; term <= TERM_STARTS_MAX; term++) {
    cluster.kill("n1");
    await cluster.start("n1");
    await cluster.ready();
  }
  await cluster.wait(cluster.node("n1").parts.snapshots.renew(1));
  await cluster.clock.advance(1_000);
  const { digest, state } = cluster.node("n1");
  const { file, offset } = state.find(utf8("key")) ?? assert.fail();
  cluster.kill("n1");
  cluster.disk("n1").corrupt(`data/values/${valueFileName(file)}`, offset, 1);
  assert.equal(await digestOf(open(stopped(cluster), ["/n1"])), digest);
});

Deno.test("a salvage takes a value from another log, behind damage and an election", async () => {
  const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 1_000 });
  await cluster.put("n1", "pad", "padding");
  await cluster.converged();
  for (const id of cluster.ids) cluster.kill(id);
  for (const id of cluster.ids) await cluster.start(id);
  await cluster.ready();
  await cluster.put("n1", "key", "value");
  await cluster.converged();
  await cluster.clock.advance(1_000);
  cluster.kill("n2");
  await cluster.dropLog("n1");
  const { digest, state } = cluster.node("n1");
  const { file, offset } = state.find(utf8("key")) ?? assert.fail();
  cluster.kill("n1");
  cluster.disk("n1").corrupt(`data/values/${valueFileName(file)}`, offset, 1);
  const segment = "data/wal/0000000000000001.wal";
  const at = latin1Text(cluster.disk("n2").read(segment, 1e7)).indexOf("padding");
  cluster.disk("n2").corrupt(segment, at, 1);
  assert.equal(await digestOf(salvage(cluster, ["n1", "n2"])), digest);
});

Deno.test("recovery takes a value from another log, behind an entry that needs a lost one", async () => {
  const cluster = await SimCluster.started({ nodes: 3, snapshotEntries: 1_000 });
  const append = { kind: "append", key: utf8("x"), value: utf8("+"), bytesMax: 100 } as const;
  await cluster.put("n1", "x", "first");
  await cluster.converged();
  const first = cluster.node("n2").state.find(utf8("x")) ?? assert.fail();
  await cluster.dropLog("n2");
  const command = { checks: [], steps: [{ ...append, contentType: "" }], elseSteps: [] };
  await cluster.wait(cluster.node("n1").execute(command, Infinity));
  await cluster.put("n1", "y", "value");
  await cluster.converged();
  await cluster.clock.advance(1_000);
  cluster.kill("n2");
  await cluster.dropLog("n1");
  const { digest, state } = cluster.node("n1");
  const y = state.find(utf8("y")) ?? assert.fail();
  cluster.kill("n1");
  for (const [id, { file, offset }] of [["n1", y], ["n2", first]] as const) {
    cluster.disk(id).corrupt(`data/values/${valueFileName(file)}`, offset, 1);
  }
  assert.equal(await digestOf(open(stopped(cluster), ["/n1", "/n2"])), digest);
});

for (const terms of [0, TERM_STARTS_MAX + 2]) {
  Deno.test(`recovery takes no value that another directory never committed, ${terms} terms ago`, async () => {
    const cluster = await SimCluster.started({ nodes: 3 });
    await cluster.converged();
    const cut = await cluster.leader();
    const others = cluster.ids.filter((id) => id !== cut);
    const write = (id: string, text: string) => {
      const put = {
        kind: "put",
        key: utf8("a"),
        value: checkedRecord(text),
        contentType: "",
      } as const;
      return cluster.node(id).execute({ checks: [], mutations: [put] }, cluster.clock.now() + 500);
    };
    const [near] = others as [string];
    cluster.network.partition([cut], others);
    // The next leader begins its term with one entry, so the second writes get the same index.
    await cluster.wait(Promise.all([write(cut, "lost"), write(cut, "lost")]));
    await cluster.clock.until(() => others.includes(cluster.node(near).status().leader ?? ""));
    assert.ok((await cluster.wait(write(near, "committed"))).ok);
    await cluster.clock.advance(100);
    const { file, offset, revision } = cluster.node(near).state.find(utf8("a")) ?? assert.fail();
    assert.equal(revision, cluster.node(cut).status().lastIndex);
    for (let term = 0; term < terms; term++) {
      for (const id of others) cluster.kill(id);
      for (const id of others) await cluster.start(id);
      await cluster.clock.until(() => others.includes(cluster.node(near).status().leader ?? ""));
      await cluster.put(near, "other", "x");
    }
    await cluster.dropLog(near);
    for (const id of cluster.ids) cluster.kill(id);
    cluster.disk(near).corrupt(`data/values/${valueFileName(file)}`, offset, 1);
    const loaded = await open(stopped(cluster), [`/${cut}`, `/${near}`]).load(() =>
      Promise.resolve()
    );
    assert.match(loaded.ok ? "" : loaded.error.reason, /the value of "a" cannot be read/);
  });
}

Deno.test("a lost value does not make a salvage use the longer log of an earlier leader", async () => {
  const { cluster, cut, leader } = await divergent();
  await cluster.put(leader, "key", "value");
  await cluster.dropLog(leader);
  const checks = [{ kind: "value", key: utf8("key"), value: utf8("value") }] as const;
  const mutations = [{ kind: "delete", key: utf8("key") }] as const;
  const { file, offset } = cluster.node(leader).state.find(utf8("key")) ?? assert.fail();
  await cluster.wait(cluster.node(leader).execute({ checks, mutations }, Infinity));
  assert.ok(cluster.node(cut).status().lastIndex > cluster.node(leader).status().lastIndex);
  for (const id of cluster.ids) cluster.kill(id);
  const disk = cluster.disk(leader);
  const name = disk.list("data/values").find((name) => Number.parseInt(name) === file);
  disk.corrupt(`data/values/${name}`, offset, 1);
  const ports = { disk: stopped(cluster), hash: nativeHash(), clock: systemClock() };
  const opened = openRecovery({ ports, paths: [`/${cut}`, `/${leader}`], maySalvage: true });
  const loaded = opened.ok ? await opened.value.load(() => Promise.resolve()) : opened;
  assert.ok(opened.ok && loaded.ok);
  const { state, lostValues } = loaded.value;
  assert.deepEqual([state.find(utf8("lost0")), lostValues?.endsLog], [undefined, true]);
  assert.ok(state.find(utf8("last")) && !opened.value.isComplete(state));
});
