/**
 * Computes lower bounds for ages, so that wrong clocks cannot cause an early deletion.
 *
 * After a restart of all nodes, cluster time jumps forward to their wall clocks. If those are a
 * year ahead, every backup looks a year older. The leader can undo the jump later
 * (`time_correction.ts`), but not a deletion. So recent jumps do not count as age.
 */

import { recentClockJumpsTotalMs, type TimeJump } from "../../state/kv/mod.ts";

/**
 * The input for computing ages: `nowMs` is the present cluster time or a lower bound of it, and
 * `jumps` lists the forward jumps of cluster time that `nowMs` includes.
 */
export type CertainTime = { readonly nowMs: number; readonly jumps: readonly TimeJump[] };

/**
 * When all nodes restart, cluster time jumps forward by the downtime that their wall clocks show. A
 * jump of at least this size is suspicious: the clocks may be wrong.
 */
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
