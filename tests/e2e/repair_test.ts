/** Files that are damaged or taken away under a running node, and the salvage of a stopped one. */

import assert from "node:assert/strict";
import { until } from "../support/wait.ts";
import { type ClusterTest, clusterTest, type Node } from "./support/cluster.ts";
import { bytesOf, get, put } from "./support/kv.ts";
import { ManyItems } from "./support/many_items.ts";

const KEY = bytesOf("key");

async function soleNode({ cluster }: ClusterTest): Promise<Node> {
  await cluster.start();
  const [node] = cluster.nodes as [Node];
  assert.equal((await put(node.client, KEY, bytesOf("sound"))).effect, "done");
  assert.equal((await put(node.client, bytesOf("last"), bytesOf("the last value"))).effect, "done");
  return node;
}

function damageLastValue({ data }: Node): void {
  const file = Deno.openSync(`${data}/wal/0000000000000001.wal`, { write: true });
  const text = new TextDecoder("latin1").decode(
    Deno.readFileSync(`${data}/wal/0000000000000001.wal`),
  );
  file.seekSync(text.indexOf("the last value"), Deno.SeekMode.Start);
  file.writeSync(bytesOf("X"));
  file.close();
}

const DISPLACEMENTS: Record<string, (data: string) => void> = {
  "directory is deleted": (data) => Deno.removeSync(data, { recursive: true }),
  "log is moved": (data) => Deno.renameSync(`${data}/wal`, `${data}/wal.old`),
  "directory is replaced by a copy": (data) => {
    Deno.renameSync(data, `${data}.old`);
    new Deno.Command("cp", { args: ["-a", `${data}.old`, data] }).outputSync();
  },
};

for (const [what, displace] of Object.entries(DISPLACEMENTS)) {
  clusterTest(`a node whose ${what} acknowledges no further write`, { nodes: 1 }, async (test) => {
    const node = await soleNode(test);
    // So that the node does not notice a part of the change first.
    node.freeze();
    displace(node.data);
    node.thaw();
    assert.notEqual((await put(node.client, KEY, bytesOf("lost"))).effect, "done");
    assert.equal((await node.running.end()).code, 1);
    assert.match(node.running.text, /keva: .* was deleted, moved or replaced while the node ran/);
    assert.doesNotMatch(node.running.text, /internal error/);
  });
}

clusterTest("a running node repairs its log, and tells of it", { nodes: 1 }, async (test) => {
  const { cluster } = test;
  const node = await soleNode(test);
  damageLastValue(node);
  await node.running.line(/damaged file replaced/);
  const doctor = await cluster.keva(["doctor", "--endpoints", cluster.endpoints]);
  assert.match(new TextDecoder().decode(doctor.stdout), /n1 found a damaged file/);
  const metrics = await node.client.request("GET", "/metrics");
  assert.match(new TextDecoder().decode(metrics.body), /^keva_files_damaged_total 1$/m);
  await node.kill();
  await cluster.start();
  assert.deepEqual(await get(node.client, bytesOf("last")), bytesOf("the last value"));
});

clusterTest(
  "a node that has lost its value files gets every value from the others",
  { settings: "[storage]\nsnapshot_entries = 100\n" },
  async ({ cluster }) => {
    await cluster.start();
    const [n1, n2, n3] = cluster.nodes as [Node, Node, Node];
    const items = new ManyItems(500);
    await items.write(n1);
    await until("a checkpoint", async () => ((await n3.status())?.snapshotIndex ?? 0) > 100);
    await n3.stop();
    Deno.removeSync(`${n3.data}/values`, { recursive: true });
    n3.start();
    await n3.running.line(/damaged file replaced/);
    await cluster.settled();
    await Promise.all([n1.stop(), n2.stop()]);
    await items.check(n3);
  },
);

clusterTest(
  "recover saves the writes before a damaged one on request",
  { nodes: 1 },
  async (test) => {
    const { cluster } = test;
    const node = await soleNode(test);
    await node.stop();
    damageLastValue(node);
    await node.start().end();
    assert.match(node.running.text, /otherwise "keva recover --salvage" saves what is sound/);
    const file = `${node.data}.snap`;
    const recover = ["recover", node.data, "--to", file, "--cluster-name", "keva"];
    assert.match((await cluster.keva(recover)).stderr, /add --salvage/);
    const saved = await cluster.keva([...recover, "--salvage"]);
    const said = new TextDecoder().decode(saved.stdout);
    assert.match(said, /Lost here: [^]*Acknowledged writes may be missing[^]*\(1 item, /);
  },
);
