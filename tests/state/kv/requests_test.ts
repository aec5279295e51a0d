/** Requests with an idempotency key: their outcomes, their retention, and equality on all nodes. */

import assert from "node:assert/strict";
import { limits, utf8 } from "../../../src/base/mod.ts";
import {
  type Command,
  encodeCommand,
  KvState,
  type Outcome,
  setCommandTimestamp,
  SnapshotLoader,
} from "../../../src/state/kv/mod.ts";
import { IdempotencyStore } from "../../../src/state/kv/requests.ts";
import { nativeHash } from "../../../src/server/platform/mod.ts";
import { applyTo, itemIn } from "../../support/state.ts";
import { withLimits } from "../../support/with_limits.ts";
import { blocksOf } from "./twins.ts";

const hash = nativeHash();
const NO_CHANGE: Command = { checks: [], mutations: [] };

class World {
  readonly state = new KvState(hash);
  timeMs = 1_000_000;

  apply(command: Command): Outcome {
    const bytes = encodeCommand(command);
    setCommandTimestamp(bytes, this.timeMs);
    return applyTo(this.state, this.state.applied + 1, bytes);
  }

  put(request: string, value: string): Outcome {
    const put = { kind: "put", key: utf8("k"), value: utf8(value), contentType: "" } as const;
    return this.apply({ checks: [], mutations: [put], request });
  }

  get value(): string {
    return new TextDecoder().decode(itemIn(this.state, utf8("k"))?.value);
  }
}

Deno.test("KvState.apply() does a named request once, and tells later what it gave", () => {
  const world = new World();
  const first = world.put("r1", "one");
  world.put("r2", "two");
  assert.deepEqual(world.put("r1", "one"), { kind: "repeated", first });
  assert.equal(world.value, "two");
  assert.deepEqual(world.state.request("r1"), { outcome: first, timeMs: world.timeMs });
});

Deno.test("KvState.apply() refuses another request under a name that was used", () => {
  const world = new World();
  world.put("r1", "one");
  assert.deepEqual(world.put("r1", "two"), { kind: "requestReused" });
  assert.equal(world.value, "one");
});

Deno.test("KvState.apply() remembers a refusal too: the same request is refused again", () => {
  const world = new World();
  const absent = { kind: "revision", key: utf8("k"), revision: 1 } as const;
  const command: Command = { checks: [absent], mutations: [], request: "r" };
  const first = world.apply(command);
  assert.equal(first.kind, "checkFailed");
  world.put("other", "one");
  assert.deepEqual(world.apply(command), { kind: "repeated", first });
});

Deno.test("KvState.apply() forgets requests by the cluster's time, which no clock turns back", () => {
  const world = new World();
  world.put("r1", "one");
  const firstMs = world.timeMs;
  world.timeMs += limits.requestRetentionMs - 1;
  assert.equal(world.put("r1", "one").kind, "repeated");
  world.timeMs += 1;
  world.apply(NO_CHANGE);
  world.timeMs = 0;
  assert.equal(world.put("r1", "one").kind, "writeApplied");
  assert.equal(world.state.requestsForgottenMs("any"), firstMs);
});

Deno.test("KvState.apply() keeps a bounded number of requests, the newest", () => {
  const usual = { ...limits };
  Object.assign(limits, { requestsMax: 3, requestsBytesMax: 1_000 });
  try {
    const world = new World();
    for (const name of ["r1", "r2", "r3", "r4"]) {
      world.timeMs++;
      world.put(name, name);
    }
    assert.equal(world.state.request("r1"), undefined);
    assert.ok(world.state.request("r2") !== undefined);
    assert.equal(world.state.requestsForgottenMs("any"), 1_000_001);
    Object.assign(limits, { requestsMax: 100 });
    for (const letter of "abcde") world.put(letter.repeat(200), "long");
    assert.equal(world.state.request("r4"), undefined);
  } finally {
    Object.assign(limits, usual);
  }
});

Deno.test("the digest and the image hold what is remembered, and that something was forgotten", () => {
  const world = new World();
  world.put("r1", "one");
  const twin = new World();
  twin.put("r2", "one");
  assert.notEqual(world.state.digest(), twin.state.digest());

  world.timeMs += limits.requestRetentionMs;
  world.put("r2", "two");
  const snapshotData = world.state.freeze();
  const loader = new SnapshotLoader(hash);
  const blocks = blocksOf(world.state, snapshotData);
  for (const block of blocks) assert.ok(loader.block(block).ok);
  const loaded = loader.finish(snapshotData.digest);
  assert.ok(loaded.ok);
  assert.equal(loaded.value.requestsForgottenMs("any"), 1_000_000);
  assert.deepEqual(loaded.value.request("r2"), world.state.request("r2"));

  const without = new SnapshotLoader(hash);
  for (const block of blocks.slice(0, -1)) without.block(block);
  assert.equal(without.finish(snapshotData.digest).ok, false);
  const twice = new SnapshotLoader(hash);
  const requests = blocks.find((block) => block[0] === 4) as Uint8Array;
  for (const block of blocks.slice(0, 2)) twice.block(block);
  assert.ok(twice.block(requests).ok);
  assert.equal(twice.block(requests).ok, false);
});

Deno.test("names whose checks are the same are told apart, and forgotten one by one", () => {
  // Two words with the same CRC-32.
  const [one, other, third] = ["plumless", "buckeroo", "none of them"];
  assert.equal(hash.crc32(utf8("plumless")), hash.crc32(utf8("buckeroo")));
  const usual = { ...limits };
  Object.assign(limits, { requestsMax: 3 });
  try {
    const world = new World();
    for (const name of [one, other, third] as string[]) world.put(name, name);
    for (const name of [one, other, third] as string[]) {
      assert.equal(world.put(name, name).kind, "repeated");
    }
    world.put("fourth", "fourth");
    assert.equal(world.state.request("plumless"), undefined);
    assert.ok(world.state.request("buckeroo") !== undefined);
    world.put("plumless", "again");
    assert.equal(world.state.request("buckeroo"), undefined);
    assert.equal(world.put("plumless", "again").kind, "repeated");
  } finally {
    Object.assign(limits, usual);
  }
});

Deno.test("a request is forgotten on time even if it was stored behind a later one", async () => {
  await withLimits({ requestsMax: 2, requestRetentionMs: 100 }, () => {
    const store = new IdempotencyStore(nativeHash());
    // A correction of the cluster's time can put requests out of order.
    for (const [name, timeMs] of [["a", 1_050], ["b", 1_000], ["c", 1_060]] as const) {
      store.add(utf8(name), { proof: 0, outcome: new Uint8Array(1), timeMs });
    }
    store.forgetUntil(1_100);
    assert.deepEqual([store.get(utf8("b")), store.size], [undefined, 1]);
  });
});
