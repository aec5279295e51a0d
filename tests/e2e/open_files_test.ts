/** A node that has no free file descriptor for a while. */

import assert from "node:assert/strict";
import { program } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { clusterTest, type Node } from "./support/cluster.ts";
import { HttpClient } from "./support/http.ts";
import { KEYED, keysFor } from "./support/keys.ts";
import { printed } from "./support/process.ts";
import { clientTls, newCertificates, replaceFile, TLS, writePair } from "./support/tls.ts";

const needs = [program("prlimit (Debian: util-linux)", "prlimit", "--version")];
const certificates = await newCertificates("files");
const CONNECTIONS = 24;

/** Connects to both ports while the node cannot accept. Resolves when it has taken them all. */
async function connectWithoutFiles(node: Node): Promise<void> {
  const prlimit = (...args: string[]) =>
    printed("prlimit", { args: ["--pid", String(node.running.pid), ...args] });
  const usual = (await prlimit("--nofile", "--output=SOFT", "--noheadings")).trim();
  await prlimit("--nofile=3:");
  const connections = await Promise.all(
    [node.peerPort, ...Array(CONNECTIONS).fill(node.userPort)]
      .map((port) => Deno.connect({ hostname: node.address, port })),
  );
  await prlimit(`--nofile=${usual}:`);
  let open = connections.length;
  for (const connection of connections) {
    // Only a node that has accepted a connection closes it.
    void connection.closeWrite().then(() => connection.readable.pipeTo(new WritableStream()))
      .catch(() => connection.close()).finally(() => open--);
  }
  await until("the waiting connections are accepted", () => open === 0);
}

for (const isSecure of [false, true]) {
  const tls = clientTls(certificates, [certificates.ca]);
  const name = `${isSecure ? "TLS" : "plain"} ports accept again`;
  clusterTest(`no file descriptors: ${name}`, {
    nodes: 1,
    needs,
    settings: isSecure ? KEYED + TLS : "",
    ...isSecure && { tls },
  }, async ({ cluster }) => {
    if (isSecure) await keysFor(cluster);
    writePair(cluster, "server", certificates.server);
    replaceFile(`${cluster.directory}/ca.pem`, certificates.ca.certificate);
    await cluster.start();
    const node = cluster.node("n1");
    for (let time = 0; time < 2; time++) await connectWithoutFiles(node);
    const client = new HttpClient(node.userPort, node.address, isSecure ? tls : undefined);
    assert.equal((await client.request("GET", "/readyz")).status, 200);
    client.close();
    assert.equal((await node.stop()).code, 0);
  });
}

clusterTest("a node raises its soft limit on open files to the hard one", {
  nodes: 1,
  needs,
}, async ({ cluster }) => {
  const node = cluster.node("n1");
  node.launcher = ["prlimit", "--nofile=300:1000"];
  await cluster.start();
  const args = ["--pid", String(node.running.pid), "--nofile", "--output=SOFT", "--noheadings"];
  assert.equal((await printed("prlimit", { args })).trim(), "1000");
  assert.ok(Number((await node.status())?.connections?.max) > 300);
});
