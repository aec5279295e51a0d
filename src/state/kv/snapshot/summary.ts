/**
 * The counters, records and digest of a snapshot that is checked but not loaded. The items are not
 * kept, so a node can check a backup that is as large as its own state.
 */

import type { Hash } from "../../../base/mod.ts";
import { computeStateDigest } from "../data.ts";
import { ItemsDigest } from "../items/digest.ts";
import { expiryDigestInput } from "../items/expiries.ts";
import { Items } from "../items/items.ts";
import { Leases } from "../items/leases.ts";
import { Records } from "../records.ts";
import { IdempotencyStore } from "../requests.ts";
import type { Item, RecordSource } from "../types.ts";

/** Sees what a summary does not keep. Keys and values are valid only during the call. */
export type ItemVisitor = {
  item?(key: Uint8Array, item: Item): void;
  expiry?(key: Uint8Array, expiresMs: number): void;
};

export class SnapshotSummary {
  applied = 0;
  timeMs = 0;
  compacted = 0;
  /** The number of items. */
  size = 0;
  readonly records: Records;
  readonly requests: IdempotencyStore;
  readonly leases: Leases;
  readonly #hash: Hash;
  readonly #visitor: ItemVisitor;
  readonly #items: ItemsDigest;
  readonly #expiries: ItemsDigest;
  #expiryCount = 0;

  constructor(hash: Hash, visitor: ItemVisitor = {}) {
    this.#visitor = visitor;
    this.#hash = hash;
    this.#items = new ItemsDigest(hash);
    this.#expiries = new ItemsDigest(hash);
    this.records = new Records(hash);
    this.requests = new IdempotencyStore(hash);
    this.leases = new Leases(hash, new Items(hash));
  }

  get recordSource(): RecordSource {
    const { records } = this;
    return { record: (kind, name) => records.get(kind, name), records: (kind) => records.of(kind) };
  }

  restoreCounters(applied: number, timeMs: number): void {
    this.applied = applied;
    this.timeMs = timeMs;
  }

  put(key: Uint8Array, given: Item): void {
    const { value, contentType, revision, created, version, lease } = given;
    this.#visitor.item?.(key, given);
    const [check, { length }] = [this.#hash.crc32(value), value];
    const item = { check, contentType, length, revision, created, version, lease };
    this.#items.add(this.#hash.crc32(key), key.length, item);
    this.size++;
  }

  /** Adds an item's expiry time to the digest. It cannot check the item, so it returns true. */
  restoreExpiry(key: Uint8Array, expiresMs: number): boolean {
    this.#expiries.add(...expiryDigestInput(this.#hash, key, expiresMs));
    this.#expiryCount++;
    this.#visitor.expiry?.(key, expiresMs);
    return true;
  }

  digest(): string {
    const count = this.#expiryCount;
    const digest = () => [count, ...this.#expiries.sums];
    return computeStateDigest(this, this.#items, { size: count, digest });
  }
}
