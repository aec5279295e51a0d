/** The certificate authority of a cluster with real nodes, and with clients of others. */

import assert from "node:assert/strict";
import { CURL, ETCDCTL, program } from "../support/needs.ts";
import { pause, until } from "../support/wait.ts";
import { allowAll } from "./support/access.ts";
import { type Cluster, clusterTest, type Node, PATIENT } from "./support/cluster.ts";
import { ETCDCTL_TIMEOUTS } from "./support/etcd.ts";
import { type ClientTls, HttpClient } from "./support/http.ts";
import { bytesOf, get, put, textOf } from "./support/kv.ts";
import { output } from "./support/process.ts";

const AUTHORITY = '[tls]\nauthority = "cluster"\n';
const AUTHENTICATED = '[access]\nclients = "authenticated"\n';
const LOAD_MS = 1000 * Number(Deno.env.get("E2E_ROTATION_SECONDS") ?? 0);
const PYTHON = program("python3", "python3", "-c", "import ssl");
const NODE = program("node", "node", "--version");

/** Runs a command as the operator of `node`, and returns its output. */
async function admin(cluster: Cluster, node: Node, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await cluster.keva([
    ...args,
    ...["--endpoints", node.endpoint, "--cacert", `${node.data}/ca.pem`, "--timeout", "120"],
    ...["--token-file", `${node.data}/operator.token`],
  ]);
  assert.equal(code, 0, stderr);
  return textOf(stdout);
}

/** Waits until the node is ready for a client that trusts only `authority`. */
async function verified(node: Node, authority: () => string): Promise<void> {
  await until(`${node.name} is ready`, async () => {
    assert.ok(node.isRunning, node.running.text);
    try {
      return (await once(node, { caCerts: [authority()] }, (one) => one.request("GET", "/readyz")))
        .status === 200;
    } catch {
      return false;
    }
  });
}

function pemOf(node: Node): string {
  return Deno.readTextFileSync(`${node.data}/ca.pem`);
}

/** On a new connection, so that there is a handshake. */
async function once<T>(
  node: Node,
  tls: ClientTls,
  use: (client: HttpClient) => Promise<T>,
): Promise<T> {
  const client = new HttpClient(node.userPort, node.address, tls);
  return await use(client).finally(() => client.close());
}

clusterTest("authority: no request fails during renewals and a rotation", {
  waitTime: PATIENT.waitTime,
  settings: `${AUTHORITY}certificate_lifetime = "1m"\n${AUTHENTICATED}${PATIENT.settings}`,
}, async ({ cluster }) => {
  const [n1, n2, n3] = cluster.nodes as [Node, Node, Node];
  n1.start();
  n2.start();
  n3.start();
  for (const node of cluster.nodes) await verified(node, () => pemOf(n1));
  await allowAll(cluster, "web");
  const newClient = async (): Promise<ClientTls> => {
    const pair = await admin(cluster, n1, "ca", "issue", "web");
    const tls = { caCerts: [await admin(cluster, n1, "ca", "show")], cert: pair, key: pair };
    for (const node of cluster.nodes) {
      const ask = (one: HttpClient) => one.request("GET", "/v1/members");
      await until("it is known everywhere", () => once(node, tls, ask).catch(() => false));
    }
    return tls;
  };

  let tls = await newClient();
  let isLoading = true;
  const failures: string[] = [];
  const counts = new Map<Node, number>();
  const load = Promise.all(cluster.nodes.map(async (node) => {
    for (let round = 1; isLoading; round++) {
      await once(node, tls, async (client) => {
        for (const value of ["a", "b", "c"].map((text) => bytesOf(text + round))) {
          const written = await put(client, bytesOf(node.name), value);
          assert.equal(written.effect, "done", written.why);
          assert.deepEqual(await get(client, bytesOf(node.name)), value);
        }
      }).catch((error) => failures.push(`${node.name}: ${error}`));
      counts.set(node, round);
      await pause(20);
    }
  }));
  /** Two rounds, so that one has begun after the call. */
  const loadFor = async (ms: number) => {
    const before = new Map(counts);
    await pause(ms);
    const isOn = (node: Node) => (counts.get(node) ?? 0) >= (before.get(node) ?? 0) + 2;
    await until("further requests", () => cluster.nodes.every(isOn));
  };

  const old = tls;
  try {
    await loadFor(LOAD_MS / 4);
    const [id] = /[0-9a-f]{16}/.exec(await admin(cluster, n2, "ca", "rotate")) ?? [];
    for (const node of cluster.nodes) await node.running.line(RegExp(`certificate in use.*${id}`));
    await loadFor(LOAD_MS / 4);
    tls = await newClient();
    await loadFor(LOAD_MS / 4);
    assert.match(await admin(cluster, n3, "ca", "rotate", "--finish"), /^revoked web/);
    await loadFor(LOAD_MS / 4);
  } finally {
    isLoading = false;
    await load;
  }
  const renewals = cluster.nodes.map(({ running }) => running.text.split("certificate in use"));
  const connections = [...counts.values()].reduce((a, b) => a + b);
  console.log(
    `${6 * connections} requests on ${connections} connections, ${failures.length} failed; ` +
      `certificates of each node: ${renewals.map(({ length }) => length - 1)}`,
  );
  assert.deepEqual(failures, []);
  for (const node of cluster.nodes) {
    const refused = () =>
      once(node, { ...old, caCerts: tls.caCerts }, (one) => one.request("GET", "/livez"))
        .then(() => false, () => true);
    await until("the end of the old certificate", refused);
  }
});

const PYTHON_CLIENT = `
import http.client, ssl, sys
context = ssl.create_default_context(cafile=sys.argv[1])
context.verify_flags |= ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN  # as from 3.13 on
context.load_cert_chain("web.pem")
connection = http.client.HTTPSConnection("localhost", int(sys.argv[2]), context=context)
connection.request("GET", "/v1/storage/key/greeting")
print(connection.getresponse().read().decode())`;

const NODE_CLIENT = `
const [ca, cert] = [process.argv[1], "web.pem"].map((path) => fs.readFileSync(path));
const url = "https://127.0.0.1:" + process.argv[2] + "/v1/storage/key/greeting";
https.get(url, { ca, cert, key: cert }, (response) => response.pipe(process.stdout));`;

clusterTest("authority: adoption, a join, and clients of others around a rotation", {
  nodes: 1,
  needs: [CURL, ETCDCTL, PYTHON, NODE],
  settings: `${AUTHORITY}${AUTHENTICATED}[http]\nhosts = ["kv.example.com"]\n`,
}, async ({ cluster }) => {
  const [n1, n2] = [cluster.node("n1"), cluster.newcomer("n2")];
  n1.startElsewhere(n1.data, ["--set", "tls.authority=none"]);
  await n1.ready();
  n1.client.token = Deno.readTextFileSync(`${n1.data}/operator.token`).trim();
  await until("a write", async () => {
    return (await put(n1.client, bytesOf("greeting"), bytesOf("hello"))).effect === "done";
  });
  await n1.stop();
  n1.start();
  await verified(n1, () => pemOf(n1));
  assert.ok(!await n1.isReady(), "by plain HTTP");
  await admin(cluster, n1, "ca", "issue", "web", "--out", "web.pem");
  await allowAll(cluster, "web");
  n2.join((await admin(cluster, n1, "member", "invite", "n2")).trim());
  await verified(n2, () => pemOf(n1));

  const port = String(n2.userPort);
  const clients = (ca: string): Record<string, string[]> => ({
    curl: [
      ...["-sS", "--noproxy", "*", "--cacert", ca, "--cert", "web.pem"],
      ...["--resolve", `kv.example.com:${port}:127.0.0.1`],
      `https://kv.example.com:${port}/v1/storage/key/greeting`,
    ],
    etcdctl: [
      ...[...ETCDCTL_TIMEOUTS, "--endpoints", `https://${n2.endpoint}`, "--cacert", ca],
      ...["--cert", "web.pem", "--key", "web.pem", "get", "greeting", "--print-value-only"],
    ],
    python3: ["-c", PYTHON_CLIENT, ca, port],
    node: ["-e", NODE_CLIENT, ca, port],
  });
  const readWith = async (authority: string) => {
    Deno.writeTextFileSync(`${cluster.directory}/trusted.pem`, authority);
    for (const [command, args] of Object.entries(clients("trusted.pem"))) {
      const { stdout, stderr } = await output(command, { args, cwd: cluster.directory });
      assert.equal(textOf(stdout).trim(), "hello", `${command}: ${stderr}`);
    }
  };
  const before = pemOf(n2);
  await readWith(before);
  await admin(cluster, n1, "ca", "rotate");
  const after = () => pemOf(n2).replace(before, "");
  await until("the new ca.pem", () => after() !== "");
  await verified(n2, after);
  await readWith(before);
  await readWith(after());

  await n1.kill();
  await n2.kill();
  n2.start();
  await n2.running.line(/serves https:/);
  const live = await once(n2, { caCerts: [after()] }, (one) => one.request("GET", "/livez"));
  assert.equal(live.status, 200, "without a quorum");
});

clusterTest("authority: invitations end with the certificate that has made them", {
  nodes: 1,
  waitTime: PATIENT.waitTime,
  settings: `${AUTHORITY}${AUTHENTICATED}${PATIENT.settings}`,
}, async ({ cluster }) => {
  const [node] = cluster.nodes as [Node];
  node.start();
  await verified(node, () => pemOf(node));
  await allowAll(cluster, "boss");
  // Both certificates have one name, as when one has replaced the other.
  for (const name of ["stolen", "kept"]) {
    const pair = await admin(cluster, node, "ca", "issue", "boss");
    const tls = { caCerts: [pemOf(node)], cert: pair, key: pair };
    const ask = (one: HttpClient) => one.request("GET", "/v1/members");
    await until("it is known", () => once(node, tls, ask).catch(() => false));
    const file = `${node.data}/${name}.pem`;
    Deno.writeTextFileSync(file, pair);
    for (const kind of ["member", "token"]) {
      const { code, stderr } = await cluster.keva([
        ...[kind, "invite", name, "--cert", file, "--key", file, "--timeout", "120"],
        ...["--endpoints", node.endpoint, "--cacert", `${node.data}/ca.pem`],
      ]);
      assert.equal(code, 0, stderr);
    }
  }
  const [, id = ""] =
    /stolen.*certificate (\w+)/.exec(await admin(cluster, node, "token", "list")) ?? [];
  await admin(cluster, node, "ca", "revoke", id);
  for (const kind of ["member", "token"]) {
    assert.deepEqual((await admin(cluster, node, kind, "list")).match(/stolen|kept/g), ["kept"]);
  }
});
