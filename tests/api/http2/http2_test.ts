/** HTTP/2: routes, flow control, limits and shutdown. */

import assert from "node:assert/strict";
import { routes } from "../../../src/api/mod.ts";
import {
  Code,
  Flag,
  FrameType,
  type FrameWriter,
  Setting,
  STREAM_ID_MAX,
  WINDOW_MAX,
} from "../../../src/api/http2/frames.ts";
import { httpLimits } from "../../../src/api/http/limits.ts";
import { Http2Request } from "../../../src/api/http2/request.ts";
import { limits } from "../../../src/base/mod.ts";
import { until } from "../../support/wait.ts";
import { Http2Client, http2Test, writeRequest } from "./client.ts";
import { gate, Harness, item, request, statuses } from "../support.ts";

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
      ["expectationFailed", { "expect": "more" }],
      ["valueTooLarge", { "content-length": "999999999999" }],
      ["valueTooLarge", {}, "v".repeat(1_025)],
      ["valueTooLarge", {}, "v".repeat(40_000)],
    ] as const
  ) {
    const answer = await client.ask(`PUT ${KEY}`, { headers, body });
    assert.deepEqual([JSON.parse(answer.body).code, answer.isComplete], [code, true]);
  }
  assert.equal(replica.commands.length, 0);
  await client.ask(`PUT ${KEY}`, { body: "v".repeat(1_024) });
  const { fields, body, isComplete } = await client.ask(`HEAD ${KEY}`);
  assert.deepEqual([fields["content-length"], body, isComplete], ["1024", "", true]);
});

http2Test(
  "HTTP/2: a malformed request gets 400 and PROTOCOL_ERROR",
  {},
  async (client, { replica }) => {
    const put = (headers: Record<string, string>, more = {}) =>
      client.begin(`PUT ${KEY}`, { headers, body: "value", ...more });
    const withTrailers = (fields: Record<string, string>, flags?: number) =>
      client.trailers(put({}, { isOpen: true }), fields, flags);
    const answers = [
      put({ "Upper": "case" }),
      put({ "transfer-encoding": "chunked" }),
      put({ "te": "gzip" }),
      put({ "x": " space" }),
      put({ ":status": "200" }),
      put({ ":path": "" }),
      put({ ":path": "v1" }),
      put({ ":scheme": "" }),
      put({ ":scheme": "http://" }),
      put({ ":authority": "user@n1" }),
      put({ "content-length": "6" }),
      put({ "content-length": "4" }, { isOpen: true }),
      put({ "content-length": "1" }, { body: "" }),
      withTrailers({ ":method": "GET" }),
      withTrailers({ "Upper": "case" }),
      withTrailers({ "connection": "close" }),
      withTrailers({ "x": "y" }, 0),
    ];
    const head = client.begin(`HEAD ${KEY}`, { headers: { "content-length": "1" } });
    await client.wait();
    for (const { stream, fields, reset, isComplete } of [...answers, head]) {
      assert.deepEqual(
        [fields[":status"], reset, isComplete],
        ["400", Code.protocol, false],
        `${stream}`,
      );
    }
    assert.ok(answers.every(({ body }) => JSON.parse(body).code === "malformedRequest"));
    assert.equal(replica.commands.length, 0);
    const valid = [withTrailers({ "x": "y" }), put({ "te": "Trailers" })];
    const tunnel = client.begin("CONNECT", { isOpen: true });
    await client.wait();
    assert.deepEqual([...valid, tunnel].map(({ fields }) => fields[":status"]), [
      "200",
      "200",
      "405",
    ]);
  },
);

http2Test("HTTP/2: an empty :authority names no host, unless Host does", {}, async (client) => {
  const status = async (more = {}) =>
    (await client.ask("GET /livez", { headers: { ":authority": "", ...more } })).fields[":status"];
  assert.deepEqual(
    [await status(), await status({ host: "n1" }), await status({ host: "other.example" })],
    ["200", "200", "421"],
  );
});

Deno.test("HTTP/2: cookies are joined with semicolons", () => {
  const fields = [["cookie", "a=1"], ["accept", "x"], ["cookie", "b=2"], ["accept", "y"]] as const;
  const request = new Http2Request(fields, httpLimits(1, {}), {});
  assert.deepEqual([request.header("cookie"), request.header("accept")], ["a=1; b=2", "x, y"]);
});

for (const [kind, stream] of [["used", 1], ["skipped", 3]] as const) {
  http2Test(
    `HTTP/2: GOAWAY after a request with a ${kind} number`,
    {},
    async (client, { replica }) => {
      await client.ask("GET /livez");
      writeRequest(client.frames, { stream: 5, line: "GET /livez" });
      writeRequest(client.frames, { stream, line: `DELETE ${KEY}` });
      await client.wait();
      assert.deepEqual(client.goAways, [{ last: 5, code: Code.protocol }]);
      assert.equal(replica.commands.length, 0);
    },
  );
}

http2Test("HTTP/2: trailers of a stream that was reset are ignored", {}, async (client) => {
  const refused = await client.ask("PUT /nowhere", { isOpen: true });
  await client.wait(limits.lingerTimeoutMs + 500);
  assert.equal(refused.reset, Code.none);
  client.trailers(refused, { "x": "y" });
  assert.ok((await client.ask("GET /livez")).isComplete);
});

http2Test("HTTP/2: GOAWAY after a window for a stream with an even number", {}, async (client) => {
  times(2, () => client.begin("GET /livez"));
  client.frames.windowUpdate(2, 1);
  await client.wait();
  assert.deepEqual(client.goAways, [{ last: 3, code: Code.protocol }]);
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
  limits: { streamsPerConnectionMax: 30, streamsMax: 30 - limits.streamsPerConnectionMin },
}, async (client, harness) => {
  const accepted = async (client: Http2Client) => {
    const watches = times(40, () => client.begin("GET /v1/storage/watch"));
    await client.wait();
    return watches.filter(({ reset }) => reset !== Code.refusedStream).length;
  };
  const second = await Http2Client.of(harness);
  assert.deepEqual(
    [await accepted(client), await accepted(second)],
    [30, limits.streamsPerConnectionMin],
  );
  for (const { socket } of [client, second]) socket.close();
  assert.equal(await accepted(await Http2Client.of(harness)), 30);
});

http2Test("HTTP/2: responses that are not read make room for those that are", {
  ...LARGE,
  budget: { unsentBytesMax: 500_000 },
}, async (client, harness) => {
  harness.replica.store("a", item("v".repeat(110_000)));
  const unread = times(5, () => client.begin("GET /key/a"));
  await client.wait(limits.unsentStallMs - 500);
  assert.ok(unread.every(({ reset }) => reset === undefined));
  await client.wait(1_500);
  const other = await Http2Client.of(harness);
  const answer = await other.ask("GET /key/a");
  await client.wait();
  assert.deepEqual(
    [...new Set(unread.flatMap(({ reset }) => reset ?? []))],
    [Code.enhanceYourCalm],
  );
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
    assert.deepEqual([client.goAways, server.counters.open], [[{ last: 1, code }], 0]);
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
    assert.deepEqual(
      [watch.isComplete, early.fields[":status"], late.reset],
      [true, "200", Code.refusedStream],
    );
    assert.equal(harness.replica.commands.length, 1);
  },
);
