/** Finds the revision that was the newest at a given time. */

import { err, ok, partitionPoint, type Result } from "../../base/mod.ts";
import type { Revision, TimeJump } from "../types.ts";
import type { History, StoredBlock } from "./history.ts";

type State = {
  readonly applied: Revision;
  readonly history: History;
  readonly timeSetting: { readonly reversals?: readonly TimeJump[] | undefined };
};

/** Why there is no such revision. A jump is the step back after which the time occurred again. */
export type TimeFault = "forgotten" | "unreadable" | TimeJump;

/**
 * The last revision before the first change after `timeMs`. `isAge` says that the time was counted
 * back from now, so that it cannot mean its first occurrence before the last step back.
 */
export async function revisionAtTime(
  state: State,
  { timeMs, isAge }: { readonly timeMs: number; readonly isAge: boolean },
): Promise<Result<Revision, TimeFault>> {
  const { history, applied, timeSetting: { reversals = [] } } = state;
  const last = reversals.at(-1);
  const isSinceLast = isAge && last !== undefined && timeMs >= last.toMs;
  const reversal = reversals.findLast(({ revision, fromMs, toMs }) =>
    revision > history.floor && timeMs <= fromMs && (isAge || timeMs >= toMs)
  );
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
  const revision = at < block.length ? block.revision(at) - 1 : stored?.revision ?? applied;
  return revision < history.floor ? err("forgotten") : ok(revision);
}
