/** Finds the keys whose items differ between two revisions, in the order of the keys. */

import { bytesEqual } from "../../../base/mod.ts";
import { type KeptReason, keptReason } from "../../../model/mod.ts";
import {
  type ChangedKey,
  type Item,
  type Job,
  type KeyPast,
  type KeyRange,
  type KvState,
  type Revision,
  SEVERAL_JOBS,
  type StoredItem,
} from "../../../state/kv/mod.ts";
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
  /** Whether the later item has gone by itself, with its lifetime or its lease. That is no conflict. */
  readonly hasLapsed?: boolean;
  /**
   * Set if the key has changed, but has the later item again: its present revision, or 0 if it has none.
   * That happens when a mistake is repeated, or a later one is undone.
   */
  readonly againAt?: Revision | undefined;
};

export type Comparison = {
  readonly earlier: RangeReader;
  readonly later: RangeReader;
  readonly present: RangeReader;
  readonly state: KvState;
  readonly nowMs: number;
  /** Whether a page should end now, so that it is answered in time. */
  readonly shouldEnd: () => boolean;
  /** If set, only the changes of this job count, and those of others are later changes. */
  readonly job?: Job | undefined;
};

/** Yields a key without items for each one that has changed back. After a failure, it yields null. */
export async function* differencesIn(
  ranges: readonly KeyRange[],
  comparison: Comparison,
): AsyncGenerator<Difference<StoredItem> | null, void> {
  const { earlier, later } = comparison;
  for await (const changed of earlier.changes(ranges, later.revision)) {
    const found = changed && await later.lookUp(changed.map(({ key }) => key));
    if (changed === null || found === null) return yield null;
    for (const [at, one] of changed.entries()) {
      const difference = await differenceOf(one, found[at] as KeyPast, comparison);
      yield difference;
      if (difference === null) return;
    }
  }
}

/** Null if a reader has failed. */
async function differenceOf(
  changed: ChangedKey,
  { now, ...atEnd }: KeyPast,
  { earlier, later, present, state, nowMs, job }: Comparison,
): Promise<Difference<StoredItem> | null> {
  const { key } = changed;
  const none = { key, before: null, after: null };
  const effect = job === undefined || job === changed.job
    ? { before: changed.before, after: atEnd.before, isFollowed: false }
    : changed.job === SEVERAL_JOBS
    ? await earlier.effectOf(job, key, later.revision)
    : undefined;
  if (!effect) return effect === null ? null : none;
  const { before, after } = effect;
  const isSame = await areSame([earlier, before], [later, after]);
  if (isSame !== false) return isSame && none;
  const hasChanged = atEnd.hasChanged || effect.isFollowed;
  const isBack = hasChanged && await areSame([earlier, before], [present, now]);
  if (isBack === null) return null;
  const hasEnded = (side: "before" | "after") => hasLeaseEnded(effect[side], state);
  const kept = keptReason({ key, before, after }, { nowMs, hasEnded });
  const mayHaveLapsed = now === null &&
    (hasEnded("after") || (after?.expiresMs || Infinity) <= nowMs);
  const hasLapsed = mayHaveLapsed && !isBack && await earlier.hasLapsed(after as StoredItem);
  const afterwards = isBack ? "reverted" : hasChanged && !hasLapsed ? "changed" : undefined;
  const isAgain = afterwards === "changed" && await areSame([later, after], [present, now]);
  if (isAgain === null) return null;
  const againAt = isAgain ? now?.revision ?? 0 : undefined;
  return { key, before, after, kept, afterwards, hasLapsed, againAt };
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

/** A lease that was granted after the item was written only has the id of the one that ended. */
function hasLeaseEnded(item: StoredItem | null, { leases }: KvState): boolean {
  if (item?.lease === undefined) return false;
  const lease = leases.get(item.lease);
  return lease === undefined || (lease.owner?.revision ?? 0) > item.revision;
}
