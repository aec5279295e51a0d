/**
 * One node of a healthy cluster loses a change of a record in memory, which no client notices. The
 * nodes must find out which one it is, and replace its data.
 */

import type { SeededRandom } from "../../support/seeded_random.ts";
import { loseRecord } from "../../support/lost_command.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import { utf8 } from "../../../src/base/mod.ts";

export type WrongDataOptions = {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  /** Repeats `attempt` until it returns true. Fails after a time limit. */
  readonly served: (what: string, attempt: () => Promise<boolean>) => Promise<void>;
};

const TIMEOUT_MS = 5_000;

export async function loseAndReplaceData(
  wrong: string,
  { cluster, random, served }: WrongDataOptions,
): Promise<void> {
  const others = cluster.running.filter((id) => id !== wrong);
  const anyOther = () => others[random.below(others.length)] as string;
  const node = cluster.node(wrong);
  loseRecord(node);
  await served("a record is changed", async () => {
    const set = { kind: "setRecord", of: "policy", name: "lost", body: utf8("x") } as const;
    const change = { checks: [], mutations: [set] };
    const deadlineAt = cluster.clock.now() + TIMEOUT_MS;
    return (await cluster.wait(cluster.node(anyOther()).execute(change, deadlineAt))).ok;
  });
  await served(`the wrong data of ${wrong} is found`, async () => {
    await cluster.put(anyOther(), "more", "x", TIMEOUT_MS);
    return node.metrics().timesDiverged > 0;
  });
  await served(`${wrong} has the right data`, async () => {
    await cluster.put(anyOther(), "more", "x", TIMEOUT_MS);
    return node.outage === null;
  });
}
