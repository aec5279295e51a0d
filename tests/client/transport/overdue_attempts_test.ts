/** Answers that arrive when the client has already turned to the next node. */

import assert from "node:assert/strict";
import { unlessAborted } from "../../../src/base/mod.ts";
import { type Fetch, KevaClient } from "../../../src/client/mod.ts";
import { pause } from "../../support/wait.ts";
import { done, problem } from "../fake_cluster.ts";
import { silence } from "../real_client.ts";

const OPTIONS = { endpoints: ["a:1", "b:1"], discover: false, timeoutMs: 4_000 };

/** The first node gives `late` once the second is asked. That one gives `next`, or hangs. */
function slowClient(late: Response | null, next?: Response) {
  const first = Promise.withResolvers<Response>();
  const signals: AbortSignal[] = [];
  const hosts: string[] = [];
  const fetch: Fetch = (url, init) => {
    hosts.push(new URL(String(url)).hostname);
    const signal = init?.signal as AbortSignal;
    if (signals.push(signal) === 1) return unlessAborted(first.promise, signal);
    if (late !== null) first.resolve(late);
    return next ? pause(10).then(() => next) : silence(signal);
  };
  return { keva: new KevaClient({ ...OPTIONS, fetch }), signals, hosts };
}

Deno.test("a late answer decides a read or a write with an idempotency key", async () => {
  const reader = slowClient(new Response(null, { status: 204 }));
  const writer = slowClient(done({ revision: 7 }));
  const loser = slowClient(problem(412, { code: "conditionFailed", effect: "none" }));
  const orphan = slowClient(problem(404, { code: "leaseMissing", effect: "none" }));
  const refused = slowClient(problem(409, { code: "stepFailed", effect: "none" }));
  const [item, written] = await Promise.all([
    reader.keva.get("k"),
    writer.keva.put("k", "v"),
    assert.rejects(orphan.keva.put("k", "v"), { code: "leaseMissing" }),
    assert.rejects(refused.keva.put("k", "v"), { code: "stepFailed" }),
    assert.rejects(loser.keva.put("k", "v"), { code: "conditionFailed", effect: "none" }),
  ]);
  assert.deepEqual([item, written], [null, { revision: 7 }]);
  for (const { signals } of [reader, writer, loser]) {
    assert.deepEqual(signals.map(({ aborted }) => aborted), [true, true]);
  }
  await assert.rejects(reader.keva.get("k", { timeoutMs: 50 }));
  assert.deepEqual(reader.hosts, ["a", "b", "a"]);
});

Deno.test("a watch continues on a connection that opens late, and closes the others", async () => {
  const body = new TransformStream<string, string>();
  const headers = { "content-type": "text/event-stream" };
  const late = new Response(body.readable.pipeThrough(new TextEncoderStream()), { headers });
  const { keva, signals } = slowClient(late);
  const events = body.writable.getWriter();
  void events.write('event: delete\nid: 5\ndata: {"key":"k","revision":5}\n\n');
  for await (const { kind, revision } of keva.watch({ prefix: "k" })) {
    assert.deepEqual([kind, revision], ["delete", 5]);
    assert.deepEqual(signals.map(({ aborted }) => aborted), [false, true]);
    break;
  }
  assert.deepEqual(signals.map(({ aborted }) => aborted), [true, true]);
});

Deno.test("the next node decides after silence, a late denial or a late invitation", async () => {
  const denial = problem(403, { code: "forbidden", effect: "none" });
  const writes = [null, denial].map(async (late) => {
    const { keva, signals } = slowClient(late, done({ revision: 8 }));
    assert.deepEqual(await keva.put("k", "v"), { revision: 8 });
    assert.ok(signals[0]?.aborted);
  });
  const { keva } = slowClient(done({ name: "replaced" }), done({ name: "valid" }));
  const [invitation] = await Promise.all([keva.inviteMember("n4"), ...writes]);
  assert.equal(invitation.name, "valid");
});

Deno.test("a call that times out blames the slow node, and not a drained one", async () => {
  const drained = () => Promise.resolve(problem(503, { code: "stopping", effect: "none" }));
  const fetch: Fetch = (url, init) =>
    String(url).includes("//a:") ? drained() : silence(init?.signal as AbortSignal);
  const keva = new KevaClient({ ...OPTIONS, fetch });
  await assert.rejects(keva.get("k", { timeoutMs: 1_000 }), { code: "timeout" });
});
