import assert from "node:assert/strict";
import { SimCluster } from "../../support/sim_cluster.ts";

const MIB = 2 ** 20;

Deno.test("a node frees what a restore has left before it loads its state", async () => {
  const machine = { diskBytes: 2 ** 40, memoryBytes: 256 * MIB, garbageBytes: 150 * MIB };
  const cluster = new SimCluster({ nodes: 1, machine });
  await cluster.start("n1");
  assert.equal(cluster.host("n1").process.privateBytes?.(), 0);
});
