/** Unusual variables, flags and files for `serve`, `check-config` and client commands. */

import assert from "node:assert/strict";
import { ok, type TlsClientSettings } from "../../../../src/base/mod.ts";
import type { NodeStartOptions } from "../../../../src/server/host/mod.ts";
import { privateKeyPem, publicKeyLine } from "../../../../src/model/keys/mod.ts";
import { MemoryDisk } from "../../../../src/server/memory/mod.ts";
import { ed25519, systemClock } from "../../../../src/server/platform/mod.ts";
import { type Context, run } from "../../../../src/apps/cli/mod.ts";
import { clusterOf } from "../../../model/diagnosis/support.ts";
import { keva, world, type WorldOptions } from "../fake_context.ts";
import { done, fakeCluster } from "../../../client/fake_cluster.ts";

const FILE = `[[node]]
identity = "host1"
address = "127.0.0.1"
keva_port = 3811
user_port = 3801
`;
const FILES = { "keva.toml": FILE };

/** The configuration with which `keva serve` starts a node, or its error. */
async function serve(
  options: Pick<WorldOptions, "env" | "files"> & { readonly args?: readonly string[] },
): Promise<NodeStartOptions["config"] | string> {
  let config: NodeStartOptions["config"] | undefined;
  const startNode: Context["startNode"] = (options) => {
    config = options.config;
    return Promise.resolve({ ok: false, error: { reason: "seen" } });
  };
  const args = ["serve", "-i", "host1", ...options.args ?? []];
  const { context, stderr } = world({ files: FILES, ...options, args, overrides: { startNode } });
  await run(context);
  return config ?? stderr();
}

async function workingDirectory(text: string): Promise<string> {
  const config = await serve({ env: { KEVA_WORKING_DIRECTORY: text } });
  return typeof config === "string" ? config : config.workingDirectory;
}

Deno.test("serve ignores empty variables", async () => {
  const names = ["CONFIG_FILE", "WORKING_DIRECTORY", "NODE_IDENTITY", "LOG_LEVEL", "HTTP_HOSTS"];
  const more = ["INSECURE", "TLS_CERTIFICATE", "KEYS_PRIVATE_KEY", "LIMITS_VALUE_BYTES_MAX"];
  const empty = [...names, ...more].map((name): [string, string] => [`KEVA_${name}`, ""]);
  assert.deepEqual(await serve({ env: Object.fromEntries(empty) }), await serve({}));
  assert.deepEqual(await serve({ env: { KEVA_LOG_FORMAT: " \r" } }), await serve({}));
});

Deno.test("client commands ignore empty variables for which nothing else is used", async () => {
  const cluster = fakeCluster(new Response(null, { status: 204 }));
  const names = ["TOKEN", "TOKEN_FILE", "CACERT", "CERT", "KEY"];
  const env = Object.fromEntries(names.map((name) => [`KEVA_${name}`, ""]));
  await keva(["delete", "a"], { env, cluster, files: FILES });
  assert.equal(new URL(cluster.calls[0]?.url ?? "").origin, "http://127.0.0.1:3801");
});

Deno.test("serve removes quotes and line ends around variables, which Docker's --env-file keeps", async () => {
  for (
    const text of ['"/var/lib/keva"', "'/var/lib/keva'", "/var/lib/keva\r", ' "/var/lib/keva" ']
  ) {
    assert.equal(await workingDirectory(text), "/var/lib/keva");
  }
  const env = { KEVA_LOG_LEVEL: '"debug"', KEVA_LIMITS_VALUE_BYTES_MAX: "'4096'" };
  const config = await serve({ env });
  assert.ok(typeof config !== "string", String(config));
  assert.deepEqual([config.log.level, config.limits.valueBytesMax], ["debug", 4096]);
  // The name of the cluster is stored with the data, and may contain quotes.
  const named = await serve({ env: { KEVA_CLUSTER_NAME: '"prod"' } });
  assert.equal(typeof named === "string" ? named : named.cluster.name, '"prod"');
});

Deno.test("serve refuses a directory if the same name in quotes has data", async () => {
  const files = { ...FILES, '"/data"': "" };
  assert.equal(
    await serve({ files, env: { KEVA_WORKING_DIRECTORY: '"/data"' } }),
    'keva: KEVA_WORKING_DIRECTORY: there is a directory "/data" with quotes in its ' +
      "name, which may have this node's data; rename it to /data if so, and otherwise to " +
      "something else\n",
  );
});

const SHELL: Record<string, string> = {
  "~/keva": "~",
  "~": "~",
  "$HOME/keva": "$",
  "${HOME}/keva": "$",
  "/data/$HOSTNAME": "$",
  "$(pwd)/data": "$",
};

Deno.test("a working directory with ~, $, quotes or spaces is taken as it is, with a warning", async () => {
  for (const path of [...Object.keys(SHELL), "da$ta", "~data", '"data"', "data "]) {
    const config = await serve({ args: [`--working-directory=${path}`] });
    assert.equal(typeof config === "string" ? config : config.workingDirectory, path);
    const { exit, stderr } = await keva(["check-config", "-i", "host1", "-w", path], {
      files: FILES,
    });
    assert.equal(exit, 0);
    assert.ok(stderr.startsWith(`keva: warning: the working directory is "${path}": `), stderr);
  }
  assert.equal(await workingDirectory("~data"), "~data");
  const plain = ["check-config", "-i", "host1", "-w", "./~backup/a$"];
  assert.equal((await keva(plain, { files: FILES })).stderr, "");
});

Deno.test("files with ~ or $ are used if they exist, else the error names the cause", async () => {
  for (const [path, mark] of Object.entries(SHELL)) {
    const says = `is "${path}": only a shell expands "${mark}", so it is part of the path\n`;
    const args = [`--config-file=${path}`];
    assert.equal(
      await serve({ args }),
      `keva: the configuration file is missing; its name ${says}`,
    );
    assert.equal(typeof await serve({ args, files: { [path]: FILE } }), "object");
  }
  const { exit, stderr } = await keva(["get", "a"], { env: { KEVA_CACERT: "~/ca.pem" } });
  assert.equal(exit, 2);
  assert.match(stderr, /^keva: KEVA_CACERT is "~\/ca.pem": only a shell/);
  const own = await keva(["get", "a", "--cert=~/a.pem", "--key", "a.key"]);
  assert.match(own.stderr, /^keva: --cert is "~\/a.pem": only a shell/);
});

Deno.test("check-config warns of too little memory, as the node would", async () => {
  const warnings = async (size: string) =>
    (await keva(["check-config", "--set", `storage.memory_bytes=${size}`], { files: FILES }))
      .stderr;
  assert.match(await warnings("128MiB"), /storage.memory_bytes is too low/);
  assert.equal(await warnings("256MiB"), "");
});

Deno.test("unusual paths in settings cause a warning with their place", async () => {
  const text = `${FILE}[access]\nclients = "authenticated"\npolicy = ["a.csv", "$NAME/b.csv"]\n`;
  const args = ["check-config", "--set", "keys.private_key=~/node.key"];
  const { stderr } = await keva(args, {
    files: { "keva.toml": text, "a.csv": "", "$NAME/b.csv": "" },
  });
  const rest = "so it is part of the path\n";
  assert.equal(
    stderr,
    `keva: warning: --set keys.private_key: keys.private_key is "~/node.key": only a shell expands "~", ${rest}` +
      `keva: warning: keva.toml:8: access.policy is "$NAME/b.csv": only a shell expands "$", ${rest}`,
  );
});

Deno.test("empty paths, and new ones with control characters, are refused", async () => {
  const said = async (path: string) => await serve({ args: ["-w", path] });
  assert.equal(
    await said("/data\r"),
    'keva: --working-directory must be a path without control characters, not "/data\\u{d}"\n',
  );
  assert.equal(await said(""), "keva: --working-directory is an empty path\n");
});

Deno.test("a short address in --endpoints is used only for this machine", async () => {
  const get = (endpoint: string) =>
    keva(["status", "--json", "-e", endpoint], {
      cluster: fakeCluster(Response.json(clusterOf())),
    });
  assert.equal((await get("127.1:3801")).stderr, "");
  const { exit, stderr } = await get("10.1:3801");
  assert.equal(exit, 2);
  assert.match(stderr, /"10.1:3801" is not an endpoint/);
});

const OWN = ed25519.publicKey(privateKeyPem(new Uint8Array(32).fill(1)));
const line = (bytes: Uint8Array, comment: string) => `${publicKeyLine({ bytes, comment })}\n`;
const KEYED = {
  "keva.toml": `${FILE}[keys]\nauthorized_keys = "keys"\nprivate_key = "own.key"\n`,
  "keys": line(OWN, "host1"),
  "own.key": privateKeyPem(new Uint8Array(32).fill(1)),
};

async function check(files: WorldOptions["files"] = {}, options: WorldOptions = {}) {
  const { exit, stdout, stderr } = await keva(["check-config", ...options.args ?? []], {
    env: { KEVA_NODE_IDENTITY: "host1" },
    ...options,
    files: { ...KEYED, ...files },
  });
  return exit === 0 ? stdout.split("\n").at(-2) : stderr;
}

Deno.test("check-config checks the keys of serve, and creates none", async () => {
  const data = "host1 would keep its data in ./keva-data/host1; ";
  const open = "clients are not authenticated; only this machine can reach them.";
  assert.equal(await check(), `${data}${open}`);
  assert.equal(await check({ "keys": `\ufeff${KEYED.keys}`.replace("\n", "\r\n") }), data + open);
  assert.equal(await check({ "keys": KEYED.keys.repeat(2) }), data + open);
  const unknown = await keva(["check-config", "-i", "host1"], {
    files: { ...KEYED, "keys": `# nodes\n${line(OWN, "root@host1")}` },
  });
  assert.equal(unknown.exit, 0);
  assert.equal(
    unknown.stderr,
    'keva: warning: keys:2: no [[node]] has the identity "root@host1", so this line authorises ' +
      "nobody; remove it, or write one of these after the key: host1\n",
  );
  assert.match(unknown.stdout, /its key in own.key is not authorised for host1/);
  assert.match(
    await check({ "own.key": "junk" }) ?? "",
    /^keva: own.key is not a valid key for a node/,
  );
  assert.equal(
    await check({ "keys": line(OWN.map((byte) => byte ^ 1), "host1") }),
    `${data}its key in own.key is not authorised for host1, so the other nodes refuse it; ${open}`,
  );
  const { "own.key": _, ...without } = KEYED;
  const given = world({ args: ["check-config", "-i", "host1"], files: without });
  assert.equal(await run(given.context), 0);
  assert.match(given.stdout(), /it would create its key in own\.key/);
  assert.ok(!given.files.has("own.key"));
});

Deno.test("check-config checks the place for backups, and leaves nothing there", async () => {
  const disk = new MemoryDisk(systemClock());
  disk.makeDirectory("/backup");
  const check = async (to: string, variables: Record<string, string> = {}) => {
    const { context, stdout, stderr } = world({
      args: ["check-config", "-i", "host1"],
      files: FILES,
    });
    const file = context.ports.disk.read("keva.toml", 1e6);
    disk.remove("keva.toml");
    disk.open("keva.toml", "create").writeAt(0, file);
    const exit = await run({
      ...context,
      env: { KEVA_BACKUP_TO: to },
      ports: { ...context.ports, disk },
      outside: { ...context.outside, variables },
    });
    return `${exit} ${exit === 0 ? stdout() : stderr()}`;
  };
  assert.match(
    await check("/backup"),
    /^0 [^]*; one node at a time would store backups in \/backup/,
  );
  assert.deepEqual(disk.list("/backup"), []);
  assert.match(
    await check("/none"),
    /^1 keva: backup\.to: there is no directory \/none; create it\n$/,
  );
  assert.match(
    await check("s3://a.b/c"),
    /^1 keva: backup\.to: there are no credentials for the object st.*KEVA_BACKUP_CREDENTIALS/,
  );
  const keys = { AWS_ACCESS_KEY_ID: "a", AWS_SECRET_ACCESS_KEY: "hidden" };
  const checked = await check("s3://a.b/c", keys);
  assert.match(checked, /^0 [^]*store backups in s3:\/\/a\.b\/c/);
  assert.doesNotMatch(checked, /hidden/);
});

Deno.test("check-config shortens the errors of a file with many invalid keys", async () => {
  const wrong = Array.from({ length: 5_000 }, (_, i) => `key${i}\n`).join("");
  const lines = (await check({ "keys": wrong }) ?? "").trimEnd().split("\n");
  assert.equal(lines.length, 21);
  assert.equal(lines[0], 'keva: keys:1: a public key begins with "ssh-ed25519"');
  assert.equal(lines.at(-1), "keva: 4980 more problems");
});

Deno.test("check-config accepts every variable and flag of serve", async () => {
  assert.match(
    await check({}, { env: { KEVA_NODE_IDENTITY: "host1", KEVA_WORKING_DIRECTORY: "/data" } }) ??
      "",
    /^host1 would keep its data in \/data;/,
  );
  const byName = { overrides: { hostname: () => "host1" }, env: {} };
  assert.match(await check({}, byName) ?? "", /^host1 would keep/);
  assert.match(await check({}, { args: ["-w", "/data"], ...byName }) ?? "", /data in \/data;/);
  assert.match(await check({}, { env: {} }) ?? "", /^log.format/); // no node of this name
  assert.match(
    await check({}, { env: { KEVA_NODE_IDENTITY: "host9" } }) ?? "",
    /no \[\[node\]\] has the identity "host9"/,
  );
});

Deno.test("serve and check-config warn if the node's name resolves to a loopback address", async () => {
  const other = FILE.replace("host1", "host2").replace("127.0.0.1", "keva2");
  const files = { "keva.toml": `insecure = true\n${FILE.replace("127.0.0.1", "keva1")}${other}` };
  const names: Record<string, string[]> = { keva1: ["127.0.1.1"], keva2: ["10.0.0.2"] };
  const { ports } = world({ files }).context;
  const resolve = (host: string) => Promise.resolve(names[host] ?? []);
  const starts: NodeStartOptions[] = [];
  const overrides: Partial<Context> = {
    ports: { ...ports, network: { ...ports.network, resolve } },
    startNode: (options) => {
      starts.push(options);
      return Promise.resolve({ ok: false, error: { reason: "seen" } });
    },
  };
  const warning =
    "keva1 is 127.0.1.1 on this machine, where other nodes cannot reach it, so host1 " +
    "listens on 0.0.0.0; network.listen chooses another address";
  const checked = await keva(["check-config", "-i", "host1"], { overrides });
  assert.deepEqual([checked.exit, checked.stderr], [0, `keva: warning: ${warning}\n`]);
  const started = await keva(["serve", "-i", "host1"], { overrides });
  assert.ok(started.stderr.includes(`WARN  ${warning}`), started.stderr);
  assert.equal(starts[0]?.config.listen, "0.0.0.0");
});

Deno.test("--cacert accepts every PEM file with certificates", async () => {
  const trusted: TlsClientSettings[] = [];
  const tlsFetch: Context["tlsFetch"] = (trust) => {
    trusted.push(trust);
    return ok(fakeCluster(done({ revision: 1 })).fetch);
  };
  const files = {
    "ca.pem": "\ufeffCA",
    "wide.pem": Uint8Array.of(0xff, 0xfe, 0x43, 0, 0x41, 0),
    "old.pem": Uint8Array.of(0x43, 0xfc),
  };
  for (const file of ["ca.pem", "wide.pem"]) {
    const { exit, stderr } = await keva(["delete", "a", "--cacert", file], {
      files,
      overrides: { tlsFetch },
    });
    assert.equal(exit, 0, stderr);
    assert.deepEqual(trusted.pop(), { authorities: "CA", own: undefined });
  }
  const old = await keva(["delete", "a", "--cacert", "old.pem"], { files });
  assert.match(old.stderr, /^keva: old.pem: line 1 is not UTF-8 text/);
});

Deno.test("serve reports errors in the configuration in the configured log format", async () => {
  const formatsFor = async (text: string, options: WorldOptions = {}) => {
    const formats: string[] = [];
    const given = world({
      files: { "keva.toml": text },
      ...options,
      args: ["serve", ...options.args ?? []],
    });
    const openLog: Context["openLog"] = (settings) => {
      formats.push(settings.format);
      return given.context.openLog(settings);
    };
    assert.equal(await run({ ...given.context, openLog }), 1);
    return formats;
  };
  assert.deepEqual(await formatsFor(`${FILE}[log]\nformat = "json"\nlevel = loud\n`), ["json"]);
  assert.deepEqual(await formatsFor(`log = { format = 'json' }\nnode = 1\n`), ["json"]);
  assert.deepEqual(await formatsFor(`# format = "json"\n`), ["text"]);
  assert.deepEqual(await formatsFor("", { env: { KEVA_LOG_FORMAT: "json" } }), ["json"]);
  assert.deepEqual(
    await formatsFor(`${FILE}[log]\nformat = "json"\nx = 1\n`, {
      args: ["--set", "log.format=text"],
    }),
    ["text"],
  );
  assert.deepEqual(await formatsFor("", { files: {} }), ["text"]);
});
