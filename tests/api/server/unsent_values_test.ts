/** The values of an answer are copies, so all of them count while the client does not read. */

import assert from "node:assert/strict";
import * as deno from "../../../src/api/deno_kv/messages.ts";
import * as etcd from "../../../src/api/etcd/messages.ts";
import { encodeMessage } from "../../../src/api/protobuf/codec.ts";
import type { Encodable, Schema } from "../../../src/api/protobuf/schema.ts";
import { concat, limits } from "../../../src/base/mod.ts";
import { LEVELS } from "../../../src/model/mod.ts";
import { bytes, frameOf, text } from "../etcd/support.ts";
import { http2Test } from "../http2/client.ts";
import { ALL_ITEMS, PREFIX } from "./served_node.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

type Case = {
  /** The lengths of the stored values. */
  readonly values: readonly number[];
  readonly line: string;
  readonly body: string;
  readonly headers?: Record<string, string>;
  /** What the client reads before it stops. */
  readonly readBytes?: number;
  /** What the answer then has in memory. */
  readonly heldBytes: number;
};

function grpc<S extends Schema>(method: string, schema: S, message: Encodable<S>) {
  const headers = { "content-type": "application/grpc" };
  return { line: `POST /${method}`, headers, body: text(frameOf(schema, message)) };
}

const KEPT = Array(30).fill(100 * KIB);
const FIRST = { key: bytes(`${PREFIX}1000`) };
const RANGES = [{ start: bytes("0"), end: bytes("9"), limit: 10 }];

const CASES: Record<string, Case> = {
  "a streamed range of long values": {
    values: [3 * MIB, 3 * MIB, 3 * MIB],
    ...grpc("etcdserverpb.KV/Range", etcd.RANGE_REQUEST, ALL_ITEMS),
    heldBytes: 3 * MIB,
  },
  "a transaction with a kept value and a streamed range": {
    values: [3 * MIB, 3 * MIB],
    ...grpc("etcdserverpb.KV/Txn", etcd.TXN_REQUEST, {
      success: [{ request_range: FIRST }, { request_range: ALL_ITEMS }],
    }),
    heldBytes: 3 * MIB,
  },
  "a sorted range of many items": {
    values: Array(1_500).fill(2 * KIB),
    ...grpc("etcdserverpb.KV/Range", etcd.RANGE_REQUEST, { ...ALL_ITEMS, sort_target: 3 }),
    heldBytes: 500 * KIB,
  },
  "RangeStream with kept values": {
    values: KEPT,
    ...grpc("etcdserverpb.KV/RangeStream", etcd.RANGE_REQUEST, ALL_ITEMS),
    readBytes: 2 * MIB,
    heldBytes: 3_000 * KIB,
  },
  "RangeStream with long values": {
    values: [3 * MIB, 3 * MIB, 3 * MIB],
    ...grpc("etcdserverpb.KV/RangeStream", etcd.RANGE_REQUEST, ALL_ITEMS),
    heldBytes: 6 * MIB,
  },
  "the gateway, with a long value that it encodes in slices": {
    values: [6 * MIB],
    line: "POST /v3/kv/range",
    body: JSON.stringify({ key: btoa(`${PREFIX}1000`) }),
    readBytes: 7 * MIB,
    heldBytes: 6 * MIB,
  },
  "the list of mökv": {
    values: [3 * MIB],
    ...grpc("api.KV/List", {}, {}),
    heldBytes: 3 * MIB,
  },
  "a watch of etcd's API": {
    values: [3 * MIB],
    ...grpc("etcdserverpb.Watch/Watch", etcd.WATCH_REQUEST, {
      create_request: { ...ALL_ITEMS, start_revision: 1 },
    }),
    heldBytes: 3 * MIB,
  },
  "a watch of Deno KV": {
    values: [3 * MIB],
    line: "POST /deno/db/watch",
    headers: { "x-denokv-version": "3" },
    body: text(concat(encodeMessage(deno.WATCH_INPUT, { keys: [{ key: bytes("1000") }] }))),
    heldBytes: 3 * MIB,
  },
  "a streamed read of Deno KV": {
    values: [3 * MIB, 3 * MIB, 3 * MIB],
    line: "POST /deno/db/snapshot_read",
    headers: { "x-denokv-version": "3" },
    body: text(concat(encodeMessage(deno.READ_INPUT, { ranges: RANGES }))),
    heldBytes: 3 * MIB,
  },
};

for (const [name, { values, line, readBytes, heldBytes, ...sent }] of Object.entries(CASES)) {
  http2Test(`unsent values count: ${name}`, {}, async (client, { replica, server }) => {
    await replica.raiseLevel(LEVELS.max, Infinity);
    for (const [at, length] of values.entries()) {
      replica.store(`${PREFIX}${1_000 + at}`, new Uint8Array(length));
    }
    const answer = client.begin(line, sent);
    if (readBytes) client.frames.windowUpdate(0, readBytes).windowUpdate(answer.stream, readBytes);
    await client.wait(1_000);
    assert.ok(
      answer.body.length > (readBytes ?? 0) && !answer.isComplete,
      answer.body.slice(0, 200),
    );
    const used = server.pools().find((pool) => pool.name === "answers")?.used ?? 0;
    const slackBytes = 2 * limits.turnBytesMax;
    assert.ok(used >= heldBytes && used < heldBytes + slackBytes, `${used} bytes are counted`);
  });
}
