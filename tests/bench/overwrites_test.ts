/** Batched writes reach the right keys. */

import assert from "node:assert/strict";
import { KvCall } from "../../bench/etcd/kv.ts";
import { eachKey, type Endless, requestsOf } from "../../bench/load/sources.ts";
import type { Request } from "../../bench/load/clients.ts";
import { BATCH_KEYS, type Data, keysOf } from "../../bench/workload.ts";
import * as etcd from "../../src/api/etcd/messages.ts";
import { decodeFrame } from "../../src/api/grpc/frames.ts";
import { FRAME_HEAD_BYTES, FrameType } from "../../src/api/http2/frames.ts";
import { concat } from "../../src/base/mod.ts";
import { workload } from "./support.ts";

const DATA: Data = { keys: 5 * BATCH_KEYS, valueBytes: 4096, batched: true };

function split(keys: Uint8Array): string[] {
  return new TextDecoder().decode(keys).match(/.{16}/g)!;
}

function next(source: Endless["source"]): string[] | undefined {
  const request = source() as Request | null;
  return request === null ? undefined : split(request.key);
}

Deno.test("a batched fill writes each key once, and no batch has a key twice", () => {
  const fill = eachKey(DATA);
  assert.deepEqual(Array.from({ length: 5 }, () => next(fill)).flat(), split(keysOf(DATA)));
  assert.equal(next(fill), undefined);
  const { source } = requestsOf(workload({ data: DATA }));
  for (let i = 0; i < 1_000; i++) assert.equal(new Set(next(source)).size, BATCH_KEYS);
});

Deno.test("a batch has each key in its put and its value, also across the end of a frame", () => {
  const keys = keysOf({ ...DATA, keys: BATCH_KEYS });
  for (let valueBytes = 4_040; valueBytes <= 4_096; valueBytes++) {
    const call = new KvCall("batch", { port: 1, valueBytes });
    call.key = keys;
    const { bytes } = call.frames;
    const parts: Uint8Array[] = [];
    for (let at = 0; at < bytes.length;) {
      const head = new DataView(bytes.buffer).getUint32(at);
      const start = at + FRAME_HEAD_BYTES;
      at = start + (head >>> 8);
      if ((head & 0xff) === FrameType.data) parts.push(bytes.subarray(start, at));
    }
    const txn = decodeFrame(etcd.TXN_REQUEST, concat(parts));
    assert.ok(txn.ok);
    const puts = txn.value.success.map(({ request_put }) => request_put!);
    assert.deepEqual(concat(puts.map(({ key }) => key)), keys);
    assert.deepEqual(concat(puts.map(({ value }) => value.subarray(0, 16))), keys);
  }
});
