/** Finds the items of a recovered state whose values cannot be read, and removes them. */

import { err, latin1Text, limits, ok, type Result } from "../../base/mod.ts";
import {
  describeUnreadable,
  type KvState,
  type StoredItem,
  type Unreadable,
} from "../../kv/mod.ts";

export type LostValues = {
  /** The number of keys whose values were lost, and the first few of them. */
  readonly count: number;
  readonly keys: readonly Uint8Array[];
  /** What is wrong with the first value. */
  readonly fault: string;
};

const NAMED_KEYS_MAX = 5;
const PIECE = { itemsMax: 4_096, bytesMax: 16 * limits.turnBytesMax };

export class ValueSalvage {
  readonly #state: KvState;
  readonly #maySalvage: boolean;
  readonly #lost = new Set<string>();
  readonly #named: Uint8Array[] = [];
  #first: Unreadable | undefined;

  constructor(state: KvState, { maySalvage }: { readonly maySalvage: boolean }) {
    this.#state = state;
    this.#maySalvage = maySalvage;
  }

  get lost(): LostValues | undefined {
    return this.#first &&
      { count: this.#lost.size, keys: this.#named, fault: describeUnreadable(this.#first) };
  }

  /** Removes the item with this value, or fails if that is not allowed or the value may be sound. */
  giveUp(unreadable: Unreadable): Result<void, Unreadable> {
    const { kind, wanted: { key } } = unreadable;
    if (!this.#maySalvage || kind !== "damaged" || key === undefined) return err(unreadable);
    this.#first ??= unreadable;
    this.#lost.add(latin1Text(key));
    if (this.#named.length < NAMED_KEYS_MAX) this.#named.push(key.slice());
    this.#state.discard(key);
    return ok();
  }

  /** Reads all values, a piece at a time. */
  async checkAll(pause: () => Promise<void>): Promise<Result<void, Unreadable>> {
    const state = this.#state;
    for (const file of state.files.live()) {
      for (const piece of piecesOf(state.itemsIn(file))) {
        for (const outcome of await state.values.readEach(piece, "check")) {
          const handled = outcome instanceof Uint8Array ? ok() : this.giveUp(outcome);
          if (!handled.ok) return handled;
        }
        await pause();
      }
    }
    return ok();
  }
}

function* piecesOf(items: Iterable<StoredItem | null>): Generator<StoredItem[]> {
  let [piece, bytes] = [[] as StoredItem[], 0];
  for (const stored of items) {
    if (stored === null) continue;
    // The key is copied, because removing an item may move the keys of others.
    piece.push({ ...stored, key: stored.key.slice() });
    bytes += stored.length;
    if (piece.length < PIECE.itemsMax && bytes < PIECE.bytesMax) continue;
    yield piece;
    [piece, bytes] = [[], 0];
  }
  yield piece;
}
