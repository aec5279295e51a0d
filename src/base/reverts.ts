/** The rules of a revert that nodes, the command line and the web UI share. */

import { hex, latin1Text } from "./bytes.ts";

export const KEPT_REASONS = ["lock", "leaseEnded", "leased", "expired"] as const;
export type KeptReason = typeof KEPT_REASONS[number];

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

/** Makes a job from four random bytes. Neither all zeros nor all ones is a job. */
export function jobFrom(random: Uint8Array): string {
  return hex(random.map((byte, at) => at === 0 ? byte % 254 + 1 : byte));
}
