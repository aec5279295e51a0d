/** Certificates of nodes and clients in files. */

import assert from "node:assert/strict";
import { ok, type TlsClientSettings } from "../../../../src/base/mod.ts";
import { type Context, run } from "../../../../src/apps/cli/mod.ts";
import { tlsFetch } from "../../../../src/server/platform/mod.ts";
import { fakeCluster } from "../../../client/fake_cluster.ts";
import { Authority, LOCAL_NAMES, type Wish } from "../../../support/certificates.ts";
import { keva, world, type WorldOptions } from "../fake_context.ts";

const FILE = `[[node]]
identity = "host1"
address = "127.0.0.1"
keva_port = 3811
user_port = 3801

[tls]
certificate = "server.pem"
private_key = "server.key"
client_ca = "ca.pem"
`;

const ca = await Authority.make("CN=ca");
const [server, other] = [
  await ca.issue({ subject: "CN=host1", names: LOCAL_NAMES }),
  await ca.issue({ subject: "CN=host1", names: LOCAL_NAMES }),
];
const FILES = {
  "keva.toml": FILE,
  "server.pem": server.certificate,
  "server.key": server.privateKey,
  "ca.pem": ca.certificate,
};

/** The error of `keva serve` with these files. */
async function complaint(change: WorldOptions["files"], mode = 0o600): Promise<string> {
  const { context, stderr } = world({
    args: ["serve", "-i", "host1"],
    files: { ...FILES, ...change },
  });
  const disk = { ...context.ports.disk, permissions: () => ({ mode, isOwn: true }) };
  const exit = await run({ ...context, ports: { ...context.ports, disk } });
  assert.equal(exit, 1);
  return stderr().split("\n").filter((line) => line.startsWith("keva: ")).join("\n");
}

Deno.test("serve reports why it cannot use TLS files in one sentence", async () => {
  const start = "keva: cannot use server.pem, server.key, ca.pem for TLS";
  assert.equal(
    await complaint({}, 0o640),
    "keva: server.key has mode 0640, so other users can access it, and nodes refuse it; if " +
      'nobody has copied it, run "chmod 600 server.key"',
  );
  assert.equal(
    await complaint({ "server.key": other.privateKey }),
    `${start}: the private key does not match the certificate`,
  );
  assert.equal(
    await complaint({ "server.pem": "" }),
    `${start}: it contains no certificate in PEM format`,
  );
  assert.equal(
    await complaint({ "ca.pem": server.certificate }),
    `${start}: the CA of clients: the certificate of CN=host1 does not belong to a CA`,
  );
  assert.equal(
    await complaint({ "keva.toml": FILE.replace("ca.pem", "none.pem") }),
    "keva: cannot read none.pem: no such file",
  );
  assert.equal(
    await complaint({ "ca.pem": Uint8Array.of(0xff) }),
    "keva: ca.pem: line 1 is not UTF-8 text; save it as UTF-8",
  );
  assert.equal(
    await complaint({ "ca.pem": Uint8Array.of(0x30, 0x82, 0x01) }),
    "keva: ca.pem is binary (DER or PKCS#12), not PEM; openssl converts it",
  );
});

Deno.test("serve starts a node with its certificate, and reloads it when it changes", async () => {
  const starts: Parameters<Context["startNode"]>[0][] = [];
  let reloaded = () => {};
  const stopped = Promise.withResolvers<string>();
  const startNode: Context["startNode"] = (options) => {
    starts.push(options);
    return Promise.resolve(ok({
      userAddress: { host: "127.0.0.1", port: 3801 },
      peerAddress: { host: "127.0.0.1", port: 3811 },
      done: stopped.promise,
      client: () => assert.fail("keva serve needs no client"),
      reload: () => reloaded(),
      stop: () => Promise.resolve(),
    }));
  };
  const given = world({ args: ["serve", "-i", "host1"], files: FILES, overrides: { startNode } });
  const exit = run(given.context);
  await given.untilWritten("serves https://127.0.0.1:3801 ");
  const tls = starts[0]?.tls;
  assert.deepEqual(tls?.credentials, { ...server, clientAuthorities: ca.certificate });

  const reload = () => new Promise<void>((resolve) => reloaded = resolve);
  const first = reload();
  given.files.set("server.pem", new TextEncoder().encode(other.certificate));
  await first;
  await tls?.refresh(assert.fail);
  const half = tls?.source();
  assert.match(half?.ok === false ? half.error : "", /does not match the certificate$/);
  const second = reload();
  given.files.set("server.key", new TextEncoder().encode(other.privateKey));
  await second;
  await tls?.refresh(assert.fail);
  assert.deepEqual(tls?.source(), ok({ ...other, clientAuthorities: ca.certificate }));
  given.raise("SIGTERM");
  assert.equal(await exit, 0);
});

Deno.test("check-config checks the certificate of a node, and prints its expiry date", async () => {
  const good = await keva(["check-config", "-i", "host1"], { files: FILES });
  assert.match(good.stdout, /; its certificate is valid until \d{4}-\d\d-\d\dT[\d:.]+Z; /);
  const old = await ca.issue({ subject: "CN=host1", names: LOCAL_NAMES, days: -1 });
  const late = await keva(["check-config", "-i", "host1"], {
    files: { ...FILES, "server.pem": old.certificate, "server.key": old.privateKey },
  });
  assert.match(late.stdout, /; its certificate expired on .*Z, so clients refuse it; /);
  const bad = await keva(["check-config", "-i", "host1"], {
    files: { ...FILES, "server.key": "" },
  });
  assert.equal(bad.exit, 1);
  assert.match(bad.stderr, /it contains no private key$/m);
});

Deno.test("check-config warns of a certificate that clients refuse", async () => {
  const warnings = async (wish: Partial<Wish>, settings = "") => {
    const pair = await ca.issue({ subject: "CN=host1", names: LOCAL_NAMES, ...wish });
    const changed = { "server.pem": pair.certificate, "server.key": pair.privateKey };
    const { exit, stderr } = await keva(["check-config", "-i", "host1"], {
      files: { ...FILES, ...changed, "keva.toml": FILE + settings },
    });
    assert.equal(exit, 0);
    return stderr;
  };
  const names = [{ type: "dns", value: "kv.example" }] as const;
  assert.equal(await warnings({}), "");
  assert.equal(
    await warnings({ names }),
    "keva: warning: clients may refuse server.pem: the certificate is for DNS:kv.example, not for " +
      "this node; make one with IP:127.0.0.1 in subjectAltName, or add the name that clients use to " +
      "http.hosts\n",
  );
  assert.equal(await warnings({ names }, '[http]\nhosts = ["kv.example"]\n'), "");
  assert.match(await warnings({ isAuthority: true, days: -1 }), /CA:TRUE.*\n.*expired on/);
});

Deno.test("dev refuses a configuration with TLS", async () => {
  const env = { KEVA_TLS_CERTIFICATE: "server.pem", KEVA_TLS_PRIVATE_KEY: "server.key" };
  const { exit, stderr } = await keva(["dev"], { env });
  assert.equal(exit, 1);
  assert.equal(
    stderr,
    'keva: "keva dev" does not support TLS, because only this machine can reach its nodes: remove ' +
      "tls.certificate and tls.private_key (KEVA_TLS_CERTIFICATE)\n",
  );
});

/** The URL that a client command requests, and its trusted authorities. */
async function asked(
  args: readonly string[],
  options: Pick<WorldOptions, "env" | "files"> = {},
): Promise<{ origin: string; trust: TlsClientSettings | undefined }> {
  const cluster = fakeCluster(new Response(null, { status: 204 }));
  const files = { "ca.pem": "CA", "web.pem": "CERT", "web.key": "KEY", ...options.files };
  let trust: TlsClientSettings | undefined;
  const tlsFetch = (given: TlsClientSettings) => {
    trust = given;
    return ok(cluster.fetch);
  };
  const { exit, stderr } = await keva(["get", "a", ...args], {
    ...options,
    files,
    cluster,
    overrides: { tlsFetch },
  });
  assert.equal(exit, 1);
  assert.match(stderr, /the key a does not exist/);
  return { origin: new URL(cluster.calls[0]?.url as string).origin, trust };
}

const CA = { authorities: "CA", own: undefined };
const WEB = { authorities: "CA", own: { certificate: "CERT", privateKey: "KEY" } };

Deno.test("client commands use TLS if the endpoint, --cacert or the configuration says so", async () => {
  const flags = ["--cacert", "ca.pem"];
  const at = (endpoint: string) => ["--endpoints", endpoint];
  assert.deepEqual(await asked(at("h:1")), { origin: "http://h:1", trust: undefined });
  assert.deepEqual(await asked(at("https://h:1")), { origin: "https://h:1", trust: undefined });
  assert.deepEqual(await asked([...at("h:1"), ...flags]), { origin: "https://h:1", trust: CA });
  assert.deepEqual(await asked([...at("http://h:1"), ...flags]), {
    origin: "http://h:1",
    trust: CA,
  });
  assert.deepEqual(await asked(flags), { origin: "https://localhost:380", trust: CA });
  const env = { KEVA_CACERT: "ca.pem", KEVA_ENDPOINTS: "h:1" };
  assert.deepEqual(await asked([], { env }), { origin: "https://h:1", trust: CA });
  const files = { "keva.toml": FILE };
  assert.equal((await asked([], { files })).origin, "https://127.0.0.1:3801");
});

Deno.test("client commands use the client certificate from flags or variables", async () => {
  const pair = ["--cert", "web.pem", "--key", "web.key"];
  assert.deepEqual((await asked(["--cacert", "ca.pem", ...pair])).trust, WEB);
  const env = { KEVA_CACERT: "ca.pem", KEVA_CERT: "web.pem", KEVA_KEY: "web.key" };
  assert.deepEqual((await asked([], { env })).trust, WEB);
  const both = server.certificate + server.privateKey;
  const { trust } = await asked(["--cert", "both.pem"], { files: { "both.pem": both } });
  assert.deepEqual(trust?.own, { certificate: both, privateKey: both });
});

Deno.test("client commands report errors in certificates", async () => {
  const complaint = async (args: readonly string[], files = {}) => {
    const { stderr } = await keva(["get", "a", ...args], { files, overrides: { tlsFetch } });
    return stderr;
  };
  const both = "keva: a client certificate needs its private key: give both --cert and --key\n";
  assert.equal(await complaint(["--cert", "server.pem"], FILES), both);
  assert.equal(await complaint(["--key", "web.key"]), both);
  assert.equal(await complaint(["--cacert", "x"]), "keva: cannot read x: no such file\n");
  assert.equal(
    await complaint(["--cert", "server.pem", "--key", "server.key"], {
      ...FILES,
      "server.key": other.privateKey,
    }),
    "keva: cannot use server.pem, server.key for TLS: the certificate of this client: the private " +
      "key does not match the certificate\n",
  );
});
