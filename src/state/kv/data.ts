/**
 * The replicated data: items with their expiry times, leases, records, and remembered requests.
 * `executor.ts` changes it by applying commands, and `snapshot/loader.ts` fills it from a snapshot.
 */

import { type Hash, invariant, limits } from "../../base/mod.ts";
import { ValueStore } from "../values/mod.ts";
import type { FrozenHistory } from "./history/history.ts";
import { ItemsDigest } from "./items/digest.ts";
import { Expiries } from "./items/expiries.ts";
import { BLOCK_PREFIX_BYTES, SnapshotData } from "./snapshot_data.ts";
import { Items, versionAfterRewrite } from "./items/items.ts";
import { Leases } from "./items/leases.ts";
import { storedFormatLevel } from "./level.ts";
import { itemQuotaBytes } from "./quota.ts";
import { Records } from "./records.ts";
import { IdempotencyStore } from "./requests.ts";
import { NO_SLOT, type Slot } from "./items/slots.ts";
import { StateFiles } from "./items/state_files.ts";
import type { Item, KeyRange, LeaseId, StoredItem } from "./types.ts";
import { PointInTimeViews } from "./items/views.ts";

/**
 * The digest of the whole state. Items and expiry times are passed as digests, because a snapshot
 * is checked without loading them.
 */
export function computeStateDigest(
  data: Pick<
    ReplicatedData,
    "applied" | "timeMs" | "compacted" | "size" | "records" | "requests" | "leases"
  >,
  items: ItemsDigest,
  expiries: Pick<Expiries, "size" | "digest">,
): string {
  const { applied, timeMs, compacted, size, records, requests, leases } = data;
  return items.text(
    ...[applied, timeMs, size],
    ...records.size === 0 ? [] : records.digest(),
    ...requests.isUsed ? requests.digest() : [],
    ...expiries.size === 0 ? [] : expiries.digest(),
    ...leases.size === 0 ? [] : leases.digest(),
    ...compacted === 0 ? [] : [compacted],
  );
}

const DELETED_PER_BATCH = 1_024;

export class ReplicatedData {
  /** The index of the last applied entry. */
  applied = 0;
  /** Cluster time, the replicated clock: the highest timestamp of a command, plus corrections. */
  timeMs = 0;
  /** Clients of etcd's API cannot read or watch revisions before this one. */
  compacted = 0;
  /** Whether `put` increments an item's version, instead of storing the version it is given. */
  isCounting = false;
  /** Read-only access to items and expiry times. Only the methods of this class change them. */
  readonly items: Pick<
    Items,
    "sizeBytes" | "unusedBytes" | "tableBytes" | "range" | "count" | "inFile"
  >;
  readonly expiries: Pick<Expiries, "nextMs" | "due">;
  readonly files: StateFiles;
  readonly views: PointInTimeViews;
  readonly records: Records;
  readonly requests: IdempotencyStore;
  readonly leases: Leases;
  /** Called when an item was stored or deleted. */
  onChange: (item: StoredItem | null, previous: StoredItem | null) => void = () => {};
  /** The number of items with a version above 1 or a lease, which need format level 3. */
  #countedItems = 0;
  #usedBytes = 0;
  #isReplaying = false;
  readonly hash: Hash;
  readonly #items: Items;
  readonly #digest: ItemsDigest;
  readonly #expiries: Expiries;

  constructor(hash: Hash, values = new ValueStore({ hash })) {
    this.hash = hash;
    this.files = new StateFiles(hash, values);
    this.items = this.#items = new Items(hash);
    this.views = new PointInTimeViews(this.#items);
    this.#digest = new ItemsDigest(hash);
    this.records = new Records(hash);
    this.requests = new IdempotencyStore(hash);
    this.leases = new Leases(hash, this.#items);
    this.expiries = this.#expiries = new Expiries(hash, this.#items);
  }

  /** The number of items. */
  get size(): number {
    return this.#items.size;
  }

  /** The part of `usedBytes` that is not values. */
  get usedKeyBytes(): number {
    return this.#usedBytes - this.files.liveBytes;
  }

  /** The bytes that count towards the quota. All nodes agree on this, unlike on memory use. */
  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** While a long log is applied, new keys are sorted in batches, and no values are cached. */
  setReplaying(isReplaying: boolean): void {
    this.#isReplaying = isReplaying;
    this.#items.deferOrder(isReplaying);
  }

  /** The item under `key`. It refers to that array, which must not change while it is in use. */
  find(key: Uint8Array): StoredItem | undefined {
    const slot = this.#items.find(key);
    return slot === NO_SLOT ? undefined : this.#items.at(slot, key);
  }

  /**
   * Stores an item, and returns whether the key had one. The caller must not change the value
   * later.
   */
  put(key: Uint8Array, item: Item): boolean {
    const { value, contentType, revision, lease } = item;
    const place = this.files.append(value);
    if (!this.#isReplaying) this.files.store.remember(place, value);
    const keyCheck = this.hash.crc32(key);
    let slot = this.#items.find(key);
    const previous = slot === NO_SLOT ? null : this.#beforeChange(slot, key, keyCheck);
    if (previous === null) slot = this.#items.add(key, place, contentType);
    else {
      this.#items.setValue(slot, place);
      if (contentType !== previous.contentType) this.#items.setContentType(slot, key, contentType);
    }
    const counts = previous !== null && this.isCounting
      ? versionAfterRewrite(previous, revision)
      : item;
    this.#items.setRevision(slot, revision, counts);
    this.#setLifetime(slot, key, item.expiresMs ?? 0, lease);
    const stored = this.#items.at(slot, key);
    this.#digest.add(keyCheck, key.length, stored);
    this.#count(stored, 1);
    this.onChange(stored, previous);
    return previous !== null;
  }

  /** Deletes the item under `key`, and returns whether there was one. */
  delete(key: Uint8Array): boolean {
    const slot = this.#items.find(key);
    if (slot === NO_SLOT) return false;
    const stored = this.#beforeChange(slot, key, this.hash.crc32(key));
    this.#setLifetime(slot, key, 0, undefined);
    this.#items.delete(slot, key);
    this.onChange(null, stored);
    return true;
  }

  /** Deletes all items in `range`, and returns their number. */
  deleteRange(range: KeyRange): number {
    for (let count = 0;;) {
      // The iterator must not be used after a change, so it is read in batches.
      const keys = this.#items.range(range, false).take(DELETED_PER_BATCH).map(({ key }) => key)
        .toArray();
      for (const key of keys) this.delete(key);
      // The history of these deletes would otherwise take as much memory as the items did.
      this.files.store.makeRoomNow();
      count += keys.length;
      if (keys.length < DELETED_PER_BATCH) return count;
    }
  }

  /**
   * The items that expire after `timeMs` if `isAscending`, or else before it; nearest first. No
   * item may change while they are read.
   */
  *expiringBeyond(timeMs: number, isAscending: boolean): Generator<StoredItem> {
    for (const slot of this.#expiries.beyond(timeMs, isAscending)) yield this.#items.at(slot);
  }

  /** Changes an item's expiry time, without a new revision and without telling watches. */
  moveExpiry(key: Uint8Array, moved: (expiresMs: number) => number): void {
    const slot = this.#items.find(key);
    this.views.keep(slot, this.#items.at(slot));
    this.#setLifetime(slot, key, moved(this.#items.expiresMs(slot)), undefined);
  }

  /** Appends the value of `stored` again, unless the item has changed since. Nothing else changes. */
  moveValue(stored: StoredItem, value: Uint8Array): void {
    const slot = this.#items.find(stored.key);
    const present = slot === NO_SLOT ? undefined : this.#items.at(slot, stored.key);
    if (present?.file !== stored.file || present.offset !== stored.offset) return;
    const place = this.files.append(value, stored.check);
    this.views.keep(slot, present);
    this.files.count(present, -1);
    this.files.count(place, 1);
    this.#items.setValue(slot, place);
  }

  /** A checksum of the state in 16 hexadecimal digits, equal on all nodes at the same index. */
  digest(): string {
    return computeStateDigest(this, this.#digest, this.#expiries);
  }

  /** Freezes the present state for a snapshot. Nothing is copied until an item changes. */
  freeze(history: FrozenHistory, { hasItems = true } = {}): SnapshotData {
    return new SnapshotData({
      history,
      files: this.files.freeze(),
      applied: this.applied,
      timeMs: this.timeMs,
      size: this.#items.size,
      digest: this.digest(),
      level: storedFormatLevel(this.records),
      compacted: this.compacted,
      leases: this.leases.frozen(),
      items: hasItems ? this.views.open(this.applied) : null,
      hasCounts: this.#countedItems > 0,
      records: this.records.all(),
      requests: this.requests.frozen(limits.snapshotBlockBytes - BLOCK_PREFIX_BYTES),
      requestsForgottenMs: this.requests.forgottenMs,
      requestsEvictedMs: [...this.requests.evictedMs].sort(([a], [b]) => a < b ? -1 : 1),
    });
  }

  /** Sets the applied index and time of an empty state: the first step of loading a snapshot. */
  restoreCounters(applied: number, timeMs: number): void {
    invariant("S2", this.applied === 0 && this.size === 0, () => "restoring into a used state");
    this.applied = applied;
    this.timeMs = timeMs;
    this.records.version = this.records.deletedAt = applied;
  }

  /** Adds an item of a checkpoint. False if its key is not above all others. */
  restoreItem(stored: StoredItem): boolean {
    const { key, lease } = stored;
    const slot = this.#items.append(stored);
    if (slot === NO_SLOT) return false;
    if (lease !== undefined) this.#setLifetime(slot, key, 0, lease);
    this.#digest.add(this.hash.crc32(key), key.length, stored);
    this.#count(stored, 1);
    return true;
  }

  /** Sets a loaded item's expiry time. False if it is missing, or has an expiry time or a lease. */
  restoreExpiry(key: Uint8Array, expiresMs: number): boolean {
    const slot = this.#items.find(key);
    if (slot === NO_SLOT || this.#items.expiresMs(slot) !== 0) return false;
    if (this.#items.lease(slot) !== undefined) return false;
    this.#setLifetime(slot, key, expiresMs, undefined);
    return true;
  }

  /** Prepares for the item in `slot` to be replaced or deleted, and returns it. */
  #beforeChange(slot: Slot, key: Uint8Array, keyCheck: number): StoredItem {
    const stored = this.#items.at(slot, key);
    this.#digest.remove(keyCheck, key.length, stored);
    this.#count(stored, -1);
    this.views.keep(slot, stored);
    return stored;
  }

  #count(stored: StoredItem, sign: 1 | -1): void {
    if (stored.version > 1 || stored.lease !== undefined) this.#countedItems += sign;
    this.files.count(stored, sign);
    const bytes = sign * itemQuotaBytes(stored);
    this.#usedBytes += bytes;
    if (stored.lease !== undefined) this.leases.countItemBytes(stored.lease, bytes);
  }

  #setLifetime(slot: Slot, key: Uint8Array, expiresMs: number, lease: LeaseId | undefined): void {
    const [formerMs, formerLease] = [this.#items.expiresMs(slot), this.#items.lease(slot)];
    if (formerMs === expiresMs && formerLease === lease) return;
    if (formerLease !== undefined) this.leases.detach(formerLease, slot, key);
    else if (formerMs !== 0) this.#expiries.remove(slot, key);
    this.#items.setLifetime(slot, expiresMs, lease);
    if (lease !== undefined) this.leases.attach(lease, slot, key);
    else if (expiresMs !== 0) this.#expiries.add(slot, key);
  }
}
