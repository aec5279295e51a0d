/** The connections of the JSON gateway. The differential test compares them with those of etcd. */

import assert from "node:assert/strict";
import { request, statuses } from "../support.ts";
import { bytes, etcdTest } from "./support.ts";

const post = (path: string, body: unknown) => request(`POST /v3/${path}`, [], JSON.stringify(body));

etcdTest("a watch announces no close, and sends whole chunks", {
  valueBytesMax: 20_000,
}, async (etcd, harness) => {
  const client = await harness.connect();
  const head = await client.exchange(post("watch", { create_request: { key: btoa("a") } }));
  assert.match(head, /"created":true/);
  assert.doesNotMatch(head, /Connection:/);
  await etcd.call("KV/Put", { key: bytes("a"), value: new Uint8Array(20_000) });
  assert.equal(client.take().slice(-4), "}\n\r\n");
});

// Some clients parse each chunk by itself.
etcdTest("messages that are ready together get a chunk each", {}, async (etcd, harness) => {
  const { header } = await etcd.call("KV/Put", { key: bytes("a"), value: bytes("1") });
  const client = await harness.connect();
  const create_request = { key: btoa("a"), start_revision: String(header.revision) };
  const parts = (await client.exchange(post("watch", { create_request }))).split("\r\n");
  const chunks = parts.filter((part) => part.startsWith("{"));
  assert.deepEqual(chunks.map((chunk) => JSON.parse(chunk).result.events?.length), [undefined, 1]);
});

etcdTest("a connection goes on after it has waited for a lock", {}, async (etcd, harness) => {
  const [client, hasty] = [await harness.connect(), await harness.connect()];
  const { key } = await etcd.call("Lock/Lock", { name: bytes("a") });
  for (const one of [client, hasty]) {
    assert.equal(await one.exchange(post("lock/lock", { name: btoa("a") })), "");
  }
  await hasty.exchange(post("kv/range", { key: btoa("a") }));
  await etcd.call("Lock/Unlock", { key });
  const held = JSON.parse(client.take().split("\r\n\r\n")[1] as string);
  const unlock = post("lock/unlock", { key: held.key, padding: "x".repeat(2_000) });
  assert.deepEqual([statuses(await client.exchange(unlock)), client.ended], [[200], false]);
  // A request that arrives during the wait is discarded, so its client must not wait for an answer.
  assert.deepEqual([statuses(hasty.take()), hasty.ended], [[200], true]);
});

etcdTest(
  "a starting Patroni gets the version only once there is a leader",
  {},
  async (_, harness) => {
    const ask = async (agent: string) => {
      const client = await harness.connect();
      client.send(request("GET /version", [`User-Agent: ${agent}`]));
      await harness.clock.advance(1_000);
      const answer = client.take();
      assert.doesNotMatch(answer, /"code":14/);
      return statuses(answer)[0];
    };
    assert.equal(await ask("Patroni/3.0.2"), 200);
    harness.replica.leader = null;
    assert.deepEqual([await ask("Patroni/3.0.2"), await ask("curl")], [503, 200]);
  },
);
