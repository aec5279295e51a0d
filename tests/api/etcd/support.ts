/** A client of etcd's API on the simulated network. The tests with real clients are in `tests/e2e`. */

import assert from "node:assert/strict";
import * as m from "../../../src/api/etcd/messages.ts";
import {
  bigEndianU32At,
  Code,
  Flag,
  FRAME_PAYLOAD_BYTES_MAX,
  FrameType,
} from "../../../src/api/http2/frames.ts";
import { decodeMessage, encodeMessage } from "../../../src/api/protobuf/codec.ts";
import type { Decoded, Encodable, Schema } from "../../../src/api/protobuf/schema.ts";
import { concat, latin1Bytes, latin1Text } from "../../../src/base/mod.ts";
import { LEVELS } from "../../../src/model/mod.ts";
import { type Answer, type Http2Client, http2Test } from "../http2/client.ts";
import type { Harness, Options } from "../support.ts";

const METHODS = {
  "KV/Range": [m.RANGE_REQUEST, m.RANGE_RESPONSE],
  "KV/Put": [m.PUT_REQUEST, m.PUT_RESPONSE],
  "KV/DeleteRange": [m.DELETE_REQUEST, m.DELETE_RESPONSE],
  "KV/Txn": [m.TXN_REQUEST, m.TXN_RESPONSE],
  "KV/Compact": [m.COMPACTION_REQUEST, m.HEADER_ONLY_RESPONSE],
  "Watch/Watch": [m.WATCH_REQUEST, m.WATCH_RESPONSE],
  "Lease/LeaseGrant": [m.GRANT_REQUEST, m.LEASE_RESPONSE],
  "Lease/LeaseRevoke": [m.LEASE_ID, m.HEADER_ONLY_RESPONSE],
  "Lease/LeaseKeepAlive": [m.LEASE_ID, m.LEASE_RESPONSE],
  "Lease/LeaseTimeToLive": [m.TIME_TO_LIVE_REQUEST, m.TIME_TO_LIVE_RESPONSE],
  "Cluster/MemberList": [{}, m.MEMBERS_RESPONSE],
  "Maintenance/Status": [{}, m.STATUS_RESPONSE],
  "KV/RangeStream": [m.RANGE_REQUEST, m.RANGE_STREAM_RESPONSE],
  "Lock/Lock": [m.LOCK_REQUEST, m.LOCK_RESPONSE],
  "Lock/Unlock": [m.UNLOCK_REQUEST, m.HEADER_ONLY_RESPONSE],
  "Election/Campaign": [m.CAMPAIGN_REQUEST, m.CAMPAIGN_RESPONSE],
  "Election/Proclaim": [m.PROCLAIM_REQUEST, m.HEADER_ONLY_RESPONSE],
  "Election/Resign": [m.RESIGN_REQUEST, m.HEADER_ONLY_RESPONSE],
  "Election/Observe": [m.LEADER_REQUEST, m.LEADER_RESPONSE],
  "Maintenance/Snapshot": [{}, m.SNAPSHOT_RESPONSE],
  "Maintenance/HashKV": [m.HASH_REQUEST, m.HASH_RESPONSE],
  "Auth/Authenticate": [m.AUTHENTICATE_REQUEST, m.AUTHENTICATE_RESPONSE],
} as const;

const PACKAGES: Record<string, string> = { Lock: "v3lockpb", Election: "v3electionpb" };

type Name = keyof typeof METHODS;
export type Input<N extends Name> = Encodable<typeof METHODS[N][0]>;
type Output<N extends Name> = Decoded<typeof METHODS[N][1]>;

export const bytes = latin1Bytes;
export const text = (value: Uint8Array): string => latin1Text(value);
export const ALL = { key: bytes("\0"), range_end: bytes("\0") };

export function frameOf<S extends Schema>(schema: S, message: Encodable<S>): Uint8Array {
  const body = concat(encodeMessage(schema, message));
  const { length } = body;
  return concat([Uint8Array.of(0, length >> 24, length >> 16, length >> 8, length), body]);
}

export class Call<N extends Name> {
  readonly answer: Answer;
  readonly #client: Http2Client;
  readonly #name: N;
  #readAt = 0;

  constructor(client: Http2Client, name: N, headers: Readonly<Record<string, string>>) {
    this.#client = client;
    this.#name = name;
    this.answer = client.begin(
      `POST /${PACKAGES[name.split("/")[0] as string] ?? "etcdserverpb"}.${name}`,
      {
        headers: { "content-type": "application/grpc", ...headers },
        isOpen: true,
      },
    );
  }

  /** The code and the text, or undefined while the call goes on. */
  get status(): string | undefined {
    const { "grpc-status": code, "grpc-message": message } = this.answer.fields;
    return message === undefined ? code : `${code} ${message}`;
  }

  send(...messages: Input<N>[]): this {
    const schema: Schema = METHODS[this.#name][0];
    return this.sendBytes(concat(messages.map((one) => frameOf(schema, one as Encodable<Schema>))));
  }

  sendBytes(data: Uint8Array): this {
    const head = { type: FrameType.data, stream: this.answer.stream };
    for (let at = 0; at < data.length;) {
      this.#client.frames.frame(head, data.subarray(at, at += FRAME_PAYLOAD_BYTES_MAX));
    }
    return this;
  }

  endRequest(): this {
    const { stream } = this.answer;
    this.#client.frames.frame({ type: FrameType.data, flags: Flag.endStream, stream });
    return this;
  }

  cancel(): void {
    this.#client.frames.reset(this.answer.stream, Code.cancel);
  }

  /** Lets the server send so much more. */
  allow(count: number): this {
    this.#client.frames.windowUpdate(0, count).windowUpdate(this.answer.stream, count);
    return this;
  }

  /** Lets time pass, and returns the messages that are new. */
  async take(ms?: number): Promise<Output<N>[]> {
    await this.#client.wait(ms);
    const body = latin1Bytes(this.answer.body.slice(this.#readAt));
    const messages: Output<N>[] = [];
    let at = 0;
    while (at + 5 <= body.length && at + 5 + bigEndianU32At(body, at + 1) <= body.length) {
      const content = body.subarray(at + 5, at += 5 + bigEndianU32At(body, at + 1));
      const message = decodeMessage(METHODS[this.#name][1] as Schema, content);
      assert.ok(message.ok);
      messages.push(message.value as Output<N>);
    }
    this.#readAt += at;
    return messages;
  }
}

export class EtcdClient {
  constructor(
    readonly http2: Http2Client,
    readonly headers: Readonly<Record<string, string>> = {},
  ) {}

  with(headers: Readonly<Record<string, string>>): EtcdClient {
    return new EtcdClient(this.http2, headers);
  }

  open<N extends Name>(name: N): Call<N> {
    return new Call(this.http2, name, this.headers);
  }

  async call<N extends Name>(name: N, request: Input<N>): Promise<Output<N>> {
    const call = this.open(name).send(request).endRequest();
    const [response] = await call.take();
    assert.equal(call.status, "0");
    return response as Output<N>;
  }

  async statusOf<N extends Name>(name: N, request: Input<N>): Promise<string | undefined> {
    const call = this.open(name).send(request).endRequest();
    await call.take();
    return call.status;
  }
}

/** A test on a cluster of the newest level. */
export function etcdTest(
  name: string,
  options: Options,
  run: (etcd: EtcdClient, harness: Harness) => Promise<void>,
): void {
  http2Test(`etcd's API: ${name}`, options, async (client, harness) => {
    await harness.replica.raiseLevel(LEVELS.max, Infinity);
    await run(new EtcdClient(client), harness);
  });
}
