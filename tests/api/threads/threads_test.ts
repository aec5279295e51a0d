/** What only a server with client threads does. `serverTest` runs the other tests with threads. */

import assert from "node:assert/strict";
import { Code } from "../../../src/api/http2/frames.ts";
import { latin1Bytes, limits } from "../../../src/base/mod.ts";
import { Http2Client } from "../http2/client.ts";
import { Harness, item, request, statuses } from "../support.ts";

const GET = request("GET /v1/storage/key/a");

Deno.test("client threads: a hanging one is reported, a frozen process is not", async () => {
  const harness = await Harness.start({ threads: true });
  const { clock, threads } = harness;
  assert.ok(threads);
  clock.stall(10 * limits.threadSilenceMsMax);
  await clock.advance(2 * limits.threadSilenceMsMax);
  threads.isHung = true;
  await clock.advance(limits.threadSilenceMsMax - 1_000);
  assert.equal(threads.failures.length, 0);
  await clock.advance(2_000);
  assert.match(threads.failures[0] ?? "", /^a client thread has not answered for 15 s; .* again/);
  await harness.server.drain(1_000);
});

Deno.test("client threads: values are not copied for a client that does not read", async () => {
  const harness = await Harness.start({ threads: true });
  harness.replica.store("a", new Uint8Array(8_000_000));
  const dialed = harness.network.on("deaf").dial({ host: "server", port: 380 }, 1000);
  await harness.clock.advance(5);
  void (await dialed).write(latin1Bytes(GET.repeat(40)));
  await harness.clock.advance(1000);
  assert.equal(harness.replica.linearizeCalls, 40);
  assert.ok(harness.threads!.copiedBytes < 1_000_000);
  await harness.stop();
});

Deno.test("client threads: HEAD of a long value has its length and no body", async () => {
  const harness = await Harness.start({ threads: true });
  harness.replica.store("a", item("x".repeat(100_000)));
  const text = await harness.exchange(request("HEAD /v1/storage/key/a") + request("GET /livez"));
  assert.match(text, /Content-Length: 100000\r\n\r\nHTTP\/1.1 200 [^]*\r\nok\n$/);
  await harness.stop();
});

Deno.test("client threads: headers stay right when there are more texts than the table holds", async () => {
  const harness = await Harness.start({ threads: true });
  const client = await harness.connect();
  for (let number = 0; number < 600; number++) {
    const type = `Content-Type: text/t${number % 300}`;
    const text = await client.exchange(request("PUT /v1/storage/key/a", [type], "v") + GET);
    assert.deepEqual(statuses(text), [200, 200]);
    assert.ok(text.includes(`\r\n${type}\r\nContent-Security-Policy: sandbox\r\n`), text);
  }
  await harness.stop();
});

Deno.test("client threads: streams that are reset at once cause a limited number of questions", async () => {
  const harness = await Harness.start({ threads: true });
  const client = await Http2Client.of(harness);
  harness.threads!.isHung = true;
  const headers = { "x-long": "x".repeat(1_000) };
  for (let count = 0; count < 1_800; count++) {
    const { stream } = client.begin("PUT /v1/storage/key/a", { headers, isOpen: true });
    client.frames.reset(stream, Code.cancel);
    if (count % 100 === 99) await client.wait();
  }
  const bytesEach = harness.threads!.copiedBytes / limits.threadQuestionsMax;
  assert.ok(bytesEach > 1_000 && bytesEach < 1_100, `${bytesEach}`);
  await harness.stop();
});
