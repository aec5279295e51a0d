/**
 * Linearizable reads without a log entry: ReadIndex (Raft thesis §6.4), in batches, on any node.
 * They use neither leases nor clocks.
 *
 * A node sends one request to the leader for a whole batch of reads. Reads that begin later join
 * the next batch. The leader must have committed an entry in its own term. It notes its commit
 * index, which is the read index, and then confirms that it still leads: a majority must answer a
 * heartbeat that was sent afterwards. Answers to older heartbeats do not count. Then it sends the
 * read index, and the node serves the batch as soon as it has applied that entry.
 *
 * The request itself counts as the answer of the voter that sent it, but only for its own batch. In
 * a cluster of three, leader and requester are a majority, so no heartbeat is needed. This is safe:
 * when the voter closed the batch, it was still in the leader's term, and it accepts no answer of
 * an older term than its own. The leader was in the same term when it received the request. A new
 * leader needs the vote of one of the two, so it was elected after the batch was closed. Whatever
 * it commits is newer than the reads, which need not see it.
 */

import type { Core, Leadership } from "./core.ts";
import { highestValueWithQuorum } from "./quorum.ts";
import { sendCommitIndex, sendHeartbeat } from "./replication.ts";
import type { ReadBatchId } from "./read_state.ts";
import type { HeartbeatResponse, NodeId, ReadReply, ReadRequest } from "./types.ts";

/** Adds a read to the next batch, and returns the number of that batch. */
export function joinBatch(core: Core): ReadBatchId {
  core.reads.joined = true;
  return core.reads.ticket;
}

/**
 * Repeats a ReadIndex request that has timed out. A late answer to the earlier request is then
 * ignored, so the timeout grows on slow links, up to four election timeouts.
 */
export function tickReads({ reads, options: { electionTicks } }: Core): void {
  if (reads.flight === null || reads.restart) return;
  const timeoutTicks = Math.min(Math.max(electionTicks, 2 * reads.lastTicks), 4 * electionTicks);
  if (++reads.flight.ticks < timeoutTicks) return;
  reads.lastTicks = reads.flight.ticks;
  reads.restart = true;
}

/** Requests a read index for this node's waiting reads. A leader also handles all such requests. */
export function advanceReads(core: Core): void {
  launchBatch(core);
  if (core.leadership && core.committedInOwnTerm) startRound(core, core.leadership);
}

function launchBatch(core: Core): void {
  const { reads } = core;
  const idle = reads.flight === null;
  if (core.leader === null || !(idle ? reads.joined : reads.restart)) return;
  // A repeated request gets a new read index, so it can include the reads that joined since.
  reads.attempt++;
  reads.flight = { attempt: reads.attempt, through: reads.ticket, ticks: 0 };
  reads.ticket++;
  reads.joined = false;
  reads.restart = false;
  if (core.leadership) reads.arrived.set(core.id, reads.attempt);
  else {
    const { id: from, leader: to, term } = core;
    core.send.push({ kind: "readRequest", from, to, term, attempt: reads.attempt });
  }
}

export function onReadRequest(core: Core, request: ReadRequest): void {
  if (!core.leadership?.progress.has(request.from)) return;
  core.reads.arrived.set(request.from, request.attempt);
}

/** Notes the read index for all new requests, and sends heartbeats if they need confirmation. */
function startRound(core: Core, leadership: Leadership): void {
  const { reads } = core;
  if (reads.arrived.size === 0) return;
  reads.round++;
  core.readRounds++;
  for (const [id, attempt] of reads.arrived) {
    reads.asked.set(id, { attempt, index: core.commit, round: reads.round });
  }
  reads.arrived.clear();
  confirm(core, leadership);
  const open = [...reads.asked.values()].some(({ round }) => round === reads.round);
  if (!open) return; // the leader and the requester are already a majority
  for (const [id, progress] of leadership.progress) sendHeartbeat(core, id, progress);
}

export function onHeartbeatResponse(core: Core, response: HeartbeatResponse): void {
  const leadership = core.leadership;
  const progress = leadership?.progress.get(response.from);
  if (!leadership || !progress) return;
  progress.ticksSilent = 0;
  if (response.round > core.reads.round) {
    const finding = `${response.from} answers a heartbeat that this process has not sent`;
    return core.haltDamaged(
      "lost",
      `${finding}, so ${core.id} has led in term ${core.term} before`,
    );
  }
  if (response.round <= progress.round) return;
  progress.round = response.round;
  confirm(core, leadership);
}

/** Answers the read requests for which a majority has confirmed that this node still leads. */
function confirm(core: Core, leadership: Leadership): void {
  const { reads } = core;
  for (const [id, { attempt, index, round }] of reads.asked) {
    if (round > confirmedFor(core, leadership, id)) continue;
    reads.asked.delete(id);
    answer(core, id, attempt, index);
  }
}

/** The latest heartbeat round that a majority has answered, counting the leader and `asker`. */
function confirmedFor(core: Core, leadership: Leadership, asker: NodeId): number {
  const { reads, id: self } = core;
  const rounds = core.membership.voters.map(({ id }) =>
    id === self || id === asker ? reads.round : leadership.progress.get(id)?.round ?? 0
  );
  return highestValueWithQuorum(rounds, core.quorum);
}

function answer(core: Core, to: NodeId, attempt: number, index: number): void {
  const { id: from, term } = core;
  if (to === from) return release(core, attempt, index);
  core.send.push({ kind: "readReply", from, to, term, attempt, index });
  // The follower also gets the commit index, because it must apply up to the read index.
  const progress = core.leadership?.progress.get(to);
  if (progress) sendCommitIndex(core, to, progress);
}

export function onReadReply(core: Core, reply: ReadReply): void {
  if (reply.from === core.leader) release(core, reply.attempt, reply.index);
}

function release(core: Core, attempt: number, index: number): void {
  const { reads } = core;
  if (reads.flight?.attempt !== attempt) return;
  reads.confirmed.push({ through: reads.flight.through, index });
  reads.lastTicks = reads.flight.ticks;
  reads.flight = null;
}
