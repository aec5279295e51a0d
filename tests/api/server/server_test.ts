/** Letting connections in, and ending them in good order. Virtual time. */

import assert from "node:assert/strict";
import { serveWhileLoading } from "../../../src/api/server/loading.ts";
import { AssertionError, latin1Bytes, limits, ok, sleep } from "../../../src/base/mod.ts";
import { BodyMemoryBudget } from "../../../src/api/http/body_memory.ts";
import { gate, Harness, request, statuses } from "../support.ts";
import { MemoryLog } from "../../support/memory_log.ts";

const GET = request("GET /v1/storage/key/a");
const LIVE = request("GET /livez");

Deno.test("serveHttp() turns connections away beyond the cap in all", async () => {
  const harness = await Harness.start({ limits: { connectionsMax: 2 } });
  const first = await harness.connect("a");
  await harness.connect("b");
  const third = await harness.connect("c");
  await harness.clock.advance(10);
  const answer = third.take();
  assert.deepEqual(statuses(answer), [503]);
  assert.match(answer, /Retry-After: 1\r\n/);
  assert.match(answer, /"code":"tooManyConnections"/);
  assert.ok(third.ended);
  assert.equal(harness.server.counters.refused, 1);
  first.close();
  await harness.clock.advance(10);
  const fourth = await harness.connect("d");
  assert.deepEqual(statuses(await fourth.exchange(LIVE)), [200], "a slot is free again");
  await harness.stop();
});

Deno.test("serveHttp() turns connections away beyond the cap of their address", async () => {
  const harness = await Harness.start({ limits: { connectionsPerAddressMax: 1 } });
  await harness.connect("a");
  const second = await harness.connect("a");
  assert.deepEqual(statuses(await second.exchange(LIVE)), [503]);
  const other = await harness.connect("b");
  assert.deepEqual(statuses(await other.exchange(LIVE)), [200]);
  await harness.stop();
});

Deno.test(
  "serveHttp() closes without a word when too many are being turned away",
  async () => {
    const harness = await Harness.start({
      limits: { connectionsMax: 0, refusedConnectionsMax: 1 },
    });
    const network = harness.network.on("a");
    const dial = () => network.dial({ host: "server", port: 380 }, 1000);
    const dialed = [dial(), dial()];
    await harness.clock.advance(5);
    await Promise.all(dialed);
    assert.equal(harness.server.counters.open, 1);
    assert.equal(harness.server.counters.refused, 2);
    await harness.stop();
  },
);

Deno.test("connections that time out together are closed over several turns", async () => {
  const harness = await Harness.start();
  const { clock, network, server: { counters } } = harness;
  const dial = () => network.on("a").dial({ host: "server", port: 380 }, 1000);
  const dialed = Promise.all(Array.from({ length: 200 }, dial));
  await clock.advance(5);
  await dialed;
  const closedAtPauses: number[] = [];
  clock.yield = () => {
    closedAtPauses.push(counters.timeouts);
    return new Promise((resolve) => clock.soon(resolve));
  };
  await clock.advance(limits.headerTimeoutMs + 300);
  assert.deepEqual(closedAtPauses, [32, 64, 96, 128, 160, 192]);
  assert.deepEqual([counters.timeouts, counters.open], [200, 0]);
  await harness.stop();
});

Deno.test("a rush from a full address does not push out another caller before its request", async () => {
  const limits = { connectionsMax: 12, connectionsPerAddressMax: 4, refusedConnectionsMax: 2 };
  const harness = await Harness.start({ limits, authenticated: true });
  const readOf = async (name: string) =>
    request("GET /v1/storage/key/a", [`Authorization: Bearer ${await harness.token(name)}`]);
  const [greedy, modest] = [await readOf("greedy"), await readOf("modest")];
  const rush = async (count: number, sent: string) => {
    while (count-- > 0) await (await harness.connect()).exchange(sent);
  };
  await rush(4, greedy);
  const waiting = await harness.connect();
  await rush(9, "");
  assert.deepEqual(statuses(await waiting.exchange(modest)), [204]);
  await rush(9, "");
  assert.equal(harness.server.counters.open, 14);
  await harness.stop();
});

Deno.test("when connections outgrow their share, the largest user loses some", async () => {
  let bufferMib = 0;
  const limits = { connectionBytesMax: 65 * 2 ** 20 };
  const harness = await Harness.start({ limits, bufferBytes: () => bufferMib * 2 ** 20 });
  const [modest, busy] = [await harness.connect("modest"), await harness.connect("greedy")];
  await busy.exchange("GET /livez");
  for (let count = 0; count < 10; count++) await harness.connect("greedy");
  for (const [mib, open] of [[5, 12], [16, 4], [32, 2]] as const) {
    bufferMib = mib;
    await harness.clock.advance(300);
    assert.equal(harness.server.counters.open, open);
  }
  assert.deepEqual([modest.ended, busy.ended], [false, false]);
  await harness.stop();
});

Deno.test("connections may use the memory that keys leave unused", async () => {
  const harness = await Harness.start({
    limits: { connectionBytesMax: 100_000 },
    budget: { keyBytesMax: 1_000_000 },
    bufferBytes: () => 200_000,
  });
  for (let count = 0; count < 10; count++) await harness.connect();
  await harness.clock.advance(300);
  assert.equal(harness.server.counters.open, 10);
  for (let at = 0; at < 750; at++) harness.replica.store(`${at}`.padEnd(1_000), new Uint8Array(1));
  await harness.clock.advance(300);
  assert.equal(harness.server.counters.open, 2);
  await harness.stop();
});

Deno.test("a connection that is closed for its buffers still gets the answer to its write", async () => {
  let bufferBytes = 0;
  const harness = await Harness.start({ bufferBytes: () => bufferBytes });
  const open = gate(harness);
  const client = await harness.connect();
  await client.exchange(request("PUT /v1/storage/key/a", [], "1"));
  bufferBytes = 2 ** 30;
  await harness.clock.advance(600);
  open();
  await harness.clock.advance(10);
  assert.deepEqual([statuses(client.take()), client.ended], [[200], true]);
  await harness.stop();
});

Deno.test("a connection that is closed for its buffers may finish its upload", async () => {
  let bufferBytes = 0;
  const harness = await Harness.start({ bufferBytes: () => bufferBytes });
  const client = await harness.connect();
  const put = request("PUT /v1/storage/key/a", [], "12");
  await client.exchange(put.slice(0, -1));
  bufferBytes = 2 ** 30;
  await harness.clock.advance(600);
  assert.deepEqual([statuses(await client.exchange("2")), client.ended], [[200], true]);
  await harness.stop();
});

Deno.test("a body counts with what it is decoded to, and the largest still fits alone", async () => {
  const harness = await Harness.start({ budget: { bodyBytesMax: 100_000 } });
  const open = gate(harness);
  const then = Array.from({ length: 1_000 }, (_, at) => ({ op: "delete", key: `${at}` }));
  const transaction = request("POST /v1/storage/txn", [], JSON.stringify({ then }));
  const [first, second] = [await harness.connect(), await harness.connect()];
  assert.deepEqual(statuses(await first.exchange(transaction)), []);
  assert.deepEqual(statuses(await second.exchange(transaction)), [503]);
  open();
  await harness.clock.advance(10);
  assert.deepEqual(statuses(first.take()), [200]);
  await harness.stop();
});

Deno.test("BodyMemory refuses beyond its bound and asserts what is released", () => {
  const memory = new BodyMemoryBudget(10);
  const sender = { account: "ann", isPublic: false };
  assert.deepEqual([9, 1, 1].map((bytes) => memory.reserve(sender, bytes)?.code), [
    undefined,
    undefined,
    "memoryLimit",
  ]);
  memory.release(sender, 10);
  assert.throws(() => memory.release(sender, 1), AssertionError);
});

Deno.test("an upload that is refused half way leaves its memory to the others", async () => {
  const harness = await Harness.start({
    valueBytesMax: 300_000,
    limits: { bodyBytesInFlightMax: 400_000 },
  });
  const put = request("PUT /v1/storage/key/a", [], "x".repeat(300_000));
  const [begin, rest] = [put.slice(0, 70_000), put.slice(70_000)];
  // Many clients read the answer, and close, only after they have sent the whole body.
  const [first, second] = [await harness.connect("client", false), await harness.connect()];
  assert.deepEqual([await first.exchange(begin), await second.exchange(begin)], ["", ""]);
  await first.exchange(rest.slice(0, -1));
  assert.deepEqual(statuses(await second.exchange(rest)), [200]);
  first.startReading();
  await harness.clock.advance(10);
  assert.deepEqual(statuses(first.take()), [503]);
  await harness.stop();
});

Deno.test("serveHttp() refuses bodies with 503 before memory runs out", async () => {
  const harness = await Harness.start({ limits: { bodyBytesInFlightMax: 1500 } });
  const open = gate(harness);
  // Chunked, since a body that comes along with its head takes no memory of its own.
  const head = request("PUT /v1/storage/key/a", ["Transfer-Encoding: chunked"]);
  const put = `${head}3e8\r\n${"x".repeat(1000)}\r\n0\r\n\r\n`;
  const first = await harness.connect();
  assert.equal(await first.exchange(put), "");
  const second = await harness.connect();
  const refused = await second.exchange(put);
  assert.deepEqual(statuses(refused), [503]);
  assert.match(refused, /"code":"memoryLimit","effect":"none","retryable":true/);
  assert.match(refused, /Retry-After: 1\r\n/);
  open();
  await harness.clock.advance(10);
  assert.deepEqual(statuses(first.take()), [200]);
  assert.deepEqual(statuses(await harness.exchange(put)), [200], "answered bodies are free again");
  await harness.stop();
});

Deno.test(
  "HttpServer.drain() answers what is under way, closes, then ends the idle",
  async () => {
    const harness = await Harness.start();
    const open = gate(harness);
    const busy = await harness.connect();
    const idle = await harness.connect();
    const fresh = await harness.connect();
    await idle.exchange(LIVE);
    await busy.exchange(GET);
    let drained = false;
    const draining = harness.server.drain(5000).then(() => drained = true);
    await harness.clock.advance(1000);
    assert.equal(idle.ended, false, "while others are served it may still bring a request");
    assert.match(await idle.exchange(LIVE), /200 OK[^]*Connection: close/);
    assert.equal(idle.ended, true);
    assert.equal(drained, false);
    open();
    await harness.clock.advance(100);
    assert.match(busy.take(), /204 No Content[^]*Connection: close/);
    assert.equal(busy.ended && fresh.ended && drained, true);
    await draining;
    assert.equal(harness.server.counters.open, 0);
  },
);

Deno.test(
  "HttpServer.drain() sends new connections elsewhere, and soon refuses them",
  async () => {
    const harness = await Harness.start();
    gate(harness);
    const busy = await harness.connect();
    await busy.exchange(GET);
    void harness.replica.drain();
    const draining = harness.server.drain(5000);
    assert.match(
      await (await harness.connect()).exchange(GET),
      /^HTTP\/1.1 503 [^]*"code":"stopping"/,
    );
    await harness.clock.advance(1000);
    const dialed = harness.network.on("client").dial({ host: "server", port: 380 }, 1000);
    const refused = assert.rejects(dialed, /refused/);
    await harness.clock.advance(10);
    await refused;
    await harness.clock.advance(5000);
    await draining;
  },
);

Deno.test(
  "HttpServer.drain() ends early when all are idle, at once when there are none",
  async () => {
    const harness = await Harness.start();
    const client = await harness.connect();
    await client.exchange(LIVE);
    const draining = harness.server.drain(5000);
    await harness.clock.advance(500);
    assert.equal(client.ended, true);
    await draining;
    const empty = await Harness.start();
    await Promise.all([empty.server.drain(5000), empty.clock.settle()]);
  },
);

Deno.test("HttpServer.drain() lets a half-sent request arrive", async () => {
  const harness = await Harness.start();
  const client = await harness.connect();
  const put = request("PUT /v1/storage/key/a", [], "0123456789");
  await client.exchange(put.slice(0, -5));
  const draining = harness.server.drain(5000);
  await harness.clock.advance(1000);
  assert.match(
    await client.exchange(put.slice(-5)),
    /200 OK[^]*Connection: close[^]*"done":"true"/,
  );
  await draining;
});

Deno.test("HttpServer.drain() closes everything at its deadline", async () => {
  const harness = await Harness.start();
  gate(harness);
  const client = await harness.connect();
  await client.exchange(GET);
  const draining = harness.server.drain(5000);
  await harness.clock.advance(4990);
  assert.equal(client.ended, false);
  await harness.clock.advance(20);
  assert.equal(client.ended, true);
  await draining;
});

const WATCH = request("GET /v1/storage/watch");

Deno.test(
  "HttpServer.drain() ends streams, so that those who watch go on elsewhere",
  async () => {
    const harness = await Harness.start();
    const client = await harness.connect();
    assert.match(await client.exchange(WATCH), /200 OK/);
    const drained = harness.server.drain(5000);
    await harness.clock.advance(1000);
    assert.equal(client.take(), "0\r\n\r\n");
    assert.ok(client.ended);
    await drained;
    await harness.stop();
  },
);

Deno.test(
  "a drained node ends watches, and each other connection after one more answer",
  async () => {
    const harness = await Harness.start();
    const [watching, idle, busy] = [
      await harness.connect(),
      await harness.connect(),
      await harness.connect(),
    ];
    await watching.exchange(WATCH);
    await idle.exchange(LIVE);
    const open = gate(harness);
    await busy.exchange(GET);
    void harness.replica.drain();
    await harness.clock.advance(1000);
    assert.equal(watching.take(), "0\r\n\r\n");
    assert.deepEqual([watching.ended, idle.ended, busy.ended], [true, false, false]);
    open();
    assert.match(await idle.exchange(GET), /503 Service Unavailable[^]*Connection: close/);
    assert.ok(idle.ended);
    await harness.clock.advance(10);
    assert.match(busy.take(), /204 No Content[^]*Connection: close/);

    await harness.replica.endDrain();
    const back = await harness.connect();
    await back.exchange(GET);
    await harness.clock.advance(1000);
    assert.equal(back.ended, false);
    void harness.replica.drain();
    const draining = harness.server.drain(5000);
    assert.match(await (await harness.connect()).exchange(GET), /^HTTP\/1.1 503 /);
    await harness.clock.advance(1000);
    await draining;
  },
);

Deno.test("serveHttp() lets a stream go when its client hangs up", async () => {
  const harness = await Harness.start();
  const client = await harness.connect();
  await client.exchange(WATCH);
  assert.equal(harness.server.counters.open, 1);
  client.close();
  await harness.clock.advance(10);
  assert.equal(harness.server.counters.open, 0);
  await harness.stop();
});

Deno.test(
  "serveHttp() ends a stream whose client does not read, and holds nothing for him",
  async () => {
    const harness = await Harness.start({ limits: { bodyTimeoutMs: 1000 } });
    const dialed = harness.network.on("client").dial({ host: "server", port: 380 }, 1000);
    await harness.clock.advance(2);
    const connection = await dialed;
    void connection.write(latin1Bytes(WATCH));
    await harness.clock.advance(10);
    const value = new Uint8Array(64 * 1024);
    for (let i = 0; i < 100; i++) {
      harness.replica.change({ kind: "put", key: latin1Bytes("k"), value, contentType: "" });
      await harness.clock.advance(1);
    }
    await harness.clock.advance(2000);
    assert.equal(harness.server.counters.open, 0);
    assert.equal(harness.server.counters.timeouts, 1);
    await harness.stop();
  },
);

Deno.test(
  "HttpServer.drain() breaks a backup, so that it does not look complete",
  async () => {
    const harness = await Harness.start();
    const backup = harness.replica.backup();
    assert.ok(backup.ok);
    const pause = () => sleep(harness.clock, 50);
    harness.replica.backup = () => ok({ ...backup.value, frames: endless(), pause });
    const client = await harness.connect();
    assert.match(await client.exchange(request("GET /v1/backup")), /200 OK[^]*Keva-Origin: \w/);
    await Promise.all([harness.server.drain(5000), harness.clock.advance(1000)]);
    assert.ok(client.ended);
    assert.doesNotMatch(client.take(), /0\r\n\r\n$/);
  },
);

async function* endless(): AsyncGenerator<Uint8Array, void> {
  while (true) yield latin1Bytes("frame");
}

Deno.test("the server of a loading node does not say that the node stops", async () => {
  const harness = await Harness.start();
  harness.server.close();
  const loading = await serveWhileLoading({
    network: harness.network.on("server"),
    clock: harness.clock,
    log: new MemoryLog(),
    address: { host: "server", port: 380 },
    hosts: ["n1"],
  });
  await (await harness.connect()).exchange("GET /livez");
  const draining = loading.finish();
  assert.match(await (await harness.connect()).exchange(GET), /"code":"joining"/);
  await harness.clock.advance(1000);
  await draining;
  await harness.stop();
});
