/** `Deno.openKv` and `@deno/kv` with a cluster. */

import assert from "node:assert/strict";
import { type AddressInfo, connect, createServer } from "node:net";
import { ROOT } from "../../tools/paths.ts";
import { PATIENCE_MS, pause } from "../support/wait.ts";
import { BROWSER, openBrowser } from "./browser/chromium.ts";
import { freePorts } from "../support/ports.ts";
import { type Cluster, clusterTest, type Node } from "./support/cluster.ts";
import { textOf } from "./support/kv.ts";
import { forNode } from "./support/node_program.ts";
import { output, printed, RunningProcess } from "./support/process.ts";
import { clientTls, newCertificates, replaceFile, TLS, writePair } from "./support/tls.ts";

const DENO = Deno.execPath();
const RUN = ["run", "-A", "--no-check", "--unstable-kv"];
const CLIENT = `${ROOT}/tests/e2e/deno_kv/client.ts`;
const env = { DENO_KV_ACCESS_TOKEN: "none", NO_COLOR: "1" };
const KILLS = Number(Deno.env.get("E2E_LEADER_KILLS") ?? 4);
const KILL_INTERVAL_MS = 2_500;

function script(url: string, code: string): string[] {
  return ["eval", "--unstable-kv", `const kv = await Deno.openKv("${url}"); ${code}`];
}

clusterTest(
  "Deno KV: both clients get the results of the local database",
  {},
  async ({ cluster }) => {
    await cluster.start();
    const [leader, [follower]] = [await cluster.leader(), await cluster.followers() as [Node]];
    const results = async (command: string, ...args: string[]): Promise<Record<string, string>> =>
      JSON.parse(await printed(command, { args, env }));
    const program = await forNode(CLIENT, cluster.directory);
    const [local, ...remote] = await Promise.all([
      results(DENO, ...RUN, CLIENT, "cases", ":memory:"),
      results(DENO, ...RUN, CLIENT, "cases", `http://${follower.endpoint}/deno/a`),
      results("node", program, "cases", `http://${leader.endpoint}/deno/a.b/`),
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

clusterTest(
  "Deno KV: no increment is lost or doubled while leaders are killed",
  {},
  async ({ cluster }) => {
    await cluster.start();
    await using balancer = await loadBalancer(cluster);
    const url = `http://127.0.0.1:${balancer.port}/deno/counts`;
    const clients = [
      new RunningProcess(DENO, { args: [...RUN, CLIENT, "count", url], env }),
      new RunningProcess("node", {
        args: [await forNode(CLIENT, cluster.directory), "count", url],
        env,
      }),
    ];
    try {
      for (const client of clients) await client.line(/^watched [1-9]/);
      for (let kill = 0; kill < KILLS; kill++) {
        const leader = await cluster.leader();
        await leader.kill();
        leader.start();
        await Promise.all([cluster.ready(), pause(KILL_INTERVAL_MS)]);
      }
      const stop = `await kv.set(["stop"], true);
      console.log((await kv.getMany([["counter"], ["sum"]])).map(({ value }) => value).join())`;
      const stored = await printed(DENO, { args: script(url, stop), env });
      let added = 0;
      for (const client of clients) added += Number((await client.line(/^added (\d+)/))[1]);
      console.log(`${added} increments, ${KILLS} leaders killed`);
      assert.equal(stored, `${added},${added}\n`);
      for (const client of clients) await client.line(new RegExp(`^watched ${added}$`));
    } finally {
      await Promise.all(clients.map((client) => client.kill()));
    }
  },
);

/** Passes each connection on to the next node. */
async function loadBalancer({ nodes }: Cluster): Promise<AsyncDisposable & { port: number }> {
  let count = 0;
  const server = createServer({ noDelay: true }, (client) => {
    const { userPort: port } = nodes[count++ % nodes.length] as Node;
    const node = connect({ host: "127.0.0.1", port, noDelay: true });
    for (const [from, to] of [[client, node], [node, client]] as const) {
      from.on("error", () => {}).on("close", () => to.destroy()).pipe(to);
    }
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return {
    port: (server.address() as AddressInfo).port,
    [Symbol.asyncDispose]: () => new Promise((resolve) => server.close(() => resolve())),
  };
}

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
