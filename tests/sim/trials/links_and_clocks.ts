/** Two trials for a healed cluster: links with little bandwidth, and wrong clocks. */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import type { Lifetime } from "../../../src/state/kv/mod.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import type { Nemesis } from "../faults/nemesis.ts";

export type TrialOptions = {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  readonly nemesis: Nemesis;
  /** Repeats `attempt` until it succeeds, and fails if that takes too long. */
  readonly served: (what: string, attempt: () => Promise<boolean>) => Promise<void>;
};

const HOUR_MS = 3_600_000;
/** The longest lifetime that other clients give their items. */
const OTHER_LIFETIMES_MS = 5_000;

/** A value that takes three election timeouts on each link costs no leader. */
export async function bearSlowLinks(options: TrialOptions, bytesPerMs: number): Promise<void> {
  const { cluster, random } = options;
  const { running, network, electionTimeoutMs } = cluster;
  // A leader that still takes its disk for full hands over to the first node with space.
  const isAnyFull = () => running.some((id) => cluster.node(id).status().diskFull);
  if (isAnyFull()) {
    await cluster.clock.until(() => !isAnyFull());
    await cluster.clock.advance(electionTimeoutMs);
  }
  // After a power failure in an earlier trial, a node may have no link to the leader yet.
  await cluster.ready();
  const leader = cluster.node(await cluster.leader());
  const { term } = leader;
  const value = "x".repeat(3 * electionTimeoutMs * bytesPerMs);
  network.set({ bytesPerMs });
  const via = running[random.below(running.length)] as string;
  const written = await cluster.put(via, "slow", value, 50_000);
  await cluster.converged();
  network.set({ bytesPerMs: Infinity });
  assert.ok(written.ok && leader.term === term, "a slow link has cost the leader");
}

/**
 * All nodes start with clocks that are ahead. Later an operator follows clocks that were set. At last,
 * clocks are behind for a while after a real outage.
 */
export async function bearWrongClocks(options: TrialOptions): Promise<void> {
  const { cluster, random, nemesis, served } = options;
  const { clock, running } = cluster;
  const anyNode = () => running[random.below(running.length)] as string;
  const setClocks = (ms: number) => running.forEach((id) => cluster.host(id).wallOffsetMs = ms);
  const restart = (ids: readonly string[], aheadMs: number) => {
    for (const id of ids) nemesis.replaceProcess(id);
    setClocks(aheadMs);
    return clock.until(() => running.every((id) => cluster.isRunning(id)));
  };
  const store = (key: string, lifetime: Lifetime) =>
    served(`${key} is stored`, async () => {
      const [bytes, node] = [utf8(key), cluster.node(anyNode())];
      const put = { kind: "put", key: bytes, value: bytes, contentType: "", lifetime } as const;
      const command = { checks: [], mutations: [put] };
      return (await cluster.wait(node.execute(command, clock.now() + 5_000))).ok;
    });
  const assertOnTime = async (aheadMs: number) => {
    await cluster.ready();
    const isNear = (ms: number) => Math.abs(ms - clock.wallTime() - aheadMs) < 120_000;
    await served("cluster time is that of the clocks", () =>
      Promise.resolve(running.every((id) => {
        const { state, clusterTimeMs } = cluster.node(id);
        return isNear(clusterTimeMs) && isNear(state.timeMs) && state.timeSetting.move === null;
      })));
    await cluster.converged();
    for (const key of ["before", "meanwhile"]) {
      const { expiresMs = NaN } = cluster.node(anyNode()).state.find(utf8(key)) ?? {};
      assert.ok(isNear(expiresMs - HOUR_MS), `the item "${key}" has not kept its lifetime`);
    }
  };
  const sync = () =>
    served("cluster time is set", async () => {
      const node = cluster.node(anyNode());
      const deadlineAt = clock.now() + 5_000;
      return (await cluster.wait(node.linearize(deadlineAt))).ok &&
        (await cluster.wait(node.correctTime(deadlineAt))).ok;
    });

  await clock.advance(OTHER_LIFETIMES_MS);
  setClocks(0);
  await sync(); // after the clock jumps of the faults
  await store("before", { afterMs: HOUR_MS });
  await restart(running, random.between(2, 1_000) * HOUR_MS);
  await store("meanwhile", { afterMs: HOUR_MS });
  await cluster.converged();
  await restart(running.filter(() => random.chance(1, 2)), 0);
  await assertOnTime(0);
  const aheadMs = random.between(-1_000, 1_000) * HOUR_MS;
  setClocks(aheadMs);
  await sync();
  await restart(running.filter(() => random.chance(1, 2)), aheadMs);
  await assertOnTime(aheadMs);

  // An outage is simulated by clocks that stay ahead. It is longer than time was ever set back.
  const { setBackMs } = cluster.node(anyNode()).state.timeSetting;
  const rightMs = aheadMs + setBackMs + random.between(4_000, 5_000) * HOUR_MS;
  await restart(running, rightMs);
  // The item is also missing on a node that has not applied its log yet.
  await cluster.ready();
  await cluster.converged();
  await served("the outage has ended all lifetimes", () =>
    Promise.resolve(
      running.every((id) => cluster.node(id).state.find(utf8("meanwhile")) === undefined),
    ));
  await store("before", { afterMs: HOUR_MS });
  await cluster.converged();
  const behindMs = rightMs - random.between(2, 1_000) * HOUR_MS;
  await restart(random.chance(1, 2) ? running : [], behindMs);
  await store("meanwhile", { afterMs: HOUR_MS });
  await assertOnTime(behindMs);
  await restart(random.chance(1, 2) ? running : [], rightMs);
  await assertOnTime(rightMs);
}
