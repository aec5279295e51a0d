/** The history survives snapshots, replacements and damage, and what was erased stays away. */

import assert from "node:assert/strict";
import { latin1Text, utf8 } from "../../../src/base/mod.ts";
import {
  type Command,
  type Cursor,
  ERASURE,
  type FormerHistory,
} from "../../../src/state/kv/mod.ts";
import { HistoryExchange } from "../../../src/node/history/exchange.ts";
import { SimCluster, type SimClusterOptions } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";
import { withLimits } from "../../support/with_limits.ts";
import { crashesOf } from "../../crash/crashes.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import type { SimDisk } from "../../support/sim_disk.ts";

const TINY = {
  logTailEntries: 1,
  historyBlockBytes: 500,
  historyIndexFanout: 3,
  walReserveBytes: 4_096,
};

function test(
  name: string,
  run: (cluster: SimCluster) => Promise<void>,
  options: Partial<SimClusterOptions> = {},
): void {
  Deno.test(
    name,
    () =>
      withLimits(TINY, async () => {
        const cluster = await SimCluster.started({ nodes: 3, ...options });
        await write(cluster);
        await run(cluster);
      }),
  );
}

async function execute(cluster: SimCluster, command: Command): Promise<void> {
  const node = cluster.node(await cluster.leader());
  valueOf(await cluster.wait(node.execute(command, cluster.clock.now() + 5_000)));
}

/** Ends with an entry that spans several blocks, and writes each key more than once. */
async function write(cluster: SimCluster): Promise<void> {
  const mutations = Array.from({ length: 40 }, (_, at) => {
    const [key, value] = [utf8(`k${at % 11}`), utf8(`${cluster.clock.now()} ${at}`.repeat(at * 9))];
    return at % 7 === 6
      ? { kind: "delete", key } as const
      : { kind: "put", key, value, contentType: "" } as const;
  });
  for (const one of mutations) await execute(cluster, { checks: [], mutations: [one] });
  await execute(cluster, { checks: [], mutations });
  await cluster.converged();
}

async function dropLogs(cluster: SimCluster): Promise<void> {
  for (const id of cluster.running) await cluster.dropLog(id);
}

async function reboot(cluster: SimCluster, id: string): Promise<void> {
  await cluster.stop(id);
  await write(cluster);
  await dropLogs(cluster);
  await cluster.start(id);
  await cluster.converged();
  assert.equal(cluster.node(id).metrics().snapshots.received, 1);
}

function settled(cluster: SimCluster): Promise<void> {
  return cluster.clock.until(() =>
    cluster.running.every((id) =>
      !cluster.node(id).parts.collector.detailedStatus().history?.isFetching
    )
  );
}

/** All stored changes, with their times and both values. */
function changesOf(cluster: SimCluster, source: string | FormerHistory): Promise<string[]> {
  return cluster.wait(
    readChanges(typeof source === "string" ? cluster.node(source).state : source),
  );
}

async function readChanges(
  { history, values }: Pick<FormerHistory, "history" | "values">,
): Promise<string[]> {
  const lines: string[] = [];
  for (let at: Cursor | null = { revision: history.floor, position: Infinity }; at !== null;) {
    const after: Cursor = at;
    const { block, end } = await history.blockAfter(after) ?? assert.fail();
    for (let number = 0; number < block.length; number++) {
      const { revision, position, timeMs, key, item, previous } = block.change(number);
      const read = valueOf(await values.readAll([item ?? [], previous ?? []].flat(), "check"));
      lines.push(
        [revision, position, timeMs, ...[key, ...read].map((one) => latin1Text(one))].join(),
      );
    }
    at = end;
  }
  return lines;
}

test("a node that was caught up by a snapshot gets the whole history, and keeps it over a crash", async (cluster) => {
  await reboot(cluster, "n3");
  await settled(cluster);
  await cluster.clock.advance(1_000);
  const wanted = await changesOf(cluster, "n1");
  const [own, theirs] = ["n3", "n1"].map((id) => cluster.node(id).state.values.sizeBytes());
  assert.ok(own! < 1.15 * theirs!, `it takes ${own} bytes instead of ${theirs}`);
  for (const id of cluster.ids) cluster.crash(id);
  await cluster.start("n3");
  assert.deepEqual(await changesOf(cluster, "n3"), wanted);
});

test("a rolling reboot that is quicker than the fetching loses no history, nor does a crash", async (cluster) => {
  const { prototype } = HistoryExchange;
  const [first, { received }] = [await changesOf(cluster, "n1"), prototype];
  prototype.received = () => {};
  try {
    for (const id of cluster.ids) await reboot(cluster, id);
    await cluster.clock.advance(1_000);
    for (const id of cluster.ids) cluster.crash(id);
    for (const id of cluster.ids) await cluster.start(id);
  } finally {
    prototype.received = received;
  }
  await cluster.clock.until(
    () => cluster.ids.every((id) => cluster.node(id).state.history.floor === 0),
    300_000,
  );
  const all = await changesOf(cluster, "n1");
  assert.deepEqual(all.slice(0, first.length), first);
  for (const id of cluster.ids) assert.deepEqual(await changesOf(cluster, id), all);
});

test("the last member with the history leaves only when another has it", async (cluster) => {
  const wanted = await changesOf(cluster, "n1");
  await dropLogs(cluster);
  await cluster.grow("n2", "n1");
  assert.ok(
    cluster.node("n2").parts.collector.detailedStatus().history?.isFetching,
    "it serves before it has the history",
  );
  valueOf(
    await cluster.wait(cluster.node("n2").memberOperations.remove("n1", cluster.terms(120_000))),
  );
  assert.deepEqual(await changesOf(cluster, "n2"), wanted);
}, { nodes: 1, conditions: { delayMsMin: 100, delayMsMax: 100 } });

test("history that was lost in the middle of a block comes back once", async (cluster) => {
  const { history, applied } = cluster.node("n2").state;
  for (const back of [0, 1, 2, 3, 20]) {
    history.dropUntil(applied - back, "damage");
    await cluster.clock.until(() => history.floor === 0);
    assert.deepEqual(await changesOf(cluster, "n2"), await changesOf(cluster, "n1"));
  }
});

test("erased history comes neither from a slow peer nor from the former state", async (cluster) => {
  await cluster.stop("n3");
  cluster.node("n1").parts.eraser.tick = () => {};
  await execute(cluster, ERASURE.update(cluster.node("n1").state, null));
  await write(cluster);
  await dropLogs(cluster);
  await cluster.start("n3");
  await cluster.clock.advance(60_000);
  const node = cluster.node("n3");
  const erased = ERASURE.revision(node.state);
  assert.deepEqual(
    [node.state.history.floor, node.status().erasure?.doneRevision],
    [erased, erased],
  );
  assert.ok((await changesOf(cluster, "n3")).every((line) => parseInt(line) > erased));
});

test("a node fetches no more than its own limit allows", async (cluster) => {
  await reboot(cluster, "n3");
  await settled(cluster);
  const { sizeBytes } = cluster.node("n3").state.history;
  assert.ok(sizeBytes > 50_000 && sizeBytes <= 100_000, `${sizeBytes}`);
}, { historyBytes: 100_000 });

test("crash explorer: a node that is being caught up keeps only true history", async (cluster) => {
  const first = await changesOf(cluster, "n3");
  const [running, random, left] = [
    cluster.disk("n3"),
    new SeededRandom(1),
    new Map<string, SimDisk>(),
  ];
  running.onOperation = () => {
    for (const { content, disk } of crashesOf(running, random)) left.set(content, disk);
  };
  await reboot(cluster, "n3");
  await settled(cluster);
  await cluster.clock.advance(1_000);
  running.onOperation = undefined;
  const wanted = await changesOf(cluster, "n1");
  for (const id of cluster.ids) cluster.crash(id);
  let withFormer = 0;
  for (const disk of left.values()) {
    cluster.copyTo("n3", disk);
    valueOf(await cluster.start("n3"));
    const found = await changesOf(cluster, "n3");
    const start = wanted.indexOf(found[0] ?? "");
    assert.deepEqual(found, wanted.slice(start, start + found.length));
    for (const former of cluster.node("n3").parts.formers.all) {
      assert.deepEqual(
        await changesOf(cluster, former),
        first.filter((line) => parseInt(line) <= former.applied),
      );
      withFormer++;
    }
    cluster.crash("n3");
  }
  assert.ok(withFormer > 0, "no crash has left the file `former`");
}, { cacheBytes: 0 });
