/**
 * Elections (Raft thesis §3.4, §3.6.1) with pre-vote (§9.6). Votes are refused while there is a
 * leader (§4.2.3), unless the leader itself asks for the election in order to hand over (§3.10).
 */

import { becomeLeader } from "./replication.ts";
import type { Core } from "./core.ts";
import type { NodeId, TimeoutNow, VoteReply, VoteRequest } from "./types.ts";

/** Advances the timers of a follower or candidate, and starts a pre-vote after a timeout. */
export function tickElection(core: Core): void {
  core.ticksElapsed++;
  core.ticksQuiet++;
  if (core.campaign !== null) core.campaign.ticks++;
  if (core.ticksElapsed < core.ticksTimeout || isVoteBeingStored(core) || defers(core)) return;
  campaign(core, { pre: true, transfer: false });
}

/** The wait is bounded, because the other voter may lack entries and be unable to win. */
function defers({ leader, ticksElapsed, ticksTimeout, options }: Core): boolean {
  return leader !== null && ticksElapsed < ticksTimeout + options.electionTicks / 2 &&
    options.isOutranked?.() === true;
}

/**
 * Whether a candidate still waits for its own vote to be durable. With a slow disk, starting
 * another election would only make it wait again.
 */
function isVoteBeingStored({ campaign, id }: Core): boolean {
  return campaign !== null && !campaign.pre && !campaign.granted.has(id);
}

/**
 * Starts an election. Ordinary elections begin with a pre-vote, so that a node which cannot win
 * does not interrupt the leader.
 */
function campaign(core: Core, kind: { pre: boolean; transfer: boolean }): void {
  core.resetElectionTimer();
  core.leader = null; // a learner too must stop naming a leader that it no longer hears
  if (!core.mayCampaign) return;
  const ticks = core.campaign?.ticks ?? 0;
  core.becomeFollower(core.term, null);
  core.role = "candidate";
  // The timeout of a real election is extended by the time that its pre-vote took.
  const roundTripTicks = kind.pre ? 0 : Math.min(ticks, core.options.electionTicks);
  core.ticksTimeout = retryTicks(core) + roundTripTicks;
  core.campaign = { ...kind, granted: new Set(), refused: new Set(), ticks };
  core.isSuccessor = kind.transfer;
  if (!kind.pre) core.enterCandidacy();
  for (const { id } of core.membership.voters) if (id !== core.id) requestVote(core, id, kind);
  // A pre-vote need not be stored. The real vote is counted in `onVoteStored`, when it is durable.
  if (kind.pre) count(core, core.id, true);
}

function requestVote(
  core: Core,
  to: NodeId,
  { pre, transfer }: { readonly pre: boolean; readonly transfer: boolean },
): void {
  const [term, { id: from, log: { last } }] = [pre ? core.term + 1 : core.term, core];
  core.sendAfterWrite.push({ kind: "voteRequest", from, to, term, pre, transfer, last });
}

/** Repeats a pre-vote that could not reach `peer`, as when all nodes start at about the same time. */
export function onLinkUp(core: Core, peer: NodeId): void {
  const { campaign: current, membership: { voters } } = core;
  if (current?.pre && voters.some(({ id }) => id === peer)) requestVote(core, peer, current);
}

/**
 * The timeout after which a candidate tries again. It is shorter than an election timeout, because
 * only its random part resolves a split vote, but long enough to store a vote on a slow disk.
 */
function retryTicks({ options: { electionTicks, random } }: Core): number {
  return 1 + Math.floor(electionTicks / 3) + random.below(1 + Math.floor(electionTicks / 2));
}

/** Counts this node's vote for itself, now that the vote is durable. */
export function onVoteStored(core: Core): void {
  if (core.campaign === null || core.campaign.pre || core.vote !== core.id) return;
  core.ticksElapsed = 0; // the vote requests are sent only now
  count(core, core.id, true);
}

export function onVoteRequest(core: Core, request: VoteRequest): void {
  const { from, pre, last } = request;
  const upToDate = core.log.notAheadOf(last);
  const free = pre
    ? request.term > core.term
    : core.vote === from || (core.vote === null && core.leader === null);
  const granted = upToDate && free;
  if (granted && !pre) {
    core.castVote(from);
    core.ticksElapsed = 0;
  }
  if (granted && pre && isBetterRival(core, request)) core.becomeFollower(core.term, null);
  // A granted pre-vote repeats the request's term, so the candidate knows which one it answers.
  const term = pre && granted ? request.term : core.term;
  const outbox = granted ? core.sendAfterWrite : core.send;
  outbox.push({ kind: "voteReply", from: core.id, to: from, term, pre, granted });
}

/**
 * Whether this node should give up its pre-vote in favour of the sender. Two nodes whose pre-votes
 * cross would both vote for themselves, which is the usual case with a long round trip. So the node
 * with the older log withdraws, or with equal logs the one whose name sorts later.
 */
function isBetterRival({ campaign, id, log }: Core, { from, last }: VoteRequest): boolean {
  if (campaign?.pre !== true) return false;
  return last.term !== log.last.term || last.index !== log.last.index || from < id;
}

/** Whether vote requests must be ignored because there is a leader (Raft thesis §4.2.3). */
export function hasLiveLeader(core: Core): boolean {
  if (core.role === "leader") return true;
  return core.leader !== null && core.ticksQuiet < core.options.electionTicks;
}

export function onVoteReply(core: Core, reply: VoteReply): void {
  if (core.campaign === null || core.campaign.pre !== reply.pre) return;
  if (reply.pre && reply.granted && reply.term !== core.term + 1) return;
  count(core, reply.from, reply.granted);
}

export function onTimeoutNow(core: Core, order: TimeoutNow): void {
  if (core.leader === order.from) campaign(core, { pre: false, transfer: true });
}

function count(core: Core, voter: NodeId, granted: boolean): void {
  const { campaign: current } = core;
  if (current === null) return;
  (granted ? current.granted : current.refused).add(voter);
  const voters = core.membership.voters;
  const needed = core.quorum;
  const votes = voters.filter(({ id }) => current.granted.has(id)).length;
  const refusals = voters.filter(({ id }) => current.refused.has(id)).length;
  if (votes >= needed) {
    if (current.pre) campaign(core, { pre: false, transfer: false });
    else becomeLeader(core);
  } else if (voters.length - refusals < needed) {
    core.becomeFollower(core.term, null);
  }
}

/**
 * Handles a broken link to `peer`. If that is the leader, its process has probably ended, so this
 * node stops refusing other candidates and starts an election soon. If the leader is alive after
 * all, the other nodes still hear from it and refuse the pre-vote.
 */
export function onLinkLost(core: Core, peer: NodeId): void {
  if (core.leader !== peer || core.role !== "follower") return;
  const { electionTicks, random } = core.options;
  core.ticksQuiet = electionTicks;
  const soon = 1 + random.below(Math.max(1, Math.floor(electionTicks / 4)));
  core.ticksTimeout = Math.min(core.ticksTimeout, core.ticksElapsed + soon);
}
