/** Finds the keys whose items differ between two revisions, in the order of the keys. */

import { bytesEqual, latin1Text } from "../../base/mod.ts";
import type {
  Item,
  KeyPast,
  KeyRange,
  KvState,
  LeaseId,
  Revision,
  StoredItem,
} from "../../kv/mod.ts";
import type { RangeReader } from "../kv/range_reader.ts";

/** The items of a key at the earlier and at the later revision. */
export type Difference<One = Item> = {
  readonly key: Uint8Array;
  readonly before: One | null;
  readonly after: One | null;
  /** Why a revert leaves this key as it is. */
  readonly kept?: KeptReason | undefined;
  /** Set if the key has changed after the later revision. `reverted` means to the earlier item. */
  readonly afterwards?: "changed" | "reverted" | undefined;
};

export const KEPT_REASONS = ["lock", "leaseEnded", "leased", "expired"] as const;
export type KeptReason = typeof KEPT_REASONS[number];

export type Comparison = {
  readonly earlier: RangeReader;
  readonly later: RangeReader;
  readonly present: RangeReader;
  readonly state: KvState;
  readonly nowMs: number;
};

/** Yields a key without items for each one that has changed back. After a failure, it yields null. */
export async function* differencesIn(
  ranges: readonly KeyRange[],
  comparison: Comparison,
): AsyncGenerator<Difference<StoredItem> | null, void> {
  const { earlier, later, present } = comparison;
  for await (const changed of earlier.changes(ranges, later.revision)) {
    const found = changed && await later.lookUp(changed.map(({ key }) => key));
    if (changed === null || found === null) return yield null;
    for (const [at, { key, before }] of changed.entries()) {
      const { before: after, now, hasChanged } = found[at] as KeyPast;
      const isSame = await areSame([earlier, before], [later, after]);
      const isBack = !isSame && hasChanged && await areSame([earlier, before], [present, now]);
      if (isSame === null || isBack === null) return yield null;
      const difference = { key, before, after };
      const afterwards = !hasChanged ? undefined : isBack ? "reverted" : "changed";
      yield isSame
        ? { key, before: null, after: null }
        : { ...difference, kept: keptReason(difference, comparison), afterwards };
    }
  }
}

type Version = readonly [reader: RangeReader, stored: StoredItem | null];

/** Whether two items differ at most in their revisions. Null if one of the readers has failed. */
async function areSame([first, a]: Version, [second, b]: Version): Promise<boolean | null> {
  if (a === null || b === null) return a === b;
  if (a.revision === b.revision) return true;
  const fields = ["length", "check", "contentType", "lease", "expiresMs"] as const;
  if (fields.some((name) => a[name] !== b[name])) return false;
  // Different values can have the same checksum.
  const [[one], [other]] = [await first.load([a]) ?? [], await second.load([b]) ?? []];
  return one && other ? bytesEqual(one.item.value, other.item.value) : null;
}

/** Items with a lease stand for running programs, about which a revert must not mislead others. */
function keptReason(
  { key, before, after }: Difference<StoredItem>,
  { earlier, later, state, nowMs }: Comparison,
): KeptReason | undefined {
  if (isLock(key, before?.lease) || isLock(key, after?.lease)) return "lock";
  if (before?.lease !== undefined && hasEnded(before.lease, earlier.revision, state)) {
    return "leaseEnded";
  }
  if (before?.expiresMs && before.expiresMs <= nowMs) return "expired";
  // This reason comes last, because a caller can override it.
  const isLeased = after?.lease !== undefined && !hasEnded(after.lease, later.revision, state);
  return isLeased && after.lease !== before?.lease ? "leased" : undefined;
}

/** The key of a lock or of a candidate in an election ends with the id of its lease. */
function isLock(key: Uint8Array, lease: LeaseId | undefined): boolean {
  return lease !== undefined && latin1Text(key).endsWith(`/${lease.toString(16)}`);
}

/** A lease that was granted after `revision` only has the id of the one that ended. */
function hasEnded(id: LeaseId, revision: Revision, { leases }: KvState): boolean {
  const lease = leases.get(id);
  return lease === undefined || (lease.owner?.revision ?? 0) > revision;
}
