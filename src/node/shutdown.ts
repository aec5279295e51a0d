/**
 * The part of a graceful shutdown in which the node still works: it hands leadership over, and
 * finishes the requests that it has accepted.
 */

import { type Clock, sleep } from "../base/mod.ts";
import type { Links } from "../peers/mod.ts";
import { majority, type Raft } from "../raft/mod.ts";

export type ShutdownOptions = {
  readonly clock: Clock;
  readonly raft: Raft;
  readonly links: Links;
  readonly heartbeatIntervalMs: number;
  /** Starts the transfer of leadership to another node. No effect on a follower. */
  readonly handOver: () => void;
  /** Whether writes or reads are open. */
  readonly hasRequests: () => boolean;
  /** Whether the node has stopped meanwhile because of an error. */
  readonly isStopped: () => boolean;
};

const POLL_MS = 5;

/** Resolves when no request is open and all messages are sent, or after `timeoutMs`. */
export async function finishRequests(options: ShutdownOptions, timeoutMs: number): Promise<void> {
  const { clock, heartbeatIntervalMs, handOver } = options;
  const giveUpAt = clock.now() + timeoutMs;
  const wasLeader = canHandOver(options);
  handOver();
  await untilIdle(options, giveUpAt);
  if (!wasLeader) return;
  // Other nodes forward writes to this node until they know the new leader. This node must still
  // refuse them: if it closed the links instead, the outcome of those writes would be unknown.
  await sleep(clock, 2 * heartbeatIntervalMs);
  await untilIdle(options, giveUpAt);
}

async function untilIdle(options: ShutdownOptions, giveUpAt: number): Promise<void> {
  const { clock, links, hasRequests, isStopped } = options;
  const isBusy = () => canHandOver(options) || hasRequests() || links.busy;
  while (isBusy() && clock.now() < giveUpAt && !isStopped()) await sleep(clock, POLL_MS);
}

/** Whether this node leads and a majority is reachable, so that another node can take over. */
function canHandOver({ raft, links }: ShutdownOptions): boolean {
  const { voters } = raft.membership;
  const up = voters.filter(({ id }) => links.isUp(id));
  return raft.role === "leader" && up.length >= majority(voters.length);
}
