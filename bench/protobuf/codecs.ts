/** Keva's codec of Protocol Buffers and two libraries behind one interface, each used as it is meant to be. */

import { create, createFileRegistry, fromBinary, toBinary } from "@bufbuild/protobuf";
import * as wkt from "@bufbuild/protobuf/wkt";
import protobuf from "protobufjs";
import { RANGE_RESPONSE, TXN_REQUEST, TXN_RESPONSE } from "../../src/api/etcd/messages.ts";
import { framed, longMessage, MESSAGE_HEAD_BYTES } from "../../src/api/grpc/frames.ts";
import { decodeMessage, encodeMessage } from "../../src/api/protobuf/codec.ts";
import { type Column, type Table, tableOf } from "../../src/api/protobuf/schema.ts";
import { concat, limits } from "../../src/base/mod.ts";

export type Item = {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly revision: number;
};

export type Codec = {
  /** Throws if it refuses the request. */
  decodeTxn(bytes: Uint8Array): unknown;
  /** Encodes what `decodeTxn` has returned. */
  encodeTxn(request: unknown): Uint8Array;
  /** The response to a transaction that has run its put. */
  txnResponse(revision: number): Uint8Array;
  /** Calls `pause` wherever a node would let other requests run. */
  rangeResponse(
    items: readonly Item[],
    pause: () => void,
  ): AsyncIterable<Uint8Array> | Uint8Array[];
};

export const CODECS: Readonly<Record<string, () => Codec>> = {
  keva,
  "@bufbuild/protobuf": bufbuild,
  protobufjs,
};

const CLUSTER = 0x7fdd_b4c8_94a1_d7a6n;
const MEMBER = 0x2a4f_21c3_77e0_b91dn;

function keva(): Codec {
  const header = (revision: number) => ({
    cluster_id: CLUSTER,
    member_id: MEMBER,
    revision,
    raft_term: 2,
  });
  return {
    decodeTxn(bytes) {
      const request = decodeMessage(TXN_REQUEST, bytes);
      if (!request.ok) throw new Error(request.error);
      return request.value;
    },
    encodeTxn: (request) => concat(encodeMessage(TXN_REQUEST, request as never)),
    txnResponse(revision) {
      const responses = [{ response_put: { header: { revision } } }];
      const bytes = framed(TXN_RESPONSE, [{
        header: header(revision),
        succeeded: true,
        responses,
      }]);
      return (bytes as Uint8Array).subarray(MESSAGE_HEAD_BYTES);
    },
    async *rangeResponse(items, pause) {
      const { rangeItemsPerTurnMax: countMax } = limits;
      const kvs = items.length <= countMax ? items.map(keyValueOf) : async function* () {
        for (let at = 0; at < items.length; at += countMax) {
          pause();
          yield items.slice(at, at + countMax).map(keyValueOf);
        }
      };
      const body = framed(RANGE_RESPONSE, [{ header: header(1), kvs, count: items.length }]);
      if (body instanceof Uint8Array) return yield body.subarray(MESSAGE_HEAD_BYTES);
      const message = await longMessage(body[0]!);
      if (!message.ok) throw new Error(message.error.detail);
      let headBytes = MESSAGE_HEAD_BYTES;
      for await (const piece of message.value.pieces) {
        yield piece.subarray(headBytes);
        headBytes = 0;
      }
    },
  };
}

function keyValueOf({ key, value, revision }: Item) {
  return { key, create_revision: revision, mod_revision: revision, version: 1, value };
}

/** The libraries get their messages from Keva's tables. A message is named after its index here. */
const TABLES: Table[] = [TXN_REQUEST, TXN_RESPONSE, RANGE_RESPONSE].map(tableOf);
for (const { columns } of TABLES) {
  for (const { type, table } of columns) {
    if (type === "message" && !TABLES.includes(table())) TABLES.push(table());
  }
}

function typeOf({ type, table, names }: Column): string {
  if (type === "message") return `M${TABLES.indexOf(table())}`;
  return names ? "int32" : type === "int" || type === "bigint" ? "int64" : type;
}

function bufbuild(): Codec {
  const { FieldDescriptorProto_Label: Label, FieldDescriptorProto_Type: Type } = wkt;
  const messageType = TABLES.map(({ columns }, at) => ({
    name: `M${at}`,
    oneofDecl: columns.some(({ isOneof }) => isOneof) ? [{ name: "one" }] : [],
    field: columns.map((column) => ({
      name: column.name,
      number: column.number,
      label: column.countMax > 0 ? Label.REPEATED : Label.OPTIONAL,
      ...(column.isOneof && { oneofIndex: 0 }),
      ...(column.type === "message"
        ? { type: Type.MESSAGE, typeName: `.${typeOf(column)}` }
        : { type: Type[typeOf(column).toUpperCase() as keyof typeof Type] }),
    })),
  }));
  const file = create(wkt.FileDescriptorProtoSchema, {
    name: "etcd.proto",
    syntax: "proto3",
    messageType,
  });
  const registry = createFileRegistry(file, () => undefined);
  const named = (name: string) => registry.getMessage(name)!;
  const [request, response, range] = [named("M0"), named("M1"), named("M2")];
  const header = (revision: bigint) => ({
    clusterId: CLUSTER,
    memberId: MEMBER,
    revision,
    raftTerm: 2n,
  });
  return {
    decodeTxn: (bytes) => fromBinary(request, bytes),
    encodeTxn: (message) => toBinary(request, message as never),
    txnResponse(number) {
      const revision = BigInt(number);
      const responses = [{ one: { case: "responsePut", value: { header: { revision } } } }];
      return toBinary(
        response,
        create(response, { header: header(revision), succeeded: true, responses }),
      );
    },
    rangeResponse(items) {
      const kvs = items.map(({ key, value, revision: number }) => {
        const revision = BigInt(number);
        return { key, createRevision: revision, modRevision: revision, version: 1n, value };
      });
      return [
        toBinary(range, create(range, { header: header(1n), kvs, count: BigInt(items.length) })),
      ];
    },
  };
}

function protobufjs(): Codec {
  const root = new protobuf.Root();
  for (const [at, { columns }] of TABLES.entries()) {
    const fields = Object.fromEntries(columns.map((column) => [column.name, {
      id: column.number,
      type: typeOf(column),
      ...(column.countMax > 0 && { rule: "repeated" }),
    }]));
    const oneof = columns.filter(({ isOneof }) => isOneof).map(({ name }) => name);
    root.addJSON({
      [`M${at}`]: { fields, ...(oneof.length > 0 && { oneofs: { one: { oneof } } }) },
    });
  }
  const [request, response, range] = [
    root.lookupType("M0"),
    root.lookupType("M1"),
    root.lookupType("M2"),
  ];
  const long = (id: bigint) => ({ low: Number(BigInt.asIntN(32, id)), high: Number(id >> 32n) });
  const [cluster_id, member_id] = [long(CLUSTER), long(MEMBER)];
  const header = (revision: number) => ({ cluster_id, member_id, revision, raft_term: 2 });
  // `finish(true)` saves a copy.
  return {
    decodeTxn: (bytes) => request.decode(bytes),
    encodeTxn: (message) => request.encode(message as never).finish(true),
    txnResponse(revision) {
      const responses = [{ response_put: { header: { revision } } }];
      return response.encode({ header: header(revision), succeeded: true, responses }).finish(true);
    },
    rangeResponse: (items) => [
      range.encode({ header: header(1), kvs: items.map(keyValueOf), count: items.length }).finish(
        true,
      ),
    ],
  };
}
