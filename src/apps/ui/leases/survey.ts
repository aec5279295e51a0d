/**
 * Reads a page of leases with their keys, and the locks to which they belong. The cluster has no
 * list of locks: a lock is a queue of keys `NAME/LEASE`, each with that lease, in the order of
 * creation.
 */

import { latin1Text, parseLeaseIdHex } from "../../../base/mod.ts";
import { KevaError, type LeaseView, type Listed } from "../../../client/mod.ts";
import { type KeyReadContext, listAll } from "../common/reader.ts";

export const PAGE_LEASES = 20;
/** At most this many locks are shown. */
const LOCKS_MAX = 20;
/** The longest lock queue that is read. Finding the holder needs the whole queue. */
const QUEUE_MAX = 1_000;
/** For `LeasePage.cost`: listing this many leases loads a node about as much as one request. */
const LEASES_PER_REQUEST = 500;
const SLASH = 0x2f;

export type LockQueue = {
  /** The name of the lock, with a slash at its end. */
  readonly prefix: Uint8Array;
  /** The holder, and then the waiters. Null if there are more than `QUEUE_MAX`. */
  readonly queue: readonly Listed[] | null;
};

export type LeasePage = {
  /** The number of leases that match the search, on all pages. */
  readonly count: number;
  readonly page: number;
  readonly leases: readonly LeaseView[];
  readonly locks: readonly LockQueue[];
  /** The load that reading this page put on the node, counted in requests. */
  readonly cost: number;
};

type Options = { readonly search: string; readonly page: number; readonly signal: AbortSignal };

export async function readLeasePage(
  reader: KeyReadContext,
  { search, signal, ...wanted }: Options,
): Promise<LeasePage> {
  const { client } = reader;
  const all = await client.leases({ signal });
  // Leases are sorted by id, because their order of expiry changes with each renewal.
  const ids = all.map(({ id }) => id).filter((id) => id.includes(search)).sort();
  const page = Math.max(0, Math.min(wanted.page, Math.ceil(ids.length / PAGE_LEASES) - 1));
  const leases: LeaseView[] = [];
  const prefixes = new Map<string, Uint8Array>();
  for (const id of ids.slice(page * PAGE_LEASES, (page + 1) * PAGE_LEASES)) {
    const lease = await client.lease(id, { keys: true, signal }).catch(async (error) => {
      if (!(error instanceof KevaError && error.code === "forbidden")) throw error;
      const withoutKeys = await client.lease(id, { signal });
      return withoutKeys && { ...withoutKeys, partial: true } as const;
    });
    if (lease !== null) leases.push(lease);
    for (const key of lease?.keys ?? []) {
      const prefix = lockPrefix(key, id);
      if (prefix !== null && prefixes.size < LOCKS_MAX) prefixes.set(latin1Text(prefix), prefix);
    }
  }
  const locks: LockQueue[] = [];
  for (const name of [...prefixes.keys()].sort()) {
    const prefix = prefixes.get(name) as Uint8Array;
    const options = { prefix, versions: true, limit: QUEUE_MAX + 1 } as const;
    const queue = await listAll(reader, { ...options, signal });
    queue.sort((a, b) => Number(a.createdRevision) - Number(b.createdRevision));
    if (queue.length > 0) locks.push({ prefix, queue: queue.length > QUEUE_MAX ? null : queue });
  }
  const cost = 1 + leases.length + locks.length + all.length / LEASES_PER_REQUEST;
  return { count: ids.length, page, leases, locks, cost };
}

/** The lock's prefix if the key ends with a slash and the id of its lease, else null. */
function lockPrefix(key: Uint8Array, lease: string): Uint8Array | null {
  const length = key.lastIndexOf(SLASH) + 1;
  const isLock = length > 0 && parseLeaseIdHex(latin1Text(key, length)) === parseLeaseIdHex(lease);
  return isLock ? key.subarray(0, length) : null;
}
