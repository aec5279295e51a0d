/** Reports how far back the history reaches, and why no further. */

import { ERASURE } from "../../state/kv/mod.ts";
import type { HistoryStatus } from "../../model/wire/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { DiskSpace } from "../space/space.ts";
import type { ClusterTime } from "../time/cluster_time.ts";
import type { HistoryFetcher } from "./fetcher.ts";
import type { HistoryLimits } from "./limits.ts";

export type HistoryStatusContext = NodeContext & {
  readonly historyFetcher: HistoryFetcher;
  readonly historyLimits: HistoryLimits;
  readonly registry: { readonly storedRevision: number };
  readonly space: DiskSpace;
  readonly time: ClusterTime;
};

/** Whole log entries and files are dropped, so a full history can be well below its limit. */
const FULL_SHARE = 1 / 2;
/** Of many small writers one is always the largest, which makes it no culprit. */
const AUTHOR_SHARE_MIN = 1 / 3;

export function historyStatus(context: HistoryStatusContext): HistoryStatus {
  const { history } = context.state();
  const endedBy = endOfHistory(context);
  const author = endedBy === "size" || endedBy === "space" ? history.authors.largest : undefined;
  return {
    oldestRevision: history.floor,
    ...history.floorTimeMs > 0 && { sinceMs: history.floorTimeMs },
    sizeBytes: history.sizeBytes,
    limitBytes: Math.floor(Math.min(history.limitBytes, Number.MAX_SAFE_INTEGER)),
    periodMs: history.ageMsMax,
    fileBytes: history.fileBytes,
    endedBy,
    ...context.historyFetcher.isFetching && { isFetching: true },
    ...author && author.share >= AUTHOR_SHARE_MIN && { mainAuthor: author },
  };
}

/**
 * The cause is neither stored nor fetched. So after a restart or a join, it is taken to be the limit
 * that the history is at now. Otherwise maintenance would end the warning about a short history.
 */
function endOfHistory(context: HistoryStatusContext): NonNullable<HistoryStatus["endedBy"]> {
  const { directory, historyFetcher, historyLimits, registry, space, state, time } = context;
  const { history, history: { floor, floorCause } } = state();
  if (floor === 0) return "start";
  if (floor <= ERASURE.revision(state())) return "erasure";
  if (floorCause !== "start" || historyFetcher.isFetching) return floorCause;
  if (time.certainAgeMs(history.floorTimeMs) > history.ageMsMax) return "age";
  // A restored cluster begins by writing its registry. Until that is dropped, nothing may be missing.
  const isRestored = directory.identity.epoch.some((byte) => byte !== 0);
  if (isRestored && floor < (registry.storedRevision || Infinity)) return "start";
  const bytes = Math.max(history.sizeBytes, history.fileBytes);
  if (bytes >= FULL_SHARE * history.limitBytes) return "size";
  // Each checkpoint frees the log for a while, so a disk that limits the history may have room now.
  const fillsDisk = bytes >= FULL_SHARE * (bytes + space.roomBytes);
  return fillsDisk || !historyLimits.hasRoomToFetch ? "space" : "start";
}
