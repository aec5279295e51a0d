/** The response of /metrics: its exact format and names, and that it contains no keys. */

import assert from "node:assert/strict";
import { type HttpServer, routes, serveHttp } from "../../src/api/mod.ts";
import { counter, gauge, nodeFamilies, renderExposition } from "../../src/api/metrics/mod.ts";
import { POOLS } from "../../src/base/mod.ts";
import { Service } from "../../src/api/service/mod.ts";
import type { NodeStatus } from "../../src/model/wire/mod.ts";
import { parseExposition, type Scrape } from "../support/exposition.ts";
import { fakeMetrics } from "../support/fake_metrics.ts";
import { FakeReplica } from "../support/fake_replica.ts";
import { golden } from "../support/golden.ts";
import { MemoryLog } from "../support/memory_log.ts";
import { SimCluster } from "../support/sim_cluster.ts";
import { Client, Harness, request } from "./support.ts";

const SCRAPE = request("GET /metrics");

// Loads a library beforehand, because that takes real time and the tests use a virtual clock.
await renderExposition([]);

function bodyOf(answer: string): string {
  return answer.slice(answer.indexOf("\r\n\r\n") + 4);
}

Deno.test("GET /metrics has all metrics with their descriptions", async () => {
  const harness = await Harness.start();
  await harness.exchange(request("PUT /v1/storage/key/a", [], "value"));
  await harness.exchange(request("GET /v1/storage/key/a") + request("HEAD /v1/storage/key/b"));
  await harness.exchange(request("GET /nowhere"));
  await harness.exchange("GET\r\n\r\n");
  const client = await harness.connect();
  const answer = await client.exchange(SCRAPE);
  assert.match(answer, /^HTTP\/1\.1 200 OK\r\n/);
  assert.match(answer, /\r\nContent-Type: text\/plain; version=0\.0\.4; charset=utf-8\r\n/);
  parseExposition(bodyOf(answer));
  golden(import.meta.url, "metrics.txt", bodyOf(answer));
  client.close();
  await harness.stop();
});

Deno.test("GET /metrics has the paths of routes, not of requests", async () => {
  const harness = await Harness.start();
  for (let i = 0; i < 200; i++) {
    await harness.exchange(
      request(`GET /v1/storage/key/secret${i}`) + request(`GET /secret${i}`) +
        request(`SECRET${i} /livez`) + request(`GET /livez?secret${i}`),
    );
  }
  const text = bodyOf(await harness.exchange(SCRAPE));
  assert.doesNotMatch(text, /secret/i);
  const { values, labels } = parseExposition(text);
  const known = new Set([...routes.map(({ path }) => path), "other"]);
  assert.deepEqual([...labels.get("route") as Set<string>].filter((it) => !known.has(it)), []);
  assert.equal(
    values.get('keva_http_requests_total{method="GET",route="/v1/storage/key/{key}",status="204"}'),
    200,
  );
  const other = 'keva_http_requests_total{method="other",route="other",status=';
  assert.equal(values.get(`${other}"404"}`), 200);
  assert.equal(values.get(`${other}"405"}`), 200);
  assert.equal(values.get(`${other}"400"}`), 200);
  await harness.stop();
});

/** A real node on simulated ports, with an HTTP server. */
async function frontedNode(): Promise<{ cluster: SimCluster; client: Client; server: HttpServer }> {
  const cluster = await SimCluster.started({ nodes: 1 });
  const { clock, network } = cluster;
  const server = await serveHttp({
    hosts: ["n1"],
    network: network.on("front"),
    clock,
    log: new MemoryLog(),
    service: new Service({ replica: cluster.node("n1"), clock }),
    address: { host: "front", port: 380 },
  });
  const dialed = network.on("client").dial({ host: "front", port: 380 }, 1_000);
  return { cluster, client: new Client(await cluster.wait(dialed), clock), server };
}

/** How much `act` changes each series. Fails if a counter decreases. */
async function moved(
  client: Client,
  act: () => Promise<unknown>,
): Promise<(name: string) => number> {
  const scrape = async (): Promise<Scrape> =>
    parseExposition(bodyOf(await client.exchange(SCRAPE)));
  const before = await scrape();
  await act();
  const after = await scrape();
  for (const [series, value] of before.values) {
    const family = series.replace(/\{.*/, "").replace(/_(?:bucket|sum|count)$/, "");
    if (after.types.get(family) === "gauge") continue;
    assert.ok(after.values.get(series) as number >= value, series);
  }
  return (name) => (after.values.get(name) ?? 0) - (before.values.get(name) ?? 0);
}

Deno.test("GET /metrics of a node: a write changes the expected series, and no counter decreases", async () => {
  const { cluster, client, server } = await frontedNode();
  const put = request("PUT /v1/storage/key/a", [], "value");
  const added = await moved(client, () => client.exchange(put));
  const ofPut = 'method="PUT",route="/v1/storage/key/{key}"';
  assert.equal(added(`keva_http_requests_total{${ofPut},status="200"}`), 1);
  assert.equal(added(`keva_http_request_duration_seconds_count{${ofPut}}`), 1);
  assert.equal(added("keva_wal_fsync_duration_seconds_count"), added("keva_wal_frames_total"));
  assert.ok(added("keva_wal_frames_total") >= 1);
  assert.ok(added("keva_wal_written_bytes_total") > "value".length);
  assert.equal(added("keva_wal_frame_entries_sum"), 1);
  assert.equal(added("keva_proposals_total"), 1);
  assert.equal(added("keva_raft_commit_index"), 1);
  assert.equal(added("keva_raft_applied_index"), 1);
  assert.equal(added("keva_items"), 1);
  server.close();
  client.close();
  await cluster.stop("n1");
});

Deno.test("GET /metrics of a node: reads that are pipelined share a batch", async () => {
  const { cluster, client, server } = await frontedNode();
  const read = request("GET /v1/storage/key/a");
  const added = await moved(client, () => client.exchange(read.repeat(10)));
  assert.equal(added("keva_read_batch_reads_sum"), 10);
  assert.equal(added("keva_read_batch_reads_count"), 1);
  assert.equal(added("keva_read_rounds_total"), 1);
  assert.equal(added("keva_wal_frames_total"), 0);
  server.close();
  client.close();
  await cluster.stop("n1");
});

/** The value of a metric on n1, which has the voters n2 and n3 and the spare n4 beside it. */
function valueWith(name: string, status: Partial<NodeStatus>): number | undefined {
  const metrics = fakeMetrics({ ...new FakeReplica().status(), id: "n1", ...status });
  const listed = (["voter", "voter", "voter", "spare"] as const).map((role, index) => (
    { ...metrics.members.listed[0]!, id: `n${index + 1}`, role }
  ));
  const families = nodeFamilies({ ...metrics, members: { ...metrics.members, listed } });
  return families.find((family) => family.name === name)?.samples[0]?.value;
}

Deno.test("keva_voters_reachable counts neither spares nor voters that do not answer", () => {
  const linked = ["n2", "n3", "n4"];
  assert.equal(valueWith("keva_voters_reachable", { linked }), 3);
  assert.equal(valueWith("keva_voters_reachable", { linked, unheard: ["n2"] }), 2);
  assert.equal(valueWith("keva_voters_reachable", { linked: ["n4"] }), 1);
});

Deno.test("keva_outage_planned tells maintenance from faults", () => {
  const outage = (isPlanned: boolean) => ({ outage: { reason: "any", isPlanned } });
  const statuses = [{}, outage(false), outage(true), { drained: true }];
  assert.deepEqual(statuses.map((it) => valueWith("keva_outage_planned", it)), [0, 0, 1, 1]);
});

Deno.test("metrics of pools, prefixes and credentials have fixed labels, and name no caller", async () => {
  const largest = [{ caller: "secret", used: 3 }, { address: "secret", used: 2 }];
  const ending = (expiresMs: number) => ({ kind: "token", name: "secret", expiresMs } as const);
  const { text } = await renderExposition(nodeFamilies(fakeMetrics({
    ...new FakeReplica().status(),
    pools: [{ name: "watches", used: 5, max: 6, refusals: 7, users: 2, largest }],
    fullPrefixes: [{ prefix: "secret", usedBytes: 1, quotaBytes: 4 }],
    endingCredentials: [ending(8_000), ending(9_000)],
  })));
  assert.doesNotMatch(text, /secret/);
  const { values, labels } = parseExposition(text);
  assert.deepEqual(labels.get("pool"), new Set(Object.keys(POOLS)));
  const set = [...values].filter(([name, value]) =>
    /_(pool|prefix|credential)_/.test(name) && value
  );
  assert.deepEqual(Object.fromEntries(set), {
    'keva_pool_used{pool="watches"}': 5,
    'keva_pool_limit{pool="watches"}': 6,
    'keva_pool_largest_user{pool="watches"}': 3,
    'keva_pool_refusals_total{pool="watches"}': 7,
    "keva_prefix_quota_fullest_ratio": 0.25,
    'keva_credential_end_seconds{kind="token"}': 8,
  });
});

Deno.test("renderExposition() escapes the values of labels", async () => {
  const { text } = await renderExposition([
    gauge("a", "One\nline.", [{ labels: { b: 'a"b\\c\nd' }, value: 1 }]),
    counter("c_total", "None.", undefined),
  ]);
  assert.equal(
    text,
    '# HELP a One\\nline.\n# TYPE a gauge\na{b="a\\"b\\\\c\\nd"} 1\n\n' +
      "# HELP c_total None.\n# TYPE c_total counter\n",
  );
  parseExposition(text);
});
