/** Nodes that return on copies of different ages never serve two histories, and discard none. */

import assert from "node:assert/strict";
import { ByteReader, limits } from "../../../src/base/mod.ts";
import { diagnose } from "../../../src/model/diagnosis/mod.ts";
import {
  type PastMembershipProof,
  readMembershipProof,
} from "../../../src/consensus/members/mod.ts";
import { nobody, Service } from "../../../src/api/service/mod.ts";
import { SimCluster, type SimClusterOptions } from "../../support/sim_cluster.ts";
import type { SimDisk } from "../../support/sim_disk.ts";
import { LogForkDetector } from "../../../src/node/integrity/forks.ts";
import { oldCluster } from "../../sim/old_clusters.ts";

const OLDER = ["n1", "n2"];

async function write(cluster: SimCluster, prefix: string, count: number, at = "n1"): Promise<void> {
  for (let number = 0; number < count; number++) {
    assert.ok((await cluster.put(at, `${prefix}${number}`, "x", 20_000)).ok);
  }
  await cluster.clock.advance(500);
}

function copies(cluster: SimCluster, ids: readonly string[]): Map<string, SimDisk> {
  return new Map(ids.map((id) => [id, cluster.disk(id).afterCrash("drop")]));
}

async function restore(cluster: SimCluster, disks: Map<string, SimDisk>): Promise<void> {
  for (const [id, disk] of disks) {
    cluster.crash(id);
    cluster.copyTo(id, disk);
  }
  for (const id of disks.keys()) assert.ok((await cluster.start(id)).ok);
}

/** A new term without a restart, which the other nodes would remember. */
async function changeLeader(cluster: SimCluster): Promise<void> {
  const before = await cluster.leader();
  assert.ok(cluster.node(before).parts.raft.transfer());
  await cluster.clock.advance(1_000);
  assert.notEqual(await cluster.leader(), before);
}

type Fork = { elections?: number; lost?: number; later?: number };

/** n1 and n2 go on from older copies. n3 has the writes `lost…`, and is still down. */
async function forked(fork: Fork, options: Partial<SimClusterOptions> = {}): Promise<SimCluster> {
  const { elections = 0, lost = 5, later = 1 } = fork;
  const cluster = new SimCluster({ nodes: 3, ...options });
  for (const id of cluster.ids) {
    await cluster.start(id);
  }
  await cluster.ready();
  await write(cluster, "common", 2);
  const old = copies(cluster, OLDER);
  for (let count = 0; count < elections; count++) await changeLeader(cluster);
  await write(cluster, "lost", lost);
  cluster.crash("n3");
  await restore(cluster, old);
  await write(cluster, "later", later);
  return cluster;
}

/** `id` stops for good with advice on saving its writes, and `key` is still on its disk. */
async function assertStopsWith(cluster: SimCluster, id: string, key: string): Promise<void> {
  await cluster.clock.until(() => !cluster.isRunning(id));
  assert.match(cluster.halted.get(id) ?? "", /keva recover data --to FILE/);
  const again = await cluster.start(id);
  assert.match(again.ok ? "started" : again.error.reason, /has stopped for good/);
  const alone = new SimCluster({ nodes: cluster.configOf(id).members.length });
  alone.copyTo(id, cluster.disk(id));
  alone.disk(id).remove("data/halted");
  assert.ok((await alone.start(id)).ok);
  await alone.wait(alone.node(id).replayed);
  assert.equal(alone.peek(id, key), "x");
}

const FORKS: Record<string, [Fork, Partial<SimClusterOptions>?]> = {
  "the leader's log is shorter": [{}],
  "the leader's log is longer": [{ later: 20 }],
  "one write is lost": [{ lost: 1 }],
  "both histories have used the same term": [{ elections: 1, later: 20 }],
  "its term is higher": [{ elections: 3 }],
  "it would get a snapshot": [{ later: 4_300 }, { snapshotEntries: 50 }],
  "both have only snapshots of the fork": [{ lost: 30, later: 30 }, { snapshotEntries: 5 }],
  "the nodes have keys": [{ elections: 1 }, { isKeyed: true }],
};

for (const [name, [fork, options]] of Object.entries(FORKS)) {
  Deno.test(`forks: the node with writes that the majority lacks stops, if ${name}`, async () => {
    const cluster = await forked(fork, options);
    const { term } = cluster.node("n1");
    await cluster.start("n3");
    assert.equal(typeof await cluster.get("n3", "later0", 2_000), "object", "it answers no read");
    await assertStopsWith(cluster, "n3", "lost0");
    assert.deepEqual([...cluster.halted.keys()], ["n3"]);
    assert.equal(await cluster.get("n2", "later0"), "x");
    assert.equal(cluster.node("n1").term, term, "the majority is not disturbed");
  });
}

Deno.test("forks: if the ids of terms do not tell, a node notices other committed entries", async () => {
  const cluster = await forked({});
  const { received } = LogForkDetector.prototype;
  LogForkDetector.prototype.received = () => false;
  try {
    await cluster.start("n3");
    assert.equal(typeof await cluster.get("n3", "later0", 2_000), "object", "it answers no read");
    await assertStopsWith(cluster, "n3", "lost0");
  } finally {
    LogForkDetector.prototype.received = received;
  }
});

Deno.test("forks: the doctor says how to save the writes, until the node is replaced", async () => {
  const cluster = await forked({});
  const findings = async () => {
    const service = new Service({ replica: cluster.node("n1"), clock: cluster.host("n1").clock });
    const status = await cluster.wait(service.admin.clusterStatus(nobody));
    assert.ok(status.ok);
    return diagnose(status.value).findings.filter(({ severity }) => severity === "critical");
  };
  await cluster.start("n3");
  await cluster.clock.until(() => !cluster.isRunning("n3"));
  await cluster.clock.advance(60_000);
  const found = await findings();
  assert.deepEqual(found.map(({ kind, runOn }) => [kind, runOn]), [["fork", "n3"]]);
  assert.match(found[0]?.command ?? "", /^keva recover /);
  cluster.scrap("n3");
  await cluster.grow("n3", "n1", "replace");
  assert.deepEqual(await findings(), []);
});

Deno.test("forks: without a majority for one history, both nodes wait and say why", async () => {
  const cluster = await forked({ elections: 1 });
  cluster.crash("n2");
  await cluster.start("n3");
  await cluster.clock.advance(30_000);
  for (const id of ["n1", "n3"]) {
    const { leader, trouble } = cluster.node(id).status();
    assert.equal(leader, null);
    assert.match(trouble ?? "", /another history than n[13].*keva recover/);
  }
  await cluster.start("n2");
  await assertStopsWith(cluster, "n3", "lost0");
  assert.equal(await cluster.get("n1", "later0"), "x");
});

for (let seed = 1; seed <= 6; seed++) {
  Deno.test(`forks: copies that start together lose nothing, seed ${seed}`, async () => {
    const cluster = await SimCluster.started({ nodes: 3, seed });
    const old = copies(cluster, OLDER);
    await write(cluster, "newest", 3);
    await restore(cluster, new Map([...copies(cluster, ["n3"]), ...old]));
    assert.equal(await cluster.get("n1", "newest2", 20_000), "x");
    assert.equal(cluster.halted.size, 0);
  });
}

for (const isKeyed of [false, true]) {
  const keys = isKeyed ? "with" : "without";

  Deno.test(`forks: a former sole voter gives way to its grown cluster, ${keys} keys`, async () => {
    const cluster = await SimCluster.started({ nodes: 1, isKeyed });
    const old = copies(cluster, ["n1"]);
    for (const id of ["n2", "n3"]) await cluster.grow(id, "n1");
    await write(cluster, "grown", 1);
    // It is cut off for a while, so that its log is the longer one.
    cluster.network.partition(["n1"], ["n2", "n3"]);
    await restore(cluster, old);
    await write(cluster, "alone", 50);
    cluster.network.heal();
    await assertStopsWith(cluster, "n1", "alone49");
    assert.deepEqual([...cluster.halted.keys()], ["n1"]);
    assert.equal(await cluster.get("n2", "grown0", 20_000), "x");
    assert.deepEqual(cluster.node("n2").status().forks?.map(({ id }) => id), ["n1"]);
  });

  Deno.test(`forks: a copy that has run before its original gives way, ${keys} keys`, async () => {
    const cluster = await SimCluster.started({ nodes: 1, isKeyed });
    const original = copies(cluster, ["n1"]);
    await restore(cluster, copies(cluster, ["n1"]));
    await write(cluster, "tried", 1);
    const tried = copies(cluster, ["n1"]);
    await restore(cluster, original);
    await cluster.ready();
    for (const id of ["n2", "n3"]) await cluster.grow(id, "n1");
    await restore(cluster, tried);
    await assertStopsWith(cluster, "n1", "tried0");
    assert.deepEqual([...cluster.halted.keys()], ["n1"]);
  });

  Deno.test(`forks: if both sides have grown, none serves until one stops, ${keys} keys`, async () => {
    const cluster = await SimCluster.started({ nodes: 1, isKeyed });
    const old = copies(cluster, ["n1"]);
    for (const id of ["n2", "n3"]) await cluster.grow(id, "n1");
    cluster.network.partition(["n1", "n4"], ["n2", "n3"]);
    await restore(cluster, old);
    await write(cluster, "alone", 1);
    const invited = await cluster.wait(
      cluster.node("n1").memberOperations.invite("n4", cluster.terms()),
    );
    assert.ok(
      invited.ok && (await cluster.wait(cluster.join("n4", invited.value.invitation.reveal()))).ok,
    );
    await cluster.start("n4");
    await cluster.clock.until(() => cluster.node("n1").membership.voters.length === 2);
    await write(cluster, "other", 1);
    cluster.network.heal();
    await cluster.clock.advance(30_000);
    assert.deepEqual([...cluster.halted], []);
    for (const id of cluster.ids) assert.ok(!(await cluster.put(id, "key", "x")).ok, id);
    assert.equal(cluster.halted.size, 0);
    for (const id of ["n1", "n4"]) cluster.crash(id);
    await cluster.clock.advance(20_000);
    assert.ok((await cluster.put("n2", "key", "x", 20_000)).ok);
  });

  Deno.test(`forks: a former majority gives way to its grown cluster, ${keys} keys`, async () => {
    const cluster = await SimCluster.started({ nodes: 1, isKeyed });
    await cluster.grow("n2", "n1");
    const old = copies(cluster, OLDER);
    for (const id of ["n3", "n4", "n5"]) await cluster.grow(id, "n1");
    await write(cluster, "grown", 1);
    cluster.network.partition(OLDER, ["n3", "n4", "n5"]);
    await restore(cluster, old);
    await write(cluster, "alone", 1);
    cluster.network.heal();
    await cluster.clock.until(() => cluster.halted.size > 0);
    await cluster.clock.advance(10_000);
    assert.deepEqual([...cluster.halted.keys()].sort(), OLDER);
    assert.equal(await cluster.get("n5", "grown0", 20_000), "x");
  });
}

/** Three founders with keys have grown to seven, and return on copies from before that. */
async function foundersReturn(prepare?: (cluster: SimCluster) => Promise<void>) {
  const founders = ["n1", "n2", "n3"];
  const joined = ["n4", "n5", "n6", "n7"];
  const cluster = await SimCluster.started({ nodes: 3, isKeyed: true });
  await prepare?.(cluster);
  await write(cluster, "common", 1);
  const old = copies(cluster, founders);
  for (const id of joined) await cluster.grow(id, "n1");
  await write(cluster, "grown", 1);
  cluster.network.partition(founders, joined);
  await restore(cluster, old);
  await write(cluster, "alone", 1);
  cluster.network.heal();
  await cluster.clock.until(() => cluster.halted.size > 0);
  await cluster.clock.advance(20_000);
  assert.deepEqual([...cluster.halted.keys()].sort(), founders);
  assert.equal(await cluster.get("n7", "grown0", 20_000), "x");
}

Deno.test("forks: several founders give way to members whose keys they have forgotten", () =>
  foundersReturn());

Deno.test("forks: founders give way also if they had removed a member before", () =>
  foundersReturn(async (cluster) => {
    await cluster.grow("former", "n1");
    const removal = cluster.node("n1").memberOperations.remove("former", cluster.terms());
    assert.ok((await cluster.wait(removal)).ok);
    await cluster.clock.until(() => cluster.halted.delete("former"));
  }));

Deno.test("forks: a receipt counts only with a node that has made and forgotten it", async () => {
  const cluster = await SimCluster.started({ nodes: 1, isKeyed: true });
  const old = copies(cluster, ["n1"]);
  await cluster.grow("n2", "n1");
  await cluster.clock.advance(1_000);
  const [own, foreign] = ["n1", "n2"].map((id) => {
    const { applier, registry } = cluster.node(id).parts;
    const record = applier.kv.record("setting", `receipt/${registry.self.directory}`);
    return readMembershipProof(new ByteReader(record?.body as Uint8Array));
  }) as [PastMembershipProof, PastMembershipProof];
  const counts = (receipt: PastMembershipProof) =>
    cluster.node("n1").parts.members.receipts.isForgotten(receipt);
  assert.ok(!counts(own), "as from a node that was removed");
  assert.ok(!counts({ ...own, number: own.number + 1 }));
  cluster.crash("n2");
  await restore(cluster, old);
  assert.ok(counts(own));
  assert.ok(!counts(foreign));
});

Deno.test("forks: unused invitations do not make a grown cluster forget its growth", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  const old = copies(cluster, ["n1"]);
  for (const id of ["n2", "n3"]) await cluster.grow(id, "n1");
  const before = cluster.node("n2").parts.forks.own.membersChangedAt;
  for (let count = 0; count < limits.invitationsMax + 5; count++) {
    const invited = cluster.node("n1").memberOperations.invite("never", cluster.terms());
    assert.ok((await cluster.wait(invited)).ok);
  }
  await cluster.converged();
  assert.equal(cluster.node("n2").parts.forks.own.membersChangedAt, before);
  cluster.network.partition(["n1"], ["n2", "n3"]);
  await restore(cluster, old);
  await write(cluster, "alone", 1);
  cluster.network.heal();
  await cluster.clock.until(() => cluster.halted.size > 0);
  await cluster.clock.advance(10_000);
  assert.deepEqual([...cluster.halted.keys()], ["n1"]);
});

Deno.test("forks: a majority that is put back to before its conversion is noticed", async () => {
  const { cluster } = await oldCluster(3);
  const old = copies(cluster, ["n1", "n2"]);
  for (const id of cluster.ids) await cluster.start(id);
  await write(cluster, "lost", 5);
  await cluster.stop("n3");
  await restore(cluster, old);
  await write(cluster, "later", 20);
  await cluster.start("n3");
  await cluster.clock.until(() => cluster.halted.size > 0);
  await cluster.clock.advance(10_000);
  // n3 has seen the others start since their copies were made.
  assert.deepEqual([...cluster.halted.keys()].sort(), OLDER);
  assert.deepEqual([cluster.peek("n3", "lost0"), cluster.peek("n3", "later0")], ["x", undefined]);
});

Deno.test("forks: a former sole voter notices by the member registry, if neither terms nor entries tell", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  await cluster.clock.advance(1_000);
  const old = copies(cluster, ["n1"]);
  for (const id of ["n2", "n3"]) await cluster.grow(id, "n1");
  await restore(cluster, old);
  for (const id of cluster.running) cluster.node(id).parts.forks.received = () => false;
  cluster.node("n1").inbox.onMessage = () => {};
  await cluster.clock.until(() => cluster.halted.size > 0);
  await cluster.clock.advance(10_000);
  assert.deepEqual([...cluster.halted.keys()], ["n1"]);
  assert.match(cluster.halted.get("n1") ?? "", /has gone on with n2 and n3/);
  assert.ok((await cluster.put("n2", "key", "x", 20_000)).ok);
});
