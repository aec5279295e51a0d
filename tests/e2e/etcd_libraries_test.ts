/** The usual libraries for etcd in Python and in Node, on three nodes of Keva. */

import assert from "node:assert/strict";
import { ROOT } from "../../tools/paths.ts";
import { PYTHON_ETCD3 } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { clusterTest, PATIENT } from "./support/cluster.ts";
import { textOf } from "./support/kv.ts";
import { printed } from "./support/process.ts";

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
