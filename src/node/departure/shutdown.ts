/**
 * The part of a graceful shutdown in which the node still works: it hands leadership over, and
 * finishes the requests that it has accepted.
 */

import { pollUntil, sleep } from "../../base/mod.ts";
import { majority } from "../../consensus/raft/mod.ts";
import type { NodeContext } from "../core/context.ts";
import type { Reads } from "../core/reads.ts";
import type { Writes } from "../writes/writes.ts";

export type ShutdownContext = NodeContext & { readonly writes: Writes; readonly reads: Reads };

const POLL_MS = 5;

/**
 * Resolves when no request is open and all messages are sent, or after `timeoutMs`. `handOver`
 * starts the transfer of leadership, and has no effect on a follower.
 */
export async function finishRequests(
  context: ShutdownContext,
  handOver: () => void,
  timeoutMs: number,
): Promise<void> {
  const { clock, node, links, writes, reads, input, isStopped } = context;
  const polling = { pollMs: POLL_MS, deadlineAt: clock.now() + timeoutMs };
  const isBusy = () => canHandOver(context) || writes.count + reads.count > 0 || links.busy;
  const untilIdle = () => pollUntil(clock, () => !isBusy() || isStopped(), polling);
  const wasLeader = canHandOver(context);
  input(handOver);
  await untilIdle();
  if (!wasLeader) return;
  // Peers forward writes here until they learn of the new leader. This node stays up briefly to
  // refuse those writes, so that the peers can safely retry them. If it closed its links now, the
  // peers could not tell whether the writes had happened.
  await sleep(clock, 2 * node.timing.heartbeatIntervalMs);
  await untilIdle();
}

/**
 * Whether a stopping node should keep serving until a load balancer has noticed the shutdown. That
 * helps only if another voter is reachable to take the clients.
 */
export function needsBalancerNotice({ node, raft, links }: NodeContext): boolean {
  return node.mayHaveBalancer === true && raft.membership.voters.some(({ id }) => links.isUp(id));
}

/** Whether this node leads, and reaches enough other voters to form a majority without it. */
function canHandOver({ raft, links }: NodeContext): boolean {
  const { voters } = raft.membership;
  const up = voters.filter(({ id }) => links.isUp(id));
  return raft.role === "leader" && up.length >= majority(voters.length);
}
