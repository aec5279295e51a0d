/** `keva backup-etcd` reads a real etcd into a backup, and `keva restore-etcd` writes one back. */

import assert from "node:assert/strict";
import { type Connection, latin1Text, limits } from "../../src/base/mod.ts";
import { run } from "../../src/apps/cli/mod.ts";
import { realPorts, tlsDialer } from "../../src/server/platform/mod.ts";
import { type Transcript, type World, world } from "../apps/cli/fake_context.ts";
import { Authority, LOCAL_NAMES } from "../support/certificates.ts";
import { ETCD, ETCDCTL, ETCDUTL, ETCDUTL_PROGRAM, testWith } from "../support/needs.ts";
import { freePort } from "../support/ports.ts";
import { Route, TcpProxy } from "../support/tcp_proxy.ts";
import { until } from "../support/wait.ts";
import { BINARY, type Cluster, clusterTest, type Node, PATIENT } from "./support/cluster.ts";
import { Etcd, ETCDCTL_TIMEOUTS } from "./support/etcd.ts";
import { textOf } from "./support/kv.ts";
import { output, printed } from "./support/process.ts";

const ALL = { key: "AA==", range_end: "AA==" };
const MIB = 1024 * 1024;

/** A call to the JSON gateway of etcd or Keva. */
async function call(url: string, path: string, request: object) {
  const response = await fetch(`${url}/v3/${path}`, {
    method: "POST",
    body: JSON.stringify(request),
  });
  return await response.json();
}

async function put(url: string, key: string, value: string, lease = "0"): Promise<void> {
  const answer = await call(url, "kv/put", { key: btoa(key), value: btoa(value), lease });
  assert.ok(answer.header, JSON.stringify(answer));
}

/** More keys than the first pages have. */
async function fill(url: string): Promise<void> {
  await Promise.all(Array.from({ length: 100 }, (_, at) => put(url, `k${100 + at}`, `v${at}`)));
}

type Meddling = (pagesAsked: number, given: World) => Promise<unknown> | undefined;

/** Runs the command in this process, and `meddle` before each request for a page. */
async function backUp(
  args: readonly string[],
  meddle: Meddling = () => undefined,
): Promise<Transcript & { readonly files: string[] }> {
  const directory = Deno.makeTempDirSync({ prefix: "keva-from-etcd-" });
  const given = world({ args: ["backup-etcd", `${directory}/a.snap`, ...args] });
  const { disk, network } = realPorts();
  let ranges = 0;
  const dial: typeof network.dial = async (address, timeoutMs) => {
    const connection: Connection = await network.dial(address, timeoutMs);
    const write = connection.write.bind(connection);
    connection.write = async (bytes) => {
      // The first range only counts.
      if (latin1Text(bytes).includes("KV/Range") && ++ranges > 1) await meddle(ranges - 1, given);
      await write(bytes);
    };
    return connection;
  };
  const ports = { ...given.context.ports, disk, network: { ...network, dial } };
  const exit = await run({ ...given.context, ports, tlsDialer });
  const files = [...Deno.readDirSync(directory)].map(({ name }) => name);
  Deno.removeSync(directory, { recursive: true });
  return { exit, stdout: given.stdout(), stderr: given.stderr(), files };
}

async function restore(cluster: Cluster, file: string): Promise<string> {
  for (const { name, data } of cluster.nodes) {
    const restored = await cluster.keva(["restore", file, "-i", name, "-w", data]);
    assert.equal(restored.code, 0, restored.stderr);
  }
  await cluster.start();
  return `http://${(cluster.nodes[0] as Node).endpoint}`;
}

clusterTest("backup-etcd: a restored cluster has the items and leases of etcd", {
  ...PATIENT,
  needs: [ETCD],
}, async ({ cluster }) => {
  await using etcd = await Etcd.start();
  const { url } = etcd;
  await fill(url);
  const lease = "9213699278270404294";
  await call(url, "lease/grant", { ID: lease, TTL: 3_600 });
  await call(url, "lease/grant", { ID: "-7", TTL: 1_800 });
  await put(url, "k100", "again");
  await put(url, "k100", "leased", lease);
  for (const key of ["\0", "\xff\xff", "x".repeat(limits.keyBytesMax)]) await put(url, key, "");
  const before = await call(url, "kv/range", ALL);

  const args = ["backup-etcd", "etcd.snap", "-e", `127.0.0.1:${freePort()},${etcd.endpoint}`];
  const saved = await cluster.keva(args);
  assert.deepEqual([saved.code, saved.stderr], [0, ""]);
  const revision = Number(before.header.revision);
  assert.match(textOf(saved.stdout), new RegExp(`103 items, 2 leases, .* revision ${revision}\\.`));
  assert.match((await cluster.keva(args)).stderr, /exists already/);

  const check = async (keva: string): Promise<void> => {
    assert.deepEqual((await call(keva, "kv/range", ALL)).kvs, before.kvs);
    const left = await call(keva, "lease/timetolive", { ID: lease, keys: true });
    assert.deepEqual([left.grantedTTL, left.keys], ["3600", [btoa("k100")]]);
    assert.ok(left.TTL > 2_600 && left.TTL <= 3_600, left.TTL);
    assert.equal((await call(keva, "lease/timetolive", { ID: "-7" })).grantedTTL, "1800");
    for (const old of [1, revision, revision + 1]) {
      assert.match((await call(keva, "kv/range", { ...ALL, revision: old })).message, /compacted/);
    }
  };
  const keva = await restore(cluster, "etcd.snap");
  await check(keva);

  // Keva's own backups keep all that too, and its other commands can read them.
  const { header } = await call(keva, "kv/range", ALL);
  assert.ok((await call(keva, "kv/compaction", { revision: header.revision })).header);
  assert.equal((await cluster.keva(["backup", "own.snap"])).code, 0);
  const exported = textOf((await cluster.keva(["export"])).stdout);
  assert.equal(exported.trim().split("\n").length, 103);
  for (const file of ["etcd.snap", "own.snap"]) {
    const said = async (...args: string[]) => textOf((await cluster.keva([...args, file])).stdout);
    assert.match(await said("backup", "verify"), /can be restored: 103 items/);
    assert.equal(await said("backup", "print"), exported);
    assert.match(await said("inspect", "snapshot"), /digest/);
  }
  for (const node of cluster.nodes) {
    await node.kill();
    await Deno.remove(node.data, { recursive: true });
  }
  await restore(cluster, "own.snap");
  await check(keva);

  await put(keva, "k100", "fourth", lease);
  const [item] = (await call(keva, "kv/range", { key: btoa("k100") })).kvs;
  assert.deepEqual([item.version, item.create_revision], ["4", before.kvs[1].create_revision]);
  await call(keva, "lease/revoke", { ID: lease });
  await until(
    "the end of the item",
    async () => (await call(keva, "kv/range", ALL)).count === "102",
  );
});

testWith(
  "backup-etcd: writes, compaction, signals and failures during the read",
  [ETCD],
  async () => {
    await using etcd = await Etcd.start();
    const { url } = etcd;
    const args = ["-e", etcd.endpoint];
    assert.match((await backUp(args)).stdout, /\(0 items, 0 leases/);
    await fill(url);

    const written = await backUp(args, (page) => page === 2 ? put(url, "late", "") : undefined);
    assert.match(written.stdout, /\(100 items/);
    assert.match(written.stderr, /^keva: warning: etcd is at revision 102 .* changes after 101;/);

    const compact = async (): Promise<void> => {
      await put(url, "late", "");
      await call(url, "kv/compaction", (await call(url, "kv/range", ALL)).header);
    };
    const repeated = await backUp(args, (page) => page === 2 ? compact() : undefined);
    assert.deepEqual([repeated.exit, repeated.files], [0, ["a.snap"]]);
    assert.match(repeated.stdout, /\(101 items.* revision 103\./);
    assert.match(repeated.stderr, /^keva: warning: etcd has compacted .* starting again\n$/);
    const overtaken = await backUp(args, compact);
    assert.deepEqual([overtaken.exit, overtaken.files], [1, []]);
    assert.match(overtaken.stderr, /faster than it can be read; stop its writers\n$/);

    const stopped = await backUp(args, (page, { raise }) => void (page === 2 && raise("SIGINT")));
    assert.deepEqual(
      [stopped.stderr, stopped.files],
      ["keva: interrupted; nothing was written\n", []],
    );

    const proxy = new TcpProxy({
      port: 0,
      target: etcd.port,
      there: new Route(),
      back: new Route(),
    });
    const twice = ["-e", `127.0.0.1:${await proxy.listen()},${etcd.endpoint}`];
    const continued = await backUp(twice, (page) => void (page === 2 && proxy.close()));
    assert.deepEqual([continued.stderr, continued.files], ["", ["a.snap"]]);
    assert.match(continued.stdout, /\(101 items/);

    await using other = await Etcd.start();
    const both = ["-e", `${etcd.endpoint},${other.endpoint}`];
    await fill(other.url);
    await Promise.all(Array.from({ length: 20 }, () => put(other.url, "late", "")));
    const mixed = await backUp(both, (page) => page === 2 ? etcd.process.kill() : undefined);
    assert.deepEqual([mixed.exit, mixed.files], [1, []]);
    assert.match(mixed.stderr, /belongs to another cluster/);
  },
);

testWith("backup-etcd: long keys and values", [ETCD], async () => {
  await using etcd = await Etcd.start({ flags: [`--max-request-bytes=${16 * MIB}`] });
  const { url } = etcd;
  const args = ["-e", etcd.endpoint];
  // The first page has more than a response may have.
  for (let at = 0; at < 7; at++) await put(url, `big${at}`, "v".repeat(2 * MIB));
  const saved = await backUp(args);
  assert.match(saved.stdout, /\(7 items/);
  assert.match(saved.stderr, /raise limits\.value_bytes_max.*\n.*: big0: 2097152 bytes\n/);

  await call(url, "kv/deleterange", ALL);
  await put(url, "huge", "v".repeat(13 * MIB));
  // A page ends at it, so the next request is larger than the first window of HTTP/2.
  await put(url, "k".repeat(100_000), "v".repeat(3 * MIB));
  await put(url, "large", "v".repeat(limits.valueBytesCeiling + 1));
  await put(url, "small", "");
  const refused = await backUp(args);
  assert.deepEqual([refused.exit, refused.files], [1, []]);
  assert.deepEqual(refused.stderr.split("\n").slice(1, -1), [
    "keva: huge: the value has over 12582912 bytes; 8388608 are allowed",
    `keva: ${"k".repeat(100)}…: the key has 100000 bytes; 4096 are allowed`,
    "keva: large: the value has 8388609 bytes; 8388608 are allowed",
  ]);
});

testWith("backup-etcd: TLS, client certificates and passwords", [ETCD, ETCDCTL], async () => {
  const cwd = Deno.makeTempDirSync({ prefix: "keva-from-etcd-" });
  using _directory = { [Symbol.dispose]: () => Deno.removeSync(cwd, { recursive: true }) };
  const ca = await Authority.make("CN=ca");
  const pairs = { ca, other: await Authority.make("CN=other") };
  const issued = ["server", "root", "nobody"].map(async (name) =>
    [name, await ca.issue({ subject: `CN=${name}`, names: LOCAL_NAMES })] as const
  );
  for (const [name, pair] of [...Object.entries(pairs), ...await Promise.all(issued)]) {
    Deno.writeTextFileSync(`${cwd}/${name}.pem`, pair.certificate);
    Deno.writeTextFileSync(`${cwd}/${name}.key`, pair.privateKey);
  }
  Deno.writeTextFileSync(`${cwd}/password.txt`, "sécret: 1\r\n");
  await using etcd = await Etcd.start({
    flags: [
      `--cert-file=${cwd}/server.pem`,
      `--key-file=${cwd}/server.key`,
      `--trusted-ca-file=${cwd}/ca.pem`,
      "--client-cert-auth",
      "--enable-grpc-gateway=false",
      "--bcrypt-cost=4",
    ],
  });
  const env = { ETCDCTL_ENDPOINTS: etcd.url, ETCDCTL_CACERT: "ca.pem" };
  const as = (name: string) => ["--cert", `${name}.pem`, "--key", `${name}.key`];
  let count = 0;
  const said = async (args: string[], more = {}): Promise<string> => {
    args = ["backup-etcd", `${count++}.snap`, ...args];
    const { stdout, stderr } = await output(BINARY, { args, cwd, env: { ...env, ...more } });
    return textOf(stdout) + stderr;
  };
  const etcdctl = (...args: string[]) =>
    printed("etcdctl", { args: [...as("root"), ...ETCDCTL_TIMEOUTS, ...args], cwd, env });
  const login = [...as("nobody"), "--user", "root"];
  const withFile = [...login, "--password-file", "password.txt"];

  await etcdctl("put", "a", "1");
  assert.match(await said(withFile), /^Wrote .*1 item/);
  assert.match(await said([]), /no endpoint of etcd answers; check .*--cert/);
  assert.match(await said(as("root"), { ETCDCTL_CACERT: "other.pem" }), /not signed by the given/);
  assert.match(await said(["-e", `http://${etcd.endpoint}`]), /no endpoint of etcd answers/);

  await etcdctl("user", "add", "root", "--new-user-password", "sécret: 1");
  await etcdctl("auth", "enable");
  assert.match(await said(as("root")), /^Wrote .*1 item/);
  assert.match(await said(as("nobody")), /permission denied.* with the role root\n$/);
  assert.match(await said(withFile), /^Wrote .*1 item/);
  assert.match(await said(as("nobody"), { ETCDCTL_USER: "root:sécret: 1" }), /^Wrote/);
  assert.match(await said(login, { ETCDCTL_PASSWORD: "wrong" }), /refuses the login .*password/);
});

clusterTest("restore-etcd: an empty etcd with higher revisions gets the items and leases", {
  ...PATIENT,
  nodes: 1,
  needs: [ETCD, ETCDCTL, ETCDUTL],
}, async ({ cluster }) => {
  await cluster.start();
  const [cwd, url] = [cluster.directory, `http://${cluster.endpoints}`];
  await fill(url);
  // So much data is not kept in memory, but read a second time.
  for (let at = 0; at < 17; at++) await put(url, `long${at}`, "x".repeat(MIB));
  await call(url, "lease/grant", { ID: "-7", TTL: 1_800 });
  for (const key of ["\0", "\xff\xff"]) await put(url, key, "", "-7");
  await printed(BINARY, { args: ["put", "ttl", "x", "--ttl", "3600"], cwd });
  await printed(BINARY, { args: ["backup", "a.snap"], cwd });
  const restore = ({ endpoint }: Etcd) => cluster.keva(["restore-etcd", "a.snap", "-e", endpoint]);

  await using low = await Etcd.start();
  const [advice = ""] = /--bump-revision \d+ --mark-compacted/.exec((await restore(low)).stderr)!;
  const save = ["--endpoints", low.endpoint, ...ETCDCTL_TIMEOUTS, "snapshot", "save", "empty.db"];
  await printed("etcdctl", { args: save, cwd });
  const startRaised = async (name: string, ...flags: string[]) => {
    const args = `snapshot restore empty.db --data-dir ${name} ${advice}`.split(" ");
    await printed(ETCDUTL_PROGRAM, { args, cwd });
    return await Etcd.start({ flags: [`--data-dir=${cwd}/${name}`, ...flags] });
  };
  await using small = await startRaised("small", "--max-request-bytes=100000");
  assert.match((await restore(small)).stderr, /^keva: .* the key long.* --max-request-bytes\n$/);

  await using etcd = await startRaised("raised");
  const { code, stdout, stderr } = await restore(etcd);
  assert.deepEqual([code, stderr], [0, ""]);
  assert.match(textOf(stdout), /^Wrote 120 items to etcd\./);
  const itemsAt = async (url: string) =>
    (await call(url, "kv/range", ALL)).kvs.map((
      one: Record<string, string>,
    ) => [one["key"], one["value"]]);
  assert.deepEqual(await itemsAt(etcd.url), await itemsAt(url));
  const lease = await call(etcd.url, "lease/timetolive", { ID: "-7", keys: true });
  assert.deepEqual([lease.grantedTTL, lease.keys.length], ["1800", 2]);
  const { kvs: [expiring] } = await call(etcd.url, "kv/range", { key: btoa("ttl") });
  const { TTL } = await call(etcd.url, "lease/timetolive", { ID: expiring.lease });
  assert.ok(TTL > 3_000 && TTL <= 3_601, TTL);
  assert.match((await restore(etcd)).stderr, /etcd has keys already/);
});
