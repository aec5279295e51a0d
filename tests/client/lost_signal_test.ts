/** After a garbage collection, Deno's `fetch` no longer ends a body at its signal. Calls end anyway. */

import assert from "node:assert/strict";
import { utf8 } from "../../src/base/mod.ts";
import { KevaClient } from "../../src/client/mod.ts";
import { fakeCluster } from "./fake_cluster.ts";
import { put } from "./fake_events.ts";

/** A client whose first response stalls after `text`, and ignores every signal. */
function stalling(text: string, init: ResponseInit): { keva: KevaClient; isClosed: () => boolean } {
  let isClosed = false;
  const body = new ReadableStream({
    start: (stream) => stream.enqueue(utf8(text)),
    cancel: () => void (isClosed = true),
  });
  const { fetch } = fakeCluster(new Response(body, init));
  const keva = new KevaClient({ endpoints: ["h"], fetch, discover: false });
  return { keva, isClosed: () => isClosed };
}

Deno.test("a watch ends at its signal, and closes its connection", async () => {
  const headers = { "content-type": "text/event-stream" };
  const { keva, isClosed } = stalling(put("a", 1, "1.0"), { headers });
  const ending = new AbortController();
  const events = keva.watch({ signal: ending.signal });
  assert.equal((await events.next()).value?.kind, "put");
  const next = events.next();
  ending.abort();
  assert.ok((await next).done);
  assert.ok(isClosed());
});

Deno.test("a backup fails at its signal, and does not look complete", async () => {
  const { keva, isClosed } = stalling("begin", { headers: { "keva-revision": "1" } });
  const ending = new AbortController();
  const { chunks } = await keva.backup({ signal: ending.signal });
  await chunks.next();
  const next = chunks.next();
  ending.abort();
  await assert.rejects(next, { code: "aborted" });
  assert.ok(isClosed());
});

Deno.test("a call ends at its timeout if the body of an answer or an error stalls", async () => {
  for (const status of [200, 503]) {
    const headers = { "content-type": "application/problem+json" };
    const { keva } = stalling("{", { status, headers });
    await assert.rejects(keva.get("a", { timeoutMs: 20 }), { code: "timeout" });
  }
});
