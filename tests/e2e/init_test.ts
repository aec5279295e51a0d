/** The short way of docs/cluster.md, by an ordinary user on hosts that share their name and home. */

import assert from "node:assert/strict";
import { ROOT } from "../../tools/paths.ts";
import { CURL, ETCDCTL, program, testWith } from "../support/needs.ts";
import { BINARY } from "./support/cluster.ts";
import { HOSTS, Hosts } from "./support/hosts.ts";
import { AS_SERVICE_USER, SERVICE_USER } from "./support/page.ts";

const PYTHON = program("python3", "/usr/bin/python3", "--version");
const ADDRESSES = {
  host1: "10.78.0.1",
  host2: "10.78.0.2",
  host3: "10.78.0.3",
  laptop: "10.78.0.9",
};
const GREETING = "/v1/storage/key/greeting";

const READ_IN_PYTHON = `import sys, urllib.request as web
print(web.urlopen(web.Request(sys.argv[1], headers={"Authorization": sys.argv[2]})).read().decode())`;
const READ_IN_NODE = `fetch(process.argv[1], { headers: { Authorization: process.argv[2] } })
  .then((answer) => answer.text()).then(console.log)`;
const USE_DENO_KV = `const kv = await Deno.openKv(Deno.args[0]);
  await kv.set(["a"], "hello"); console.log((await kv.get(["a"])).value)`;

testWith(
  "init, join, join and login make a cluster that all clients verify, and that refuses strangers",
  [
    ...HOSTS,
    ...AS_SERVICE_USER,
    CURL,
    ETCDCTL,
    PYTHON,
  ],
  async () => {
    const home = await Deno.makeTempDir({ prefix: "keva-e2e-" });
    const hosts = new Hosts(home);
    try {
      Deno.writeTextFileSync(`${home}/resolv.conf`, "nameserver 127.0.0.1\n", { mode: 0o644 });
      Deno.chownSync(home, SERVICE_USER, SERVICE_USER);
      for (const [name, address] of Object.entries(ADDRESSES)) await hosts.add(name, address);
      const type = (host: string, line: string) => {
        const user = [`--reuid=${SERVICE_USER}`, `--regid=${SERVICE_USER}`, "--clear-groups"];
        const script = line.includes("&&") ? line : `exec ${line}`;
        const shell = ["sh", "-c", script.replace(/\bkeva /g, `"${BINARY}" `)];
        return hosts.start(
          host,
          "setpriv",
          ...user,
          "env",
          "-i",
          `HOME=${home}`,
          "PATH=/usr/bin:/bin",
          ...shell,
        );
      };
      const typed = async (host: string, line: string) => {
        const command = type(host, line);
        assert.equal((await command.end()).code, 0, command.text);
        return command.text;
      };

      const page = Deno.readTextFileSync(`${ROOT}/docs/cluster.md`);
      const lines = [...page.matchAll(/^(\w+)\$ (keva [^#\n]+)/gm)].slice(0, 4);
      const [init = "", join2 = "", join3 = "", login = ""] = lines.map(([, , line]) =>
        line as string
      );
      assert.deepEqual(lines.map(([, host]) => host), Object.keys(ADDRESSES));
      const founder = type("host1", init);
      const printed = async (line: string) => {
        const [, invitation] = await founder.line(
          new RegExp(`^  ${line.split(" ", 2).join(" ")} (\\S+)$`),
        );
        return line.replace("INVITATION", invitation as string);
      };
      const joined = [type("host2", await printed(join2)), type("host3", await printed(join3))];
      for (const node of joined) await node.line(/has all data and is a voter/);
      await typed("laptop", await printed(login));
      assert.match(await typed("laptop", "keva status"), /All 3 nodes are up/);
      await typed(
        "laptop",
        "keva token create app --role admin --out token && keva ca show > ca.pem",
      );
      const token = Deno.readTextFileSync(`${home}/token`).trim();
      await checkClients(hosts, token);
      await checkStrangers(hosts);
      assert.match(
        await typed("host1", `keva drain -w keva-data/${Deno.hostname()} --timeout 60`),
        /is safe to stop/,
      );
    } finally {
      await hosts.close();
      await Deno.remove(home, { recursive: true });
    }
  },
);

/** Each client succeeds with the authority of the cluster, and fails without it. */
async function checkClients(hosts: Hosts, token: string): Promise<void> {
  const [one, two, three] = Object.values(ADDRESSES).map((address) => `https://${address}:3801`);
  const bearer = `Bearer ${token}`;
  const clients: [trust: string, ...command: string[]][] = [
    ["CURL_CA_BUNDLE", "curl", "-sS", "-H", `Authorization: ${bearer}`, one + GREETING],
    ["ETCDCTL_CACERT", "etcdctl", `--endpoints=${two}`, `--user=app:${token}`, "get", "greeting"],
    ["SSL_CERT_FILE", "/usr/bin/python3", "-c", READ_IN_PYTHON, three + GREETING, bearer],
    ["NODE_EXTRA_CA_CERTS", "node", "-e", READ_IN_NODE, two + GREETING, bearer],
    ["DENO_CERT", Deno.execPath(), "eval", "--unstable-kv", USE_DENO_KV, `${three}/deno/shop`],
  ];
  await Promise.all(clients.map(async ([trust, ...command]) => {
    const env = [
      "env",
      `DENO_KV_ACCESS_TOKEN=${token}`,
      "ETCDCTL_DIAL_TIMEOUT=60s",
      "ETCDCTL_COMMAND_TIMEOUT=60s",
    ];
    const trusting = hosts.start("laptop", ...env, `${trust}=ca.pem`, ...command);
    assert.equal((await trusting.end()).code, 0, trusting.text);
    assert.match(trusting.text, /^hello$/m);
    // etcdctl and Deno KV try again and again, so their attempts are not waited for.
    if (trust === "ETCDCTL_CACERT" || trust === "DENO_CERT") return;
    const doubting = hosts.start("laptop", ...env, ...command);
    assert.notEqual((await doubting.end()).code, 0);
    assert.match(doubting.text, /certificate/i);
  }));
}

async function checkStrangers(hosts: Hosts): Promise<void> {
  const json = ["-H", "Content-Type: application/json", "-d", "{}"];
  // A node chooses HTTP/1.1 if the client offers it.
  const http2 = ["--http2-prior-knowledge", "--no-alpn"];
  const grpc = [...http2, "-H", "Content-Type: application/grpc", "-H", "TE: trailers", "-d", ""];
  const [http, unauthenticated] = [/^HTTP\/[\d.]+ 401/, /^grpc-status: 16/m];
  // The answer of etcd itself to callers without a token.
  const etcd = /etcdserver: user name is empty/;
  const requests: [path: string, flags: string[], refusal: RegExp][] = [
    [GREETING, [], http],
    [GREETING, http2, http],
    ["/metrics", [], http],
    ["/v0/kv/key/greeting", [], http],
    ["/key/greeting", [], http],
    ["/v3/kv/range", json, etcd],
    ["/deno/shop", json, http],
    ["/etcdserverpb.KV/Range", grpc, etcd],
    ["/dkv.v0.KVStore/Get", grpc, unauthenticated],
    ["/api.KV/Get", grpc, unauthenticated],
  ];
  for (const address of Object.values(ADDRESSES).slice(0, 3)) {
    await Promise.all(requests.map(async ([path, flags, refusal]) => {
      const url = `https://${address}:3801${path}`;
      const curl = hosts.start("laptop", "curl", "-sSi", "--cacert", "ca.pem", ...flags, url);
      await curl.end();
      assert.match(curl.text, refusal, `${url}: ${curl.text}`);
    }));
  }
}
