/** A follower that missed more entries than the log keeps gets a snapshot. */

import assert from "node:assert/strict";
import { Stopwatch } from "../support/processor.ts";
import { writeMany } from "./support/bulk.ts";
import { type ClusterTest, clusterTest, type Node } from "./support/cluster.ts";
import { get } from "./support/kv.ts";
import { Ledger } from "../support/ledger.ts";
import { until } from "../support/wait.ts";

const SEGMENT_BYTES = 256 * 1024;
const SETTINGS = `
[storage]
snapshot_entries = 2000
segment_bytes = ${SEGMENT_BYTES}
`;

/** The entries since the last two snapshots, and the current segment. 20,000 writes take 3 MB. */
const LOG_BYTES_MAX = 2 * 1024 * 1024;

/** Short, because a transfer that began while the follower was down must not delay the next one. */
const RECEIVED_WITHIN_MS = 2_500;

clusterTest(
  "snapshot: a follower that was stopped during 20,000 writes gets the same state",
  { settings: SETTINGS },
  (test) => missWrites(test, 20_000, async (follower) => void await follower.stop()),
);

clusterTest(
  "snapshot: a follower that was killed during 10,000 writes gets the same state",
  { settings: SETTINGS },
  (test) => missWrites(test, 10_000, (follower) => follower.kill()),
);

async function missWrites(
  { cluster, random }: ClusterTest,
  writes: number,
  end: (follower: Node) => Promise<void>,
): Promise<void> {
  const ledger = new Ledger();
  const bulk = { ledger, random, writers: 64, keysPerWriter: 30 };
  await cluster.start();
  await writeMany({ ...bulk, nodes: cluster.nodes, writes: 1_000 });
  const [follower] = await cluster.followers() as [Node];
  const missedFrom = (await follower.status())?.lastIndex as number;
  await end(follower);
  const perSecond = await writeMany({ ...bulk, nodes: cluster.running, writes });
  const first = (await (await cluster.leader()).status())?.firstIndex as number;
  assert.ok(first > missedFrom + 1, `the log still begins at ${first}: nothing was compacted`);

  const startedAt = performance.now();
  const sinceStart = new Stopwatch(() => cluster.pids);
  follower.start();
  await follower.running.line(/snapshot received/);
  const receivedMs = sinceStart.stop();
  assert.ok(receivedMs < RECEIVED_WITHIN_MS, `received only after ${receivedMs} ms`);
  // The follower also needs the entries after the snapshot.
  await writeMany({ ...bulk, nodes: cluster.running, writes: 2_000 });
  await follower.ready();
  const statuses = await cluster.settled();
  const backMs = Math.round(performance.now() - startedAt);
  assert.equal(new Set(statuses.map(({ digest }) => digest)).size, 1, "digests differ");
  assert.deepEqual(await ledger.contradictions((key) => get(follower.client, key, STALE)), []);

  const sizes = await until("old segments removed", () => {
    const sizes = cluster.nodes.map((node) => sizeOf(`${node.data}/wal`));
    return sizes.every((size) => size < LOG_BYTES_MAX) && sizes;
  });
  console.log(
    `${writes} writes at ${perSecond}/s; back by snapshot after ${backMs} ms at index ` +
      `${statuses[0]?.applied}; logs of ${sizes.map((size) => `${size >> 10} KiB`).join(", ")}`,
  );
}

/** Reads the follower's own state, without asking the leader. */
const STALE = "?consistency=stale";

function sizeOf(directory: string): number {
  let size = 0;
  for (const { name } of Deno.readDirSync(directory)) size += sizeIfThere(`${directory}/${name}`);
  return size;
}

/** 0 if the segment has been removed meanwhile. */
function sizeIfThere(path: string): number {
  try {
    return Deno.statSync(path).size;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return 0;
    throw error;
  }
}
