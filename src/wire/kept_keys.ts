/** Which keys a revert leaves alone, whether it takes its items from the history or from a backup. */

import { latin1Text } from "../base/mod.ts";

export const KEPT_REASONS = ["lock", "leaseEnded", "leased", "expired"] as const;
export type KeptReason = typeof KEPT_REASONS[number];

/** A lease is given as a number, or in hexadecimal. */
type Item = {
  readonly lease?: bigint | string | undefined;
  readonly expiresMs?: number | undefined;
};

/** Items with a lease stand for running programs, about which a revert must not mislead others. */
export function keptReason(
  { key, before, after }: { key: Uint8Array; before: Item | null; after: Item | null },
  { nowMs, hasEnded }: { nowMs: number; hasEnded: (leaseOf: "before" | "after") => boolean },
): KeptReason | undefined {
  if (isLock(key, before?.lease) || isLock(key, after?.lease)) return "lock";
  if (before?.lease !== undefined && hasEnded("before")) return "leaseEnded";
  if (before?.expiresMs && before.expiresMs <= nowMs) return "expired";
  // This reason comes last, because a caller can override it.
  const isLeased = after?.lease !== undefined && !hasEnded("after");
  return isLeased && after.lease !== before?.lease ? "leased" : undefined;
}

/** The key of a lock or of a candidate in an election ends with the id of its lease. */
function isLock(key: Uint8Array, lease: Item["lease"]): boolean {
  const id = typeof lease === "string" ? BigInt.asIntN(64, BigInt(`0x${lease}`)) : lease;
  return id !== undefined && latin1Text(key).endsWith(`/${id.toString(16)}`);
}
