/** A few seeds, and the cases in which replicas must wait for an operator. */

import assert from "node:assert/strict";
import { entryOf } from "../../../src/consensus/members/mod.ts";
import { Node } from "../../../src/node/node.ts";
import { DNS, Fleet, type Pod } from "./fleet.ts";
import { runReplicas } from "./run.ts";

const THREE = "keva-0,keva-1,keva-2";

// In seed 125 the power fails right after the first promise, and in 173 after the first promotion.
for (const seed of [1, 2, 4, 125, 173]) {
  Deno.test(`replicas: seed ${seed} makes one cluster and loses no write`, async () => {
    assert.equal(await runReplicas(seed), null, `deno task sim --replicas --seed ${seed}`);
  });
}

function started(count: number): { fleet: Fleet; pod: (number: number) => Pod } {
  const fleet = new Fleet({ seed: 1, size: 3 });
  for (let number = 0; number < count; number++) fleet.start(fleet.add(number));
  return { fleet, pod: (number) => fleet.pods[number] as Pod };
}

function untilVoters(fleet: Fleet, names: string): Promise<void> {
  return fleet.clock.until(() => fleet.voters?.join() === names, 120_000);
}

function untilWaits(fleet: Fleet, pod: Pod, reason: RegExp): Promise<void> {
  return fleet.clock.until(() => reason.test(pod.waitsFor ?? ""));
}

Deno.test("replicas: a sole voter on a volume from before the cluster grew never serves", async () => {
  const fleet = new Fleet({ seed: 1, size: 1 });
  const first = fleet.add(0);
  fleet.start(first);
  await untilVoters(fleet, "keva-0");
  const copy = first.disk.afterCrash("drop");
  for (const number of [1, 2]) fleet.start(fleet.add(number));
  await untilVoters(fleet, THREE);
  fleet.kill(first);
  first.disk = copy;
  fleet.dnsDelayMsMax = 2_000;
  fleet.start(first);
  await fleet.clock.until(() => {
    assert.ok(first.node?.outage !== null || first.node.leader === null, "it serves clients");
    return first.process === undefined;
  });
  assert.match(fleet.failures.join("\n"), /^keva-0: .*has gone on with other members[^\n]*$/);
});

Deno.test("replicas: one that the restored majority does not list keeps its volume", async () => {
  const { fleet, pod } = started(3);
  await untilVoters(fleet, THREE);
  const copies = [0, 1, 2].map((number) => pod(number).disk.afterCrash("drop"));
  fleet.start(fleet.add(3));
  await untilVoters(fleet, `${THREE},keva-3`);
  await fleet.clock.advance(1_000);
  const revision = pod(3).node?.registry?.revision as number;
  const identity = pod(3).disk.read("data/identity", 4_096).slice(0, 64);
  for (const one of fleet.pods) fleet.kill(one);
  // Each new address is a change of the registry, until that looks newer than the one of keva-3.
  copies.forEach((disk, number) => pod(number).disk = disk);
  while ((pod(0).node?.registry?.revision ?? 0) <= revision) {
    for (const one of fleet.pods.slice(0, 3)) {
      fleet.kill(one);
      one.address = fleet.newAddress();
      fleet.start(one);
    }
    await fleet.clock.advance(15_000);
  }
  fleet.start(pod(3));
  await fleet.clock.until(() => pod(3).process === undefined, 60_000);
  assert.match(fleet.failures.join("\n"), /^keva-3: .*another history[^\n]*$/);
  assert.deepEqual(pod(3).disk.read("data/identity", 4_096).slice(32, 64), identity.slice(32));
});

Deno.test("replicas: an address with another secret keeps the others from founding", async () => {
  const { fleet, pod } = started(0);
  const stranger = fleet.add(7);
  stranger.secret = "that of another cluster";
  for (const one of [stranger, fleet.add(0), fleet.add(1), fleet.add(2)]) fleet.start(one);
  await untilWaits(fleet, pod(1), /^10.0.0.1:3 has another secret.*list no others$/);
  await fleet.clock.advance(10_000);
  assert.equal(fleet.founded.size, 0);
  stranger.isListed = false;
  await fleet.clock.until(() => pod(1).node?.membership.voters.length === 3);
  assert.equal(stranger.node, undefined);
});

Deno.test("replicas: a second one with a member's name waits, also if DNS hides the member", async () => {
  const { fleet, pod } = started(3);
  await untilVoters(fleet, THREE);
  const before = pod(0).node?.membership;
  const twin = fleet.add(1);
  fleet.start(twin);
  await untilWaits(fleet, twin, /10.0.0.2 is called keva-1 too/);
  pod(1).isListed = false;
  await untilWaits(fleet, twin, /another keva-1 is a member, and is up/);
  assert.deepEqual(pod(0).node?.membership, before);
});

Deno.test("replicas: those that have seen data found no cluster when it is gone", async () => {
  const { fleet, pod } = started(5);
  await untilVoters(fleet, `${THREE},keva-3,keva-4`);
  for (const number of [0, 1, 2]) fleet.loseVolume(pod(number));
  fleet.start(pod(1));
  await untilWaits(fleet, pod(1), /no quorum, and data is left on keva-3 and keva-4/);
  for (const number of [1, 3, 4]) fleet.kill(pod(number));
  pod(3).isListed = pod(4).isListed = false;
  for (const number of [0, 1, 2]) fleet.start(pod(number));
  await untilWaits(fleet, pod(0), /has had data.*"keva recover"/);
  await fleet.clock.advance(10_000);
  assert.equal(fleet.founded.size, 1);
});

Deno.test("replicas: one that is down stays a member while DNS lists it, and an initial one always", async () => {
  const { fleet, pod } = started(5);
  await untilVoters(fleet, `${THREE},keva-3,keva-4`);
  for (const number of [2, 3]) fleet.kill(pod(number));
  pod(2).isListed = false;
  await fleet.clock.advance(60_000);
  assert.equal(fleet.voters?.length, 5);
  pod(3).isListed = false;
  await untilVoters(fleet, `${THREE},keva-4`);
  await fleet.clock.advance(60_000);
  assert.equal(fleet.voters?.length, 4);
});

Deno.test("replicas: a removed one returns although it knows no present member", async () => {
  const { fleet, pod } = started(4);
  await untilVoters(fleet, `${THREE},keva-3`);
  fleet.kill(pod(3));
  pod(3).isListed = false;
  await untilVoters(fleet, THREE);
  for (const number of [0, 1, 2]) {
    fleet.loseVolume(pod(number));
    fleet.start(pod(number));
    await untilVoters(fleet, THREE);
  }
  fleet.start(pod(3));
  await untilVoters(fleet, `${THREE},keva-3`);
});

Deno.test("replicas: a removed one keeps the data of an earlier cluster", async () => {
  const { fleet, pod } = started(4);
  await untilVoters(fleet, `${THREE},keva-3`);
  fleet.stop(pod(3));
  pod(3).isListed = false;
  await fleet.clock.until(() => pod(3).process === undefined);
  for (const number of [0, 1, 2]) fleet.loseVolume(pod(number));
  for (const number of [0, 1, 2]) fleet.start(pod(number));
  await untilVoters(fleet, THREE);
  fleet.start(pod(3));
  await untilWaits(fleet, pod(3), /data of an earlier cluster/);
  assert.ok(pod(3).disk.exists("data/identity"));
});

Deno.test("replicas: one with a new secret does not advise recovering a healthy cluster", async () => {
  const { fleet, pod } = started(4);
  await untilVoters(fleet, `${THREE},keva-3`);
  fleet.stop(pod(3));
  await fleet.clock.until(() => pod(3).process === undefined);
  pod(3).secret = "the new secret";
  fleet.start(pod(3));
  await untilWaits(fleet, pod(3), /has another secret/);
  assert.doesNotMatch(pod(3).waitsFor ?? "", /recover|quorum/);
  for (const number of [2, 1, 0]) {
    fleet.kill(pod(number));
    pod(number).secret = pod(3).secret;
    fleet.start(pod(number));
  }
  await untilVoters(fleet, `${THREE},keva-3`);
});

Deno.test("replicas: they find each other if they listen on the other family of addresses", async () => {
  const { fleet } = started(0);
  fleet.answer = (_, listed) => listed.flatMap((name) => [name, `10.0.1.${name.at(-1)}`]);
  for (const number of [0, 1, 2]) {
    const pod = fleet.add(number);
    pod.address = `fd00::${number}`;
    pod.hostName = `keva-${number}.${DNS}`;
    fleet.start(pod);
  }
  await fleet.clock.until(() => fleet.founded.size === 1);
});

/** The volume of a cluster of `keva-0` alone, as a recovery makes it. */
async function otherVolume(): Promise<Pick<Pod, "disk" | "key">> {
  const fleet = new Fleet({ seed: 2, size: 1 });
  const pod = fleet.add(0);
  fleet.start(pod);
  await untilVoters(fleet, "keva-0");
  await fleet.clock.advance(1_000);
  fleet.kill(pod);
  return { disk: pod.disk.afterCrash("drop", 0), key: pod.key };
}

Deno.test("replicas: beside two clusters, a new one joins neither, and the lone voter says why", async () => {
  const other = await otherVolume();
  const { fleet, pod } = started(3);
  await untilVoters(fleet, THREE);
  fleet.kill(pod(0));
  fleet.start(Object.assign(pod(0), other));
  await untilWaits(fleet, pod(0), /keva-0, keva-1 and keva-2 are not all of one cluster/);
  await fleet.clock.until(() => [1, 2].every((number) => pod(number).node?.outage === null));
  await fleet.clock.advance(5_000);
  fleet.start(fleet.add(3));
  await untilWaits(fleet, pod(3), /not all of one cluster/);
  assert.equal(pod(0).node?.memberList().members.length, 1);
});

Deno.test("replicas: two clusters behind one name serve nobody, until one is gone", async () => {
  const other = await otherVolume();
  const fleet = new Fleet({ seed: 1, size: 1 });
  const pods = [0, 1, 2].map((number) => fleet.add(number));
  pods.forEach((pod) => fleet.start(pod));
  await untilVoters(fleet, THREE);
  fleet.kill(pods[0] as Pod);
  fleet.start(Object.assign(pods[0] as Pod, other));
  await fleet.clock.advance(15_000);
  for (let second = 0; second < 20; second++) {
    for (const { node } of pods) assert.match(node?.outage?.reason ?? "", /not all of one cluster/);
    await fleet.clock.advance(1_000);
  }
  fleet.kill(pods[0] as Pod);
  await untilVoters(fleet, THREE);
});

Deno.test("replicas: data that is put into the volume of a waiting one is not discarded", async () => {
  const identity = (await otherVolume()).disk.read("data/identity", 4096);
  const { fleet, pod } = started(3);
  await untilVoters(fleet, THREE);
  fleet.loseVolume(pod(0));
  fleet.answer = (asker, listed) => asker === pod(0) ? [] : listed;
  fleet.start(pod(0));
  await untilWaits(fleet, pod(0), /cannot be resolved/);
  pod(0).disk.open("data/identity", "create").writeAt(0, identity);
  fleet.answer = (_, listed) => listed;
  await untilWaits(fleet, pod(0), /has data now.*restart this replica/);
  assert.deepEqual(pod(0).disk.read("data/identity", 4096), identity);
});

Deno.test("replicas: complete data is kept although a join was under way", async () => {
  const { fleet, pod } = started(3);
  await untilVoters(fleet, THREE);
  const further = fleet.add(3);
  fleet.start(further);
  await fleet.clock.until(() => further.disk.exists("data/identity"));
  fleet.kill(further);
  const directory = () => entryOf(pod(0).node?.registry ?? null, "keva-3")?.directory;
  await fleet.clock.until(() => directory() !== undefined);
  const before = directory();
  fleet.start(further);
  await untilVoters(fleet, `${THREE},keva-3`);
  assert.equal(directory(), before);
});

Deno.test("replicas: one that is left with half of its data during a join begins again", async () => {
  const fleet = new Fleet({ seed: 1, size: 1 });
  fleet.start(fleet.add(0));
  await untilVoters(fleet, "keva-0");
  const further = fleet.add(1);
  fleet.start(further);
  await fleet.clock.until(() => further.disk.exists("data/identity"));
  fleet.kill(further);
  further.disk.remove("data/identity");
  fleet.start(further);
  await untilVoters(fleet, "keva-0,keva-1").catch(() => assert.fail("keva-1 never joins"));
});

Deno.test("replicas: one with a full volume asks for no invitation until it has room", async () => {
  const lines: string[] = [];
  const fleet = new Fleet({ seed: 1, size: 1, onLog: (line) => lines.push(line) });
  fleet.start(fleet.add(0));
  await untilVoters(fleet, "keva-0");
  const further = fleet.add(1);
  further.disk.faults.capacityBytes = 0;
  fleet.start(further);
  await untilWaits(fleet, further, /no space left/);
  assert.deepEqual(lines.filter((line) => line.includes("replica invited")), []);
  further.disk.faults.capacityBytes = Infinity;
  await untilVoters(fleet, "keva-0,keva-1");
});

Deno.test("replicas: the founder tells its server when it has a second voter", async () => {
  const { fleet, pod } = started(3);
  await fleet.clock.until(() => pod(0).node !== undefined);
  const node = pod(0).node as Node;
  // As the server does, which ends all streams and connections while it takes the node to be out.
  let isOut = node.outage !== null;
  node.outages.listen(() => isOut = node.outage !== null);
  assert.ok(isOut);
  await untilVoters(fleet, THREE);
  assert.equal(isOut, false);
});

Deno.test("replicas: the status of a lone founder says that it refuses clients", async () => {
  const { fleet, pod } = started(3);
  await fleet.clock.until(() => pod(0).node !== undefined);
  const status = () => Node.partsOf(pod(0).node as Node).collector.detailedStatus();
  // An outage would keep it from promoting the second voter.
  assert.deepEqual([status().lacksVoters, status().outage], [true, undefined]);
  await untilVoters(fleet, THREE);
  assert.equal(status().lacksVoters, undefined);
});
