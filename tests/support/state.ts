/** Reads and changes a state without waiting. Its values must be in memory or on a quick disk. */

import assert from "node:assert/strict";
import { ByteWriter, EMPTY } from "../../src/base/mod.ts";
import {
  type Item,
  type KeyRange,
  type KvState,
  type Outcome,
  type SnapshotData,
  type StoredItem,
  withValue,
} from "../../src/kv/mod.ts";
import { imagePartsOf, writeImagePart } from "../../src/kv/snapshot/image.ts";

type State = Pick<KvState, "values" | "find" | "range">;

/** A quick disk is read only for a share of the time, so a test that reads much has to repeat. */
const ATTEMPTS_MAX = 1_000_000;

export function valueIn({ values }: Pick<KvState, "values">, stored: StoredItem): Uint8Array {
  for (let left = ATTEMPTS_MAX; left > 0; left--) {
    const value = values.readNow(stored, "bulk");
    if (value !== undefined) return value;
    if (!values.isBusy) break;
  }
  assert.fail("a value is not at hand");
}

export function itemIn(state: State, key: Uint8Array): Item | undefined {
  const stored = state.find(key);
  return stored && withValue(stored, valueIn(state, stored));
}

export function* itemsIn(
  state: State,
  range: KeyRange = { start: EMPTY, end: null },
  reverse = false,
): Generator<[key: Uint8Array, item: Item]> {
  for (const stored of state.range(range, reverse)) {
    yield [stored.key, withValue(stored, valueIn(state, stored))];
  }
}

export function applyTo(state: KvState, index: number, payload: Uint8Array): Outcome {
  const outcome = state.apply(index, payload);
  assert.ok(outcome !== null, "the values of a command are at hand");
  return outcome;
}

/** The blocks of the image of `frozen`, which was made from `state`. */
export function* imageOf(state: State, frozen: SnapshotData): Generator<readonly Uint8Array[]> {
  for (const block of frozen.blocks()) {
    const parts = imagePartsOf(block[0] as Uint8Array);
    if (parts === null) yield block;
    for (const part of parts ?? []) {
      yield writeImagePart(new ByteWriter(), part, part.items.map((one) => valueIn(state, one)));
    }
  }
}
