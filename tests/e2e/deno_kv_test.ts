/** `Deno.openKv` and `@deno/kv` with a cluster. */

import assert from "node:assert/strict";
import { ROOT } from "../../tools/paths.ts";
import { freePorts } from "../support/ports.ts";
import { PATIENCE_MS } from "../support/wait.ts";
import { BROWSER, openBrowser } from "./browser/chromium.ts";
import { CLIENT, DENO, env, RUN, script } from "./deno_kv/counters.ts";
import { clusterTest, type Node } from "./support/cluster.ts";
import { textOf } from "./support/kv.ts";
import { output, printed, RunningProcess } from "./support/process.ts";
import { clientTls, newCertificates, replaceFile, TLS, writePair } from "./support/tls.ts";

clusterTest(
  "Deno KV: both clients get the results of the local database",
  {},
  async ({ cluster }) => {
    await cluster.start();
    const [leader, [follower]] = [await cluster.leader(), await cluster.followers() as [Node]];
    const results = async (command: string, ...args: string[]): Promise<Record<string, string>> =>
      JSON.parse(await printed(command, { args, env }));
    const [local, ...remote] = await Promise.all([
      results(DENO, ...RUN, CLIENT, "cases", ":memory:"),
      results(DENO, ...RUN, CLIENT, "cases", `http://${follower.endpoint}/deno/a`),
      results("node", CLIENT, "cases", `http://${leader.endpoint}/deno/a.b/`),
    ]);
    assert.equal(Object.values(local).filter((result) => result === '"refused"').length, 3);
    console.log(`cases: ${remote.map((one) => Object.keys(one).length).join(" and ")}`);
    for (const one of remote) {
      assert.ok(Object.keys(one).length >= 200);
      const differences = Object.entries(one).filter(([name, result]) => result !== local[name])
        .map(([name, result]) => [name, result.slice(-300), local[name]?.slice(-300)]);
      assert.deepEqual(differences, []);
    }
  },
);

clusterTest(
  "Deno KV: the documented program, expiry, and keys for the command line",
  { nodes: 1 },
  async ({ cluster }) => {
    await cluster.start();
    const { endpoint } = cluster.node("n1");
    const [, code = ""] =
      /```ts\n(.*?)```/s.exec(Deno.readTextFileSync(`${ROOT}/docs/deno_kv.md`)) ?? [];
    const expiry = `await kv.set(["short"], 1, { expireIn: 300 });
    for await (const [{ value }] of kv.watch([["short"]])) if (value === null) break;`;
    const args = ["eval", "--unstable-kv", code.replace("127.0.0.1:3801", endpoint) + expiry];
    assert.equal(await printed(DENO, { args, env }), "{ price: 3 }\n");
    assert.match(
      textOf((await cluster.keva(["list", "deno/shop/"])).stdout),
      /^[^\n]*products.*tea.*\n$/,
    );
  },
);

const certificates = await newCertificates("deno");

clusterTest("Deno KV: HTTPS, a policy for one database, and a revoked token", {
  nodes: 1,
  settings: `${TLS}[access]\nclients = "authenticated"\npolicy = "policy.csv"\n`,
  tls: clientTls(certificates, [certificates.ca]),
}, async ({ cluster }) => {
  const ca = `${cluster.directory}/ca.pem`;
  writePair(cluster, "server", certificates.server);
  replaceFile(ca, certificates.ca.certificate);
  const rules = [
    "p, web, *, admin",
    "p, shop, deno/shop/, produce",
    "p, shop, deno/shop/, consume",
  ];
  replaceFile(`${cluster.directory}/policy.csv`, rules.join("\n"));
  await cluster.start();
  const { client, userPort } = cluster.node("n1");
  const made = await client.request("POST", "/v1/tokens", {
    body: new TextEncoder().encode('{"name":"shop"}'),
  });
  const { token } = JSON.parse(textOf(made.body));
  const as = (token: string, name: string, code: string) => ({
    args: script(`https://localhost:${userPort}/deno/${name}`, code),
    env: { ...env, DENO_KV_ACCESS_TOKEN: token, DENO_CERT: ca },
  });
  const watching = "for await (const [{ value }] of kv.watch([[1]])) console.log(value)";
  for (
    const [options, reason] of [
      [as("wrong", "shop", "await kv.get([1])"), /Set DENO_KV_ACCESS_TOKEN/],
      [as("none", "shop", "await kv.get([1])"), /Set DENO_KV_ACCESS_TOKEN/],
      [as(token, "shop2", "await kv.get([1])"), /the permission .*read/],
      [as(token, "shop2", "await kv.set([1], 1)"), /the permission .*write/],
      [as(token, "shop2", watching), /the permission .*watch/],
    ] as const
  ) assert.match((await output(DENO, options)).stderr, reason);

  const watcher = new RunningProcess(
    DENO,
    as(token, "shop", `await kv.set([1], "one"); ${watching}`),
  );
  try {
    await watcher.line(/^one$/);
    assert.equal((await client.request("DELETE", "/v1/tokens?name=shop")).status, 200);
    assert.equal((await watcher.end()).code, 1);
    assert.match(watcher.lines.join(), /Set DENO_KV_ACCESS_TOKEN/);
  } finally {
    await watcher.kill();
  }
});

clusterTest("Deno KV: the visit counter works with a file and with a cluster", {
  needs: [BROWSER],
}, async ({ cluster }) => {
  await cluster.start();
  const context = await openBrowser(`${cluster.directory}/profile`);
  const servers: RunningProcess[] = [];
  try {
    for (
      const database of [
        `${cluster.directory}/visits.db`,
        `http://${cluster.node("n2").endpoint}/deno/visits`,
      ]
    ) {
      const args = [...RUN, `${ROOT}/examples/visit_counter.ts`, database, `${freePorts(1)}`];
      const server = new RunningProcess(DENO, { args, env });
      servers.push(server);
      const [url] = await server.line(/http:\S+/);
      const pages = [await context.newPage(), await context.newPage()] as const;
      for (const [at, page] of pages.entries()) {
        await page.goto(url);
        await pages[0].getByText(`Visits: ${at + 1}`).waitFor({ timeout: PATIENCE_MS });
      }
    }
  } finally {
    await context.close();
    await Promise.all(servers.map((server) => server.kill()));
  }
});
