/**
 * A secret is written and replaced, and the history is erased while nodes lose power. When a node
 * says that it is done, no power failure brings the secret back.
 */

import assert from "node:assert/strict";
import { latin1Text } from "../../../src/base/mod.ts";
import { ERASURE } from "../../../src/kv/mod.ts";
import { SUBFOLDERS } from "../../../src/storage/directory/initialise.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import type { SimDisk } from "../../support/sim_disk.ts";
import type { Nemesis } from "../faults/nemesis.ts";

export type ErasuresOptions = {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  readonly nemesis: Nemesis;
  /** Repeats `attempt` until it returns true. Fails after a time limit. */
  readonly served: (what: string, attempt: () => Promise<boolean>) => Promise<void>;
};

const SECRET = "a secret that has leaked";
const TIMEOUT_MS = 5_000;
const REBOOTS_MAX = 3;
const PAUSE_MS_MAX = 2_000;

export async function eraseSecret(
  { cluster, random, nemesis, served }: ErasuresOptions,
): Promise<void> {
  const ids = cluster.running;
  const anyNode = () => ids[random.below(ids.length)] as string;
  for (const value of [SECRET, "replaced"]) {
    await served(
      "a secret is written",
      async () => (await cluster.put(anyNode(), "secret", value)).ok,
    );
  }
  let revision = 0;
  await served("the history is erased", async () => {
    const node = cluster.node(anyNode());
    const command = ERASURE.update(node.state, null);
    const done = await cluster.wait(node.execute(command, cluster.clock.now() + TIMEOUT_MS));
    if (done.ok && done.value.kind === "writeApplied") revision = done.value.revision;
    return revision > 0;
  });
  for (let left = random.below(REBOOTS_MAX + 1); left > 0; left--) {
    await cluster.clock.advance(random.below(PAUSE_MS_MAX));
    nemesis.reboot(anyNode());
  }
  for (const id of ids) {
    await served(`${id} erases its history`, () =>
      Promise.resolve(
        cluster.isRunning(id) && (cluster.node(id).status().erasure?.doneRevision ?? 0) >= revision,
      ));
    for (const mode of ["drop", "keep"] as const) {
      const paths = filesWithSecret(cluster.disk(id).afterCrash(mode), "data");
      assert.deepEqual(paths, [], `${id} has erased its history, but [${paths}] have the secret`);
    }
  }
}

function filesWithSecret(disk: SimDisk, folder: string): string[] {
  return disk.list(folder).flatMap((name) => {
    const path = `${folder}/${name}`;
    if (SUBFOLDERS.includes(name)) return filesWithSecret(disk, path);
    return latin1Text(disk.read(path, Infinity)).includes(SECRET) ? [path] : [];
  });
}
