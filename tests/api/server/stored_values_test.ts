/** Reads and watches on every protocol, when values and history have to come from the disk. */

import assert from "node:assert/strict";
import { ChangeNotifier, DiskError, err, limits, utf8 } from "../../../src/base/mod.ts";
import { LEVELS } from "../../../src/model/mod.ts";
import { openAccess } from "../../../src/api/service/access.ts";
import { type Access, nobody, refusal, type ServiceError } from "../../../src/api/service/mod.ts";
import { valueFileName } from "../../../src/state/values/file.ts";
import { SimCluster, type SimClusterOptions, VALUES } from "../../support/sim_cluster.ts";
import { valueOf } from "../../support/value_of.ts";
import { withLimits } from "../../support/with_limits.ts";
import { bytes, type Call, text } from "../etcd/support.ts";
import {
  ALL_ITEMS,
  denoKvPairsOf,
  eventsOf,
  type Pair,
  pairOf,
  PREFIX,
  ServedNode,
  valuesOf,
} from "./served_node.ts";

const KIB = 1024;

/** Without a cache, every value and every stored block of the history has to be waited for. */
function diskTest(
  name: string,
  options: Partial<SimClusterOptions>,
  run: (cluster: SimCluster) => Promise<void>,
): void {
  const small = { historyMemoryBytes: 0, historyBlockBytes: 256, logTailEntries: 1 };
  Deno.test(`values on disk: ${name}`, () =>
    withLimits(small, async () => {
      const cluster = await SimCluster.started({
        nodes: 1,
        neverBlocks: true,
        cacheBytes: 0,
        ...options,
      });
      await cluster.clock.until(() => cluster.node("n1").state.level === LEVELS.max);
      await run(cluster);
      assert.deepEqual([...cluster.halted], []);
    }));
}

function pairsOf(count: number, length: number, version = "a"): Pair[] {
  return Array.from({ length: count }, (_, at) => [
    `k${1_000 + at}`,
    `${version}${at} `.repeat(length).slice(0, length),
  ]);
}

/** Returns the revision of the last write. */
async function write(cluster: SimCluster, pairs: readonly Pair[], id = "n1"): Promise<number> {
  for (const [name, value] of pairs) valueOf(await cluster.put(id, PREFIX + name, value));
  return cluster.node(id).state.applied;
}

/** Restarts from a checkpoint, so that no value is left in memory. */
async function restarted(cluster: SimCluster, access?: Access): Promise<ServedNode> {
  valueOf(await cluster.wait(cluster.node("n1").parts.snapshots.upToDate())).close();
  await cluster.clock.advance(100);
  cluster.crash("n1");
  valueOf(await cluster.start("n1"));
  await cluster.ready();
  return await ServedNode.of(cluster, "n1", access);
}

async function etcdEvents(call: Call<"Watch/Watch">, count: number) {
  const events = [];
  for (let left = 1_000; events.length < count && left > 0; left--) {
    events.push(...(await call.take(10)).flatMap(({ events }) => events));
  }
  return events;
}

/** A difference of long values would fill the screen. */
function assertSame(actual: unknown, expected: unknown, what: string): void {
  assert.ok(JSON.stringify(actual) === JSON.stringify(expected), `${what} is wrong`);
}

diskTest("every kind of read has the right values", {}, async (cluster) => {
  const pairs = [...pairsOf(20, 100), ["long", "l".repeat(300 * KIB)], ["none", ""]] as Pair[];
  await write(cluster, pairs);
  const node = await restarted(cluster);
  for (const [name, value] of pairs) assertSame((await node.get(name)).body, value, name);
  assertSame(await node.list(), pairs, "the list");
  assertSame(await node.range({}), pairs, "the range");
  assertSame(
    denoKvPairsOf(await node.complete(node.beginDenoKvRead())),
    pairs,
    "the read of Deno KV",
  );
  const byValue = pairs.toSorted(([, a], [, b]) => a < b ? 1 : -1);
  assertSame(await node.range({ sort_target: 4, sort_order: 2 }), byValue, "the sorted range");
  const [name, value] = pairs[3] as Pair;
  const compare = [{ key: bytes(PREFIX + name), target: 3, value: bytes(value) }];
  for (const success of [[], [{ request_put: { key: bytes("other") } }]]) {
    const call = node.open("KV/Txn", { compare, success }).endRequest();
    assert.equal((await call.take())[0]?.succeeded, true);
  }
  assert.equal(cluster.node("n1").state.values.readCounts.cached, 0);
});

diskTest("long answers keep their revision while all is overwritten", {}, async (cluster) => {
  const pairs = pairsOf(70, 64 * KIB);
  assert.ok(70 * 64 * KIB > limits.keptBytesMax);
  await write(cluster, pairs);
  const node = await restarted(cluster);
  const disk = cluster.disk("n1");
  assertSame(await node.range({}), pairs, "the range");
  disk.holdReads();
  const chunks = node.open("KV/RangeStream", ALL_ITEMS).endRequest();
  const ofDeno = node.beginDenoKvRead();
  await node.until(() => disk.heldReads >= 2);
  await write(cluster, pairsOf(70, 10, "b"));
  disk.releaseReads();
  assertSame(denoKvPairsOf(await node.complete(ofDeno)), pairs, "the read of Deno KV");
  await node.complete(chunks.answer);
  const kvs = (await chunks.take(0)).flatMap(({ range_response }) => range_response.kvs);
  assertSame(kvs.map(pairOf), pairs, "the streamed range");
});

diskTest("every protocol reaches back beyond a restart", {}, async (cluster) => {
  const [old, present] = [pairsOf(30, 2 * KIB), pairsOf(30, 2 * KIB, "b")];
  const revision = await write(cluster, old);
  await write(cluster, present);
  const node = await restarted(cluster);
  assertSame((await node.get("k1000", `?revision=${revision}`)).body, old[0]?.[1], "the old value");
  assertSame(await node.list(`&revision=${revision}`), old, "the old list");
  assertSame(await node.range({ revision }), old, "the old range");
  const gateway = JSON.stringify({ key: btoa(`${PREFIX}k1001`), revision });
  const { kvs } = JSON.parse((await node.ask("POST /v3/kv/range", gateway)).body);
  assertSame(atob(kvs[0].value), old[1]?.[1], "the old value of the gateway");

  const [resumed, fresh] = [node.watch(`from=${revision + 1}`), node.watch("initial=true")];
  const ofDeno = node.watchDenoKv("k1002");
  const create_request = { ...ALL_ITEMS, start_revision: revision + 1, prev_kv: true };
  const ofEtcd = node.open("Watch/Watch", { create_request });
  await node.until(() => eventsOf(fresh).includes("synced") && valuesOf(ofDeno).length > 0);
  const last: Pair = ["k1002", "last"];
  await write(cluster, [last]);
  const events = await etcdEvents(ofEtcd, 31);
  assertSame(events.map(({ kv }) => pairOf(kv)), [...present, last], "etcd's watch");
  assertSame(events.map(({ prev_kv }) => pairOf(prev_kv)), [...old, present[2]], "prev_kv");
  await node.until(() => eventsOf(resumed).length === 31 && valuesOf(ofDeno).length === 2);
  assertSame(eventsOf(resumed), [...present, last], "the resumed watch");
  assertSame(eventsOf(fresh), ["reset", ...present, "synced", last], "the watch with items");
  assertSame(valuesOf(ofDeno), [present[2]?.[1], "last"], "the watch of Deno KV");
});

diskTest("a watch that a compaction overtakes still gets prev_kv", {}, async (cluster) => {
  const revision = await write(cluster, [["a", "1"]]);
  const newest = await write(cluster, [["a", "2"], ["a", "3"]]);
  const node = await restarted(cluster);
  cluster.disk("n1").holdReads();
  const create_request = { ...ALL_ITEMS, start_revision: revision, prev_kv: true };
  const watch = node.open("Watch/Watch", { create_request });
  await watch.take();
  valueOf(await cluster.wait(node.service.actions.compact(nobody, newest, {})));
  cluster.disk("n1").releaseReads();
  const events = await etcdEvents(watch, 3);
  assert.deepEqual(events.map(({ prev_kv }) => text(prev_kv.value)), ["", "1", "2"]);
});

diskTest(
  "waiting reads delay no cached read and no write",
  { cacheBytes: 1e6 },
  async (cluster) => {
    const [cold, long] = [pairsOf(40, 40 * KIB), "l".repeat(40 * KIB)];
    await write(cluster, [...cold, ["short", "s"], ["long", long]]);
    const node = await restarted(cluster);
    for (const name of ["short", "long"]) await node.get(name);
    const disk = cluster.disk("n1");
    disk.holdReads();
    const waiting = cold.map(([name]) => node.begin(`GET /v1/storage/key/${PREFIX}${name}`));
    const watch = node.watch("from=1");
    await node.until(() => disk.heldReads === limits.shortValueReadsMax);
    assert.equal((await node.get("short")).body, "s");
    assertSame((await node.get("long")).body, long, "the cached value");
    assert.equal(
      (await node.ask(`PUT /v1/storage/key/${PREFIX}k1000`, "new")).fields[":status"],
      "200",
    );
    assert.equal((await node.get("k1000")).body, "new");
    assert.ok(waiting.every(({ isComplete }) => !isComplete) && eventsOf(watch).length === 0);
    disk.releaseReads();
    await node.until(() => waiting.every(({ isComplete }) => isComplete));
    assertSame(waiting.map(({ body }) => body), cold.map(([, value]) => value), "the values");
  },
);

diskTest("a caller awaits only so many long values at a time", {}, async (cluster) => {
  const pairs = pairsOf(10, 100 * KIB);
  await write(cluster, pairs);
  const node = await restarted(cluster);
  const disk = cluster.disk("n1");
  node.service.scheduler.answers.max = 350 * KIB;
  disk.holdReads();
  const reads = pairs.map(([name]) => node.begin(`GET /v1/storage/key/${PREFIX}${name}`));
  await node.http2.wait(500);
  assert.deepEqual([disk.heldReads, node.service.scheduler.waiting], [3, 7]);
  disk.releaseReads();
  await node.until(() => reads.every(({ isComplete }) => isComplete));
  assertSame(reads.map(({ body }) => body), pairs.map(([, value]) => value), "the values");
});

diskTest("events that were read are sent without waiting for room", {}, async (cluster) => {
  await write(cluster, pairsOf(1, 100 * KIB));
  const node = await restarted(cluster);
  const [disk, { answers }] = [cluster.disk("n1"), node.service.scheduler];
  disk.holdReads();
  const watch = node.open("Watch/Watch", { create_request: { ...ALL_ITEMS, start_revision: 1 } });
  await node.until(() => disk.heldReads > 0);
  while (answers.used === 0) {
    disk.releaseReads();
    disk.holdReads();
    await node.until(() => disk.heldReads > 0);
  }
  answers.add(answers.largest() as string, answers.max);
  disk.releaseReads();
  const messages = await watch.allow(1e6).take(1_000);
  assert.equal(messages.flatMap(({ events }) => events).length, 1);
});

diskTest("etcd's status counts the values in the size of the database", {}, async (cluster) => {
  await write(cluster, pairsOf(30, 10 * KIB));
  const node = await restarted(cluster);
  const { dbSize } = JSON.parse((await node.ask("POST /v3/maintenance/status", "{}")).body);
  assert.ok(dbSize > 300 * KIB && dbSize < 320 * KIB, dbSize);
});

diskTest("a quiet watch of Deno KV reads no values", {}, async (cluster) => {
  await write(cluster, [["a", "1"]]);
  const node = await restarted(cluster);
  const watch = node.watchDenoKv("a");
  await node.until(() => valuesOf(watch).length === 1);
  const { length } = watch.body;
  cluster.disk("n1").holdReads();
  await node.http2.wait(2 * limits.keyWatchQuietMs);
  assert.ok(watch.body.length > length && !watch.isComplete, "it gets keepalives");
});

diskTest("a caller that loses its rights during a read gets no value", {}, async (cluster) => {
  let denied: ServiceError | null = null;
  const access = {
    ...openAccess,
    version: 0,
    changes: new ChangeNotifier(),
    check: () => denied,
    readable: (...what) => denied === null ? openAccess.readable(...what) : err(denied),
  } satisfies Access;
  await write(cluster, [["a", "secret"]]);
  const node = await restarted(cluster, access);
  const disk = cluster.disk("n1");
  disk.holdReads();
  const create_request = { ...ALL_ITEMS, start_revision: 1 };
  const answers = [
    node.begin(`GET /v1/storage/key/${PREFIX}a`),
    node.watch("from=1"),
    node.watch("initial=true"),
    node.watchDenoKv("a"),
    node.open("Watch/Watch", { create_request }).answer,
  ];
  await node.until(() => disk.heldReads === answers.length);
  denied = refusal("forbidden", "The rule is gone.");
  access.changes.notify(++access.version);
  disk.releaseReads();
  await node.until(() => answers.every(({ isComplete }) => isComplete));
  assert.deepEqual(answers.filter(({ body }) => body.includes("secret")), []);
});

diskTest("a lost value is an error, and never an old revision", {}, async (cluster) => {
  await write(cluster, pairsOf(4, KIB));
  await cluster.dropLog("n1");
  const node = await restarted(cluster);
  const { file, offset } = cluster.node("n1").state.find(utf8(`${PREFIX}k1002`)) ?? assert.fail();
  cluster.disk("n1").corrupt(`${VALUES}/${valueFileName(file)}`, offset, 1);
  assert.match((await node.get("k1002")).body, /"dataWrong"/);
  assert.match((await node.ask(`GET /v1/storage/keys?values=true`)).body, /"dataWrong"/);
  await withLimits({ keptBytesMax: KIB }, async () => {
    const streamed = node.open("KV/RangeStream", ALL_ITEMS).endRequest().answer;
    assert.equal((await node.complete(streamed)).fields["keva-code"], "dataWrong");
    const all = JSON.stringify({ key: btoa("\0"), range_end: btoa("\0") });
    const { fields, body } = await node.ask("POST /v3/kv/range", all);
    assert.notEqual(fields[":status"], "200");
    assert.doesNotMatch(body, /compacted|timed out/);
    const begun = [node.open("KV/Range", ALL_ITEMS).endRequest().answer, node.beginDenoKvRead()];
    for (const answer of begun) assert.notEqual((await node.complete(answer)).reset, undefined);
  });
  const watch = await node.complete(node.watch("initial=true"));
  assert.deepEqual(eventsOf(watch), ["reset", "closed"]);
  assert.match(watch.body, /"dataWrong"/);
});

diskTest("a history that cannot be opened is not called compacted", {}, async (cluster) => {
  const revision = await write(cluster, pairsOf(30, KIB));
  await write(cluster, pairsOf(30, KIB, "b"));
  const node = await restarted(cluster);
  const disk = cluster.disk("n1");
  const open = disk.open.bind(disk);
  disk.open = (path, mode) => {
    if (path.startsWith(VALUES)) throw new DiskError("io", path, "open", "too many open files");
    return open(path, mode);
  };
  assert.match((await node.get("k1000", `?revision=${revision}`)).body, /"overloaded"/);
  const watch = await node.complete(node.watch(`from=${revision + 1}`));
  assert.deepEqual(eventsOf(watch), ["closed"]);
  const create_request = { ...ALL_ITEMS, start_revision: revision + 1 };
  const ofEtcd = await node.complete(node.open("Watch/Watch", { create_request }).answer);
  assert.equal(ofEtcd.fields["keva-code"], "overloaded");
  disk.open = open;
  assert.match((await node.get("k1000", `?revision=${revision}`)).body, /^a0 /);
});

diskTest(
  "a node that got a snapshot refuses older revisions until it has them",
  { nodes: 3 },
  async (cluster) => {
    const [leader, late] = [await cluster.leader(), await cluster.follower()];
    const old = await write(cluster, [["a", "1"]], leader);
    await cluster.converged();
    cluster.kill(late);
    const floor = await write(cluster, [["a", "2"], ["a", "3"], ["a", "4"]], leader);
    valueOf(await cluster.wait(cluster.node(leader).parts.snapshots.upToDate())).close();
    await write(cluster, [["a", "5"]], leader);
    for (const id of cluster.running) {
      cluster.node(id).parts.historyFetcher.exchange.received = () => {};
    }
    valueOf(await cluster.start(late));
    await cluster.converged();
    assert.equal(cluster.node(late).metrics().snapshots.received, 1);
    for (const round of ["at once", "after a restart"]) {
      const node = await ServedNode.of(cluster, late);
      for (const revision of [old, floor - 1]) {
        assert.equal(
          (await node.get("a", `?revision=${revision}`)).fields[":status"],
          "410",
          round,
        );
        const range = node.open("KV/Range", { ...ALL_ITEMS, revision }).endRequest();
        await node.complete(range.answer);
        assert.match(`${range.status}`, /^11 .*compacted/);
      }
      assert.equal((await node.get("a", `?revision=${floor}`)).body, "4");
      assert.deepEqual(eventsOf(await node.complete(node.watch(`from=${floor}`))), ["reset"]);
      const create_request = { ...ALL_ITEMS, start_revision: old };
      const responses = await node.open("Watch/Watch", { create_request }).take();
      assert.equal(responses.at(-1)?.compact_revision, floor + 1);
      cluster.crash(late);
      valueOf(await cluster.start(late));
      await cluster.ready();
    }
    const other = await ServedNode.of(cluster, leader);
    assert.equal((await other.get("a", `?revision=${old}`)).body, "1");
  },
);
