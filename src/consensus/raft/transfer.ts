/** Leadership transfer (Raft thesis §3.10), used on shutdown and when the disk is too slow. */

import type { Core } from "./core.ts";
import { isVoter } from "./membership.ts";
import { highestValueWithQuorum } from "./quorum.ts";
import type { NodeId } from "./types.ts";

/**
 * Starts a transfer to the voter with the longest matching log. False when this node does not lead,
 * is already handing over, or reaches no other voter outside of `unfit`.
 */
export function transfer(core: Core, unfit: ReadonlySet<NodeId>): boolean {
  const leadership = core.leadership;
  if (leadership === null || leadership.transfer !== null) return false;
  let best: NodeId | null = null;
  let matchedBest = -1;
  for (const [id, progress] of leadership.progress) {
    if (!progress.isHeard(core.options.electionTicks) || !isVoter(core.membership, id)) continue;
    if (progress.matched <= matchedBest || unfit.has(id)) continue;
    best = id;
    matchedBest = progress.matched;
  }
  if (best === null) return false;
  leadership.transfer = { to: best, ordered: false, ticks: 0 };
  advanceTransfer(core, best);
  return true;
}

/** Tells the successor to start an election when it has the whole log, so that it can win. */
export function advanceTransfer(core: Core, from: NodeId): void {
  const handover = core.leadership?.transfer;
  if (!handover || handover.to !== from || handover.ordered) return;
  if (core.leadership?.progress.get(from)?.matched !== core.log.last.index) return;
  handover.ordered = true;
  core.send.push({ kind: "timeoutNow", from: core.id, to: from, term: core.term });
}

/**
 * Tells another voter to stand for election although it lacks entries. A leader does this if no
 * majority has space for its uncommitted entries. The successor's log is exactly as long as what a
 * majority has stored, so that it can commit in its term. Nobody is asked if too few voters would
 * elect it.
 */
export function handOverToLaggingVoter(core: Core): void {
  const { leadership, options: { electionTicks, random } } = core;
  if (leadership === null) return;
  const voters = core.membership.voters.map(({ id }) => {
    const progress = leadership.progress.get(id);
    if (progress === undefined) return { id, holds: core.log.stable, isHeard: true };
    return { id, holds: progress.matched, isHeard: progress.isHeard(electionTicks) };
  });
  const common = highestValueWithQuorum(voters.map(({ holds }) => holds), core.quorum);
  const electors = voters.filter(({ holds, isHeard }) => isHeard && holds <= common);
  const fit = electors.filter(({ id, holds }) => id !== core.id && holds === common);
  if (electors.length < core.quorum || fit.length === 0) return;
  const { id: to } = fit[random.below(fit.length)] as { id: NodeId };
  core.send.push({ kind: "timeoutNow", from: core.id, to, term: core.term });
}

/** Cancels the transfer if the successor has not taken over within an election timeout. */
export function tickTransfer(core: Core): void {
  const handover = core.leadership?.transfer;
  if (!handover || !core.leadership) return;
  if (++handover.ticks >= core.options.electionTicks) core.leadership.transfer = null;
}
