/**
 * Computes lower bounds for ages. Every deletion by age uses them, because it cannot be undone and
 * cluster time can be wrong: after a restart of all nodes it jumps to their wall clocks, and the
 * leader may undo that jump later (`time_correction.ts`).
 */

import { recentClockJumpsTotalMs, type TimeJump } from "../../kv/mod.ts";

/** A cluster time that has certainly been reached, and the recorded jumps that have led to it. */
export type CertainTime = { readonly nowMs: number; readonly jumps: readonly TimeJump[] };

/** If the cluster seems to have been stopped this long, the wall clocks may be wrong. */
const LONG_STOP_MS = 600_000;
/** A machine usually synchronises its clock within this time after its start. */
export const CLOCK_SYNC_MS = 20_000;

/**
 * The time since `sinceMs`, not counting forward jumps of cluster time that may yet be undone. It
 * decides when history and backups are old enough to delete.
 */
export function certainAgeMs({ nowMs, jumps }: CertainTime, sinceMs: number): number {
  const later = jumps.filter(({ toMs }) => toMs > sinceMs);
  return Math.max(0, nowMs - sinceMs - recentClockJumpsTotalMs({ jumps: later }, nowMs));
}

/**
 * Whether an item or lease may have expired only because cluster time jumped to wrong wall clocks
 * at a restart. Applications depend on timely expiry, so the doubt lasts only until the machines
 * have had time to synchronise their clocks.
 */
export function isExpiryDoubtful({ nowMs, jumps }: CertainTime, expiresMs: number): boolean {
  return jumps.some(({ fromMs, toMs }) =>
    nowMs < toMs + CLOCK_SYNC_MS && expiresMs <= toMs && toMs - fromMs >= LONG_STOP_MS
  );
}
