/** The frames of the calls Put and Range of etcd, and the checks of their answers. */

import { randomValue, valueFault } from "../load/session.ts";
import { KEY_BYTES, type Operation } from "../workload.ts";
import { concat } from "../../src/base/mod.ts";
import { encodeMessage, type MessageReader } from "../../src/api/protobuf/codec.ts";
import { CallFrames, encodeRequestHeaders } from "./frames.ts";

const PATH: Readonly<Record<Operation, string>> = {
  write: "/etcdserverpb.KV/Put",
  read: "/etcdserverpb.KV/Range",
};

// Field numbers from etcd's rpc.proto and kv.proto.
const REQUEST = { key: 1, value: 2 };
const RESPONSE = { header: 1, items: 2 };
const HEADER = { revision: 3 };
const ITEM = { revision: 3, value: 5 };

/** A prepared call, in which each use sets another key. */
export class KvCall {
  readonly frames: CallFrames;
  readonly #keyAt: number;
  /** The position of the value, which begins with the key. Null for reads. */
  readonly #valueAt: number | null;

  constructor(operation: Operation, { port, valueBytes }: { port: number; valueBytes: number }) {
    const headers = encodeRequestHeaders(PATH[operation], `127.0.0.1:${port}`);
    const key = bytesField(REQUEST.key, new Uint8Array(KEY_BYTES));
    // A Range without `serializable` is linearizable.
    const value = operation === "write"
      ? bytesField(REQUEST.value, randomValue(valueBytes))
      : new Uint8Array();
    this.frames = new CallFrames(headers, concat([key, value]));
    this.#keyAt = this.frames.messageAt + key.length - KEY_BYTES;
    this.#valueAt = operation === "write"
      ? this.frames.messageAt + key.length + value.length - valueBytes
      : null;
  }

  set key(key: Uint8Array) {
    this.frames.bytes.set(key, this.#keyAt);
    if (this.#valueAt !== null) this.frames.bytes.set(key, this.#valueAt);
  }
}

/** The revision in an answer, or 0. */
export function revisionOf(message: MessageReader): number {
  if (!message.find(RESPONSE.header)) return 0;
  const header = message.inner();
  return header.find(HEADER.revision) ? header.value : 0;
}

/** Null if the answer to a read has the value of `key`. */
export function itemFault(
  message: MessageReader,
  key: Uint8Array,
  valueBytes: number,
): string | null {
  if (!message.find(RESPONSE.items)) return "no value";
  const item = message.inner();
  if (!item.find(ITEM.revision) || item.value === 0) return "wrong: no revision";
  if (!item.find(ITEM.value)) return "wrong: no value";
  return valueFault(item, key, valueBytes);
}

export function bytesField(number: number, content: Uint8Array): Uint8Array {
  return concat(encodeMessage({ content: [number, "bytes"] } as const, { content }));
}
