/** Gives a key the item that it had at an earlier revision. */

import type { Difference } from "../../../client/mod.ts";
import { type KeyReadContext, readDifference } from "../common/reader.ts";
import { asKevaError } from "../common/poll.ts";

export const OVERTAKEN = "Not restored: this key has changed meanwhile.";

export const KEPT_TEXTS: Readonly<Record<NonNullable<Difference["kept"]>, string>> = {
  lock: "this key belongs to a lock or an election",
  leaseEnded: "the lease of this version has ended",
  leased: "this key has a lease of a running program now",
  expired: "this version would have expired by now",
};

/**
 * `until` is the newest version that the user has seen. Without it, any version is overwritten.
 * Returns why nothing was restored, or null. Other failures are thrown.
 */
export async function restoreVersion(
  reader: KeyReadContext,
  span: { readonly key: Uint8Array; readonly since: number; readonly until?: number },
): Promise<string | null> {
  try {
    const conflicts = span.until === undefined ? "overwrite" : "fail";
    const { kept, skipped } = await reader.client.revert({ ...span, conflicts });
    if (kept === 0 && !skipped) return null;
  } catch (error) {
    if (asKevaError(error).code !== "conditionFailed") throw error;
    return OVERTAKEN;
  }
  const reason = KEPT_TEXTS[(await readDifference(reader, span))?.kept ?? "leased"];
  return `Not restored: ${reason}. To store its value all the same, choose Edit.`;
}
