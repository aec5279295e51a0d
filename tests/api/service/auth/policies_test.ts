/** Access control by a policy, and changes of the policy. */

import assert from "node:assert/strict";
import { err, limits, ok, type Result, utf8 } from "../../../../src/base/mod.ts";
import { parsePolicy, type RuleWithLocation } from "../../../../src/model/access/mod.ts";
import type { ClusterStatus } from "../../../../src/node/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import {
  Authentication,
  type Caller,
  GuardedAccess,
  makeOperatorToken,
  nobody,
  PolicyInForce,
  Service,
  type ServiceError,
} from "../../../../src/api/service/mod.ts";
import { FakeReplica } from "../../../support/fake_replica.ts";
import { MemoryLog } from "../../../support/memory_log.ts";
import { SeededRandom } from "../../../support/seeded_random.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";
import { valueOf } from "../../../support/value_of.ts";

const ANN: Caller = { name: "ann", roles: [] };
const hash = nativeHash();

type Options = { readonly required?: boolean; readonly file?: string };

async function setUp({ required = true, file }: Options = {}) {
  const replica = new FakeReplica();
  const clock = new VirtualClock();
  const log = new MemoryLog();
  const random = new SeededRandom(1);
  const given = { next: read(file ?? "") };
  const files = file === undefined ? undefined : () => given.next;
  const policy = valueOf(await PolicyInForce.open({ replica, log, files }));
  const operator = makeOperatorToken({ random, hash });
  const authentication = new Authentication({ replica, hash, required, operator });
  const access = new GuardedAccess(authentication, policy);
  return {
    replica,
    clock,
    log,
    given,
    policy,
    access,
    ...new Service({ replica, clock, auth: { hash, random, log, policy, required } }).auth,
    operator: operator.text.reveal(),
    may: (caller: Caller, demand: "read" | "write", key: string) =>
      access.check(caller, demand, utf8(key))?.code ?? "yes",
    /** Waits until Casbin is loaded. */
    loaded: async () => {
      while (access.check(ANN, "read", utf8("k"))?.code === "policyLoading") {
        await new Promise<void>((resolve) => void policy.changes.listen(resolve));
      }
    },
  };
}

function read(text: string): Result<readonly RuleWithLocation[], string> {
  return parsePolicy("policy.csv", text);
}

function codeOf(result: Result<unknown, ServiceError>): string {
  return result.ok ? "done" : result.error.code;
}

Deno.test("below level 5, GuardedAccess allows everything while there is no policy", async () => {
  const open = await setUp({ required: false });
  assert.equal(open.may(nobody, "write", "k"), "yes");
  const { may, access } = await setUp();
  assert.equal(may(ANN, "write", "k"), "yes");
  assert.equal(access.check(ANN, "admin"), null);
  assert.equal(access.checkRange(ANN, "write", { start: utf8("a"), end: null }), null);
  assert.equal(valueOf(access.readable(ANN, "read")).includes, null);
  assert.equal(may(nobody, "read", "k"), "unauthenticated");
  assert.equal(codeOf(access.readable(nobody, "read")), "unauthenticated");
});

Deno.test("GuardedAccess refuses what no rule allows, and names the permission", async () => {
  const { access, may } = await setUp({ file: "p, ann, app/, write\np, role:ops, *, admin" });
  assert.equal(may(ANN, "write", "app/x"), "yes");
  assert.equal(may(ANN, "write", "ap"), "forbidden");
  assert.equal(may(ANN, "read", "app/x"), "forbidden");
  assert.deepEqual(access.check(ANN, "write", utf8(`b\n${"x".repeat(99)}`)), {
    code: "forbidden",
    effect: "none",
    permission: "write",
    detail: `The policy does not give ann the permission "write" for the key ` +
      `"b\\u{a}${"x".repeat(62)}…".`,
  });
  assert.equal(access.check(ANN, "admin")?.permission, "admin");
  assert.equal(access.check({ name: "x", roles: ["ops"] }, "admin"), null);
  const range = (start: string, end: string) =>
    access.checkRange(ANN, "write", { start: utf8(start), end: utf8(end) });
  assert.equal(range("app/", "app0"), null);
  assert.equal(range("app/", "app1")?.permission, "write");
  const { includes } = valueOf(access.readable(ANN, "read"));
  assert.equal(includes?.(utf8("app/x")), false);
  assert.deepEqual(valueOf(access.readable(ANN, "read")).ranges(), []);
  assert.equal(may(nobody, "write", "app/x"), "unauthenticated");
});

Deno.test("GuardedAccess allows everything to the operator of the node, but not to others with that name", async () => {
  const { access, operator, may } = await setUp({ file: "" });
  const caller = valueOf(access.identify({ authorization: `Bearer ${operator}` }));
  assert.equal(may(caller, "write", "k"), "yes");
  assert.equal(access.check(caller, "admin"), null);
  assert.equal(valueOf(access.readable(caller, "watch")).includes, null);
  assert.equal(may({ name: "operator", roles: [] }, "write", "k"), "forbidden");
});

Deno.test("Policies.add() and remove() take effect at once, and are logged with their author", async () => {
  const { policies, may, access, log, loaded, replica } = await setUp();
  const before = access.version;
  const added = valueOf(await policies.add(ANN, "p, ann,app/,write"));
  assert.deepEqual(added, { rule: "p, ann, app/, write", revision: 1, pending: [] });
  assert.ok(access.version > before);
  await loaded();
  assert.equal(may(ANN, "write", "app/x"), "yes");
  assert.equal(may(ANN, "write", "other"), "forbidden");
  valueOf(await policies.add(ANN, "p, ann, other, write"));
  assert.equal(may(ANN, "write", "other"), "yes", "with no turn between");
  assert.equal(codeOf(await policies.add(ANN, "p, ann, other, write")), "policyExists");
  assert.equal(codeOf(await policies.add(ANN, "p, ann, other, writ")), "policyInvalid");
  valueOf(await policies.remove({ name: "bob", roles: [] }, "p, ann, other, write"));
  assert.equal(may(ANN, "write", "other"), "forbidden");
  assert.equal(codeOf(await policies.remove(ANN, "p, ann, other, write")), "policyMissing");
  assert.deepEqual(log.of("policy rule removed").map(({ fields }) => fields), [
    { rule: "p, ann, other, write", by: "bob", revision: 4 },
  ]);
  assert.equal(log.of("policy rule added").length, 2);
  replica.recordsFull = true;
  assert.equal(codeOf(await policies.add(ANN, "p, ann, *, read")), "recordsFull");
});

Deno.test("Policies.add() refuses rules if clients need not authenticate, and limits their number", async () => {
  const open = await setUp({ required: false });
  assert.equal(codeOf(await open.policies.add(nobody, "p, ann, *, read")), "policyInvalid");
  const { replica, policies } = await setUp();
  const rules = Array.from({ length: limits.policyRulesMax }, (_, i) => {
    const body = utf8(`p, ann, k${i}, read`);
    return { kind: "setRecord", of: "policy", name: `r${i}`, body } as const;
  });
  // Many at a time, because the policy is built again after each change.
  while (rules.length > 0) replica.change(...rules.splice(0, 100));
  assert.equal(codeOf(await policies.add(ANN, "p, ann, *, read")), "recordsFull");
});

Deno.test("with keepAdmin, nobody loses the permission admin by their own change", async () => {
  const { policies } = await setUp({ file: "" });
  const keepAdmin = { keepAdmin: true };
  valueOf(await policies.add(ANN, "p, ann, *, admin"));
  assert.equal(
    codeOf(await policies.add(ANN, "p, ann, *, admin, deny", keepAdmin)),
    "policyLocksOut",
  );
  assert.equal(codeOf(await policies.remove(ANN, "p, ann, *, admin", keepAdmin)), "policyLocksOut");
  valueOf(await policies.add(ANN, "p, role:ops, *, admin", keepAdmin));
  valueOf(await policies.remove({ ...ANN, roles: ["ops"] }, "p, ann, *, admin", keepAdmin));
});

Deno.test("Policies.add() waits for the members that can be reached", async () => {
  const { policies, replica, clock } = await setUp();
  const member = (id: string, applied: number | null): ClusterStatus["members"][number] => ({
    id,
    peerAddress: "",
    clientAddress: "",
    role: "voter",
    isVoter: true,
    reachable: applied !== null,
    ...applied !== null && { status: { ...replica.status(), applied } },
  });
  replica.members = [member("n1", 1), member("n2", 0), member("n3", null)];
  let done = false;
  const adding = policies.add(ANN, "p, ann, *, read").finally(() => done = true);
  await clock.advance(100);
  assert.equal(done, false, "n2 can still catch up");
  replica.members = [member("n1", 1), member("n2", 1), member("n3", null)];
  await clock.advance(100);
  assert.deepEqual(valueOf(await adding).pending, ["n3"]);
});

Deno.test("PolicyInForce combines the rules of files and cluster, and keeps them if a reload fails", async () => {
  const { policy, policies, given, may, log } = await setUp({ file: "p, ann, a, read" });
  valueOf(await policies.add(ANN, "p, ann, b, read"));
  assert.deepEqual(["a", "b", "c"].map((key) => may(ANN, "read", key)), [
    "yes",
    "yes",
    "forbidden",
  ]);

  given.next = read("p, ann, a, read\np, ann, c, read");
  policy.reload();
  assert.equal(may(ANN, "read", "c"), "yes");
  assert.deepEqual(log.of("policy reloaded").map(({ fields }) => fields), [
    { added: 1, removed: 0, rules: 2 },
  ]);
  given.next = read("p, ann, c, reed");
  policy.reload();
  assert.equal(may(ANN, "read", "c"), "yes");
  assert.equal(log.of("policy not reloaded").length, 1);
  const view = valueOf(await policies.list(ANN));
  assert.match(view.trouble ?? "", /^policy\.csv:1: "reed" is not an action/);
  assert.deepEqual(view.rules, [
    { rule: "p, ann, a, read", source: "policy.csv:1" },
    { rule: "p, ann, c, read", source: "policy.csv:2" },
    { rule: "p, ann, b, read", source: "cluster" },
  ]);
  given.next = read("");
  policy.reload();
  const emptied = valueOf(await policies.list(ANN));
  assert.deepEqual([emptied.trouble, emptied.inForce, emptied.rules.length], [null, true, 1]);
  assert.equal(may(ANN, "read", "c"), "forbidden");
});

Deno.test("PolicyInForce.open() fails with the error in the files", async () => {
  const options = { replica: new FakeReplica(), log: new MemoryLog() };
  const opened = await PolicyInForce.open({ ...options, files: () => err("policy.csv:1: bad") });
  assert.deepEqual(opened, { ok: false, error: "policy.csv:1: bad" });
  const empty = valueOf(await PolicyInForce.open({ ...options, files: () => ok([]) }));
  assert.ok(empty.exists, "an empty file allows nothing");
});

Deno.test("Policies.test() returns the decision and its rule, and uses the roles of the token", async () => {
  const { policies, tokens } = await setUp({
    file: "p, role:ops, app/, consume\np, ci, *, read, deny",
  });
  valueOf(await tokens.create(ANN, { name: "bot", roles: ["ops"] }));
  const test = async (name: string, roles: string[], action: "read" | "watch", key: string) =>
    valueOf(await policies.test(ANN, { name, roles, action, key: utf8(key) }));
  const by = { rule: "p, role:ops, app/, consume", source: "policy.csv:1" };
  assert.deepEqual(await test("bot", [], "watch", "app/1"), {
    allowed: true,
    roles: ["ops"],
    by,
    inForce: true,
    credentials: [{ kind: "token", allowed: true, roles: ["ops"], by }],
  });
  assert.deepEqual((await test("cd", ["ops"], "watch", "app/1")).by, by);
  const denied = await test("ci", ["ops"], "read", "app/1");
  assert.deepEqual([denied.allowed, denied.by?.source], [false, "policy.csv:2"]);
  assert.equal((await test("bot", [], "read", "other")).by, null);
  const open = await setUp();
  const answer = valueOf(
    await open.policies.test(ANN, { name: "x", roles: [], action: "admin" }),
  );
  assert.deepEqual([answer.allowed, answer.inForce], [true, false]);
});

Deno.test("GuardedAccess hides all keys from a caller whose token was revoked", async () => {
  const { access, tokens } = await setUp();
  const created = valueOf(await tokens.create(ANN, { name: "bot", roles: [] }));
  const { token } = created;
  const caller = valueOf(access.identify({ authorization: `Bearer ${token.reveal()}` }));
  const { version } = access;
  let notified = 0;
  access.changes.listen(() => notified++);
  assert.equal(valueOf(access.readable(caller, "watch")).bounds, null);
  valueOf(await tokens.revoke(ANN, "bot"));
  assert.ok(access.version > version && notified > 0);
  assert.equal(codeOf(access.readable(caller, "watch")), "unauthenticated");
  valueOf(await tokens.create(ANN, { name: "bot", roles: [] }));
  assert.equal(codeOf(access.readable(caller, "watch")), "unauthenticated", "another of this name");
});

Deno.test("a name with a space does not share the permissions of a name with a role", async () => {
  const file = "p, ann, a, read\np, role:ops, b, read\np, ann role:ops, c, read";
  const { may } = await setUp({ file });
  assert.equal(may({ name: "ann", roles: ["ops"] }, "read", "b"), "yes");
  const other = { name: "ann role:ops", roles: [] };
  const answers = ["a", "b", "c"].map((key) => may(other, "read", key));
  assert.deepEqual(answers, ["forbidden", "forbidden", "yes"]);
});

Deno.test("Policies.add() takes any name, up to a length", async () => {
  const { policies } = await setUp();
  const add = async (rule: string) => codeOf(await policies.add(ANN, rule, { timeoutMs: 0 }));
  const rules = ["p, system:apiserver, *, read", "g, Zoë, role:ops"];
  for (const rule of rules) assert.equal(await add(rule), "done");
  assert.equal(await add(`p, ann, ${"é".repeat(1_000)}, read`), "policyInvalid");
});

Deno.test("the log names the rules of files at the start, and those that a reload changes", async () => {
  const [replica, log] = [new FakeReplica(), new MemoryLog()];
  let text = "p, ann, a/, read";
  const files = () => parsePolicy("policy.csv", text);
  const policy = valueOf(await PolicyInForce.open({ replica, log, files }));
  text = "p, ann, *, admin";
  await policy.reload();
  assert.deepEqual(
    log.lines.slice(0, 3).map(({ event, fields }) => `${event}: ${fields["rule"]}`),
    [
      "policy rule loaded: p, ann, a/, read",
      "policy rule removed: p, ann, a/, read",
      "policy rule added: p, ann, *, admin",
    ],
  );
});
