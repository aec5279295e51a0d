/** The quota of clusters whose members differ in size. */

import assert from "node:assert/strict";
import { ByteWriter, utf8 } from "../../../src/base/mod.ts";
import type { Command } from "../../../src/state/kv/mod.ts";
import {
  type Application,
  decodeMemberRpc,
  encodeMemberRpc,
} from "../../../src/consensus/members/mod.ts";
import { lackOfRoom } from "../../../src/node/members/admission.ts";
import { ownQuota } from "../../../src/node/members/own_quota.ts";
import { Service } from "../../../src/api/service/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { StoredBackup } from "../../support/stored_backup.ts";
import { valueOf } from "../../support/value_of.ts";
import { oldCluster } from "../../sim/old_clusters.ts";

const MIB = 2 ** 20;
/** With a key of three bytes, an item counts as 1,000 bytes. */
const VALUE = "x".repeat(933);
const APPLICATION: Application = {
  kind: "application",
  secret: new Uint8Array(32),
  isSpare: false,
  location: { host: "n2", peerPort: 1, userPort: 2 },
  keys: [],
  version: "0.3.0",
};

async function started(quotas: readonly number[], { seed = 1 } = {}) {
  const cluster = new SimCluster({ nodes: quotas.length, snapshotEntries: 20, seed });
  for (const [at, id] of cluster.ids.entries()) {
    cluster.quotaBytes.set(id, quotas[at] as number);
    await cluster.start(id);
  }
  await cluster.ready();
  await cluster.clock.advance(2_000);
  return cluster;
}

/** Writes up to 30 items, and returns how many were accepted. */
async function fill(cluster: SimCluster): Promise<number> {
  for (let count = 0; count < 30; count++) {
    const outcome = valueOf(await cluster.put("n1", String(100 + count), VALUE));
    if (outcome.kind === "refused") return count;
    await cluster.clock.advance(200);
  }
  return 30;
}

async function untilQuota(cluster: SimCluster, bytes: number): Promise<void> {
  await cluster.clock.until(() =>
    cluster.running.every((id) =>
      cluster.node(id).state.quotaBytes === bytes && outageOf(cluster, id) === ""
    )
  );
  await cluster.ready();
}

async function restart(cluster: SimCluster, id: string, quotaBytes?: number): Promise<void> {
  cluster.crash(id);
  if (quotaBytes !== undefined) cluster.quotaBytes.set(id, quotaBytes);
  await cluster.start(id);
}

function outageOf(cluster: SimCluster, id: string): string {
  return cluster.node(id).metrics().status.outage?.reason ?? "";
}

Deno.test("the smallest member sets the quota, until it is raised or removed", async () => {
  const cluster = await started([25_000, 10_000, 20_000]);
  assert.equal(cluster.node("n1").state.record("setting", "quota"), undefined);
  assert.equal(await fill(cluster), 10);
  const { usedBytes, quotaBytes, ownQuotaBytes } = cluster.node("n1").metrics().status;
  assert.deepEqual([usedBytes, quotaBytes, ownQuotaBytes], [10_000, 10_000, 25_000]);
  await restart(cluster, "n2", 30_000);
  await untilQuota(cluster, 20_000);
  assert.equal(await fill(cluster), 20);
  valueOf(await cluster.wait(cluster.node("n1").memberOperations.remove("n3", cluster.terms())));
  cluster.ended("n3");
  await untilQuota(cluster, 25_000);
  assert.equal(await fill(cluster), 25);
});

Deno.test("data above the quota opens, and can be read and overwritten", async () => {
  const cluster = await started([10_000]);
  await fill(cluster);
  await restart(cluster, "n1", 2_000);
  await untilQuota(cluster, 2_000);
  assert.equal(await cluster.get("n1", "109"), VALUE);
  assert.equal(await fill(cluster), 10);
  const warnings = cluster.logged.get("n1")?.filter((line) => line.includes("quota is exceeded"));
  assert.equal(warnings?.length, 1);
});

Deno.test("a node that restarts too small serves no clients, and the others take new keys", async () => {
  for (const isLeader of [false, true]) {
    const cluster = await started([20_000, 20_000, 20_000]);
    const leader = await cluster.leader();
    const small = isLeader ? leader : cluster.ids.find((id) => id !== leader) as string;
    const other = cluster.ids.find((id) => id !== small) as string;
    // It learns only after its start how much data there is.
    cluster.crash(small);
    await cluster.clock.advance(5_000);
    for (let key = 100; key < 110; key++) valueOf(await cluster.put(other, String(key), VALUE));
    cluster.quotaBytes.set(small, 9_700);
    await cluster.start(small);
    await cluster.clock.advance(20_000);
    assert.match(outageOf(cluster, small), /has room for 9.47 KiB of data, but the cluster has/);
    assert.equal(cluster.node(small).metrics().status.outage?.isVoting, true);
    assert.equal(cluster.logged.get(small)?.filter((line) => /has room for/.test(line)).length, 1);
    assert.equal(valueOf(await cluster.put(other, "new", VALUE)).kind, "writeApplied");

    cluster.crash(cluster.ids.find((id) => id !== small && id !== other) as string);
    await cluster.clock.advance(20_000);
    assert.equal(valueOf(await cluster.put(other, "two", VALUE)).kind, "writeApplied", "it votes");

    for (let key = 100; key < 105; key++) valueOf(await cluster.put(other, String(key), ""));
    await untilQuota(cluster, 9_700);
    assert.equal(outageOf(cluster, small), "");
  }
});

Deno.test("a node that restarts too small is never ready, not even for a moment", async () => {
  for (let seed = 1; seed <= 8; seed++) {
    const cluster = await started([10_000, 10_000, 10_000], { seed });
    await fill(cluster);
    if (seed % 2 === 0) cluster.crash("n3");
    await restart(cluster, "n1", 2_000);
    const { clock } = cluster;
    const replica = cluster.node("n1");
    const service = new Service({ replica, clock, hash: nativeHash(), requestTimeoutMs: 5_000 });
    while (outageOf(cluster, "n1") === "") {
      assert.equal((await cluster.wait(service.ready())).ok, false, `seed ${seed}`);
    }
  }
});

Deno.test("a node that restarts too small and alone stays in service, for stale reads", async () => {
  const cluster = await started([10_000, 10_000, 10_000]);
  await fill(cluster);
  for (const id of ["n2", "n3"]) cluster.crash(id);
  await restart(cluster, "n1", 2_000);
  await cluster.clock.advance(5_000);
  assert.ok(cluster.node("n1").state.usedBytes > 2_000);
  assert.equal(outageOf(cluster, "n1"), "");
});

Deno.test("if most voters are too small, they serve, and their quota applies", async () => {
  const cluster = await started([10_000, 10_000, 10_000]);
  await fill(cluster);
  await restart(cluster, "n1", 2_000);
  await cluster.clock.until(() => outageOf(cluster, "n1") !== "");
  await restart(cluster, "n2", 2_000);
  await cluster.clock.until(() => outageOf(cluster, "n1") === "");
  await untilQuota(cluster, 2_000);
  assert.equal(await cluster.get("n1", "109"), VALUE);
});

Deno.test("nodes agree on every write while they crash and change their quotas", async () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= 4; seed++) {
    const cluster = await started([9_000, 6_000, 12_000], { seed });
    const random = new SeededRandom(seed);
    const anyNode = () => cluster.ids[random.below(3)] as string;
    const answers = new Map<string, string>();
    for (let count = 0; count < 120; count++) {
      const key = String(100 + count);
      const id = anyNode();
      void cluster.offer(id, key, "x".repeat(random.below(200))).then((answer) => {
        if (answer.ok) answers.set(key, answer.value.kind);
      });
      await cluster.clock.advance(random.below(200));
      if (count % 15 !== 14) continue;
      const victim = random.chance(1, 2) ? await cluster.leader() : anyNode();
      await restart(cluster, victim, random.between(3_000, 15_000));
    }
    for (const id of cluster.ids) await restart(cluster, id, 3_000);
    await untilQuota(cluster, 3_000);
    await cluster.converged();
    assert.equal(new Set(cluster.digests()).size, 1);
    assert.equal(new Set(cluster.ids.map((id) => cluster.node(id).state.usedBytes)).size, 1);
    for (const [key, kind] of answers) {
      seen.add(kind);
      assert.equal(cluster.peek("n1", key) !== undefined, kind === "writeApplied");
    }
  }
  assert.deepEqual([...seen].sort(), ["refused", "writeApplied"]);
});

Deno.test("a restored cluster does not keep the quota of the old members", async () => {
  const cluster = await started([10_000, 10_000, 10_000]);
  await fill(cluster);
  const backup = await StoredBackup.of(cluster, "n1");
  for (const id of cluster.ids) cluster.crash(id);
  cluster.quotaBytes.clear();
  for (const id of cluster.ids) {
    cluster.wipe(id);
    await backup.restoreTo(cluster, id);
    await cluster.start(id);
  }
  await untilQuota(cluster, Infinity);
  assert.equal(await fill(cluster), 30);
});

Deno.test("a node that is too small cannot join, but one like the members can", async () => {
  const cluster = await started([10_000]);
  await fill(cluster);
  await restart(cluster, "n1", 8_000);
  await untilQuota(cluster, 8_000);
  const invited = cluster.node("n1").memberOperations.invite("n2", cluster.terms());
  const invitation = valueOf(await cluster.wait(invited)).invitation.reveal();
  cluster.quotaBytes.set("n2", 5_120);
  const refused = await cluster.wait(cluster.join("n2", invitation));
  assert.match(
    refused.ok ? "" : refused.error.reason,
    /^n2 has room for 5 KiB of data, but the cluster has 9.77 KiB; give it a larger disk/,
  );
  cluster.quotaBytes.set("n2", 7_900);
  valueOf(await cluster.wait(cluster.join("n2", invitation)));
  await cluster.start("n2");
  await untilQuota(cluster, 7_900);
});

/** The quota and the quota for keys of a machine, all in MiB. */
function quotasOf([memory, disk]: (number | undefined)[], settings = {}): number[] {
  const capacity = { memoryBytes: memory && memory * MIB, diskBytes: disk && disk * MIB };
  return Object.values(ownQuota(settings, capacity) ?? {}).map((bytes) => bytes / MIB);
}

Deno.test("the quota follows from the disk, and that for keys from the memory", () => {
  const [bytes = 0, keyBytes = 0] = quotasOf([1_024, 40_960]);
  assert.deepEqual([bytes, keyBytes], [10_240, 188]);
  const items = 2_000_000;
  assert.ok(items * (64 + 30 + 4_096) < bytes * MIB && items * (64 + 30) < keyBytes * MIB);
  assert.deepEqual(quotasOf([1_024, 40_950]), [10_240, 188], "a size that varies");
  assert.deepEqual(quotasOf([1_024, 3_072]), [1_024, 188], "what fitted into the memory");
  assert.deepEqual(quotasOf([1_024, 1_024]), [512, 188], "what fitted as two snapshots");
  assert.deepEqual(quotasOf([1_024, undefined]), [188, 188]);
  assert.deepEqual(quotasOf([undefined, 1_024]), [512]);
  assert.deepEqual(quotasOf([undefined, undefined]), []);
  const machine = [1_024, 40_960];
  assert.deepEqual(quotasOf(machine, { historyBytes: 4_096 * MIB }), [10_240, 188]);
  assert.deepEqual(quotasOf(machine, { cacheBytes: 256 * MIB }), [10_240, 109]);
  assert.deepEqual(quotasOf(machine, { quotaBytes: 20_000 * MIB }), [20_000, 188]);
  assert.deepEqual(quotasOf(machine, { quotaBytes: 500 * MIB }), [500, 188]);
});

Deno.test("the memory of the smallest member limits remembered requests and leases", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  cluster.host("n1").process.memoryLimitBytes = () => 512 * MIB;
  await cluster.clock.advance(11_000);
  const node = cluster.node("n1");
  const run = async (command: Command) =>
    valueOf(await cluster.wait(node.execute(command, cluster.clock.now() + 5_000)));
  const key = utf8("k");
  const value = new Uint8Array(MIB);
  await run({ checks: [], mutations: [{ kind: "put", key, value, contentType: "" }] });
  for (let count = 0; count < 20; count++) {
    await run({ request: `r${count}`, checks: [], steps: [{ kind: "get", key }], elseSteps: [] });
  }
  await cluster.clock.until(() => node.state.keyQuotaBytes === 69 * MIB);
  await run({ request: "last", checks: [], mutations: [] });
  assert.ok(node.state.uncountedBytes < 69 * MIB / 8, `${node.state.uncountedBytes} bytes`);
  assert.equal(node.state.pools.find(({ name }) => name === "leases")?.max, 18_087);
});

Deno.test("a member announces both quotas, and a new one needs room for data and keys", async () => {
  const cluster = await started([10_000]);
  cluster.host("n1").process.memoryLimitBytes = () => 512 * MIB;
  await fill(cluster);
  const { state } = cluster.node("n1");
  await cluster.clock.until(() => state.keyQuotaBytes === 69 * MIB);
  const refusalOf = (bytes: number, keyBytes: number) => {
    const application = { ...APPLICATION, quota: { bytes, keyBytes } };
    const { quota } = valueOf(decodeMemberRpc(encodeMemberRpc(application))) as Application;
    return lackOfRoom(state, "n2", quota);
  };
  assert.equal(refusalOf(10_000, 670), null);
  assert.match(refusalOf(5_000, 670) ?? "", /of data, .* give it a larger disk/);
  assert.match(refusalOf(10_000, 600) ?? "", /of keys, but the cluster has 670 .* more memory/);
});

Deno.test("the shared record of format level 3 becomes one for each member", async () => {
  const { cluster } = await oldCluster(3);
  for (const id of cluster.ids) {
    cluster.quotaBytes.set(id, 20_000);
    await cluster.start(id);
  }
  const body = new ByteWriter().u8(1).text("ab").u64(10_000).finish();
  const shared = { kind: "setRecord", of: "setting", name: "quota", body } as const;
  const { state } = cluster.node("n1");
  valueOf(
    await cluster.wait(cluster.node("n1").execute({ checks: [], mutations: [shared] }, 30_000)),
  );
  await fill(cluster);
  await cluster.clock.until(() => state.quotas.size === 3 && !state.record("setting", "quota"));
  assert.equal(state.quotaBytes, 20_000);
});
