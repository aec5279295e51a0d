/** What each kind of client gets from a node that is out of service. */

import assert from "node:assert/strict";
import { serveWhileLoading } from "../../../src/api/mod.ts";
import { MemoryLog } from "../../support/memory_log.ts";
import { bytes, etcdTest } from "../etcd/support.ts";
import { Harness, request, statuses } from "../support.ts";

const PUT = request("PUT /v1/storage/key/a", [], "1");
const POST = request("POST /v3/kv/put", [], '{"key":"YQ=="}');
const RANGE = request("POST /v3/kv/range", [], '{"key":"YQ=="}');
const PROXIES = [
  (text: string) => text.replace("HTTP/1.1", "HTTP/1.0"),
  (text: string) => text.replace("Host: n1", "Host: n1\r\nUser-Agent: curl"),
  (text: string) => text.replace("Host: n1", "Host: n1:380\r\nX-Forwarded-For: 10.0.0.1"),
  (text: string) => text.replace("Host: n1", "Host: KV.example.com:3801"),
] as const;
const [proxied] = PROXIES;
const outage = (code: "stopping" | "joining") =>
  ({ code, effect: "none", reason: "", leader: null }) as const;

async function outcomeOf(harness: Harness, text: string): Promise<number | string> {
  const client = await harness.connect();
  return statuses(await client.exchange(text))[0] ?? (client.ended ? "closed" : "waits");
}

for (const departure of ["drained", "leaving", "stopping"] as const) {
  etcdTest(`a node that is ${departure} serves only who cannot move on`, {}, async (_, harness) => {
    harness.replica.setOutage(outage("stopping"), departure);
    const { applied } = harness.replica.state;
    assert.deepEqual(
      [await outcomeOf(harness, PUT), await outcomeOf(harness, RANGE)],
      [503, "closed"],
    );
    assert.equal(harness.replica.state.applied, applied);
    assert.equal(await outcomeOf(harness, proxied(request("GET /readyz"))), 503);
    assert.equal(await outcomeOf(harness, request("POST /deno/a")), 200);
    assert.equal(await outcomeOf(harness, request("POST /deno/a/snapshot_read")), 503);
    await harness.clock.advance(3_000);
    const served = [
      POST,
      ...PROXIES.flatMap((proxy) => [proxy(PUT), proxy(RANGE)]),
      ...["GET /v1/cluster/status", "POST /v3/maintenance/status", "POST /deno/a/snapshot_read"]
        .map((line) => request(line)),
    ];
    for (const text of served) assert.equal(await outcomeOf(harness, text), 200, text);
  });
}

etcdTest("a drained node serves its operator", { authenticated: true }, async (_, harness) => {
  await harness.replica.drain();
  const put = request(
    "PUT /v1/storage/key/a",
    [`Authorization: Bearer ${harness.operatorToken}`],
    "1",
  );
  assert.equal(await outcomeOf(harness, put), 200);
});

etcdTest("a proxy's new watch lasts until a drained node stops", {}, async (_, harness) => {
  await harness.replica.drain();
  const client = await harness.connect();
  await client.exchange(proxied(request("GET /v1/storage/watch")));
  assert.match(await harness.exchange(proxied(PUT)) && client.take(), /event: put/);
  assert.equal(client.ended, false);
  await Promise.all([harness.server.drain(5_000), harness.clock.advance(1_000)]);
  assert.equal(client.ended, true);
});

etcdTest("a leaving node closes its port if a proxy posts to it", {}, async (_, harness) => {
  await harness.exchange(proxied(POST));
  harness.replica.setOutage(outage("stopping"), "leaving");
  await harness.clock.advance(500);
  const dialed = harness.network.on("client").dial({ host: "server", port: 380 }, 1_000);
  await Promise.all([assert.rejects(dialed, /refused/), harness.clock.advance(10)]);
});

etcdTest("a leaving node closes its port for gRPC, after a balancer", {}, async (etcd, harness) => {
  const dial = () => harness.network.on("client").dial({ host: "server", port: 380 }, 1_000);
  await etcd.call("KV/Range", { key: bytes("a") });
  harness.replica.setOutage(outage("stopping"), "leaving");
  await harness.clock.advance(2_000);
  assert.equal(await outcomeOf(harness, PROXIES[3](PUT)), 200);
  await harness.clock.advance(900);
  await Promise.all([assert.rejects(dial(), /refused/), harness.clock.advance(10)]);
});

/** Each begins an outage, and returns the function that ends it. */
const STARTS = {
  joins({ replica }: Harness): () => void {
    replica.setOutage(outage("joining"));
    return () => replica.setOutage(null);
  },
  async loads({ server, network, clock, service }: Harness): Promise<() => void> {
    server.close();
    const options = { clock, log: new MemoryLog(), address: server.address, hosts: ["n1"] };
    const loading = await serveWhileLoading({
      ...options,
      network: network.on("server"),
    });
    return () => void loading.finish(service);
  },
};

for (const [name, begin] of Object.entries(STARTS)) {
  etcdTest(
    `a proxy's POST waits while a node ${name}`,
    { authenticated: true },
    async (_, harness) => {
      const signed = (text: string) =>
        text.replace("Host:", `Authorization: Bearer ${harness.operatorToken}\r\nHost:`);
      const end = await begin(harness);
      assert.equal(await outcomeOf(harness, signed(PUT)), 503);
      assert.equal(await outcomeOf(harness, signed(POST)), "closed");
      assert.equal(await outcomeOf(harness, signed(proxied(PUT))), "closed");
      const [known, stranger] = [await harness.connect(), await harness.connect()];
      known.send(signed(proxied(POST)));
      stranger.send(proxied(POST));
      await harness.clock.advance(5_000);
      assert.equal(known.take(), "");
      end();
      await harness.clock.advance(1_000);
      assert.deepEqual(statuses(known.take() + stranger.take()), [200, 400]);
    },
  );
}

etcdTest("a loading node hangs up on a login at the gateway", {}, async (_, harness) => {
  const end = await STARTS.loads(harness);
  assert.equal(await outcomeOf(harness, request("POST /v3/auth/authenticate", [], "{}")), "closed");
  end();
  await harness.clock.advance(1_000);
});

Deno.test("a stopping node reads the request of its last connection", async () => {
  const harness = await Harness.start();
  await harness.connect();
  harness.replica.setOutage(outage("stopping"), "stopping");
  const drained = harness.server.drain(5_000);
  await harness.clock.advance(180);
  const client = await harness.connect();
  await harness.clock.advance(100);
  assert.deepEqual(statuses(await client.exchange(proxied(PUT))), [200]);
  await Promise.all([drained, harness.clock.advance(5_000)]);
});
