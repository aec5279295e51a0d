/** Watches that resume at a revision which has left the history. */

import assert from "node:assert/strict";
import { QuietSpans } from "../../../src/api/service/watch/quiet_spans.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { Http2Client } from "../http2/client.ts";
import type { Harness } from "../support.ts";
import { bytes, EtcdClient, etcdTest, type Input, text } from "./support.ts";

type Create = NonNullable<Input<"Watch/Watch">["create_request"]>;

const GO = { "client-api-version": "3.5" };
const QUIET = { key: bytes("quiet/"), range_end: bytes("quiet0") };
const NO_PUT = 0;

function replaceHistory({ replica }: Harness): void {
  for (let count = 0; count < 3; count++) replica.store("busy", bytes("v"));
  replica.state.history.dropUntil(replica.state.applied - 1);
}

/** The keys of the events that a new watch gets, or "compacted". */
async function resume(harness: Harness, create_request: Create): Promise<string[]> {
  await harness.replica.endDrain();
  const etcd = new EtcdClient(await Http2Client.of(harness), GO);
  const responses = await etcd.open("Watch/Watch").send({ create_request }).take();
  return responses.flatMap(({ canceled, events }) =>
    canceled ? ["compacted"] : events.map(({ kv }) => text(kv.key))
  );
}

for (const event of ["drain", "crash", "compaction and a drain"]) {
  etcdTest(
    `a quiet watch resumes after a ${event}, with no response before`,
    {},
    async (etcd, harness) => {
      const { replica } = harness;
      replica.store("busy", bytes("v"));
      const start_revision = replica.state.applied;
      const watch = etcd.with(GO).open("Watch/Watch").send({ create_request: QUIET });
      await watch.take();
      replica.store("busy", bytes("v"));
      if (event.startsWith("compaction")) {
        await etcd.call("KV/Compact", { revision: replica.state.applied });
      } else replaceHistory(harness);
      if (event !== "crash") await replica.drain();
      assert.deepEqual(await watch.take(2_000), []);
      replica.store("quiet/new", bytes("v"));
      assert.deepEqual(await resume(harness, { ...QUIET, start_revision }), ["quiet/new"]);
    },
  );
}

etcdTest("no watch skips an event because another one was quiet", {}, async (etcd, harness) => {
  const { replica } = harness;
  const watch = etcd.with(GO).open("Watch/Watch")
    .send({ create_request: QUIET }, { create_request: { ...QUIET, filters: [NO_PUT] } });
  await watch.take();
  replica.store("quiet/old", bytes("v"));
  const at = replica.state.applied;
  await watch.take();
  replaceHistory(harness);
  await replica.drain();
  assert.deepEqual(await watch.take(2_000), []);
  const from = (start_revision: number, more: Create = {}) =>
    resume(harness, { ...QUIET, start_revision, ...more });
  assert.deepEqual([await from(at + 1), await from(at, { filters: [NO_PUT] })], [[], []]);
  assert.deepEqual(await from(at), ["compacted"]);
  assert.deepEqual(await from(at + 1, { key: bytes("a") }), ["compacted"]);
  replica.store("quiet/missed", bytes("v"));
  replaceHistory(harness);
  assert.deepEqual(await from(at + 1), ["compacted"]);
});

etcdTest("a watch that could not resume gets its position", {}, async (etcd, harness) => {
  const { replica } = harness;
  replica.store("quiet/old", bytes("v"));
  const start_revision = replica.state.applied;
  const watch = etcd.with(GO).open("Watch/Watch").send({ create_request: QUIET });
  await watch.take();
  replaceHistory(harness);
  await replica.drain();
  const [last] = await watch.take(2_000);
  assert.ok(last !== undefined && last.header.revision > replica.state.history.floor);
  assert.deepEqual(await resume(harness, { ...QUIET, start_revision }), ["compacted"]);
});

etcdTest(
  "the quiet watches of one caller leave room for others",
  {},
  async (_, { replica, clock }) => {
    const spans = new QuietSpans({ replica, clock, hash: nativeHash() });
    const spanOf = (id: string) => ({ id, after: 1, upTo: 9 });
    for (const round of [1, 2, 3]) {
      const many = Array.from({ length: 5_000 }, (_, at) => spanOf(`${round} ${at}`));
      await Promise.all([spans.store([many, [spanOf("modest")]], Infinity), clock.advance(2_000)]);
      assert.equal(spans.skip("modest", 1), 9);
    }
  },
);
