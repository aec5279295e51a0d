/**
 * How much a history may exceed its default limits. A limit that the operator has set is exact.
 *
 * - Replaced values were on the disk already. So the size limit grows by the largest size that the
 *   data had during the history, and deleting or overwriting all data can be undone.
 * - A revision that is being read in pages, or reverted to, is held: both limits are higher for the
 *   changes after it. The excess is fixed, so a hold cannot keep the history from shrinking for long,
 *   and takes nothing from the hold of another caller.
 */

import type { Revision } from "../types.ts";

/** A hold lasts between one and two such periods after its last renewal. */
const HOLD_MS = 60_000;
const HELD = { sizeFactor: 2, ageFactor: 17 / 16 };

export class Allowance {
  isSizeDefault = false;
  isAgeDefault = false;
  /** How much may be written before the history gives way, whatever its limits are. */
  spareDiskBytes = Infinity;
  peakDataBytes = 0;
  /** The oldest revision that was held in this period, and in the one before. */
  #held = { now: Infinity, before: Infinity, sinceMs: 0 };

  hold(revision: Revision): void {
    this.#held.now = Math.min(this.#held.now, revision);
  }

  endOldHolds(nowMs: number): void {
    if (Math.abs(nowMs - this.#held.sinceMs) < HOLD_MS) return;
    this.#held = { now: Infinity, before: this.#held.now, sinceMs: nowMs };
  }

  /** The size of the history beyond which the change at `revision` is dropped. */
  size(bytesMax: number, revision: Revision): number {
    if (!this.isSizeDefault) return bytesMax;
    return (bytesMax + this.peakDataBytes) * (this.#isHeld(revision) ? HELD.sizeFactor : 1);
  }

  /** The same for its files. Those of deleted data may be half empty, because cleaning is lazy. */
  fileSize(bytesMax: number, revision: Revision): number {
    return this.size(bytesMax, revision) + (this.isSizeDefault ? this.peakDataBytes : 0);
  }

  age(ageMsMax: number, revision: Revision): number {
    return ageMsMax * (this.isAgeDefault && this.#isHeld(revision) ? HELD.ageFactor : 1);
  }

  #isHeld(change: Revision): boolean {
    return change > Math.min(this.#held.now, this.#held.before);
  }
}
