/** Seeds that fail are reported once, and those that work are not. */

import assert from "node:assert/strict";
import type { MemberParts } from "../../../src/node/members/parts.ts";
import { Seeds } from "../../../src/node/members/seeds.ts";
import type { Seed } from "../../../src/node/core/options.ts";
import { SimCluster } from "../../support/sim_cluster.ts";

const MINUTE_MS = 60_000;
/** The simulated network has no SRV records. */
const TYPO = { host: "_typo._tcp.example" };

async function withSeeds(seeds: Seed[], isKeyed = false): Promise<SimCluster> {
  const cluster = await SimCluster.started({ nodes: 3, isKeyed });
  cluster.seeds = seeds;
  await cluster.stop("n1");
  await cluster.start("n1");
  cluster.seeds = [];
  return cluster;
}

function seedLines(cluster: SimCluster, id = "n1"): string[] {
  return (cluster.logged.get(id) ?? []).filter((line) => line.startsWith("a seed"));
}

for (const isKeyed of [false, true]) {
  const keys = isKeyed ? "with keys" : "without keys";

  Deno.test(`seeds ${keys}: wrong ones are reported once, before they are needed`, async () => {
    const cluster = await withSeeds([TYPO, { host: "n2", port: 9 }], isKeyed);
    const problems = [
      "seed _typo._tcp.example cannot be resolved: it has no records",
      "seed n2:9: no other member answers at n2:9",
    ];
    const lines = problems.map((reason) => `a seed does not work ${JSON.stringify({ reason })}`);
    await cluster.clock.advance(MINUTE_MS / 4);
    assert.deepEqual(seedLines(cluster), lines);
    assert.deepEqual(cluster.node("n1").status().seedProblems, problems);
    cluster.crash("n3");
    await cluster.clock.advance(15 * MINUTE_MS);
    assert.deepEqual(seedLines(cluster), lines);
  });

  Deno.test(`seeds ${keys}: those of members are not reported, also if they are down`, async () => {
    const cluster = await withSeeds([{ host: "n1" }, { host: "n2" }, { host: "n3" }], isKeyed);
    await cluster.clock.advance(MINUTE_MS);
    cluster.crash("n3");
    await cluster.clock.advance(MINUTE_MS);
    assert.deepEqual(seedLines(cluster), []);
    assert.equal(cluster.node("n1").status().seedProblems, undefined);
  });
}

Deno.test("seeds: the key of the member that is known at an address is tried first", async () => {
  const cluster = await withSeeds([{ host: "10.0.0.2" }, { host: "10.0.0.3" }], true);
  for (const id of ["n2", "n3"]) cluster.crash(id);
  await cluster.clock.advance(MINUTE_MS);
  const tried: string[] = [];
  const parts = cluster.node("n1").parts as unknown as MemberParts;
  // The lookup of n3 never ends, which must not hold up the search.
  const resolve = (host: string) =>
    host === "n3" ? new Promise(() => {}) : Promise.resolve([host.replace("n", "10.0.0.")]);
  Object.assign(parts.node.ports.network, { resolve });
  new Seeds(parts, (peers, { host }) => {
    tried.push(`${host}: ${peers.toReversed()}`);
    return Promise.resolve(true);
  }).search();
  await cluster.clock.advance(2_000);
  assert.deepEqual(tried.sort(), ["10.0.0.2: n2,n3", "10.0.0.3: n3,n2"]);
});

Deno.test("seeds: one that fails again and again does not flood the log", async () => {
  const cluster = await withSeeds([{ host: "alias" }]);
  let isKnown = false;
  const resolve = (host: string) =>
    Promise.resolve(host !== "alias" ? [host] : isKnown ? ["n2"] : []);
  Object.assign(cluster.node("n1").parts.node.ports.network, { resolve });
  cluster.crash("n3");
  for (let round = 0; round < 3; round++) {
    isKnown = false;
    await cluster.clock.advance(MINUTE_MS / 2);
    assert.equal(cluster.node("n1").status().seedProblems?.length, 1);
    isKnown = true;
    await cluster.clock.advance(1.5 * MINUTE_MS);
    assert.equal(cluster.node("n1").status().seedProblems, undefined);
  }
  const events = seedLines(cluster).map((line) => line.split(" {")[0]);
  assert.deepEqual(events, ["a seed does not work", "a seed works again"]);
});

Deno.test("seeds: a node that cannot join names those that have failed", async () => {
  const cluster = await SimCluster.started({ nodes: 1 });
  const { memberOperations } = cluster.node("n1");
  const invited = await cluster.wait(memberOperations.invite("n2", cluster.terms(5_000)));
  assert.ok(invited.ok);
  cluster.crash("n1");
  cluster.seeds = [TYPO, { host: "elsewhere" }];
  const joined = await cluster.wait(cluster.join("n2", invited.value.invitation.reveal()));
  assert.ok(!joined.ok);
  assert.match(joined.error.reason, /; seed elsewhere: .*; seed _typo\S+ cannot be resolved/);
  assert.equal(seedLines(cluster, "n2").length, 1);
});

Deno.test("seeds: the address of a removed member is not reported", async () => {
  const cluster = await SimCluster.started({ nodes: 3 });
  await cluster.grow("n4", "n1");
  cluster.scrap("n4");
  const { memberOperations } = cluster.node("n1");
  assert.ok((await cluster.wait(memberOperations.remove("n4", cluster.terms(MINUTE_MS)))).ok);
  cluster.seeds = [{ host: "n4" }, { host: "n4", port: 9 }];
  await cluster.stop("n1");
  await cluster.start("n1");
  await cluster.clock.advance(MINUTE_MS);
  assert.deepEqual(cluster.node("n1").status().seedProblems, [
    "seed n4:9: no other member answers at n4:9",
  ]);
  assert.equal(seedLines(cluster).length, 1);
});
