/**
 * Rereads the values that a part of the log has written, before that part is deleted. A sole voter
 * has no peer that could supply a damaged value, so its log has the only other copy.
 */

import { pollUntil } from "../../base/mod.ts";
import { checkWritten } from "../../state/kv/mod.ts";
import type { Index } from "../../consensus/raft/mod.ts";
import type { NodeContext } from "../core/context.ts";

const POLL_MS = 20;

/**
 * Whether the values can do without the log up to `index`. Reading a damaged value repairs it from
 * the log (`maintenance/repair.ts`). One that the log cannot supply is no reason to keep the log.
 */
export async function secureLoggedValues(context: NodeContext, index: Index): Promise<boolean> {
  const { clock, directory: { values, wal }, isStopped, raft } = context;
  const state = context.state();
  if (raft.membership.voters.length !== 1 || wal.status().segments === 1) return true;
  const first = wal.firstIndex();
  const pause = () => clock.yield().then(() => !isStopped());
  // Cleaning moves values only to newer files, and records no use of those.
  const files = state.files.live();
  const oldest = Math.min(...files.filter((file) => state.files.lastUse(file) >= first));
  for (const file of files.filter((file) => file >= oldest)) {
    const finding = await checkWritten(state, file, { first, last: index, pause });
    if (finding === undefined || finding?.kind === "failed") return false;
  }
  // A repair is in memory at first. On a full disk it may need the space that the log takes.
  const isDurable = () => !files.some((file) => values.isRepairing(file));
  await pollUntil(clock, () => isDurable() || values.obstacle !== null || isStopped(), {
    pollMs: POLL_MS,
  });
  return isDurable() || values.isFull;
}
