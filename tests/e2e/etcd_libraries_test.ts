/** The usual libraries for etcd in Python and in Node, on three nodes of Keva. */

import assert from "node:assert/strict";
import { ROOT } from "../../tools/paths.ts";
import { PYTHON_ETCD3 } from "../support/needs.ts";
import { clusterTest, PATIENT } from "./support/cluster.ts";
import { textOf } from "./support/kv.ts";
import { forNode } from "./support/node_program.ts";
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

clusterTest("npm's etcd3: keys, watches, leases, locks, transactions and an election", {
  ...PATIENT,
  settings: `[access]\nclients = "authenticated"\n${PATIENT.settings}`,
}, async ({ cluster }) => {
  await cluster.start();
  const { data, endpoint } = cluster.node("n1");
  const operator = ["--token-file", `${data}/operator.token`, "--endpoints", endpoint];
  const token = textOf((await cluster.keva(["token", "create", "js", ...operator])).stdout).trim();
  const program = await forNode(`${PROGRAMS}/npm_etcd3.ts`, cluster.directory);
  const args = [program, token, ...cluster.nodes.map(({ endpoint }) => endpoint)];
  assert.equal(await printed("node", { args }), "3");
});
