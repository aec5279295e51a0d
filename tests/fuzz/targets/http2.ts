/** HTTP/2 connections, header blocks, and messages in Protocol Buffers. */

import { Database } from "../../../src/api/deno_kv/database.ts";
import { READ_INPUT, WRITE_INPUT, WRITE_OUTPUT } from "../../../src/api/deno_kv/messages.ts";
import { BodyMemoryBudget } from "../../../src/api/http/body_memory.ts";
import type { ServerContext } from "../../../src/api/http/context.ts";
import { HttpCounters } from "../../../src/api/http/counters.ts";
import { httpLimits } from "../../../src/api/http/limits.ts";
import { Router, type RouterOptions } from "../../../src/api/http/router.ts";
import { anonymousAt } from "../../../src/api/http/admission.ts";
import { ReadPacer } from "../../../src/api/http/read_pacer.ts";
import { UnsentAnswers } from "../../../src/api/http/unsent_answers.ts";
import { Pool } from "../../../src/base/mod.ts";
import { Http2Connection } from "../../../src/api/http2/connection.ts";
import { FrameReader } from "../../../src/api/http2/frame_reader.ts";
import { Flag, FrameType, FrameWriter, PREFACE, Setting } from "../../../src/api/http2/frames.ts";
import { HpackDecoder } from "../../../src/api/http2/hpack.ts";
import { Http2Request } from "../../../src/api/http2/request.ts";
import { decodeMessage, encodeMessage } from "../../../src/api/protobuf/codec.ts";
import { type Clock, concat, EMPTY, latin1Text, utf8 } from "../../../src/base/mod.ts";
import { writeRequest } from "../../api/http2/client.ts";
import type { Target } from "../target.ts";
import { expect, expectPrintable, expectSame } from "./check.ts";

const limits = httpLimits(100, {
  headerBytesMax: 300,
  streamsPerConnectionMax: 3,
  pipelinedRequestsMax: 1,
});
const counters = new HttpCounters();
const echo: RouterOptions["routes"] = [{
  method: "POST",
  path: "/",
  permission: "public",
  handle: ({ body }) => ({ status: 200, headers: {}, body }),
}];
const router = new Router({ routes: echo, counters, service: {} } as RouterOptions);
const clock = {
  now: () => 0,
  soon: (run) => queueMicrotask(run),
  yield: () => Promise.resolve(),
} as Clock;
const OPENING = new FrameWriter().bytes(PREFACE).settings([]).take();
/** POST http://h/, which also enters the host into the dynamic table. */
const BLOCK = Uint8Array.fromHex("838684410168");

export const http2Frames: Target = {
  name: "http2-frames",
  smokeCases: 2_500,
  allocationBytesBase: 512 * 1024,
  seeds: () =>
    [
      writeRequest(new FrameWriter().settings([[Setting.initialWindowSize, 2]]), {
        stream: 1,
        line: "POST /",
        body: "hello",
      })
        .windowUpdate(1, 2).windowUpdate(0, 9).settings([
          [Setting.initialWindowSize, 9],
          [Setting.headerTableSize, 0],
        ]),
      new FrameWriter().frame({ type: FrameType.headers, stream: 1 }, BLOCK)
        .frame({ type: FrameType.continuation, flags: Flag.endHeaders, stream: 1 })
        .frame({ type: FrameType.data, flags: Flag.padded, stream: 1 }, Uint8Array.of(1, 7, 0))
        .frame({ type: FrameType.headers, flags: Flag.endHeaders | Flag.endStream, stream: 1 })
        .frame({ type: FrameType.ping }, new Uint8Array(8)),
      [1, 3, 5, 7].reduce(
        (frames, stream) =>
          frames.frame({ type: FrameType.headers, flags: Flag.endHeaders, stream }, BLOCK),
        new FrameWriter(),
      ).reset(3, 8).frame({ type: FrameType.data, flags: Flag.endStream, stream: 5 }, BLOCK),
    ].map((frames) => frames.take()),
  async run(input) {
    const reader = new FrameReader(concat([PREFACE, ...await serve(input)]));
    const seen = new Set<string>();
    for (let frame; (frame = reader.next());) {
      const { type, flags, payload } = frame;
      seen.add(
        type === FrameType.goAway
          ? latin1Text(payload, 8).replace(/\d+/g, "")
          : "abcdefghij"[type]!.repeat(1 + flags),
      );
    }
    expect(!reader.isIncomplete, () => "the server has sent a part of a frame");
    return [...seen].sort().join();
  },
};

/** Returns what the server sends. Afterwards it must hold nothing. */
async function serve(input: Uint8Array): Promise<Uint8Array[]> {
  const [memory, answers] = [
    new BodyMemoryBudget(250),
    new UnsentAnswers(new Pool("answers", 75), { now: () => 0 }),
  ];
  const streams = new Pool("streams", limits.streamsMax);
  const context = {
    clock,
    limits,
    requests: limits,
    memory,
    answers,
    streams,
    reads: new ReadPacer(clock),
    longBodies: 0,
    router,
    counters,
  } as unknown as ServerContext;
  const sent: Uint8Array[] = [];
  const step = 1 + input.length % 97;
  const connection = new Http2Connection(
    {
      remote: { host: "", port: 0 },
      read(buffer) {
        const part = input.subarray(0, step);
        buffer.set(part);
        input = input.subarray(step);
        return Promise.resolve(part.length || null);
      },
      write: (bytes) => Promise.resolve(void sent.push(bytes.slice())),
      closeWrite: () => Promise.resolve(),
      close() {},
    },
    context,
    { first: OPENING, refused: null, place: { anonymous: anonymousAt(""), claim: () => null } },
  );
  await connection.run();
  connection.close();
  for (let turn = 0; turn < 4; turn++) await connection.sender.flushing;
  expect(
    memory.heldBytes + answers.pool.used + streams.used + context.longBodies === 0,
    () => "a closed connection stays counted",
  );
  return sent;
}

export const headerBlocks: Target = {
  name: "hpack",
  smokeCases: 5_000,
  seeds: () =>
    [
      "828684418cf1e3c2e5f23a6ba0ab90f4ff5886a8eb10649cbfbe",
      "3f40838785010168408825a849e95ba97d7f8925a849e95bb8e8b4bfbe0f0d0135",
    ].map((hex) => Uint8Array.fromHex(hex)),
  run(input) {
    const fields = new HpackDecoder().decode(input);
    if (!fields.ok) return fields.error;
    const { error } = new Http2Request(fields.value, limits, {});
    expectPrintable(error?.detail ?? "", "the detail");
    expect(
      error !== null || !/[\0\r\n]/.test(fields.value.join()),
      () => "a line break is accepted",
    );
    return `${fields.value.length} ${error?.detail.split('"')[0]}`;
  },
};

const database = new Database("db");
const key = utf8("key");

export const protobuf: Target = {
  name: "protobuf",
  smokeCases: 5_000,
  seeds: () =>
    [
      encodeMessage(READ_INPUT, {
        ranges: [{ start: EMPTY, end: key, limit: 500, reverse: true }],
      }),
      encodeMessage(WRITE_INPUT, {
        checks: [{ key, versionstamp: new Uint8Array(10) }],
        mutations: [
          { key, type: 1, expireAtMs: -1, value: { data: key, encoding: 3 } },
          { key, type: 2 },
        ],
      }),
      [Uint8Array.fromHex("08022203010203")],
    ].map(concat),
  run(input) {
    const [read, write] = [decodeMessage(READ_INPUT, input), decodeMessage(WRITE_INPUT, input)];
    const isRead = read.ok && database.rangesOf(read.value).ok;
    if (!write.ok) return `${write.error} ${isRead} ${decodeMessage(WRITE_OUTPUT, input).ok}`;
    const once = concat(encodeMessage(WRITE_INPUT, write.value));
    const again = decodeMessage(WRITE_INPUT, once);
    expect(again.ok, () => "an encoded message is refused");
    const isExact = write.value.mutations.every(({ type, expireAtMs, value }) =>
      [type, expireAtMs, value.encoding].every(Number.isSafeInteger)
    );
    if (again.ok && isExact) {
      expectSame(concat(encodeMessage(WRITE_INPUT, again.value)), once, "written again");
    }
    const transaction = database.transactionOf(write.value);
    return transaction.ok ? `${transaction.value.steps[0]?.kind}` : transaction.error.detail;
  },
};
