/**
 * The quota: how much data the cluster accepts. Members announce theirs in records of the kind `setting`:
 *
 * ```
 * quota            level 3: count u8, and for each member its data directory (text, in hexadecimal)
 *                  and its quota u64 (bytes)
 * quota/DIRECTORY  level 4: the quota u64 (bytes) of one member
 * ```
 *
 * The smallest one applies. Records and measure are part of the state, so all nodes refuse the same
 * commands, however much memory they really use.
 */

import { ByteWriter, decode, latin1Text, limits, utf8 } from "../base/mod.ts";
import type { StoredItem } from "./items/items.ts";
import type { Check, Mutation, RecordSource, Write } from "./types.ts";

export const QUOTA_LEVEL = 3;
const OWN_RECORDS_LEVEL = 4;

/** In bytes, by data directory. */
export type MemberQuotas = ReadonlyMap<string, number>;

type Source = RecordSource & { readonly level: number };
type Data = { readonly usedBytes: number; get(key: Uint8Array): StoredItem | undefined };

const SHARED_NAME = "quota";
const OWN_PREFIX = "quota/";
/** For an item's slot and its place in the indexes. Part of the format: all nodes must count alike. */
const ITEM_BYTES = 64;
const UTF8_BYTES_PER_UNIT_MAX = 3;

/** What an item counts towards the quota. */
export function usedBytesOf({ keyBytes, typeBytes, length }: StoredItem): number {
  return ITEM_BYTES + keyBytes + typeBytes + length;
}

/** Whether `mutations` together add data, and leave more than `quotaBytes`. */
export function exceedsQuota(
  data: Data,
  mutations: readonly Mutation[],
  quotaBytes: number,
): boolean {
  // Far from the quota, no item has to be looked up.
  let bytesMax = data.usedBytes;
  for (const one of mutations) {
    if (one.kind !== "put") continue;
    bytesMax += ITEM_BYTES + one.key.length + one.value.length +
      UTF8_BYTES_PER_UNIT_MAX * one.contentType.length;
  }
  if (bytesMax <= quotaBytes || bytesMax === data.usedBytes) return false;
  const growth = growthOf(data, mutations);
  return growth > 0 && data.usedBytes + growth > quotaBytes;
}

function growthOf(data: Data, mutations: readonly Mutation[]): number {
  const changed = new Map<string, number>();
  let growth = 0;
  for (const one of mutations) {
    if (one.kind !== "put" && one.kind !== "delete") continue;
    const name = latin1Text(one.key);
    const stored = data.get(one.key);
    const before = changed.get(name) ?? (stored === undefined ? 0 : usedBytesOf(stored));
    const after = one.kind === "delete"
      ? 0
      : ITEM_BYTES + one.key.length + utf8(one.contentType).length + one.value.length;
    changed.set(name, after);
    growth += after - before;
  }
  return growth;
}

/** The shared record stays valid at level 4, until the next change replaces it. */
export function memberQuotas(source: Source): MemberQuotas {
  return new Map([...sharedQuotas(source), ...ownQuotas(source)]);
}

/**
 * Replaces the quotas that `source` has; null if that would change nothing. The command fails if another
 * one was faster.
 */
export function setQuotasCommand(source: Source, quotas: MemberQuotas): Write | null {
  const isShared = source.level < OWN_RECORDS_LEVEL;
  const wanted = isShared ? smallestThatFit(quotas) : quotas;
  if (differences(memberQuotas(source), wanted).length === 0) return null;
  const bodies = isShared
    ? [[SHARED_NAME, sharedBody(wanted)] as const]
    : ownBodies(source, wanted);
  return {
    checks: bodies.map(([name]): Check => {
      const revision = source.record("setting", name)?.revision ?? 0;
      return { kind: "record", of: "setting", name, revision };
    }),
    mutations: bodies.map(([name, body]): Mutation =>
      body === null
        ? { kind: "deleteRecord", of: "setting", name }
        : { kind: "setRecord", of: "setting", name, body }
    ),
  };
}

function sharedQuotas(source: Source): MemberQuotas {
  const body = source.record("setting", SHARED_NAME)?.body;
  if (body === undefined) return new Map();
  const read = decode(
    body,
    (reader) => Array.from({ length: reader.u8() }, () => [reader.text(), reader.u64()] as const),
  );
  return new Map(read.ok ? read.value : []);
}

function ownQuotas(source: Source): MemberQuotas {
  const quotas = new Map<string, number>();
  for (const { name, body } of source.records("setting")) {
    if (!name.startsWith(OWN_PREFIX)) continue;
    const read = decode(body, (reader) => reader.u64());
    if (read.ok) quotas.set(name.slice(OWN_PREFIX.length), read.value);
  }
  return quotas;
}

function sharedBody(quotas: MemberQuotas): Uint8Array {
  const writer = new ByteWriter().u8(quotas.size);
  for (const [directory, bytes] of quotas) writer.text(directory).u64(bytes);
  return writer.finish();
}

/** The records that change, by name. Null deletes one. */
function ownBodies(source: Source, quotas: MemberQuotas): [string, Uint8Array | null][] {
  const bodies = differences(ownQuotas(source), quotas).map((one): [string, Uint8Array | null] => {
    const bytes = quotas.get(one);
    return [OWN_PREFIX + one, bytes === undefined ? null : new ByteWriter().u64(bytes).finish()];
  });
  if (source.record("setting", SHARED_NAME) !== undefined) bodies.push([SHARED_NAME, null]);
  return bodies;
}

/**
 * The shared record has room for 97 members. Only the smallest quota applies, so the largest are left out.
 * All members choose the same ones, or else they would replace each other without end.
 */
function smallestThatFit(quotas: MemberQuotas): MemberQuotas {
  const kept = [...quotas].sort(([a, aBytes], [b, bBytes]) => aBytes - bBytes || (a < b ? -1 : 1));
  while (sharedBody(new Map(kept)).length > limits.recordBodyBytesMax) kept.pop();
  return new Map(kept);
}

/** The directories whose quotas differ. */
function differences(a: MemberQuotas, b: MemberQuotas): string[] {
  return [...new Set([...a.keys(), ...b.keys()])].filter((one) => a.get(one) !== b.get(one));
}
