/** Leases and quotas of callers that share a cluster, with the real access control. */

import assert from "node:assert/strict";
import { limits, type Result, utf8 } from "../../../../src/base/mod.ts";
import { type Caller, Service, type ServiceError } from "../../../../src/api/service/mod.ts";
import { FakeReplica } from "../../../support/fake_replica.ts";
import { valueOf } from "../../../support/value_of.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";
import { withLimits } from "../../../support/with_limits.ts";
import { ADMIN, APP_1, APP_2, GREEDY, SOLO, tenantAccess } from "./tenants.ts";

type Answer = Result<unknown, ServiceError>;

const ttlMs = 60_000;

async function setUp(level = 4) {
  const [replica, clock] = [new FakeReplica(), new VirtualClock()];
  await replica.raiseLevel(level, 0);
  const service = new Service({ replica, clock, access: await tenantAccess() });
  const grant = async (caller: Caller, id = 0n) =>
    valueOf(await service.leases.grant(caller, { id, ttlMs })).lease.id;
  /** Runs `meanwhile` when the next command has been checked, but is not yet applied. */
  const beforeNextCommand = (meanwhile: () => Promise<unknown>): void => {
    const execute = replica.execute.bind(replica);
    replica.execute = async (command, deadlineMs) => {
      replica.execute = execute;
      await meanwhile();
      return await execute(command, deadlineMs);
    };
  };
  const stamp = () => ({ asOf: `${replica.origin}.${replica.state.applied}` });
  return { replica, clock, service, grant, beforeNextCommand, stamp };
}

function codeOf(answer: Answer): string {
  return answer.ok ? "done" : answer.error.code;
}

function item(key: string, lease?: bigint) {
  return { key: utf8(key), value: utf8("1"), contentType: "", ...lease && { lifetime: { lease } } };
}

Deno.test("a lease that is granted while a request is under way is checked, and then used once", async () => {
  for (const [caller, code, size] of [[GREEDY, "forbidden", 0], [APP_2, "done", 1]] as const) {
    const { replica, service, grant, beforeNextCommand } = await setUp();
    beforeNextCommand(() => grant(APP_1, 7n));
    const answer = await service.put(caller, item(`${caller.prefix}k`, 7n), {
      idempotencyKey: "1",
    });
    assert.deepEqual([codeOf(answer), replica.state.size], [code, size]);
    assert.ok(answer.ok ? !answer.value.replayed : answer.error.effect === "none");
  }
});

Deno.test("only an administrator gets the last leases, and a refusal names the share", async () => {
  await withLimits({ leasesMax: 64 }, async () => {
    const { replica, service, grant } = await setUp();
    for (let count = 0; count < 64; count++) await grant(GREEDY);
    const refused = await service.leases.grant(GREEDY, { ttlMs });
    assert.match(refused.ok ? "" : refused.error.detail, /"leases" .* greedy has 64 of its 64/);
    for (let count = 0; count < 14; count++) {
      const sender = { account: `other-${count}`, isAdmin: false, asOf: 0 };
      await replica.execute({ action: { kind: "grant", id: 0n, ttlMs }, sender }, 0);
    }
    assert.equal(codeOf(await service.leases.grant(SOLO, { ttlMs })), "leaseLimit");
    await grant(ADMIN);
  });
});

Deno.test("revokeAllOf() ends many leases of one caller in bounded commands", async () => {
  await withLimits({ leasesPerCommandMax: 4, expiriesPerCommandMax: 3 }, async () => {
    const { replica, service, grant } = await setUp();
    const other = await grant(SOLO);
    for (let count = 0; count < 18; count++) {
      const id = await grant(GREEDY);
      if (count < 6) valueOf(await service.put(GREEDY, item(`greedy/${count}`, id)));
    }
    const before = replica.commands.length;
    assert.equal(codeOf(await service.leases.revokeAllOf(SOLO, "greedy")), "forbidden");
    const done = valueOf(await service.leases.revokeAllOf(ADMIN, "greedy"));
    assert.deepEqual([done, replica.commands.length - before], [{ revoked: 18, left: 0 }, 5]);
    assert.deepEqual([...replica.state.leases.frozen()].map(({ id }) => id), [other]);
    assert.equal(replica.state.size, 0);
  });
});

Deno.test("revokeAllOf() says how many leases are left when its time is over", async () => {
  await withLimits({ leasesPerCommandMax: 2 }, async () => {
    const { replica, clock, service, grant, beforeNextCommand } = await setUp();
    for (let count = 0; count < 5; count++) await grant(GREEDY);
    beforeNextCommand(() => clock.advance(limits.requestTimeoutMs * 0.6));
    const done = valueOf(await service.leases.revokeAllOf(ADMIN, "greedy"));
    assert.deepEqual([done, replica.state.leases.size], [{ revoked: 2, left: 3 }, 3]);
  });
});

Deno.test("a late revokeAllOf() spares leases that are newer, even under an old id", async () => {
  const { replica, service, grant, beforeNextCommand, stamp } = await setUp();
  for (const id of [1n, 2n]) await grant(GREEDY, id);
  const sent = stamp();
  await grant(GREEDY, 3n);
  beforeNextCommand(async () => {
    valueOf(await service.leases.revoke(GREEDY, 2n));
    await grant(SOLO, 2n);
  });
  valueOf(await service.leases.revokeAllOf(ADMIN, "greedy", sent));
  const owners = [1n, 2n, 3n].map((id) => replica.state.leases.get(id)?.owner?.account);
  assert.deepEqual(owners, [undefined, "solo", "greedy"]);
});

Deno.test("a full prefix is named in the refusal, and a late request does not change its quota", async () => {
  const { service, stamp } = await setUp();
  const set = (quotaBytes: number | null, options = {}) =>
    service.quotas.set(ADMIN, { prefix: utf8("solo/"), quotaBytes }, options);
  const late = stamp();
  valueOf(await set(100));
  valueOf(await service.put(SOLO, item("solo/1")));
  const refused = await service.put(SOLO, item("solo/2"));
  assert.match(refused.ok ? "" : refused.error.detail, /prefix solo\/, which has 71 of its 100 /);
  const answers = [await set(500, late), await set(null, late), await set(-1), await set(null)];
  answers.push(await set(500, late), await set(null));
  assert.deepEqual(answers.map(codeOf), [
    ...["outdated", "outdated", "parameterInvalid", "done", "outdated", "quotaMissing"],
  ]);
});

Deno.test("a caller without any permission writes nothing to the log by any operation", async () => {
  const caller: Caller = { name: "stranger", roles: [] };
  const [key, once] = [utf8("k"), { idempotencyKey: "1" }];
  const empty = { checks: [], steps: [], elseSteps: [] };
  const ranges = [key, utf8("a"), utf8("z")].map((end) => ({ start: key, end }));
  const read = { consistency: "linearizable" } as const;
  const operations: ((service: Service) => Promise<Answer>)[] = [
    (service) => service.put(caller, item("k"), once),
    (service) => service.delete(caller, key, once),
    (service) => service.transact(caller, empty, once),
    (service) => service.transact(caller, { ...empty, checks: [{ kind: "exists", key }] }, once),
    (service) => service.transact(caller, { ...empty, elseSteps: [{ kind: "get", key }] }, once),
    ({ actions }) => actions.run(caller, { kind: "if", ...empty }, read),
    ...ranges.map((keys) => ({ actions }: Service) =>
      actions.run(caller, { kind: "delete", keys, returnsPrevious: false }, read)
    ),
    ...["", "k"].map((prefix) => (service: Service) =>
      service.transact(caller, {
        ...empty,
        steps: [{ kind: "deleteRange", prefix: utf8(prefix) }],
      }, once)
    ),
    ({ actions }) => actions.compact(caller, 1, {}),
    ({ leases }) => leases.grant(caller, { ttlMs }, once),
    ({ leases }) => leases.renew(caller, []),
    ({ leases }) => leases.renew(caller, [7n]),
    ({ leases }) => leases.revoke(caller, 7n),
    ({ leases }) => leases.revokeAllOf(caller, "stranger"),
    ({ quotas }) => quotas.set(caller, { prefix: key, quotaBytes: 1 }),
    ({ admin }) => admin.finishUpgrade(caller),
  ];
  for (const level of [3, 4]) {
    const { replica, service, grant } = await setUp(level);
    await grant(SOLO, 7n);
    for (const [at, operation] of operations.entries()) {
      await operation(service);
      assert.equal(replica.commands.length, 2, `operation ${at}: ${operation}`);
    }
  }
});

Deno.test("a short page of a long range does not wait for its caller's unsent answers", async () => {
  const { clock, service } = await setUp();
  for (let count = 0; count < 300; count++) {
    valueOf(await service.put(SOLO, item(`${SOLO.prefix}${count}`)));
  }
  service.scheduler.answers.add("unread", 2 * limits.unsentBytesMax);
  const request = { prefix: utf8(SOLO.prefix), reverse: false, limit: 2, values: true };
  const page = valueOf(await service.list(SOLO, request, { consistency: "stale" }));
  assert.equal(page.items.length, 2);
  void service.list(SOLO, request, { consistency: "stale", revision: page.revision });
  await clock.advance(10);
  assert.equal(service.scheduler.waiting, 1, "an earlier revision may have had longer items");
});

Deno.test("a long delete whose turn comes after its timeout is refused, and deletes nothing", async () => {
  const { replica, clock, service } = await setUp();
  for (let count = 0; count < 300; count++) {
    valueOf(await service.put(SOLO, item(`${SOLO.prefix}${count}`)));
  }
  service.scheduler.answers.add("unread", 2 * limits.unsentBytesMax);
  for (let left = 20; left > 0; left--) void service.turnsOf(SOLO).beginLongRead();
  const steps = [{ kind: "deleteRange", prefix: utf8(SOLO.prefix) }] as const;
  const deleting = service.transact(SOLO, { checks: [], steps, elseSteps: [] }, { timeoutMs: 500 });
  await clock.advance(500);
  const answer = await deleting;
  service.scheduler.answers.add("unread", -2 * limits.unsentBytesMax);
  await clock.advance(5_000);
  assert.deepEqual([codeOf(answer), replica.state.size], ["overloaded", 300]);
  assert.equal(answer.ok || answer.error.effect, "none");
});
