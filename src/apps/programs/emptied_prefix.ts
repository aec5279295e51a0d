/**
 * Tells whether the last keys of a prefix were deleted one by one, as overrides are, or may have been
 * lost by accident. The history decides, so that instances agree even if they read at other moments.
 */

import { isLockKey } from "../../model/mod.ts";
import { type KevaClient, KevaError } from "../../client/mod.ts";
import { QUIET_MS } from "./batches.ts";

type Options = {
  readonly prefix: Uint8Array;
  readonly isOwn: (key: Uint8Array) => boolean;
  /** A revision at which the prefix had keys, and one at which it has none. */
  readonly since: number;
  readonly revision: number;
  readonly signal: AbortSignal;
};

/** False if no deletion is found, because the history is too short to tell. */
export async function wasLastKeyDeletedAlone(
  client: KevaClient,
  { prefix, isOwn, since, revision, signal }: Options,
): Promise<boolean> {
  let lastMs: number | undefined;
  try {
    for await (const change of client.history({ prefix, signal })) {
      if (lastMs === undefined && change.revision <= since) return false;
      if (lastMs !== undefined && lastMs - change.timeMs > QUIET_MS) return true;
      if (change.revision > revision || change.kind !== "delete") continue;
      const { key } = change;
      if (isOwn(key)) continue;
      const deleted = await client.get(key, { revision: change.revision - 1, signal });
      if (isLockKey(key, deleted?.lease)) continue;
      if (lastMs !== undefined) return false;
      lastMs = change.timeMs;
    }
    return lastMs !== undefined;
  } catch (error) {
    if (!(error instanceof KevaError)) throw error;
    if (error.status === 403 || error.code === "revisionCompacted") return false;
    throw error;
  }
}
