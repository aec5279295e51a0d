/** The history of changes, and its limits. `../on_disk_test.ts` has it in files. */

import assert from "node:assert/strict";
import { latin1Text, limits, utf8 } from "../../../../src/base/mod.ts";
import {
  type Change,
  type Cursor,
  encodeCommand,
  finish,
  KvState,
  type Mutation,
  setCommandTimestamp,
} from "../../../../src/state/kv/mod.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import { fc } from "../../../support/property.ts";
import { withLimits } from "../../../support/with_limits.ts";
import { command } from "../arbitraries.ts";
import { ALL, EveryRevision } from "../every_revision.ts";
import { reloaded } from "../twins.ts";

const hash = nativeHash();
const UNBOUNDED = { countMax: Infinity, bytesMax: Infinity };
const MINUTE_MS = 60_000;

function put(key: string, value: Uint8Array = utf8("x")): Mutation {
  return { kind: "put", key: utf8(key), value, contentType: "" };
}

function apply(state: KvState, mutations: Mutation[], timeMs = 0): void {
  const bytes = encodeCommand({ checks: [], mutations });
  setCommandTimestamp(bytes, timeMs);
  state.apply(state.applied + 1, bytes);
}

function after(revision: number): Cursor {
  return { revision, position: Infinity };
}

/** Null if the history does not reach back to `cursor`. */
async function all(state: KvState, cursor: Cursor): Promise<Change[] | null> {
  const changes: Change[] = [];
  do {
    const batch = await state.changes.since(cursor, UNBOUNDED);
    if (batch === null) return null;
    changes.push(...batch.changes);
    cursor = batch.upTo;
  } while (state.history.hasAnyAfter(cursor));
  return changes;
}

Deno.test("History replayed on the items of any moment gives the state (S9)", () =>
  withLimits({ historyBlockBytes: 100 }, () =>
    fc.assert(
      fc.property(fc.array(command, { maxLength: 30 }), fc.nat(), async (commands, at) => {
        const model = new EveryRevision();
        for (const one of commands) model.apply(one, model.applied);
        model.state.history.dropUntil(at % (commands.length + 1));
        await model.checkChanges(model.state);
      }),
    )));

Deno.test("ChangeReader.since() begins behind its cursor, also within an entry", async () => {
  const state = new KvState(hash);
  apply(state, [put("a", utf8("1")), put("b", utf8("2")), put("a", utf8("3"))]);
  apply(state, [{ kind: "delete", key: utf8("b") }, { kind: "delete", key: utf8("none") }]);
  const told = async (cursor: Cursor, query = {}) =>
    (await state.changes.since(cursor, { ...UNBOUNDED, ...query }))?.changes.map((one) =>
      `${one.revision}.${one.position} ${one.item ? "+" : "-"}${latin1Text(one.key)}`
    );
  assert.deepEqual(await told(after(0)), ["1.0 +a", "1.1 +b", "1.2 +a", "2.0 -b"]);
  assert.deepEqual(await told(after(0), { countMax: 2 }), ["1.0 +a", "1.1 +b"]);
  assert.deepEqual(await told(after(0), { bytesMax: 5 }), ["1.0 +a", "1.1 +b"]);
  assert.deepEqual(await told(after(0), { bytesMax: 0 }), ["1.0 +a"], "one at least");
  assert.deepEqual(await told(after(0), { bytesMax: 0, isShort: true }), []);
  assert.deepEqual(await told(after(0), { prefix: utf8("b") }), ["1.1 +b", "2.0 -b"]);
  assert.deepEqual(await told({ revision: 1, position: 1 }), ["1.2 +a", "2.0 -b"]);
  assert.deepEqual(await told(after(1)), ["2.0 -b"]);
  assert.deepEqual(await told(state.now), []);
  const overwritten = (await all(state, after(0)))?.[0];
  assert.deepEqual(overwritten?.item?.value, utf8("1"));
});

Deno.test("History drops an entry of several blocks as a whole, and never gives its rest", () =>
  withLimits({ historyBlockBytes: 100 }, async () => {
    const state = new KvState(hash);
    apply(state, Array.from({ length: 20 }, (_, at) => put(`${at}`)));
    state.history.bytesMax = state.history.sizeBytes;
    assert.equal((await all(state, after(0)))?.length, 20);
    apply(state, [put("next")]);
    assert.equal(await all(state, after(0)), null);
    assert.equal(await all(state, { revision: 1, position: 18 }), null);
    assert.deepEqual((await all(state, after(1)))?.map(({ revision }) => revision), [2]);
    assert.deepEqual(state.history.blocks, []);
  }));

Deno.test("History keeps nearly as many bytes as its limit, and no more", () => {
  const state = new KvState(hash);
  const bytesMax = state.history.bytesMax = 100_000;
  for (let count = 1; count <= 300; count++) {
    apply(state, [put("a", new Uint8Array(1_000))]);
    const keptBytes = 1_000 * (state.applied - state.history.floor);
    assert.ok(keptBytes <= bytesMax && keptBytes >= Math.min(1_000 * count, 0.8 * bytesMax));
  }
});

Deno.test("History keeps a change above its limit until watches have had time to read it", () => {
  const state = new KvState(hash);
  state.history.bytesMax = 10_000;
  for (let left = 100; left > 0; left--) apply(state, [put("a", new Uint8Array(20_000))]);
  state.tidy(0);
  assert.equal(state.history.floor, state.applied - 1);
  state.tidy(MINUTE_MS);
  assert.equal(state.history.floor, state.applied);
});

Deno.test("History drops changes by their age, also if nothing is written", () => {
  const state = new KvState(hash);
  state.history.ageMsMax = 16 * MINUTE_MS;
  for (let minute = 1; minute <= 60; minute++) {
    if (minute <= 30) apply(state, [put("a")], minute * MINUTE_MS);
    state.tidy(minute * MINUTE_MS);
    const { floor, floorTimeMs } = state.history;
    const due = Math.min(30, Math.max(0, minute - 17));
    assert.ok(floor <= due && floor >= due - 1, `revision ${floor} in minute ${minute}`);
    assert.equal(floorTimeMs, floor * MINUTE_MS);
  }
  assert.deepEqual([state.history.floor, state.history.sizeBytes], [30, 0]);
});

Deno.test("History ages from the moment at which a clock that was far ahead is corrected", () => {
  const state = new KvState(hash);
  state.history.ageMsMax = 16 * MINUTE_MS;
  for (let left = 3; left > 0; left--) {
    state.history.freeze();
    apply(state, [put("a")], 1_000_000 * MINUTE_MS);
  }
  for (const minute of [1, 16]) state.tidy(minute * MINUTE_MS);
  assert.equal(state.history.floor, 0);
  state.tidy(18 * MINUTE_MS);
  assert.deepEqual([state.history.floor, state.history.floorTimeMs], [3, MINUTE_MS]);
});

Deno.test("History of a state that an image gave begins behind the image", async () => {
  const state = new KvState(hash);
  apply(state, [put("a")]);
  const loaded = reloaded(state);
  assert.deepEqual(await all(loaded, loaded.now), []);
  assert.equal(await all(loaded, after(0)), null);
  apply(loaded, [put("b")]);
  assert.equal((await all(loaded, state.now))?.length, 1);
});

Deno.test("History has only its newest blocks in memory", () =>
  withLimits({ historyBlockBytes: 1_000, historyMemoryBytes: 10_000 }, async () => {
    const state = new KvState(hash);
    for (let at = 0; at < 2_000; at++) apply(state, [put(`${at}`)]);
    assert.equal((await all(state, after(0)))?.length, 2_000);
    assert.ok(state.history.memoryBytes <= limits.historyMemoryBytes + 1_100);
  }));

Deno.test("a cleared history serves only those who have seen all changes", async () => {
  const state = new KvState(hash);
  for (const value of ["1", "2"]) apply(state, [put("a", utf8(value))]);
  state.history.dropUntil(state.applied);
  assert.equal(state.history.sizeBytes, 0);
  assert.equal(await all(state, after(1)), null);
  assert.equal(finish(state.at(1).count(ALL)), null);
  apply(state, [put("a", utf8("3"))]);
  const query = { ...UNBOUNDED, range: ALL, upTo: 3, wantsPrevious: true };
  const batch = await state.changes.entriesSince(2, query);
  assert.deepEqual(batch?.changes.map(({ previous }) => previous?.value), [utf8("2")]);
});

Deno.test("ChangeReader.entriesSince() reports an entry with too many changes in its range", async () => {
  for (const historyBlockBytes of [100, 100_000]) {
    await withLimits({ historyBlockBytes, revisionChangesMax: 10 }, async () => {
      const state = new KvState(hash);
      apply(state, Array.from({ length: 11 }, (_, at) => put(`${at}`)));
      const read = async (start: string) => {
        const range = { start: utf8(start), end: null };
        const batch = await state.changes.entriesSince(0, { ...UNBOUNDED, range, upTo: 1 });
        return [batch?.upTo, batch?.changes.length, batch?.isTooLong];
      };
      assert.deepEqual([await read("0"), await read("1")], [[1, 0, true], [1, 10, undefined]]);
    });
  }
});

Deno.test("a long entry keeps only the keys in memory that it changes twice", async () => {
  const state = new KvState(hash);
  apply(state, [put("gone")]);
  const puts = Array.from({ length: 1_000 }, (_, at) => put(`${at}`));
  apply(state, [{ kind: "delete", key: utf8("gone") }, ...puts, put("7")]);
  const batch = await state.changes.entriesSince(1, { ...UNBOUNDED, range: ALL, upTo: 2 });
  assert.ok(batch?.long !== undefined && batch.bytes < 1_000, `${batch?.bytes} bytes`);
  assert.equal((await Array.fromAsync(batch.long.pages())).flat().length, 1_001);
});

Deno.test("a block of the history takes hardly more memory than its size", () => {
  const state = new KvState(hash);
  while (state.history.blocks.length < 2) apply(state, [put("a")]);
  const { bytes } = state.history.blockAtHand(state.history.blocks[0]!)!.block;
  assert.ok(bytes.length >= limits.historyBlockBytes);
  assert.ok(bytes.buffer.byteLength < 1.1 * bytes.length);
});
