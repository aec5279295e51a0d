/** HTTPS with tokens and certificates, refused clients, and renewal of certificates. */

import assert from "node:assert/strict";
import { connect, type Socket } from "node:net";
import { limits } from "../../src/base/mod.ts";
import { CURL } from "../support/needs.ts";
import { asVersion1, Authority, LOCAL_NAMES, type Pair } from "../support/certificates.ts";
import { allowAll } from "./support/access.ts";
import { BINARY, type Cluster, clusterTest, type Node } from "./support/cluster.ts";
import { HttpClient } from "./support/http.ts";
import { KEYED, keysFor } from "./support/keys.ts";
import { bytesOf, textOf } from "./support/kv.ts";
import { Ledger } from "../support/ledger.ts";
import { Load } from "./support/load.ts";
import { output, RunningProcess } from "./support/process.ts";
import {
  type Certificates,
  clientTls,
  curl,
  newCertificates,
  replaceFile,
  TLS,
  writePair,
} from "./support/tls.ts";
import { pause, until } from "../support/wait.ts";

const KEY = "/v1/storage/key/greeting";
const [first, second] = [await newCertificates("first"), await newCertificates("second")];
const WEB = ["--cert", "web.pem", "--key", "web.key"];

function write(cluster: Cluster, { ca, server, web }: Certificates): void {
  writePair(cluster, "server", server);
  writePair(cluster, "web", web);
  replaceFile(`${cluster.directory}/ca.pem`, ca.certificate);
}

/** Runs curl with the certificate of `pair`. */
async function curlAs(cluster: Cluster, node: Node, pair: Pair): ReturnType<typeof curl> {
  writePair(cluster, "other", pair);
  return await curl(cluster, node, KEY, ["--cert", "other.pem", "--key", "other.key"]);
}

clusterTest("tls: requests with a certificate, with a token, and with neither", {
  needs: [CURL],
  settings: `${TLS}[access]\nclients = "authenticated"\n`,
  tls: clientTls(first, [first.ca]),
}, async ({ cluster }) => {
  write(cluster, first);
  await cluster.start();
  await allowAll(cluster, "web", "ci");
  const [n1, n2, n3] = cluster.nodes as [Node, Node, Node];

  const put = await curl(cluster, n1, KEY, [...WEB, "-X", "PUT", "-d", "hello"]);
  assert.equal(put.status, 200, put.body + put.error);
  const got = await curl(cluster, n2, KEY, WEB);
  assert.deepEqual([got.status, got.body], [200, "hello"]);

  // The common name of the certificate is the name of the caller.
  const body = ["-H", "Content-Type: application/json", "-d", '{"name":"ci"}'];
  const made = await curl(cluster, n1, "/v1/tokens", [...WEB, "-X", "POST", ...body]);
  assert.equal(made.status, 200, made.body + made.error);
  await n1.running.line(/token created .*by=web/);
  const { token } = JSON.parse(made.body) as { token: string };
  const bearer = (text: string) => ["-H", `Authorization: Bearer ${text}`];

  assert.equal((await curl(cluster, n3, KEY, bearer(token))).body, "hello");
  assert.equal((await curl(cluster, n3, KEY, bearer(`${token.slice(0, -2)}xx`))).status, 401);
  assert.equal((await curl(cluster, n3, KEY, [...WEB, ...bearer("wrong")])).status, 401);
  assert.equal((await curl(cluster, n3, KEY)).status, 401);

  // The command line takes the authority from the environment, and the nodes from ./keva.toml.
  const client = { cwd: cluster.directory, env: { KEVA_CACERT: "ca.pem" } };
  const keva = (...args: string[]) => output(BINARY, { ...client, args });
  const mine = await keva("put", "mine", "1", "--cert", "web.pem", "--key", "web.key");
  assert.equal(mine.code, 0, mine.stderr);
  assert.equal(textOf((await keva("get", "mine", "--token", token)).stdout), "1");
  assert.match((await keva("get", "mine")).stderr, /has neither a token nor a client certificate/);
  const alone = await output(BINARY, { cwd: cluster.directory, args: ["get", "mine"] });
  assert.match(alone.stderr, /is not signed by a trusted CA.*--cacert/s);
  const plain = await keva("get", "mine", "--endpoints", `http://localhost:${n1.userPort}`);
  assert.match(plain.stderr, /does not speak plain HTTP/);

  const watching = new RunningProcess("curl", {
    args: [
      ...["-sSN", "--cacert", "ca.pem", ...bearer(token)],
      `https://localhost:${n3.userPort}/v1/storage/watch?prefix=greet&initial=true`,
    ],
    cwd: cluster.directory,
  });
  await watching.line(/^event: synced/);
  await curl(cluster, n1, KEY, [...WEB, "-X", "PUT", "-d", "again"]);
  await watching.line(/"value":"again"/);
  await watching.kill();

  // Rules apply to names in certificates as they do to names of tokens.
  const operator = ["--token-file", `${n1.data}/operator.token`];
  const at = ["--endpoints", `localhost:${n1.userPort}`];
  for (const name of ["web", "ci"]) {
    for (const action of ["consume", "write"]) {
      await keva("policy", "remove", `p, ${name}, *, ${action}`, ...operator, ...at);
    }
  }
  const rule = await keva("policy", "add", "p, web, app/, produce", ...operator, ...at);
  assert.equal(rule.code, 0, rule.stderr);
  const asked = async (node: Node, key: string, args: readonly string[]) => {
    const { status, body } = await curl(cluster, node, `/v1/storage/key/${key}`, args);
    return status === 403 ? `403 ${JSON.parse(body).permission}` : String(status);
  };
  const writing = ["-X", "PUT", "-d", "1"];
  assert.equal(await asked(n3, "app/a", [...WEB, ...writing]), "200");
  assert.equal(await asked(n3, "greeting", [...WEB, ...writing]), "403 write");
  assert.equal(await asked(n2, "app/a", WEB), "403 read");
  assert.equal(await asked(n2, "app/a", bearer(token)), "403 read");

  for (const node of cluster.nodes) assert.equal((await node.stop()).code, 0);
});

clusterTest("tls: common names of any form are callers of their own", {
  needs: [CURL],
  nodes: 1,
  settings: `${TLS}[access]\nclients = "authenticated"\npolicy = "policy.csv"\n`,
  tls: clientTls(first, [first.ca]),
}, async ({ cluster }) => {
  write(cluster, first);
  const rules = ["p, web, *, admin", "p, role:writers, *, write", "p, Kate, *, write"];
  rules.push('g, "Doe, Zoë", role:writers', "p, system:apiserver, *, write");
  replaceFile(`${cluster.directory}/policy.csv`, rules.join("\n"));
  await cluster.start();
  const [n1] = cluster.nodes as [Node];
  const keva = (...args: string[]) =>
    output(BINARY, { cwd: cluster.directory, args: [...args, "--cacert", "ca.pem", ...WEB] });
  const long = "名".repeat(63);
  for (const name of ["*.example.com", `${long}一`, `${long}二`]) {
    const added = await keva("policy", "add", `g, ${name}, role:writers`);
    assert.equal(added.code, 0, added.stderr);
  }
  const tested = await keva("policy", "test", "Doe, Zoë", "write", "k");
  assert.match(textOf(tested.stdout), /^allowed: p, role:writers/);

  // All have the same idempotency key, which fails if two of them count as one caller.
  const put = async (name: string, target = KEY, method = "PUT") => {
    writePair(cluster, "other", await first.ca.issue({ subject: `CN=${name}` }));
    const args = ["--cert", "other.pem", "--key", "other.key", "-X", method];
    const key = `Idempotency-Key: ${"k".repeat(128)}`;
    return await curl(cluster, n1, target, [...args, "-d", name, "-H", key]);
  };
  for (
    const name of ["system:apiserver", "*.example.com", "Doe\\, Zoë", `${long}一`, `${long}二`]
  ) {
    const { status, body } = await put(name);
    assert.equal(status, 200, `${name}: ${body}`);
  }
  const strangers = {
    "www.example.com": "www.example.com",
    "\u212aate": "%E2%84%AAate",
    "Doe\\, Zoe\u0308": "Doe%2C Zoe%CC%88",
    "Doe%2C Zoë": "Doe%252C Zoë",
  };
  for (const [name, spelled] of Object.entries(strangers)) {
    const { status, body } = await put(name);
    assert.equal(status, 403, name);
    assert.ok(JSON.parse(body).detail.includes(`does not give ${spelled} the permission`), body);
  }
  assert.equal((await put("Doe\\, Zoë", "/v1/tokens?name=ci", "DELETE")).status, 403);
  await n1.running.line(/administration denied .*by="Doe%2C Zoë"/);
});

clusterTest("tls: if certificates are required, clients without a valid one are refused", {
  needs: [CURL],
  nodes: 1,
  settings: `${TLS}client_certificates = "required"\n`,
  tls: clientTls(first, [first.ca]),
}, async ({ cluster }) => {
  write(cluster, first);
  await cluster.start();
  await allowAll(cluster, "web");
  const [n1] = cluster.nodes as [Node];
  const { ca } = first;
  assert.equal((await curl(cluster, n1, KEY, WEB)).status, 204);

  const none = await curl(cluster, n1, KEY);
  assert.equal(none.status, 0);
  assert.match(none.error, /certificate required/);
  // Among other handshakes, the alert is more easily lost when the connection is closed.
  for (let round = 0; round < 15; round++) {
    const many = await Promise.all(Array.from({ length: 6 }, () => curl(cluster, n1, KEY)));
    for (const { error } of many) assert.match(error, /certificate required/);
  }
  const strangers: Pair[] = [
    second.web,
    await ca.issue({ subject: "CN=web", days: -1 }),
    asVersion1(await ca.issue({ subject: "CN=web" }), ca),
    await Authority.make("CN=first"),
  ];
  for (const pair of strangers) assert.equal((await curlAs(cluster, n1, pair)).status, 0);
  for (const subject of ["O=nobody", "CN=web,CN=admin", "CN=operator of n1", "CN=role:ops"]) {
    const { status, body } = await curlAs(cluster, n1, await ca.issue({ subject }));
    assert.equal(status, 401, subject);
    assert.match(body, /names nobody/);
  }
  const old = await curl(cluster, n1, KEY, [
    ...WEB,
    "--tls-max",
    "1.1",
    "--ciphers",
    "ALL:@SECLEVEL=0",
  ]);
  assert.equal(old.status, 0);
  const plain = await output("curl", {
    args: ["-s", "--max-time", "120", `http://localhost:${n1.userPort}${KEY}`],
    cwd: cluster.directory,
  });
  assert.notEqual(plain.code, 0);
  assert.notEqual(plain.code, 28, "the node must close the connection before curl times out");

  const metrics = textOf((await n1.client.request("GET", "/metrics")).body);
  const failed = Number(/^keva_http_handshakes_failed_total (\d+)$/m.exec(metrics)?.[1]);
  assert.ok(failed >= strangers.length + 3, `${failed} handshakes failed`);
  const end = Number(/^keva_http_certificate_end_seconds (\S+)$/m.exec(metrics)?.[1]);
  assert.ok(Math.abs(end - Date.now() / 1000 - 30 * 86_400) < 3_600, `it ends at ${end}`);
});

clusterTest("tls: a node on a public address starts with keys and required certificates", {
  nodes: 1,
  addresses: ["0.0.0.0"],
  settings: `${KEYED}${TLS}client_certificates = "required"\n`,
  tls: clientTls(first, [first.ca]),
}, async ({ cluster }) => {
  const names = [{ type: "ip", value: "0.0.0.0" }] as const;
  write(cluster, { ...first, server: await first.ca.issue({ subject: "CN=node", names }) });
  await keysFor(cluster);
  const [n1] = cluster.nodes as [Node];
  const refused = n1.startElsewhere(n1.data, ["--set", "tls.client_certificates=optional"]);
  assert.equal((await refused.end()).code, 1);
  assert.match(
    refused.text,
    /everyone who can reach 0\.0\.0\.0:\d+ could read and change everything/,
  );
  await cluster.start();
  await allowAll(cluster, "web");
  assert.doesNotMatch(n1.running.text, /without encryption|insecure|WARN/);
  assert.equal((await n1.client.request("GET", KEY)).status, 204);
});

clusterTest("tls: unfinished handshakes do not disturb other clients", {
  nodes: 1,
  settings: `${TLS}[limits]\nconnections_max = 16\nconnections_per_address_max = 16\n`,
  tls: clientTls(first, [first.ca]),
}, async ({ cluster }) => {
  write(cluster, first);
  await cluster.start();
  const [n1] = cluster.nodes as [Node];
  const begun = Uint8Array.of(0x16, 3, 1, 0x40, 0, 1, 0, 0x3f, 0xfc, 3, 3); // Incomplete.
  const there = new Set<Socket>();
  let [closed, wanted] = [0, true];
  // Opens a new connection for each one that the node closes, until the test ends.
  const come = (i: number): void => {
    const way = { host: n1.address, port: n1.userPort, localAddress: `127.0.0.${2 + i % 2}` };
    const socket = connect(way, () => {
      there.add(socket);
      if (i % 4 >= 2) socket.write(begun);
    });
    socket.on("error", () => {}).on("close", () => {
      there.delete(socket);
      closed++;
      if (wanted) come(i);
    }).resume();
  };
  for (let i = 0; i < 480; i++) come(i);
  await until("400 unfinished handshakes", () => there.size > 400);
  const regularClients = Array.from({ length: 8 }, () => n1.client.request("GET", KEY));
  for (const { status } of await Promise.all(regularClients)) assert.equal(status, 204);
  await until("a closed handshake", () => closed > 0);
  wanted = false;
  await until("the end of all handshakes", () => there.size === 0);
  assert.equal((await n1.client.request("GET", KEY)).status, 204);
});

clusterTest("tls: a client is not too slow if it is the node that has paused", {
  nodes: 1,
  settings: TLS,
  tls: clientTls(first, [first.ca]),
}, async ({ cluster }) => {
  write(cluster, first);
  await cluster.start();
  const [n1] = cluster.nodes as [Node];
  const open = async () => {
    const tcp = await Deno.connect({ hostname: n1.address, port: n1.userPort });
    return await Deno.startTls(tcp, { hostname: n1.address, caCerts: [first.ca.certificate] });
  };
  using beforeHandshake = await open();
  using beforeRequest = await open();
  await beforeRequest.handshake();
  assert.equal((await n1.client.request("GET", KEY)).status, 204);
  n1.freeze();
  const answers = Promise.all([beforeHandshake, beforeRequest].map(async (connection) => {
    await connection.write(bytesOf(`GET /livez HTTP/1.1\r\nHost: ${n1.address}\r\n\r\n`));
    const answer = new Uint8Array(12);
    await connection.read(answer);
    return textOf(answer);
  }));
  await pause(limits.headerTimeoutMs + 500);
  n1.thaw();
  assert.deepEqual(await answers, ["HTTP/1.1 200", "HTTP/1.1 200"]);
});

clusterTest("tls: a certificate is renewed under load without a failed request", {
  settings: `${TLS}client_certificates = "required"\n[limits]\nrequest_timeout_ms = 60000\n`,
  tls: clientTls(first, [first.ca, second.ca]),
}, async ({ cluster, random }) => {
  write(cluster, first);
  // Clients keep their certificates, so the nodes have to trust both authorities.
  replaceFile(`${cluster.directory}/ca.pem`, first.ca.certificate + second.ca.certificate);
  await cluster.start();
  await allowAll(cluster, "web");
  const pids = cluster.nodes.map(({ running }) => running.pid);
  const ledger = new Ledger();
  const load = new Load({ nodes: cluster.nodes, ledger, random });
  const newConnections = new NewConnections(cluster.nodes);

  await newConnections.some();
  const lengths = cluster.nodes.map(({ running }) => running.lines.length);
  writePair(cluster, "server", second.server); // Each node notices the change.
  for (const [i, { running }] of cluster.nodes.entries()) {
    await running.line(/certificate in use/, { from: lengths[i] as number });
  }
  for (const node of cluster.nodes) {
    assert.ok(await shows(node, second));
    assert.ok(!await shows(node, first));
  }
  await newConnections.some();

  writePair(cluster, "server", first.server);
  for (const { running } of cluster.nodes) running.signal("SIGHUP");
  for (const node of cluster.nodes) {
    await until(`${node.name} to use the first certificate again`, () => shows(node, first));
  }
  await newConnections.some();

  // A key that does not match the certificate changes nothing.
  const before = cluster.nodes.map(({ running }) => running.lines.length);
  replaceFile(`${cluster.directory}/server.key`, second.server.privateKey);
  for (const [i, node] of cluster.nodes.entries()) {
    const line = /certificate not reloaded.*the private key does not match the certificate/;
    await node.running.line(line, { from: before[i] as number });
    assert.ok(await shows(node, first));
  }
  await newConnections.some();

  await newConnections.stop();
  await load.stop();
  assert.deepEqual(load.refused.map(({ outcome }) => outcome), []);
  assert.deepEqual(newConnections.failures, []);
  console.log(
    `${load.acknowledgedCount} writes on old connections, ${newConnections.count} requests on ` +
      `new ones; none failed`,
  );
  assert.deepEqual(cluster.nodes.map(({ running }) => running.pid), pids);
});

/** Whether a client that trusts only this authority can connect. */
async function shows({ address, userPort }: Node, { ca }: Certificates): Promise<boolean> {
  const client = new HttpClient(userPort, address, clientTls(first, [ca]));
  try {
    return (await client.request("GET", "/livez")).status === 200;
  } catch {
    return false;
  } finally {
    client.close();
  }
}

/** Sends requests one after another, each on a new connection. */
class NewConnections {
  count = 0;
  readonly failures: string[] = [];
  #stopped = false;
  readonly #running: Promise<void>;

  constructor(nodes: readonly Node[]) {
    this.#running = this.#run(nodes);
  }

  /** Waits for some more responses. */
  async some(): Promise<void> {
    const wanted = this.count + 20;
    await until("more newConnections", () => this.count >= wanted);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#running;
  }

  async #run(nodes: readonly Node[]): Promise<void> {
    while (!this.#stopped) {
      const { address, userPort } = nodes[this.count % nodes.length] as Node;
      const client = new HttpClient(userPort, address, clientTls(first, [first.ca, second.ca]));
      try {
        const { status } = await client.request("GET", KEY);
        if (status !== 200 && status !== 204) this.failures.push(String(status));
      } catch (error) {
        this.failures.push((error as Error).message);
      } finally {
        client.close();
      }
      this.count++;
    }
  }
}

clusterTest("TLS: check-config, the start and a reload warn of a certificate that clients refuse", {
  nodes: 1,
  settings: TLS,
}, async ({ cluster }) => {
  const { ca } = first;
  write(cluster, { ...first, server: await ca.issue({ subject: "CN=127.0.0.1" }) });
  const { code, stderr } = await cluster.keva(["check-config", "-i", "n1"]);
  assert.equal(code, 0, stderr);
  assert.match(stderr, /^keva: warning: clients may refuse .*no host in subjectAltName/);
  const running = cluster.node("n1").start();
  const warned = (reason: string) =>
    until(reason, () => new RegExp(`WARN.*refuse the certificate.*${reason}`).test(running.text));
  await warned("no host in subjectAltName");
  writePair(
    cluster,
    "server",
    await ca.issue({ subject: "CN=n1", names: LOCAL_NAMES, fromDays: 1 }),
  );
  await warned("not valid before");
});

clusterTest("tls: min_version forbids TLS 1.2, and NODE_EXTRA_CA_CERTS adds no trust", {
  needs: [CURL],
  nodes: 1,
  settings: `${TLS}min_version = "1.3"\n`,
  tls: clientTls(first, [first.ca]),
}, async ({ cluster }) => {
  write(cluster, first);
  await cluster.start();
  const { error } = await curl(cluster, cluster.nodes[0] as Node, KEY, ["--tls-max", "1.2"]);
  assert.match(error, /protocol version/);

  replaceFile(`${cluster.directory}/other.pem`, second.ca.certificate);
  const { stderr } = await output(BINARY, {
    args: ["get", "a", "--cacert", "other.pem"],
    cwd: cluster.directory,
    env: { NODE_EXTRA_CA_CERTS: "ca.pem" },
  });
  assert.match(stderr, /is not signed by/);
});
