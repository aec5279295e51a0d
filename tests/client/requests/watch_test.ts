/** KevaClient.watch() with connections that break and nodes that fail. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { KevaClient, type WatchEvent, type WatchOptions } from "../../../src/client/mod.ts";
import { fakeCluster, problem, type Step } from "../fake_cluster.ts";
import { eventStream as stream, mark, put } from "../fake_events.ts";

/** The first `count` events as text, and the id after which each connection continued. */
async function watched(count: number, options: WatchOptions, ...steps: Step[]) {
  const cluster = fakeCluster(...steps);
  const keva = new KevaClient({ endpoints: ["h"], fetch: cluster.fetch, discover: false });
  const received: string[] = [];
  let failure: unknown = null;
  try {
    for await (const event of keva.watch(options)) {
      received.push(short(event));
      if (received.length === count) break;
    }
  } catch (error) {
    failure = error;
  }
  const resumed = cluster.calls.map(({ headers }) => headers.get("last-event-id"));
  const targets = cluster.calls.map(({ url }) => url.replace("http://h:380", ""));
  return { received, failure, resumed, targets };
}

function short(event: WatchEvent): string {
  const key = "key" in event ? ` ${new TextDecoder().decode(event.key)}` : "";
  return `${event.kind}${key} ${event.revision}`;
}

Deno.test("KevaClient.watch() returns typed events with binary keys and values", async () => {
  const data = '{"keyBase64":"YS//","revision":6,"contentType":"a/b","valueBase64":"/g=="}';
  const steps = [stream([
    `event: put\nid: 6.0\nda`,
    `ta: ${data}\n\nevent: delete\nid: 7.0\ndata: {"key":"ä","revision":7}\n\n`,
    `event: unheard-of\ndata: {}\n\n${mark("progress", 9)}`,
  ])];
  const cluster = fakeCluster(...steps);
  const keva = new KevaClient({ endpoints: ["h"], fetch: cluster.fetch, discover: false });
  const events: WatchEvent[] = [];
  for await (const event of keva.watch()) {
    events.push(event);
    if (events.length === 3) break;
  }
  const [key, value] = [Uint8Array.of(97, 47, 255), Uint8Array.of(254)];
  assert.deepEqual(events, [
    { kind: "put", key, value, contentType: "a/b", revision: 6, id: "6.0" },
    { kind: "delete", key: utf8("ä"), revision: 7, id: "7.0" },
    { kind: "progress", revision: 9, id: "9" },
  ]);
});

Deno.test("KevaClient.watch() sends its options as parameters", async () => {
  const cases: [WatchOptions, string, string | null][] = [
    [{}, "/v1/storage/watch", null],
    [{ prefix: "a/ü" }, "/v1/storage/watch?prefix=a%2F%C3%BC", null],
    [{ prefix: Uint8Array.of(255, 254) }, "/v1/storage/watch?prefix64=__4", null],
    [{ initial: true, from: 1 }, "/v1/storage/watch?initial=true", "0"],
    [{ after: "7.1" }, "/v1/storage/watch", "7.1"],
  ];
  for (const [options, target, id] of cases) {
    const { resumed, targets } = await watched(1, options, stream([mark("progress", 9)]));
    assert.deepEqual([targets, resumed], [[target], [id]]);
  }
});

Deno.test("KevaClient.watch() continues after the last event when a connection breaks", async () => {
  const { received, resumed } = await watched(
    4,
    {},
    stream([put("a", 3, "3.0"), put("b", 3, "3.1")]),
    "refused",
    problem(503, { code: "stopping", effect: "none", detail: "No." }),
    stream([]),
    stream([put("c", 4, "4.0").slice(0, -1)]), // an incomplete event
    stream([put("c", 4, "4.0"), put("d", 5, "5.0")]),
  );
  assert.deepEqual(received, ["put a 3", "put b 3", "put c 4", "put d 5"]);
  assert.deepEqual(resumed, [null, "3.1", "3.1", "3.1", "3.1", "3.1"]);
});

Deno.test("KevaClient.watch() reports each interruption once", async () => {
  const reported: Error[] = [];
  const busy = () => problem(500, { code: "internal", detail: "Not now." });
  const steps = [stream([put("a", 1, "1")]), busy(), busy(), stream([put("b", 2, "2")]), busy()];
  const onInterrupted = (error: Error) => void reported.push(error);
  const options = { onInterrupted, timeoutMs: 1 };
  const { received } = await watched(3, options, ...steps, stream([put("c", 3, "3")]));
  assert.deepEqual([received.length, reported.length], [3, 2]);
});

Deno.test("KevaClient.watch() continues from its start if there were no events", async () => {
  const first = stream([], { "keva-revision": "41" });
  const { received, resumed } = await watched(1, {}, first, stream([put("a", 42, "42.0")]));
  assert.deepEqual([received, resumed], [["put a 42"], [null, "41"]]);
});

Deno.test("KevaClient.watch() sends a reset and all items again if a connection breaks among the items", async () => {
  const { received, resumed } = await watched(
    6,
    { initial: true },
    stream([put("a", 1), put("b", 2)]),
    stream([put("a", 1), mark("synced", 3)]),
    stream([put("c", 4, "4.0")]),
  );
  const items = ["put a 1", "put b 2"];
  assert.deepEqual(received, [...items, "reset 2", "put a 1", "synced 3", "put c 4"]);
  assert.deepEqual(resumed, [null, null, "3"]);
});

Deno.test("KevaClient.watch() fails at a lost value, but continues after another reason to close", async () => {
  const closed = (more = {}) =>
    `event: closed\ndata: ${JSON.stringify({ code: "dataWrong", detail: "why", ...more })}\n\n`;
  const steps = [stream([closed()]), stream([closed({ isValueLost: true })])];
  const { failure, resumed } = await watched(1, { initial: true }, ...steps);
  assert.deepEqual([String(failure), resumed.length], ["KevaError: why", 2]);
});

Deno.test("KevaClient.watch() continues after a reset, with all items if initial is set", async () => {
  const reset = mark("reset", 9);
  const plain = await watched(2, {}, stream([reset]), stream([put("a", 10, "10.0")]));
  assert.deepEqual([plain.received, plain.resumed], [["reset 9", "put a 10"], [null, "9"]]);
  const initial = await watched(
    5,
    { initial: true, after: "3" },
    stream([reset, put("a", 1)]),
    stream([put("a", 1), mark("synced", 9)]),
  );
  assert.deepEqual(initial.received, ["reset 9", "put a 1", "reset 9", "put a 1", "synced 9"]);
  assert.deepEqual(initial.resumed, ["3", null]);
});

Deno.test("KevaClient.watch() continues after the cluster was restored to an older revision", async () => {
  const items = await watched(
    5,
    { initial: true, after: "9" },
    stream([put("a", 10, "10.0")]),
    stream(['event: reset\nid:\ndata: {"revision":3}\n\n', put("b", 2)]),
    stream([put("b", 2), mark("synced", 3)]),
  );
  assert.deepEqual(items.received, ["put a 10", "reset 3", "put b 2", "reset 3", "put b 2"]);
  assert.deepEqual(items.resumed, ["9", "10.0", null]);
});

Deno.test("KevaClient.watch() does not return events that only mark the start of a connection", async () => {
  const reset = (revision: number) =>
    `event: reset\nid:\nretry: 1000\ndata: {"revision":${revision}}\n\n`;
  const initial = await watched(
    6,
    { initial: true },
    stream([reset(2), put("a", 1), put("b", 2)]),
    stream([reset(3), put("a", 1), mark("synced", 3)]),
    stream([reset(9), put("c", 8)]), // changes were lost
  );
  const items = ["put a 1", "put b 2"];
  assert.deepEqual(initial.received, [...items, "reset 2", "put a 1", "synced 3", "reset 9"]);
  assert.deepEqual(initial.resumed, [null, null, "3"]);

  const now = stream([mark("progress", 41)], { "keva-revision": "41" });
  const plain = await watched(2, {}, now, stream([mark("progress", 42), put("a", 43, "43.0")]));
  assert.deepEqual([plain.received, plain.resumed], [["progress 42", "put a 43"], [null, "41"]]);
});

Deno.test("KevaClient.watch() fails if no node answers at the start, or if one refuses it", async () => {
  const denied = () => problem(403, { code: "denied", effect: "none", detail: "No." });
  const html = new Response("<html>", { headers: { "content-type": "text/html" } });
  const broken = stream(["event: put\ndata: {\n\n"]);
  const cases: [string, Step[]][] = [
    ["unreachable", ["refused"]],
    ["denied", [denied()]],
    ["denied", [stream([mark("progress", 1)]), denied()]],
    ["notKeva", [html]],
    ["notKeva", [stream([mark("progress", 1)]), broken]],
    ["notKeva", [stream(['event: delete\ndata: {"revision":1}\n\n'])]],
  ];
  for (const [code, steps] of cases) {
    const { failure } = await watched(9, {}, ...steps);
    assert.equal((failure as { code?: string }).code, code);
  }
});

Deno.test("KevaClient.watch() reads only as much as the caller consumes", async () => {
  let pulled = 0;
  const body = new ReadableStream<Uint8Array<ArrayBuffer>>(
    {
      pull(controller) {
        pulled++;
        controller.enqueue(utf8(put("k", pulled, `${pulled}.0`)) as Uint8Array<ArrayBuffer>);
      },
    },
    { highWaterMark: 0 },
  );
  const response = new Response(body, { headers: { "content-type": "text/event-stream" } });
  const { fetch } = fakeCluster(response);
  const keva = new KevaClient({ endpoints: ["h"], fetch, discover: false });
  let taken = 0;
  for await (const _ of keva.watch()) {
    taken++;
    await new Promise((resolve) => setTimeout(resolve, 0));
    assert.ok(pulled <= taken + 1, `${pulled} pulled, ${taken} taken`);
    if (taken === 20) break;
  }
});

Deno.test("KevaClient.watch() ends when its signal aborts, at any time", async () => {
  const early = await watched(1, { signal: AbortSignal.abort() });
  assert.deepEqual([early.received, early.failure], [[], null]);

  const waiting = new AbortController();
  const hanging = watched(1, { signal: waiting.signal }, "hang");
  waiting.abort();
  assert.deepEqual((await hanging).failure, null);

  const reading = new AbortController();
  const fetch: typeof globalThis.fetch = (_, init) => {
    const body = new ReadableStream<Uint8Array<ArrayBuffer>>({
      start(controller) {
        controller.enqueue(utf8(put("a", 1, "1.0")) as Uint8Array<ArrayBuffer>);
        init?.signal?.addEventListener("abort", () => controller.error(init.signal?.reason));
      },
    });
    return Promise.resolve(
      new Response(body, { headers: { "content-type": "text/event-stream" } }),
    );
  };
  const keva = new KevaClient({ endpoints: ["h"], fetch, discover: false });
  const received: string[] = [];
  for await (const event of keva.watch({ signal: reading.signal })) {
    received.push(short(event));
    reading.abort();
  }
  assert.deepEqual(received, ["put a 1"]);
});
