import assert from "node:assert/strict";
import { createServer } from "node:net";
import { utf8 } from "../../src/base/mod.ts";
import { KevaClient, KevaError } from "../../src/client/mod.ts";
import { type Call, done, fakeCluster, problem, type Step } from "./fake_cluster.ts";

const KEY = utf8("k");
const VALUE = Uint8Array.of(0, 255, 10, 195, 40); // not UTF-8

function client(...steps: Step[]) {
  const cluster = fakeCluster(...steps);
  const endpoints = ["host1:1", "host2:2"];
  return {
    keva: new KevaClient({ endpoints, fetch: cluster.fetch, discover: false }),
    calls: cluster.calls,
  };
}

/** The URL without the parameter `timeout`, which depends on the speed of the machine. */
function urlOf(call: Call | undefined): string | undefined {
  return call?.url.replace(/[?&]timeout=[\d.]+$/, "");
}

function timeoutOf(call: Call | undefined): number {
  return Number(new URL(call?.url as string).searchParams.get("timeout"));
}

async function failure(call: Promise<unknown>): Promise<KevaError> {
  const error: unknown = await call.then(() => null, (reason: unknown) => reason);
  assert.ok(error instanceof KevaError, String(error));
  return error;
}

const noLeader = () => problem(503, { code: "noLeader", effect: "none", detail: "No leader." });

Deno.test("KevaClient.get() returns bytes, content type, revision and consistency", async () => {
  const headers = {
    "content-type": "image/x",
    "keva-revision": "42",
    "keva-consistency": "linearizable",
  };
  const { keva, calls } = client(new Response(VALUE, { headers }));
  assert.deepEqual(await keva.get(KEY), {
    value: VALUE,
    contentType: "image/x",
    revision: 42,
    consistency: "linearizable",
  });
  assert.equal(urlOf(calls[0]), "http://host1:1/v1/storage/key/k");
  const seconds = timeoutOf(calls[0]);
  assert.ok(seconds > 0 && seconds <= 2.25, "half of the 5 s are left for another node");
});

Deno.test("KevaClient.get() returns null for a missing key", async () => {
  const { keva } = client(new Response(null, { status: 204 }));
  assert.equal(await keva.get(KEY), null);
});

Deno.test("KevaClient.get() requests a stale read only if the options say so", async () => {
  const { keva, calls } = client(
    new Response(null, { status: 204 }),
    new Response(null, { status: 204 }),
  );
  await keva.get(utf8(".."), { consistency: "stale" });
  await keva.get(KEY, { consistency: "linearizable" });
  assert.equal(urlOf(calls[0]), "http://host1:1/v1/storage/key/?key64=Li4&consistency=stale");
  assert.equal(urlOf(calls[1]), "http://host1:1/v1/storage/key/k");
});

Deno.test("KevaClient refuses header fields that HTTP does not allow", async () => {
  const { keva, calls } = client(done({ revision: 1 }), done({ revision: 2 }));
  for (const contentType of ["a/b\r\nx: y", "a/b\n", "a/\0b", "a/b\x7f", "a/\u00e4", "a/\u0436"]) {
    const { code, effect } = await failure(keva.put(KEY, VALUE, { contentType }));
    assert.deepEqual([code, effect], ["contentTypeInvalid", "none"], JSON.stringify(contentType));
  }
  for (const idempotencyKey of ["a\nb", "\u0436", "a\x01"]) {
    const { code, effect } = await failure(keva.delete(KEY, { idempotencyKey }));
    assert.deepEqual([code, effect], ["idempotencyKeyInvalid", "none"]);
  }
  assert.equal(calls.length, 0);
  await keva.put(KEY, VALUE, { contentType: "" }); // exports contain this for items without a type
  await keva.put(KEY, VALUE, { contentType: 'text/plain; charset="utf-8"' });
  assert.equal(calls.length, 2);
});

Deno.test("KevaClient refuses a token that cannot be sent, but accepts a line end after it", async () => {
  const fetch = () => Promise.resolve(Response.json({ revision: 1 }));
  const of = (token: string) =>
    new KevaClient({ endpoints: ["http://host1:1"], fetch, token, discover: false });
  const { code, effect, message } = await failure(of("sec\nret").put(KEY, VALUE));
  assert.deepEqual([code, effect], ["tokenUnsendable", "none"]);
  assert.ok(!message.includes("sec"));
  assert.deepEqual(await of("secret\n").put(KEY, VALUE), { revision: 1 });
});

Deno.test("KevaClient.put() sends the unchanged bytes and the condition", async () => {
  const { keva, calls } = client(done({ revision: 7 }), done({ revision: 8 }));
  const once = { idempotencyKey: "k1" };
  assert.deepEqual(await keva.put(KEY, VALUE, { ifRevision: 0, ...once }), { revision: 7 });
  const alone = { idempotencyKey: null };
  await keva.put(KEY, VALUE, { ifRevision: 7, contentType: "text/plain", ...alone });
  assert.deepEqual(calls[0]?.body, VALUE);
  assert.equal(calls[0]?.method, "PUT");
  assert.deepEqual(
    [...calls[0]?.headers ?? []],
    [
      ["content-type", "application/octet-stream"],
      ["idempotency-key", "k1"],
      ["if-none-match", "*"],
      ["keva-keep-type", "true"],
    ],
  );
  assert.deepEqual(
    [...calls[1]?.headers ?? []],
    [["content-type", "text/plain"], ["if-match", '"7"'], ["keva-keep-type", "false"]],
  );
});

Deno.test("KevaClient.put() sends the lifetime of an item, and get() returns its expiry time", async () => {
  const headers = { "keva-revision": "42", "keva-expires": "1893456000000" };
  const answers = [done({ revision: 7 }), done({ revision: 8 }), new Response(VALUE, { headers })];
  const { keva, calls } = client(...answers);
  await keva.put(KEY, VALUE, { ttlMs: 1_001 });
  await keva.put(KEY, VALUE, { expiresMs: 1_893_456_000_000 });
  assert.equal(new URL(calls[0]?.url ?? "").searchParams.get("ttl"), "1.001");
  assert.equal(calls[1]?.headers.get("keva-expires"), "1893456000000");
  assert.equal((await keva.get(KEY))?.expiresMs, 1_893_456_000_000);
});

Deno.test("KevaClient.getJson() and putJson() convert values from and to JSON", async () => {
  const value = { a: [1, "ä", null] };
  const calls: { body: string; type: string | null }[] = [];
  const fetch: typeof globalThis.fetch = (_, init) => {
    if (init?.method === "GET") {
      return Promise.resolve(Response.json(value, { headers: { "keva-revision": "7" } }));
    }
    const body = new TextDecoder().decode(init?.body as Uint8Array);
    calls.push({ body, type: new Headers(init?.headers).get("content-type") });
    return Promise.resolve(done({ revision: 8 }));
  };
  const keva = new KevaClient({ endpoints: ["h"], fetch, discover: false });
  assert.deepEqual(await keva.putJson("k", value), { revision: 8 });
  assert.deepEqual(calls, [{ body: JSON.stringify(value), type: "application/json" }]);
  const item = await keva.getJson("k");
  assert.deepEqual([item?.value, item?.revision], [value, 7]);
  await assert.rejects(() => keva.putJson("k", undefined), { code: "notJson", effect: "none" });
});

Deno.test("KevaClient.getJson() fails if the value is not JSON", async () => {
  const fetch = () => Promise.resolve(new Response("{"));
  const keva = new KevaClient({ endpoints: ["h"], fetch, discover: false });
  const isNotJson = (error: unknown) => error instanceof KevaError && error.code === "notJson";
  await assert.rejects(() => keva.getJson("k"), isNotJson);
});

Deno.test("KevaClient.delete() returns whether the key existed", async () => {
  const { keva } = client(done({ revision: 9, existed: true }));
  assert.deepEqual(await keva.delete(KEY), { revision: 9, existed: true });
});

Deno.test("KevaClient.get() tries the next endpoint after any failure", async () => {
  for (const step of ["refused", "reset", problem(500, { code: "internal" })] as Step[]) {
    const { keva, calls } = client(step, new Response(null, { status: 204 }));
    assert.equal(await keva.get(KEY), null);
    assert.deepEqual(calls.map((call) => new URL(call.url).host), ["host1:1", "host2:2"]);
  }
});

Deno.test("KevaClient.get() begins with the endpoint that answered last", async () => {
  const missing = () => new Response(null, { status: 204 });
  const { keva, calls } = client("refused", missing(), missing());
  await keva.get(KEY);
  await keva.get(KEY);
  assert.equal(new URL(calls[2]?.url as string).host, "host2:2");
});

Deno.test("KevaClient.get() waits for one of several nodes for at most half of its time", async () => {
  const { keva, calls } = client("hang", new Response(null, { status: 204 }));
  assert.equal(await keva.get(KEY, { timeoutMs: 4_000 }), null);
  assert.deepEqual(calls.map(({ url }) => new URL(url).host), ["host1:1", "host2:2"]);
});

Deno.test("KevaClient.get() reports the error of a node rather than the timeout of another", async () => {
  const { keva } = client(noLeader(), "hang");
  const error = await failure(keva.get(KEY, { timeoutMs: 1_000 }));
  assert.deepEqual([error.code, error.status], ["noLeader", 503]);
});

Deno.test("KevaClient.get() reports an abort even after other failures", async () => {
  const controller = new AbortController();
  const { keva } = client(noLeader(), "hang");
  const error = failure(keva.get(KEY, { signal: controller.signal }));
  setTimeout(() => controller.abort(), 5);
  assert.equal((await error).code, "aborted");
});

Deno.test("KevaClient.put() tries the next node after a failure without effect", async () => {
  for (const step of ["refused", noLeader()] as Step[]) {
    const { keva, calls } = client(step, done({ revision: 1 }));
    assert.deepEqual(await keva.put(KEY, VALUE), { revision: 1 });
    assert.equal(calls.length, 2);
  }
});

Deno.test("KevaClient gives the node a shorter timeout than its own", async () => {
  const cluster = fakeCluster(...[1, 2, 3].map(() => new Response(null, { status: 204 })));
  const keva = new KevaClient({ endpoints: ["h"], fetch: cluster.fetch, discover: false });
  for (const timeoutMs of [1, 20_000, 3_600_000]) await keva.get(KEY, { timeoutMs });
  const [least = 0, some = 0, most = 0] = cluster.calls.map(timeoutOf);
  assert.ok(least === 0.001 && some > 0.001 && some <= 18 && most === 60, `${[least, some, most]}`);
});

Deno.test("KevaClient.put() is repeated with the same key until its result is known", async () => {
  const { keva, calls } = client(
    "reset",
    problem(504, { code: "timeout", effect: "unknown", detail: "Too late." }),
    problem(503, { code: "noLeader", effect: "none", detail: "Nobody leads." }),
    new Response("<html>bad gateway</html>", { status: 502 }),
    done({ revision: 7 }),
  );
  assert.deepEqual(await keva.put(KEY, VALUE), { revision: 7 });
  const keys = new Set(calls.map(({ headers }) => headers.get("idempotency-key")));
  assert.equal(keys.size, 1);
  assert.match([...keys][0] as string, /^[0-9a-f]{32}$/);
  assert.equal(calls.length, 5);
});

Deno.test("KevaClient.put() reports effect unknown if an earlier attempt may have happened", async () => {
  const refused = problem(401, { code: "unauthenticated", effect: "none", detail: "Who?" });
  const error = await failure(client("reset", refused).keva.put(KEY, VALUE));
  assert.deepEqual([error.code, error.effect], ["unauthenticated", "unknown"]);
  assert.match(
    error.next,
    /^It may have happened\. Send it again with the idempotency key [0-9a-f]{32}/,
  );

  const decided = problem(412, { code: "conditionFailed", effect: "none", detail: "No." });
  const outcome = await failure(client("reset", decided).keva.put(KEY, VALUE));
  assert.deepEqual([outcome.code, outcome.effect], ["conditionFailed", "none"]);
});

Deno.test("KevaClient.put() without an idempotency key is not repeated if it may have happened", async () => {
  const unknown: Record<string, Step> = {
    connectionLost: "reset",
    timeout: problem(504, { code: "timeout", effect: "unknown", detail: "Too late." }),
    internal: problem(503, { code: "internal", detail: "No word about the effect." }),
    notKeva: new Response("<html>bad gateway</html>", { status: 502 }),
  };
  for (const [code, step] of Object.entries(unknown)) {
    const { keva, calls } = client(step);
    const error = await failure(keva.put(KEY, VALUE, { idempotencyKey: null }));
    assert.equal(error.code, code);
    assert.equal(error.effect, "unknown");
    assert.equal(calls.length, 1);
  }
});

Deno.test("KevaClient.put() explains the errors of proxies", async () => {
  const page = (status: number) => new Response("<html>no</html>", { status });
  const tooLong = await failure(client(page(413)).keva.put(KEY, VALUE));
  assert.deepEqual([tooLong.code, tooLong.effect], ["notKeva", "none"]);
  assert.match(tooLong.message, /a proxy there does not accept requests of this size$/);
  assert.match(tooLong.next, /client_max_body_size/);
  const alone = await failure(client(page(502)).keva.put(KEY, VALUE, { idempotencyKey: null }));
  assert.deepEqual([alone.code, alone.effect], ["notKeva", "unknown"]);
  assert.match(alone.message, /answered 502: a proxy there cannot reach a node$/);
});

Deno.test("KevaClient.put() reports a failed condition without trying other nodes", async () => {
  const { keva, calls } = client(
    problem(412, {
      code: "conditionFailed",
      effect: "none",
      detail: "No.",
      next: "Go.",
      revision: 3,
    }),
  );
  const error = await failure(keva.put(KEY, VALUE, { ifRevision: 2 }));
  const { code, effect, message, next, status, revision } = error;
  assert.deepEqual(
    { code, effect, message, next, status, revision },
    {
      code: "conditionFailed",
      effect: "none",
      message: "No.",
      next: "Go.",
      status: 412,
      revision: 3,
    },
  );
  assert.equal(calls.length, 1);
});

Deno.test("KevaClient.put() keeps trying all nodes during an election", async () => {
  const { keva, calls } = client(noLeader(), "refused", noLeader(), done({ revision: 5 }));
  assert.deepEqual(await keva.put(KEY, VALUE), { revision: 5 });
  assert.equal(calls.length, 4);
});

Deno.test("KevaClient.put() reports the error of the node after its timeout", async () => {
  const { keva } = client(...Array.from({ length: 100 }, noLeader));
  const error = await failure(keva.put(KEY, VALUE, { timeoutMs: 500 }));
  assert.equal(error.code, "noLeader");
  assert.equal(error.effect, "none");
});

Deno.test("KevaClient fails at once if all endpoints refuse the connection", async () => {
  const { keva } = client("refused", "refused");
  const error = await failure(keva.put(KEY, VALUE));
  assert.equal(error.code, "unreachable");
  assert.equal(error.effect, "none");
});

Deno.test("KevaClient.put() without an answer ends at its deadline with effect unknown", async () => {
  const { keva } = client("hang");
  const error = await failure(keva.put(KEY, VALUE, { timeoutMs: 10 }));
  assert.equal(error.code, "timeout");
  assert.equal(error.effect, "unknown");
  assert.equal(error.message, "host1:1 did not answer within 10 ms");
});

Deno.test("KevaClient.put() ends when its signal aborts", async () => {
  const { keva, calls } = client("hang");
  const early = await failure(keva.put(KEY, VALUE, { signal: AbortSignal.abort() }));
  assert.deepEqual([early.code, early.effect, calls.length], ["aborted", "none", 0]);
  const controller = new AbortController();
  const running = failure(keva.put(KEY, VALUE, { signal: controller.signal }));
  controller.abort();
  const late = await running;
  assert.deepEqual([late.code, late.effect, calls.length], ["aborted", "unknown", 1]);
});

Deno.test("KevaClient.status() returns the node's answer", async () => {
  const status = { cluster: "keva", answeredBy: "host1", members: [] };
  const { keva, calls } = client(Response.json(status));
  assert.deepEqual(await keva.status(), status);
  assert.equal(calls[0]?.url, "http://host1:1/v1/cluster/status");
});

Deno.test("KevaClient uses TLS for https endpoints, and tries the next one if TLS fails", async () => {
  const sendingFailed = (text: string) => new TypeError(`error sending request: ${text}`);
  const endpoints = ["https://host1:1", "https://host2:2"];
  const certain = "client error (Connect): invalid peer certificate: UnknownIssuer";
  const moved = fakeCluster(sendingFailed(certain), done({ revision: 1 }));
  const keva = new KevaClient({ endpoints, fetch: moved.fetch, discover: false });
  await keva.put(KEY, VALUE);
  assert.deepEqual(moved.calls.map(({ url }) => new URL(url).origin), endpoints);

  const reported = async (text: string, ...more: Step[]) => {
    const { fetch } = fakeCluster(sendingFailed(text), ...more);
    const { code, effect } = await failure(
      new KevaClient({ endpoints, fetch, discover: false }).put(KEY, VALUE),
    );
    return `${code}, effect ${effect}`;
  };
  // A failed TLS handshake explains more than a refused connection.
  assert.equal(await reported(certain, "refused"), "tlsFailed, effect none");
  const alert = "client error (SendRequest): connection error: received fatal alert:";
  assert.equal(
    await reported(`${alert} CertificateRequired`, sendingFailed(certain)),
    "tlsFailed, effect none",
  );
  // These alerts can also end an open connection, on which the request may have been received.
  assert.equal(await reported(`${alert} BadRecordMac`), "connectionLost, effect unknown");
  assert.equal(
    await reported(
      "client error (SendRequest): received corrupt message of type InvalidContentType",
    ),
    "tlsFailed, effect unknown",
  );
});

Deno.test("KevaClient.addPolicy() sends the option keepAdmin", async () => {
  const { keva, calls } = client(done({}), done({}));
  await keva.addPolicy("p, ann, *, admin", { keepAdmin: true });
  await keva.addPolicy("p, ann, *, admin");
  const sent = calls.map(({ headers }) => new Headers(headers).get("keva-keep-admin"));
  assert.deepEqual(sent, ["true", null]);
});

Deno.test("KevaClient() refuses invalid endpoints", () => {
  for (
    const text of [
      "",
      "a b",
      "host:0",
      "host:65536",
      "host:x",
      "ftp://h:1",
      "https://",
      "::1",
      "h:1/x",
    ]
  ) {
    const make = () => new KevaClient({ endpoints: [text] });
    assert.throws(
      make,
      (error) => error instanceof KevaError && error.code === "badEndpoint",
      text,
    );
  }
  assert.throws(() => new KevaClient({ endpoints: [] }), KevaError);
});

Deno.test("KevaClient() accepts a host without a port, an IPv6 address and a URL", async () => {
  for (const [text, host] of [["h", "h:380"], ["[::1]:5", "[::1]:5"], ["http://h:5/", "h:5"]]) {
    const cluster = fakeCluster(new Response(null, { status: 204 }));
    await new KevaClient({ endpoints: [text as string], fetch: cluster.fetch, discover: false })
      .get(KEY);
    assert.equal(urlOf(cluster.calls[0]), `http://${host}/v1/storage/key/k`);
  }
});

Deno.test("KevaClient recognises failed connections of Node's fetch", async () => {
  const causes = [{ code: "ECONNREFUSED" }, { code: "ENOTFOUND" }, { message: "bad port" }];
  for (const cause of causes) {
    const fetch = () => Promise.reject(new TypeError("fetch failed", { cause }));
    const keva = new KevaClient({ endpoints: ["h"], fetch, discover: false });
    const { code, effect } = await failure(keva.put(KEY, VALUE));
    assert.deepEqual([code, effect], ["unreachable", "none"]);
  }
});

Deno.test("KevaClient recognises refused connections of Deno's fetch", async () => {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = listener.addr;
  listener.close();
  const keva = new KevaClient({ endpoints: [`127.0.0.1:${port}`], discover: false });
  const error = await failure(keva.put(KEY, VALUE));
  assert.equal(error.message, `no node answers at 127.0.0.1:${port}`);
  assert.equal(error.effect, "none");
});

Deno.test("KevaClient reports effect unknown if fetch itself has repeated a write", async () => {
  // Deno's fetch sends a request again if a keep-alive connection breaks after receiving it.
  const received: string[] = [];
  const server = createServer((socket) => {
    socket.on("error", () => {});
    socket.on("data", (data) => {
      received.push(String(data).split(" ")[0] as string);
      if (received.length === 1) {
        const body = '{"done":"true","revision":1}';
        socket.write(`HTTP/1.1 200 OK\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
      } else {
        server.close();
        socket.destroy();
      }
    });
  });
  await new Promise<void>((resolve) => void server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as { port: number };
  const keva = new KevaClient({ endpoints: [`127.0.0.1:${port}`], discover: false });
  await keva.put(KEY, VALUE);
  const lost = await failure(keva.put(KEY, VALUE, { idempotencyKey: null }));
  assert.deepEqual([lost.effect, received], ["unknown", ["PUT", "PUT"]]);
  const later = await failure(keva.put(KEY, VALUE, { idempotencyKey: null }));
  assert.deepEqual([later.code, later.effect], ["unreachable", "none"]);
});

Deno.test("KevaClient sends every attempt of an administrative change with its first stamp", async () => {
  const stamped = new Response(null, { status: 412, headers: { "keva-as-of": "o.7" } });
  const { keva, calls } = client(stamped, "reset", Response.json({ name: "n4" }));
  await keva.removeMember("n4");
  assert.deepEqual(
    calls.map(({ url, headers }) => `${new URL(url).hostname} ${headers.get("keva-as-of")}`),
    ["host1 now", "host1 o.7", "host2 o.7"],
  );
});

Deno.test("KevaClient advises to read the key only after the write of a key", async () => {
  const fetch = () => Promise.reject(new TypeError("fetch failed", { cause: { code: "EPIPE" } }));
  const keva = new KevaClient({ endpoints: ["n1:3801"], fetch, discover: false, timeoutMs: 200 });
  const put = keva.put("a", "1", { idempotencyKey: null });
  await assert.rejects(put, { effect: "unknown", next: /^Read the key/ });
  await assert.rejects(keva.reloadKeys(), { effect: "unknown", next: /^The change may have/ });
});
