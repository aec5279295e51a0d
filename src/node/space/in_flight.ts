/** Estimates the disk space for commands that this leader has admitted, but not yet applied. */

import type { Clock } from "../../base/mod.ts";
import type { Index } from "../../consensus/raft/mod.ts";
import type { Proposals } from "../core/proposals.ts";
import { COPIES } from "./budget.ts";

/**
 * Some commands write more than their own size, such as an append that rewrites a long value. Those
 * extra bytes count as in flight for this long. By then every healthy node has applied the command,
 * unless it never got into the log.
 */
const KEPT_MS = 10_000;
/** Commands admitted within this time are summed in one element of `#extra`, to keep it short. */
const MERGED_MS = 10;

export class BytesInFlight {
  readonly #clock: Clock;
  readonly #proposals: Proposals;
  /** The commands that write more than their own size, such as appends to long values. */
  #extra: { index: Index; bytes: number; readonly at: number }[] = [];

  constructor(clock: Clock, proposals: Proposals) {
    this.#clock = clock;
    this.#proposals = proposals;
  }

  /** The bytes that a node has yet to write if it has applied the entries up to `index`. */
  after(index: Index): number {
    return COPIES * this.#proposals.bytes + this.extraAfter(index);
  }

  /**
   * The extra bytes that the commands after `index` will write, in addition to their own size. For
   * example, a short append rewrites the whole value.
   */
  extraAfter(index: Index): number {
    return this.#extra.reduce((sum, one) => one.index > index ? sum + one.bytes : sum, 0);
  }

  addExtra(index: Index, bytes: number): void {
    const [last, now] = [this.#extra.at(-1), this.#clock.now()];
    if (last === undefined || now >= last.at + MERGED_MS) {
      return void this.#extra.push({ index, bytes, at: now });
    }
    last.index = Math.max(last.index, index);
    last.bytes += bytes;
  }

  tick(): void {
    this.#extra = this.#extra.filter(({ at }) => this.#clock.now() < at + KEPT_MS);
  }
}
