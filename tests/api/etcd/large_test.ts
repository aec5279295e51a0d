/** Requests of etcd's API that are large: streamed ranges, deletes, transactions and snapshots. */

import assert from "node:assert/strict";
import { checkBackup } from "../../../src/storage/backup/mod.ts";
import { concat, limits, ok, sleep } from "../../../src/base/mod.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { valueOf } from "../../support/value_of.ts";
import { withLimits } from "../../support/with_limits.ts";
import { type Harness, request } from "../support.ts";
import { ALL, bytes, etcdTest, text } from "./support.ts";

const DIRECTORY = { key: bytes("d/"), range_end: bytes("d0") };

function fill({ replica }: Harness, count: number, length = 1): void {
  for (let at = 0; at < count; at++) replica.store(`d/${1e6 + at}`, new Uint8Array(length));
}

etcdTest("the chunks of RangeStream make up the answer of Range", {}, async (etcd, harness) => {
  fill(harness, 2_500, 200);
  for (
    const more of [{}, { limit: 1_200 }, { limit: 3 }, { count_only: true }, { key: bytes("d/9") }]
  ) {
    const ask = { ...DIRECTORY, ...more };
    const [whole] = await etcd.open("KV/Range").send(ask).endRequest().allow(1e7).take(100);
    const call = etcd.open("KV/RangeStream").send(ask).endRequest().allow(1e7);
    const chunks = (await call.take(100)).map(({ range_response }) => range_response);
    assert.deepEqual({ ...chunks.at(-1), kvs: chunks.flatMap(({ kvs }) => kvs) }, whole);
    assert.deepEqual(
      [call.status, chunks.length],
      ["0", Math.ceil(whole!.kvs.length / 1_000) || 1],
    );
    assert.ok(chunks.slice(0, -1).every(({ header, count }) => header.revision + count === 0));
  }
  assert.match(
    `${await etcd.statusOf("KV/RangeStream", { ...ALL, revision: 1e9 })}`,
    /^11 .*future/,
  );
});

etcdTest(
  "a watch of too many deleted keys ends as compacted; others go on",
  {},
  (etcd, harness) =>
    withLimits({ transactionItemsMax: 50, revisionChangesMax: 100 }, async () => {
      fill(harness, 300);
      const ranges = [
        DIRECTORY,
        { ...DIRECTORY, range_end: bytes("d/1000080") },
        { key: bytes("e") },
      ];
      const watch = etcd.open("Watch/Watch").send(
        ...ranges.map((keys) => ({ create_request: keys })),
      );
      await watch.take();
      assert.match(
        `${await etcd.statusOf("KV/DeleteRange", { ...DIRECTORY, prev_kv: true })}`,
        /^3 keva:/,
      );
      const { deleted, header } = await etcd.call("KV/DeleteRange", DIRECTORY);
      await etcd.call("KV/Put", { key: bytes("e") });
      assert.deepEqual([deleted, harness.replica.state.size], [300, 1]);
      assert.deepEqual(
        (await watch.take()).map((one) => [one.watch_id, one.compact_revision, one.events.length])
          .sort(),
        [[0n, header.revision + 1, 0], [1n, 0, 80], [2n, 0, 1]],
      );
    }),
);

/** Reads the calls in small steps, so that their answers are under way together. */
async function readSideBySide<T>(
  calls: readonly { allow(count: number): unknown; take(ms: number): Promise<T[]> }[],
): Promise<T[][]> {
  const all = calls.map((): T[] => []);
  for (let round = 0; round < 300 && all.some((one) => one.length === 0); round++) {
    for (const call of calls) call.allow(50_000);
    for (const [at, call] of calls.entries()) all[at]?.push(...await call.take(2));
  }
  return all;
}

function fillUnevenly(harness: Harness): void {
  fill(harness, 1_100, 500);
  for (const name of "ab") harness.replica.store(`d/${name}`, new Uint8Array(900_000));
}

etcdTest("ranges that end in long values wait for room", {
  budget: { unsentBytesMax: 2_000_000 },
}, async (etcd, harness) => {
  fillUnevenly(harness);
  const calls = Array.from(
    { length: 12 },
    () => etcd.open("KV/Range").send(DIRECTORY).endRequest(),
  );
  for (const [answer] of await readSideBySide(calls)) assert.equal(answer?.kvs.length, 1_102);
});

etcdTest("sorted ranges do not wait for the room that their own keys take", {
  budget: { unsentBytesMax: 2_100_000 },
}, async (etcd, harness) => {
  fill(harness, 5_999, 300);
  harness.replica.store("d/a", new Uint8Array(400_000));
  const sorted = { ...DIRECTORY, sort_order: 1, sort_target: 3 };
  const calls = [1, 2].map(() => etcd.open("KV/Range").send(sorted).endRequest().allow(1e7));
  for (const call of calls) assert.equal((await call.take(1_000))[0]?.kvs.length, 6_000);
});

etcdTest("a revision that ends in long values waits for room", {
  budget: { unsentBytesMax: 3_000_000 },
}, async (etcd, harness) => {
  fillUnevenly(harness);
  const create_request = { ...DIRECTORY, prev_kv: true };
  const watches = Array.from(
    { length: 12 },
    () => etcd.open("Watch/Watch").send({ create_request }),
  );
  for (const watch of watches) await watch.take();
  await etcd.call("KV/DeleteRange", DIRECTORY);
  for (const [answer] of await readSideBySide(watches)) assert.equal(answer?.events.length, 1_102);
});

for (const fragment of [false, true]) {
  etcdTest(`watchers get a revision that is longer than the pool of answers (${fragment})`, {
    budget: { unsentBytesMax: 4_000_000 },
  }, async (etcd, harness) => {
    fill(harness, 1_200, 4_000);
    const create_request = { ...DIRECTORY, prev_kv: true, fragment };
    const watches = [1, 2, 3].map(() => etcd.open("Watch/Watch").send({ create_request }));
    for (const watch of watches) await watch.allow(1e7).take();
    const { header } = await etcd.call("KV/DeleteRange", DIRECTORY);
    for (const watch of watches) {
      const messages = await watch.take(1_000);
      const events = messages.flatMap(({ events }) => events);
      assert.equal(new Set(events.map(({ kv }) => text(kv.key))).size, 1_200);
      assert.ok(events.every(({ prev_kv }) => prev_kv.value.length === 4_000));
      assert.deepEqual(
        messages.map((one) => [one.header.revision, one.fragment]),
        (fragment ? [true, true, true, false] : [false]).map((more) => [header.revision, more]),
      );
    }
  });
}

for (
  const [setting, status] of [[undefined, /^3 .*too many operations/], [3_000, /^0$/]] as const
) {
  etcdTest(`a transaction of 3,000 puts with the limit ${setting}`, {
    transactionOperationsMax: setting,
    valueBytesMax: 2 ** 20,
  }, async (etcd, harness) => {
    const keys = Array.from({ length: 3_000 }, (_, at) => `${at}`);
    const call = etcd.open("KV/Txn")
      .send({ success: keys.map((key) => ({ request_put: { key: bytes(key) } })) });
    await call.endRequest().allow(1e6).take(100);
    assert.match(`${call.status}`, status);
    const body = JSON.stringify({
      success: keys.map((key) => ({ request_put: { key: btoa(`j${key}`) } })),
    });
    const client = await harness.connect();
    client.send(request("POST /v3/kv/txn", [], body));
    await harness.clock.advance(100);
    assert.match(client.take(), setting ? /^HTTP\/1\.1 200/ : /^HTTP\/1\.1 400/);
    assert.equal(harness.replica.state.size, setting ? 6_000 : 0);
  });
}

etcdTest(
  "a connection carries thousands of watches, which may all end at once",
  {},
  async (etcd) => {
    const watches = Array.from(
      { length: 3 * limits.controlFramesPerSecondMax },
      () => etcd.open("Watch/Watch"),
    );
    await etcd.http2.wait(5_000);
    assert.ok(watches.every(({ answer }) => answer.fields[":status"] === "200"));
    for (const watch of watches) watch.cancel();
    await etcd.call("KV/Put", { key: bytes("a") });
  },
);

etcdTest("Snapshot sends a backup of a length that etcdctl accepts", {}, async (etcd, harness) => {
  fill(harness, 50, 10_000);
  const messages = await etcd.open("Maintenance/Snapshot").send({}).endRequest().allow(1e7).take(
    1_000,
  );
  const file = concat(messages.map(({ blob }) => blob));
  assert.equal(file.length % 512, 32);
  assert.equal(messages.findIndex((one) => one.remaining_bytes === 0), messages.length - 1);
  const check = (content: Uint8Array) =>
    checkBackup(
      { path: "etcd.db", chunks: ReadableStream.from([content]) },
      { hash: nativeHash(), pause: () => Promise.resolve() },
    );
  assert.equal(valueOf(await check(file)).size, 50);
  for (const wrong of [file.subarray(0, -1), concat([file, bytes(" ")])]) {
    assert.equal((await check(wrong)).ok, false);
  }
  assert.match(text(file.subarray(-700)), /etcd cannot read it/);
});

etcdTest("HashKV depends on the items at its revision only", {}, async (etcd) => {
  const hashAt = async (revision = 0) => (await etcd.call("Maintenance/HashKV", { revision })).hash;
  const { header } = await etcd.call("KV/Put", { key: bytes("a"), value: bytes("1") });
  const first = await hashAt();
  await etcd.call("Lease/LeaseGrant", { TTL: 60 });
  assert.equal(await hashAt(), first);
  await etcd.call("KV/Put", { key: bytes("a"), value: bytes("2") });
  assert.notEqual(await hashAt(), first);
  assert.equal(await hashAt(header.revision), first);
});

etcdTest(
  "Status and HashKV have the version and the fields of etcd 3.6",
  {},
  async (etcd, harness) => {
    const metrics = harness.replica.metrics();
    harness.replica.metrics = () => ({
      ...metrics,
      status: { ...metrics.status, quotaBytes: 1_000 },
    });
    const { version, storageVersion, dbSizeQuota } = await etcd.call("Maintenance/Status", {});
    assert.match(version, /^3\.6\.\d+$/);
    assert.deepEqual([storageVersion, dbSizeQuota], ["3.5.0", 1_000]);
    const put = async () => (await etcd.call("KV/Put", { key: bytes("a") })).header.revision;
    const [first, second] = [await put(), await put()];
    for (const [revision, hashed] of [[first, first], [0, second]] as const) {
      assert.equal((await etcd.call("Maintenance/HashKV", { revision })).hash_revision, hashed);
    }
  },
);

etcdTest(
  "a search of the history ends when its call is cancelled",
  {},
  (etcd, harness) =>
    withLimits({ historyBlockBytes: 200 }, async () => {
      const { state } = harness.replica;
      const [revision, blockAfter] = [state.applied, state.history.blockAfter.bind(state.history)];
      fill(harness, 100);
      let reads = 0;
      state.history.blockAfter = (cursor) =>
        sleep(harness.clock, 100 + reads++).then(() => blockAfter(cursor));
      const call = etcd.open("KV/Range").send({ ...DIRECTORY, revision }).endRequest();
      await call.take(250);
      call.cancel();
      await call.take(5_000);
      assert.equal(reads, 3);
    }),
);

etcdTest(
  "Snapshot is refused if the cluster encrypts its backups",
  {},
  async (etcd, { replica }) => {
    const backup = valueOf(replica.backup());
    let isClosed = false;
    replica.backup = () => ok({ ...backup, needsEncryption: true, close: () => isClosed = true });
    assert.match(await etcd.statusOf("Maintenance/Snapshot", {}) ?? "", /use "keva backup"/);
    assert.ok(isClosed);
    backup.close();
  },
);
