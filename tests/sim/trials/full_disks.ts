/**
 * The disks of some or all nodes of a healthy cluster become full, and stay full while clients
 * write. All nodes must always answer reads. When all disks are full, the power fails too.
 * Reads are then expected only from an odd number of nodes without a missing one.
 */

import assert from "node:assert/strict";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import type { Nemesis } from "../faults/nemesis.ts";

export type FullDisksOptions = {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  readonly nemesis: Nemesis;
  /** Repeats `attempt` until it returns true. Fails after a time limit. */
  readonly served: (what: string, attempt: () => Promise<boolean>) => Promise<void>;
};

const WRITES = 8;
/** All writes together exceed the preallocated room of a log. */
const VALUE = "x".repeat(40_000);

export async function bearFullDisks(options: FullDisksOptions): Promise<void> {
  const { cluster, random, nemesis, served } = options;
  const { running } = cluster;
  const all = random.chance(1, 3);
  const full = running.filter(() => all || random.chance(1, 2));
  nemesis.fill(full);
  const majority = Math.floor(cluster.ids.length / 2) + 1;
  const mustStore = running.length - full.length >= majority;
  const written = new Map<string, string>();
  for (let count = 1; count <= WRITES; count++) {
    const id = running[random.below(running.length)] as string;
    const key = `full/${count}`;
    if (mustStore) {
      await served(`${id} writes while [${full}] are full`, async () => {
        return (await cluster.put(id, key, VALUE)).ok;
      });
      written.set(key, VALUE);
    } else if ((await cluster.put(id, key, VALUE, 1_000)).ok) written.set(key, VALUE);
    await assertReadable(options, written);
  }
  if (!all || running.some((id) => cluster.node(id).consensus.isBootstrapping)) return;
  nemesis.blackoutOnFullDisks();
  await served("all nodes start on full disks", () => {
    return Promise.resolve(cluster.running.length === running.length);
  });
  // The shorter logs must be enough for an election, since what only the longer ones have finds no space.
  if (running.length >= 2 * majority - 1) await assertReadable(options, written);
}

async function assertReadable(
  { cluster, served }: FullDisksOptions,
  written: ReadonlyMap<string, string>,
): Promise<void> {
  const [key, value] = [...written].at(-1) ?? ["full/none", undefined];
  for (const id of cluster.running) {
    await served(`${id} reads while disks are full`, async () => {
      const answer = await cluster.get(id, key);
      if (typeof answer === "object") return false;
      assert.ok(answer === value, `${id} has another value under ${key}`);
      return true;
    });
  }
}
