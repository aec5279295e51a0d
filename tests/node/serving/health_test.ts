/** Status, readiness, drains, removals, backups and lists of servers agree about unfit members. */

import assert from "node:assert/strict";
import { limits } from "../../../src/base/mod.ts";
import { ClusterHealthSummary } from "../../../src/apps/cli/commands/status.ts";
import { failures } from "../../../src/node/core/failures.ts";
import { nobody, Service } from "../../../src/api/service/mod.ts";
import { ELECTION_TIMEOUT_MS, SimCluster } from "../../support/sim_cluster.ts";

type Roles = { cluster: SimCluster; leader: string; second: string; third: string };

async function three(options: object = {}): Promise<Roles> {
  const cluster = await SimCluster.started({ nodes: 3, ...options });
  const leader = await cluster.leader();
  await cluster.converged();
  await cluster.clock.advance(cluster.electionTimeoutMs + 2 * limits.diskProofMs);
  const [second, third] = cluster.ids.filter((id) => id !== leader) as [string, string];
  return { cluster, leader, second, third };
}

function service(cluster: SimCluster, id: string): Service {
  return new Service({ replica: cluster.node(id), clock: cluster.host(id).clock });
}

async function assess(cluster: SimCluster, at: string): Promise<ClusterHealthSummary> {
  const status = await cluster.wait(service(cluster, at).admin.clusterStatus(nobody));
  assert.ok(status.ok);
  return new ClusterHealthSummary(status.value);
}

/** What `keva status` complains about. */
async function problems(cluster: SimCluster, at: string): Promise<string> {
  return (await assess(cluster, at)).problems.join("\n");
}

/** The names, that of the leader with a star; or the code of the error. */
async function servers(cluster: SimCluster, at: string): Promise<string[] | string> {
  const found = await cluster.wait(service(cluster, at).members.servers(nobody));
  if (!found.ok) return found.error.code;
  return found.value.map(({ id, isLeader }) => isLeader ? `${id}*` : id).sort();
}

async function isReady(cluster: SimCluster, id: string): Promise<boolean> {
  return (await cluster.wait(service(cluster, id).ready())).ok;
}

/** The refusal, or "" if the node was drained. */
async function drain(cluster: SimCluster, id: string, timeoutMs = 5_000): Promise<string> {
  const drained = await cluster.wait(cluster.node(id).drain(cluster.clock.now() + timeoutMs));
  return drained.ok ? "" : drained.error;
}

function cut(cluster: SimCluster, one: string, other: string): Promise<void> {
  cluster.network.partition([one], [other]);
  return cluster.clock.advance(2 * limits.linkSilenceMsMax);
}

for (const isIdle of [true, false]) {
  const when = isIdle ? "in an idle cluster" : "after writes";
  Deno.test(`health: a follower whose syncs hang is unfit for everybody, ${when}`, async () => {
    const { cluster, leader, second, third } = await three();
    cluster.disk(third).holdSyncs();
    if (!isIdle) assert.ok((await cluster.put(leader, "key", "value")).ok);
    if (!isIdle) await cluster.clock.advance(limits.diskProofMs);
    assert.match(await drain(cluster, second), new RegExp(`${third} has a disk that does not`));
    for (const id of cluster.ids) {
      assert.match(await problems(cluster, id), new RegExp(`^the disk of ${third} has not answ`));
      assert.deepEqual(await servers(cluster, id), [`${leader}*`, second].sort());
      assert.equal(await isReady(cluster, id), id !== third);
    }
    const { memberOperations } = cluster.node(leader);
    const removed = await cluster.wait(
      memberOperations.remove(second, cluster.terms(5_000)),
    );
    assert.match(removed.ok ? "" : removed.error.reason, /has a disk that does not answer/);

    cluster.disk(third).releaseSyncs();
    await cluster.converged();
    assert.equal(await problems(cluster, leader), "");
    assert.equal(await isReady(cluster, third), true);
    assert.equal(await drain(cluster, second), "");
  });
}

Deno.test("health: the first question finds a hanging disk, whoever asks it", async () => {
  const questions: ((roles: Roles) => Promise<boolean>)[] = [
    async ({ cluster, second }) => await problems(cluster, second) !== "",
    async ({ cluster, third }) => !await isReady(cluster, third),
    async ({ cluster, leader, third }) => !(await servers(cluster, leader)).includes(third),
    async ({ cluster, second }) => /has not answered yet/.test(await drain(cluster, second, 500)),
  ];
  for (const findsIt of questions) {
    const roles = await three();
    roles.cluster.disk(roles.third).holdSyncs();
    assert.ok(await findsIt(roles), String(findsIt));
  }
});

Deno.test("health: an idle leader whose syncs hang is reported, and hands over", async () => {
  const { cluster, leader, second } = await three();
  cluster.disk(leader).holdSyncs();
  assert.match(await problems(cluster, second), new RegExp(`the disk of ${leader} has not`));
  assert.equal(await isReady(cluster, leader), false);
  assert.notEqual(await cluster.leader(), leader);
  assert.match(await drain(cluster, second), new RegExp(`${leader} has a disk that does not`));
});

Deno.test("health: status does not claim that writes work while two of three disks hang", async () => {
  const { cluster, leader, second, third } = await three();
  for (const id of [second, third]) cluster.disk(id).holdSyncs();
  assert.match(await problems(cluster, leader), /writes need 2 of 3 nodes, and fewer work$/);
});

Deno.test("health: slow disks and long distances are no problem", async () => {
  const { cluster, second } = await three({ conditions: { delayMsMin: 150, delayMsMax: 200 } });
  cluster.disk(second).schedule = (complete) => void cluster.clock.after(900, complete);
  for (const id of cluster.ids) assert.equal(await problems(cluster, id), "");
  assert.equal(await drain(cluster, second, 20_000), "");
});

Deno.test("health: a drained leader does not hand over to a node whose disk hangs", async () => {
  for (let seed = 1; seed <= 4; seed++) {
    const cluster = await SimCluster.started({ nodes: 5, seed });
    const [leader, hanging] = [await cluster.leader(), await cluster.follower()];
    await cluster.converged();
    const { term } = cluster.node(leader).status();
    cluster.disk(hanging).holdSyncs();
    await cluster.clock.advance(limits.diskProofMs);
    await problems(cluster, leader);
    const begunAt = cluster.clock.now();
    assert.equal(await drain(cluster, leader), "");
    assert.equal(cluster.node(await cluster.leader()).status().term, term + 1);
    assert.ok(cluster.clock.now() - begunAt < ELECTION_TIMEOUT_MS);
  }
});

Deno.test("health: every node tells that a follower is cut off from the leader", async () => {
  const { cluster, leader, second, third } = await three();
  await cut(cluster, leader, third);
  for (const id of cluster.ids) {
    const found = await problems(cluster, id);
    assert.match(found, new RegExp(`^${third} is cut off from the leader ${leader}: [^\\n]*$`));
  }
  for (const id of cluster.ids) {
    assert.deepEqual(await servers(cluster, id), [`${leader}*`, second].sort(), id);
    assert.doesNotMatch((await assess(cluster, id)).notes.join(), /member replace/, id);
  }
  assert.equal(await isReady(cluster, third), false);
  assert.match(await drain(cluster, second), new RegExp(`${third} is cut off from the leader`));
});

for (const direction of ["to", "from"]) {
  Deno.test(`health: lost messages ${direction} the leader count before the link is closed`, async () => {
    const { cluster, leader, second, third } = await three();
    const [from, to] = direction === "to" ? [third, leader] : [leader, third];
    cluster.network.route(from, to).hold();
    await cluster.clock.advance(2 * ELECTION_TIMEOUT_MS);
    assert.match(await problems(cluster, second), new RegExp(`^${third} is cut off`));
    assert.match(await drain(cluster, second, 500), new RegExp(`${third} is cut off`));
  });
}

Deno.test("health: the leader is needed while its followers have no link", async () => {
  const { cluster, leader, second, third } = await three();
  await cut(cluster, second, third);
  for (const id of cluster.ids) {
    assert.match(await problems(cluster, id), new RegExp(`^${second} has no link with ${third}`));
  }
  const { term } = cluster.node(leader).status();
  assert.match(await drain(cluster, leader), /there could be no leader, because links between/);
  assert.equal(cluster.node(leader).status().term, term);
});

Deno.test("health: a node that reaches nobody offers no servers, and says to ask another", async () => {
  const { cluster, leader, second, third } = await three();
  await cut(cluster, third, leader);
  await cut(cluster, third, second);
  assert.equal(await servers(cluster, third), "noLeader");
  assert.match(await problems(cluster, third), /is cut off, and they may have a leader/);
  assert.deepEqual(await servers(cluster, second), [`${leader}*`, second].sort());
});

Deno.test("health: a drained node names the other servers, and is named again afterwards", async () => {
  const { cluster, leader, second, third } = await three();
  assert.equal(await drain(cluster, third), "");
  for (const id of cluster.ids) {
    assert.deepEqual(await servers(cluster, id), [`${leader}*`, second].sort(), id);
    assert.equal(await problems(cluster, id), "");
  }
  await cluster.wait(cluster.node(third).endDrain());
  assert.deepEqual(await servers(cluster, second), [`${leader}*`, second, third].sort());
});

Deno.test("health: any other outage of a node is its problem, with its text", async () => {
  const { cluster, leader, second, third } = await three();
  const outage = { ...failures.stopping(null), reason: "it has seen a ghost" };
  Object.defineProperty(cluster.node(third).parts.serving, "outage", { value: outage });
  assert.equal(await problems(cluster, leader), `${third} serves no clients: it has seen a ghost`);
  assert.deepEqual(await servers(cluster, leader), [`${leader}*`, second].sort());
  assert.match(await drain(cluster, second), /serves no clients \(it has seen a ghost\)/);
});

Deno.test("health: a node whose disk hangs is not chosen for a backup", async () => {
  const everyMs = 600_000;
  const { cluster, leader } = await three({ backup: { everyMs, keep: [] } });
  const last = () => cluster.node(leader).status().backup?.last;
  await cluster.clock.until(() => last() !== undefined);
  const { by, atMs } = last() ?? assert.fail();
  await cluster.clock.advance(everyMs / 2);
  cluster.disk(by).holdSyncs();
  assert.ok((await cluster.put(leader, "key", "value")).ok);
  await cluster.clock.advance(everyMs / 2 + 20_000);
  assert.ok((last()?.atMs ?? 0) > atMs);
  assert.notEqual(last()?.by, by);
});

Deno.test("health: probes leave a log that survives a power failure", async () => {
  for (const mode of ["drop", "keep", "random"] as const) {
    const { cluster, leader, third } = await three();
    assert.ok((await cluster.put(leader, "key", "value")).ok);
    await cluster.stop(third); // this cuts off the room after the last frame
    await cluster.start(third);
    await cluster.clock.advance(ELECTION_TIMEOUT_MS);
    cluster.disk(third).holdSyncs();
    await isReady(cluster, third);
    assert.equal(cluster.disk(third).heldSyncs, 1);
    cluster.crash(third, mode);
    assert.ok((await cluster.start(third)).ok, mode);
    assert.equal(await cluster.get(third, "key"), "value");
  }
});
