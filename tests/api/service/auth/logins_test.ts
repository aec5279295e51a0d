/** Invitations for users, and the rules that come and go with a token. */

import assert from "node:assert/strict";
import { limits, utf8 } from "../../../../src/base/mod.ts";
import { correctTimeCommand } from "../../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import {
  Authentication,
  type Caller,
  EndingCredentials,
  GuardedAccess,
  PolicyInForce,
  Service,
} from "../../../../src/api/service/mod.ts";
import { FakeReplica } from "../../../support/fake_replica.ts";
import { MemoryLog } from "../../../support/memory_log.ts";
import { SeededRandom } from "../../../support/seeded_random.ts";
import { errorOf, valueOf } from "../../../support/value_of.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";
import { until } from "../../../support/wait.ts";

const ROOT: Caller = { name: "root", roles: [] };
const LATER = 5_000;
const [MINE, THEIRS] = ["a".repeat(32), "b".repeat(32)];

async function setUp({ level = 3, required = true } = {}) {
  const replica = new FakeReplica();
  if (level > 1) await replica.raiseLevel(level, LATER);
  const [hash, log] = [nativeHash(), new MemoryLog()];
  const policy = valueOf(await PolicyInForce.open({ replica, log }));
  const random = new SeededRandom(1);
  const parts = { replica, clock: new VirtualClock(), hash, random, log, policy, required };
  const access = new GuardedAccess(new Authentication(parts), policy);
  const { clock } = parts;
  const { auth, quotas } = new Service({ replica, clock, auth: parts });
  const { tokens, logins, policies } = auth;
  const callerOf = ({ token }: { token: { reveal(): string } }) =>
    valueOf(access.identify({ authorization: `Bearer ${token.reveal()}` }));
  return {
    ...{ replica, log, tokens, logins, callerOf, policies, quotas, access },
    create: async (
      name: string,
      more: { prefixes?: string[]; readOnly?: boolean; lifetimeMs?: number } = {},
    ) => valueOf(await tokens.create(ROOT, { name, roles: [], ...more })),
    invite: async (name: string, by = ROOT) => {
      const { secret } = valueOf(await logins.invite(by, { name, roles: ["ops"] }));
      return { name, secret: secret.reveal(), nonce: MINE };
    },
    /** The actions that the holder of a token may do with a key. */
    allowed: async (token: Parameters<typeof callerOf>[0], key: string) => {
      await until("the policy", () => policy.permissions().ok);
      return (["read", "watch", "write", "admin"] as const).filter((action) =>
        access.check(callerOf(token), action, action === "admin" ? undefined : utf8(key)) === null
      ).join();
    },
  };
}

/** With a stamp, the gate reports an outdated change instead of trying it again. */
function stamp({ origin, state }: FakeReplica) {
  return { asOf: `${origin}.${state.applied}` };
}

Deno.test("an invitation gives one token: again for the same nonce, and none for another", async () => {
  const { invite, logins, callerOf, replica, log } = await setUp();
  const login = await invite("ann");
  const stored = (replica.state.record("login", "ann")?.body as Uint8Array).toHex();
  assert.ok(!stored.includes(utf8(login.secret).toHex()));
  const [first, second, repeated] = await Promise.all(
    [MINE, THEIRS, MINE].map((nonce) => logins.redeem({ ...login, nonce })),
  );
  const { token } = valueOf(first!);
  assert.equal(errorOf(second!).code, "loginRefused");
  assert.equal(valueOf(repeated!).token.reveal(), token.reveal());
  assert.equal(valueOf(await logins.redeem(login)).token.reveal(), token.reveal());
  assert.deepEqual([callerOf({ token }).name, callerOf({ token }).roles], ["ann", ["ops"]]);
  assert.deepEqual(valueOf(await logins.list(ROOT)), []);
  for (const secret of [login.secret, MINE, token.reveal()]) {
    assert.ok(!JSON.stringify(log.lines).includes(secret));
  }
});

Deno.test("a repeated login gets the token whose answer was lost, and never a revoked one", async () => {
  const { invite, logins, tokens } = await setUp();
  const login = await invite("ann");
  valueOf(await logins.redeem(login));
  valueOf(await tokens.revoke(ROOT, "ann"));
  assert.equal(errorOf(await logins.redeem(login)).code, "loginRefused");
  assert.deepEqual(valueOf(await tokens.list(ROOT)), []);
});

Deno.test("an invitation ends by time, revocation, replacement, its author's token and a restore", async () => {
  type World = Awaited<ReturnType<typeof setUp>>;
  const ends: [RegExp, (world: World) => unknown][] = [
    [/has expired/, ({ replica }) => replica.clusterTimeMs += limits.loginMs],
    [/has ended/, ({ tokens }) => tokens.revoke(ROOT, "ann")],
    [/has ended/, ({ invite }) => invite("ann")],
    [/token that was revoked/, async ({ tokens, create }) => {
      await tokens.revoke(ROOT, "boss");
      await create("boss");
    }],
    [/restored/, ({ replica }) => replica.origin = "another"],
  ];
  for (const [reason, end] of ends) {
    const world = await setUp();
    const login = await world.invite("ann", world.callerOf(await world.create("boss")));
    const [open] = valueOf(await world.logins.list(ROOT));
    assert.deepEqual([open?.name, open?.author], ["ann", "boss"]);
    await end(world);
    assert.match(errorOf(await world.logins.redeem(login)).detail, reason);
    assert.ok(!valueOf(await world.logins.list(ROOT)).some(({ id }) => id === open?.id));
  }
});

Deno.test("a login fails if the author's token is revoked while its command is on the way", async () => {
  const { invite, create, callerOf, logins, replica } = await setUp();
  const login = await invite("ann", callerOf(await create("boss")));
  const execute = replica.execute.bind(replica);
  replica.execute = (command, deadlineAt) => {
    replica.change({ kind: "deleteRecord", of: "token", name: "boss" });
    return execute(command, deadlineAt);
  };
  assert.match(errorOf(await logins.redeem(login)).detail, /token that was revoked/);
});

Deno.test("a certificate that was revoked while its request waited invites nobody", async () => {
  const { logins } = await setUp();
  const caller = { name: "boss", roles: [], fingerprint: "00" };
  const invited = await logins.invite(caller, { name: "ann", roles: [] });
  assert.equal(errorOf(invited).code, "unauthenticated");
});

Deno.test("wrong secrets get one answer for all names, share their reads, and write nothing", async () => {
  const { invite, create, logins, replica } = await setUp();
  await create("ci");
  await invite("ann");
  const [reads, writes] = [replica.linearizeCalls, replica.commands.length];
  const names = Array.from({ length: 300 }, (_, at) => ["ann", "ci", "nobody"][at % 3] as string);
  const answers = await Promise.all(
    names.map((name) => logins.redeem({ name, secret: "wrong", nonce: MINE })),
  );
  assert.equal(new Set(answers.map((answer) => JSON.stringify(errorOf(answer)))).size, 1);
  assert.deepEqual([replica.linearizeCalls - reads, replica.commands.length - writes], [2, 0]);
  replica.failure = { code: "noLeader", effect: "none", reason: "n2 is silent", leader: "n2" };
  const failed = errorOf(await logins.redeem({ name: "ann", secret: "x", nonce: MINE }));
  assert.ok(failed.code === "timeout" && !JSON.stringify(failed).includes("n2"));
});

Deno.test("a node that is behind catches up before it refuses an invitation", async () => {
  const { invite, logins, replica } = await setUp();
  const login = await invite("ann");
  const { body } = replica.state.record("login", "ann")!;
  replica.change({ kind: "deleteRecord", of: "login", name: "ann" });
  const gate = Promise.withResolvers<void>();
  replica.gate = gate.promise;
  const redeeming = logins.redeem(login);
  replica.change({ kind: "setRecord", of: "login", name: "ann", body });
  gate.resolve();
  valueOf(await redeeming);
});

Deno.test("a name has a token or an invitation, and ended invitations are deleted", async () => {
  const { invite, create, logins, tokens, replica } = await setUp();
  await create("ci");
  assert.equal(
    errorOf(await logins.invite(ROOT, { name: "ci", roles: [] })).code,
    "tokenExists",
  );
  for (const name of ["ann", "bob"]) await invite(name);
  assert.equal(
    errorOf(await tokens.create(ROOT, { name: "ann", roles: [] })).code,
    "tokenExists",
  );
  replica.clusterTimeMs += limits.loginMs;
  await create("ann");
  await invite("eve");
  assert.deepEqual(replica.state.records("login").map(({ name }) => name), ["eve"]);
});

Deno.test("setting cluster time back leaves an invitation the time that it had", async () => {
  const { invite, logins, replica } = await setUp();
  replica.clusterTimeMs = 10 * limits.loginMs;
  const login = await invite("ann");
  const nowMs = replica.clusterTimeMs;
  replica.change(...correctTimeCommand(replica.state, nowMs, -nowMs).mutations);
  replica.clusterTimeMs = limits.loginMs - 1;
  assert.deepEqual(valueOf(await logins.list(ROOT)).map((one) => one.expiresMs), [limits.loginMs]);
  replica.clusterTimeMs++;
  assert.match(errorOf(await logins.redeem(login)).detail, /has expired/);
});

Deno.test("a late request neither replaces a newer invitation nor brings one back", async () => {
  const { invite, logins, tokens, replica } = await setUp();
  const late = stamp(replica);
  const again = async () =>
    errorOf(await logins.invite(ROOT, { name: "ann", roles: [] }, late)).code;
  await invite("ann");
  assert.equal(await again(), "outdated");
  assert.equal(errorOf(await tokens.revoke(ROOT, "ann", late)).code, "tokenMissing");
  valueOf(await tokens.revoke(ROOT, "ann"));
  assert.equal(await again(), "outdated");
});

Deno.test("the lifetime of an invitation has limits", async () => {
  const { logins } = await setUp();
  const invite = (ttlMs: number) => logins.invite(ROOT, { name: "ann", roles: [], ttlMs });
  for (const ttlMs of [0, -1, 0.5, limits.loginMsMax + 1]) {
    assert.equal(errorOf(await invite(ttlMs)).code, "tokenInvalid");
  }
  assert.equal(valueOf(await invite(limits.loginMsMax)).expiresMs, limits.loginMsMax);
});

Deno.test("a token for a prefix is one command", async () => {
  const { create, allowed, replica } = await setUp();
  const before = replica.commands.length;
  const ci = await create("ci", { prefixes: ["app/", "a, b*c/ü"] });
  assert.equal(replica.commands.length, before + 1);
  const reader = await create("reader", { prefixes: ["*"], readOnly: true });
  assert.equal(await allowed(ci, "app/x"), "read,watch,write");
  assert.equal(await allowed(ci, "a, b*c/üx"), "read,watch,write");
  assert.equal(await allowed(ci, "apple"), "");
  assert.equal(await allowed(reader, "apple"), "read,watch");
});

Deno.test("below level 5, revoking tokens never removes the last rules, which would allow everything", async () => {
  const { create, tokens, allowed, replica } = await setUp();
  for (const name of ["a", "b"]) await create(name, { prefixes: [`${name}/`] });
  const other = await create("other");
  replica.gate = Promise.resolve(); // Both are planned before either is applied.
  const answers = await Promise.all(
    ["a", "b"].map((name) => tokens.revoke(ROOT, name, stamp(replica))),
  );
  assert.equal(errorOf(answers[1]!).code, "outdated");
  assert.equal(valueOf(await tokens.revoke(ROOT, "b")).rules, undefined);
  assert.equal(await allowed(other, "b/x"), "");
});

Deno.test("a token for a prefix is refused as a whole if its rules are", async () => {
  const cases: [Parameters<typeof setUp>[0], string[], RegExp][] = [
    [{}, [""], /is empty/],
    [{}, ["app/*"], /remove the \*/],
    [{}, ["\ud800"], /not valid Unicode/],
    [{}, [",".repeat(2_000)], /too long/],
    [{}, [..."123456789"], /at most 8 prefixes/],
    [{ required: false }, ["app/"], /access\.clients/],
  ];
  for (const [options, prefixes, reason] of cases) {
    const { tokens, replica } = await setUp(options);
    const refused = await tokens.create(ROOT, { name: "ci", roles: [], prefixes });
    assert.match(errorOf(refused).detail, reason);
    assert.deepEqual([...replica.state.records("token"), ...replica.state.records("policy")], []);
  }
});

Deno.test("a late request does not undo a later change of a quota", async () => {
  const { tokens, quotas, replica } = await setUp({ level: 4 });
  const [late, prefix] = [stamp(replica), utf8("a/")];
  const token = { name: "ci", roles: [], prefixes: ["a/"], quotaBytes: 1 };
  for (const quotaBytes of [2, null]) {
    valueOf(await quotas.set(ROOT, { prefix, quotaBytes }));
    assert.equal(errorOf(await quotas.set(ROOT, { prefix, quotaBytes: 1 }, late)).code, "outdated");
    assert.equal(errorOf(await tokens.create(ROOT, token, late)).code, "outdated");
    assert.ok(!(await quotas.set(ROOT, { prefix, quotaBytes: null }, late)).ok);
  }
});

Deno.test("a correction of the clock neither shortens nor revives a token", async () => {
  const { create, access, replica, tokens } = await setUp({ level: 4 });
  const dayMs = replica.clusterTimeMs = 86_400_000;
  const { token } = await create("ci", { lifetimeMs: 1_000 });
  const isValid = () => access.identify({ authorization: `Bearer ${token.reveal()}` }).ok;
  const correct = (byMs: number) => {
    replica.change(...correctTimeCommand(replica.state, replica.clusterTimeMs, byMs).mutations);
    replica.clusterTimeMs += byMs;
  };
  correct(dayMs);
  assert.equal(valueOf(await tokens.list(ROOT))[0]?.endsAtMs, 2 * dayMs + 1_000);
  replica.clusterTimeMs += 999;
  assert.ok(isValid());
  replica.clusterTimeMs++;
  assert.ok(!isValid());
  replica.clusterTimeMs -= 500;
  correct(-2 * dayMs);
  assert.ok(!isValid());
});

Deno.test("a node that has started with a wrong clock accepts tokens once it knows the time", async () => {
  const { create, access, replica } = await setUp({ level: 4 });
  const { token } = await create("ci", { lifetimeMs: 60_000 });
  for (const [timeMs, isValid] of [[1e9, false], [0, true], [60_000, false]] as const) {
    replica.clusterTimeMs = timeMs;
    assert.equal(access.identify({ authorization: `Bearer ${token.reveal()}` }).ok, isValid);
  }
});

Deno.test("an invitation ends when the token of its author expires", async () => {
  const { create, invite, callerOf, logins, replica } = await setUp({ level: 4 });
  const login = await invite("ann", callerOf(await create("boss", { lifetimeMs: 1_000 })));
  replica.clusterTimeMs += 1_000;
  assert.match(errorOf(await logins.redeem(login)).detail, /a token that has expired/);
});

Deno.test("tokens that have ended do not hide the one that ends next", async () => {
  const { create, replica } = await setUp({ level: 4 });
  for (let at = 1; at <= 20; at++) await create(`t${at}`, { lifetimeMs: at });
  const listed = new EndingCredentials(replica).list(10, new Map());
  assert.deepEqual(listed.map(({ expiresMs }) => expiresMs), [6, 7, 8, 9, 10, 11, 12, 13, 14, 15]);
});
