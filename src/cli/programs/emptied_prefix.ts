/**
 * Tells whether the last keys of a prefix were deleted one by one, as overrides are, or may have been
 * lost by accident. The history decides, so that instances agree even if they read at other moments.
 */

import { type KevaClient, KevaError } from "../../client/mod.ts";
import { QUIET_MS } from "./batches.ts";

type Options = {
  readonly prefix: Uint8Array;
  /** The keys that were variables. Others, such as locks, do not count. */
  readonly keys: readonly Uint8Array[];
  /** A revision at which the prefix had keys, and one at which it has none. */
  readonly since: number;
  readonly revision: number;
  readonly signal: AbortSignal;
};

/** False if no deletion is found, because a lost permission also makes a prefix look empty. */
export async function wasLastKeyDeletedAlone(
  client: KevaClient,
  { prefix, keys, since, revision, signal }: Options,
): Promise<boolean> {
  const known = new Set(keys.map((key) => key.toHex()));
  let lastMs: number | undefined;
  try {
    for await (const change of client.history({ prefix, signal })) {
      if (lastMs === undefined && change.revision <= since) return false;
      if (lastMs !== undefined && lastMs - change.timeMs > QUIET_MS) return true;
      if (change.revision > revision || change.kind !== "delete") continue;
      if (!known.has(change.key.toHex())) continue;
      if (lastMs !== undefined) return false;
      lastMs = change.timeMs;
    }
    return lastMs !== undefined;
  } catch (error) {
    // Nodes before 0.3.0 do not have this route.
    if (error instanceof KevaError && (error.status === 403 || error.status === 404)) return false;
    throw error;
  }
}
