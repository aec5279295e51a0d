/** The rules of a revert that nodes, the command line and the web UI share. */

import { latin1Text } from "../base/mod.ts";

export const KEPT_REASONS = ["lock", "leaseEnded", "leased", "expired"] as const;
export type KeptReason = typeof KEPT_REASONS[number];

/** What a revert does with a key that has changed again. The first is the default. */
export const CONFLICT_RULES = ["fail", "skip", "overwrite"] as const;
export type ConflictRule = typeof CONFLICT_RULES[number];

/** A lease is given as a number, or in hexadecimal. */
type Item = {
  readonly lease?: bigint | string | undefined;
  readonly expiresMs?: number | undefined;
};

/** Why a revert leaves a key alone. Leases stand for running programs, and must not mislead others. */
export function keptReason(
  { key, before, after }: { key: Uint8Array; before: Item | null; after: Item | null },
  { nowMs, hasEnded }: { nowMs: number; hasEnded: (leaseOf: "before" | "after") => boolean },
): KeptReason | undefined {
  if (isLockKey(key, before?.lease) || isLockKey(key, after?.lease)) return "lock";
  if (before?.lease !== undefined && hasEnded("before")) return "leaseEnded";
  if (before?.expiresMs && before.expiresMs <= nowMs) return "expired";
  // This reason comes last, because a caller can override it.
  const isLeased = after?.lease !== undefined && !hasEnded("after");
  return isLeased && after.lease !== before?.lease ? "leased" : undefined;
}

/** What a revert does with a key that differs. For a conflict, the result is the caller's rule. */
export function revertActionOf(
  { kept, afterwards, againAt }: {
    kept?: KeptReason | undefined;
    afterwards?: "changed" | "reverted" | undefined;
    againAt?: number | undefined;
  },
  { conflicts = "fail", leased }: {
    conflicts?: ConflictRule | undefined;
    leased?: boolean | undefined;
  },
): "write" | "keep" | "done" | ConflictRule {
  if (kept !== undefined && !(kept === "leased" && leased)) return "keep";
  if (afterwards === undefined || (againAt !== undefined && conflicts !== "fail")) return "write";
  return afterwards === "reverted" ? "done" : conflicts;
}

/** The key of a lock or of a candidate in an election ends with the id of its lease. */
export function isLockKey(key: Uint8Array, lease: Item["lease"]): boolean {
  if (isRunRecord(key)) return true;
  const id = typeof lease === "string" ? BigInt.asIntN(64, BigInt(`0x${lease}`)) : lease;
  return id !== undefined && latin1Text(key).endsWith(`/${id.toString(16)}`);
}

/**
 * A job that runs once per period records a successful run as `NAME/.done/LEASE`. That is under the
 * lock's prefix, so it needs no further permission, but it is no part of the queue. Its copy from an
 * export has no lease, and counts too.
 */
export function isRunRecord(key: Uint8Array): boolean {
  return /\/\.done\/[\da-f]{16}$/.test(latin1Text(key));
}

/** Makes a job from four random bytes. Neither all zeros nor all ones is a job. */
export function jobFrom(random: Uint8Array): string {
  return random.map((byte, at) => at === 0 ? byte % 254 + 1 : byte).toHex();
}
