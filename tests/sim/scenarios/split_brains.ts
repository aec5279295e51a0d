/**
 * The founders of a cluster return on empty or older disks, and take writes while they cannot reach
 * the other nodes. The two sides meet while some nodes are down. Once all are up, exactly one history
 * is served. If both sides have got new members, an operator must choose, so none is.
 */

import assert from "node:assert/strict";
import type { SeededRandom } from "../../support/seeded_random.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { LARGE_MACHINE } from "../../support/sim_host.ts";
import type { Trace } from "../trace.ts";

/** Nodes without a link call each other within this time, and those that give way have stopped. */
const SETTLE_MS = 15_000;

export async function runSplitBrains(random: SeededRandom, trace: Trace): Promise<void> {
  const isEmptied = random.chance(1, 2);
  const founders = random.chance(1, 2) ? ["n1"] : ["n1", "n2"];
  const hasGrown = isEmptied || founders.length === 1;
  const bothGrow = hasGrown && !isEmptied && random.chance(3, 4);
  const others = hasGrown ? ["n3", "n4", "n5"] : ["n3"];
  const cluster = await SimCluster.started({
    machine: LARGE_MACHINE,
    nodes: hasGrown ? founders.length : 3,
    seed: random.below(2 ** 32),
    isKeyed: random.chance(1, 2),
    conditions: { delayMsMin: 0, delayMsMax: random.between(1, 20) },
    onLog: (id, line) => trace.add(id, line),
  });
  const write = async (side: string) => {
    await cluster.ready();
    // Which side gives way can depend on the terms.
    if (random.chance(1, 2)) cluster.node(await cluster.leader()).parts.raft.transfer();
    await cluster.clock.advance(1_000);
    for (let left = random.between(1, 6); left > 0; left--) {
      assert.ok((await cluster.put("n1", "side", side)).ok);
    }
    await cluster.clock.advance(2_000);
  };
  await write("common");
  const copies = new Map(founders.map((id) => [id, cluster.disk(id).afterCrash("drop")]));
  if (hasGrown) { for (const id of others) await cluster.grow(id, "n1"); }
  await write("first");

  for (const id of cluster.ids) cluster.crash(id);
  for (const [id, copy] of copies) {
    if (isEmptied) cluster.wipe(id);
    else cluster.copyTo(id, copy);
    await cluster.start(id);
  }
  await write("second");
  if (bothGrow) await cluster.grow("n6", "n1");

  const absent = cluster.ids.filter((id) => id !== "n1" && id !== "n3" && random.chance(2, 3));
  for (const id of absent) cluster.crash(id);
  for (const group of [others.filter((id) => !absent.includes(id)), absent]) {
    trace.add("sim", `[${group}] start`);
    for (const id of group) await cluster.start(id);
    await cluster.clock.advance(SETTLE_MS);
  }
  const served = new Set<string | undefined>();
  for (const id of cluster.running) {
    const side = await cluster.get(id, "side");
    if (typeof side !== "object") served.add(side);
  }
  assert.equal(served.size, bothGrow ? 0 : 1, `the nodes serve the histories [${[...served]}]`);
}
