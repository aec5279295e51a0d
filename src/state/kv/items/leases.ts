/**
 * Leases, and the keys of their items. Renewing a lease changes no item. Leases expire by cluster
 * time (the time in the log's commands), never by a node's clock.
 *
 * Invariant S16: the lease of an item exists, and lists exactly the keys of its items.
 */

import {
  type Account,
  type ByteReader,
  type ByteWriter,
  DecodeError,
  type Hash,
  invariant,
  limits,
  MEMORY_COSTS,
  NO_ACCOUNT,
  Pool,
} from "../../../base/mod.ts";
import { type ItemDigestInput, ItemsDigest } from "./digest.ts";
import type { Items } from "./items.ts";
import { ascendingSlots, KeyOrder } from "./key_order.ts";
import { NO_SLOT, type Slot } from "./slots.ts";
import { newTree } from "./tree.ts";
import type {
  CommandRefusalReason,
  Lease,
  LeaseId,
  Lifetime,
  Mutation,
  Revision,
} from "../types.ts";

/** Lease ids that the cluster chooses begin here, far from the small ids that people choose. */
const FIRST_CHOSEN_ID = 1n << 62n;

/** Expiry times are padded to this many hexadecimal digits, so that they sort as text. */
const TIME_DIGITS = 14;

export const LEASE_BYTES = 24;

export class Leases {
  /** The number of leases of each owner. */
  readonly pool = new Pool("leases", limits.leasesMax);
  /** The bytes that the items in the leases of each owner count towards the quota. */
  readonly #itemBytes = new Map<Account, number>();
  readonly #digest: ItemsDigest;
  readonly #byId = new Map<LeaseId, Lease>();
  readonly #byExpiry = newTree<Lease>();
  readonly #items: Items;
  /** The slots of the items that have a lease, ordered by lease and then by key. */
  readonly #leased = new KeyOrder();
  /** The number of items of each lease. Leases without items have no entry. */
  readonly #itemCounts = new Map<LeaseId, number>();

  constructor(hash: Hash, items: Items) {
    this.#items = items;
    this.#digest = new ItemsDigest(hash);
  }

  get size(): number {
    return this.#byId.size;
  }

  get sizeBytes(): number {
    return this.size * MEMORY_COSTS.lease;
  }

  get(id: LeaseId): Lease | undefined {
    return this.#byId.get(id);
  }

  /** All leases in the order in which they expire. Later changes do not affect them. */
  frozen(): Iterable<Lease> {
    const copy = this.#byExpiry.clone();
    return { [Symbol.iterator]: () => copy.values() };
  }

  /** The leases that have expired at `timeMs`. Read them without awaiting. */
  *due(timeMs: number): Generator<Lease> {
    for (const lease of this.#byExpiry.values()) {
      if (lease.expiresMs > timeMs) return;
      yield lease;
    }
  }

  ownerOf(id: LeaseId): Account {
    return this.#byId.get(id)?.owner?.account ?? NO_ACCOUNT;
  }

  itemBytesOf(owner: Account): number {
    return this.#itemBytes.get(owner) ?? 0;
  }

  /** Counts the size of an item that has joined the lease `id`, or has left it if negative. */
  countItemBytes(id: LeaseId, bytes: number): void {
    const owner = this.ownerOf(id);
    const sum = this.itemBytesOf(owner) + bytes;
    if (sum === 0) this.#itemBytes.delete(owner);
    else this.#itemBytes.set(owner, sum);
  }

  itemCount(id: LeaseId): number {
    return this.#itemCounts.get(id) ?? 0;
  }

  /** The keys of a lease in ascending order. No item may change while they are read. */
  *keys(id: LeaseId): Generator<Uint8Array> {
    const unsigned = (one: LeaseId | undefined) => BigInt.asUintN(64, one as LeaseId);
    const start = (slot: Slot) => unsigned(id) > unsigned(this.#items.lease(slot)) ? 1 : -1;
    for (const slot of ascendingSlots(this.#leased.runs, start).take(this.itemCount(id))) {
      yield this.#items.keyAt(slot);
    }
  }

  /**
   * Chooses an id for a lease granted at `revision`. Revisions never repeat, so the holder of an
   * old lease cannot renew a new one by mistake.
   */
  unusedId(revision: Revision): LeaseId {
    let id = FIRST_CHOSEN_ID + BigInt(revision);
    while (this.#byId.has(id)) id--; // a client has chosen this id for another lease
    return id;
  }

  /** Adds a lease, or replaces the one with its id. */
  set(lease: Lease): void {
    this.#forget(lease.id);
    this.#byId.set(lease.id, lease);
    this.#byExpiry.set(orderOf(lease), lease);
    this.pool.add(this.ownerOf(lease.id), 1);
    this.#digest.add(0, 0, digestible(lease));
  }

  delete(id: LeaseId): void {
    invariant("S16", !this.#itemCounts.has(id), () => `lease ${id} ends before its items`);
    this.#forget(id);
  }

  /** Adds the item in `slot` to the lease `id`. Call it after the item has got the lease. */
  attach(id: LeaseId, slot: Slot, key: Uint8Array): void {
    invariant("S16", this.#byId.has(id), () => `an item has the unknown lease ${id}`);
    this.#leased.add(slot, this.#items.lifetimeComparison(slot, key));
    this.#itemCounts.set(id, this.itemCount(id) + 1);
  }

  /** Removes the item in `slot` from the lease `id`. Call it before the item loses the lease. */
  detach(id: LeaseId, slot: Slot, key: Uint8Array): void {
    this.#leased.remove(slot, this.#items.lifetimeComparison(slot, key));
    const left = this.itemCount(id) - 1;
    if (left === 0) this.#itemCounts.delete(id);
    else this.#itemCounts.set(id, left);
  }

  /** Returns an error if a put names a lease that is missing or would be too full, or else null. */
  checkPuts(mutations: readonly Mutation[]): CommandRefusalReason | null {
    let added: Map<LeaseId, number> | undefined;
    for (const mutation of mutations) {
      if (mutation.kind !== "put") continue;
      const id = leaseIdOfLifetime(mutation.lifetime);
      if (id === undefined || this.#has(id, mutation.key)) continue;
      if (!this.#byId.has(id)) return "leaseMissing";
      const count = ((added ??= new Map()).get(id) ?? this.itemCount(id)) + 1;
      if (count > limits.leaseItemsMax) return "leaseFull";
      added.set(id, count);
    }
    return null;
  }

  /** The numbers that the leases contribute to the digest of the whole state. */
  digest(): readonly number[] {
    return [this.size, ...this.#digest.sums];
  }

  #has(id: LeaseId, key: Uint8Array): boolean {
    const slot = this.#items.find(key);
    return slot !== NO_SLOT && this.#items.lease(slot) === id;
  }

  #forget(id: LeaseId): void {
    const lease = this.#byId.get(id);
    if (lease === undefined) return;
    this.pool.add(this.ownerOf(id), -1);
    this.#byId.delete(id);
    this.#byExpiry.delete(orderOf(lease));
    this.#digest.remove(0, 0, digestible(lease));
  }
}

export function leaseIdOfLifetime(lifetime: Lifetime | undefined): LeaseId | undefined {
  return lifetime !== undefined && "lease" in lifetime ? lifetime.lease : undefined;
}

export function writeLease(writer: ByteWriter, { id, ttlMs, expiresMs }: Lease): void {
  writer.i64(id).u64(ttlMs).u64(expiresMs);
}

export function readLease(reader: ByteReader): Lease {
  return { id: readLeaseId(reader), ttlMs: reader.u64(), expiresMs: reader.u64() };
}

export function writeOwnedLease(writer: ByteWriter, lease: Required<Lease>): void {
  writeLease(writer, lease);
  writer.u64(lease.owner.revision).text(lease.owner.account);
}

export function readOwnedLease(reader: ByteReader): Lease {
  return { ...readLease(reader), owner: { revision: reader.u64(), account: reader.text() } };
}

export function readLeaseId(reader: ByteReader): LeaseId {
  const id = reader.i64();
  if (id === 0n) throw new DecodeError("a lease with the id 0");
  return id;
}

function orderOf({ id, expiresMs }: Lease): string {
  return expiresMs.toString(16).padStart(TIME_DIGITS, "0") + id;
}

function digestible({ id, ttlMs, expiresMs, owner }: Lease): ItemDigestInput {
  const counts = { created: ttlMs, version: 2, lease: id };
  // The digest takes only 32 bits of a length, and revisions are larger after a restore.
  const { account: contentType = "", revision: granted = 0 } = owner ?? {};
  const check = Math.floor(granted / 2 ** 32);
  return { check, contentType, length: granted >>> 0, revision: expiresMs, ...counts };
}
