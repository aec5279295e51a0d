/**
 * The quota: how much data the cluster accepts. Each member announces its own quota in records of
 * the kind `setting`:
 *
 * ```
 * quota            level 3: count u8, and for each member its data directory (text, in hexadecimal)
 *                  and its quota u64 (bytes)
 * quota/DIRECTORY  level 4: the quota u64 (bytes) of one member
 * ```
 *
 * The smallest quota applies. The quotas and the count of used bytes are part of the state, so all
 * nodes refuse the same commands, however much memory they really use.
 */

import { type Account, latin1Text, limits, utf8 } from "../base/mod.ts";
import { leaseIdOfLifetime, type Leases } from "./items/leases.ts";
import { RecordTable, SettingRecord } from "./record_table.ts";
import type { KeyMutation, LeaseId, Mutation, RecordSource, StoredItem, Write } from "./types.ts";

export const QUOTA_FORMAT_LEVEL = 3;
const OWN_RECORDS_LEVEL = 4;

/** The quota of each member in bytes, by the id of its data directory. */
export type MemberQuotas = ReadonlyMap<string, number>;

type Source = RecordSource & { readonly level: number };
type Data = { readonly usedBytes: number; find(key: Uint8Array): StoredItem | undefined };
type LeasedBytes = Pick<Leases, "ownerOf" | "itemBytesOf">;

const SHARED = new SettingRecord<MemberQuotas>({
  name: "quota",
  read: (reader) =>
    new Map(Array.from({ length: reader.u8() }, () => [reader.text(), reader.u64()])),
  write: (writer, quotas) => {
    writer.u8(quotas.size);
    for (const [directory, bytes] of quotas) writer.text(directory).u64(bytes);
  },
  ignoresMalformed: true,
});

const OWN = new RecordTable<{ readonly directory: string; readonly bytes: number }>({
  kind: "setting",
  prefix: "quota/",
  nameOf: ({ directory }) => directory,
  read: (reader, directory) => ({ directory, bytes: reader.u64() }),
  write: (writer, { bytes }) => writer.u64(bytes),
  ignoresMalformed: true,
});

/** The overhead of an item in the quota. It is fixed, because all nodes must count alike. */
const ITEM_BYTES = 64;
const UTF8_BYTES_PER_UNIT_MAX = 3;

/** The bytes that an item counts towards the quota. */
export function itemQuotaBytes({ key, typeBytes, length }: StoredItem): number {
  return ITEM_BYTES + key.length + typeBytes + length;
}

/** The most that the puts among `mutations` can add. */
export function putBytesMax(mutations: readonly Mutation[]): number {
  let bytes = 0;
  for (const one of mutations) {
    if (one.kind !== "put") continue;
    bytes += ITEM_BYTES + one.key.length + one.value.length +
      UTF8_BYTES_PER_UNIT_MAX * one.contentType.length;
  }
  return bytes;
}

/**
 * Whether `mutations` together add data, and leave more than `quotaBytes`. `leases` is null below
 * format level 4, where locks have no room beyond the quota.
 */
export function exceedsQuota(
  data: Data,
  mutations: readonly Mutation[],
  { quotaBytes, leases }: { readonly quotaBytes: number; readonly leases: LeasedBytes | null },
): boolean {
  // If the mutations fit the quota even when every put adds a new item, no lookup is needed.
  const bytesMax = data.usedBytes + putBytesMax(mutations);
  if (bytesMax <= quotaBytes || bytesMax === data.usedBytes) return false;
  const changes = changesOf(data, mutations);
  const growth = changes.reduce((sum, { bytes }) => sum + bytes, 0);
  if (data.usedBytes + growth <= quotaBytes) return false;
  return growth > (leases === null ? 0 : growthOfLocks(changes, leases));
}

/**
 * By how much the changes fill the room for locks, which is the first `lockBytesMax` in the leases of
 * each owner. Only the data outside of it must not grow when the quota is full. An item that leaves
 * the room therefore counts as growth, or a caller could refill the room without end.
 */
function growthOfLocks(changes: readonly SizeChange[], leases: LeasedBytes): number {
  const byOwner = new Map<Account, number>();
  for (const { lease, bytes } of changes) {
    if (lease === undefined) continue;
    const owner = leases.ownerOf(lease);
    byOwner.set(owner, (byOwner.get(owner) ?? 0) + bytes);
  }
  const inRoom = (bytes: number) => Math.min(bytes, limits.lockBytesMax);
  return byOwner.entries().reduce((sum, [owner, bytes]) => {
    const before = leases.itemBytesOf(owner);
    return sum + inRoom(before + bytes) - inRoom(before);
  }, 0);
}

/** The bytes that a write adds under a key, or with a negative number removes. */
type SizeChange = { key: Uint8Array; bytes: number; lease: LeaseId | undefined };

/** What `mutations` remove and add: for each key, the item before them and the one after them. */
export function changesOf(data: Pick<Data, "find">, mutations: readonly Mutation[]): SizeChange[] {
  const last = new Map<string, KeyMutation>();
  for (const one of mutations) if ("key" in one) last.set(latin1Text(one.key), one);
  const changes: SizeChange[] = [];
  for (const one of last.values()) {
    const { key } = one;
    const stored = data.find(key);
    if (stored) changes.push({ key, bytes: -itemQuotaBytes(stored), lease: stored.lease });
    if (one.kind === "delete") continue;
    const bytes = ITEM_BYTES + key.length + utf8(one.contentType).length + one.value.length;
    changes.push({ key, bytes, lease: leaseIdOfLifetime(one.lifetime) });
  }
  return changes;
}

/** The quotas of all members, from one record per member or (format level 3) one for all. */
export function memberQuotas(source: Source): MemberQuotas {
  return new Map([...SHARED.get(source) ?? [], ...ownQuotas(source)]);
}

/**
 * A command that replaces the stored quotas, or null if they are equal already. The command has no
 * effect if another one changes them first.
 */
export function setQuotasCommand(source: Source, quotas: MemberQuotas): Write | null {
  const isShared = source.level < OWN_RECORDS_LEVEL;
  const next = isShared ? smallestThatFit(quotas) : quotas;
  if (differences(memberQuotas(source), next).length === 0) return null;
  if (isShared) return SHARED.update(source, next);
  const changed = differences(ownQuotas(source), quotas);
  const checks = changed.map((directory) => OWN.unchanged(source, directory));
  const mutations = changed.map((directory) => {
    const bytes = quotas.get(directory);
    return bytes === undefined ? OWN.delete(directory) : OWN.set({ directory, bytes });
  });
  const sharedRevision = SHARED.revision(source);
  if (sharedRevision > 0) {
    checks.push(SHARED.isAt(sharedRevision));
    mutations.push(SHARED.delete());
  }
  return { checks, mutations };
}

function ownQuotas(source: Source): MemberQuotas {
  return new Map(OWN.all(source).map(({ directory, bytes }) => [directory, bytes]));
}

/**
 * Drops the largest quotas until the rest fit into one record (97 members); only the smallest
 * applies anyway. All members must drop the same ones, or they would rewrite the record forever.
 */
function smallestThatFit(quotas: MemberQuotas): MemberQuotas {
  const kept = [...quotas].sort(([a, aBytes], [b, bBytes]) => aBytes - bBytes || (a < b ? -1 : 1));
  const bodyBytes = () => SHARED.toRecord(new Map(kept), 0).body.length;
  while (bodyBytes() > limits.recordBodyBytesMax) kept.pop();
  return new Map(kept);
}

/** The members (by the id of their data directory) whose quotas differ between `a` and `b`. */
function differences(a: MemberQuotas, b: MemberQuotas): string[] {
  return [...new Set([...a.keys(), ...b.keys()])].filter((one) => a.get(one) !== b.get(one));
}
