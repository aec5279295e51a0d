/** The services Lock and Election. The differential test compares their usual answers with etcd. */

import assert from "node:assert/strict";
import { parsePolicy } from "../../../src/model/access/mod.ts";
import { err, sleep } from "../../../src/base/mod.ts";
import type { Step } from "../../../src/state/kv/mod.ts";
import { put } from "../../state/kv/level_4_samples.ts";
import { type Harness, request } from "../support.ts";
import { bytes, type EtcdClient, etcdTest, text } from "./support.ts";

const name = bytes("job");

async function lock(etcd: EtcdClient, lease: bigint) {
  await etcd.statusOf("Lease/LeaseGrant", { ID: lease, TTL: 600 });
  const call = etcd.open("Lock/Lock").send({ name, lease }).endRequest();
  await call.take();
  return call;
}

function queueOf({ replica }: Harness): string[] {
  const range = { start: bytes("job/"), end: bytes("job0") };
  return replica.state.range(range, false).map(({ key }) => text(key)).toArray();
}

etcdTest("a waiter whose lease ends is told at once, and never gets the lock", {}, async (etcd) => {
  const [first, second, third] = [await lock(etcd, 1n), await lock(etcd, 2n), await lock(etcd, 3n)];
  await etcd.call("Lease/LeaseRevoke", { ID: 2n });
  await third.take();
  const statuses = () => [first.status, second.status, third.status];
  assert.deepEqual(statuses(), ["0", "2 mutex: session is expired", undefined]);
  await etcd.call("Lock/Unlock", { key: bytes("job/1") });
  assert.deepEqual((await third.take()).map(({ key }) => text(key)), ["job/3"]);
});

etcdTest(
  "a waiter that hangs up leaves the queue, over gRPC and as JSON",
  {},
  async (etcd, harness) => {
    await lock(etcd, 1n);
    const waiter = await lock(etcd, 2n);
    await etcd.call("Lease/LeaseGrant", { ID: 3n, TTL: 600 });
    const client = await harness.connect();
    const body = JSON.stringify({ name: btoa("job"), lease: 3 });
    assert.equal(await client.exchange(request("POST /v3/lock/lock", [], body)), "");
    assert.deepEqual(queueOf(harness), ["job/1", "job/2", "job/3"]);
    waiter.cancel();
    client.close();
    await waiter.take();
    assert.deepEqual(queueOf(harness), ["job/1"]);
  },
);

etcdTest(
  "a repeated call keeps the place when the earlier one hangs up",
  {},
  async (etcd, harness) => {
    await lock(etcd, 1n);
    const [earlier, later] = [await lock(etcd, 2n), await lock(etcd, 2n)];
    earlier.cancel();
    await later.take();
    assert.deepEqual([later.status, queueOf(harness)], [undefined, ["job/1", "job/2"]]);
    later.cancel();
    await later.take();
    assert.deepEqual(queueOf(harness), ["job/1"]);
  },
);

etcdTest("the gateway reports a failed wait by its status", {}, async (etcd, harness) => {
  await lock(etcd, 1n);
  await etcd.call("Lease/LeaseGrant", { ID: 2n, TTL: 600 });
  const client = await harness.connect();
  client.send(request("POST /v3/lock/lock", [], JSON.stringify({ name: btoa("job"), lease: 2 })));
  await harness.clock.advance(60_000);
  await etcd.call("Lease/LeaseRevoke", { ID: 2n });
  assert.match(client.take(), /^HTTP\/1\.1 500 [^]*session is expired/);
  client.close();
});

etcdTest("a waiter keeps its place when its node is drained", {}, async (etcd, harness) => {
  await lock(etcd, 1n);
  const waiter = await lock(etcd, 2n);
  await harness.replica.drain();
  await waiter.take();
  assert.deepEqual(
    [waiter.status, queueOf(harness)],
    ["14 etcdserver: server stopped", [
      "job/1",
      "job/2",
    ]],
  );
});

etcdTest("a waiter that hangs up on a drained node leaves the queue", {}, async (etcd, harness) => {
  await lock(etcd, 1n);
  await etcd.call("Lease/LeaseGrant", { ID: 2n, TTL: 600 });
  await harness.replica.drain();
  const client = await harness.connect();
  await client.exchange(
    request("POST /v3/lock/lock", [], JSON.stringify({ name: btoa("job"), lease: 2 })),
  );
  assert.deepEqual(queueOf(harness), ["job/1", "job/2"]);
  client.close();
  await harness.clock.advance(1_000);
  assert.deepEqual(queueOf(harness), ["job/1"]);
});

etcdTest(
  "1,000 waiters get the lock in order, and hold no request's turn",
  {},
  async (etcd, harness) => {
    const leases = Array.from({ length: 1_000 }, (_, at) => BigInt(at + 1));
    const calls = [];
    etcd.http2.frames.windowUpdate(0, 1e6);
    for (const lease of leases) calls.push(await lock(etcd, lease));
    assert.equal(harness.service.scheduler.requests.used, 0);
    for (const [at, ID] of leases.entries()) {
      assert.deepEqual([calls[at]?.status, calls[at + 1]?.status], ["0", undefined]);
      await etcd.call("Lease/LeaseRevoke", { ID });
    }
    assert.equal(harness.service.pools.find(({ name }) => name === "watches")?.used, 0);
  },
);

etcdTest("a caller that cannot see the whole queue cannot join it", {
  authenticated: true,
  policy: () =>
    parsePolicy("policy.csv", "p, ci, job/, consume\np, ci, job/, write\np, ci, job/1, read, deny"),
}, async (etcd, harness) => {
  await lock(etcd.with({ token: harness.operatorToken }), 1n);
  const refused = await lock(etcd.with({ token: await harness.token("ci") }), 2n);
  assert.deepEqual(
    [refused.status, queueOf(harness)],
    ["2 etcdserver: permission denied", [
      "job/1",
    ]],
  );
});

etcdTest("Observe reports each leader and each of its values once", {}, async (etcd) => {
  const observer = etcd.open("Election/Observe").send({ name }).endRequest();
  const seen = async () =>
    (await observer.take()).map(({ kv }) => `${text(kv.key)} ${text(kv.value)}`);
  assert.deepEqual(await seen(), []);
  for (const ID of [1n, 2n]) await etcd.call("Lease/LeaseGrant", { ID, TTL: 600 });
  const { leader } = await etcd.call("Election/Campaign", { name, lease: 1n, value: bytes("a") });
  const next = etcd.open("Election/Campaign").send({ name, lease: 2n, value: bytes("x") })
    .endRequest();
  for (const value of ["b", "c"]) {
    etcd.open("Election/Proclaim").send({ leader, value: bytes(value) }).endRequest();
  }
  await etcd.call("Election/Resign", { leader: { ...leader, rev: leader.rev + 1 } });
  assert.deepEqual([await seen(), next.status], [["job/1 a", "job/1 b", "job/1 c"], undefined]);
  await etcd.call("Election/Resign", { leader });
  assert.deepEqual([await seen(), next.status], [["job/2 x"], "0"]);
  assert.equal(await etcd.statusOf("Election/Proclaim", { leader }), "2 election: not leader");
});

etcdTest("Observe reports a leader that has gone at once", {}, async (etcd) => {
  const observer = etcd.open("Election/Observe").send({ name }).endRequest();
  await observer.take();
  const key = bytes("job/1");
  etcd.open("KV/Put").send({ key, value: bytes("a") }).endRequest();
  etcd.open("KV/Put").send({ key, value: bytes("b") }).endRequest();
  etcd.open("KV/DeleteRange").send({ key }).endRequest();
  assert.deepEqual((await observer.take()).map(({ kv }) => text(kv.value)), ["a", "b"]);
});

etcdTest(
  "Observe agrees with the queue after transactions on its keys",
  {},
  async (etcd, harness) => {
    const observer = etcd.open("Election/Observe").send({ name }).endRequest();
    await observer.take();
    const seenAfter = async (...steps: Step[]) => {
      await harness.replica.execute({ checks: [], steps, elseSteps: [] }, Infinity);
      return (await observer.take()).map(({ kv }) => text(kv.key));
    };
    assert.deepEqual(await seenAfter(put("job/z"), put("job/a")), ["job/a"]);
    assert.deepEqual(await seenAfter({ kind: "delete", key: bytes("job/a") }, put("job/a")), [
      "job/z",
    ]);
  },
);

etcdTest(
  "a waiter whose deadline passes while it joins leaves the queue",
  {},
  async (etcd, harness) => {
    await lock(etcd, 1n);
    await etcd.call("Lease/LeaseGrant", { ID: 2n, TTL: 600 });
    const { clock, replica } = harness;
    const execute = replica.execute.bind(replica);
    replica.execute = async (command, deadlineAt) => {
      const outcome = await execute(command, deadlineAt);
      await sleep(clock, 20);
      const late = { code: "timeout", effect: "unknown", reason: "", leader: null } as const;
      return clock.now() > deadlineAt ? err(late) : outcome;
    };
    const waiter = etcd.with({ "grpc-timeout": "10m" }).open("Lock/Lock").send({ name, lease: 2n });
    await waiter.endRequest().take(10);
    waiter.cancel();
    await waiter.take();
    assert.deepEqual(queueOf(harness), ["job/1"]);
  },
);

etcdTest(
  "a waiter that hangs up leaves a long queue that changes meanwhile",
  {},
  async (etcd, harness) => {
    for (let part = 0; part < 40; part++) {
      const success = Array.from(
        { length: 100 },
        (_, at) => ({ request_put: { key: bytes(`job/x${part}-${at}`) } }),
      );
      await etcd.call("KV/Txn", { success });
    }
    await lock(etcd, 1n);
    const waiter = await lock(etcd, 2n);
    const { replica } = harness;
    const execute = replica.execute.bind(replica);
    const write = (step: Step) => execute({ checks: [], steps: [step], elseSteps: [] }, Infinity);
    // Its predecessor goes just before the waiter leaves, so it has to read the queue again.
    replica.execute = async (command, deadlineAt) => {
      await write({ kind: "delete", key: bytes("job/1") });
      return await execute(command, deadlineAt);
    };
    // Others write during each pause of that read.
    const { clock } = harness;
    const [soon, keys] = [
      clock.soon.bind(clock),
      Array.from({ length: 50 }, (_, at) => `job/y${at}`),
    ];
    clock.soon = (run) => {
      const key = keys.pop();
      if (key === undefined) soon(run);
      else void write(put(key, 100)).then(run);
    };
    waiter.cancel();
    await waiter.take();
    assert.ok(!queueOf(harness).includes("job/2"));
  },
);

etcdTest("a lock is refused behind a key without a lease", {}, async (etcd, harness) => {
  await etcd.call("KV/Put", { key: bytes("job/state"), value: bytes("new") });
  assert.match(String((await lock(etcd, 1n)).status), /^9 keva: job\/state has no lease/);
  assert.deepEqual(queueOf(harness), ["job/state"]);
});

etcdTest("the record of a job's run is no part of the queue", {}, async (etcd) => {
  await etcd.call("Lease/LeaseGrant", { ID: 9n, TTL: 600 });
  await etcd.call("KV/Put", { key: bytes("job/.done/4000000000000009"), lease: 9n });
  assert.equal((await lock(etcd, 1n)).status, "0");
  const observer = etcd.open("Election/Observe").send({ name }).endRequest();
  assert.deepEqual((await observer.take()).map(({ kv }) => text(kv.key)), ["job/1"]);
  observer.cancel();
});
