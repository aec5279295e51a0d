/**
 * The stored values that one command needs, such as those that it compares or returns.
 *
 * A command is planned without waiting for the disk. If a value is not at hand, planning goes on
 * with zeros in its place, only to find the other values that it lacks. That plan is dropped, and
 * made again when the values are there.
 *
 * Invariant S18: an outcome never depends on a value that was lacking or damaged.
 */

import { EMPTY, err, ok, type Result } from "../../../base/mod.ts";
import { placeName, type Unreadable, type ValueStore, type Wanted } from "../../values/mod.ts";
import type { StoredItem } from "../types.ts";

export class NeededValues {
  /** Whether the command has asked for any stored value. */
  isUsed = false;
  readonly #store: ValueStore;
  /** The values that `load` has read. They stay here, because the cache could drop them. */
  #loaded: Map<string, Uint8Array> | undefined;
  #lacking: Wanted[] | undefined;

  constructor(store: ValueStore) {
    this.#store = store;
  }

  /** Whether `get` has returned zeros since `begin`. */
  get isLacking(): boolean {
    return this.#lacking !== undefined;
  }

  /** Begins a new attempt to plan. */
  begin(): this {
    this.#lacking = undefined;
    return this;
  }

  /** The value of `stored`. It may be cut off after `bytesMax`. */
  get(stored: StoredItem, bytesMax = Infinity): Uint8Array {
    const length = Math.min(stored.length, bytesMax);
    if (length === 0) return EMPTY;
    this.isUsed = true;
    const loaded = this.#loaded?.get(placeName(stored));
    if (loaded !== undefined && loaded.length >= length) return loaded;
    const value = this.#store.readNow(stored);
    if (value !== undefined) return value;
    (this.#lacking ??= []).push({ ...stored, keptBytesMax: length });
    return new Uint8Array(length);
  }

  /**
   * Reads what the last attempt has lacked. It fails only if the first of these values cannot be
   * read, because the others were found by guessing, and may not be needed.
   */
  async load(purpose: "apply" | "client"): Promise<Result<void, Unreadable>> {
    const lacking = this.#lacking ?? [];
    const outcomes = await this.#store.readEach(lacking, purpose);
    const loaded = this.#loaded ??= new Map<string, Uint8Array>();
    for (const [at, value] of outcomes.entries()) {
      if (!(value instanceof Uint8Array)) continue;
      const name = placeName(lacking[at] as Wanted);
      if (value.length > (loaded.get(name)?.length ?? 0)) loaded.set(name, value);
    }
    const [first] = outcomes;
    return first === undefined || first instanceof Uint8Array ? ok() : err(first);
  }
}
