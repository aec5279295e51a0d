/** A result that is too large to keep in memory, and is read while the client takes it. */

import { EMPTY, limits } from "../../../base/mod.ts";
import { type KeyValue, type StoredItem, withValue } from "../../../state/kv/mod.ts";
import type { ServiceError } from "../errors.ts";
import type { Turns } from "../sharing/scheduler.ts";
import type { RangeReader } from "./range_reader.ts";

export type ItemStream<One = KeyValue> = {
  /**
   * Each call reads the same items again. If their revision is no longer in the history, or a value
   * is lost, it ends with null. To measure the result, values of the right length will do, so these
   * are not read.
   */
  (use?: { readonly onlyMeasures: boolean }): AsyncGenerator<readonly One[] | null, void>;
  /** Why the stream has ended with null. */
  failure(): ServiceError;
  /** The memory that it keeps in use at present. */
  heldBytes(): number;
};

type Source = readonly StoredItem[] | (() => AsyncIterable<readonly StoredItem[] | null>);

/** The memory of an item that was found, besides its key and value. */
const FOUND_ITEM_BYTES = 200;

/** The memory that a stream holds. */
export class HeldBytes {
  /** What it keeps from one part to the next. */
  kept: number;
  /** The values of its present part. */
  values = 0;

  constructor(kept: number) {
    this.kept = kept;
  }

  readonly total = (): number => this.kept + this.values;

  /** Call it before the next part is read. Only a part that is clearly longer waits for room. */
  readonly nextPart = async (bytes: number, turns: Turns): Promise<void> => {
    if (bytes > this.values + limits.longReadBytes) {
      this.values = 0;
      await turns.awaitRoom(this.kept);
    }
    this.values = bytes;
  };
}

/** `source` is a list of items, or a function that finds them again, a page at a time. */
export function streamOf(source: Source, reader: RangeReader, hasValues = true): ItemStream {
  const isKept = typeof source !== "function";
  const keptBytes = isKept ? foundBytesOf(source) : 0;
  const held = new HeldBytes(keptBytes);
  async function* read({ onlyMeasures } = { onlyMeasures: false }): ReturnType<ItemStream> {
    for await (const page of isKept ? [source] : source()) {
      if (page === null) return yield null;
      held.kept = foundBytesOf(page);
      if (!hasValues || onlyMeasures) yield page.map(hasValues ? withZeros : keyOnly);
      else {
        for await (const part of reader.loadParts(page, held.nextPart)) {
          if (part === null) return yield null;
          yield part;
        }
      }
    }
    [held.kept, held.values] = [keptBytes, 0];
  }
  return Object.assign(read, { failure: () => reader.failure, heldBytes: held.total });
}

export function keyOnly(stored: StoredItem): KeyValue {
  return { key: stored.key, item: withValue(stored, EMPTY) };
}

function foundBytesOf(items: readonly StoredItem[]): number {
  return items.reduce((sum, { key }) => sum + key.length + FOUND_ITEM_BYTES, 0);
}

/** Nothing writes to this array, so the system gives it no memory. */
let zeros = EMPTY;

/** The item with a value of the right length, which is not read. */
export function withZeros(stored: StoredItem): KeyValue {
  if (zeros.length < stored.length) zeros = new Uint8Array(2 * stored.length);
  return { key: stored.key, item: withValue(stored, zeros.subarray(0, stored.length)) };
}
