/** A caller that may not read an item learns nothing about its value, even if the rule is new. */

import assert from "node:assert/strict";
import { ok, type Result, utf8 } from "../../../src/base/mod.ts";
import { parsePolicy } from "../../../src/model/access/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import {
  Authentication,
  type Caller,
  GuardedAccess,
  PolicyInForce,
  Service,
  type ServiceError,
  type TransactRequest,
} from "../../../src/api/service/mod.ts";
import { FakeReplica } from "../../support/fake_replica.ts";
import { MemoryLog } from "../../support/memory_log.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const ANN: Caller = { name: "ann", roles: [] };
const KEY = utf8("app/secret/pin");
const ALLOWED = "p, ann, *, consume\np, ann, *, produce\n";
const DENIED = `${ALLOWED}p, ann, app/secret/, read, deny\n`;

async function setUp(later = DENIED) {
  const replica = new FakeReplica();
  const rules = (text: string) => parsePolicy("policy.csv", text);
  let next = rules(ALLOWED);
  const policy = await PolicyInForce.open({ replica, log: new MemoryLog(), files: () => next });
  assert.ok(policy.ok);
  const authentication = new Authentication({ replica, hash: nativeHash(), required: true });
  const access = new GuardedAccess(authentication, policy.value);
  const clock = new VirtualClock();
  const service = new Service({ replica, clock, access });
  replica.store("app/secret/pin", utf8("41"));
  const deny = (): void => {
    next = rules(later);
    policy.value.reload();
  };
  /** The answer to `ask` if the new rule arrives while the request waits for the cluster. */
  const during = async <T>(ask: () => Promise<T>): Promise<T> => {
    const gate = Promise.withResolvers<void>();
    replica.gate = gate.promise;
    const answer = ask();
    deny();
    replica.gate = null;
    gate.resolve();
    return await answer;
  };
  return { replica, clock, service, deny, during };
}

function reading(request: Partial<TransactRequest>): TransactRequest {
  return { checks: [], steps: [], elseSteps: [], ...request };
}

const GET = reading({ steps: [{ kind: "get", key: KEY }] });

Deno.test("Service.read() applies rules that arrive while it waits", async () => {
  const { service, during } = await setUp();
  const read = () => service.read(ANN, KEY, { consistency: "linearizable" });
  assert.ok((await read()).ok);
  const answer = await during(read);
  assert.equal(answer.ok ? "" : answer.error.code, "forbidden");
});

Deno.test("Service.transact() does nothing if a read in it is denied while it waits", async () => {
  const requests = [
    GET,
    reading({ elseSteps: [{ kind: "sum", key: KEY, operand: 0n }] }),
    reading({ checks: [{ kind: "value", key: KEY, value: utf8("41") }] }),
  ];
  for (const request of requests) {
    const { service, replica, during } = await setUp();
    assert.ok((await service.transact(ANN, request)).ok);
    const done = replica.commands.length;
    const answer = await during(() => service.transact(ANN, request));
    assert.deepEqual(answer.ok ? "" : [answer.error.code, answer.error.effect], [
      "forbidden",
      "none",
    ]);
    assert.equal(replica.commands.length, done);
  }
});

Deno.test("Service.transact() returns no results if reading is denied while it is executed", async () => {
  const { service, replica, deny } = await setUp();
  const execute = replica.execute.bind(replica);
  replica.execute = async (command, deadlineMs) => {
    const outcome = await execute(command, deadlineMs);
    deny();
    return outcome;
  };
  const answer = await service.transact(ANN, GET);
  assert.deepEqual(answer.ok ? "" : [answer.error.code, answer.error.effect], [
    "forbidden",
    "unknown",
  ]);
});

Deno.test("Service.transact() does not reveal denied values when a request is repeated", async () => {
  const { service, deny } = await setUp();
  const once = { idempotencyKey: "once" };
  const first = await service.transact(ANN, GET, once);
  assert.ok(first.ok && first.value.results.length === 1);
  const again = await service.transact(ANN, GET, once);
  assert.deepEqual(again, ok({ ...first.value, replayed: true }));
  deny();
  const denied = await service.transact(ANN, GET, once);
  assert.equal(denied.ok ? "" : denied.error.code, "forbidden");
});

Deno.test("the first write after a start is judged by the rules that the node has missed", async () => {
  const writes: ((service: Service) => Promise<Result<unknown, ServiceError>>)[] = [
    (service) => service.put(ANN, { key: KEY, value: utf8("1"), contentType: "" }),
    (service) => service.delete(ANN, KEY),
    (service) => service.transact(ANN, reading({ steps: [{ kind: "delete", key: KEY }] })),
    (service) => service.actions.compact(ANN, 1, {}),
    (service) => service.leases.grant(ANN, { ttlMs: 5_000 }),
    (service) => service.leases.renew(ANN, [1n]),
    (service) => service.leases.revoke(ANN, 1n),
  ];
  for (const write of writes) {
    const { service, replica, during } = await setUp("p, ann, *, consume\n");
    await replica.raiseLevel(3, 0);
    const answer = await during(() => write(service));
    const { code, effect } = answer.ok ? assert.fail(String(write)) : answer.error;
    assert.deepEqual([code, effect, replica.commands.length], ["forbidden", "none", 1]);
  }
});

Deno.test("a write that is sent again after a change of leader is judged by the new rules", async () => {
  const { service, replica, clock, deny } = await setUp("p, ann, *, consume\n");
  assert.ok((await service.delete(ANN, KEY)).ok);
  replica.failure = { code: "leaderChanged", effect: "none", reason: "n2 leads", leader: null };
  const compacting = service.actions.compact(ANN, 1, {});
  await clock.settle();
  replica.failure = null;
  deny();
  await clock.advance(100);
  const answer = await compacting;
  const { code, effect } = answer.ok ? assert.fail("it was applied") : answer.error;
  assert.deepEqual([code, effect, replica.commands.length], ["forbidden", "none", 2]);
});

Deno.test("writes wait for the cluster's rules only until that has succeeded once", async () => {
  const { service, replica } = await setUp();
  replica.failure = { code: "noLeader", effect: "none", reason: "there is none", leader: null };
  assert.ok(!(await service.delete(ANN, KEY)).ok);
  replica.failure = null;
  for (const _ of [1, 2, 3]) assert.ok((await service.delete(ANN, KEY)).ok);
  assert.deepEqual([replica.linearizeCalls, replica.commands.length], [2, 3]);
});
