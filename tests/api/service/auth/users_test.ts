/** Users, roles and passwords. The differential test compares the usual answers with etcd's. */

import assert from "node:assert/strict";
import { limits, utf8 } from "../../../../src/base/mod.ts";
import { LEVELS } from "../../../../src/model/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import {
  Authentication,
  type Caller,
  GuardedAccess,
  importUsers,
  nobody,
  PolicyInForce,
  Service,
} from "../../../../src/api/service/mod.ts";
import type { Answer } from "../../../../src/api/service/errors.ts";
import { FakeReplica } from "../../../support/fake_replica.ts";
import { MemoryLog } from "../../../support/memory_log.ts";
import { SeededRandom } from "../../../support/seeded_random.ts";
import { errorOf, valueOf } from "../../../support/value_of.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";
import { until } from "../../../support/wait.ts";
import { withLimits } from "../../../support/with_limits.ts";

const OPERATOR: Caller = { name: "operator of n1", roles: ["keva:operator"] };
const APP = { start: utf8("app/"), end: utf8("app0") };

async function setUp(required: boolean) {
  const [replica, clock, log] = [new FakeReplica(), new VirtualClock(), new MemoryLog()];
  await replica.raiseLevel(LEVELS.max, 0);
  const hashed: string[] = [];
  const native = nativeHash();
  const scrypt = (password: Uint8Array, salt: Uint8Array) => {
    hashed.push(`${password}`);
    return Promise.resolve(native.sha256(utf8(`${password} ${salt}`)));
  };
  const policy = valueOf(await PolicyInForce.open({ replica, log, required }));
  const auth = { hash: { ...native, scrypt }, random: new SeededRandom(1), log, policy, required };
  const access = new GuardedAccess(new Authentication({ replica, ...auth }), policy);
  const service = new Service({ replica, clock, access, auth });
  const { users, passwords } = service.auth;
  const logIn = async (name: string, password: string) => {
    await until("the policy", () => policy.permissions().ok);
    const token = valueOf(await passwords.logIn(nobody, name, password)).reveal();
    return valueOf(service.identify({ authorization: `Bearer ${token}` }));
  };
  const may = (caller: Caller, action: "read" | "write", key: string) =>
    access.check(caller, action, utf8(key)) === null;
  return { replica, clock, service, users, passwords, access, hashed, logIn, may, log };
}

Deno.test("a new user may do nothing", async () => {
  const { users, logIn, may } = await setUp(true);
  valueOf(await users.add(OPERATOR, "ann", "secret"));
  assert.equal(may(await logIn("ann", "secret"), "read", "a"), false);
});

Deno.test("a role's permissions are rules for a key or a prefix, and other ranges are refused", async () => {
  const { service, users, logIn, may } = await setUp(true);
  valueOf(await users.add(OPERATOR, "ann", "secret"));
  valueOf(await users.addRole(OPERATOR, "dev"));
  valueOf(await users.grantRole(OPERATOR, "ann", "dev"));
  const ann = await logIn("ann", "secret");
  const grant = (keys: typeof APP | Uint8Array, writes: boolean) =>
    users.grantPermission(OPERATOR, "dev", { keys, reads: true, writes });
  for (const writes of [true, false]) valueOf(await grant(APP, writes));
  valueOf(await grant(utf8("k,1"), true));
  const wide = await grant({ start: utf8("a"), end: utf8("c") }, true);
  assert.match(errorOf(wide).detail, /neither one key nor a prefix/);
  assert.deepEqual(
    valueOf(await service.auth.policies.list(OPERATOR)).rules.map(({ rule }) => rule).sort(),
    [
      "g, ann, role:dev",
      "p, role:dev, app/, consume",
      "p, role:dev, k%2C1, consume, exact",
      "p, role:dev, k%2C1, write, exact",
    ],
  );
  assert.deepEqual(["app/1", "k,1", "k,1\0", "k,10", "b"].filter((key) => may(ann, "read", key)), [
    "app/1",
    "k,1",
  ]);
  assert.deepEqual([may(ann, "write", "app/1"), may(ann, "write", "k,1")], [false, true]);
  assert.deepEqual(valueOf(await service.auth.tokens.list(OPERATOR))[0]?.roles, ["dev"]);

  assert.equal(valueOf(await users.permissions(ann, "dev")).length, 2);
  assert.equal(errorOf(await users.list(ann)).code, "forbidden");
  valueOf(await service.auth.policies.add(OPERATOR, "p, role:dev, app/secret, read, deny"));
  assert.match(errorOf(await users.permissions(ann, "dev")).detail, /rules that deny/);
});

Deno.test("a new password or a deletion ends logins and watches, and no roles are inherited", async () => {
  const { service, users, logIn, may } = await setUp(true);
  valueOf(await service.auth.policies.add(OPERATOR, "p, boss, *, admin"));
  valueOf(await users.add(OPERATOR, "ann", "old"));
  valueOf(await users.grantRole(OPERATOR, "ann", "root"));
  const before = await logIn("ann", "old");
  valueOf(await users.setPassword(OPERATOR, "ann", "old"));
  assert.equal(service.hasEnded(before), false);
  valueOf(await users.setPassword(OPERATOR, "ann", "new"));
  const after = await logIn("ann", "new");
  assert.deepEqual([service.hasEnded(before), may(after, "write", "a")], [true, true]);
  const stream = valueOf(await service.rangeWatches.open(after, { needsLeader: false }));
  valueOf(await users.delete(OPERATOR, "ann"));
  assert.equal(errorOf(stream.take()).code, "unauthenticated");
  stream.end();
  valueOf(await users.add(OPERATOR, "ann", "new"));
  assert.equal(may(await logIn("ann", "new"), "read", "a"), false);
});

Deno.test("the last administrator stays", async () => {
  const { service: { auth: { tokens, policies } }, users } = await setUp(true);
  valueOf(await policies.add(OPERATOR, "p, role:admin, *, admin"));
  valueOf(await tokens.create(OPERATOR, { name: "boss", roles: ["admin"] }));
  const assertRefused = async (change: Answer<void>) =>
    assert.match(errorOf(await change).detail, /Nobody would have/);
  await assertRefused(users.deleteRole(OPERATOR, "admin"));
  await assertRefused(users.delete(OPERATOR, "boss"));
  valueOf(await users.add(OPERATOR, "ann", ""));
  valueOf(await users.grantRole(OPERATOR, "ann", "admin"));
  valueOf(await users.delete(OPERATOR, "boss"));
  await assertRefused(users.deleteRole(OPERATOR, "admin"));
  await assertRefused(users.revokeRole(OPERATOR, "ann", "admin"));
  await assertRefused(users.delete(OPERATOR, "ann"));
});

Deno.test("an open cluster stays open until authentication is switched on", async () => {
  const { service, users, logIn, may } = await setUp(false);
  assert.equal(errorOf(await users.enable(nobody)).detail, "There is no user root.");
  valueOf(await users.add(nobody, "root", ""));
  assert.match(errorOf(await users.enable(nobody)).detail, /does not have the role/);
  valueOf(await users.grantRole(nobody, "root", "root"));
  valueOf(await users.addRole(nobody, "root"));
  assert.match(errorOf(await users.enable(nobody)).detail, /could not log in/);
  valueOf(await users.setPassword(nobody, "root", "secret"));
  assert.ok(may(nobody, "write", "a"));
  valueOf(await users.enable(nobody));
  const root = await logIn("root", "secret");
  assert.deepEqual(
    [may(nobody, "read", "a"), service.identify({ authorization: null }).ok],
    [false, false],
  );
  assert.equal(errorOf(await users.disable(nobody)).code, "unauthenticated");
  assert.equal(errorOf(await users.delete(root, "root")).code, "policyLocksOut");
  assert.equal(errorOf(await service.auth.tokens.revoke(root, "root")).code, "parameterInvalid");
  const all = { start: utf8(""), end: null };
  valueOf(await users.grantPermission(root, "root", { keys: all, reads: true, writes: false }));
  assert.ok(may(root, "write", "a"));
  valueOf(await users.disable(root));
  assert.ok(may(nobody, "write", "a"));
  assert.match(
    errorOf(await (await setUp(true)).users.disable(OPERATOR)).detail,
    /access\.clients/,
  );
});

Deno.test("authentication is not switched on if the role root has another meaning", async () => {
  const { service, users } = await setUp(false);
  valueOf(await service.auth.tokens.create(nobody, { name: "boss", roles: ["root"] }));
  valueOf(await users.add(nobody, "root", "secret"));
  valueOf(await users.grantRole(nobody, "root", "root"));
  assert.match(errorOf(await users.enable(nobody)).detail, /root lacks the permission admin/);
});

Deno.test("a token that is deleted as a user leaves no roles to its name", async () => {
  const { service, users } = await setUp(true);
  valueOf(await service.auth.tokens.create(OPERATOR, { name: "ci", roles: ["deploy"] }));
  valueOf(await service.auth.policies.add(OPERATOR, "g, ci, role:ops"));
  assert.deepEqual(valueOf(await users.listRoles(OPERATOR)), ["deploy", "ops"]);
  assert.match(errorOf(await users.deleteRole(OPERATOR, "deploy")).detail, /token ci was created/);
  valueOf(await users.delete(OPERATOR, "ci"));
  valueOf(await users.add(OPERATOR, "ci", "secret"));
  assert.deepEqual(valueOf(await users.roles(OPERATOR, "ci")), []);
});

Deno.test("a login goes before those of an address that guesses passwords", async () => {
  const { users, passwords, hashed } = await setUp(true);
  const names = Array.from({ length: 20 }, (_, at) => `u${at}`);
  for (const name of names) valueOf(await users.add(OPERATOR, name, "secret"));
  hashed.length = 0;
  await Promise.all([
    ...names.map((name) => passwords.logIn({ ...nobody, address: "a" }, name, "guess")),
    passwords.logIn({ ...nobody, address: "b" }, "u0", "secret"),
  ]);
  const at = hashed.indexOf(`${utf8("secret")}`);
  assert.equal(at, 1);
});

Deno.test("a flood of wrong passwords costs few hashes, and shuts out only its own address", async () => {
  const { clock, users, passwords, hashed } = await setUp(true);
  for (const name of ["ann", "bob"]) valueOf(await users.add(OPERATOR, name, "secret"));
  const outcome = async (address: string, name: string, password: string) => {
    const answer = await passwords.logIn({ ...nobody, address }, name, password);
    return answer.ok ? "done" : answer.error.code;
  };
  assert.equal(await outcome("a", "ann", "secret"), "done");
  hashed.length = 0;
  await Promise.all(
    Array.from({ length: 500 }, (_, at) => outcome("a", at % 2 ? "ann" : `u${at}`, `${at}`)),
  );
  assert.equal(hashed.length, limits.wrongPasswordsMax);
  assert.deepEqual(
    [
      await outcome("a", "ann", "secret"),
      await outcome("b", "ann", "secret"),
      await outcome("a", "bob", "secret"),
    ],
    ["overloaded", "done", "done"],
  );
  await clock.advance(limits.wrongPasswordMs);
  assert.equal(await outcome("a", "ann", "secret"), "done");
  assert.equal(hashed.length, limits.wrongPasswordsMax + 1, "a known password is not hashed again");
});

Deno.test("the cost of scrypt stays that of the stored passwords", async () => {
  const key = await nativeHash().scrypt?.(utf8("password"), utf8("salt"));
  assert.equal(key?.toHex(), "4bc0fd507e93a600768021341ec726c57c00cb55a4702a1650131365500cf471");
});

Deno.test("an import names what it leaves out, and keeps etcd's admin apart from Keva's", () => {
  const all = { reads: true, writes: true };
  const roles = new Map([
    ["admin", [{ ...all, keys: APP }, { ...all, keys: { ...APP, end: null } }]],
    ["a b", []],
  ]);
  const users = new Map([["admin", ["admin", "a b"]], ["role:x", ["root"]]]);
  const ports = { hash: nativeHash(), random: new SeededRandom(1), revision: 5, timeMs: 0 };
  const imported = importUsers({ users, roles }, ports);
  const rules = imported.records.filter(({ kind }) => kind === "policy");
  assert.deepEqual(rules.map(({ body }) => new TextDecoder().decode(body)), [
    "p, role:admin.etcd, app/, consume",
    "p, role:admin.etcd, app/, write",
    "g, admin.etcd, role:admin.etcd",
  ]);
  assert.deepEqual([imported.users, imported.notes.length], [["admin.etcd"], 5]);
});

Deno.test("the log says what each change gives or takes away, and has no secret", async () => {
  const { service: { auth: { tokens, logins } }, users, log } = await setUp(true);
  const logs = async <T>(change: () => Answer<T>, ...expected: string[]) => {
    const from = log.lines.length;
    const answer = valueOf(await change());
    const lines = log.lines.slice(from).filter(({ fields }) => "revision" in fields)
      .map(({ event, fields: { rule, user, token, roles, expires } }) =>
        [event, rule, user, token, roles, expires && "expires"].filter(Boolean).join(" ")
      );
    assert.deepEqual(lines.sort(), expected.sort());
    return answer;
  };
  const grant = (writes: boolean) => () =>
    users.grantPermission(OPERATOR, "dev", { keys: APP, reads: !writes, writes });
  const [added, removed] = ["policy rule added", "policy rule removed"];
  await logs(() => users.addRole(OPERATOR, "dev"), "authentication enabled");
  await logs(() => users.add(OPERATOR, "ann", "sesame-1"), "user added ann");
  await logs(() => users.setPassword(OPERATOR, "ann", "sesame-2"), "password changed ann");
  await logs(grant(true), `${added} p, role:dev, app/, write`);
  await logs(grant(true));
  await logs(
    grant(false),
    `${added} p, role:dev, app/, consume`,
    `${removed} p, role:dev, app/, write`,
  );
  await logs(() => users.grantRole(OPERATOR, "ann", "dev"), `${added} g, ann, role:dev`);
  await logs(
    () => users.deleteRole(OPERATOR, "dev"),
    `${removed} g, ann, role:dev`,
    `${removed} p, role:dev, app/, consume`,
  );
  await logs(() => users.delete(OPERATOR, "ann"), "token revoked ann");

  const invite = (role: string) => () =>
    logins.invite(OPERATOR, { name: "bob", roles: [role], lifetimeMs: 60_000 });
  await logs(invite("a"), "user invited bob a expires");
  const { secret } = await logs(
    invite("b"),
    "invitation revoked bob a expires",
    "user invited bob b expires",
  );
  const { token } = await logs(
    () => logins.redeem({ name: "bob", secret: secret.reveal(), nonce: "1" }),
    "invitation used bob b expires",
    "token created bob b expires",
  );
  assert.ok(!(await tokens.revoke(OPERATOR, token.reveal())).ok);
  await logs(() => tokens.revoke(OPERATOR, "bob"), "token revoked bob b expires");
  for (const text of ["sesame", secret.reveal(), token.reveal().slice(-43)]) {
    assert.ok(!JSON.stringify(log.lines).includes(text), text);
  }
});

Deno.test("a grant is in the log even if the node never learns its outcome", async () => {
  const { replica, users, log } = await setUp(true);
  valueOf(await users.add(OPERATOR, "ann", "secret"));
  const sent = Promise.withResolvers<void>();
  replica.execute = () => new Promise(() => sent.resolve());
  void users.grantRole(OPERATOR, "ann", "root");
  await sent.promise;
  assert.deepEqual(log.of("access change proposed")[2]?.fields, {
    change: "addRule",
    rule: "g, ann, role:root",
    by: OPERATOR.name,
  });
  assert.deepEqual(log.of("policy rule added"), []);
});

Deno.test("the keys of a deleted user are kept only for its leases, and only if there is room", async () => {
  const { replica, service: { leases }, users, logIn } = await setUp(true);
  const kept = () =>
    replica.state.records("setting").flatMap(({ name }) =>
      /^former-owner.(.*)/.exec(name)?.[1] ?? []
    );
  valueOf(await users.addRole(OPERATOR, "dev"));
  valueOf(await users.grantPermission(OPERATOR, "dev", { keys: APP, reads: true, writes: true }));
  for (const [name, id] of [["ann", 1n], ["bob", 2n], ["eve", 3n]] as const) {
    valueOf(await users.add(OPERATOR, name, "secret"));
    valueOf(await users.grantRole(OPERATOR, name, "dev"));
    valueOf(await leases.grant(await logIn(name, "secret"), { id, ttlMs: 60_000 }));
  }
  valueOf(await users.delete(OPERATOR, "ann"));
  await withLimits({ recordsMax: 1 }, async () => valueOf(await users.delete(OPERATOR, "eve")));
  assert.deepEqual(kept(), ["ann"]);
  valueOf(await leases.revoke(await logIn("bob", "secret"), 1n));
  valueOf(await users.delete(OPERATOR, "bob"));
  assert.deepEqual(kept(), ["bob"]);
});
