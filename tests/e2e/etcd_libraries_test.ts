/** The usual libraries for etcd in Python and in Node, and gRPC for Java, on three nodes of Keva. */

import assert from "node:assert/strict";
import { ROOT } from "../../tools/paths.ts";
import { PYTHON_ETCD3 } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { clusterTest, PATIENT } from "./support/cluster.ts";
import { buildGrpcClient, GRPC_CLIENT_ARGS, GRPC_JAVA } from "./support/java.ts";
import { textOf } from "./support/kv.ts";
import { printed, RunningProcess } from "./support/process.ts";

const PROGRAMS = `${ROOT}/tests/e2e/etcd_clients`;

clusterTest("python3-etcd3: keys, transactions, watches, leases, a lock and members", {
  ...PATIENT,
  needs: [PYTHON_ETCD3],
}, async ({ cluster }) => {
  await cluster.start();
  const followers = await cluster.followers();
  const ports = followers.map(({ userPort }) => String(userPort));
  // This library has one endpoint and repeats no call, so a drained node has to serve it.
  assert.equal((await cluster.keva(["drain", followers[0]!.name])).code, 0);
  const args = [`${PROGRAMS}/python_etcd3.py`, ...ports];
  assert.equal((await printed("/usr/bin/python3", { args })).trim(), (await cluster.leader()).name);
});

clusterTest("python3-etcd3: renewals that are under way outlast a drain", {
  ...PATIENT,
  needs: [PYTHON_ETCD3],
}, async ({ cluster }) => {
  await cluster.start();
  const { name, userPort } = (await cluster.followers())[0]!;
  const program = `import etcd3
client = etcd3.client("127.0.0.1", ${userPort})
lease = client.lease(600)
client.put("renewing", "yes")
while client.get("renewing")[0]:
    for _ in range(50): assert lease.refresh()[0].TTL > 0`;
  const drainRepeatedly = async () => {
    await until("the program", async () => (await cluster.keva(["get", "renewing"])).code === 0);
    for (const flags of [[], ["--undo"], [], ["--undo"], []]) {
      assert.equal((await cluster.keva(["drain", name, ...flags])).code, 0);
    }
    await cluster.keva(["delete", "renewing"]);
  };
  await Promise.all([printed("/usr/bin/python3", { args: ["-c", program] }), drainRepeatedly()]);
});

clusterTest("npm's etcd3: keys, watches, leases, locks, transactions and an election", {
  ...PATIENT,
  settings: `[access]\nclients = "authenticated"\n${PATIENT.settings}`,
}, async ({ cluster }) => {
  await cluster.start();
  const { data, endpoint } = cluster.node("n1");
  const operator = ["--token-file", `${data}/operator.token`, "--endpoints", endpoint];
  const token = textOf(
    (await cluster.keva(["token", "create", "js", "--prefix", "*", ...operator])).stdout,
  ).trim();
  const program = `${PROGRAMS}/npm_etcd3.ts`;
  const args = [program, token, ...cluster.nodes.map(({ endpoint }) => endpoint)];
  assert.equal(await printed("node", { args }), "3");
});

clusterTest("gRPC for Java notices no node that is drained, restarts or is removed", {
  ...PATIENT,
  needs: GRPC_JAVA,
}, async ({ cluster }) => {
  const cwd = cluster.directory;
  await buildGrpcClient(cwd);
  Deno.writeTextFileSync(`${cwd}/token`, "");
  await cluster.start();
  const ENDPOINTS = cluster.nodes.map(({ userPort }) => `http://127.0.0.1:${userPort}`).join();
  const env = { ENDPOINTS, INSTANCE: "app", ROUND_MS: "400" };
  const client = new RunningProcess("java", { args: GRPC_CLIENT_ARGS, cwd, env });
  const goesOn = async () => {
    for (const job of ["write", "write", "write", "watch", "registered"]) {
      await client.line(RegExp(`^ok ${job}|^[a-z]+: `), { from: client.lines.length });
    }
    assert.deepEqual(client.lines.filter((line) => /^[a-z]+: /.test(line)), []);
  };
  const run = async (...args: string[]) => {
    const { code, stderr } = await cluster.keva([...args, "--timeout", "60"]);
    assert.equal(code, 0, stderr);
    await goesOn();
  };
  try {
    await goesOn();
    // With `pick_first`, the client uses the first node that accepts its connection.
    const first = cluster.node("n1");
    await run("drain", "n1");
    await run("drain", "n1", "--undo");
    await run("drain", "n1");
    await first.stop();
    await goesOn();
    first.start();
    await first.ready();
    await run("member", "remove", "n2");
    await cluster.node("n2").running.end();
    await goesOn();
  } finally {
    await client.kill();
  }
});
