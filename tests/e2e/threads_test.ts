/** Client threads in the binary. Tests of other files run with them through `alsoWithThreads`. */

import assert from "node:assert/strict";
import { bytesEqual } from "../../src/base/mod.ts";
import { freePorts } from "../support/ports.ts";
import { CLIENT_THREADS, clusterTest } from "./support/cluster.ts";
import { HttpClient } from "./support/http.ts";
import { textOf } from "./support/kv.ts";
import { printed } from "./support/process.ts";

const ONE = { nodes: 1, settings: `${CLIENT_THREADS}limits.value_bytes_max = 8388608\n` };

clusterTest(
  "client threads: values of all sizes arrive, and metrics count all threads",
  ONE,
  async ({ cluster, random }) => {
    await cluster.start();
    const node = cluster.node("n1");
    const tasks = `/proc/${node.running.pid}/task`;
    const names = await printed("sh", { args: ["-c", `cat ${tasks}/*/comm || true`] });
    assert.equal(names.match(/^worker-/gm)?.length, 2);
    const sizes = Array.from({ length: 24 }, (_, power) => 2 ** power);
    await Promise.all(sizes.map(async (size) => {
      const client = new HttpClient(node.userPort, node.address);
      const [target, body] = [`/v1/storage/key/${size}`, random.bytes(size)];
      try {
        assert.equal((await client.request("PUT", `${target}?timeout=60`, { body })).status, 200);
        assert.ok(bytesEqual((await client.request("GET", target)).body, body), `${size} bytes`);
      } finally {
        client.close();
      }
    }));
    const metrics = textOf((await node.client.request("GET", "/metrics")).body);
    assert.match(metrics, /^keva_http_requests_total\{method="PUT".*status="200"\} 24$/m);
    assert.ok(Number(/^keva_http_connections_accepted_total (\d+)/m.exec(metrics)?.[1]) > 24);
    assert.equal((await cluster.keva(["backup", "copy.snap"])).code, 0);
    assert.equal((await node.stop()).code, 0);
  },
);

clusterTest("client threads: a second node cannot share the port", ONE, async ({ cluster }) => {
  await cluster.start();
  const text = Deno.readTextFileSync(cluster.configFile)
    .replace(/keva_port = \d+/, `keva_port = ${freePorts(1)}`);
  Deno.writeTextFileSync(`${cluster.directory}/other.toml`, text);
  const { code, stderr } = await cluster.keva([
    "serve",
    "-c",
    "other.toml",
    "-i",
    "n1",
    "-w",
    "other",
  ]);
  assert.equal(code, 1);
  assert.match(stderr, /cannot listen for clients: .* in use by another process/);
});
