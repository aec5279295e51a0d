/** A damaged value is never served and never changes an outcome, and is repaired if a copy is left. */

import assert from "node:assert/strict";
import { DiskError, ok, utf8 } from "../../../src/base/mod.ts";
import { cleanFile, type Command, type StoredItem } from "../../../src/state/kv/mod.ts";
import { TERM_STARTS_MAX } from "../../../src/consensus/raft/mod.ts";
import { nobody, Service } from "../../../src/api/service/mod.ts";
import { valueFileName } from "../../../src/state/values/mod.ts";
import { cutTo, overwrite } from "../../storage/support.ts";
import { checkedRecord } from "../../support/same_checksum.ts";
import { SimCluster, type SimClusterOptions, VALUES } from "../../support/sim_cluster.ts";
import type { SimDisk } from "../../support/sim_disk.ts";
import { bytesOnDisk } from "../../support/state.ts";
import { valueOf } from "../../support/value_of.ts";

const KEYS = 60;
/** The first pass of the background check begins after ten seconds. */
const PASS_MS = 30_000;

const textOf = (key: string) => `${key} `.repeat(40);

/** The last 25 writes are of other keys, so that only the checkpoint has the values. */
async function withData(options: SimClusterOptions): Promise<SimCluster> {
  const small = { snapshotEntries: 25, segmentBytes: 2_048, cacheBytes: 0 };
  const cluster = new SimCluster({ ...small, ...options });
  for (const id of cluster.ids) {
    await cluster.start(id);
  }
  await cluster.ready();
  for (let at = 0; at < KEYS; at++) await put(cluster, `k${at}`, textOf(`k${at}`));
  for (let at = 0; at < 30; at++) await put(cluster, "filler", textOf("filler"));
  await cluster.converged();
  await cluster.clock.advance(500);
  return cluster;
}

async function put(cluster: SimCluster, key: string, value: string): Promise<void> {
  assert.ok((await cluster.put(await cluster.leader(), key, value)).ok);
  await cluster.clock.advance(5);
}

function placeOf(cluster: SimCluster, id: string, key: string): StoredItem {
  return cluster.node(id).state.find(utf8(key)) as StoredItem;
}

type Harm = (disk: SimDisk, path: string, offset: number) => void;

const flip: Harm = (disk, path, offset) => disk.corrupt(path, offset, 1);
const HARMS: Record<string, Harm> = {
  flip,
  zero: (disk, path, offset) => overwrite(disk, path, offset, new Uint8Array(512)),
  truncate: (disk, path, offset) => cutTo(disk, path, offset + 1),
  remove: (disk, path) => disk.remove(path),
};

function damage(cluster: SimCluster, id: string, key: string, harm = flip): void {
  const { file, offset } = placeOf(cluster, id, key);
  harm(cluster.disk(id), `${VALUES}/${valueFileName(file)}`, offset);
  assert.ok(!isDurable(cluster, id, key) || harm !== flip);
}

function isDurable(cluster: SimCluster, id: string, key: string): boolean {
  const disk = cluster.disk(id).afterCrash("drop", 0, "keep");
  return bytesOnDisk(disk, VALUES, placeOf(cluster, id, key)) !== undefined;
}

/** The value, or the code of the error. */
async function read(cluster: SimCluster, id: string, key: string): Promise<string | undefined> {
  const [replica, { clock }] = [cluster.node(id), cluster.host(id)];
  const service = new Service({ replica, clock, requestTimeoutMs: 5_000 });
  const answer = await cluster.wait(
    service.read(nobody, utf8(key), { consistency: "linearizable" }),
  );
  if (!answer.ok) return answer.error.code;
  return answer.value.item ? new TextDecoder().decode(answer.value.item.value) : undefined;
}

/** Overwrites `key` if it has its first value. */
function swap(key: string): Command {
  return {
    checks: [{ kind: "value", key: utf8(key), value: utf8(textOf(key)) }],
    mutations: [{ kind: "put", key: utf8(key), value: utf8("swapped"), contentType: "" }],
  };
}

async function execute(cluster: SimCluster, id: string, command: Command): Promise<string> {
  const done = await cluster.wait(cluster.node(id).execute(command, cluster.clock.now() + 5_000));
  return done.ok ? done.value.kind : `${done.error.code} ${done.error.effect}`;
}

function hasLogged(cluster: SimCluster, id: string, start: string): boolean {
  return cluster.logged.get(id)!.some((line) => line.startsWith(start));
}

async function untilRepaired(cluster: SimCluster, id: string): Promise<void> {
  await cluster.clock.until(() => cluster.node(id).status().damage?.unrepaired === 0);
}

for (const neverBlocks of [false, true]) {
  const disk = neverBlocks ? "slow" : "quick";

  Deno.test(`a read on a ${disk} disk gets a damaged value from another node, and repairs it`, async () => {
    const cluster = await withData({ nodes: 3, neverBlocks });
    const id = await cluster.follower();
    damage(cluster, id, "k3");
    assert.equal(await read(cluster, id, "k3"), textOf("k3"));
    assert.match(
      cluster.node(id).status().damage!.reason,
      /\.values at byte \d+: the value of "k3"/,
    );
    await untilRepaired(cluster, id);
    assert.ok(isDurable(cluster, id, "k3"));
  });

  Deno.test(`an entry that compares a damaged value on a ${disk} disk has the right outcome`, async () => {
    const cluster = await withData({ nodes: 3, neverBlocks });
    const [leader, follower] = [await cluster.leader(), await cluster.follower()];
    damage(cluster, leader, "k3");
    damage(cluster, follower, "k40");
    for (const key of ["k3", "k40"]) {
      assert.equal(await execute(cluster, leader, swap(key)), "writeApplied");
    }
    await cluster.converged();
    assert.equal(new Set(cluster.digests()).size, 1);
    for (const id of cluster.ids) assert.equal(cluster.node(id).metrics().timesDiverged, 0);
  });
}

Deno.test("the background check repairs every kind of damage, on all nodes at once", async () => {
  for (const [name, harm] of Object.entries(HARMS)) {
    const cluster = await withData({ nodes: 3 });
    for (const [at, id] of cluster.ids.entries()) damage(cluster, id, `k${2 + 20 * at}`, harm);
    await cluster.clock.advance(PASS_MS);
    for (const id of cluster.ids) {
      assert.equal(cluster.node(id).status().damage?.unrepaired, 0, name);
      for (let at = 0; at < KEYS; at++) assert.ok(isDurable(cluster, id, `k${at}`), name);
    }
  }
});

Deno.test("a node that does not answer delays only the first repair", async () => {
  const cluster = await withData({ nodes: 5, electionTimeoutMs: 5_000 });
  const id = await cluster.leader();
  cluster.host(cluster.ids.find((other) => other !== id)!).pause();
  damage(cluster, id, "k3");
  assert.equal(await read(cluster, id, "k3"), textOf("k3"));
  damage(cluster, id, "k40");
  const startedAt = cluster.clock.now();
  assert.equal(await read(cluster, id, "k40"), textOf("k40"));
  assert.ok(cluster.clock.now() - startedAt < 1_000);
});

Deno.test("a node gets a snapshot if an entry needs a value that the others have dropped", async () => {
  const cluster = await withData({ nodes: 3 });
  const [leader, id] = [await cluster.leader(), await cluster.follower()];
  damage(cluster, id, "k3");
  cluster.kill(id);
  assert.equal(await execute(cluster, leader, swap("k3")), "writeApplied");
  await cluster.converged();
  for (const other of cluster.running) {
    const { history, applied } = cluster.node(other).state;
    history.dropUntil(applied);
  }
  await cluster.start(id);
  await cluster.clock.until(() => hasLogged(cluster, id, "data replaced by that of the leader"));
  assert.equal(await read(cluster, id, "k3"), "swapped");
  assert.ok(!hasLogged(cluster, id, "no node has supplied"));
  await untilRepaired(cluster, id);
  cluster.crash(id);
  await cluster.start(id);
  await cluster.ready();
  assert.equal(await read(cluster, id, "k3"), "swapped");
});

Deno.test("a leader that needs a value which the others have dropped gives way, and gets a snapshot", async () => {
  const cluster = await withData({ nodes: 3 });
  const id = await cluster.leader();
  damage(cluster, id, "k3");
  for (const other of cluster.ids.filter((other) => other !== id)) {
    const node = cluster.node(other);
    node.advances.listen(() => node.state.history.dropUntil(node.state.applied));
  }
  // The node that receives a command would repair the value before it proposes the command.
  assert.match(
    await execute(cluster, await cluster.follower(), swap("k3")),
    / unknown$/,
  );
  await cluster.clock.until(() => hasLogged(cluster, id, "data replaced by that of the leader"));
  await cluster.ready();
  assert.equal(await read(cluster, id, "k3"), "swapped");
});

Deno.test("a leader that cannot open a value file hands over, says so, and goes on later", async () => {
  const cluster = await withData({ nodes: 3 });
  const id = await cluster.leader();
  const disk = cluster.disk(id);
  const { file } = placeOf(cluster, id, "k3");
  await cluster.stop(id);
  const open = disk.open.bind(disk);
  // The restart closes the files that the node has open.
  await cluster.start(id);
  await cluster.ready();
  const other = await cluster.leader();
  cluster.node(other).parts.input(() =>
    cluster.node(other).parts.raft.transfer(new Set(cluster.ids.filter((one) => one !== id)))
  );
  await cluster.clock.until(() => cluster.node(id).status().role === "leader");
  cluster.disk(id).open = (path, ...rest) => {
    if (path.endsWith(valueFileName(file))) {
      throw new DiskError("denied", path, "open", "no access");
    }
    return open(path, ...rest);
  };
  assert.match(await execute(cluster, id, swap("k3")), / unknown$/);
  await cluster.clock.until(() => cluster.node(id).status().role === "follower");
  assert.match(cluster.node(id).status().outage?.reason ?? "", /a value that it cannot read/);
  await put(cluster, "later", "1");
  cluster.disk(id).open = open;
  assert.equal(await read(cluster, id, "k3"), "swapped");
});

Deno.test("a single node fails only the requests that need a lost value, until its key is written", async () => {
  const cluster = await withData({ nodes: 1 });
  for (const key of ["k3", "k4"]) damage(cluster, "n1", key);
  assert.equal(await read(cluster, "n1", "k3"), "dataWrong");
  assert.equal(await execute(cluster, "n1", swap("k4")), "dataWrong none");
  assert.equal(await execute(cluster, "n1", swap("k5")), "writeApplied");
  assert.equal(await read(cluster, "n1", "k2"), textOf("k2"));
  await cluster.clock.advance(PASS_MS);
  assert.equal(cluster.node("n1").status().damage?.unrepaired, 1);
  await put(cluster, "k3", "new");
  const deletion = { checks: [], mutations: [{ kind: "delete", key: utf8("k4") }] } as const;
  assert.equal(await execute(cluster, "n1", deletion), "writeApplied");
  await untilRepaired(cluster, "n1");
  assert.equal(await read(cluster, "n1", "k3"), "new");
  assert.equal(await read(cluster, "n1", "k4"), undefined);
});

Deno.test("a command is refused if it is the first to need a value that all nodes have lost", async () => {
  const cluster = await withData({ nodes: 3 });
  for (const id of cluster.ids) damage(cluster, id, "k3");
  assert.equal(await execute(cluster, await cluster.follower(), swap("k3")), "dataWrong none");
  await put(cluster, "k3", "new");
  for (const id of cluster.ids) assert.equal(await read(cluster, id, "k3"), "new");
});

Deno.test("a follower that lags behind does not call a value lost that was written again", async () => {
  const cluster = await withData({ nodes: 3 });
  for (const id of cluster.ids) damage(cluster, id, "k3");
  const id = await cluster.follower();
  cluster.host(id).pause();
  await put(cluster, "k3", "new");
  const executing = execute(cluster, id, swap("k3"));
  cluster.host(id).resume();
  assert.equal(await executing, "checkFailed");
});

Deno.test("a command is not refused for a damaged value if the peers answer only late", async () => {
  const cluster = await withData({ nodes: 3 });
  const id = await cluster.follower();
  damage(cluster, id, "k3");
  const peers = cluster.ids.filter((one) => one !== id).map((one) => cluster.host(one));
  for (const peer of peers) peer.pause();
  const executing = cluster.node(id).execute(swap("k3"), cluster.clock.now() + 30_000);
  await cluster.clock.until(() => hasLogged(cluster, id, "no node has supplied"));
  for (const peer of peers) peer.resume();
  const done = await cluster.wait(executing);
  assert.equal(done.ok ? done.value.kind : done.error.code, "writeApplied");
});

Deno.test("a command is refused if a write in flight could make it need a lost value", async () => {
  const cluster = await withData({ nodes: 3 });
  for (const id of cluster.ids) damage(cluster, id, "k3");
  const command = {
    checks: [{ kind: "revision", key: utf8("flag"), revision: 0 }],
    steps: [],
    elseSteps: [{ kind: "get", key: utf8("k3") }],
  } as const;
  assert.equal(await execute(cluster, await cluster.leader(), command), "dataWrong none");
});

Deno.test("a value that one entry has written and replaced is not called lost", async () => {
  const cluster = await withData({ nodes: 3 });
  const append = { kind: "append", key: utf8("k3"), value: utf8("+"), bytesMax: 1_000 } as const;
  await execute(cluster, "n1", { checks: [], steps: [append, append], elseSteps: [] });
  for (let at = 0; at < 30; at++) await put(cluster, "filler", textOf("filler"));
  const { changes } = cluster.node("n1").state;
  const cursor = { revision: placeOf(cluster, "n1", "k3").revision - 1, position: Infinity };
  const found = await changes.since(cursor, { countMax: 1, bytesMax: Infinity });
  assert.equal(found?.changes[0]?.item?.value.length, textOf("k3").length + 1);
  const { file, offset, length } = placeOf(cluster, "n1", "k3");
  flip(cluster.disk("n1"), `${VALUES}/${valueFileName(file)}`, offset - length + 1);
  await untilRepaired(cluster, "n1");
  assert.ok(!hasLogged(cluster, "n1", "no node has supplied"));
});

Deno.test("a lost value is named as a command takes its key", async () => {
  const cluster = await withData({ nodes: 1 });
  const key = `deno/\x02${"long".repeat(20)}\x00`;
  await put(cluster, key, textOf("value"));
  for (let at = 0; at < 30; at++) await put(cluster, "filler", textOf("filler"));
  damage(cluster, "n1", key);
  assert.equal(await read(cluster, "n1", key), "dataWrong");
  const { reason = "" } = cluster.node("n1").status().damage ?? {};
  assert.ok(reason.includes(`"$'deno/\\x02${"long".repeat(20)}\\x00'"`), reason);
});

Deno.test("nobody is told to write a key again because an earlier value is lost", async () => {
  const cluster = await withData({ nodes: 1 });
  const { revision } = placeOf(cluster, "n1", "k3");
  damage(cluster, "n1", "k3");
  await put(cluster, "k3", "new");
  const [replica, { clock }] = [cluster.node("n1"), cluster.host("n1")];
  const service = new Service({ replica, clock, requestTimeoutMs: 5_000 });
  const readOld = () =>
    cluster.wait(service.read(nobody, utf8("k3"), { consistency: "linearizable", revision }));
  const first = await readOld();
  assert.match(first.ok ? "" : first.error.detail, /cannot read its history/);
  await untilRepaired(cluster, "n1");
  const later = await readOld();
  assert.equal(later.ok || later.error.code, "revisionCompacted");
  await cluster.clock.advance(PASS_MS);
  assert.equal(cluster.node("n1").status().damage?.found, 1);
});

Deno.test("a file counts as replaced only when its earlier values are repaired too", async () => {
  const cluster = await withData({ nodes: 3 });
  const [old, live] = [placeOf(cluster, "n1", "k3"), placeOf(cluster, "n1", "k4")];
  assert.equal(old.file, live.file);
  for (const key of ["k3", "k4"]) damage(cluster, "n1", key);
  await put(cluster, "k3", "new");
  for (let at = 0; at < 30; at++) await put(cluster, "filler", textOf("filler"));
  assert.equal(await read(cluster, "n1", "k4"), textOf("k4"));
  await untilRepaired(cluster, "n1");
  assert.deepEqual(bytesOnDisk(cluster.disk("n1"), VALUES, old), utf8(textOf("k3")));
});

Deno.test("a lost value counts as one damage, also when its key is written again", async () => {
  const cluster = await withData({ nodes: 1 });
  damage(cluster, "n1", "k3");
  assert.equal(await read(cluster, "n1", "k3"), "dataWrong");
  await cluster.clock.advance(1_000);
  await put(cluster, "k3", "new");
  await untilRepaired(cluster, "n1");
  await cluster.clock.advance(PASS_MS);
  assert.equal(cluster.node("n1").status().damage?.found, 1);
});

Deno.test("a lost value of JSON is replaced by a put that names no type", async () => {
  const cluster = await withData({ nodes: 1 });
  const service = new Service({ replica: cluster.node("n1"), clock: cluster.host("n1").clock });
  const item = { key: utf8("list"), value: utf8("[1]"), contentType: "application/json" };
  valueOf(await cluster.wait(service.put(nobody, item)));
  for (let at = 0; at < 60; at++) await put(cluster, "filler", textOf("filler"));
  await cluster.clock.advance(500);
  damage(cluster, "n1", "list");
  assert.equal(await read(cluster, "n1", "list"), "dataWrong");
  const untyped = { ...item, value: utf8("[2]"), contentType: "", keepsType: "always" } as const;
  valueOf(await cluster.wait(service.put(nobody, untyped)));
  assert.equal(placeOf(cluster, "n1", "list").contentType, item.contentType);
});

Deno.test("a single node names its lost values one after the other, and refuses backups", async () => {
  const cluster = await withData({ nodes: 1 });
  const node = cluster.node("n1");
  const keys = ["k3", "k4", "k5"];
  for (const key of keys) damage(cluster, "n1", key);
  for (const key of keys) {
    await cluster.clock.until(() => node.status().damage?.isValueLost === true);
    assert.ok(node.status().damage?.reason.includes(`"${key}"`), key);
    const backup = node.backup();
    assert.match(backup.ok ? "" : backup.error.reason, RegExp(`"${key}".* again or delete it`));
    await put(cluster, key, "new");
  }
  await untilRepaired(cluster, "n1");
  const named = cluster.logged.get("n1")!.filter((line) => line.startsWith("no node has supplied"));
  assert.equal(named.length, keys.length);
  valueOf(node.backup()).close();
});

Deno.test("a single node refuses a command that would need a lost value in its other branch", async () => {
  const cluster = await withData({ nodes: 1 });
  damage(cluster, "n1", "k3");
  const command: Command = {
    checks: [{ kind: "revision", key: utf8("flag"), revision: 0 }],
    steps: [],
    elseSteps: [{ kind: "get", key: utf8("k3") }],
  };
  const flag = cluster.put("n1", "flag", "1");
  assert.equal(await execute(cluster, "n1", command), "dataWrong none");
  assert.ok((await flag).ok);
  await put(cluster, "k3", "new");
});

Deno.test("a repeated request gets its first outcome although a value is lost by now", async () => {
  const cluster = await withData({ nodes: 1 });
  const command = { ...swap("k3"), mutations: [], request: "once" };
  const first = await execute(cluster, "n1", command);
  damage(cluster, "n1", "k3");
  assert.deepEqual([first, await execute(cluster, "n1", command)], ["writeApplied", "repeated"]);
});

Deno.test("a command whose values the disk does not deliver times out without an effect", async () => {
  const cluster = await withData({ nodes: 1, neverBlocks: true });
  cluster.disk("n1").holdReads();
  assert.equal(await execute(cluster, "n1", swap("k3")), "timeout none");
  cluster.disk("n1").releaseReads();
  assert.equal(await read(cluster, "n1", "k3"), textOf("k3"));
});

Deno.test("a single node takes a recent value from its log", async () => {
  const cluster = await withData({ nodes: 1, snapshotEntries: 1_000 });
  damage(cluster, "n1", "k3");
  assert.equal(await read(cluster, "n1", "k3"), textOf("k3"));
  await untilRepaired(cluster, "n1");
  assert.ok(isDurable(cluster, "n1", "k3"));
});

Deno.test("a single node takes a value from the log before its newest checkpoint", async () => {
  const cluster = await withData({ nodes: 1, snapshotEntries: 1_000 });
  assert.equal(await execute(cluster, "n1", swap("k4")), "writeApplied");
  const { file, offset, revision } = placeOf(cluster, "n1", "k3");
  await cluster.stop("n1");
  flip(cluster.disk("n1"), `${VALUES}/${valueFileName(file)}`, offset);
  valueOf(await cluster.start("n1"));
  assert.ok(cluster.node("n1").status().snapshotIndex > revision);
  assert.equal(await read(cluster, "n1", "k3"), textOf("k3"));
});

for (const name of ["flip", "remove"]) {
  Deno.test(`a single node repairs a value before it deletes the log that has it: ${name}`, async () => {
    const cluster = await withData({ nodes: 1, snapshotEntries: 1_000 });
    const { parts: { snapshots, directory: { wal } }, state } = cluster.node("n1");
    const { revision } = placeOf(cluster, "n1", "k3");
    assert.ok(await cluster.wait(snapshots.renew(state.applied)));
    damage(cluster, "n1", "k3", HARMS[name]);
    for (let round = 0; wal.firstIndex() <= revision; round++) {
      assert.ok(round < 5, "the log is deleted before the background check begins");
      await put(cluster, "later", "x");
      await cluster.wait(snapshots.renew(state.applied));
      await cluster.clock.advance(500);
    }
    cluster.crash("n1");
    await cluster.start("n1");
    assert.equal(await read(cluster, "n1", "k3"), textOf("k3"));
  });
}

Deno.test("a single node takes a value from the log of an earlier term", async () => {
  const cluster = await withData({ nodes: 1, snapshotEntries: 1_000, segmentBytes: 1_048_576 });
  await cluster.stop("n1");
  valueOf(await cluster.start("n1"));
  await put(cluster, "later", "in the next term");
  assert.deepEqual(
    await readDamaged(cluster, "n1", placeOf(cluster, "n1", "k3")),
    utf8(textOf("k3")),
  );
});

function putRecord(key: string, text: string) {
  return { kind: "put", key: utf8(key), value: checkedRecord(text), contentType: "" } as const;
}

/** What a read on `id` gets for the value at `place`, after it was damaged there. */
async function readDamaged(cluster: SimCluster, id: string, place: StoredItem) {
  await cluster.wait(cluster.node(id).parts.snapshots.renew(1));
  await cluster.clock.advance(100);
  flip(cluster.disk(id), `${VALUES}/${valueFileName(place.file)}`, place.offset);
  const read = await cluster.wait(cluster.node(id).state.values.readAll([place], "client"));
  return read.ok ? read.value[0] : read.error.kind;
}

Deno.test("the log does not supply another value that has the same checksum", async () => {
  const cluster = await withData({ nodes: 1, snapshotEntries: 1_000, segmentBytes: 1_048_576 });
  await execute(cluster, "n1", {
    checks: [{ kind: "exists", key: utf8("none") }],
    steps: [putRecord("c", "not taken")],
    elseSteps: [putRecord("a", "alice"), putRecord("b", "bob"), putRecord("c", "carol")],
  });
  const [b, c] = ["b", "c"].map((key) => placeOf(cluster, "n1", key));
  assert.deepEqual(await readDamaged(cluster, "n1", b!), checkedRecord("bob"));
  assert.equal(await readDamaged(cluster, "n1", c!), "damaged");
});

Deno.test("the log supplies a value from behind a damaged frame", async () => {
  const cluster = await withData({ nodes: 1, snapshotEntries: 1_000, segmentBytes: 1_048_576 });
  const disk = cluster.disk("n1");
  const segment = `data/wal/${disk.list("data/wal")[0]}`;
  disk.corrupt(segment, 2_000, 1);
  assert.deepEqual(
    await readDamaged(cluster, "n1", placeOf(cluster, "n1", "k50")),
    utf8(textOf("k50")),
  );
});

Deno.test("the log supplies a value from a term that the snapshot has forgotten", async () => {
  const cluster = await withData({ nodes: 1, snapshotEntries: 1_000, segmentBytes: 1_048_576 });
  for (let term = 0; term <= TERM_STARTS_MAX + 1; term++) {
    if (term > TERM_STARTS_MAX) await cluster.wait(cluster.node("n1").parts.snapshots.renew(1));
    await cluster.clock.advance(100);
    cluster.kill("n1");
    await cluster.start("n1");
    await cluster.ready();
  }
  assert.deepEqual(
    await readDamaged(cluster, "n1", placeOf(cluster, "n1", "k50")),
    utf8(textOf("k50")),
  );
});

Deno.test("the log supplies the values of stamped keys, and of appends that create a key", async () => {
  const cluster = await withData({ nodes: 1, snapshotEntries: 1_000, segmentBytes: 1_048_576 });
  const append = { ...putRecord("b", "bob"), kind: "append", bytesMax: 100 } as const;
  await execute(cluster, "n1", {
    checks: [{ kind: "exists", key: utf8("b") }],
    steps: [append],
    elseSteps: [
      { ...putRecord("a", "alice"), kind: "putStamped" },
      putRecord("b", "bob"),
      { ...append, key: utf8("c") },
    ],
  });
  const items = [...cluster.node("n1").state.range({ start: utf8("a"), end: utf8("d") }, false)];
  const values = [];
  for (const item of items) values.push(await readDamaged(cluster, "n1", item));
  assert.deepEqual(values, ["alice", "bob", "bob"].map(checkedRecord));
});

Deno.test("the log supplies the committed value, and not the one that it has replaced", async () => {
  const cluster = await withData({ nodes: 3, snapshotEntries: 1_000, segmentBytes: 1_048_576 });
  const cut = await cluster.leader();
  const others = cluster.ids.filter((id) => id !== cut);
  const write = (id: string, text: string) =>
    execute(cluster, id, { checks: [], mutations: [putRecord("a", text)] });
  cluster.network.partition([cut], others);
  // The entries that will be truncated take more than one read of the log.
  const padding = { ...putRecord("padding", ""), value: new Uint8Array(40_000) };
  const lost = { checks: [], mutations: [putRecord("a", "lost"), padding] };
  const deadlineAt = cluster.clock.now() + 500;
  await cluster.wait(
    Promise.all(Array.from({ length: 9 }, () => cluster.node(cut).execute(lost, deadlineAt))),
  );
  await cluster.clock.until(() => others.includes(cluster.node(others[0]!).status().leader ?? ""));
  assert.equal(await write(others[0]!, "committed"), "writeApplied");
  cluster.network.heal();
  await cluster.converged();
  for (const id of others) cluster.crash(id);
  const value = await readDamaged(cluster, cut, placeOf(cluster, cut, "a"));
  assert.deepEqual(value, checkedRecord("committed"));
});

for (const isDropped of [false, true]) {
  const entry = isDropped ? "an entry before the history" : "the same entry";

  Deno.test(`a peer's value does not stand in for one that ${entry} has replaced`, async () => {
    const cluster = await withData({ nodes: 3 });
    const steps = [putRecord("a", "first"), putRecord("a", "second")];
    await execute(cluster, "n1", { checks: [], steps, elseSteps: [] });
    await cluster.converged();
    const second = placeOf(cluster, "n1", "a");
    const first = { ...second, offset: second.offset - second.length };
    if (isDropped) cluster.node("n1").state.history.dropUntil(second.revision);
    assert.equal(await readDamaged(cluster, "n1", first), "damaged");
  });
}

Deno.test("a peer supplies a value for a backup, although it was moved since that began", async () => {
  const cluster = await withData({ nodes: 3 });
  await cluster.dropLog("n1");
  const { state } = cluster.node("n1");
  const place = placeOf(cluster, "n1", "k3");
  const held = state.values.open({ number: place.file, length: place.offset + place.length });
  await cluster.wait(cleanFile(state, place.file, () => Promise.resolve(true)));
  assert.notEqual(placeOf(cluster, "n1", "k3").file, place.file);
  state.history.dropUntil(state.applied);
  flip(cluster.disk("n1"), `${VALUES}/${valueFileName(place.file)}`, place.offset);
  assert.deepEqual(
    await cluster.wait(state.values.readAll([place], "bulk")),
    ok([utf8(textOf("k3"))]),
  );
  held.release();
});

Deno.test("a peer supplies a replaced value that was written before the history begins", async () => {
  const cluster = await withData({ nodes: 3 });
  const replaced = placeOf(cluster, "n1", "k3");
  cluster.node("n1").state.history.dropUntil(replaced.revision);
  await put(cluster, "k3", "new");
  await cluster.converged();
  await cluster.dropLog("n1");
  assert.deepEqual(await readDamaged(cluster, "n1", replaced), utf8(textOf("k3")));
});

Deno.test("a single node starts again although its log has an entry that compared a lost value", async () => {
  const cluster = await withData({ nodes: 1 });
  const { file, offset } = placeOf(cluster, "n1", "k3");
  assert.equal(await execute(cluster, "n1", swap("k3")), "writeApplied");
  const { snapshotIndex, applied } = cluster.node("n1").status();
  assert.ok(snapshotIndex < applied);
  flip(cluster.disk("n1"), `${VALUES}/${valueFileName(file)}`, offset);
  await untilRepaired(cluster, "n1");
  cluster.crash("n1");
  await cluster.start("n1");
  assert.equal(await read(cluster, "n1", "k3"), "swapped");
});

Deno.test("a single node does not keep a log that needs values which nothing checks", async () => {
  const cluster = await withData({ nodes: 1 });
  const { file, offset } = placeOf(cluster, "n1", "k3");
  assert.equal(await execute(cluster, "n1", swap("k3")), "writeApplied");
  const { history, applied } = cluster.node("n1").state;
  assert.ok(cluster.node("n1").status().snapshotIndex < applied);
  history.dropUntil(applied);
  await cluster.clock.advance(70_000);
  flip(cluster.disk("n1"), `${VALUES}/${valueFileName(file)}`, offset);
  cluster.crash("n1");
  await cluster.start("n1");
  assert.equal(await read(cluster, "n1", "k3"), "swapped");
});

Deno.test("a single node does not keep a log that needs the old place of a moved value", async () => {
  const cluster = await withData({ nodes: 1, snapshotEntries: 1_000, historyBytes: 32 * 2 ** 20 });
  const { state, parts } = cluster.node("n1");
  state.history.dropUntil(state.applied);
  assert.ok(await cluster.wait(parts.snapshots.renew(state.applied)));
  const { file, offset } = placeOf(cluster, "n1", "k3");
  const elseSteps = [{ kind: "get", key: utf8("k3") }] as const;
  await execute(cluster, "n1", { checks: [], steps: elseSteps, elseSteps });
  for (let at = 0; at < KEYS; at++) if (at % 8 !== 3) await put(cluster, `k${at}`, "x");
  await cluster.clock.until(() => placeOf(cluster, "n1", "k3").file !== file);
  await cluster.clock.advance(70_000);
  flip(cluster.disk("n1"), `${VALUES}/${valueFileName(file)}`, offset);
  cluster.crash("n1");
  await cluster.start("n1");
  assert.equal(await read(cluster, "n1", "k3"), textOf("k3"));
});

Deno.test("after a clean stop, a single node needs no overwritten value to start", async () => {
  const cluster = await withData({ nodes: 1 });
  const { file, offset } = placeOf(cluster, "n1", "k3");
  assert.equal(await execute(cluster, "n1", swap("k3")), "writeApplied");
  await cluster.stop("n1");
  flip(cluster.disk("n1"), `${VALUES}/${valueFileName(file)}`, offset);
  await cluster.start("n1");
  assert.equal(await read(cluster, "n1", "k3"), "swapped");
});

Deno.test("a single node tries a last checkpoint after an earlier failure, and warns without one", async () => {
  for (const isHealed of [true, false]) {
    const cluster = await withData({ nodes: 1 });
    const { faults } = cluster.disk("n1");
    faults.failSync = (path) => path.includes("snapshots/");
    assert.equal(await execute(cluster, "n1", swap("k3")), "writeApplied");
    assert.ok(!await cluster.wait(cluster.node("n1").parts.snapshots.renew(0)));
    if (isHealed) faults.failSync = undefined;
    await cluster.stop("n1");
    assert.equal(hasLogged(cluster, "n1", "stopping without a last checkpoint"), !isHealed);
  }
});

Deno.test("a node that an entry holds up says so, and does not call an overwritten value lost", async () => {
  const cluster = await withData({ nodes: 1 });
  const { file, offset } = placeOf(cluster, "n1", "k3");
  assert.equal(await execute(cluster, "n1", swap("k3")), "writeApplied");
  await put(cluster, "later", "x");
  cluster.crash("n1");
  flip(cluster.disk("n1"), `${VALUES}/${valueFileName(file)}`, offset);
  await cluster.start("n1");
  const failure = await cluster.get("n1", "later");
  assert.match(typeof failure === "object" ? failure.reason : "", /a value that it cannot read/);
  await cluster.clock.advance(PASS_MS);
  assert.ok(hasLogged(cluster, "n1", "no entry is applied"));
  assert.ok(!hasLogged(cluster, "n1", "no node has supplied"));
});

Deno.test("the background check reads the values that the latest changes have replaced", async () => {
  const cluster = await withData({ nodes: 3 });
  const { state } = cluster.node("n1");
  state.history.dropUntil(state.applied);
  const place = placeOf(cluster, "n1", "k3");
  await put(cluster, "k3", "new");
  await cluster.converged();
  flip(cluster.disk("n1"), `${VALUES}/${valueFileName(place.file)}`, place.offset);
  await untilRepaired(cluster, "n1");
  assert.ok(bytesOnDisk(cluster.disk("n1"), VALUES, place));
});

Deno.test("a damaged block only shortens the history", async () => {
  const cluster = await withData({ nodes: 1 });
  const { history, changes } = cluster.node("n1").state;
  const { file, offset, revision } = history.blocks[1]!;
  flip(cluster.disk("n1"), `${VALUES}/${valueFileName(file)}`, offset);
  await untilRepaired(cluster, "n1");
  assert.equal(history.floor, revision);
  const query = { countMax: 1, bytesMax: Infinity };
  assert.equal(await changes.since({ revision: revision - 1, position: Infinity }, query), null);
  const later = await changes.since({ revision, position: Infinity }, query);
  assert.equal(later?.changes[0]?.revision, revision + 1);
  for (let at = 0; at < KEYS; at++) {
    assert.equal(await read(cluster, "n1", `k${at}`), textOf(`k${at}`));
  }
});

Deno.test("a replaced value is repaired from the history of another node", async () => {
  const cluster = await withData({ nodes: 3 });
  const old = placeOf(cluster, "n1", "k3");
  damage(cluster, "n1", "k3");
  await put(cluster, "k3", "new");
  await untilRepaired(cluster, "n1");
  await cluster.clock.advance(1_000);
  assert.ok(cluster.node("n1").state.history.floor < old.revision);
  assert.deepEqual(bytesOnDisk(cluster.disk("n1"), VALUES, old), utf8(textOf("k3")));
});

Deno.test("a node halts if the file that it appends to is deleted, and then gets its values back", async () => {
  const cluster = await withData({ nodes: 3, segmentBytes: 1_048_576 });
  const id = await cluster.follower();
  damage(cluster, id, "k3", HARMS.remove);
  for (let at = 0; at < 30; at++) await put(cluster, "filler", "x");
  assert.match(cluster.halted.get(id)!, /\.values.*deleted or replaced/);
  valueOf(await cluster.start(id));
  await untilRepaired(cluster, id);
  for (let at = 0; at < KEYS; at++) assert.ok(isDurable(cluster, id, `k${at}`));
});

Deno.test("a preferred node takes the leadership once its damage is repaired", async () => {
  const cluster = await withData({ nodes: 3, leaderPriorities: { n3: 100 } });
  await cluster.stop("n3");
  await cluster.leader();
  await cluster.start("n3");
  await cluster.converged();
  await cluster.clock.advance(2_000);
  damage(cluster, "n3", "k3");
  assert.equal(await read(cluster, "n3", "k3"), textOf("k3"));
  await untilRepaired(cluster, "n3");
  assert.notEqual(await cluster.leader(), "n3");
  await cluster.clock.until(() => cluster.node("n3").status().role === "leader", 60_000);
});
