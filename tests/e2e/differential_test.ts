/** A short run of the differential test, and the proof that it can fail. */

import assert from "node:assert/strict";
import { ETCD } from "../support/needs.ts";
import { type Fault, FAULTS } from "./differential/faults.ts";
import { comparer } from "./differential/run.ts";
import { clusterTest, PATIENT } from "./support/cluster.ts";
import { Etcd } from "./support/etcd.ts";

/** `deno task differential` tries others. */
const SEED = 1;

/** Rare outcomes, which show that the calls still reach them. */
const OUTCOMES = [
  "Range: etcdserver: mvcc: required revision has been compacted",
  "Range: etcdserver: mvcc: required revision is a future revision",
  "Txn: etcdserver: duplicate key given in txn request",
  "Put: etcdserver: requested lease not found",
  "Compact: ok",
  "Leader: election: no leader",
  "UserGet: ok",
  "Watch: compacted",
  "events",
];

clusterTest("differential: leader and followers answer random calls as etcd does", {
  ...PATIENT,
  needs: [ETCD],
  seed: SEED,
}, async ({ cluster }) => {
  await using etcd = await Etcd.start();
  await cluster.start();
  const compare = comparer(cluster, etcd);
  const { difference, tally } = await compare({ seed: SEED, calls: 2_500 });
  assert.ok(difference === undefined, difference);
  for (const outcome of OUTCOMES) {
    assert.ok(tally[`gRPC ${outcome}`] && tally[`JSON ${outcome}`], `never: ${outcome}`);
  }
});

clusterTest("differential: every planted fault is found", {
  ...PATIENT,
  nodes: 1,
  needs: [ETCD],
  seed: SEED,
}, async ({ cluster }) => {
  await using etcd = await Etcd.start();
  await cluster.start();
  const compare = comparer(cluster, etcd);
  for (const fault of Object.keys(FAULTS) as Fault[]) {
    const { difference = "" } = await compare({ seed: SEED, calls: 5_000, fault });
    assert.match(difference, FAULTS[fault].found, fault);
  }
});
