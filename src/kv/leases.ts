/**
 * Leases, and the keys of their items. Renewing a lease changes no item. As for the expiry of items,
 * only cluster time is used.
 *
 * Invariant S16: the lease of an item exists and has its key, and a lease has no other keys.
 */

import {
  type ByteReader,
  type ByteWriter,
  DecodeError,
  type Hash,
  invariant,
  latin1Bytes,
  latin1Text,
  limits,
} from "../base/mod.ts";
import { type Digestible, ItemsDigest } from "./digest.ts";
import { entryOf } from "./expiries.ts";
import { newTree } from "./tree.ts";
import type { Lease, LeaseId, Lifetime, Mutation, Refusal, Revision } from "./types.ts";

/** Far from the small numbers that people choose. */
const FIRST_CHOSEN_ID = 1n << 62n;

export const LEASE_BYTES = 24;

export class Leases {
  readonly #digest: ItemsDigest;
  readonly #byId = new Map<LeaseId, Lease>();
  readonly #byExpiry = newTree<Lease>();
  /** Only of leases that have items. */
  readonly #keys = new Map<LeaseId, Set<string>>();

  constructor(hash: Hash) {
    this.#digest = new ItemsDigest(hash);
  }

  get size(): number {
    return this.#byId.size;
  }

  get(id: LeaseId): Lease | undefined {
    return this.#byId.get(id);
  }

  /** In the order in which they expire. Later changes do not affect them. */
  frozen(): Iterable<Lease> {
    return this.#byExpiry.clone().values();
  }

  /** The leases that have expired at `timeMs`. Read them within one turn. */
  *due(timeMs: number): Generator<Lease> {
    for (const lease of this.#byExpiry.values()) {
      if (lease.expiresMs > timeMs) return;
      yield lease;
    }
  }

  itemCount(id: LeaseId): number {
    return this.#keys.get(id)?.size ?? 0;
  }

  /** In order, because nodes that loaded a snapshot have added them in another one. */
  keys(id: LeaseId): Uint8Array[] {
    return [...this.#keys.get(id) ?? []].sort().map(latin1Bytes);
  }

  /** Faster than `keys`, but the order differs between nodes. */
  unsortedKeys(id: LeaseId): IteratorObject<Uint8Array> {
    return Iterator.from(this.#keys.get(id) ?? []).map(latin1Bytes);
  }

  /** An id for the entry at `revision`. Revisions never repeat, so an old holder renews no new lease. */
  unusedId(revision: Revision): LeaseId {
    let id = FIRST_CHOSEN_ID + BigInt(revision);
    while (this.#byId.has(id)) id--; // a client has chosen it
    return id;
  }

  /** Adds a lease, or replaces the one with its id. */
  set(lease: Lease): void {
    this.#forget(lease.id);
    this.#byId.set(lease.id, lease);
    this.#byExpiry.set(orderOf(lease), lease);
    this.#digest.add(0, 0, digestible(lease));
  }

  delete(id: LeaseId): void {
    invariant("S16", !this.#keys.has(id), () => `lease ${id} ends before its items`);
    this.#forget(id);
  }

  /** The item of `key` had the lease `from`, and has `to` now. */
  move(key: Uint8Array, from: LeaseId | undefined, to: LeaseId | undefined): void {
    if (from === to) return;
    const text = latin1Text(key);
    if (from !== undefined) {
      const keys = this.#keys.get(from);
      invariant("S16", keys?.delete(text) === true, () => `lease ${from} lacks its key`);
      if (keys?.size === 0) this.#keys.delete(from);
    }
    if (to === undefined) return;
    invariant("S16", this.#byId.has(to), () => `an item has the unknown lease ${to}`);
    this.#keys.set(to, (this.#keys.get(to) ?? new Set<string>()).add(text));
  }

  /** Why the puts among `mutations` cannot have their leases, or null. */
  refuse(mutations: readonly Mutation[]): Refusal | null {
    let added: Map<LeaseId, number> | undefined;
    for (const mutation of mutations) {
      if (mutation.kind !== "put") continue;
      const id = leaseOf(mutation.lifetime);
      if (id === undefined || this.#keys.get(id)?.has(latin1Text(mutation.key))) continue;
      if (!this.#byId.has(id)) return "leaseMissing";
      const count = ((added ??= new Map()).get(id) ?? this.itemCount(id)) + 1;
      if (count > limits.leaseItemsMax) return "leaseFull";
      added.set(id, count);
    }
    return null;
  }

  /** The part for the digest of the whole state. */
  digest(): readonly number[] {
    return [this.size, ...this.#digest.sums];
  }

  #forget(id: LeaseId): void {
    const lease = this.#byId.get(id);
    if (lease === undefined) return;
    this.#byId.delete(id);
    this.#byExpiry.delete(orderOf(lease));
    this.#digest.remove(0, 0, digestible(lease));
  }
}

export function leaseOf(lifetime: Lifetime | undefined): LeaseId | undefined {
  return lifetime !== undefined && "lease" in lifetime ? lifetime.lease : undefined;
}

export function writeLease(writer: ByteWriter, { id, ttlMs, expiresMs }: Lease): void {
  writer.i64(id).u64(ttlMs).u64(expiresMs);
}

export function readLease(reader: ByteReader): Lease {
  return { id: readLeaseId(reader), ttlMs: reader.u64(), expiresMs: reader.u64() };
}

export function readLeaseId(reader: ByteReader): LeaseId {
  const id = reader.i64();
  if (id === 0n) throw new DecodeError("a lease with the id 0");
  return id;
}

function orderOf({ id, expiresMs }: Lease): string {
  return entryOf(String(id), expiresMs);
}

function digestible({ id, ttlMs, expiresMs }: Lease): Digestible {
  const counts = { created: ttlMs, version: 2, lease: id };
  return { check: 0, contentType: "", length: 0, revision: expiresMs, ...counts };
}
