/**
 * The quota: how much data the cluster accepts. Each member announces its own quota in records of
 * the kind `setting`:
 *
 * ```
 * quota            level 3: count u8, and for each member its data directory (text, in hexadecimal)
 *                  and its quota u64 (bytes)
 * quota/DIRECTORY  level 4: the quota u64 (bytes) of one member, and perhaps its quota for keys u64
 * ```
 *
 * The quota bounds whole items, which need disk space. The quota for keys bounds items without their
 * values, which need memory. The smallest of each applies. The quotas and the counts of used bytes
 * are part of the state, so all nodes refuse the same commands, however much they really use.
 */

import {
  type Account,
  latin1Text,
  limits,
  MEMORY_COSTS,
  utf8,
  withReserve,
} from "../../base/mod.ts";
import { ITEM_QUOTA_BYTES } from "../../model/mod.ts";
import { leaseIdOfLifetime, type Leases } from "./items/leases.ts";
import { RecordTable, SettingRecord } from "./record_table.ts";
import type { KeyMutation, LeaseId, Mutation, RecordSource, StoredItem, Write } from "./types.ts";

/** How much a member can hold. Without `keyBytes`, keys have no quota of their own. */
export type Quota = { readonly bytes: number; readonly keyBytes?: number };

/** The quota of each member, by the id of its data directory. */
export type MemberQuotas = ReadonlyMap<string, Quota>;

type Data = {
  readonly usedBytes: number;
  readonly usedKeyBytes: number;
  find(key: Uint8Array): StoredItem | undefined;
};
type LeasedBytes = Pick<Leases, "ownerOf" | "itemBytesOf">;

const SHARED = new SettingRecord<MemberQuotas>({
  name: "quota",
  read: (reader) =>
    new Map(Array.from({ length: reader.u8() }, () => [reader.text(), { bytes: reader.u64() }])),
  write: (writer, quotas) => {
    writer.u8(quotas.size);
    for (const [directory, { bytes }] of quotas) writer.text(directory).u64(bytes);
  },
  ignoresMalformed: true,
});

const OWN = new RecordTable<{ readonly directory: string; readonly quota: Quota }>({
  kind: "setting",
  prefix: "quota/",
  nameOf: ({ directory }) => directory,
  read: (reader, directory) => ({
    directory,
    quota: { bytes: reader.u64(), ...reader.remaining > 0 && { keyBytes: reader.u64() } },
  }),
  write: (writer, { quota: { bytes, keyBytes } }) => {
    writer.u64(bytes);
    if (keyBytes !== undefined) writer.u64(keyBytes);
  },
  ignoresMalformed: true,
});

const UTF8_BYTES_PER_UNIT_MAX = 3;

/** Leases and remembered requests may each take this share of the quota for keys, on top of it. */
const UNCOUNTED_SHARE = 1 / 8;

/** The leases that the smallest member has memory for, with their reserve. */
export function leasesMaxFor(keyQuotaBytes: number): number {
  const count = Math.floor(UNCOUNTED_SHARE * keyQuotaBytes / withReserve(MEMORY_COSTS.lease));
  return Math.min(count, limits.leasesMax);
}

/** The bytes of remembered requests for one caller: half of all, and room for the longest result. */
export function requestsBytesMaxFor(keyQuotaBytes: number): number {
  const leastBytes = limits.transactionResultBytesMax + limits.turnBytesMax;
  const bytes = Math.max(Math.floor(UNCOUNTED_SHARE * keyQuotaBytes / 2), leastBytes);
  return Math.min(bytes, limits.requestsBytesMax);
}

/** The bytes that an item counts towards the quota. */
export function itemQuotaBytes(
  { key, typeBytes, length }: Pick<StoredItem, "key" | "typeBytes" | "length">,
): number {
  return ITEM_QUOTA_BYTES + key.length + typeBytes + length;
}

/** The most that the puts among `mutations` can add. */
export function putBytesMax(mutations: readonly Mutation[]): number {
  let bytes = 0;
  for (const one of mutations) {
    if (one.kind !== "put") continue;
    bytes += ITEM_QUOTA_BYTES + one.key.length + one.value.length +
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

/** Like `exceedsQuota`, but for items without their values. */
export function exceedsKeyQuota(
  data: Data,
  mutations: readonly Mutation[],
  { quotaBytes, leases }: { readonly quotaBytes: number; readonly leases: LeasedBytes },
): boolean {
  if (quotaBytes === Infinity) return false;
  const bytesMax = data.usedKeyBytes + putBytesMax(mutations);
  if (bytesMax <= quotaBytes || bytesMax === data.usedKeyBytes) return false;
  const changes = changesOf(data, mutations);
  const growth = changes.reduce((sum, { keyBytes }) => sum + keyBytes, 0);
  if (data.usedKeyBytes + growth <= quotaBytes) return false;
  // New keys are locks if their owner stays within the room. As above, keys that leave it count.
  return growth > changesByOwner(changes, leases).entries().reduce((sum, [owner, change]) => {
    const isInRoom = leases.itemBytesOf(owner) + change.bytes <= limits.lockBytesMax;
    return sum + (isInRoom ? change.keyBytes : Math.min(0, change.keyBytes));
  }, 0);
}

/**
 * By how much the changes fill the room for locks, which is the first `lockBytesMax` in the leases of
 * each owner. Only the data outside of it must not grow when the quota is full. An item that leaves
 * the room therefore counts as growth, or a caller could refill the room without end.
 */
function growthOfLocks(changes: readonly SizeChange[], leases: LeasedBytes): number {
  const inRoom = (bytes: number) => Math.min(bytes, limits.lockBytesMax);
  return changesByOwner(changes, leases).entries().reduce((sum, [owner, { bytes }]) => {
    const before = leases.itemBytesOf(owner);
    return sum + inRoom(before + bytes) - inRoom(before);
  }, 0);
}

function changesByOwner(changes: readonly SizeChange[], leases: LeasedBytes): Map<Account, Growth> {
  const byOwner = new Map<Account, Growth>();
  for (const { lease, bytes, keyBytes } of changes) {
    if (lease === undefined) continue;
    const owner = leases.ownerOf(lease);
    const sum = byOwner.get(owner) ?? { bytes: 0, keyBytes: 0 };
    byOwner.set(owner, { bytes: sum.bytes + bytes, keyBytes: sum.keyBytes + keyBytes });
  }
  return byOwner;
}

/** The bytes that a write adds, with and without values. Negative numbers are removed bytes. */
type Growth = { bytes: number; keyBytes: number };
type SizeChange = Growth & { key: Uint8Array; lease: LeaseId | undefined };

/** What `mutations` remove and add: for each key, the item before them and the one after them. */
export function changesOf(data: Pick<Data, "find">, mutations: readonly Mutation[]): SizeChange[] {
  const last = new Map<string, KeyMutation>();
  for (const one of mutations) if ("key" in one) last.set(latin1Text(one.key), one);
  const changes: SizeChange[] = [];
  for (const one of last.values()) {
    const { key } = one;
    const stored = data.find(key);
    if (stored) {
      const bytes = -itemQuotaBytes(stored);
      changes.push({ key, bytes, keyBytes: bytes + stored.length, lease: stored.lease });
    }
    if (one.kind === "delete") continue;
    const keyBytes = ITEM_QUOTA_BYTES + key.length + utf8(one.contentType).length;
    const bytes = keyBytes + one.value.length;
    changes.push({ key, bytes, keyBytes, lease: leaseIdOfLifetime(one.lifetime) });
  }
  return changes;
}

/** The quotas of all members, from one record per member or (format level 3) one for all. */
export function memberQuotas(source: RecordSource): MemberQuotas {
  return new Map([...SHARED.get(source) ?? [], ...ownQuotas(source)]);
}

/**
 * A command that replaces the stored quotas, or null if they are equal already. The command has no
 * effect if another one changes them first.
 */
export function setQuotasCommand(source: RecordSource, quotas: MemberQuotas): Write | null {
  if (differences(memberQuotas(source), quotas).length === 0) return null;
  const changed = differences(ownQuotas(source), quotas);
  const checks = changed.map((directory) => OWN.unchanged(source, directory));
  const mutations = changed.map((directory) => {
    const quota = quotas.get(directory);
    return quota === undefined ? OWN.delete(directory) : OWN.set({ directory, quota });
  });
  const sharedRevision = SHARED.revision(source);
  if (sharedRevision > 0) {
    checks.push(SHARED.isAt(sharedRevision));
    mutations.push(SHARED.delete());
  }
  return { checks, mutations };
}

function ownQuotas(source: RecordSource): MemberQuotas {
  return new Map(OWN.all(source).map(({ directory, quota }) => [directory, quota]));
}

/** The members (by the id of their data directory) whose quotas differ between `a` and `b`. */
function differences(a: MemberQuotas, b: MemberQuotas): string[] {
  return [...new Set([...a.keys(), ...b.keys()])].filter((one) =>
    a.get(one)?.bytes !== b.get(one)?.bytes || a.get(one)?.keyBytes !== b.get(one)?.keyBytes
  );
}
