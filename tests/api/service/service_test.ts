import assert from "node:assert/strict";
import {
  ChangeNotifier,
  latin1Text,
  limits,
  ok,
  type Result,
  utf8,
} from "../../../src/base/mod.ts";
import type { Failure } from "../../../src/node/mod.ts";
import { openAccess } from "../../../src/api/service/access.ts";
import {
  type Access,
  type Action,
  Administration,
  type Caller,
  type KeyValue,
  nobody,
  refusal,
  Service,
  type ServiceError,
} from "../../../src/api/service/mod.ts";
import type { NodeStatus } from "../../../src/model/wire/mod.ts";
import { authOptions } from "../../support/auth_options.ts";
import { FakeReplica } from "../../support/fake_replica.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const KEY = Uint8Array.of(1, 2, 3);
const VALUE = Uint8Array.of(9);

function setUp(
  options: { valueBytesMax?: number; requestTimeoutMs?: number; access?: Access } = {},
) {
  const replica = new FakeReplica();
  const clock = new VirtualClock();
  return { replica, clock, service: new Service({ replica, clock, ...options }) };
}

function failure(code: Failure["code"], effect: Failure["effect"]): Failure {
  return { code, effect, reason: "because", leader: "n2" };
}

Deno.test("Service.read() returns the item of Service.put(), with its revision", async () => {
  const { service } = setUp();
  const put = await service.put(nobody, { key: KEY, value: VALUE, contentType: "text/plain" });
  assert.deepEqual(put, { ok: true, value: { revision: 1, created: true } });
  const again = await service.put(nobody, { key: KEY, value: VALUE, contentType: "" });
  assert.deepEqual(again, { ok: true, value: { revision: 2, created: false } });
  const read = await service.read(nobody, KEY, { consistency: "linearizable" });
  assert.ok(read.ok);
  assert.deepEqual(read.value.item?.value, VALUE);
  assert.equal(read.value.item?.revision, 2);
  assert.equal(read.value.consistency, "linearizable");
});

Deno.test("Service.delete() returns whether there was an item", async () => {
  const { service, replica } = setUp();
  replica.store("\x01\x02\x03", VALUE);
  assert.deepEqual(await service.delete(nobody, KEY), {
    ok: true,
    value: { revision: 2, existed: true },
  });
  assert.deepEqual(await service.delete(nobody, KEY), {
    ok: true,
    value: { revision: 3, existed: false },
  });
});

Deno.test("Service.read() confirms leadership only for linearizable reads", async () => {
  const { service, replica } = setUp();
  replica.failure = failure("noLeader", "none");
  const stale = await service.read(nobody, KEY, { consistency: "stale" });
  assert.deepEqual(stale, { ok: true, value: { item: null, consistency: "stale" } });
  assert.equal(replica.linearizeCalls, 0);
  const linearizable = await service.read(nobody, KEY, { consistency: "linearizable" });
  assert.equal(linearizable.ok, false);
  assert.equal(replica.linearizeCalls, 1);
});

Deno.test("Service.put() enforces the limits of keys, values and content types", async () => {
  const { service, replica } = setUp({ valueBytesMax: 10 });
  const codeOf = async (keyBytes: number, valueBytes: number, contentType: string) => {
    const key = new Uint8Array(keyBytes);
    const put = await service.put(nobody, { key, value: new Uint8Array(valueBytes), contentType });
    return put.ok ? "ok" : put.error.code;
  };
  const { keyBytesMax, contentTypeBytesMax } = limits;
  assert.equal(await codeOf(0, 1, ""), "keyEmpty");
  assert.equal(await codeOf(1, 1, ""), "ok");
  assert.equal(await codeOf(keyBytesMax - 1, 1, ""), "ok");
  assert.equal(await codeOf(keyBytesMax, 1, ""), "ok");
  assert.equal(await codeOf(keyBytesMax + 1, 1, ""), "keyTooLong");
  assert.equal(await codeOf(1, 9, ""), "ok");
  assert.equal(await codeOf(1, 10, ""), "ok");
  assert.equal(await codeOf(1, 11, ""), "valueTooLarge");
  assert.equal(await codeOf(1, 1, "x".repeat(contentTypeBytesMax - 1)), "ok");
  assert.equal(await codeOf(1, 1, "x".repeat(contentTypeBytesMax)), "ok");
  assert.equal(await codeOf(1, 1, "x".repeat(contentTypeBytesMax + 1)), "contentTypeInvalid");
  assert.equal(replica.commands.length, 7, "what was refused never reached the replica");
});

Deno.test("Service.put() refuses content types that could add headers to a response", async () => {
  const { service } = setUp();
  const bad = [
    "a\r\nb",
    "a\nb",
    "\r",
    "a\0",
    "\x7f",
    "é",
    " a",
    "a ",
    "a\tb",
    "\u2028",
    "\u{1f600}",
  ];
  for (const contentType of bad) {
    const put = await service.put(nobody, { key: KEY, value: VALUE, contentType });
    assert.equal(put.ok ? "ok" : put.error.code, "contentTypeInvalid", JSON.stringify(contentType));
  }
  const good = await service.put(nobody, {
    key: KEY,
    value: VALUE,
    contentType: "text/plain; charset=utf-8",
  });
  assert.ok(good.ok);
});

Deno.test("Service.read() and delete() refuse keys that are not valid", async () => {
  const { service } = setUp();
  const long = new Uint8Array(limits.keyBytesMax + 1);
  for (const [key, code] of [[new Uint8Array(), "keyEmpty"], [long, "keyTooLong"]] as const) {
    const read = await service.read(nobody, key, { consistency: "stale" });
    const deleted = await service.delete(nobody, key);
    assert.equal(read.ok ? "" : read.error.code, code);
    assert.equal(deleted.ok ? "" : deleted.error.code, code);
  }
});

Deno.test("Service sets the deadline of each operation on the clock's scale", async () => {
  const { service, replica, clock } = setUp({ requestTimeoutMs: 700 });
  await clock.advance(1000);
  const put = { key: KEY, value: VALUE, contentType: "" };
  await service.put(nobody, put);
  await service.put(nobody, put, { timeoutMs: 50 });
  await service.put(nobody, put, { timeoutMs: 1e9 });
  await service.delete(nobody, KEY, { timeoutMs: 60 });
  await service.read(nobody, KEY, { consistency: "linearizable", timeoutMs: 70 });
  await service.ready();
  const max = limits.requestTimeoutMsMax;
  const waits = [700, 50, max, 60, 70, limits.readyTimeoutMs];
  assert.deepEqual(replica.deadlinesMs, waits.map((wait) => 1000 + wait));
});

Deno.test("Service.requestTimeoutMsMax is never below the configured time", () => {
  const configured = limits.requestTimeoutMsMax + 1;
  assert.equal(setUp({ requestTimeoutMs: configured }).service.requestTimeoutMsMax, configured);
  assert.equal(setUp().service.requestTimeoutMsMax, limits.requestTimeoutMsMax);
});

Deno.test("Service turns conditions into checks", async () => {
  const { service, replica } = setUp();
  const put = { key: KEY, value: VALUE, contentType: "" };
  const conditions = [{}, { revision: 7 }, { exists: true }, { exists: false }];
  for (const condition of conditions) await service.put(nobody, put, { conditions: condition });
  assert.deepEqual(replica.commands.map((command) => "checks" in command && command.checks), [
    [],
    [{ kind: "revision", key: KEY, revision: 7 }],
    [{ kind: "exists", key: KEY }],
    [{ kind: "revision", key: KEY, revision: 0 }],
  ]);
});

Deno.test("Service.put() and delete() report a failed condition with the current revision", async () => {
  const { service, replica } = setUp();
  const put = { key: KEY, value: VALUE, contentType: "" };
  const absent = await service.put(nobody, put, { conditions: { exists: true } });
  assert.equal(absent.ok ? "" : absent.error.code, "conditionFailed");
  assert.equal(absent.ok ? -1 : absent.error.revision, 0);
  const revision = replica.store("\x01\x02\x03", VALUE);
  for (
    const answer of [
      await service.put(nobody, put, { conditions: { exists: false } }),
      await service.delete(nobody, KEY, { conditions: { revision: revision + 1 } }),
    ]
  ) {
    assert.ok(!answer.ok);
    assert.deepEqual(answer.error, {
      code: "conditionFailed",
      effect: "none",
      detail: `The item under this key has revision ${revision}.`,
      revision,
    });
  }
});

Deno.test("Service reports the effect of a failed write exactly as the replica does", async () => {
  const { service, replica } = setUp();
  const codes = ["noLeader", "overloaded", "timeout", "leaderChanged", "diskFull", "stopping"];
  for (const code of codes as Failure["code"][]) {
    for (const effect of ["none", "unknown"] as const) {
      replica.failure = failure(code, effect);
      const expected = { code, effect, detail: "because", leader: "n2" };
      const put = await service.put(nobody, { key: KEY, value: VALUE, contentType: "" });
      const deleted = await service.delete(nobody, KEY);
      const read = await service.read(nobody, KEY, { consistency: "linearizable" });
      assert.deepEqual(put.ok ? null : put.error, expected);
      assert.deepEqual(deleted.ok ? null : deleted.error, expected);
      assert.deepEqual(read.ok ? null : read.error, { ...expected, effect: "none" });
    }
  }
});

Deno.test("Service.ready() confirms leadership once for all concurrent probes", async () => {
  const { service, replica } = setUp();
  let open = (): void => {};
  replica.gate = new Promise((resolve) => open = resolve);
  const probes = Array.from({ length: 100 }, () => service.ready());
  assert.equal(replica.linearizeCalls, 1);
  open();
  for (const probe of probes) assert.deepEqual((await probe).ok, true);
  replica.failure = failure("noLeader", "none");
  const next = await service.ready();
  assert.equal(next.ok ? "" : next.error.code, "noLeader", "a later probe asks anew");
  assert.equal(replica.linearizeCalls, 2);
});

Deno.test("Administration.clusterStatus() adds the lag of members, and asks them once for concurrent requests", async () => {
  const { service, replica } = setUp();
  const address = {
    peerAddress: "h:1",
    clientAddress: "h:2",
    role: "voter",
    isVoter: true,
  } as const;
  const status = (id: string, commit: number, applied: number): NodeStatus => ({
    ...replica.status(),
    id,
    commit,
    applied,
  });
  replica.members = [
    { id: "n1", ...address, reachable: true, status: status("n1", 10, 10) },
    { id: "n2", ...address, reachable: true, status: status("n2", 8, 7) },
    { id: "n3", ...address, reachable: false },
  ];
  const [one, other] = await Promise.all([
    service.admin.clusterStatus(nobody),
    service.admin.clusterStatus(nobody),
  ]);
  assert.ok(one.ok && other.ok);
  assert.deepEqual(one.value.members.map(({ lag }) => lag), [0, 3, null]);
  assert.equal(one.value, other.value);
  assert.equal(replica.clusterStatusCalls, 1);
  await service.admin.clusterStatus(nobody);
  assert.equal(replica.clusterStatusCalls, 2);
});

Deno.test("Service executes a write once for each idempotency key of a caller", async () => {
  const { service } = setUp();
  const put = (name: string | null, value: string) => {
    const request = { key: KEY, value: utf8(value), contentType: "" };
    return service.put({ name, roles: [] }, request, { idempotencyKey: "k1" });
  };
  assert.deepEqual(await put("ann", "1"), ok({ revision: 1, created: true }));
  assert.deepEqual(await put("ann", "1"), ok({ revision: 1, created: true, replayed: true }));
  const reused = await put("ann", "2");
  assert.equal(reused.ok ? "" : reused.error.code, "idempotencyKeyReused");
  assert.equal(reused.ok ? "" : reused.error.effect, "none");
  assert.equal((await put("bob", "2")).ok, true);

  const view = (name: string) => service.request({ name, roles: [] }, "k1");
  assert.deepEqual(await view("ann"), ok({ state: "done", atMs: 0, revision: 1 }));
  assert.deepEqual(await view("eve"), ok({ state: "notSeen", forgottenMs: 0 }));
});

Deno.test("Service repeats a refusal, and refuses idempotency keys that do not fit into a header", async () => {
  const { service } = setUp();
  const options = { idempotencyKey: "k1", conditions: { revision: 7 } };
  const [first, again] = [
    await service.delete(nobody, KEY, options),
    await service.delete(nobody, KEY, options),
  ];
  assert.ok(!first.ok && !again.ok);
  assert.equal(first.error.code, "conditionFailed");
  assert.deepEqual(again.error, { ...first.error, replayed: true });
  assert.deepEqual(
    await service.request(nobody, "k1"),
    ok({ state: "refused", atMs: 0 }),
  );
  for (const idempotencyKey of ["", "a b", "ä", "k".repeat(129), "a\nb"]) {
    const refused = await service.delete(nobody, KEY, { idempotencyKey });
    assert.equal(refused.ok ? "" : refused.error.code, "idempotencyKeyInvalid");
  }
});

/** They need no permission, or check each key, which other tests show. */
const UNCHECKED = [
  ...["turnsOf", "pools", "budget", "spareBytes", "accessVersion", "hasEnded"],
  ...["constructor", "identify", "guarded", "ready", "request", "list", "watch"],
  ...[
    "isOut",
    "departure",
    "outageMs",
    "waitFor",
    "afterBacklog",
    "outages",
    "level",
    "readRanges",
    "watchReadiness",
    "needsCredentials",
    "position",
  ],
  ...["reachesLeader", "awaitLeader", "isVoter", "compacted", "outage"],
  ...["passwords.verifierOf", "passwords.matches", "passwords.logIn"],
  "users.status", // every caller may know whether it needs credentials
  "policies.own", // and what it may do
  "auth",
  "logins.redeem", // the secret of an invitation stands for a permission
];

Deno.test("Service and its parts for operators check the permission of every operation", async () => {
  const asked: unknown[][] = [];
  const access: Access = {
    guarded: true,
    readsSince: () => 0,
    actsFor: () => true,
    isNarrowerThan: () => true,
    identify: () => ok(nobody),
    check: (caller, action, key) => {
      asked.push([caller.name, action, key]);
      return refusal("forbidden", "refused");
    },
    checkRange: () => assert.fail("no operation is about a range"),
    readable: () => assert.fail("what is filtered has tests of its own"),
    version: 0,
    changes: new ChangeNotifier(),
  };
  const replica = new FakeReplica();
  const auth = await authOptions(replica);
  const service = new Service({ replica, clock: new VirtualClock(), access, auth });
  const { admin, auth: { tokens, logins, policies, users } } = service;
  const caller: Caller = { name: "ann", roles: [] };
  const steps = [{ kind: "delete", key: KEY } as const];
  const calls: Record<string, [Action, Uint8Array | undefined, () => unknown]> = {
    read: ["read", KEY, () => service.read(caller, KEY, { consistency: "stale" })],
    put: ["write", KEY, () => service.put(caller, { key: KEY, value: VALUE, contentType: "" })],
    delete: ["write", KEY, () => service.delete(caller, KEY)],
    transact: ["write", KEY, () => service.transact(caller, { checks: [], steps, elseSteps: [] })],
    watchKeys: ["watch", KEY, () => service.watchKeys(caller, [KEY])],
    status: ["inspect", undefined, () => admin.status(caller)],
    clusterStatus: ["inspect", undefined, () => admin.clusterStatus(caller)],
    metrics: ["inspect", undefined, () => admin.metrics(caller)],
    backup: ["admin", undefined, () => admin.backup(caller)],
    finishUpgrade: ["admin", undefined, () => admin.finishUpgrade(caller)],
    syncClock: ["admin", undefined, () => admin.syncClock(caller)],
    eraseHistory: ["admin", undefined, () => admin.eraseHistory(caller)],
    drain: ["admin", undefined, () => admin.drain(caller, "n1")],
    endDrain: ["admin", undefined, () => admin.endDrain(caller, "n1")],
    moveLeader: ["admin", undefined, () => admin.moveLeader(caller, "n1", {})],
    keys: ["inspect", undefined, () => admin.keys(caller)],
    reloadKeys: ["admin", undefined, () => admin.reloadKeys(caller)],
    "tokens.list": ["admin", undefined, () => tokens.list(caller)],
    "tokens.create": ["admin", undefined, () => tokens.create(caller, { name: "ci", roles: [] })],
    "tokens.revoke": ["admin", undefined, () => tokens.revoke(caller, "ci")],
    "logins.list": ["admin", undefined, () => logins.list(caller)],
    "logins.invite": ["admin", undefined, () => logins.invite(caller, { name: "bob", roles: [] })],
    "quotas.list": ["inspect", undefined, () => service.quotas.list(caller)],
    "quotas.set": [
      "admin",
      undefined,
      () => service.quotas.set(caller, { prefix: KEY, quotaBytes: 1 }),
    ],
    "policies.list": ["admin", undefined, () => policies.list(caller)],
    "policies.add": ["admin", undefined, () => policies.add(caller, "p, ann, *, read")],
    "policies.remove": ["admin", undefined, () => policies.remove(caller, "p, ann, *, read")],
    "policies.test": [
      "admin",
      undefined,
      () => policies.test(caller, { name: "ann", roles: [], action: "admin" }),
    ],
  };
  const ofUsers = {
    enable: () => users.enable(caller),
    disable: () => users.disable(caller),
    list: () => users.list(caller),
    roles: () => users.roles(caller, "bob"),
    add: () => users.add(caller, "bob", "secret"),
    setPassword: () => users.setPassword(caller, "ann", "secret"),
    delete: () => users.delete(caller, "bob"),
    grantRole: () => users.grantRole(caller, "ann", "root"),
    revokeRole: () => users.revokeRole(caller, "bob", "dev"),
    listRoles: () => users.listRoles(caller),
    permissions: () => users.permissions(caller, "dev"),
    addRole: () => users.addRole(caller, "dev"),
    deleteRole: () => users.deleteRole(caller, "dev"),
    grantPermission: () =>
      users.grantPermission(caller, "dev", { keys: KEY, reads: true, writes: true }),
    revokePermission: () => users.revokePermission(caller, "dev", KEY),
  };
  for (const [name, call] of Object.entries(ofUsers)) {
    calls[`users.${name}`] = ["admin", undefined, call];
  }
  const methods = [Service.prototype, Administration.prototype].flatMap(Object.getOwnPropertyNames);
  for (const [part, object] of Object.entries({ ...service.auth, quotas: service.quotas })) {
    const names = Object.getOwnPropertyNames(Object.getPrototypeOf(object));
    methods.push(
      ...names.filter((name) => name !== "constructor").map((name) => `${part}.${name}`),
    );
  }
  for (const name of methods) {
    if (UNCHECKED.includes(name)) continue;
    const [permission, key, call] = calls[name] ?? assert.fail(`${name} is not called here`);
    const answer = await call() as Result<unknown, ServiceError>;
    assert.ok(!answer.ok, name);
    assert.match(answer.error.detail, /^(then\[0\]: )?refused$/);
    // The permission is also checked before a password is hashed.
    const times = ["users.add", "users.setPassword"].includes(name) ? 2 : 1;
    assert.deepEqual(asked.splice(0), Array(times).fill(["ann", permission, key]), name);
  }
  assert.equal(replica.linearizeCalls + replica.clusterStatusCalls, 0);
});

Deno.test("readRanges() leaves out what the caller may not read, and refuses a hidden range", async () => {
  const ranges = () => [{ start: utf8("b"), end: utf8("c") }];
  const { service, replica } = setUp({
    access: {
      ...openAccess,
      readable: () => ok({ includes: null, bounds: null, ranges }),
      checkRange: () => refusal("forbidden", "refused"),
    },
  });
  for (const key of ["a", "b1", "b2", "c"]) replica.store(key, VALUE);
  const read = async (prefix: string, reverse = false) => {
    const found = await service.readRanges(nobody, [{
      prefix: utf8(prefix),
      reverse,
      limit: 1,
      values: true,
    }]);
    return found.ok
      ? (found.value as KeyValue[][]).flat().map(({ key }) => latin1Text(key)).join()
      : found.error.code;
  };
  assert.deepEqual(
    [await read(""), await read("", true), await read("b3"), await read("a"), await read("c")],
    ["b1", "b2", "", "forbidden", "forbidden"],
  );
});

Deno.test("Service recognises an append that was first sent with the former default limit", async () => {
  const replica = new FakeReplica();
  const clock = new VirtualClock();
  const request = {
    checks: [],
    steps: [{ kind: "append", key: KEY, value: KEY }],
    elseSteps: [],
  } as const;
  const [former, present] = [1024 * 1024, limits.valueBytesMax]
    .map((valueBytesMax) => new Service({ replica, clock, valueBytesMax })) as [Service, Service];
  const isReplayed = async (service: Service, idempotencyKey: string) => {
    const answer = await service.transact(nobody, request, { idempotencyKey });
    assert.ok(answer.ok);
    return answer.value.replayed === true;
  };
  assert.deepEqual([await isReplayed(former, "b"), await isReplayed(present, "b")], [false, true]);
});
