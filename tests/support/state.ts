/**
 * Reads and changes a state without waiting. Its values must be in memory, on a quick disk, or in a
 * folder that was given to `readDirectly`.
 */

import assert from "node:assert/strict";
import { ByteWriter, type Disk, EMPTY } from "../../src/base/mod.ts";
import {
  type Item,
  type KeyRange,
  type KvState,
  type Outcome,
  type SnapshotData,
  withValue,
} from "../../src/state/kv/mod.ts";
import { imagePartsOf, writeImagePart } from "../../src/state/kv/snapshot/image.ts";
import { nativeHash } from "../../src/server/platform/mod.ts";
import { valueFileName } from "../../src/state/values/file.ts";
import type { Place, ValueStore } from "../../src/state/values/mod.ts";

type State = Pick<KvState, "values" | "find" | "range">;

/** A quick disk is read only for a share of the time, so a test that reads much has to repeat. */
const ATTEMPTS_MAX = 1_000_000;

const hash = nativeHash();
const folders = new WeakMap<ValueStore, { disks: () => readonly Disk[]; folder: string }>();

/** If the store would have to wait, the functions here read its files from any of `disks`. */
export function readDirectly(
  values: ValueStore,
  disks: () => readonly Disk[],
  folder: string,
): void {
  folders.set(values, { disks, folder });
}

/** The bytes at `place` in the value files in `folder`, or undefined if they are not right. */
export function bytesOnDisk(disk: Disk, folder: string, place: Place): Uint8Array | undefined {
  if (place.length === 0) return EMPTY;
  const path = `${folder}/${valueFileName(place.file)}`;
  if (!disk.exists(path)) return undefined;
  const file = disk.open(path, "read");
  const bytes = new Uint8Array(place.length);
  const count = file.readAt(place.offset, bytes);
  file.close();
  return count === place.length && hash.crc32(bytes) === place.check ? bytes : undefined;
}

export function valueIn({ values }: Pick<KvState, "values">, stored: Place): Uint8Array {
  const direct = folders.get(values);
  for (let left = ATTEMPTS_MAX; left > 0; left--) {
    const value = values.readNow(stored, "bulk") ??
      direct?.disks().values().map((disk) => bytesOnDisk(disk, direct.folder, stored)).find(
        Boolean,
      );
    if (value !== undefined) return value;
    if (direct !== undefined) break;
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
