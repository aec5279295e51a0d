/** Lets a node keep a replicated record about itself up to date, with one command at a time. */

import { limits } from "../../base/mod.ts";
import type { Write } from "../../state/kv/mod.ts";
import type { NodeContext } from "../core/context.ts";

/** The retry delay when the cluster has too many records. Each attempt costs a log entry. */
const FULL_RETRY_MS = 10_000;

/** Returns a function to call at each tick. It executes the command that `plan` returns, if any. */
export function recordUpdater(
  context: NodeContext,
  { intervalMs, plan }: { readonly intervalMs: number; readonly plan: () => Write | null },
): () => void {
  const { clock, raft, execute } = context;
  let checkAt = 0;
  return () => {
    if (clock.now() < checkAt || raft.leader === null) return;
    const command = plan();
    checkAt = command === null ? clock.now() + intervalMs : Infinity;
    if (command === null) return;
    void execute(command, clock.now() + limits.requestTimeoutMs).then((outcome) => {
      const isFull = outcome.ok && outcome.value.kind === "recordsFull";
      checkAt = clock.now() + (isFull ? FULL_RETRY_MS : intervalMs);
    });
  };
}
