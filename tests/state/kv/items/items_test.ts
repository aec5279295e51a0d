/** The table of items: lookup, order, valid views after changes, and bounded memory. */

import assert from "node:assert/strict";
import { compareBytes, EMPTY, type Hash, utf8 } from "../../../../src/base/mod.ts";
import { Items } from "../../../../src/state/kv/items/items.ts";
import { KeyIndex } from "../../../../src/state/kv/items/key_index.ts";
import {
  ascendingSlots,
  descendingSlots,
  KeyOrder,
} from "../../../../src/state/kv/items/key_order.ts";
import { SLOTS_PER_SORT_MAX } from "../../../../src/state/kv/items/key_sort.ts";
import { SlabAllocator } from "../../../../src/state/kv/items/slabs.ts";
import { ItemSlotTable, NO_SLOT, type Slot } from "../../../../src/state/kv/items/slots.ts";
import { PointInTimeViews } from "../../../../src/state/kv/items/views.ts";
import { nativeHash } from "../../../../src/server/platform/mod.ts";
import type { Place } from "../../../../src/state/values/mod.ts";
import { fc } from "../../../support/property.ts";

const hash = nativeHash();
/** A hash that puts all keys into a few buckets. */
const colliding: Hash = { ...hash, keyed: (bytes) => (hash.crc32(bytes) % 3) * 0x5555_5555 };

const SLAB_BYTES = 64 * 1024;
const RECORD_HEAD_BYTES = 8;

type Step = { readonly key: Uint8Array; readonly length: number; readonly act: "put" | "delete" };

const lengths = fc.oneof(fc.nat(300), fc.nat(9_000), fc.constantFrom(0, 8_180, 8_192));

function placeOf(number: number): Place {
  return { file: 1 + number % 3, offset: 2 ** 32 - 1 - number, length: number, check: 7 * number };
}

function steps(keys: fc.Arbitrary<Uint8Array>, countMax: number): fc.Arbitrary<Step[]> {
  const act = fc.constantFrom<Step["act"][]>("put", "put", "delete");
  return fc.array(fc.record({ key: keys, length: lengths, act }), { maxLength: countMax });
}

const someKeys = fc.nat(60).map((number) => utf8(`${number * 7}`));
const anyKeys = fc.uint8Array({ maxLength: 4 });

class World {
  readonly items: Items;
  readonly expected = new Map<string, { key: Uint8Array; value: Place; type: string }>();

  constructor(hash: Hash) {
    this.items = new Items(hash);
  }

  step({ key, length, act }: Step, number: number): void {
    const slot = this.items.find(key);
    assert.equal(slot !== NO_SLOT, this.expected.has(key.toHex()));
    if (act === "delete") {
      if (slot !== NO_SLOT) this.items.delete(slot, key);
      this.expected.delete(key.toHex());
      return;
    }
    const value = placeOf(number);
    const type = ["", "t".repeat(length), "ä"][number % 3] as string;
    if (slot === NO_SLOT) this.items.setRevision(this.items.add(key, value, type), number, {});
    else {
      this.items.setValue(slot, value);
      this.items.setContentType(slot, key, type);
    }
    this.expected.set(key.toHex(), { key, value, type });
  }

  check(): void {
    const { items, expected } = this;
    assert.equal(items.size, expected.size);
    const inOrder = [...expected.values()].sort((a, b) => compareBytes(a.key, b.key));
    const start = new Uint8Array();
    for (const reverse of [false, true]) {
      const found = [...items.range({ start, end: null }, reverse)];
      assert.deepEqual(
        (reverse ? found.reverse() : found).map((
          { key, file, offset, length, check, contentType },
        ) => (
          { key, value: { file, offset, length, check }, type: contentType }
        )),
        inOrder,
      );
    }
    for (const { key, value } of inOrder) {
      assert.equal(items.at(items.find(key)).offset, value.offset);
    }
    for (const file of [1, 2, 3]) {
      const wanted = inOrder.filter(({ value }) => value.file === file)
        .sort((a, b) => a.value.offset - b.value.offset).map(({ key }) => key.toHex());
      const found = [...items.inFile(file)].flatMap((one) => one ? [one.key.toHex()] : []);
      assert.deepEqual(found, wanted);
    }
  }
}

for (
  const [name, keys, one] of [
    ["few keys", someKeys, hash],
    ["any keys", anyKeys, colliding],
  ] as const
) {
  Deno.test(`Items are found, and in order, whatever became of others: ${name}`, async () => {
    await fc.assert(fc.property(steps(keys, 300), (all) => {
      const world = new World(one);
      const views: { readonly view: Uint8Array; readonly expected: Uint8Array }[] = [];
      all.forEach((step, number) => {
        world.step(step, number);
        const slot = world.items.find(step.key);
        if (slot === NO_SLOT) return;
        const view = world.items.at(slot).key;
        views.push({ view, expected: view.slice() });
      });
      world.check();
      for (const { view, expected } of views) assert.deepEqual(view, expected); // S6
    }));
  });
}

Deno.test("Items are in order if that was deferred, also with long common parts of keys", async () => {
  const keys = fc.array(fc.constantFrom(0, 0, 0, 1, 255), { maxLength: 14 }).map((all) =>
    Uint8Array.from(all)
  );
  await fc.assert(fc.property(steps(keys, 300), fc.nat(300), (all, checkedAt) => {
    const world = new World(hash);
    world.items.deferOrder(true);
    all.forEach((step, number) => {
      world.step(step, number);
      if (number === checkedAt) world.check();
    });
    world.items.deferOrder(checkedAt % 2 === 0);
    world.check();
  }));
});

Deno.test("Items are in order if more of them were deferred than one sort takes", () => {
  const items = new Items(hash);
  items.deferOrder(true);
  const count = SLOTS_PER_SORT_MAX + 1_000;
  const keyOf = (number: number) => utf8(`${number}`.padStart(6, "0"));
  for (let at = 0; at < count; at++) items.add(keyOf(at * 7919 % count), placeOf(0), "");
  let next = 0;
  for (const { key } of items.range({ start: EMPTY, end: null }, false)) {
    assert.equal(compareBytes(key, keyOf(next++)), 0);
  }
  assert.equal(next, count);
});

Deno.test("Items by the thousand, in and against their order, and gone again", () => {
  for (const direction of [1, -1, 7_919]) {
    const world = new World(hash);
    const keyAt = (i: number) => utf8(`${((i * direction + 90_000) % 10_007) + 10_000}`);
    for (let i = 0; i < 6_000; i++) world.step({ key: keyAt(i), length: 9, act: "put" }, i);
    world.check();
    for (let i = 0; i < 6_000; i += 1 + (i % 3)) {
      world.step({ key: keyAt(i), length: 0, act: "delete" }, i);
    }
    world.check();
    for (let i = 0; i < 6_000; i++) world.step({ key: keyAt(i), length: 0, act: "delete" }, i);
    world.check();
    assert.equal(world.items.order.runs.length, 0);
  }
});

Deno.test("Items in a range, from either end", () => {
  const world = new World(hash);
  for (let i = 0; i < 1_000; i++) {
    world.step({ key: utf8(`${i + 1_000}`), length: 1, act: "put" }, i);
  }
  const text = new TextDecoder();
  const keys = (from: string, to: string | null, reverse: boolean) => {
    const range = { start: utf8(from), end: to === null ? null : utf8(to) };
    return Array.from(world.items.range(range, reverse), ({ key }) => text.decode(key));
  };
  assert.deepEqual(keys("12555", "1258", false), ["1256", "1257"]);
  assert.deepEqual(keys("1255", "1258", true), ["1257", "1256", "1255"]);
  assert.deepEqual(keys("1998", null, false), ["1998", "1999"]);
  assert.deepEqual(keys("1998", null, true), ["1999", "1998"]);
  assert.deepEqual(keys("", "1001", true), ["1000"]);
  assert.deepEqual(keys("1300", "1300", false), []);
  assert.deepEqual(keys("1301", "1300", true), []);
});

Deno.test("KeyOrder that is frozen stays as it was, and its runs stay long enough (S14, S15)", async () => {
  const bit = fc.record({ value: fc.nat(999), freeze: fc.nat(40) });
  await fc.assert(
    fc.property(fc.array(bit, { minLength: 200, maxLength: 2_000 }), (steps) => {
      const order = new KeyOrder();
      const there = new Set<number>();
      const frozen: { readonly slots: Iterable<Slot>; readonly expected: Slot[] }[] = [];
      const sorted = () => [...there].sort((a, b) => a - b);
      for (const { value, freeze } of steps) {
        const compare = (slot: Slot) => value - slot;
        if (there.delete(value)) order.remove(value, compare);
        else {
          order.add(value, compare);
          there.add(value);
        }
        if (freeze === 0) {
          frozen.push({ slots: ascendingSlots(order.freeze()), expected: sorted() });
        }
      }
      assert.deepEqual([...ascendingSlots(order.runs)], sorted());
      assert.deepEqual([...descendingSlots(order.runs)], sorted().reverse());
      for (const { slots, expected } of frozen) assert.deepEqual([...slots], expected);
      assert.ok(order.runs.length <= 1 + there.size / 60, `${order.runs.length} runs`);
    }),
    { numRuns: 30 },
  );
});

Deno.test("KeyIndex finds what was added, and nothing else, however hashes fall together", async () => {
  const HASHES = [0, 1, 2, 3, 14, 15, 2 ** 31, 2 ** 32 - 1];
  const bit = fc.record({ hash: fc.constantFrom(...HASHES), slot: fc.nat(200) });
  await fc.assert(fc.property(fc.array(bit, { maxLength: 500 }), (bits) => {
    const index = new KeyIndex();
    const hashes = new Map<Slot, number>();
    for (const { hash, slot } of bits) {
      const known = hashes.get(slot);
      if (known === undefined) {
        index.add(hash, slot);
        hashes.set(slot, hash);
      } else {
        index.remove(known, slot);
        hashes.delete(slot);
      }
    }
    assert.equal(index.size, hashes.size);
    for (let slot = 0; slot <= 200; slot++) {
      for (const hash of HASHES) {
        const expected = hashes.get(slot) === hash ? slot : NO_SLOT;
        assert.equal(index.find(hash, (one) => one === slot), expected);
      }
    }
  }));
});

Deno.test("At most a fifth of the full slabs is unused (S7)", async () => {
  type Bit = { readonly at: number; readonly length: number; readonly keep: boolean };
  const bit: fc.Arbitrary<Bit> = fc.record({ at: fc.nat(39), length: lengths, keep: fc.boolean() });
  await fc.assert(fc.property(fc.array(bit, { minLength: 100, maxLength: 2_000 }), (bits) => {
    const slots = new ItemSlotTable();
    const slabs = new SlabAllocator(slots);
    const stored: (Slot | undefined)[] = [];
    for (const { at, length, keep } of bits) {
      let slot = stored[at];
      if (slot !== undefined) slabs.release(slot);
      if (slot !== undefined && !keep) {
        slots.free(slot);
        stored[at] = undefined;
      } else {
        slot ??= slots.take();
        slabs.put(slot, new Uint8Array(length), utf8("t"));
        stored[at] = slot;
      }
      const live = stored.reduce<number>(
        (sum, one) => sum + (one === undefined ? 0 : RECORD_HEAD_BYTES + slots.keyBytes(one) + 1),
        0,
      );
      assert.ok(slabs.sizeBytes <= 5 / 4 * live + 2 * SLAB_BYTES, `${slabs.sizeBytes} for ${live}`);
      const heads = RECORD_HEAD_BYTES * stored.filter((one) => one !== undefined).length;
      assert.equal(slabs.unusedBytes, slabs.sizeBytes - live + heads);
    }
  }));
});

/** 2,000 items, and a function that overwrites one of them at random and returns its slot. */
function overwritable(): { items: Items; overwrite: (before?: (slot: Slot) => void) => Slot } {
  const items = new Items(hash);
  const value = placeOf(1);
  for (let i = 0; i < 2_000; i++) items.add(utf8(`${i}`), value, "");
  let count = 0;
  const overwrite = (before?: (slot: Slot) => void) => {
    const key = utf8(`${hash.crc32(utf8(`${count++}`)) % 2_000}`);
    const slot = items.find(key);
    before?.(slot);
    items.setValue(slot, value);
    return slot;
  };
  return { items, overwrite };
}

Deno.test("A view that is read once keeps only what it has yet to read, and no older view has", () => {
  for (const hasOlder of [false, true]) {
    const { items, overwrite } = overwritable();
    const views = new PointInTimeViews(items);
    if (hasOlder) views.open(Infinity);
    const view = views.open(Infinity);
    const reading = view.entriesOnce();
    for (let i = 0; i < 1_500; i++) reading.next();
    const changed = new Set<Slot>();
    for (let i = 0; i < 2_000; i++) changed.add(overwrite((at) => views.keep(at, items.at(at))));
    const unread = [...reading].map(({ key }) => items.find(key)).filter((at) => changed.has(at));
    const kept = [...changed].filter((slot) => view.kept.has(slot, 0));
    assert.deepEqual(new Set(kept), new Set(hasOlder ? [] : unread));
    view.close();
    assert.equal(views.keptBytes > 0, hasOlder);
  }
});
