/** HTTP/2: routes, flow control, limits and shutdown. */

import assert from "node:assert/strict";
import { routes } from "../../src/api/mod.ts";
import {
  Code,
  Flag,
  FrameType,
  type FrameWriter,
  Setting,
  STREAM_ID_MAX,
  WINDOW_MAX,
} from "../../src/api/http2/frames.ts";
import { limits } from "../../src/base/mod.ts";
import { until } from "../support/wait.ts";
import { Http2Client, http2Test } from "./http2_client.ts";
import { gate, Harness, item, request, statuses } from "./support.ts";

const KEY = "/v1/storage/key/a";
const LARGE = { valueBytesMax: 1_000_000 };
const PING = new Uint8Array(8);

function times<T>(length: number, make: () => T): T[] {
  return Array.from({ length }, make);
}

http2Test("HTTP/2: every route answers as over HTTP/1.1", { fragment: true }, async (client) => {
  const other = await Harness.start();
  client.frames.settings([[Setting.initialWindowSize, 1e7]]).windowUpdate(0, 1e7);
  for (const route of routes) {
    const line = `${route.method} ${route.path.replace("{key}", "aGVsbG8=")}`;
    const body = route.body === undefined ? "" : JSON.stringify(route.body.example);
    const socket = await other.connect();
    let text = await socket.exchange(request(line, [], body));
    const answer = await client.ask(line, { body });
    // Some routes load a library, which takes real time.
    await until(line, async () => {
      await client.wait();
      await other.clock.advance(10);
      text += socket.take();
      return text !== "" && ":status" in answer.fields;
    });
    await client.wait();
    assert.deepEqual([Number(answer.fields[":status"])], statuses(text), line);
    // These depend on the time, or on the number of connections.
    if (text.includes("chunked\r\n") || /metrics|tokens/.test(line)) continue;
    assert.equal(answer.body, text.slice(text.indexOf("\r\n\r\n") + 4), line);
    assert.ok(answer.isComplete, line);
  }
  await other.stop();
});

http2Test("HTTP/2: refused requests leave the connection usable", {
  limits: { headerBytesMax: 200, targetBytesMax: 50 },
}, async (client, { replica }) => {
  for (
    const [code, headers, body = "v"] of [
      ["hostUnknown", { ":authority": "other.example" }],
      ["targetTooLong", { ":path": KEY.repeat(4) }],
      ["badTarget", { ":path": "/a b" }],
      ["headersTooLarge", { "x": "x".repeat(200) }],
      ["malformedRequest", { "Upper": "case" }],
      ["malformedRequest", { "transfer-encoding": "chunked" }],
      ["malformedRequest", { ":status": "200" }],
      ["malformedRequest", { "content-length": "2" }],
      ["expectationFailed", { "expect": "more" }],
      ["valueTooLarge", { "content-length": "999999999999" }],
      ["valueTooLarge", {}, "v".repeat(1_025)],
      ["valueTooLarge", {}, "v".repeat(40_000)],
    ] as const
  ) assert.equal(JSON.parse((await client.ask(`PUT ${KEY}`, { headers, body })).body).code, code);
  assert.equal(replica.commands.length, 0);
  await client.ask(`PUT ${KEY}`, { body: "v".repeat(1_024) });
  const { fields, body, isComplete } = await client.ask(`HEAD ${KEY}`);
  assert.deepEqual([fields["content-length"], body, isComplete], ["1024", "", true]);
});

http2Test(
  "HTTP/2: a response keeps to both windows, and is reset if one stays closed",
  LARGE,
  async (client, { replica }) => {
    replica.store("a", new Uint8Array(200_000));
    client.frames.settings([[Setting.initialWindowSize, 10]]);
    const answer = await client.ask(`GET ${KEY}`);
    const lengthAfter = async (_sent: FrameWriter) => (await client.wait(), answer.body.length);
    assert.equal(answer.body.length, 10);
    assert.equal(
      await lengthAfter(
        client.frames.settings([[Setting.initialWindowSize, 0]]).windowUpdate(1, 15),
      ),
      15,
    );
    assert.equal(
      await lengthAfter(client.frames.settings([[Setting.initialWindowSize, 100_000]])),
      65_535,
    );
    assert.equal(await lengthAfter(client.frames.windowUpdate(0, 1e6)), 100_015);
    assert.ok((await client.ask("GET /livez")).isComplete);
    await client.wait(limits.bodyTimeoutMs + 500);
    assert.equal(answer.reset, Code.cancel);
  },
);

http2Test(
  "HTTP/2: long bodies get their windows in turn, and slow ones time out",
  LARGE,
  async (client) => {
    const put = (length: number) =>
      client.begin(`PUT ${KEY}`, { body: "v".repeat(length), isOpen: true });
    const first = times(limits.longBodiesPerConnectionMax, () => put(65_535));
    const [waiting, excessive] = [put(65_535), put(65_536)];
    await client.wait();
    assert.ok(first.every(({ granted }) => granted > LARGE.valueBytesMax));
    assert.deepEqual([waiting.granted, excessive.reset], [0, Code.flowControl]);
    await client.wait(limits.bodyTimeoutMs + 500);
    assert.ok(first.every(({ fields }) => fields[":status"] === "408"));
    client.frames.frame(
      { type: FrameType.data, flags: Flag.endStream, stream: waiting.stream },
      PING,
    );
    await client.wait();
    assert.equal(waiting.fields[":status"], "200");
  },
);

http2Test("HTTP/2: resets start no further handlers, and free the memory of bodies", {
  limits: { bodyBytesInFlightMax: 70_000 },
}, async (client, harness) => {
  const open = gate(harness);
  const put = () => client.begin(`PUT ${KEY}`, { body: "v".repeat(1_000) });
  times(500, () => client.frames.reset(put().stream, Code.cancel));
  await client.wait();
  open();
  await client.wait();
  assert.equal(harness.replica.commands.length, limits.pipelinedRequestsMax);
  const later = times(70, put);
  await client.wait();
  assert.ok(later.every(({ fields }) => fields[":status"] === "200"));
});

http2Test("HTTP/2: too many streams are refused, but every connection gets some", {
  limits: { streamsPerConnectionMax: 30, streamsMax: 30 },
}, async (client, harness) => {
  const accepted = async (client: Http2Client) => {
    const watches = times(40, () => client.begin("GET /v1/storage/watch"));
    await client.wait();
    return watches.filter(({ reset }) => reset !== Code.refusedStream).length;
  };
  const second = await Http2Client.of(harness);
  assert.deepEqual([await accepted(client), await accepted(second)], [
    30,
    limits.streamsPerConnectionMin,
  ]);
  for (const { socket } of [client, second]) socket.close();
  assert.equal(await accepted(await Http2Client.of(harness)), 30);
});

http2Test("HTTP/2: the connection with the most unread responses loses one", {
  ...LARGE,
  limits: { unsentBytesMax: 500_000 },
}, async (client, harness) => {
  harness.replica.store("a", item("v".repeat(110_000)));
  const unread = times(4, () => client.begin("GET /key/a"));
  await client.wait();
  const other = await Http2Client.of(harness);
  const answer = await other.ask("GET /key/a");
  if (harness.threads) await harness.clock.advance(250);
  await client.wait();
  assert.deepEqual(unread.flatMap(({ reset }) => reset ?? []), [Code.enhanceYourCalm]);
  assert.equal(answer.reset, undefined);
});

http2Test(
  "HTTP/2: long responses are made only as fast as they are read",
  LARGE,
  async (client, { replica }) => {
    replica.store("a", item("v".repeat(70_000)));
    times(100, () => client.begin("GET /key/a"));
    await client.wait(1_000);
    assert.equal(replica.linearizeCalls, limits.pipelinedRequestsMax);
    client.frames.reset(1, Code.cancel);
    await client.wait();
    assert.equal(replica.linearizeCalls, limits.pipelinedRequestsMax + 1);
  },
);

const MANY = limits.controlFramesPerSecondMax + 10;
const FATAL: Record<
  string,
  [code: number, send: (frames: FrameWriter) => unknown, count?: number]
> = {
  "pings": [Code.enhanceYourCalm, (f) => f.frame({ type: FrameType.ping }, PING), MANY],
  "settings": [Code.enhanceYourCalm, (f) => f.settings([]), MANY],
  "resets": [Code.enhanceYourCalm, (f) => f.reset(1, Code.cancel), MANY],
  "empty frames": [Code.enhanceYourCalm, (f) => f.frame({ type: FrameType.data, stream: 1 }), MANY],
  "endless headers": [Code.enhanceYourCalm, (f) => {
    f.frame({ type: FrameType.headers, stream: 3 });
    times(40, () => f.frame({ type: FrameType.continuation, stream: 3 }));
  }],
  "interrupted headers": [Code.protocol, (f) => f.frame({ type: FrameType.headers, stream: 3 }), 2],
  "a huge frame": [Code.frameSize, (f) => f.u32(0xffffff00).u8(0).u32(1)],
  "too much padding": [
    Code.protocol,
    (f) => f.frame({ type: FrameType.data, flags: Flag.padded, stream: 1 }, Uint8Array.of(1)),
  ],
  "an unopened stream": [Code.protocol, (f) => f.reset(3, Code.cancel)],
  "a huge window": [Code.flowControl, (f) => f.windowUpdate(0, WINDOW_MAX)],
  "an unknown index": [
    Code.compression,
    (f) =>
      f.frame({ type: FrameType.headers, flags: Flag.endHeaders, stream: 3 }, Uint8Array.of(0xbe)),
  ],
};
for (const [name, [code, send, count = 1]] of Object.entries(FATAL)) {
  http2Test(`HTTP/2: GOAWAY after ${name}`, {}, async (client, { server }) => {
    client.begin(`PUT ${KEY}`, { isOpen: true });
    times(count, () => send(client.frames));
    await client.wait();
    assert.deepEqual([client.goAways, server.counters.open.value], [[{ last: 1, code }], 0]);
  });
}

http2Test(
  "HTTP/2: slow headers and idle connections end, watches do not",
  {},
  async (client, harness) => {
    const [slow, idle] = [await Http2Client.of(harness), await Http2Client.of(harness)];
    const ended = () => [slow, idle, client].map(({ socket }) => socket.ended);
    await client.ask("GET /v1/storage/watch");
    await idle.ask("GET /livez");
    slow.frames.frame({ type: FrameType.headers, stream: 1 });
    await slow.wait(limits.headerTimeoutMs + 500);
    assert.deepEqual(ended(), [true, false, false]);
    await idle.wait(limits.idleTimeoutMs);
    assert.deepEqual(ended(), [true, true, false]);
  },
);

http2Test(
  "HTTP/2: a shutdown serves requests that were on their way, and no later ones",
  {},
  async (client, harness) => {
    const watch = await client.ask("GET /v1/storage/watch");
    const open = gate(harness);
    const drained = harness.server.drain(10_000);
    const early = await client.ask(`PUT ${KEY}`, { body: "early" });
    client.frames.frame({ type: FrameType.ping, flags: Flag.ack }, PING);
    const late = await client.ask(`PUT ${KEY}`, { body: "late" });
    open();
    await client.wait(500);
    await drained;
    assert.deepEqual(client.goAways.map(({ last }) => last), [STREAM_ID_MAX, early.stream]);
    assert.deepEqual([watch.isComplete, early.fields[":status"], late.reset], [
      true,
      "200",
      Code.refusedStream,
    ]);
    assert.equal(harness.replica.commands.length, 1);
  },
);
