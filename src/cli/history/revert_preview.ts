/** Prints what a revert will do with each key, and counts it. */

import type { Difference, RevertOptions } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { differenceLines, keptLine } from "./difference_lines.ts";
import { historyBytesOf } from "./undo_plan.ts";

type Options = Pick<RevertOptions, "conflicts" | "leased"> & { readonly shownMax: number };

export class RevertPreview {
  /** The number of keys that the revert changes, and that with the keys that stay as they are. */
  count = 0;
  all = 0;
  /** The number of keys whose earlier item has ended. */
  ended = 0;
  /** The number of keys that stay as they are because they have changed again. */
  skipped = 0;
  /** What the revert adds to the history. */
  historyBytes = 0;
  writtenBytes = 0;
  /** By how much the data grows in the end, and at most if the keys are written in their order. */
  readonly growth = { bytes: 0, peakBytes: 0 };
  /** Whether a key has its earlier item again already. It is neither shown nor counted. */
  isPartlyDone = false;
  /** Whether the revert puts a key into a lease. */
  givesLease = false;
  /** The first key that makes the revert fail, because it has changed again. */
  conflict: Uint8Array | undefined;
  readonly #context: Context;
  readonly #options: Options;
  readonly #zone: string | undefined;

  constructor(context: Context, options: Options) {
    this.#context = context;
    this.#options = options;
    this.#zone = context.timeZone();
  }

  /** Returns whether the key will be written. To overwrite a key, `after` must be its present item. */
  async add(difference: Difference): Promise<boolean> {
    const { conflicts = "fail", leased, shownMax } = this.#options;
    const { key, before, after } = difference;
    const reason = difference.kept === "leased" && leased ? undefined : difference.kept;
    if (hasEnded(difference)) this.ended++;
    const isAsLeft = difference.againAt !== undefined && conflicts !== "fail";
    const later = reason === undefined && !isAsLeft ? difference.afterwards : undefined;
    this.isPartlyDone ||= later === "reverted";
    if (later === "changed" && conflicts === "fail") this.conflict ??= key;
    if (later === "reverted" || this.conflict !== undefined) return false;
    const isLeased = !leased && after?.lease !== undefined && after.lease !== before?.lease;
    const kept = !later
      ? reason
      : conflicts === "skip"
      ? "changed"
      : isLeased
      ? "leased"
      : undefined;
    if (later && kept) this.skipped++;
    if (kept === undefined) {
      this.count++;
      this.historyBytes += historyBytesOf(key, after?.bytes);
      this.writtenBytes += historyBytesOf(key, before?.bytes);
      this.growth.bytes += growthBytesOf(difference);
      this.growth.peakBytes = Math.max(this.growth.peakBytes, this.growth.bytes);
      this.givesLease ||= before?.lease !== undefined && before.lease !== after?.lease;
    }
    if (this.all++ < shownMax) {
      const reversed = { key, before: after, after: before };
      await this.#context.stdout.send(
        kept ? keptLine(key, kept) : differenceLines(reversed, this.#zone),
      );
    }
    return kept === undefined;
  }

  end(): void {
    const hidden = this.all - this.#options.shownMax;
    if (hidden > 0) this.#context.stdout.write(`… and ${hidden} more; --dry-run shows all.\n`);
  }
}

export function hasEnded({ kept }: Difference): boolean {
  return kept === "expired" || kept === "leaseEnded";
}

/** About how much reverting this key adds to the data. */
export function growthBytesOf({ key, before, after }: Difference): number {
  return (before ? historyBytesOf(key, before.bytes) : 0) -
    (after ? historyBytesOf(key, after.bytes) : 0);
}
