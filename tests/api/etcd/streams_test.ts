/** Duplex streams and long responses, for clients that are slow, send too much or go away. */

import assert from "node:assert/strict";
import { WATCH_REQUEST } from "../../../src/api/etcd/messages.ts";
import { Code, WINDOW_DEFAULT } from "../../../src/api/http2/frames.ts";
import { limits } from "../../../src/base/mod.ts";
import type { FakeReplica } from "../../support/fake_replica.ts";
import { gate, request } from "../support.ts";
import { ALL, bytes, etcdTest, frameOf, text } from "./support.ts";

const WATCH_ALL = { create_request: ALL };
const MUCH = 2 ** 29;

function fill(replica: FakeReplica, count: number, value: string): string[] {
  const keys = Array.from({ length: count }, (_, at) => `k${String(at).padStart(5, "0")}`);
  for (const key of keys) replica.store(key, bytes(value));
  return keys;
}

etcdTest(
  "a message may arrive in any pieces, and watches outlast the request",
  {},
  async (etcd, { replica }) => {
    const call = etcd.open("Watch/Watch");
    for (const byte of frameOf(WATCH_REQUEST, WATCH_ALL)) {
      assert.deepEqual(await call.take(), []);
      call.sendBytes(Uint8Array.of(byte));
    }
    assert.equal((await call.take())[0]?.created, true);
    await call.endRequest().take(3 * limits.idleTimeoutMs);
    replica.store("a", bytes("1"));
    assert.equal((await call.take())[0]?.events.length, 1);
  },
);

etcdTest("a stream ends with an error for a message that is not valid", {}, async (etcd) => {
  for (
    const [sent, status] of [
      ["\0\0\x01\0\0", "8 keva: The message has 65536 bytes; 16384 are allowed."],
      ["\0\0\0\0\x01\x08", "3 keva: The message is not valid: it is incomplete."],
      ["\0\0\0\0\x05\x08", "3 keva: The message is not valid: it is incomplete."],
      ["\x01\0\0\0\0", "12 keva: Send the message without compression."],
    ] as const
  ) {
    const call = etcd.open("Watch/Watch").sendBytes(bytes(sent)).endRequest();
    await call.take();
    assert.equal(call.status, status);
  }
});

etcdTest("a client may send only as much as is answered", {}, async (etcd, harness) => {
  await etcd.call("Lease/LeaseGrant", { ID: 1n, TTL: 60 });
  const renewals = Array.from({ length: 9_000 }, () => ({ ID: 1n }));
  const open = gate(harness);
  const call = etcd.open("Lease/LeaseKeepAlive").send(...renewals).allow(MUCH);
  assert.deepEqual(await call.take(), []);
  assert.equal(call.answer.granted, 0);
  const rude = etcd.open("Lease/LeaseKeepAlive").send(...renewals, ...renewals);
  await rude.take();
  assert.equal(rude.answer.reset, Code.flowControl);
  open();
  assert.equal((await call.take(5_000)).length, renewals.length);
  assert.ok(call.answer.granted > WINDOW_DEFAULT / 2);
  assert.equal((await call.send(...renewals).endRequest().take(5_000)).length, renewals.length);
  assert.equal(call.status, "0");
});

etcdTest("streams hold no turns of their connection", {}, async (etcd) => {
  for (let left = 2 * limits.pipelinedRequestsMax; left > 0; left--) {
    etcd.open("Watch/Watch").send(WATCH_ALL);
  }
  await etcd.call("KV/Put", { key: bytes("a") });
});

etcdTest(
  "a watch that nobody reads loses nothing, or is told so",
  {},
  async (etcd, { replica }) => {
    const [slow, tooSlow] = [etcd.open("Watch/Watch"), etcd.open("Watch/Watch")];
    slow.send(WATCH_ALL);
    await tooSlow.send(WATCH_ALL).take();
    const keys = fill(replica, 1_000, "v".repeat(1_000));
    const early = await slow.take(limits.bodyTimeoutMs / 2);
    const events = [...early, ...await slow.allow(MUCH).take(1_000)].flatMap(({ events }) =>
      events
    );
    assert.deepEqual(events.map(({ kv }) => text(kv.key)), keys);

    replica.state.history.bytesMax = 10_000;
    replica.store("last", bytes(""));
    const responses = await tooSlow.allow(MUCH).take(1_000);
    const got = responses.flatMap(({ events }) => events).map(({ kv }) => text(kv.key));
    assert.deepEqual(got, keys.slice(0, got.length));
    assert.equal(responses.at(-1)?.compact_revision, replica.state.history.floor + 1);
    assert.ok(responses.at(-1)?.canceled);
  },
);

etcdTest(
  "a stream has many watches up to a limit, and frees them",
  {},
  async (etcd, { replica }) => {
    const watchOn = async (count: number) => {
      const call = etcd.open("Watch/Watch").allow(MUCH);
      const responses = [];
      for (let sent = 0; sent < count;) {
        const batch = Array.from({ length: Math.min(2_000, count - sent) }, () => `${sent++ % 10}`);
        call.send(...batch.map((key) => ({ create_request: { key: bytes(key) } })));
        responses.push(...await call.take(500));
      }
      return { call, responses };
    };
    const { call, responses } = await watchOn(limits.watchesPerStreamMax + 1);
    assert.equal(new Set(responses.map(({ watch_id }) => watch_id)).size, responses.length);
    assert.match(responses.pop()?.cancel_reason ?? "", /^keva: A stream has at most 20000 watches/);
    assert.ok(responses.every(({ created, canceled }) => created && !canceled));
    replica.store("3", bytes("v"));
    assert.equal((await call.take(1_000)).length, limits.watchesPerStreamMax / 10);

    let listeners = 0;
    const listen = replica.advances.listen.bind(replica.advances);
    etcd.http2.frames.reset(call.answer.stream, Code.cancel);
    await call.take();
    // Only the first watch of a node begins to listen.
    replica.advances.listen = (listener) => (listeners++, listen(listener));
    await watchOn(1);
    assert.equal(listeners, 1);
  },
);

etcdTest("a revision is one message, unless the client allows fragments", {
  valueBytesMax: 2 ** 20,
}, async (etcd, { replica }) => {
  fill(replica, 3_000, "v".repeat(1_000));
  const call = etcd.open("Watch/Watch").allow(MUCH).send(
    { create_request: { ...ALL, prev_kv: true } },
    { create_request: { ...ALL, prev_kv: true, fragment: true } },
  );
  await call.take();
  await etcd.call("KV/DeleteRange", ALL);
  const responses = await call.take(5_000);
  const [whole, divided] = [0n, 1n].map((id) =>
    responses.filter(({ watch_id }) => watch_id === id)
  );
  assert.deepEqual(whole?.map(({ events, fragment }) => [events.length, fragment]), [[
    3_000,
    false,
  ]]);
  assert.deepEqual(divided?.map(({ fragment }) => fragment), [true, true, false]);
  assert.deepEqual(divided?.flatMap(({ events }) => events), whole?.[0]?.events);
});

etcdTest("streams end so that clients go to another node", {}, async (etcd, { replica }) => {
  const [wanting, patient] = [etcd.with({ hasleader: "true" }), etcd]
    .map((client) => client.open("Watch/Watch").send(WATCH_ALL));
  const renewing = etcd.open("Lease/LeaseKeepAlive");
  await renewing.take();
  replica.leader = null;
  await renewing.take(limits.leaderlessMsMax + 1_000);
  assert.deepEqual([wanting?.status, patient?.status], ["14 etcdserver: no leader", undefined]);
  await replica.drain();
  await renewing.take();
  assert.deepEqual(
    [patient?.status, renewing.status],
    Array(2).fill("14 etcdserver: server stopped"),
  );
});

etcdTest(
  "a renewal is repeated if the leader dies, a put only if that is safe",
  {},
  async (etcd, { replica }) => {
    await etcd.call("Lease/LeaseGrant", { ID: 1n, TTL: 60 });
    const lost = { code: "leaderChanged", effect: "unknown", reason: "", leader: null } as const;
    replica.failure = lost;
    const renewing = etcd.open("Lease/LeaseKeepAlive").send({ ID: 1n });
    assert.equal(
      await etcd.statusOf("KV/Put", { key: bytes("a") }),
      "14 etcdserver: request timed out, possibly due to previous leader failure",
    );
    replica.failure = { ...lost, effect: "none" };
    const putting = etcd.open("KV/Put").send({ key: bytes("a") }).endRequest();
    await putting.take();
    replica.failure = null;
    assert.equal((await renewing.take())[0]?.TTL, 60);
    assert.equal(putting.status, "0");

    replica.failure = lost;
    await renewing.send({ ID: 1n }).take(2 * limits.requestTimeoutMs);
    assert.match(renewing.status ?? "", /^14 /);
  },
);

etcdTest(
  "a long range shows one revision, however slowly it is read",
  {},
  async (etcd, { replica }) => {
    const keys = fill(replica, 3_500, "old".repeat(30));
    const call = etcd.open("KV/Range").send(ALL).endRequest();
    assert.deepEqual(await call.take(1_000), []);
    fill(replica, 4_000, "new");
    replica.change({ kind: "delete", key: bytes(keys.at(-1) as string) });
    const [response] = await call.allow(MUCH).take(1_000);
    assert.deepEqual([call.status, response?.count, response?.more], ["0", keys.length, false]);
    assert.deepEqual(response?.kvs.map(({ key }) => text(key)), keys);
    assert.ok(response?.kvs.every(({ value }) => text(value).startsWith("old")));
  },
);

etcdTest("a long range fails rather than being shortened", {}, async (etcd, { replica }) => {
  fill(replica, 3_500, "old".repeat(30));
  const call = etcd.open("KV/Range").send(ALL).endRequest();
  await call.take(1_000);
  replica.state.history.bytesMax = 10_000;
  fill(replica, 100, "new");
  assert.deepEqual(await call.allow(MUCH).take(1_000), []);
  assert.deepEqual([call.status, call.answer.reset], [undefined, Code.internal]);
});

etcdTest("a long range as JSON is complete", {}, async (_etcd, harness) => {
  const keys = fill(harness.replica, 3_500, "v".repeat(1_000));
  const client = await harness.connect();
  client.send(request("POST /v3/kv/range", [], '{"key":"AA==","range_end":"AA=="}'));
  await harness.clock.advance(5_000);
  const [head = "", ...lines] = client.take().split(/\r\n\r\n[0-9a-f]+\r\n|\r\n[0-9a-f]+\r\n/);
  assert.match(head, /Transfer-Encoding: chunked/);
  const { kvs } = JSON.parse(lines.join(""));
  assert.deepEqual(kvs.map(({ key }: { key: string }) => atob(key)), keys);
});

etcdTest(
  "a stream that is not read for long is ended, so that it holds no memory",
  {},
  async (etcd, { replica }) => {
    const call = etcd.open("Watch/Watch").send(WATCH_ALL);
    await call.take();
    fill(replica, 1_000, "v".repeat(1_000));
    await call.take(3 * limits.bodyTimeoutMs);
    assert.equal(call.answer.reset, Code.internal);
  },
);

etcdTest(
  "a watch gets progress while its filter leaves out all changes",
  {},
  async (etcd, { replica }) => {
    const create_request = { ...ALL, filters: [0], progress_notify: true };
    const call = etcd.open("Watch/Watch").send({ create_request });
    await call.take();
    const revisions: number[] = [];
    for (let ms = 0; ms < 1.5 * limits.rangeWatchProgressMs; ms += 500) {
      replica.store("a", bytes("1"));
      revisions.push(...(await call.take(500)).map(({ header }) => header.revision));
    }
    assert.equal(revisions.length, 1);
    assert.ok((revisions[0] as number) > 5);
  },
);
