/** Errors under the rules by which clients repeat calls. `tests/e2e/etcd_retries_test.ts` runs the clients. */

import assert from "node:assert/strict";
import { Code, Flag, FrameType, Setting } from "../../../src/api/http2/frames.ts";
import { etcdError } from "../../../src/api/etcd/errors.ts";
import { describeError, errorCodes } from "../../../src/api/http/errors.ts";
import { limits } from "../../../src/base/mod.ts";
import type { Failure } from "../../../src/node/mod.ts";
import { Http2Client } from "../http2/client.ts";
import { gate, request } from "../support.ts";
import { ALL, bytes, EtcdClient, etcdTest } from "./support.ts";

const GO = { "client-api-version": "3.6.0", "user-agent": "grpc-go/1.71.1" };
const NODE = { "user-agent": "grpc-node-js/1.14.7" };
const SEND_AGAIN = "14 there is no connection available";
const KEY = { key: bytes("a") };
const WRITES = [
  ["KV/Put", KEY],
  ["KV/DeleteRange", KEY],
  ["KV/Txn", { success: [{ request_put: KEY }] }],
  ["KV/Compact", { revision: 1 }],
  ["Lease/LeaseGrant", { TTL: 60 }],
] as const;

function failure(code: string, effect: Failure["effect"]): Failure {
  return { code: code as Failure["code"], effect, reason: "", leader: null };
}

function goRepeats(method: string, status = ""): boolean {
  return status === SEND_AGAIN || /^[14] |invalid auth token|user name is empty/.test(status) ||
    (method === "Lease/LeaseGrant" && status.startsWith("14 "));
}

function nodeRepeats(status = ""): boolean {
  return /^(1|2|4|8|10|13|14) |invalid auth token/.test(status);
}

etcdTest(
  "no error makes a client repeat a write that may have happened",
  {},
  async (etcd, { replica }) => {
    await etcd.call("KV/Put", KEY); // a node's first write begins with a read, which has no effect
    // The size of a request is checked before it is sent anywhere.
    for (const code of errorCodes.filter((code) => code !== "valueTooLarge")) {
      replica.failure = failure(code, "unknown");
      const calls = WRITES.map(([name, input]) =>
        [GO, NODE, {}].map((client) => etcd.with(client).open(name).send(input).endRequest())
      );
      await etcd.http2.wait(10);
      for (const [at, [go, node, other]] of calls.entries()) {
        for (const call of [go, node]) {
          assert.match(
            call?.status ?? "",
            /^\d+ etcdserver: request timed out/,
          );
        }
        assert.ok(!goRepeats(WRITES[at]?.[0] ?? "", go?.status), `${code}: ${go?.status}`);
        assert.ok(!nodeRepeats(node?.status), `${code}: ${node?.status}`);
        assert.match(other?.status ?? "", /^14 etcdserver: request timed out/);
      }
    }
  },
);

etcdTest(
  "the Go client sends a call elsewhere exactly if the node is the reason",
  {},
  async (etcd, { replica }) => {
    const go = etcd.with({ ...GO, "grpc-timeout": "10m" });
    for (const code of errorCodes) {
      replica.failure = failure(code, "none");
      const { grpcCode, message } = etcdError({ code, effect: "none", detail: "" });
      const isOfNode = describeError({ code, effect: "none" }).status === 503;
      for (const [name, input] of [...WRITES, ["KV/Range", KEY] as const]) {
        const status = await go.statusOf(name, input);
        assert.equal(status === SEND_AGAIN, isOfNode, `${code}: ${status}`);
      }
      const status = await etcd.with({ "grpc-timeout": "10m" }).statusOf("KV/Range", KEY);
      if (isOfNode) assert.equal(decodeURIComponent(status ?? ""), `${grpcCode} ${message}`);
    }
  },
);

etcdTest("the Go client is told which value is lost", {}, async (etcd, { replica }) => {
  replica.failure = { ...failure("dataWrong", "none"), reason: "a is lost", isValueLost: true };
  for (const name of ["KV/Put", "KV/Range"] as const) {
    assert.equal(await etcd.with(GO).statusOf(name, KEY), "15 keva: a is lost");
  }
});

etcdTest(
  "a write waits for the next leader if the disk of this one is full",
  {},
  async (etcd, { replica }) => {
    replica.failure = failure("diskFull", "none");
    const refused = etcd.open("KV/Put").send(KEY).endRequest();
    await refused.take(1_000);
    const put = etcd.open("KV/Put").send(KEY).endRequest();
    await put.take();
    replica.failure = null;
    await put.take();
    assert.deepEqual(
      [refused.status, put.status],
      ["8 etcdserver: mvcc: database space exceeded", "0"],
    );
  },
);

etcdTest(
  "a node that is cut off keeps no call of the Go client waiting",
  {},
  async (etcd, harness) => {
    const { replica } = harness;
    const go = etcd.with({ ...GO, "grpc-timeout": "60S" });
    const needing = etcd.with({ ...GO, hasleader: "true" });
    replica.leader = null;
    replica.commands.length = 0;
    const calls = [
      ...WRITES.map(([name, input]) => go.open(name).send(input).endRequest()),
      go.open("KV/Range").send(KEY).endRequest(),
      needing.open("Lease/LeaseKeepAlive").send({ ID: 1n }),
    ];
    const asking = needing.open("KV/Range").send(KEY).endRequest();
    assert.equal(await go.statusOf("KV/Range", { ...KEY, serializable: true }), "0");
    await etcd.http2.wait(300);
    assert.deepEqual(calls.map(({ status }) => status), calls.map(() => SEND_AGAIN));
    assert.deepEqual([asking.status, replica.commands], ["14 etcdserver: no leader", []]);

    const put = go.open("KV/Put").send(KEY).endRequest();
    await put.take();
    replica.leader = "n2";
    await put.take();
    assert.equal(put.status, "0");
  },
);

etcdTest(
  "reads and renewals leave time for another node, and writes do not",
  {},
  async (etcd, { replica, clock }) => {
    const go = etcd.with({ ...GO, "grpc-timeout": "20S" });
    const secondsOf = async (call: () => Promise<unknown>) => {
      const sentAt = clock.now();
      await call();
      return Math.round(((replica.deadlinesMs.at(-1) as number) - sentAt) / 1_000);
    };
    assert.equal(await secondsOf(() => go.call("KV/Range", KEY)), 10);
    assert.equal(await secondsOf(() => go.call("Lease/LeaseGrant", { ID: 1n, TTL: 8 })), 20);
    const renewing = go.open("Lease/LeaseKeepAlive");
    await renewing.send({ ID: 1n }).take();
    assert.equal(await secondsOf(() => renewing.send({ ID: 1n }).take()), 2);
  },
);

etcdTest("a node that may lack a new token sends the Go client elsewhere", {
  authenticated: true,
}, async (etcd, harness) => {
  const { replica, operatorToken } = harness;
  const token = operatorToken.replace(/.$/, (last) => last === "0" ? "1" : "0");
  const go = etcd.with({ ...GO, token });
  const statuses = async () => [
    await go.statusOf("Auth/Authenticate", { password: token }),
    await go.statusOf("Watch/Watch", {}),
  ];
  assert.deepEqual((await statuses()).map((status) => status?.split(" ")[0]), ["3", "16"]);
  replica.leader = null;
  assert.deepEqual(await statuses(), [SEND_AGAIN, SEND_AGAIN]);
  const answer = await harness.exchange(request("GET /key/a", [`Authorization: Bearer ${token}`]));
  assert.match(answer, /^HTTP\/1.1 401/);
  replica.leader = "n2";
  replica.outage = failure("dataWrong", "none");
  assert.deepEqual(await statuses(), [SEND_AGAIN, SEND_AGAIN]);
});

etcdTest(
  "a drained node sends the Go client elsewhere, and ends its connection later",
  {},
  async (_, harness) => {
    await harness.replica.drain();
    const go = new EtcdClient(await Http2Client.of(harness), GO);
    await harness.clock.advance(250 - harness.clock.now() % 250 + 10);
    assert.equal(await go.statusOf("KV/Put", KEY), SEND_AGAIN);
    assert.equal(await go.statusOf("Maintenance/Status", {}), "0");
    assert.equal(go.http2.goAways.length, 0);
    await go.http2.wait(250);
    assert.equal(go.http2.goAways.length, 1);
  },
);

for (
  const [who, headers, goAways] of [
    ["any other client", {}, 0],
    ["a name for all nodes", { ":authority": "kv.example.com" }, 1],
    ["the Go client at such a name", { ...GO, ":authority": "kv.example.com" }, 1],
  ] as const
) {
  etcdTest(`a drained node serves ${who} until it stops`, {}, async (etcd, harness) => {
    await etcd.call("Lease/LeaseGrant", { ID: 1n, TTL: 60 });
    await harness.replica.drain();
    const client = new EtcdClient(await Http2Client.of(harness), headers);
    await harness.clock.advance(250 - harness.clock.now() % 250 + 10);
    const watch = client.open("Watch/Watch").send({ create_request: KEY });
    const renewing = client.open("Lease/LeaseKeepAlive");
    assert.equal(await client.statusOf("KV/Put", KEY), "0");
    assert.equal(await client.statusOf("Maintenance/Status", {}), "0");
    assert.equal(client.http2.goAways.length, 0);
    await watch.take(1_000);
    assert.equal(client.http2.goAways.length, goAways);
    harness.replica.store("a", bytes("v"));
    assert.equal((await watch.take())[0]?.events.length, 1);
    assert.equal((await renewing.send({ ID: 1n }).take())[0]?.TTL, 60);
    harness.replica.setOutage(failure("stopping", "none"), "stopping");
    await watch.take();
    assert.deepEqual([watch, renewing].map(({ status }) => status?.slice(0, 2)), ["14", "14"]);
  });
}

etcdTest("calls beyond the limits of streams and memory go elsewhere", {
  limits: { streamsPerConnectionMax: 2, bodyBytesInFlightMax: 100 },
}, async (etcd) => {
  const go = etcd.with(GO);
  assert.equal(await go.statusOf("KV/Put", { ...KEY, value: new Uint8Array(500) }), SEND_AGAIN);
  const watch = go.open("Watch/Watch").send({ create_request: { key: new Uint8Array(500) } });
  await watch.take();
  assert.equal(watch.answer.reset, Code.internal);
  go.open("Watch/Watch"), go.open("Watch/Watch");
  assert.equal(await go.statusOf("KV/Put", KEY), SEND_AGAIN);
});

for (
  const [reason, budget, waitMs] of [
    ["is not read", {}, limits.bodyTimeoutMs + 500],
    ["takes too much memory", { unsentBytesMax: 1 }, 500],
  ] as const
) {
  etcdTest(`a response that ${reason} ends so that only reads and watches are repeated`, {
    budget,
  }, async (etcd) => {
    const go = etcd.with(GO);
    etcd.http2.frames.settings([[Setting.initialWindowSize, 0]]);
    const put = go.open("KV/Put").send(KEY).endRequest();
    const range = go.open("KV/Range").send(KEY).endRequest();
    const watch = go.open("Watch/Watch").send({ create_request: ALL });
    await put.take(waitMs);
    assert.match(put.status ?? "", /^15 .*may have happened/);
    assert.deepEqual([put, range, watch].map(({ answer }) => answer.reset), [
      undefined,
      Code.cancel,
      Code.internal,
    ]);
  });
}

etcdTest("a call that reaches a stopped node is refused, so that gRPC repeats it", {}, async (
  etcd,
  harness,
) => {
  harness.server.noteStop();
  const put = etcd.open("KV/Put").send(KEY).endRequest();
  await etcd.http2.wait(100);
  assert.deepEqual([put.answer.reset, harness.replica.state.size], [Code.refusedStream, 0]);
});

etcdTest(
  "a node that stops waits for a write that was sent before its GOAWAY arrived",
  {},
  async (etcd, harness) => {
    await etcd.call("KV/Put", KEY);
    const drained = harness.server.drain(4_000);
    await etcd.http2.wait(1_000);
    const open = gate(harness);
    const put = etcd.with(GO).open("KV/Put").send(KEY).endRequest();
    etcd.http2.frames.frame({ type: FrameType.ping, flags: Flag.ack }, new Uint8Array(8));
    await put.take();
    open();
    await put.take(500);
    await drained;
    assert.equal(put.status, "0");
  },
);

for (const [outage, revisions] of [["stopping", 1], ["dataWrong", 0]] as const) {
  etcdTest(
    `a quiet watch that asks for progress gets ${revisions} before it ends as ${outage}`,
    {},
    async (etcd, { replica }) => {
      const [quiet, busy] = [KEY, ALL].map((keys) => ({
        create_request: { ...keys, progress_notify: true },
      }));
      const go = etcd.with(GO).open("Watch/Watch").send(quiet!, busy!, { create_request: KEY });
      const other = etcd.open("Watch/Watch").send({ create_request: KEY });
      await other.take();
      replica.store("b", bytes("v"));
      await go.take();
      replica.setOutage(failure(outage, "none"));
      const last = (await go.take()).map(({ watch_id, header }) => [watch_id, header.revision]);
      assert.deepEqual(last, Array(revisions).fill([0n, replica.state.applied]));
      assert.deepEqual(await other.take(), []);
      assert.deepEqual([go.status, other.status], [SEND_AGAIN, "14 etcdserver: server stopped"]);
    },
  );
}

etcdTest(
  "a serializable read is never older than a write on its node",
  {},
  async (etcd, harness) => {
    const { replica } = harness;
    // A follower that lags gets the outcome from the leader long before it applies the entry.
    const execute = replica.execute.bind(replica);
    replica.execute = async (...call) => {
      const done = await execute(...call);
      assert.ok(done.ok && done.value.kind === "actionApplied");
      return { ...done, value: { ...done.value, revision: done.value.revision + 100 } };
    };
    await etcd.call("Lease/LeaseGrant", { TTL: 60 });
    replica.failure = failure("timeout", "none");
    assert.match(await etcd.statusOf("KV/Range", { ...KEY, serializable: true }) ?? "", /^14 /);
  },
);

etcdTest(
  "a node that was frozen does not do a write whose cancellation follows it",
  {},
  async (etcd, { replica }) => {
    replica.hasHung = true;
    const [cancelled, wanted] = ["a", "b"].map((key) =>
      etcd.open("KV/Put").send({ key: bytes(key) }).endRequest()
    );
    await etcd.http2.wait(10);
    cancelled?.cancel();
    await etcd.http2.wait(1_000);
    assert.equal(wanted?.status, "0");
    const { kvs } = await etcd.call("KV/Range", ALL);
    assert.deepEqual(kvs.map(({ key }) => key), [bytes("b")]);
  },
);

etcdTest(
  "a node that was frozen renews no lease for a stream that has ended meanwhile",
  {},
  async (etcd, { replica }) => {
    await etcd.call("Lease/LeaseGrant", { ID: 1n, TTL: 60 });
    const [ended, alive] = [etcd.open("Lease/LeaseKeepAlive"), etcd.open("Lease/LeaseKeepAlive")];
    await etcd.http2.wait(10);
    const { applied } = replica.state;
    replica.hasHung = true;
    for (const call of [ended, alive]) call.send({ ID: 1n });
    await etcd.http2.wait(10);
    ended.cancel();
    assert.equal((await alive.take(1_000)).length, 1);
    assert.equal(replica.state.applied, applied + 1);
  },
);
