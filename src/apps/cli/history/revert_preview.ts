/** Prints what a revert will do with each key, and counts it. */

import { revertActionOf, RevertCost } from "../../../model/mod.ts";
import type { Difference, RevertOptions } from "../../../client/mod.ts";
import type { Context } from "../context.ts";
import { differenceLines, keptLine } from "./difference_lines.ts";

type Options = Pick<RevertOptions, "conflicts" | "leased"> & {
  readonly shownMax: number;
  readonly showsValues: boolean;
};

export class RevertPreview {
  /** The number of keys that the revert changes, and that with the keys that stay as they are. */
  count = 0;
  all = 0;
  /** The number of keys whose earlier item has ended. */
  ended = 0;
  /** The number of keys that stay as they are because they have changed again. */
  skipped = 0;
  readonly cost = new RevertCost();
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
    const { leased, shownMax, showsValues } = this.#options;
    const { key, before, after } = difference;
    const action = revertActionOf(difference, this.#options);
    if (hasEnded(difference)) this.ended++;
    this.isPartlyDone ||= action === "done";
    if (action === "fail") this.conflict ??= key;
    if (action === "done" || this.conflict !== undefined) return false;
    const isLeased = !leased && after?.lease !== undefined && after.lease !== before?.lease;
    const skipped = action === "skip"
      ? "changed"
      : action === "overwrite" && isLeased
      ? "leased"
      : undefined;
    const kept = action === "keep" ? difference.kept : skipped;
    if (skipped) this.skipped++;
    if (kept === undefined) {
      this.count++;
      this.cost.add(difference);
      this.givesLease ||= before?.lease !== undefined && before.lease !== after?.lease;
    }
    if (this.all++ < shownMax) {
      const reversed = { key, before: after, after: before };
      await this.#context.stdout.send(
        kept ? keptLine(key, kept) : differenceLines(reversed, { zone: this.#zone, showsValues }),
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
