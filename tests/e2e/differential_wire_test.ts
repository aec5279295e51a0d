/** Compares headers, trailers, the ends of streams and unasked responses with those of etcd. */

import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { ROOT } from "../../tools/paths.ts";
import { ETCD } from "../support/needs.ts";
import { freePort } from "../support/ports.ts";
import type { WireJob, WireReport } from "./differential/wire.ts";
import { type Cluster, clusterTest, type Node, PATIENT } from "./support/cluster.ts";
import { Etcd } from "./support/etcd.ts";
import { printed } from "./support/process.ts";

/** The differences that the manual lists: the calls, and what Keva sends for them. */
const INTENDED: readonly (readonly [call: RegExp, keva: RegExp])[] = [
  [
    /^JSON (?!MemberList).* without a token/,
    /^head 400 connection=close .* 3 etcdserver: user name is empty/,
  ],
  [
    /^JSON (?!MemberList).* an old token/,
    /^head 401 connection=close .* www-authenticate=.* 16 etcdserver: invalid auth token/,
  ],
  [/(Watch|KeepAlive) without a token/, /^head [^|]*user name is empty grpc-status=3 /],
  [/(Watch|KeepAlive) with an old token/, /^head [^|]*invalid auth token grpc-status=16 /],
  [/KeepAlive without permission/, /etcdserver: permission denied/],
  [/^JSON Watch at a stop/, /^error 14 etcdserver: server stopped \| trailers +\| complete$/],
  [/^(gRPC|Go) .* at a stop/, /^trailers [^|]* grpc-status=14 \| complete$/],
  [/^gRPC LeaseKeepAlive that needs/, /no leader grpc-status=14/],
  [/^Go LeaseKeepAlive that needs/, /no connection available grpc-status=14/],
];

async function assertAlike(
  { directory }: Cluster,
  jobs: [etcd: WireJob, keva: WireJob],
): Promise<void> {
  const program = `${ROOT}/tests/e2e/differential/wire.ts`;
  const [etcd = {}, keva = {}]: WireReport[] = await Promise.all(
    jobs.map(async (job) =>
      JSON.parse(await printed("node", { args: [program, JSON.stringify(job)], cwd: directory }))
    ),
  );
  const differences = Object.entries(keva).flatMap(([call, seen]) => {
    const intended = INTENDED.find(([calls]) => calls.test(call))?.[1];
    if (intended?.test(seen.join(" | ")) ?? isDeepStrictEqual(seen, etcd[call])) return [];
    return [`${call}\n  etcd: ${etcd[call]?.join(" | ")}\n  Keva: ${seen.join(" | ")}`];
  });
  assert.ok(differences.length === 0, differences.join("\n"));
}

clusterTest("differential: calls, errors, authentication and a stop look as in etcd", {
  ...PATIENT,
  nodes: 1,
  needs: [ETCD],
}, async ({ cluster }) => {
  await using etcd = await Etcd.start();
  await cluster.start();
  const node = await cluster.leader();
  await assertAlike(cluster, [
    { scenario: "serving", endpoint: etcd.endpoint, pid: etcd.process.pid },
    { scenario: "serving", endpoint: node.endpoint, pid: node.running.pid },
  ]);
  await node.running.end();
});

clusterTest("differential: a node without a leader looks as in etcd", {
  nodes: 2,
  settings: "[limits]\nrequest_timeout_ms = 500\n",
  needs: [ETCD],
}, async ({ cluster }) => {
  await using etcd = await Etcd.start();
  await cluster.start();
  const [node, other] = cluster.nodes as [Node, Node];
  await assertAlike(cluster, [
    {
      scenario: "leaderless",
      endpoint: etcd.endpoint,
      absentPeer: `http://127.0.0.1:${freePort()}`,
    },
    { scenario: "leaderless", endpoint: node.endpoint, pid: other.running.pid },
  ]);
});
