/** Finds out before a write whether and how it can be undone. */

import { bytesText, jobFrom } from "../../base/mod.ts";
import { type HistoryRoom, type KevaClient, KevaError } from "../../client/mod.ts";
import type { Context } from "../context.ts";
import { warn } from "../io/messages.ts";

/** The rest of the limit may go to the index. */
const SURE_SHARE = 1 / 2;

export type UndoPlan = Partial<HistoryRoom> & {
  /** The job with which to mark the writes, if all nodes can store it. */
  readonly asJob?: string;
};

/** The plan is empty for an older node, and for a caller that may read nothing. */
export async function planUndo(
  { ports }: Context,
  client: KevaClient,
  prefix?: Uint8Array,
): Promise<UndoPlan> {
  try {
    const room = await client.historyRoom({ prefix });
    const asJob = jobFrom(ports.random.bytes(4));
    return { ...room, ...room.hasJobs && { asJob } };
  } catch (error) {
    if (error instanceof KevaError && (error.status === 403 || error.status === 404)) return {};
    throw error;
  }
}

/** Warns if the history cannot keep changes of this size. */
export function checkUndoFits(
  context: Context,
  { limitBytes = Infinity }: UndoPlan,
  bytes: number,
): void {
  if (bytes <= SURE_SHARE * limitBytes) return;
  const cause = limitBytes === 0
    ? "the node's disk is nearly full, so it is dropping its history"
    : `it replaces too much for the ${bytesText(limitBytes)} of storage.history_bytes`;
  warn(context, `only a backup is sure to undo this, because ${cause}`);
}

/** Warns if the history has already dropped the write at revision `first`. */
export async function checkUndoKept(
  context: Context,
  client: KevaClient,
  { plan, first }: { plan: UndoPlan; first: number },
): Promise<void> {
  if (plan.limitBytes === undefined || first === 0) return;
  const { oldestRevision = 0 } = await client.historyRoom().catch(() => plan);
  checkUndoFits(context, plan, oldestRevision < first ? 1 : Infinity);
}
