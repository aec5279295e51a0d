/**
 * The disk of a follower is full while all large values are overwritten, so that it has to delete
 * its stored ones. It may lose power in that state. With space again, it must have the new values.
 */

import assert from "node:assert/strict";
import { incompleteIndexes } from "../../../src/storage/files/marker_files.ts";
import type { TrialOptions } from "./links_and_clocks.ts";

const KEYS = Array.from({ length: 10 }, (_, at) => `large/${at}`);
const VALUE_BYTES = 256 * 1024;
const FULL_MS = 15_000;

export async function bearOutdatedValues(
  { cluster, nemesis, random, served }: TrialOptions,
): Promise<void> {
  const { clock } = cluster;
  const [leader, full] = [await cluster.leader(), await cluster.follower()];
  const writeAll = async (letter: string) => {
    for (const key of KEYS) {
      await served(
        `${key} is written`,
        async () => (await cluster.put(leader, key, letter.repeat(VALUE_BYTES))).ok,
      );
      // With tiny turns and no delays, all writes in one instant would look like an endless loop.
      await clock.advance(1);
    }
  };
  await writeAll("a");
  await cluster.converged();
  const node = cluster.node(full);
  const { applied } = node;
  await served(
    `a checkpoint on ${full}`,
    () => cluster.wait(node.parts.snapshots.renew(applied)),
  );
  // The other program also takes the space that the spare file releases.
  nemesis.fill([full]);
  const disk = cluster.disk(full);
  if (disk.exists("data/spare")) {
    disk.faults.capacityBytes -= disk.open("data/spare", "read").size();
  }
  await writeAll("b");
  const endsAt = clock.now() + FULL_MS;
  const hasDeleted = () => incompleteIndexes({ disk: cluster.disk(full), path: "data" }).length > 0;
  while (!hasDeleted() && clock.now() < endsAt) await clock.advance(50);
  await clock.advance(random.below(cluster.electionTimeoutMs / 4));
  if (random.chance(2, 3)) nemesis.reboot(full);
  nemesis.calm();
  await served(`${full} has stored the new values`, async () => {
    if (!cluster.isRunning(full) || hasDeleted()) return false;
    return typeof await cluster.get(full, "none") !== "object";
  });
  for (const key of KEYS) {
    assert.ok(cluster.peek(full, key) === "b".repeat(VALUE_BYTES), `${full} has an old ${key}`);
  }
}
