/** Finds the revision that was the newest at a given time. */

import { err, ok, partitionPoint, type Result } from "../../../base/mod.ts";
import type { Revision, TimeJump } from "../types.ts";
import type { History, StoredBlock } from "./history.ts";

type State = {
  readonly applied: Revision;
  readonly history: History;
  readonly timeSetting: { readonly reversals?: readonly TimeJump[] | undefined };
};

/** Why there is no such revision. A jump is the step back that makes the time unclear. */
export type TimeFault = "forgotten" | "unreadable" | TimeJump;

/**
 * `isAge` says that the time was counted back from now, so that it cannot mean its first occurrence
 * before the last step back.
 */
export type WantedTime = { readonly timeMs: number; readonly isAge?: boolean | undefined };

/** The step back after which the time has occurred again, or across which an age reaches. */
export function repeatingStep(
  reversals: readonly TimeJump[],
  { timeMs, isAge }: WantedTime,
): TimeJump | undefined {
  return reversals.findLast(({ fromMs, toMs }) => timeMs <= fromMs && (isAge || timeMs >= toMs));
}

/**
 * `next` is the first write that is dated after `timeMs`. Finds a step back which shows that the clock
 * was ahead at that write, so far that it was really made by `timeMs`.
 */
export function misdatingStep(
  reversals: readonly TimeJump[],
  timeMs: number,
  next: { readonly revision: Revision; readonly timeMs: number },
): TimeJump | undefined {
  return reversals.findLast(({ revision, fromMs, toMs }) =>
    next.revision <= revision && next.timeMs > toMs && next.timeMs - (fromMs - toMs) <= timeMs
  );
}

/** The last revision before the first change after `timeMs`. */
export async function revisionAtTime(
  state: State,
  { timeMs, isAge }: WantedTime,
): Promise<Result<Revision, TimeFault>> {
  const { history, applied, timeSetting: { reversals = [] } } = state;
  const last = reversals.at(-1);
  const isSinceLast = isAge && last !== undefined && timeMs >= last.toMs;
  const steps = reversals.filter(({ revision }) => revision > history.floor);
  const reversal = repeatingStep(steps, { timeMs, isAge });
  if (reversal !== undefined && !isSinceLast) return err(reversal);
  const after = isSinceLast ? last.revision : 0;
  const isLater = (revision: Revision, atMs: number) => revision > after && atMs > timeMs;
  // The floor can move while a block is read, so this is checked before and after.
  // An age beyond the cluster's own means its beginning, but such a time is probably mistyped.
  const isForgotten = () =>
    history.floor === 0
      ? !isAge && after === 0 && timeMs < history.floorTimeMs
      : isLater(history.floor, history.floorTimeMs);
  if (isForgotten()) return err("forgotten");
  const { blocks } = history;
  const stored = blocks[
    partitionPoint(0, blocks.length, (at) => {
      const { revision, timeMs } = blocks[at] as StoredBlock;
      return !isLater(revision, timeMs);
    })
  ];
  const found = await history.blockWith(stored ?? { revision: Infinity, position: 0 });
  if (isForgotten()) return err("forgotten");
  if (found === null) return err("unreadable");
  const { block } = found;
  const at = partitionPoint(
    0,
    block.length,
    (at) => !isLater(block.revision(at), block.timeMs(at)),
  );
  const next = at < block.length && { revision: block.revision(at), timeMs: block.timeMs(at) };
  const misdating = next && misdatingStep(steps, timeMs, next);
  if (misdating) return err(misdating);
  const revision = next ? next.revision - 1 : stored?.revision ?? applied;
  return revision < history.floor ? err("forgotten") : ok(revision);
}
