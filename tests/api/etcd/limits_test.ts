/** Requests that are too large or too deep, and clusters that are too old. */

import assert from "node:assert/strict";
import { limits } from "../../../src/base/mod.ts";
import { request, statuses } from "../support.ts";
import { ALL, bytes, etcdTest, type Input, text } from "./support.ts";

const KEY = bytes("a");

etcdTest(
  "a value may be as long as in the HTTP API, also in base64",
  { valueBytesMax: 30_000 },
  async (etcd, harness) => {
    const [longest, longer] = [new Uint8Array(30_000), new Uint8Array(30_001)];
    await etcd.call("KV/Put", { key: new Uint8Array(limits.keyBytesMax), value: longest });
    assert.equal(
      await etcd.statusOf("KV/Put", { key: KEY, value: longer }),
      "3 etcdserver: request is too large",
    );
    const post = (line: string, body: string) => harness.exchange(request(line, [], body));
    const put = (value: Uint8Array) =>
      post("POST /v3/kv/put", `{"key":"YQ==","value":"${value.toBase64()}"}`);
    assert.deepEqual(statuses(await put(longest)), [200]);
    assert.match(await put(longer), /^HTTP\/1.1 400 [^]*"etcdserver: request is too large"/);
    assert.match(
      await post("PUT /v1/storage/key/a", text(longer)),
      /^HTTP\/1.1 413 [^]* 30000 are allowed/,
    );
  },
);

etcdTest("long keys are refused, but a page may follow the longest", {}, async (etcd) => {
  const longer = new Uint8Array(limits.keyBytesMax + 1);
  assert.equal(
    await etcd.statusOf("KV/Put", { key: longer }),
    "3 keva: The key has 4097 bytes; 4096 are allowed.",
  );
  await etcd.call("KV/Range", { ...ALL, key: longer });
  await etcd.call("KV/DeleteRange", { ...ALL, key: longer });
});

etcdTest("transactions are bounded in depth and in size", {}, async (etcd) => {
  const nested = (depth: number): Input<"KV/Txn"> => ({
    success: [depth === 0 ? { request_put: { key: KEY } } : { request_txn: nested(depth - 1) }],
  });
  assert.ok((await etcd.call("KV/Txn", nested(127))).succeeded);
  const tooMany = "3 etcdserver: too many operations in txn request";
  for (const depth of [128, 300]) {
    assert.equal(await etcd.statusOf("KV/Txn", nested(depth)), tooMany);
  }
  const gets = (length: number) => Array(length).fill({ request_range: { key: KEY } });
  assert.equal(await etcd.statusOf("KV/Txn", { success: gets(129) }), tooMany);
  const wide = { success: Array(60).fill({ request_txn: { success: gets(60) } }) };
  assert.equal(await etcd.statusOf("KV/Txn", wide), tooMany);
  const past = { request_range: { key: KEY, revision: 1 } };
  assert.match(
    await etcd.statusOf("KV/Txn", { success: [past], failure: [{ request_put: { key: KEY } }] }) ??
      "",
    /^3 keva: A transaction with writes cannot read an earlier revision/,
  );
});

etcdTest(
  "many items can be counted and searched, but not sorted, or returned by a delete",
  {},
  async (etcd, { replica }) => {
    const count = limits.sortedItemsMax + 1;
    for (let at = count; at > 0; at--) replica.store(`${at}`, KEY);
    const byAge = { ...ALL, sort_target: 3, sort_order: 2 };
    const newest = await etcd.call("KV/Range", { ...byAge, limit: 2 });
    assert.deepEqual([newest.kvs.map(({ key }) => text(key)), newest.count], [["1", "2"], count]);
    assert.match(await etcd.statusOf("KV/Range", byAge) ?? "", /^3 keva: At most 10000 items/);
    assert.match(
      await etcd.statusOf("KV/DeleteRange", { ...ALL, prev_kv: true }) ?? "",
      /^3 keva: .* more than 10000 items/,
    );
    assert.equal(replica.state.size, count);
  },
);

etcdTest("only so many bytes of values are sorted or compared", {}, async (etcd, { replica }) => {
  const value = new Uint8Array(50_000);
  for (let at = 0; at < 10; at++) replica.store(`${at}`, value);
  const sorting = { request_range: { ...ALL, sort_target: 4, keys_only: true, limit: 1 } };
  const put = { request_put: { key: KEY } };
  await etcd.call("KV/Txn", { success: Array(8).fill(sorting) });
  const success = Array(9).fill(sorting);
  assert.match(await etcd.statusOf("KV/Txn", { success }) ?? "", /^3 keva: At most 4194304 bytes/);
  assert.match(
    await etcd.statusOf("KV/Txn", { success: [...success, put] }) ?? "",
    /^3 keva: .* compares more/,
  );
  for (let at = 10; at < 100; at++) replica.store(`${at}`, value);
  const compare = [{ ...ALL, target: 3, value }];
  assert.match(await etcd.statusOf("KV/Txn", { compare }) ?? "", /^3 keva: At most 4194304 bytes/);
  assert.match(
    await etcd.statusOf("KV/Txn", { compare, failure: [put] }) ?? "",
    /^3 keva: .* compares more/,
  );
});
