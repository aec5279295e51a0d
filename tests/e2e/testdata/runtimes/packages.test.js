/** Runs under each test runner. tests/e2e/runtimes_test.ts provides the servers and the files. */

const assert = require("node:assert/strict");
const { createTestCluster } = require("keva");
const { connect, KevaClient, KevaError } = require("keva-client");

const test = globalThis.test ?? require("node:test").test;
const { SECURE, BREAKING, TLS_FILES } = process.env;
const clientOf = (endpoint, options) =>
  new KevaClient({ endpoints: [endpoint], discover: false, timeoutMs: 30_000, ...options });

test("a cluster stops and starts nodes, and a watch gets each event once", async () => {
  const logged = new Set();
  const note = (_, fields) => logged.add(fields?.node);
  const log = { debug: note, info: note, warn: note, error: note, with: (f) => (note("", f), log) };
  const options = { http: true, log };
  const [cluster, other] = await Promise.all([1, 1].map((n) => createTestCluster(n, options)));
  const keva = await connect(cluster.endpoints);
  const events = keva.watch({
    prefix: "a",
    from: (await keva.put("a", Buffer.from("1"))).revision,
  });
  const next = async () => {
    const { value } = await events.next();
    return value.kind === "put" ? value.text() : await next();
  };
  assert.equal(await next(), "1");
  assert.equal(await other.client().get("a"), null);
  await other.client().live("a/"); // It must end with its cluster.
  await cluster.stop("n1");
  await assert.rejects(cluster.stop("n1"), /n1 does not run/);
  await assert.rejects(keva.get("a"), { code: "unreachable" });
  await assert.rejects(keva.put("a", "x"), { code: "unreachable", effect: "none" });
  await cluster.start("n1");
  assert.equal(await cluster.leader(), "n1");
  await keva.put(new TextEncoder().encode("a"), new Uint8Array([50]));
  assert.equal(await next(), "2");
  assert.ok((await keva.get("a")).value instanceof Uint8Array);
  await events.return();
  assert.equal(typeof Symbol.asyncDispose, "symbol");
  for (const one of [keva, cluster, other, other]) {
    await one[Symbol.asyncDispose]();
  }
  await assert.rejects(cluster.client().get("a"), (error) => error instanceof KevaError);
  await assert.rejects(createTestCluster({ nodes: 3 }), /number of its nodes/);
  assert.ok(logged.has("n1"));
});

test("TLS works with files, and its failures are explained", async () => {
  const files = { caFile: `${TLS_FILES}/ca.pem`, certFile: `${TLS_FILES}/shop.pem` };
  await clientOf(SECURE, files).put("a", "b");
  await assert.rejects(clientOf(SECURE, { caFile: files.caFile }).put("a", "b"), { status: 401 });
  await assert.rejects(clientOf(SECURE).get("a"), { code: "tlsFailed", message: /trusted CA/ });
  await assert.rejects(clientOf(SECURE, { caFile: "none" }).get("a"), /credentials: ENOENT/);
});

test("a reused connection that breaks repeats no write, and splices no answers", async () => {
  const keva = clientOf(BREAKING);
  await keva.get("a");
  // Deno does repeat it, as the manual says.
  if (!globalThis.Deno) {
    await assert.rejects(keva.put("drop", "x", { idempotencyKey: null }), { effect: "unknown" });
  }
  await keva.get("a");
  assert.equal((await keva.get("half")).text(), "0123456789");
  const revisions = [];
  for await (const { revision } of keva.watch()) {
    if (revisions.push(revision) === 2) break;
  }
  assert.deepEqual(revisions, [1, 2]);
});
