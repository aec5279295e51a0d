/** How each protocol reports that the quota is reached. */

import assert from "node:assert/strict";
import { MutationType, ValueEncoding, WRITE_INPUT } from "../../src/api/deno_kv/messages.ts";
import { encodeMessage } from "../../src/api/protobuf/codec.ts";
import { concat, latin1Text } from "../../src/base/mod.ts";
import { setQuotasCommand } from "../../src/state/kv/mod.ts";
import { bytes, etcdTest, frameOf } from "./etcd/support.ts";
import { item } from "./support.ts";

const PAIR = { key: [1, "bytes"], value: [2, "bytes"] } as const;

etcdTest(
  "all protocols refuse data beyond the quota, until a delete",
  {},
  async (etcd, harness) => {
    const { http2 } = etcd;
    const { replica } = harness;
    const pair = { key: bytes("b"), value: bytes("1") };
    await etcd.call("KV/Put", { ...pair, key: bytes("a") });
    await replica.execute(
      setQuotasCommand(replica.state, new Map([["0a", { bytes: 100 }]]))!,
      Infinity,
    );
    const ask = async (line: string, body: string, headers = {}) => {
      const answer = await http2.ask(line, { body, headers });
      return `${answer.fields["grpc-status"] ?? answer.fields[":status"]} ${answer.body}`;
    };

    assert.equal(
      await etcd.statusOf("KV/Put", pair),
      "8 etcdserver: mvcc: database space exceeded",
    );
    assert.match(
      await ask("PUT /v1/storage/key/b", "1"),
      /^507 .*"quotaExceeded".*"effect":"none"/,
    );
    assert.match(await ask("POST /key", '{"b":"1"}'), /^507 .*"quotaExceeded"/);
    assert.match(await ask("POST /v0/kv", '{"key":"Yg==","value":"MQ=="}'), /^507 \{"code":8,/);
    for (const path of ["/api.KV/Set", "/dkv.v0.KVStore/Put"]) {
      const grpc = { "content-type": "application/grpc" };
      assert.equal(await ask(`POST ${path}`, latin1Text(frameOf(PAIR, pair)), grpc), "8 ");
    }
    // Deno would repeat the request after a 5xx.
    const value = { data: new Uint8Array(8), encoding: ValueEncoding.u64 };
    const mutations = [{ key: item("b"), type: MutationType.set, value }];
    const write = latin1Text(concat(encodeMessage(WRITE_INPUT, { mutations })));
    assert.match(
      await ask("POST /deno/db/atomic_write", write, { "x-denokv-version": "3" }),
      /^400 The cluster is full/,
    );

    await etcd.call("KV/DeleteRange", { key: bytes("a") });
    await etcd.call("KV/Put", pair);
  },
);
