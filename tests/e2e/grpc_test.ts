/** gRPC and HTTP/2 with the clients that people use. */

import assert from "node:assert/strict";
import { ROOT } from "../../tools/paths.ts";
import { CURL, program } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { freePort } from "../support/ports.ts";
import { clusterTest } from "./support/cluster.ts";
import { printed, RunningProcess } from "./support/process.ts";
import { clientTls, newCertificates, replaceFile, TLS, writePair } from "./support/tls.ts";

const PYTHON = "/usr/bin/python3";
const H2LOAD = program("h2load (Debian: nghttp2-client)", "h2load", "--version");
const PROTOS = `${ROOT}/docs/proto`;
const certificates = await newCertificates("grpc");

/** The programs in the documentation. */
function documented(language: string, endpoint: string): string {
  const page = Deno.readTextFileSync(`${ROOT}/docs/older_systems.md`);
  const [, code = ""] = new RegExp("```" + language + "\n(.*?)```", "s").exec(page) ?? [];
  return code.replace("127.0.0.1:3801", endpoint);
}

clusterTest("gRPC: grpc-js calls every method, with certificates and a policy of mökv", {
  settings:
    `${TLS}[access]\nclients = "authenticated"\npolicy = "policy.csv"\n[limits]\nrequest_timeout_ms = 60000\n`,
  tls: clientTls(certificates, [certificates.ca]),
}, async ({ cluster }) => {
  const { ca, server, web } = certificates;
  const reader = await ca.issue({ subject: "CN=reader" });
  for (const [name, pair] of Object.entries({ server, web, reader })) {
    writePair(cluster, name, pair);
  }
  replaceFile(`${cluster.directory}/ca.pem`, ca.certificate);
  const rules = [
    "p, web, *, produce",
    "p, web, *, consume",
    "p, web, *, inspect",
    "p, reader, *, consume",
  ];
  replaceFile(`${cluster.directory}/policy.csv`, rules.join("\n"));
  await cluster.start();
  const program = `${ROOT}/tests/e2e/grpc/client.ts`;
  const args = [
    program,
    `localhost:${cluster.node("n2").userPort}`,
    `${PROTOS}/dkv.proto`,
    `${PROTOS}/mokv.proto`,
  ];
  const servers: { rpcAddr: string; isLeader: boolean }[] = JSON.parse(
    await printed("node", { args, cwd: cluster.directory }),
  );
  assert.deepEqual(
    servers.map(({ rpcAddr }) => rpcAddr),
    cluster.nodes.map(({ endpoint }) => endpoint),
  );
  assert.equal(servers.filter(({ isLeader }) => isLeader).length, 1);
});

clusterTest("gRPC: the documented programs for Python and Node", {
  nodes: 1,
  needs: [
    program(
      "gRPC for Python (Debian: python3-grpc-tools)",
      PYTHON,
      "-c",
      "import grpc, grpc_tools",
    ),
  ],
}, async ({ cluster }) => {
  await cluster.start();
  const [{ endpoint }, cwd] = [cluster.node("n1"), cluster.directory];
  const generate = [
    "-m",
    "grpc_tools.protoc",
    `-I${PROTOS}`,
    "--python_out=.",
    "--grpc_python_out=.",
  ];
  await printed(PYTHON, { args: [...generate, "dkv.proto", "mokv.proto"], cwd });
  assert.equal(
    await printed(PYTHON, { args: ["-c", documented("python", endpoint)], cwd }),
    "b'world'\ncolour b'red'\nhello b'world'\n",
  );
  const args = ["--input-type=module", "-e", documented("js", endpoint)];
  assert.equal(await printed("node", { args, cwd: ROOT }), "world\n");
});

clusterTest("HTTP/2: curl and h2load", {
  nodes: 1,
  needs: [CURL, H2LOAD],
}, async ({ cluster }) => {
  await cluster.start();
  const [base, cwd] = [`http://${cluster.node("n1").endpoint}`, cluster.directory];
  const url = `${base}/v1/storage/key/long`;
  const curl = (...args: string[]) =>
    printed("curl", {
      args: ["-sS", "--http2-prior-knowledge", "-w", "%{http_version} %{http_code}", ...args],
      cwd,
    });
  const value = "0123456789abcdef".repeat(98_304);
  Deno.writeTextFileSync(`${cwd}/value`, value);
  Deno.writeTextFileSync(`${cwd}/more`, `${value}!`);
  assert.match(await curl("-T", "value", url), /2 200$/);
  assert.ok(await curl(url) === `${value}2 200`);
  assert.match(await curl("-I", url), /content-length: 1572864/);
  assert.match(await curl("-T", "more", url), /valueTooLarge.*2 413$/s);
  assert.equal(await curl("-o", "b.snap", `${base}/v1/backup`), "2 200");
  assert.equal((await cluster.keva(["backup", "verify", "b.snap"])).code, 0);
  for (
    const [count, ...more] of [
      ["5000", `${url}-absent`],
      ["40", "-w", "12", "-W", "16", "--header-table-size=0", url],
    ]
  ) {
    const report = await printed("h2load", { args: ["-c4", "-m100", `-n${count}`, ...more] });
    assert.match(report, new RegExp(`${count} succeeded, 0 failed`));
  }
});

clusterTest("HTTP/2: many long writes at once, directly and through HAProxy", {
  nodes: 1,
  settings: "[limits]\nrequest_timeout_ms = 60000\n",
  needs: [H2LOAD, program("haproxy", "haproxy", "-v")],
}, async ({ cluster }) => {
  await cluster.start();
  const [{ endpoint }, cwd] = [cluster.node("n1"), cluster.directory];
  const front = `127.0.0.1:${freePort()}`;
  Deno.writeTextFileSync(
    `${cwd}/haproxy.cfg`,
    `global\n maxconn 100\nlisten keva\n mode http\n timeout connect 60s\n timeout client 60s\n` +
      ` timeout server 60s\n bind ${front}\n server n1 ${endpoint} proto h2\n`,
  );
  const write = async (host: string, count: number, bytes: number) => {
    Deno.writeFileSync(`${cwd}/value`, new Uint8Array(bytes));
    const url = `http://${host}/v1/storage/key/long`;
    const args = [`-m${count}`, `-n${count}`, "-H:method:PUT", "-dvalue", url];
    assert.match(await printed("h2load", { args, cwd }), new RegExp(`${count} 2xx`));
  };
  const proxy = new RunningProcess("haproxy", { args: ["-db", "-f", "haproxy.cfg"], cwd });
  try {
    await until("HAProxy", async () => (await cluster.keva(["status", "-e", front])).code === 0);
    for (const count of [9, 90]) await write(front, count, 300_000);
    await write(endpoint, 160, 1_000_000); // more than the memory for bodies
  } finally {
    await proxy.kill();
  }
});

clusterTest("HTTP/2: with TLS it is for programs without HTTP/1.1, also when they are refused", {
  nodes: 1,
  settings: `${TLS}[limits]\nconnections_per_address_max = 8\n`,
  tls: clientTls(certificates, [certificates.ca]),
}, async ({ cluster }) => {
  writePair(cluster, "server", certificates.server);
  replaceFile(`${cluster.directory}/ca.pem`, certificates.ca.certificate);
  await cluster.start();
  const port = cluster.node("n1").userPort;
  const caCerts = [certificates.ca.certificate];
  using both = await Deno.connectTls({
    hostname: "localhost",
    port,
    caCerts,
    alpnProtocols: ["h2", "http/1.1"],
  });
  assert.equal((await both.handshake()).alpnProtocol, "http/1.1");
  using clients = new DisposableStack();
  await until("a refused connection", async () => {
    const client = clients.use(Deno.createHttpClient({ caCerts, http1: false }));
    const response = await fetch(`https://localhost:${port}/livez`, { client });
    return (await response.text()).includes("tooManyConnections");
  });
});
