/** Slabs are freed as soon as they are unused, but whatever was read from them stays valid (S6). */

import assert from "node:assert/strict";
import { concat, latin1Text, utf8 } from "../../../src/base/mod.ts";
import { Items } from "../../../src/kv/items/items.ts";
import { encodeCommand, KvState, type Mutation, SnapshotLoader } from "../../../src/kv/mod.ts";
import type { Slab } from "../../../src/kv/items/slabs.ts";
import { nativeHash } from "../../../src/platform/mod.ts";
import { fc } from "../../support/property.ts";

const hash = nativeHash();
const KEYS = 120;
const ALL = { start: new Uint8Array(), end: null };

/** A state in which the value of each item follows from its revision. */
class World {
  readonly state = new KvState(hash);
  readonly #seed: number;

  constructor(seed: number) {
    this.#seed = seed;
    this.state.history.bytesMax = 256 * 1024;
    this.write(3 * KEYS);
  }

  write(count: number): void {
    for (let done = 0; done < count; done++) {
      const revision = this.state.applied + 1;
      const random = hash.crc32(utf8(`${revision}`), this.#seed);
      const key = utf8(`key ${random % KEYS}`);
      const mutation: Mutation = random % 7 === 0
        ? { kind: "delete", key }
        : { kind: "put", key, value: valueAt(revision), contentType: "text/plain" };
      this.state.apply(revision, encodeCommand({ checks: [], mutations: [mutation] }));
    }
  }
}

/** Some have a slab of their own. */
function valueAt(revision: number): Uint8Array {
  return new Uint8Array(revision % 9 === 0 ? 9_000 : 4_000).fill(revision);
}

type Found = {
  readonly value: Uint8Array;
  readonly revision: number;
  readonly contentType: string;
};

function check(key: Uint8Array, item: Found | null | undefined): void {
  assert.match(latin1Text(key), /^key \d+$/);
  if (!item) return;
  assert.equal(item.contentType, "text/plain");
  assert.deepEqual(item.value, valueAt(item.revision));
}

/** Each reads in its own way, and returns a function that checks the result later. */
const READERS: Record<string, (world: World) => () => void> = {
  "single items": ({ state }) => {
    const keys = Array.from({ length: KEYS }, (_, at) => utf8(`key ${at}`));
    const found = keys.map((key) => [key, state.get(key)] as const);
    return () => found.forEach(([key, item]) => check(key, item));
  },
  "a range": ({ state }) => {
    const found = [...state.items(ALL, false)];
    return () => found.forEach(([key, item]) => check(key, item));
  },
  "the past": ({ state }) => {
    const past = state.at(state.applied - 10);
    assert.ok(typeof past === "object");
    const { items } = past.page(ALL, false, Infinity);
    return () => items.forEach(({ key, item }) => check(key, item));
  },
  "changes": ({ state }) => {
    const cursor = { revision: state.history.pastFloor, position: Infinity };
    const { changes } = state.history.since(cursor, { countMax: 99, bytesMax: Infinity })!;
    assert.ok(changes.length > 10);
    return () => {
      for (const change of changes) {
        check(change.key, change.deleted ? null : change.item);
        check(change.key, change.previous);
      }
    };
  },
  "a view": ({ state }) => {
    const view = state.view();
    return () => [...view.items(new Uint8Array())].forEach(([key, item]) => check(key, item));
  },
  "an image that is read between writes": (world) => {
    const snapshotData = world.state.freeze();
    const loader = new SnapshotLoader(hash);
    for (const block of snapshotData.blocks()) {
      assert.ok(loader.block(concat(block)).ok);
      world.write(KEYS / 2);
    }
    return () => assert.ok(loader.finish(snapshotData.digest).ok);
  },
};

for (const [name, read] of Object.entries(READERS)) {
  Deno.test(`What was read stays valid when every item is overwritten: ${name}`, () => {
    fc.assert(
      fc.property(fc.nat(), (seed) => {
        const world = new World(seed);
        const checkRead = read(world);
        world.write(5 * KEYS);
        checkRead();
      }),
      { numRuns: 8 },
    );
  });
}

Deno.test("A slab is freed without the garbage collector, unless it has lent its memory", () => {
  const items = new Items(hash);
  const keys = Array.from({ length: KEYS }, (_, at) => utf8(`key ${at}`));
  const stored = keys.map((key) => items.at(items.add(key, valueAt(1), "")));
  const { value, slab: lent } = stored[0]!;
  const { value: copy } = stored[KEYS / 2]!.itemAlone;
  for (const key of [...keys, ...keys]) items.rewrite(items.find(key), key, valueAt(2), "");
  assert.deepEqual([value, copy], [valueAt(1), valueAt(1)]);
  assert.deepEqual(inMemory(stored.map(({ slab }) => slab)).map((slab) => slab === lent), [true]);
  assert.throws(() => stored[KEYS / 2]!.value, /S6/);
});

Deno.test("The history frees its slabs when it drops their changes", () => {
  const world = new World(1);
  const { log } = world.state.history;
  const slabs = [];
  for (let at = log.pastHead; at < log.end; at++) {
    if (!log.isDeletion(at)) slabs.push(log.item(at).slab);
    if (!log.isCreation(at)) slabs.push(log.previous(at)!.slab);
  }
  assert.ok(inMemory(slabs).length > 3);
  world.write(20 * KEYS);
  assert.equal(inMemory(slabs).length, 0);
});

function inMemory(slabs: readonly Slab[]): Slab[] {
  return [...new Set(slabs)].filter(({ bytes }) => bytes.length > 0);
}
