/** The history of the latest changes. */

import assert from "node:assert/strict";
import { concat, hex, latin1Text, limits, utf8 } from "../../../src/base/mod.ts";
import {
  type Change,
  type Cursor,
  encodeCommand,
  type Item,
  KvState,
  type Mutation,
  SnapshotLoader,
} from "../../../src/kv/mod.ts";
import { nativeHash } from "../../../src/platform/mod.ts";
import { fc } from "../../support/property.ts";
import { command } from "../arbitraries.ts";

const hash = nativeHash();

function put(key: string, value: Uint8Array): Mutation {
  return { kind: "put", key: utf8(key), value, contentType: "" };
}

const UNBOUNDED = { countMax: Infinity, bytesMax: Infinity };

function apply(state: KvState, ...mutations: Mutation[]): void {
  state.apply(state.applied + 1, encodeCommand({ checks: [], mutations }));
}

function all(state: KvState, from: Cursor): readonly Change[] {
  return state.history.since(from, UNBOUNDED)?.changes ?? assert.fail("history is gone");
}

function contents(items: Iterable<[Uint8Array, Item]>): Map<string, Item> {
  return new Map([...items].map(([key, item]) => [hex(key), item]));
}

Deno.test("History replayed on the items of any moment gives the state (S9)", () => {
  fc.assert(
    fc.property(fc.array(command, { maxLength: 30 }), fc.nat(), (commands, at) => {
      const state = new KvState(hash);
      const start = commands.length === 0 ? 0 : at % commands.length;
      let cursor = state.now;
      let items = state.view().items(utf8(""));
      for (const [position, one] of commands.entries()) {
        if (position === start) [cursor, items] = [state.now, state.view().items(utf8(""))];
        state.apply(position + 1, encodeCommand(one));
      }
      const replayed = contents(items); // read only now: it is what it was then
      for (const change of all(state, cursor)) {
        if (change.deleted) assert.ok(replayed.delete(hex(change.key)));
        else replayed.set(hex(change.key), change.item);
      }
      assert.deepEqual(replayed, contents(state.view().items(utf8(""))));
    }),
    { numRuns: 300 },
  );
});

Deno.test("History since() begins behind its cursor, also within an entry", () => {
  const state = new KvState(hash);
  apply(state, put("a", utf8("1")), put("b", utf8("2")), put("a", utf8("3")));
  apply(state, { kind: "delete", key: utf8("b") }, { kind: "delete", key: utf8("none") });
  const told = (cursor: Cursor, bounds = UNBOUNDED) =>
    state.history.since(cursor, bounds)?.changes.map((one) =>
      `${one.revision}.${one.position} ${one.deleted ? "-" : "+"}${latin1Text(one.key)}`
    );
  const start = { revision: 0, position: Infinity };
  assert.deepEqual(told(start), ["1.0 +a", "1.1 +b", "1.2 +a", "2.0 -b"]);
  assert.deepEqual(told(start, { ...UNBOUNDED, countMax: 2 }), ["1.0 +a", "1.1 +b"]);
  assert.deepEqual(told(start, { ...UNBOUNDED, bytesMax: 5 }), ["1.0 +a", "1.1 +b"]);
  assert.deepEqual(told(start, { ...UNBOUNDED, bytesMax: 0 }), ["1.0 +a"], "one at least");
  const more = [3, 4].map((countMax) =>
    state.history.since(start, { ...UNBOUNDED, countMax })?.more
  );
  assert.deepEqual(more, [true, false]);
  assert.deepEqual(told({ revision: 1, position: 1 }), ["1.2 +a", "2.0 -b"]);
  assert.deepEqual(told({ revision: 1, position: Infinity }), ["2.0 -b"]);
  assert.deepEqual(told(state.now), []);
  assert.deepEqual(
    all(state, start)[0]?.item.value,
    utf8("1"),
    "what was overwritten since is still told",
  );
});

Deno.test("History says that changes are gone, and never gives the rest of an entry", () => {
  const state = new KvState(hash);
  const small = utf8("x");
  apply(state, put("a", small), put("b", small));
  const cursors = [0, 1].map((revision) => ({ revision, position: Infinity }));
  for (let left = limits.historyBytes / limits.changeBytesMin - 2; left > 0; left--) {
    apply(state, put("c", small));
  }
  assert.equal(all(state, cursors[0] as Cursor).length, 65_536);
  apply(state, put("d", small));
  assert.equal(state.history.since(cursors[0] as Cursor, UNBOUNDED), null);
  assert.equal(state.history.since({ revision: 1, position: 0 }, UNBOUNDED), null);
  assert.equal(all(state, cursors[1] as Cursor)[0]?.revision, 2);
});

Deno.test("History is bounded in bytes, of new and previous values", () => {
  const state = new KvState(hash);
  const large = new Uint8Array(limits.historyBytes / 4 - 1_000);
  for (let left = 0; left < 2; left++) apply(state, put("a", large));
  apply(state, put("a", utf8("")));
  assert.equal(state.history.floor, 0);
  apply(state, put("b", new Uint8Array(4_000)));
  assert.equal(state.history.floor, 1);
  assert.equal(all(state, { revision: 1, position: Infinity }).length, 3);
});

Deno.test("History of a state that an image gave begins behind the image", () => {
  const state = new KvState(hash);
  apply(state, put("a", utf8("1")));
  const snapshotData = state.freeze();
  const loader = new SnapshotLoader(hash);
  for (const block of snapshotData.blocks().map(concat)) assert.ok(loader.block(block).ok);
  const loaded = loader.finish(snapshotData.digest);
  assert.ok(loaded.ok);
  assert.deepEqual(all(loaded.value, loaded.value.now), []);
  assert.equal(loaded.value.history.since({ revision: 0, position: Infinity }, UNBOUNDED), null);
  apply(loaded.value, put("b", utf8("2")));
  assert.equal(all(loaded.value, state.now).length, 1);
});

Deno.test("History counts all memory that its changes keep in use", () => {
  const state = new KvState(hash);
  const keys = Array.from({ length: 3_000 }, (_, number) => `${number}`);
  for (const key of keys) apply(state, put(key, new Uint8Array(2_000)));
  const bytesMax = state.history.bytesMax = 1024 * 1024;
  // Each of the replaced items is in another slab.
  for (let step = 0; step < 3_000; step++) {
    const key = keys[step * 37 % keys.length] as string;
    apply(
      state,
      step % 3 === 0 ? { kind: "delete", key: utf8(key) } : put(key, new Uint8Array(1_000)),
    );
  }
  const changes = all(state, { revision: state.history.pastFloor, position: Infinity });
  assert.ok(
    changes.length > 100 && changes.every(({ previous }) => previous?.value.length === 2_000),
  );
  const buffers = new Set(
    changes.flatMap(({ key, previous }) => [key.buffer, previous?.value.buffer]),
  );
  const bytes = [...buffers].reduce((sum, buffer) => sum + (buffer?.byteLength ?? 0), 0);
  assert.ok(bytes <= bytesMax + 2 * 64 * 1024, `${bytes} bytes`);
});

Deno.test("History keeps the deletions of large items longer than their values", () => {
  const state = new KvState(hash);
  const keys = Array.from({ length: 40 }, (_, number) => `${number}`.padEnd(2_000, "k"));
  for (const key of keys) apply(state, put(key, new Uint8Array(1024 * 1024)));
  const before = state.now;
  apply(state, ...keys.map((key) => ({ kind: "delete", key: utf8(key) } as const)));
  assert.notEqual(state.at(before.revision), "forgotten");
  apply(state, put("a", utf8("1")));
  assert.equal(state.at(before.revision), "forgotten");
  assert.deepEqual(all(state, before).map(({ key }) => latin1Text(key)), [...keys, "a"]);
  assert.ok(all(state, before).every(({ key }) => key.buffer.byteLength < 100_000));
  assert.ok(state.history.sizeBytes <= limits.historyBytes);
});

Deno.test("History stays bounded if each previous item alone exceeds its limit", () => {
  const state = new KvState(hash);
  state.history.bytesMax = 10_000;
  for (let left = 100; left > 0; left--) apply(state, put("a", new Uint8Array(20_000)));
  assert.equal(state.history.floor, state.applied - 1);
});

Deno.test("KvState.expect() skips the history only while more than its limit follows", () => {
  const state = new KvState(hash);
  state.history.bytesMax = 10_000;
  for (const [at, bytes] of [20_000, 10_001, 10_000, 0].entries()) {
    state.expect(bytes);
    state.apply(at + 1, encodeCommand({ checks: [], mutations: [put(`${at}`, utf8("v"))] }));
  }
  const since = (revision: number) =>
    state.history.since({ revision, position: Infinity }, { countMax: 9, bytesMax: 999 });
  assert.deepEqual(since(2)?.changes.map(({ revision }) => revision), [3, 4]);
  assert.deepEqual([since(1), state.at(1), state.size], [null, "forgotten", 4]);
});

Deno.test("a cleared history serves only those who have seen all changes", () => {
  const state = new KvState(hash);
  apply(state, put("a", utf8("1")));
  const early = state.now;
  apply(state, put("a", utf8("2")));
  const latest = state.now;
  state.clearHistory();
  assert.equal(state.history.sizeBytes, 0);
  assert.equal(state.history.since(early, UNBOUNDED), null);
  assert.equal(state.at(early.revision), "forgotten");
  apply(state, put("a", utf8("3")));
  assert.deepEqual(all(state, latest).map(({ previous }) => previous?.value), [utf8("2")]);
});
