/** Nodes join, leave, move and are replaced, with and without keys. */

import assert from "node:assert/strict";
import { limits, type Result, utf8 } from "../../../src/base/mod.ts";
import { invitationText, parseInvitation } from "../../../src/consensus/members/mod.ts";
import type {
  MemberChangeOptions,
  MemberOperationResult,
  MemberOperations,
} from "../../../src/node/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import type { Member } from "../../../src/consensus/raft/mod.ts";
import { SimCluster, type SimClusterOptions } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";

class Operator {
  /** The node that is asked. */
  at = "n1";

  constructor(readonly cluster: SimCluster) {}

  static async of(options: SimClusterOptions): Promise<Operator> {
    return new Operator(await SimCluster.started(options));
  }

  ask<T>(
    run: (members: MemberOperations, terms: MemberChangeOptions) => MemberOperationResult<T>,
  ): MemberOperationResult<T> {
    const { cluster, at } = this;
    return cluster.wait(run(cluster.node(at).memberOperations, cluster.terms()));
  }

  async invite(name: string, how: "invite" | "replace" = "invite"): Promise<string> {
    return valueOf(await this.ask((members, terms) => members[how](name, terms))).invitation
      .reveal();
  }

  async inviteSeveral(count: number): Promise<string> {
    return valueOf(await this.ask((members, terms) => members.inviteSeveral(count, terms)))
      .invitation.reveal();
  }

  get invited(): [name: string, count: number | undefined][] {
    return this.cluster.node(this.at).memberList().invitations.map((one) => [one.name, one.count]);
  }

  join(...args: Parameters<SimCluster["join"]>): ReturnType<SimCluster["join"]> {
    return this.cluster.wait(this.cluster.join(...args));
  }

  async add(name: string, { isSpare = false, replaces = false } = {}): Promise<void> {
    const invitation = await this.invite(name, replaces ? "replace" : "invite");
    valueOf(await this.join(name, invitation, { isSpare }));
    const node = valueOf(await this.cluster.start(name));
    await this.cluster.clock.until(() =>
      node.outage === null && (isSpare || node.consensus.isVoter)
    );
    await this.cluster.converged();
  }

  remove(name: string): ReturnType<MemberOperations["remove"]> {
    return this.ask((members, terms) => members.remove(name, terms));
  }

  /** Restarts nodes on other ports. */
  async relocate(...names: string[]): Promise<void> {
    for (const name of names) this.cluster.kill(name);
    for (const name of names) {
      this.cluster.locations.set(name, { host: name, peerPort: 11, userPort: 12 });
      valueOf(await this.cluster.start(name));
    }
  }

  get roles(): string {
    return this.cluster.node(this.at).memberList().members.map(({ id, role }) => `${id} ${role}`)
      .join(", ");
  }

  get addresses(): string {
    return this.cluster.node(this.at).memberList().members.map((one) => one.peerAddress).join(" ");
  }

  async writes(id = this.at): Promise<void> {
    assert.equal(await this.cluster.get(id, "none", 30_000), undefined);
    valueOf(await this.cluster.put(id, "key", id));
  }
}

function reasonOf(result: Result<unknown, { reason: string }>): string {
  return result.ok ? "accepted" : result.error.reason;
}

function bothTest(name: string, nodes: number, run: (operator: Operator) => Promise<void>): void {
  for (const isKeyed of [false, true]) {
    Deno.test(`member changes, ${isKeyed ? "with" : "without"} keys: ${name}`, async () => {
      await run(await Operator.of({ nodes, isKeyed }));
    });
  }
}

bothTest("one node grows to three, and the founder leaves as leader", 1, async (operator) => {
  const { cluster } = operator;
  await cluster.put("n1", "early", "value");
  for (const name of ["n2", "n3"]) await operator.add(name);
  assert.equal(operator.roles, "n1 voter, n2 voter, n3 voter");
  const { events } = cluster.node("n1").metrics().members;
  assert.deepEqual(Object.fromEntries(events), { joined: 2, promoted: 2 });
  const removed = valueOf(await operator.remove("n1"));
  assert.deepEqual(removed, { name: "n1", isComplete: true, voters: ["n2", "n3"] });
  assert.equal(cluster.node("n1").outage?.code, "stopping");
  await cluster.clock.until(() => cluster.halted.has("n1"));
  assert.match(reasonOf(await cluster.start("n1")), /^n1 was removed from sim at revision \d+/);
  for (const id of ["n2", "n3"]) cluster.crash(id);
  for (const id of ["n2", "n3"]) valueOf(await cluster.start(id));
  assert.equal(await cluster.get("n3", "early"), "value");
});

bothTest("a node that was removed while it was down is told so", 3, async (operator) => {
  const { cluster } = operator;
  cluster.crash("n3");
  valueOf(await operator.remove("n3"));
  assert.equal(valueOf(await operator.remove("n3")).isComplete, true, "safe to repeat");
  valueOf(await cluster.start("n3"));
  await cluster.clock.until(() => cluster.halted.has("n3"));
  assert.match(cluster.halted.get("n3") ?? "", /was removed/);
  assert.equal(cluster.node("n1").linkKeys().authorised?.has("n3") ?? false, false);
  await cluster.clock.advance(5_000);
  assert.ok(cluster.logged.get("n1")?.some((line) => /outdated.*n3 is no member/.test(line)));
});

bothTest("a lost node is replaced under its name, but not one that is up", 3, async (operator) => {
  const { cluster } = operator;
  const leader = await cluster.leader();
  const [asked, other] = cluster.ids.filter((id) => id !== leader) as [string, string];
  cluster.network.partition([asked], [other]);
  const refused = await cluster.wait(
    cluster.node(asked).memberOperations.replace(other, cluster.terms(Infinity)),
  );
  assert.match(reasonOf(refused), /^n\d is up; stop it first/);
  cluster.network.heal();
  operator.cluster.scrap("n3");
  await operator.add("n3", { replaces: true });
  operator.cluster.crash("n1");
  await operator.writes("n3");
});

bothTest("a node that was down learns of a leader that joined meanwhile", 3, async (operator) => {
  const { cluster } = operator;
  cluster.crash("n3");
  for (const name of ["n4", "n5"]) await operator.add(name);
  while (["n1", "n2"].includes(await cluster.leader())) {
    const leader = await cluster.leader();
    cluster.kill(leader);
    await cluster.leader();
    await cluster.start(leader);
  }
  await cluster.start("n3");
  await operator.writes("n3");
});

bothTest("all addresses change at once, and seeds lead to them", 3, async (operator) => {
  const { cluster } = operator;
  cluster.seeds = cluster.ids.map((host) => ({ host }));
  await operator.relocate(...cluster.ids);
  await cluster.clock.until(() => operator.addresses === "n1:11 n2:11 n3:11");
  cluster.seeds = [];
  await operator.relocate(...cluster.ids);
  for (const id of cluster.ids) await operator.writes(id);
});

bothTest("an invitation admits one of two nodes that use it at once", 3, async (operator) => {
  const { cluster } = operator;
  const invitation = await operator.invite("n4");
  const both = await cluster.wait(
    Promise.all(["a", "b"].map((id) => cluster.join(id, invitation))),
  );
  const [first, second] = both.map(reasonOf).sort();
  assert.equal(first, "accepted");
  assert.match(
    second ?? "",
    /^this invitation was already used for n4 by [ab]; if that was not you/,
  );
});

bothTest("invitations expire, and are replaced and withdrawn", 1, async (operator) => {
  const [replaced, expired] = [await operator.invite("n2"), await operator.invite("n2")];
  const withdrawn = await operator.invite("n3");
  valueOf(await operator.remove("n3"));
  const open = () => operator.cluster.node("n1").memberList().invitations.map(({ name }) => name);
  assert.deepEqual(open(), ["n2"]);
  assert.match(reasonOf(await operator.join("n2", replaced)), /replaced by a newer one/);
  assert.match(reasonOf(await operator.join("n3", withdrawn)), /was withdrawn/);
  await operator.cluster.clock.advance(limits.invitationMs);
  assert.match(
    reasonOf(await operator.join("n2", expired)),
    /has expired; "keva member invite n2"/,
  );
  assert.deepEqual([operator.roles, open()], ["n1 voter", []]);
  assert.deepEqual(operator.cluster.disk("n2").list("data"), ["LOCK"]);
});

bothTest("an unreachable or taken address does not use up the invitation", 1, async (operator) => {
  const invitation = await operator.invite("n2");
  const from = async (host: string) =>
    reasonOf(
      await operator.join("n2", invitation, { location: { host, peerPort: 1, userPort: 2 } }),
    );
  assert.match(await from("typo"), /^n1 cannot reach n2 at typo:1 /);
  assert.match(await from("n1"), /^n1:1 is the address of n1/);
  assert.equal(operator.roles, "n1 voter");
  assert.equal(await from("n2"), "accepted");
  assert.equal(await from("n2"), "accepted", "the same command starts the node again");
  const next = await operator.invite("n2", "replace");
  assert.match(
    reasonOf(await operator.join("n2", next)),
    /data of n2 already.*"keva serve".*aside only if/,
  );
});

Deno.test("member changes: invitations and data directories of other clusters", async () => {
  const operator = await Operator.of({ nodes: 3 });
  const { cluster } = operator;
  const hash = nativeHash();
  const text = await operator.invite("n4");
  const parsed = parseInvitation(hash, text);
  assert.ok(parsed.ok);
  const foreign = invitationText(hash, { ...parsed.value, clusterName: "other" });
  assert.match(reasonOf(await operator.join("n4", foreign)), /^no member of other has admitted n4/);
  const unknown = invitationText(hash, { ...parsed.value, secret: new Uint8Array(32) });
  assert.match(reasonOf(await operator.join("n4", unknown)), /does not know this invitation/);
  assert.match(reasonOf(await operator.join("n3", text)), /in use by another process/);
  cluster.kill("n3");
  assert.match(reasonOf(await operator.join("n3", text)), /it has the data of n3\. Choose a new/);
  assert.match(reasonOf(await operator.join("n3", foreign)), /data of n3 of another cluster/);
  const again = await operator.invite("n3", "replace");
  assert.match(reasonOf(await operator.join("n3", again)), /has the data of n3 already/);
});

Deno.test("member changes: an interrupted join is repeated, and founds no cluster", async () => {
  const operator = await Operator.of({ nodes: 1 });
  const { cluster } = operator;
  const invitation = await operator.invite("n2");
  void cluster.join("n2", invitation);
  await cluster.clock.until(() => operator.roles.includes("n2"));
  cluster.crash("n2");
  assert.match(reasonOf(await cluster.start("n2")), /has not joined its cluster yet/);
  valueOf(await operator.join("n2", invitation));
  const node = valueOf(await cluster.start("n2"));
  assert.equal(node.outage?.code, "joining");
  await cluster.clock.until(() => operator.roles === "n1 voter, n2 voter");
});

Deno.test("member changes: a node that never starts does not stop a cluster of one", async () => {
  const operator = await Operator.of({ nodes: 1 });
  valueOf(await operator.join("n2", await operator.invite("n2")));
  await operator.cluster.clock.advance(30_000);
  assert.equal(operator.roles, "n1 voter, n2 joining");
  await operator.writes();
  assert.match(reasonOf(await operator.remove("n1")), /^Cannot remove n1: it is the last voter/);
  valueOf(await operator.remove("n2"));
  assert.equal(operator.roles, "n1 voter");
});

Deno.test("member changes: refusals state the numbers and change nothing", async () => {
  const operator = await Operator.of({ nodes: 3 });
  operator.cluster.crash("n3");
  assert.match(
    reasonOf(await operator.remove("n2")),
    /^Cannot remove n2: n3 cannot be reached, so 1 of the 2 remaining voters .* writes need 2;/,
  );
  assert.match(reasonOf(await operator.remove("n9")), /no member n9; .* n1, n2 and n3$/);
  const invited = await operator.ask((members, terms) => members.invite("n2", terms));
  assert.match(reasonOf(invited), /^n2 is a member already/);
  assert.equal(operator.roles, "n1 voter, n2 voter, n3 voter");
});

Deno.test("member changes: of two voters that are removed at once, one is refused", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  const remove = (name: string) =>
    cluster.node("n1").memberOperations.remove(name, cluster.terms(5_000));
  const [first, second] = await cluster.wait(Promise.all([remove("n2"), remove("n3")]));
  assert.equal(reasonOf(first), "accepted");
  assert.match(reasonOf(second), /n2 is still being removed, and voters leave one at a time/);
});

Deno.test("member changes: a leaving node works for two checks of a load balancer", async () => {
  for (const role of ["leader", "follower"] as const) {
    const cluster = await SimCluster.started({ nodes: 3, mayHaveBalancer: true });
    const id = await cluster[role]();
    const other = cluster.node(cluster.ids.find((one) => one !== id) as string);
    const removal = other.memberOperations.remove(id, cluster.terms());
    await cluster.clock.advance(2_500);
    assert.equal(cluster.node(id).departure, "leaving");
    assert.ok((await cluster.put(id, "late", "write")).ok);
    assert.equal(reasonOf(await cluster.wait(removal)), "accepted");
  }
});

Deno.test("member changes: a node does not report its planned removal as a problem", async () => {
  for (const seed of [1, 2, 3]) {
    const cluster = await SimCluster.started({ nodes: 3, seed, mayHaveBalancer: true });
    await cluster.clock.advance(10_000);
    const id = await cluster.follower();
    const leader = cluster.node(await cluster.leader());
    await cluster.wait(leader.memberOperations.remove(id, cluster.terms()));
    await cluster.clock.advance(10_000);
    assert.deepEqual(cluster.logged.get(id)?.filter((line) => line.includes("takes no part")), []);
  }
});

Deno.test("member changes: a node with a key announces its new address itself", async () => {
  const operator = await Operator.of({ nodes: 3, isKeyed: true });
  await operator.relocate("n3");
  await operator.cluster.clock.until(() => operator.addresses === "n1:1 n2:1 n3:11");
  await operator.writes("n3");
});

Deno.test("member changes: without keys a move takes a command, also without a majority", async () => {
  const operator = await Operator.of({ nodes: 2 });
  const move = (peerPort: number, userPort: number) =>
    operator.ask((members, terms) =>
      members.move("n2", { host: "n2", peerPort, userPort }, terms.deadlineAt)
    );
  await operator.relocate("n2");
  await operator.cluster.clock.advance(30_000);
  assert.equal(operator.addresses, "n1:1 n2:1");
  valueOf(await move(11, 12));
  assert.match(reasonOf(await move(21, 22)), /^n2 does not answer at n2:21/);
  assert.match(reasonOf(await move(11, 22)), /^n2 is configured for n2:11,n2:12/);
  assert.equal(operator.addresses, "n1:1 n2:11");
});

Deno.test("member changes: a spare serves reads, and replaces a voter that stays silent", async () => {
  const operator = await Operator.of({ nodes: 3, replaceAfterMs: 60_000 });
  const { cluster } = operator;
  await operator.add("n4", { isSpare: true });
  await operator.writes("n4");
  for (let outage = 0; outage < 2; outage++) {
    cluster.crash("n3");
    await cluster.clock.advance(45_000);
    await cluster.start("n3");
    await operator.writes("n3");
    await cluster.clock.advance(1_000);
  }
  assert.equal(operator.roles, "n1 voter, n2 voter, n3 voter, n4 spare");
  cluster.crash("n3");
  await cluster.clock.advance(70_000);
  assert.equal(operator.roles, "n1 voter, n2 voter, n4 voter");
  cluster.crash("n2");
  await cluster.clock.advance(120_000);
  assert.equal(operator.roles, "n1 voter, n2 voter, n4 voter", "without a spare nobody is removed");
});

Deno.test("member changes: N10 a new node does not vote in place of its namesake", async () => {
  const operator = await Operator.of({ nodes: 3 });
  const { cluster } = operator;
  cluster.crash("n2"); // for n2, the voters stay n1, n2 and the old n3
  for (const name of ["n4", "n5"]) await operator.add(name);
  cluster.scrap("n3");
  valueOf(await operator.join("n3", await operator.invite("n3", "replace")));
  for (const id of cluster.running) cluster.crash(id);
  for (const id of ["n2", "n3"]) valueOf(await cluster.start(id));
  await cluster.clock.advance(60_000);
  assert.equal(cluster.node("n2").metrics().links.up.get("n3"), true);
  assert.equal(cluster.node("n2").metrics().raft.elections, 0);
});

Deno.test("member changes: the emptied first node of a grown cluster serves nobody", async () => {
  const operator = await Operator.of({ nodes: 1 });
  const { cluster } = operator;
  for (const name of ["n2", "n3"]) await operator.add(name);
  cluster.crash("n1");
  cluster.wipe("n1");
  await cluster.start("n1");
  await cluster.clock.advance(60_000);
  assert.match(reasonOf(await cluster.put("n1", "k", "v")), /running cluster.*member replace n1/);
  await operator.writes("n2");
});

Deno.test("member changes: a damaged file of the member registry is replaced", async () => {
  const operator = await Operator.of({ nodes: 2 });
  const { cluster } = operator;
  await operator.add("n3");
  for (const id of ["n2", "n3"]) {
    cluster.crash(id);
    cluster.disk(id).corrupt("data/members", 9, 1);
    const node = valueOf(await cluster.start(id));
    await cluster.clock.until(() => node.status().bookRevision !== undefined && node.applied > 5);
    await cluster.converged();
    await operator.writes(id);
  }
});

Deno.test("member changes: a new key is in the registry before it is used, then the old goes", async () => {
  const operator = await Operator.of({ nodes: 1, isKeyed: true });
  const { cluster } = operator;
  await operator.add("n2", { isSpare: true });
  const key = nativeHash().sha256(utf8("next"));
  const known = () => cluster.node("n1").linkKeys().authorised?.get("n2");
  await cluster.wait(cluster.node("n2").announceKey(key));
  assert.deepEqual(known(), [cluster.keys.get("n2"), key]);
  await cluster.clock.advance(20_000);
  assert.deepEqual(known(), [key]);
});

Deno.test("member changes: a new node cannot take the data directory id of a member", async () => {
  const operator = await Operator.of({ nodes: 1 });
  const { cluster } = operator;
  const [{ directory }] = cluster.node("n1").membership.voters as [Member];
  cluster.wipe("n2");
  cluster.disk("n2").makeDirectory("data");
  cluster.disk("n2").open("data/joining", "create").writeAt(0, Uint8Array.fromHex(directory));
  const joined = await operator.join("n2", await operator.invite("n2"));
  assert.match(reasonOf(joined), /^this is the data directory of n1/);
});

Deno.test("member changes: without a majority, a new key waits", async () => {
  const operator = await Operator.of({ nodes: 1, isKeyed: true });
  const { cluster } = operator;
  await operator.add("n2");
  cluster.crash("n1");
  let mayUse = false;
  void cluster.node("n2").announceKey(new Uint8Array(32)).then(() => mayUse = true);
  await cluster.clock.advance(60_000);
  assert.equal(mayUse, false);
  await cluster.start("n1");
  await cluster.clock.until(() => mayUse);
  cluster.crash("n2");
  cluster.disk("n2").remove("data/members");
  assert.match(reasonOf(await cluster.start("n2")), /knows no key of another node/);
});

bothTest(
  "an invitation for two admits two of four nodes that use it at once",
  1,
  async (operator) => {
    const { cluster } = operator;
    const invitation = await operator.inviteSeveral(2);
    const ids = ["n2", "n3", "n4", "n5"];
    const all = await cluster.wait(Promise.all(ids.map((id) => cluster.join(id, invitation))));
    const usedUp =
      'this invitation has admitted all nodes that it was made for; "keva member invite ' +
      '--count N" makes a new one';
    assert.deepEqual(all.map(reasonOf).sort(), ["accepted", "accepted", usedUp, usedUp]);
    assert.deepEqual(operator.invited, []);
    assert.equal(cluster.node("n1").memberList().members.length, 3);
  },
);

bothTest("of two nodes with one name, the second may choose again", 3, async (operator) => {
  const { cluster } = operator;
  const invitation = await operator.inviteSeveral(3);
  const conflictOf = (joined: Awaited<ReturnType<Operator["join"]>>) =>
    joined.ok ? "none" : joined.error.conflict;
  const both = await cluster.wait(
    Promise.all(["a", "b"].map((id) => cluster.join(id, invitation, { name: "box" }))),
  );
  assert.deepEqual(both.map(conflictOf).sort(), ["name", "none"]);
  assert.equal(conflictOf(await operator.join("c", invitation, { name: "n1" })), "name");
  const location = cluster.locationOf("n2");
  assert.equal(conflictOf(await operator.join("c", invitation, { location })), "address");
  assert.match(reasonOf(await operator.join("c", invitation, { name: "a b" })), /without spaces/);
  assert.deepEqual(operator.invited, [["", 2]]);
  const [first, second] = both[0]?.ok ? ["a", "b"] : ["b", "a"];
  assert.match(reasonOf(await operator.join(first, invitation)), /it has the data of box/);
  valueOf(await operator.join(second, invitation));
  assert.deepEqual(operator.invited, [["", 1]]);
});

bothTest("an invitation for two outlives its leader and its maker", 3, async (operator) => {
  const { cluster } = operator;
  operator.at = await cluster.leader();
  const invitation = await operator.inviteSeveral(2);
  await cluster.converged();
  cluster.crash(operator.at);
  operator.at = await cluster.leader();
  for (const id of ["n4", "n5"]) {
    valueOf(await operator.join(id, invitation));
    const node = valueOf(await cluster.start(id));
    await cluster.clock.until(() => node.consensus.isVoter);
  }
  await operator.writes("n5");
});

bothTest("a join that is repeated after a lost answer counts once", 1, async (operator) => {
  const { cluster } = operator;
  const invitation = await operator.inviteSeveral(1);
  void cluster.join("n2", invitation);
  await cluster.clock.until(() => operator.roles.includes("n2"));
  cluster.crash("n2");
  assert.ok(!cluster.disk("n2").exists("data/identity"));
  valueOf(await operator.join("n2", invitation));
  assert.equal(operator.roles, "n1 voter, n2 joining");
});

bothTest(
  "invitations for a number of nodes expire, and are replaced and withdrawn",
  1,
  async (operator) => {
    const [replaced, withdrawn] = [
      await operator.inviteSeveral(2),
      await operator.inviteSeveral(3),
    ];
    await operator.invite("n9");
    assert.deepEqual(operator.invited, [["", 3], ["n9", undefined]]);
    assert.match(reasonOf(await operator.join("n2", replaced)), /replaced by a newer one/);
    for (const _ of [1, 2]) {
      valueOf(
        await operator.ask((members, terms) => members.withdraw(terms)),
      );
    }
    assert.deepEqual(operator.invited, [["n9", undefined]]);
    assert.match(reasonOf(await operator.join("n2", withdrawn)), /was withdrawn/);
    const expired = await operator.inviteSeveral(2);
    await operator.cluster.clock.advance(limits.invitationMs);
    assert.match(reasonOf(await operator.join("n2", expired)), /has expired; .*--count N/);
  },
);

for (const how of ["remove", "replace"] as const) {
  Deno.test(`member changes: after ${how}, a node cannot return with the rest of its invitation`, async () => {
    const operator = await Operator.of({ nodes: 3, isKeyed: true });
    await operator.add("n4");
    const invitation = await operator.inviteSeveral(3);
    valueOf(await operator.remove("n4"));
    valueOf(await operator.join("n5", invitation));
    assert.deepEqual(operator.invited, [["", 2]], "n4 has never had this invitation");
    await (how === "remove" ? operator.remove("n5") : operator.invite("n5", "replace"));
    assert.match(reasonOf(await operator.join("n6", invitation)), /was withdrawn/);
  });
}

Deno.test("member changes: late requests and older invitations leave a node alone that chose its name", async () => {
  const operator = await Operator.of({ nodes: 1 });
  const named = await operator.invite("n2");
  const asOf = operator.cluster.node("n1").state.applied;
  valueOf(await operator.join("n2", await operator.inviteSeveral(2)));
  assert.match(reasonOf(await operator.join("other", named)), /was withdrawn/);
  const late = [
    await operator.ask((members, terms) => members.remove("n2", { ...terms, asOf })),
    await operator.ask((members, terms) => members.withdraw({ ...terms, asOf })),
    await operator.ask((members, terms) => members.inviteSeveral(5, { ...terms, asOf })),
  ];
  assert.deepEqual(late.map(({ ok }) => ok), [false, false, false]);
  assert.deepEqual([operator.roles, operator.invited], ["n1 voter, n2 joining", [["", 1]]]);
});
