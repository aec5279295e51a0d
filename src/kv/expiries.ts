/**
 * The expiry times of items, in order.
 *
 * No clock is used here. A command removes expired items, and cluster time decides which items have
 * expired. So all nodes remove the same items at the same index.
 *
 * Invariant S12: it contains exactly the items that have an `expiresMs`.
 */

import { type Hash, invariant, latin1Bytes } from "../base/mod.ts";
import { ItemsDigest } from "./digest.ts";
import { newTree } from "./tree.ts";
import type { Lifetime } from "./types.ts";

/** Enough hexadecimal digits for any time, so that the texts sort like the numbers. */
const TIME_DIGITS = 14;

/** The expiry time of an item that is stored at `timeMs`; 0 when it does not expire. */
export function expiryOf(lifetime: Lifetime | undefined, timeMs: number): number {
  if (lifetime === undefined || "lease" in lifetime) return 0;
  if ("atMs" in lifetime) return lifetime.atMs;
  return Math.min(timeMs + lifetime.afterMs, Number.MAX_SAFE_INTEGER);
}

export class Expiries {
  readonly #hash: Hash;
  readonly #digest: ItemsDigest;
  /** Ordered by expiry time, then by key. */
  readonly #due = newTree<undefined>();

  constructor(hash: Hash) {
    this.#hash = hash;
    this.#digest = new ItemsDigest(hash);
  }

  get size(): number {
    return this.#due.size;
  }

  /** The next expiry time; Infinity when there is none. */
  get nextMs(): number {
    const first = this.#due.minKey();
    return first === undefined ? Infinity : timeOf(first);
  }

  /**
   * Changes the expiry time of an item from `fromMs` to `toMs`; 0 means that it does not expire.
   */
  change(keyText: string, fromMs: number, toMs: number): void {
    if (fromMs === toMs) return;
    if (fromMs !== 0) {
      const wasThere = this.#due.delete(entryOf(keyText, fromMs));
      invariant("S12", wasThere, () => `an item due at ${fromMs} was not known`);
      this.#digest.remove(...this.#digested(keyText, fromMs));
    }
    if (toMs !== 0) {
      this.#due.set(entryOf(keyText, toMs), undefined);
      this.#digest.add(...this.#digested(keyText, toMs));
    }
  }

  /** The keys of the first `countMax` items that have expired at `timeMs`, as text. */
  due(timeMs: number, countMax: number): string[] {
    const texts: string[] = [];
    for (const entry of this.#due.keys()) {
      if (texts.length >= countMax || timeOf(entry) > timeMs) break;
      texts.push(keyTextOf(entry));
    }
    return texts;
  }

  /** All present expiry times. Later changes do not affect them. */
  frozen(): Iterable<[keyText: string, expiresMs: number]> {
    return parsed(this.#due.clone().keys());
  }

  /** The part for the digest of the whole state. */
  digest(): readonly number[] {
    return [this.size, ...this.#digest.sums];
  }

  #digested(keyText: string, expiresMs: number): Parameters<ItemsDigest["add"]> {
    return digestedExpiry(this.#hash, latin1Bytes(keyText), expiresMs);
  }
}

/** What the digest has of an expiry time. */
export function digestedExpiry(
  hash: Hash,
  key: Uint8Array,
  expiresMs: number,
): Parameters<ItemsDigest["add"]> {
  const digestible = { check: 0, contentType: "", length: 0, revision: expiresMs };
  return [hash.crc32(key), key.length, digestible];
}

function* parsed(entries: Iterable<string>): Generator<[string, number]> {
  for (const entry of entries) yield [keyTextOf(entry), timeOf(entry)];
}

/** A text that sorts by the time first. */
export function entryOf(keyText: string, expiresMs: number): string {
  return expiresMs.toString(16).padStart(TIME_DIGITS, "0") + keyText;
}

function timeOf(entry: string): number {
  return Number.parseInt(entry.slice(0, TIME_DIGITS), 16);
}

function keyTextOf(entry: string): string {
  return entry.slice(TIME_DIGITS);
}
