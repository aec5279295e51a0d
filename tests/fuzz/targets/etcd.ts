/** The requests of etcd's API, in Protocol Buffers and in JSON. */

import * as messages from "../../../src/api/etcd/messages.ts";
import { txnOperation } from "../../../src/api/etcd/operations.ts";
import { decodeMessage, encodeMessage } from "../../../src/api/protobuf/codec.ts";
import {
  encodeJsonChunks,
  exactNumberReviver,
  messageFromJson,
} from "../../../src/api/protobuf/json.ts";
import type { Decoded, Encodable, Schema } from "../../../src/api/protobuf/schema.ts";
import { concat, limits, type Result, utf8 } from "../../../src/base/mod.ts";
import { nobody, Service } from "../../../src/api/service/mod.ts";
import { level3Run } from "../../state/kv/level_3_samples.ts";
import { FakeReplica } from "../../support/fake_replica.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import type { Target } from "../target.ts";
import { expect, expectPrintable, expectSame } from "./check.ts";

const { TXN_REQUEST, WATCH_REQUEST, GRANT_REQUEST, AUTHENTICATE_REQUEST } = messages;
/** A transaction contains the other requests about keys. */
const OTHERS: readonly Schema[] = [WATCH_REQUEST, GRANT_REQUEST, AUTHENTICATE_REQUEST];

const [key, range_end] = [utf8("a"), utf8("c")];
const RANGE = { key, range_end, limit: 1, sort_order: 2, sort_target: 3, min_mod_revision: 2 };
const SAMPLES: readonly (readonly [Schema, object])[] = [
  [TXN_REQUEST, { success: [{ request_range: { ...RANGE, revision: 5 } }] }],
  [TXN_REQUEST, {
    compare: [{ key, target: 2, mod_revision: 5n }, { key, range_end, target: 3, value: key }],
    success: [{ request_put: { key, value: key, lease: 7n, prev_kv: true } }],
    failure: [
      { request_range: RANGE },
      { request_txn: { success: [{ request_delete_range: { key, range_end, prev_kv: true } }] } },
    ],
  }],
  [WATCH_REQUEST, { create_request: { key, start_revision: 3, filters: [0, 1], watch_id: -2n } }],
  [WATCH_REQUEST, { progress_request: {} }],
  [GRANT_REQUEST, { TTL: 60, ID: 2n ** 63n - 1n }],
  [AUTHENTICATE_REQUEST, { name: "größe", password: "1" }],
];

type Codec = {
  decode<S extends Schema>(schema: S, bytes: Uint8Array): Result<Decoded<S>, string>;
  encode(schema: Schema, message: Encodable<Schema>): Promise<Uint8Array>;
};

const BINARY: Codec = {
  decode: decodeMessage,
  encode: (schema, message) => Promise.resolve(concat(encodeMessage(schema, message))),
};

const JSON_FORM: Codec = {
  decode(schema, bytes) {
    let json: unknown;
    try {
      json = JSON.parse(new TextDecoder().decode(bytes), exactNumberReviver);
    } catch {
      return { ok: false, error: "no JSON" };
    }
    const message = messageFromJson(schema, json);
    return message.ok ? message : { ok: false, error: message.error.message };
  },
  encode: async (schema, message) =>
    concat(await Array.fromAsync(encodeJsonChunks(schema, [message]))),
};

export const etcdMessages = targetOf("etcd-messages", BINARY);
export const etcdJson: Target = {
  ...targetOf("etcd-json", JSON_FORM),
  tokens: [
    ...[TXN_REQUEST, messages.REQUEST_OP, messages.RANGE_REQUEST, messages.PUT_REQUEST]
      .flatMap(Object.keys).map((name) => `"${name}":`),
    ...["null", "true", "[]", "{}", "-1", "1e99", "9223372036854775808", '"AA=="', '"DESCEND"'],
  ],
};

function targetOf(name: string, codec: Codec): Target {
  return {
    name,
    smokeCases: 2_500,
    allocationBytesBase: 4 * 1024 * 1024, // A state has tables of fixed size.
    seeds: () =>
      Promise.all(SAMPLES.map(([schema, one]) => codec.encode(schema, one as Encodable<Schema>))),
    async run(input) {
      let taken = 0;
      for (const schema of OTHERS) taken += Number((await checked(codec, schema, input)).ok);
      const request = await checked(codec, TXN_REQUEST, input);
      return `${taken} ${request.ok ? await executed(request.value) : request.error}`;
    },
  };
}

/** Decodes, and checks that an encoding of the result means the same. */
async function checked<S extends Schema>(
  { decode, encode }: Codec,
  schema: S,
  input: Uint8Array,
): Promise<Result<Decoded<S>, string>> {
  const decoded = decode(schema, input);
  if (!decoded.ok) expectPrintable(decoded.error, "the error");
  if (!decoded.ok || !isExact(decoded.value)) return decoded;
  const once = await encode(schema, decoded.value as Encodable<Schema>);
  const again = decode(schema, once);
  expect(again.ok, () => "an encoded message is refused");
  if (again.ok) expectSame(await encode(schema, again.value as Encodable<Schema>), once, "again");
  return decoded;
}

/** Fields of the type `int` are rounded above 2^53. */
function isExact(value: unknown): boolean {
  if (typeof value === "number") return Number.isSafeInteger(value);
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return true;
  return Object.values(value).every(isExact);
}

/** Whatever the service accepts, the state machine must be able to read and to apply. */
async function executed(request: Decoded<typeof TXN_REQUEST>): Promise<string> {
  const operation = txnOperation(request, limits.transactionOperationsMax);
  if (!operation.ok) return operation.error.detail;
  if (request.compare.length + request.success.length + request.failure.length === 0) {
    return "empty";
  }
  const [replica, clock] = [new FakeReplica(), new VirtualClock()];
  replica.state = level3Run().state;
  clock.yield = () => Promise.resolve();
  const { actions } = new Service({ replica, clock });
  const done = await actions.run(nobody, operation.value, { consistency: "linearizable" });
  return done.ok ? `done ${replica.state.size}` : done.error.code;
}
