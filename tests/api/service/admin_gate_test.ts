/** Administrative commands that are late or repeated, and what the log says about them. */

import assert from "node:assert/strict";
import { limits, type Result } from "../../../src/base/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import {
  type Caller,
  nobody,
  PolicyInForce,
  Service,
  type ServiceError,
} from "../../../src/api/service/mod.ts";
import { type Access, openAccess } from "../../../src/api/service/access.ts";
import { AdminGate } from "../../../src/api/service/admin_gate.ts";
import { refusal } from "../../../src/api/service/errors.ts";
import { FakeReplica } from "../../support/fake_replica.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { MemoryLog } from "../../support/memory_log.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";

type Answer<T = unknown> = Promise<Result<T, ServiceError>>;
type Command = (options: { readonly asOf?: string | undefined }) => Answer;

async function setUp() {
  const cluster = await SimCluster.started({ nodes: 3 });
  const log = new MemoryLog();
  const replica = cluster.node(await cluster.follower());
  const { clock } = cluster.host(replica.id);
  const parts = { replica, clock, log, hash: nativeHash(), random: new SeededRandom(1) };
  const policy = valueOf(await PolicyInForce.open({ replica, log }));
  const { admin, auth, members } = new Service({
    ...parts,
    auth: { ...parts, policy, required: true },
  });
  const run = async <T>(answer: Answer<T>) => valueOf(await cluster.wait(answer));
  const codeOf = async (answer: Answer) => {
    const result = await cluster.wait(answer);
    return result.ok ? "done" : result.error.code;
  };
  /** A client has its stamp, but the command is held up. The function lets it arrive. */
  const delayed = async (command: Command) => {
    const asked = await cluster.wait(command({ asOf: "now" }));
    assert.ok(!asked.ok && asked.error.code === "outdated");
    return () => codeOf(command({ asOf: asked.error.asOf }));
  };
  const names = () => replica.memberList().members.map(({ id }) => id).join();
  return { cluster, log, replica, admin, auth, members, run, codeOf, delayed, names };
}

const N4 = { name: "n4" };

Deno.test("a late removal or replacement leaves the next member of that name alone", async () => {
  const { cluster, members, run, delayed, names } = await setUp();
  await cluster.grow("n4", "n1");
  const remove = await delayed((options) => members.remove(nobody, { ...N4, ...options }));
  const replace = await delayed((options) => members.replace(nobody, { ...N4, ...options }));
  assert.equal(await remove(), "done");
  assert.equal(await remove(), "done", "its answer was lost");
  cluster.scrap("n4");
  await cluster.grow("n4", "n1");
  cluster.kill("n4");
  await cluster.clock.advance(limits.linkSilenceMsMax);
  assert.deepEqual([await remove(), await replace()], ["memberRefused", "memberRefused"]);
  assert.equal(names(), "n1,n2,n3,n4");
  await run(members.replace(nobody, N4));
});

Deno.test("a late invitation or withdrawal leaves the newer invitation valid", async () => {
  const { cluster, members, run, delayed } = await setUp();
  const invite = await delayed((options) => members.invite(nobody, { ...N4, ...options }));
  await run(members.invite(nobody, N4));
  const withdraw = await delayed((options) => members.remove(nobody, { ...N4, ...options }));
  const { invitation } = await run(members.invite(nobody, N4));
  assert.deepEqual([await invite(), await withdraw()], ["outdated", "memberRefused"]);
  valueOf(await cluster.wait(cluster.join("n4", invitation.reveal())));
});

for (const isSpare of [false, true]) {
  Deno.test(`a repeated replacement keeps the new ${isSpare ? "spare" : "voter"}`, async () => {
    const { cluster, members, run, codeOf, names } = await setUp();
    await cluster.grow("n4", "n1");
    cluster.scrap("n4");
    await cluster.clock.advance(limits.linkSilenceMsMax);
    await run(members.replace(nobody, N4));
    const { invitation } = await run(members.replace(nobody, N4));
    valueOf(await cluster.wait(cluster.join("n4", invitation.reveal(), { isSpare })));
    assert.equal(await codeOf(members.replace(nobody, N4)), "memberRefused");
    assert.equal(names(), "n1,n2,n3,n4");
  });
}

Deno.test("late commands neither revoke a newer token nor bring back a revoked one", async () => {
  const { auth, run, delayed } = await setUp();
  const ci = { name: "ci", roles: [] };
  const create = await delayed((options) => auth.tokens.create(nobody, ci, options));
  await run(auth.tokens.create(nobody, ci));
  const revoke = await delayed((options) => auth.tokens.revoke(nobody, "ci", options));
  await run(auth.tokens.revoke(nobody, "ci"));
  assert.equal(await create(), "outdated");
  await run(auth.tokens.create(nobody, ci));
  assert.equal(await revoke(), "tokenMissing");
  assert.equal((await run(auth.tokens.list(nobody))).length, 1);
});

Deno.test("late commands neither bring back a rule nor remove one that was added again", async () => {
  const { auth, replica, run, delayed } = await setUp();
  const rule = "p, ci, app/, write";
  const add = await delayed((options) => auth.policies.add(nobody, rule, options));
  await run(auth.policies.add(nobody, rule));
  const remove = await delayed((options) => auth.policies.remove(nobody, rule, options));
  await run(auth.policies.remove(nobody, rule));
  assert.equal(await add(), "outdated");
  await run(auth.policies.add(nobody, rule));
  assert.equal(await remove(), "policyMissing");
  assert.equal(replica.state.records("policy").length, 1);
});

Deno.test("a late drain does not undo the end of a drain", async () => {
  const { admin, replica, run, delayed } = await setUp();
  const drain = await delayed((options) => admin.drain(nobody, replica.id, options));
  await run(admin.endDrain(nobody, replica.id));
  assert.equal(await drain(), "outdated");
  assert.equal(replica.outage, null);
});

Deno.test("a stamp of another cluster changes nothing", async () => {
  const { members, codeOf } = await setUp();
  assert.equal(await codeOf(members.remove(nobody, { name: "n1", asOf: "0123.999" })), "outdated");
});

Deno.test("a request without a stamp is refused if it may have waited in a frozen node", async () => {
  const { cluster, replica, admin, members, codeOf, names } = await setUp();
  const host = cluster.host(replica.id);
  host.pause();
  await cluster.clock.advance(3_000);
  host.resume();
  const late = [members.remove(nobody, { name: "n1" }), admin.drain(nobody, replica.id)];
  for (const answer of late) assert.equal(await codeOf(answer), "timeout");
  assert.equal(names(), "n1,n2,n3");
  await cluster.clock.until(() => !replica.hasHung);
  assert.equal(await codeOf(members.invite(nobody, N4)), "done");
});

Deno.test("a request without a stamp that waits for a leader keeps to what it could know", async () => {
  const { cluster, replica, members, codeOf } = await setUp();
  const [other] = cluster.ids.filter((id) => id !== replica.id) as [string];
  cluster.network.partition([replica.id], cluster.ids.filter((id) => id !== replica.id));
  const waiting = members.remove(nobody, { ...N4, timeoutMs: 60_000 });
  await cluster.clock.advance(3_000);
  valueOf(await cluster.wait(cluster.node(other).memberOperations.invite("n4", cluster.terms())));
  cluster.network.heal();
  assert.equal(await codeOf(waiting), "memberRefused");
});

Deno.test("an invitation ends with the token of its author, and others stay", async () => {
  const { cluster, replica, auth, members, run } = await setUp();
  const invite = async (author: string, name: string) => {
    const { id } = await run(auth.tokens.create(nobody, { name: author, roles: [] }));
    const caller: Caller = { name: author, roles: [], token: id };
    return (await run(members.invite(caller, { name }))).invitation.reveal();
  };
  const [revoked, kept] = [await invite("ann", "n4"), await invite("bob", "n5")];
  await run(auth.tokens.revoke(nobody, "ann"));
  await run(auth.tokens.create(nobody, { name: "ann", roles: [] }));
  assert.deepEqual(replica.memberList().invitations.map(({ name }) => name), ["n5"]);
  const refused = await cluster.wait(cluster.join("n4", revoked));
  assert.match(refused.ok ? "" : refused.error.reason, /token that was revoked/);
  valueOf(await cluster.wait(cluster.join("n5", kept)));
});

Deno.test("every action is logged with its caller, also one that fails", async () => {
  const { cluster, log, replica: { id }, admin, members, run } = await setUp();
  const ann: Caller = { name: "ann", roles: [] };
  (await run(admin.backup(ann))).close();
  const actions = [
    () => members.invite(ann, N4),
    () => members.remove(ann, N4),
    () => members.replace(ann, { name: "n1" }),
    () => members.move(ann, { name: "n1", to: "n1:1,n1:2" }),
    () => admin.finishUpgrade(ann),
    () => admin.eraseHistory(ann),
    () => admin.reloadKeys(ann),
    () => admin.drain(ann, id),
    () => admin.endDrain(ann, id),
  ];
  for (const action of actions) await cluster.wait<unknown>(action());
  const logged = (event: string) =>
    log.of(event).map(({ fields }) => `${fields["by"]} ${fields["action"]}`);
  assert.deepEqual(
    logged("administration"),
    ["backup", "member invite", "member remove", "member replace", "member move"]
      .concat("upgrade finish", "erase-history", "keys reload", "drain", "drain --undo")
      .map((action) => `ann ${action}`),
  );
  assert.deepEqual(logged("administration failed"), ["ann member replace"]);
});

Deno.test("a denied action is logged, unless its caller is a stranger", () => {
  const log = new MemoryLog();
  const clock = new VirtualClock();
  const access: Access = {
    ...openAccess,
    check: ({ name }) =>
      refusal(name === null ? "unauthenticated" : name === "eve" ? "forbidden" : "joining", "No."),
  };
  const gate = new AdminGate({ replica: new FakeReplica(), clock, log, access, deadline: () => 0 });
  for (const caller of [nobody, { name: "eve", roles: [] }, { name: "early", roles: [] }]) {
    assert.notEqual(gate.admit(caller, { action: "backup" }), null);
  }
  assert.deepEqual(log.of("administration denied").map(({ fields }) => fields["by"]), [
    "eve",
    "early",
  ]);
  assert.deepEqual(log.of("administration"), []);
});
