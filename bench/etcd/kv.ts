/** The frames of the calls Put, Range and Txn of etcd, and the checks of their answers. */

import { Buffer } from "node:buffer";
import * as etcd from "../../src/api/etcd/messages.ts";
import { encodeMessage, type MessageReader } from "../../src/api/protobuf/codec.ts";
import { concat, utf8 } from "../../src/base/mod.ts";
import type { Place } from "../load/connection.ts";
import { randomValue, valueFault } from "../load/session.ts";
import { BATCH_KEYS, GROUP_KEYS, KEY_BYTES, type Operation, PREFIX_BYTES } from "../workload.ts";
import { CallFrames, encodeRequestHeaders } from "./frames.ts";

export type CallKind = Operation | "prefix" | "compare" | "batch";

const METHOD = {
  write: "Put",
  read: "Range",
  prefix: "Range",
  compare: "Txn",
  batch: "Txn",
} as const;

/** Placeholders in a prepared message. */
const KEY = utf8("?".repeat(KEY_BYTES));
const PREFIX = KEY.subarray(0, PREFIX_BYTES);
/** Every revision is padded to this length, so that the rest of the message keeps its position. */
const REVISION_BYTES = 7;
const REVISION = 1n << BigInt(7 * (REVISION_BYTES - 1));

const MOD = etcd.COMPARE.target[1].indexOf("MOD");
const DIGIT_0 = 0x30;

/** A prepared call, in which each use sets another key. */
export class KvCall {
  readonly frames: CallFrames;
  readonly #isPrefix: boolean;
  /** Wherever the message has the key or its prefix. A value begins with its key. */
  readonly #keysAt: number[] = [];

  constructor(kind: CallKind, { port, valueBytes, token }: Place) {
    const path = `/etcdserverpb.KV/${METHOD[kind]}`;
    const headers = encodeRequestHeaders(path, `127.0.0.1:${port}`, { token });
    const message = Buffer.concat(messageOf(kind, valueBytes));
    this.frames = new CallFrames(headers, message);
    this.#isPrefix = kind === "prefix";
    const placeholder = this.#isPrefix ? PREFIX : KEY;
    for (let at = 0; (at = message.indexOf(placeholder, at)) >= 0; at += placeholder.length) {
      this.#keysAt.push(this.frames.messageAt + at);
    }
  }

  set key(key: Uint8Array) {
    if (key.length > KEY_BYTES) {
      this.#setBatch(key);
      return;
    }
    const { bytes } = this.frames;
    const part = this.#isPrefix ? key.subarray(0, PREFIX_BYTES) : key;
    for (const at of this.#keysAt) bytes.set(part, at);
    // The end of the range.
    if (this.#isPrefix) bytes[this.#keysAt[1]! + PREFIX_BYTES - 1]!++;
  }

  /** Each key has two places: its own, and the beginning of its value. */
  #setBatch(keys: Uint8Array): void {
    for (const [place, at] of this.#keysAt.entries()) {
      const start = Math.floor(place / 2) * KEY_BYTES;
      this.frames.overwrite(at - this.frames.messageAt, keys.subarray(start, start + KEY_BYTES));
    }
  }

  /** The revision of a compare, which follows its key and a tag. */
  set expected(revision: number) {
    const at = this.#keysAt[0]! + KEY_BYTES + 1;
    for (let i = 0; i < REVISION_BYTES; i++, revision = Math.floor(revision / 0x80)) {
      this.frames.bytes[at + i] = revision % 0x80 + (i < REVISION_BYTES - 1 ? 0x80 : 0);
    }
  }
}

/** A Range without `serializable` is linearizable. */
function messageOf(kind: CallKind, valueBytes: number): Uint8Array[] {
  if (kind === "read") return encodeMessage(etcd.RANGE_REQUEST, { key: KEY });
  if (kind === "prefix") {
    return encodeMessage(etcd.RANGE_REQUEST, { key: PREFIX, range_end: PREFIX });
  }
  const put = { key: KEY, value: concat([KEY, randomValue(valueBytes - KEY_BYTES)]) };
  if (kind === "write") return encodeMessage(etcd.PUT_REQUEST, put);
  if (kind === "batch") {
    const success = Array.from({ length: BATCH_KEYS }, () => ({ request_put: put }));
    return encodeMessage(etcd.TXN_REQUEST, { success });
  }
  return encodeMessage(etcd.TXN_REQUEST, {
    compare: [{ target: MOD, key: KEY, mod_revision: REVISION }],
    success: [{ request_put: put }],
    failure: [{ request_range: { key: KEY } }],
  });
}

// The checks read on where the last one has stopped, because fields come in the order of their numbers.

/** The revision in an answer, or 0. */
export function revisionOf(message: MessageReader): number {
  if (!message.find(etcd.HEADER_ONLY_RESPONSE.header[0])) return 0;
  const header = message.inner();
  return header.find(etcd.HEADER.revision[0]) ? header.value : 0;
}

/** Null if the next item in the answer to a read has the value of `key`. */
export function itemFault(
  message: MessageReader,
  key: Uint8Array,
  valueBytes: number,
): string | null {
  if (!message.find(etcd.RANGE_RESPONSE.kvs[0])) return "no value";
  const item = message.inner();
  if (!item.find(etcd.KEY_VALUE.mod_revision[0]) || item.value === 0) return "wrong: no revision";
  if (!item.find(etcd.KEY_VALUE.value[0])) return "wrong: no value";
  return valueFault(item, key, valueBytes);
}

/** Null if the answer has exactly the values of the group of `key`, in order. */
export function groupFault(
  message: MessageReader,
  key: Uint8Array,
  valueBytes: number,
): string | null {
  const member = key.slice();
  for (let i = 0; i < GROUP_KEYS; i++) {
    member[PREFIX_BYTES] = DIGIT_0 + Math.floor(i / 10);
    member[PREFIX_BYTES + 1] = DIGIT_0 + i % 10;
    const fault = itemFault(message, member, valueBytes);
    if (fault !== null) return fault === "no value" ? "wrong: too few items" : fault;
  }
  return message.find(etcd.RANGE_RESPONSE.kvs[0]) ? "wrong: too many items" : null;
}

/** Null if the transaction has run its put. */
export function compareFault(message: MessageReader): string | null {
  const { succeeded, responses } = etcd.TXN_RESPONSE;
  if (!message.find(succeeded[0]) || message.value === 0) return "wrong: the compare failed";
  const hasPut = message.find(responses[0]) &&
    message.inner().find(etcd.RESPONSE_OP.response_put[0]);
  return hasPut ? null : "wrong: no result of the put";
}
