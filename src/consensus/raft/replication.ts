/**
 * Log replication (Raft thesis §3.5) on the leader and on followers, commits (§3.6.2), and the
 * check that a leader still reaches a majority (§6.2).
 */

import { assert, EMPTY, limits } from "../../base/mod.ts";
import type { Core, Leadership } from "./core.ts";
import { entryBytes } from "./log.ts";
import { findMemberById, isSameMember } from "./membership.ts";
import { Progress } from "./progress.ts";
import { highestValueWithQuorum } from "./quorum.ts";
import { advanceTransfer } from "./transfer.ts";
import {
  type Accepted,
  type Append,
  type Entry,
  type EntryKind,
  type Heartbeat,
  type Index,
  LOG_START,
  type Membership,
  type NodeId,
  type Position,
  type Rejected,
  type Term,
} from "./types.ts";

/** An append that probes a follower's log carries entries up to this size, to save a round trip. */
const PROBE_BYTES_MAX = 1024;

// --- Leader --------------------------------------------------------------------------------------

/** Becomes leader and appends a no-op, whose commit also commits the entries of earlier terms. */
export function becomeLeader(core: Core): void {
  assert(core.campaign !== null && !core.campaign.pre, "only an elected candidate leads");
  core.role = "leader";
  core.campaign = null;
  core.leader = core.id;
  core.leadership = {
    progress: new Map(),
    ticksSinceHeartbeat: 0,
    transfer: null,
  };
  core.reads.restart = true;
  core.reads.round = 0;
  core.reads.arrived.clear();
  core.reads.asked.clear();
  appendAsLeader(core, "noop", [core.options.termId?.() ?? EMPTY]);
  updateFollowerProgressMap(core, core.membership);
}

/** Appends entries of the current term and returns the position of the first. */
export function appendAsLeader(
  core: Core,
  kind: EntryKind,
  payloads: readonly Uint8Array[],
): Position {
  const first = { index: core.log.last.index + 1, term: core.term };
  for (const payload of payloads) {
    core.append({ index: core.log.last.index + 1, term: core.term, kind, payload });
  }
  return first;
}

/**
 * Updates the progress of followers after a membership change. A member with a new data directory
 * starts from the beginning, because the entries that it acknowledged were in its old directory.
 * The first probe contains the newest entry, which the caller has just appended.
 */
export function updateFollowerProgressMap(core: Core, before: Membership): void {
  const { progress } = leadershipOf(core);
  for (const id of progress.keys()) {
    const [was, is] = [findMemberById(before, id), findMemberById(core.membership, id)];
    if (!was || !is || !isSameMember(was, is)) progress.delete(id);
  }
  for (const id of core.others) {
    if (!progress.has(id)) {
      progress.set(id, new Progress(core.log.last.index, core.options.inflightBytesMax));
    }
  }
}

/**
 * Sends each follower the entries that it lacks. Called once per turn, so that entries are batched.
 * New entries, retries and catching up all use this code.
 *
 * Entries are not held back to make larger batches: neither until the leader has synced them, nor
 * until earlier entries are committed, nor until the last append is answered. Measurements showed
 * no more writes per second, and on a network with latency each write would take another round
 * trip.
 *
 * A new commit index is not sent in a message of its own while entries are unacknowledged, because
 * the next entries will soon carry it. Under load this saves a fifth of all messages.
 */
export function replicate(core: Core): void {
  for (const [id, progress] of leadershipOf(core).progress) {
    while (progress.ready && progress.next <= core.log.last.index) {
      if (!sendEntries(core, id, progress)) break;
    }
    if (!progress.isPipelining) sendCommitIndex(core, id, progress);
  }
}

/** Sends the commit index without entries, unless the follower has it or further entries follow. */
export function sendCommitIndex(core: Core, to: NodeId, progress: Progress): void {
  const hasAll = progress.next > core.log.last.index;
  if (hasAll && progress.ready && progress.commitSent < core.commit) {
    sendAppend(core, to, progress, []);
  }
}

/** Sends the follower its next entries, or starts a snapshot. Returns whether it sent entries. */
function sendEntries(core: Core, to: NodeId, progress: Progress): boolean {
  // Entries are not read from disk for an unresponsive follower, which may never get them.
  if (core.log.isEvicted(progress.next) && !progress.isHeard(core.options.electionTicks)) {
    return false;
  }
  const isInLog = core.log.term(progress.next - 1) !== undefined;
  const entries = isInLog ? entriesToSend(core, progress.next, core.log.last.index) : null;
  if (entries === null && progress.next <= core.snapshot.position.index) {
    progress.installing(core.snapshot.position.index);
    const { id: from, term, snapshot } = core;
    core.send.push({ kind: "install", from, to, term, snapshot });
  }
  if (entries === null || entries.length === 0) return false;
  // An append that searches for the match point is repeated often, so it omits long entries.
  const isLongProbe = progress.mode === "probe" && bytesOf(entries) > PROBE_BYTES_MAX;
  sendAppend(core, to, progress, isLongProbe ? [] : entries);
  if (isLongProbe) progress.probed();
  return true;
}

function bytesOf(entries: readonly Entry[]): number {
  return entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
}

/**
 * The entries from `from` on that fit into one message, or null if they cannot be read from disk.
 * `to` must not be below the commit index.
 */
function entriesToSend({ log, options }: Core, from: Index, to: Index): readonly Entry[] | null {
  const { appendEntriesMax, appendBytesMax } = limits;
  if (options.stored === undefined || !log.isEvicted(from)) {
    return log.slice(from, to, appendEntriesMax, appendBytesMax);
  }
  const terms = log.evictedTerms(from, appendEntriesMax, appendBytesMax);
  const read = options.stored.read(from, terms, "send");
  return read.ok ? read.value : null;
}

function sendAppend(
  core: Core,
  to: NodeId,
  progress: Progress,
  entries: readonly Entry[],
): void {
  const index = progress.next - 1;
  const term = core.log.term(index);
  assert(term !== undefined, "a follower that needs removed entries gets a snapshot");
  core.send.push({
    kind: "append",
    from: core.id,
    to,
    term: core.term,
    previous: { index, term },
    commit: core.commit,
    entries,
  });
  progress.commitSent = core.commit;
  progress.sent(entries.length, bytesOf(entries));
}

/** Sends one message of committed entries after `index`, if the log still has them. */
export function sendCommitted(core: Core, to: NodeId, index: Index): void {
  const { id: from, term, commit, log } = core;
  const termBefore = log.term(index);
  if (termBefore === undefined || index >= commit) return;
  const previous = { index, term: termBefore };
  const entries = entriesToSend(core, index + 1, commit);
  if (entries === null || entries.length === 0) return;
  core.send.push({ kind: "append", from, to, term, previous, commit, entries });
}

/**
 * Makes the leader probe at `index`, where the log of a follower with a full disk ends, because
 * that follower answers no later appends. If the next entries are compacted, it gets a snapshot.
 */
export function onFullFollowerLogEnd(core: Core, from: NodeId, index: Index): void {
  const progress = core.leadership?.progress.get(from);
  if (progress === undefined || progress.mode === "snapshot") return;
  const end = Math.min(index, core.log.last.index);
  const before = progress.next - 1;
  const has = (at: Index) => core.log.term(at) !== undefined;
  const isUnanswered = progress.mode === "probe"
    ? before > end || !has(before) && has(end)
    : before > end && !has(end);
  if (isUnanswered) progress.probeAfter(end);
}

export function tickLeader(core: Core): void {
  const leadership = leadershipOf(core);
  if (++leadership.ticksSinceHeartbeat >= core.options.heartbeatTicks) {
    leadership.ticksSinceHeartbeat = 0;
    for (const [id, progress] of leadership.progress) {
      sendHeartbeat(core, id, progress);
      if (progress.mode === "snapshot") askPosition(core, id);
      else if (progress.heartbeat(core.log.last.index)) revive(core, id, progress);
    }
  }
  for (const progress of leadership.progress.values()) progress.ticksSilent++;
  if (!hasHeardFromMajority(core, leadership)) core.becomeFollower(core.term, null);
}

/** Makes a follower that stopped acknowledging answer again, with an empty append or a probe. */
function revive(core: Core, to: NodeId, progress: Progress): void {
  if (core.log.term(progress.next - 1) === undefined) progress.lost();
  else sendAppend(core, to, progress, []);
}

/**
 * Asks a follower that is being sent a snapshot how far it is, because its acknowledgement of the
 * snapshot may be lost. Every log matches at position 0, so the follower accepts this message and
 * answers with its commit index.
 */
function askPosition(core: Core, to: NodeId): void {
  const { id: from, term } = core;
  core.send.push({ kind: "append", from, to, term, previous: LOG_START, commit: 0, entries: [] });
}

export function sendHeartbeat(core: Core, to: NodeId, progress: Progress): void {
  core.send.push({
    kind: "heartbeat",
    from: core.id,
    to,
    term: core.term,
    commit: Math.min(progress.matched, core.commit),
    round: core.reads.round,
  });
}

/** Whether messages from a majority have arrived within `ticks`. */
export function hasHeardFromMajority(
  core: Core,
  { progress }: Leadership,
  ticks = core.options.electionTicks,
): boolean {
  const heard = core.membership.voters.map(({ id }) =>
    id === core.id || progress.get(id)?.isHeard(ticks) ? 1 : 0
  );
  return highestValueWithQuorum(heard, core.quorum) === 1;
}

export function onAccepted(core: Core, message: Accepted): void {
  const progress = leadershipOf(core).progress.get(message.from);
  if (progress === undefined) {
    core.ignored++;
    return;
  }
  if (message.matched > core.log.last.index) {
    // A follower acknowledges only entries that this leader has sent or that are committed. The
    // leader lacks them, so the two logs have diverged.
    return core.haltDamaged(
      "forked",
      `${message.from} has committed entries up to ${message.matched}, but the log of the leader ` +
        `${core.id} ends at ${core.log.last.index}`,
    );
  }
  progress.ticksSilent = 0;
  progress.accepted(message.matched);
  advanceCommit(core);
  advanceTransfer(core, message.from);
}

export function onRejected(core: Core, message: Rejected): void {
  const progress = leadershipOf(core).progress.get(message.from);
  if (progress === undefined) return;
  progress.ticksSilent = 0;
  // Skips a whole term of conflicting entries at a time (Raft thesis §3.5, last paragraph).
  const agreement = lastNotNewer(core, message.hint.index, message.hint.term);
  progress.rejected(message.previous, agreement);
}

/** Commits the entries that a majority has on disk, if the last one is of the leader's term. */
export function advanceCommit(core: Core): void {
  const leadership = core.leadership;
  if (leadership === null) return;
  const held = core.membership.voters.map(({ id }) =>
    id === core.id ? core.log.stable : leadership.progress.get(id)?.matched ?? 0
  );
  const index = highestValueWithQuorum(held, core.quorum);
  if (index <= core.commit || core.log.term(index) !== core.term) return;
  core.commitTo(index);
  // A leader that removed itself steps down when the removal is committed (Raft thesis §4.2.2).
  const removed = !core.isVoter && core.memberships.index <= index;
  if (removed) {
    replicate(core);
    for (const [id, progress] of leadership.progress) sendCommitIndex(core, id, progress);
    core.becomeFollower(core.term, null);
  }
}

function leadershipOf(core: Core): Leadership {
  assert(core.leadership !== null, "only a leader replicates");
  return core.leadership;
}

// --- Follower ------------------------------------------------------------------------------------

export function onAppend(core: Core, message: Append): void {
  core.heardLeader(message.from);
  const { previous, entries } = message;
  const reply = { from: core.id, to: message.from, term: core.term };
  if (!core.confirmCommitted(previous, message.from)) return;
  if (previous.index < core.commit) {
    // The message is late or repeated, so its entries are only checked against the committed ones.
    if (!entries.every((entry) => core.confirmCommitted(entry, message.from))) return;
    core.sendAfterWrite.push({ kind: "accepted", ...reply, matched: core.commit });
    return;
  }
  if (!core.log.matches(previous)) {
    const { expected } = core;
    if (expected.term === core.term && previous.index <= expected.index) {
      return haltAfterLoss(core, message.from, `it has another entry at ${previous.index}`);
    }
    const index = lastNotNewer(core, Math.min(previous.index, core.log.last.index), previous.term);
    const hint = { index, term: core.log.term(index) ?? 0 };
    core.send.push({ kind: "rejected", ...reply, previous: previous.index, hint });
    return;
  }
  for (const entry of entries) acceptEntry(core, entry);
  const matched = previous.index + entries.length;
  const { commit, term, acknowledged } = core;
  core.commitTo(Math.min(message.commit, matched));
  // A message that only brings a new commit index needs no answer. If the leader has missed the
  // last answer, it repeats the message, which then brings nothing new and is answered.
  const isKnown = entries.length === 0 && acknowledged?.term === term &&
    acknowledged.matched === matched;
  if (isKnown && core.commit > commit) return;
  core.acknowledged = { matched, term };
  core.sendAfterWrite.push({ kind: "accepted", ...reply, matched });
}

function acceptEntry(core: Core, entry: Entry): void {
  const known = core.log.term(entry.index);
  if (known === entry.term) return;
  if (known !== undefined) core.truncate(entry.index);
  core.append(entry);
}

export function onHeartbeat(core: Core, message: Heartbeat): void {
  core.heardLeader(message.from);
  const { id: from, term, log, acknowledged } = core;
  // The commit index in a heartbeat is at most what this node has acknowledged in this term.
  core.expected = { index: message.commit, term };
  if (message.commit > log.last.index) {
    return haltAfterLoss(core, message.from, `its log ends at ${log.last.index}`);
  }
  // The heartbeat's commit index is trusted only if this log ends in the leader's term. Otherwise
  // the log may be an old copy, so only entries that an append has matched are committed.
  const confirmed = acknowledged?.term === term ? acknowledged.matched : 0;
  core.commitTo(log.last.term === term ? message.commit : Math.min(message.commit, confirmed));
  core.send.push({ kind: "heartbeatResponse", from, to: message.from, term, round: message.round });
}

function haltAfterLoss(core: Core, leader: NodeId, finding: string): void {
  core.haltDamaged(
    "lost",
    `this node has acknowledged entries up to ${core.expected.index} to the leader ${leader}, ` +
      `but ${finding}: acknowledged entries were lost here`,
  );
}

/** The last index up to `from` whose term is not above `term`. */
function lastNotNewer(core: Core, from: Index, term: Term): Index {
  let index = Math.min(from, core.log.last.index);
  while (index > core.log.base.index && (core.log.term(index) ?? 0) > term) index--;
  return Math.max(index, core.log.base.index);
}
