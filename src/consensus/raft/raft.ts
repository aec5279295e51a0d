/**
 * The interface of this folder: Raft for one node.
 *
 * The caller passes in messages, ticks and completed writes, and then collects all results with one
 * call of `take()`. So all inputs of a loop turn share one write, one message per follower, and one
 * read round, and no timer is needed to batch them.
 */

import { assert, err, ok, type Result, unreachable } from "../../base/mod.ts";
import { encodeMembership } from "./codec.ts";
import { Core, type LogDamage, type RaftOptions } from "./core.ts";
import {
  hasLiveLeader,
  onLinkLost,
  onLinkUp,
  onTimeoutNow,
  onVoteReply,
  onVoteRequest,
  onVoteStored,
  tickElection,
} from "./election.ts";
import { latestTermStarts } from "./history.ts";
import { checkChange, isBootstrapping } from "./membership.ts";
import type { ConfirmedReads, ReadBatchId } from "./read_state.ts";
import {
  advanceReads,
  joinBatch,
  onHeartbeatResponse,
  onReadReply,
  onReadRequest,
  tickReads,
} from "./reads.ts";
import {
  advanceCommit,
  appendAsLeader,
  hasHeardFromMajority,
  onAccepted,
  onAppend,
  onFullFollowerLogEnd,
  onHeartbeat,
  onRejected,
  replicate,
  sendCommitIndex,
  sendCommitted,
  tickLeader,
  updateFollowerProgressMap,
} from "./replication.ts";
import { compact, onInstall } from "./snapshot.ts";
import { handOverToLaggingVoter, tickTransfer, transfer } from "./transfer.ts";
import type {
  Entry,
  HardState,
  Index,
  LogWrite,
  Membership,
  Message,
  NodeId,
  Position,
  RecoveredLog,
  Role,
  SnapshotRef,
  Term,
  TermStart,
  WriteId,
} from "./types.ts";
import { isWellFormed } from "./well_formed.ts";

/**
 * The share of the log's memory limit for entries that all followers already have. It is small,
 * because entries that stay in memory for long are freed only by a full garbage collection.
 */
const UNNEEDED_SHARE = 1 / 16;
/**
 * Committed entries that are not applied yet may take this multiple of the log's memory limit,
 * because a node that is loading a snapshot may receive a log that is as large as the data.
 */
const UNAPPLIED_MULTIPLE = 4;

/** The results of all inputs since the last `take()`. */
export type Ready = {
  /** Messages that can be sent immediately. */
  readonly send: readonly Message[];
  /** The changes to the log that must be made durable. Storage must complete writes in order. */
  readonly write: LogWrite | null;
  /** The state machine must load this snapshot before it applies more entries. */
  readonly restore: SnapshotRef | null;
  /** The index up to which entries are committed. */
  readonly commit: Index;
  readonly confirmedReads: readonly ConfirmedReads[];
  /** Why this node must stop, or null. If set, the rest of this object must not be used. */
  readonly halt: string | null;
};

export type RaftStatus = {
  readonly role: Role;
  readonly term: Term;
  readonly vote: NodeId | null;
  readonly leader: NodeId | null;
  readonly commit: Index;
  readonly applied: Index;
  readonly first: Index;
  readonly last: Position;
  readonly stable: Index;
  readonly snapshot: Position;
  readonly isVoter: boolean;
  readonly isBootstrapping: boolean;
  /** Whether this node began its last election because the leader told it to. */
  readonly isSuccessor: boolean;
  /** Counters since the start: ignored messages, own elections, and ReadIndex rounds as leader. */
  readonly ignored: number;
  readonly elections: number;
  readonly readRounds: number;
};

export type ProposeError = "notLeader" | "transferring";
export type ChangeError = ProposeError | "notReady" | "pending" | { readonly refused: string };

export class Raft {
  readonly #core: Core;
  #writeId: WriteId = 0;
  #writes: {
    readonly id: WriteId;
    readonly hard: HardState | null;
    readonly hasSnapshotRef: boolean;
  }[] = [];

  constructor(options: RaftOptions, recovered: RecoveredLog) {
    const { electionTicks, heartbeatTicks } = options;
    assert(heartbeatTicks >= 1 && electionTicks >= 3 * heartbeatTicks, "heartbeats are frequent");
    this.#core = new Core(options, recovered);
  }

  // --- Inputs -----------------------------------------------------------------------------------

  /** Handles a message from a peer. Outdated or invalid messages are counted and ignored. */
  step(message: Message): void {
    const core = this.#core;
    if (core.halted !== null) return;
    if (!isWellFormed(message, core.id) || !this.#enterTermOf(message)) {
      core.ignored++;
      return;
    }
    if (claimsLeadership(message) && (core.leader ?? message.from) !== message.from) {
      // A second leader in one term means that the logs may have diverged, so this node halts.
      core.haltDamaged(
        "forked",
        `both ${core.leader} and ${message.from} lead in term ${core.term}`,
      );
      return;
    }
    this.#dispatch(message);
    core.check();
  }

  /** Advances time by one tick, the unit of `electionTicks` and `heartbeatTicks`. */
  tick(): void {
    const core = this.#core;
    if (core.halted !== null) return;
    if (core.leadership) {
      tickTransfer(core);
      tickLeader(core);
    } else tickElection(core);
    tickReads(core);
    core.check();
  }

  /** Appends commands, which may be lost until they commit. Returns the first one's position. */
  propose(commands: readonly Uint8Array[]): Result<Position, ProposeError> {
    assert(commands.length > 0, "a proposal has commands");
    const core = this.#core;
    if (core.leadership === null || core.halted !== null) return err("notLeader");
    if (core.leadership.transfer) return err("transferring");
    return ok(appendAsLeader(core, "command", commands));
  }

  /** Whether a new cluster may begin with a majority instead of all voters (invariant R12). */
  get bootstrapsWithMajority(): boolean {
    return this.#core.mayBootstrapWithMajority;
  }

  set bootstrapsWithMajority(isAllowed: boolean) {
    this.#core.mayBootstrapWithMajority = isAllowed;
  }

  /** Proposes a new membership, which may differ from the current one by at most one voter. */
  change(membership: Membership): Result<Position, ChangeError> {
    const core = this.#core;
    if (core.leadership === null || core.halted !== null) return err("notLeader");
    if (core.leadership.transfer) return err("transferring");
    // A leader must first commit in its own term, or it could overlook an uncommitted change of an
    // earlier leader (erratum to §4.1 of the Raft thesis).
    if (!core.committedInOwnTerm) return err("notReady");
    if (core.memberships.index > core.commit) return err("pending");
    const refused = checkChange(core.membership, membership);
    if (refused !== null) return err({ refused });
    const before = core.membership;
    const position = appendAsLeader(core, "membership", [encodeMembership(membership)]);
    updateFollowerProgressMap(core, before);
    return ok(position);
  }

  /** Begins a linearizable read. Returns its batch number, which `Ready.confirmedReads` reports. */
  read(): ReadBatchId {
    return joinBatch(this.#core);
  }

  /** Reports that the write `id` and all earlier ones are durable. */
  stored(id: WriteId): void {
    const core = this.#core;
    if (core.halted !== null) return;
    core.log.stored(id);
    while (this.#writes.length > 0 && this.#writes[0]!.id <= id) {
      const hard = this.#writes.shift()!.hard;
      if (hard && hard.term === core.term && hard.vote === core.id) onVoteStored(core);
    }
    advanceCommit(core);
    core.check();
  }

  /**
   * Reports that the disk is full. None of the unfinished writes is stored, and their messages are
   * not sent. Until there is space, storage gets only small records: votes, snapshot references,
   * and the entries before the next command.
   */
  refused(): void {
    const core = this.#core;
    if (core.halted !== null) return;
    core.isFull = true;
    if (this.#writes.some(({ hard }) => hard !== null)) core.hardRefused();
    if (this.#writes.some(({ hasSnapshotRef }) => hasSnapshotRef)) {
      core.snapshotToStore = core.snapshot;
    }
    if (this.#writes.length > 0) core.log.refused();
    this.#writes = [];
    if (core.leadership === null) core.dropUnwritten();
    core.check();
  }

  /** Reports that the disk has space again. */
  resumed(): void {
    this.#core.isFull = false;
  }

  /** Reports that the state machine has applied all entries up to `index`. */
  applied(index: Index): void {
    const core = this.#core;
    assert(index >= core.applied && index <= core.commit, "applies committed entries in order");
    core.applied = index;
    const keptBytes = core.options.stored?.keptBytes ?? Infinity;
    core.log.evict(index, keptBytes);
    core.log.evict(Math.min(index, core.matchedByAll), keptBytes * UNNEEDED_SHARE);
  }

  /** Stores the commit index as soon as it covers `index`, so that it is known after a restart. */
  storeCommit(index: Index): void {
    this.#core.commitToStore = Math.max(this.#core.commitToStore, index);
  }

  /** Reports that a snapshot of this node's state is durable, and removes old entries. */
  compact(snapshot: SnapshotRef): void {
    compact(this.#core, snapshot);
    this.#core.check();
  }

  /**
   * On a leader, sends `peer` one message of committed entries after `index`. It is meant for a
   * follower whose full disk cannot store them, so they do not count as replicated.
   */
  sendCommitted(peer: NodeId, index: Index): void {
    const core = this.#core;
    if (core.leadership?.progress.has(peer)) sendCommitted(core, peer, index);
  }

  /** Tells a leader that the log of `peer`, whose disk is full, ends at `index`. */
  endsAt(peer: NodeId, index: Index): void {
    onFullFollowerLogEnd(this.#core, peer, index);
  }

  /** Makes a leader send its commit index now, instead of with its next entries or heartbeat. */
  announceCommit(): void {
    const core = this.#core;
    for (const [id, progress] of core.leadership?.progress ?? []) {
      sendCommitIndex(core, id, progress);
    }
  }

  /** Reports that messages to `peer` were lost, or its snapshot did not arrive. */
  lost(peer: NodeId): void {
    this.#core.leadership?.progress.get(peer)?.lost();
  }

  /**
   * Reports that a long message to or from `peer` is making progress. Heartbeats and their answers
   * wait behind that message, so its progress counts as a heartbeat. It confirms no read.
   */
  transferring(peer: NodeId, direction: "to" | "from"): void {
    const core = this.#core;
    const progress = core.leadership?.progress.get(peer);
    if (progress !== undefined) progress.ticksSilent = 0;
    else if (direction === "from" && core.leader === peer) core.heardLeader(peer);
  }

  /**
   * Reports that the link to `peer` is up, so that a leader probes its log without delay, and a
   * follower or candidate repeats a request that may have been dropped.
   */
  connected(peer: NodeId): void {
    if (peer === this.#core.leader) this.#core.reads.restart = true;
    this.#core.leadership?.progress.get(peer)?.heartbeat(this.#core.log.last.index);
    onLinkUp(this.#core, peer);
  }

  /**
   * Reports that the link to `peer` broke, so its process may have ended. A needless call does no
   * harm. But it must be called when the process has ended: the peer may not have stored a snapshot
   * that it received, and only this call makes the leader send it again.
   */
  disconnected(peer: NodeId): void {
    this.lost(peer);
    onLinkLost(this.#core, peer);
  }

  /** Starts to hand leadership to a voter that is not in `unfit`. False if there is none. */
  transfer(unfit: ReadonlySet<NodeId> = new Set()): boolean {
    return transfer(this.#core, unfit);
  }

  /**
   * Lets another node stand for election. A leader calls this if it cannot commit in its term
   * because the other nodes have no space for its entries.
   */
  giveWay(): void {
    handOverToLaggingVoter(this.#core);
  }

  // --- Outputs ----------------------------------------------------------------------------------

  take(): Ready {
    const core = this.#core;
    if (core.halted === null) {
      if (core.leadership) replicate(core);
      advanceReads(core);
    }
    const { stored } = core.options;
    if (stored !== undefined) core.log.evict(core.commit, UNAPPLIED_MULTIPLE * stored.keptBytes);
    const write = this.#takeWrite();
    const ready: Ready = {
      send: core.send,
      write,
      restore: core.restore,
      commit: core.commit,
      confirmedReads: core.reads.confirmed,
      halt: core.halted,
    };
    core.send = [];
    core.restore = null;
    core.reads.confirmed = [];
    return ready;
  }

  /**
   * Returns the committed entries `from` to `to`, within the limits. They must be applied before
   * the next call. If they cannot be read from disk, the result is empty and the node halts.
   */
  entries(from: Index, to: Index, bounds: { countMax: number; bytesMax: number }): Entry[] {
    const core = this.#core;
    const { log, options: { stored } } = core;
    const { countMax, bytesMax } = bounds;
    assert(to <= core.commit, "only committed entries are applied");
    if (!log.isEvicted(from)) return log.slice(from, to, countMax, bytesMax);
    const terms = log.evictedTerms(from, Math.min(countMax, to - from + 1), bytesMax);
    const read = stored?.read(from, terms, "apply");
    assert(read !== undefined, "only a stored log evicts entries");
    if (read.ok) return read.value;
    core.halt(`entry ${from} of the log cannot be read to apply it: ${read.error}`);
    return [];
  }

  /** The position and membership for a snapshot of the state after `index`. */
  snapshotAt(index: Index): SnapshotRef {
    const term = this.#core.log.term(index);
    assert(term !== undefined && index <= this.#core.applied, "a snapshot holds applied state");
    const termStarts = latestTermStarts(this.#core.termStarts, index);
    const membership = this.#core.memberships.at(index);
    return { position: { index, term }, membership, ...termStarts.length > 0 && { termStarts } };
  }

  /** The position and unique id of each term's first entry. A change creates a new array. */
  get termStarts(): readonly TermStart[] {
    return this.#core.termStarts;
  }

  /** The memory that the entries of the log take. */
  get logBytes(): number {
    return this.#core.log.sizeBytes;
  }

  termAt(index: Index): Term | undefined {
    return this.#core.log.term(index);
  }

  get membership(): Membership {
    return this.#core.membership;
  }

  get committedMembership(): Membership {
    return this.#core.memberships.at(this.#core.commit);
  }

  /** Whether the cluster is so new that no committed entry records the voters' data directories. */
  get isBootstrapping(): boolean {
    return isBootstrapping(this.committedMembership);
  }

  /** Set if the node has halted because its log cannot be trusted. It must never vote again. */
  get damage(): LogDamage | null {
    return this.#core.damage;
  }

  /** Whether any write to the log is not durable yet. */
  get isStoring(): boolean {
    return this.#writes.length > 0;
  }

  /** The size of the entries that storage has not been given yet, or has refused. */
  get unwrittenBytes(): number {
    return this.#core.log.unwrittenBytes;
  }

  /** The size of the entries after the commit index. */
  get uncommittedBytes(): number {
    const { log, commit } = this.#core;
    let bytes = 0;
    for (let index = commit + 1; index <= log.last.index; index++) bytes += log.bytesAt(index);
    return bytes;
  }

  get term(): Term {
    return this.#core.term;
  }

  get leader(): NodeId | null {
    return this.#core.leader;
  }

  get role(): Role {
    return this.#core.role;
  }

  get commit(): Index {
    return this.#core.commit;
  }

  get status(): RaftStatus {
    const { role, term, vote, leader, commit, applied, log, snapshot, isVoter } = this.#core;
    const { isSuccessor, ignored, elections, readRounds } = this.#core;
    const { first, last, stable } = log;
    return {
      role,
      term,
      vote,
      leader,
      commit,
      applied,
      first,
      last,
      stable,
      snapshot: snapshot.position,
      isVoter,
      isBootstrapping: this.isBootstrapping,
      isSuccessor,
      ignored,
      elections,
      readRounds,
    };
  }

  /** How far each follower's durable log equals the leader's. Empty on other nodes. */
  get matched(): Map<NodeId, Index> {
    const matched = new Map<NodeId, Index>();
    for (const [id, progress] of this.#core.leadership?.progress ?? []) {
      matched.set(id, progress.matched);
    }
    return matched;
  }

  /** On the leader, the followers from which nothing has arrived for an election timeout. */
  get unheard(): NodeId[] {
    const { leadership, options: { electionTicks } } = this.#core;
    const all = [...leadership?.progress ?? []];
    return all.filter(([, progress]) => !progress.isHeard(electionTicks)).map(([id]) => id);
  }

  /** Whether this node leads, and has heard a majority within half of an election timeout. */
  get hearsMajority(): boolean {
    const { leadership, options: { electionTicks } } = this.#core;
    return leadership !== null && hasHeardFromMajority(this.#core, leadership, electionTicks / 2);
  }

  get heartbeatTicks(): number {
    return this.#core.options.heartbeatTicks;
  }

  /** Whether nothing but heartbeats is under way, and those arrive on time. */
  get isIdle(): boolean {
    const { log, commit, applied, reads, leadership, leader, ticksQuiet, options } = this.#core;
    if (commit < log.last.index || applied < commit || this.isStoring) return false;
    if (reads.flight !== null || reads.joined) return false;
    const silentTicksMax = 2 * options.heartbeatTicks;
    if (leadership === null) return leader !== null && ticksQuiet <= silentTicksMax;
    for (const { matched, ticksSilent } of leadership.progress.values()) {
      if (matched < commit || ticksSilent > silentTicksMax) return false;
    }
    return leadership.transfer === null;
  }

  // --- Internals --------------------------------------------------------------------------------

  /** Moves to the term of the message if it is higher. False when the message must be ignored. */
  #enterTermOf(message: Message): boolean {
    const core = this.#core;
    const { kind, term } = message;
    if (kind === "voteRequest" && !message.transfer && hasLiveLeader(core)) {
      if (term >= core.term) return false;
    }
    const preVote = (kind === "voteRequest" && message.pre) ||
      (kind === "voteReply" && message.pre && message.granted);
    if (term > core.term && !preVote) {
      core.becomeFollower(term, claimsLeadership(message) ? message.from : null);
    }
    if (term >= core.term) return true;
    // The sender has an old term. If it is a candidate or a leader, it is told the current term.
    const reply = { from: core.id, to: message.from, term: core.term };
    if (kind === "voteRequest") {
      core.send.push({ kind: "voteReply", ...reply, pre: message.pre, granted: false });
    } else if (claimsLeadership(message)) {
      core.send.push({ kind: "heartbeatResponse", ...reply, round: 0 });
    }
    return false;
  }

  #dispatch(message: Message): void {
    const core = this.#core;
    switch (message.kind) {
      case "voteRequest":
        return onVoteRequest(core, message);
      case "voteReply":
        return onVoteReply(core, message);
      case "append":
        return onAppend(core, message);
      case "accepted":
        return core.leadership ? onAccepted(core, message) : undefined;
      case "rejected":
        return core.leadership ? onRejected(core, message) : undefined;
      case "heartbeat":
        return onHeartbeat(core, message);
      case "heartbeatResponse":
        return onHeartbeatResponse(core, message);
      case "readRequest":
        return onReadRequest(core, message);
      case "readReply":
        return onReadReply(core, message);
      case "install":
        return onInstall(core, message);
      case "timeoutNow":
        return onTimeoutNow(core, message);
      default:
        return unreachable(message);
    }
  }

  #takeWrite(): LogWrite | null {
    const core = this.#core;
    const { log } = core;
    const to = core.isFull ? log.lastBeforeCommand : log.last.index;
    const hasEntries = core.isFull ? to > log.written : log.hasUnwritten;
    const nothingToStore = !core.hardDirty && !hasEntries && core.snapshotToStore === null;
    const messages = core.isFull
      ? core.sendAfterWrite.filter((one) => one.kind !== "accepted" || one.matched <= to)
      : core.sendAfterWrite;
    core.sendAfterWrite = [];
    if (nothingToStore && (messages.length === 0 || !log.writesPending)) {
      core.send.push(...messages); // everything that they confirm is already durable
      return null;
    }
    const id = ++this.#writeId;
    const hard = core.hardDirty ? core.takeHard() : null;
    this.#writes.push({ id, hard, hasSnapshotRef: core.snapshotToStore !== null });
    const write: LogWrite = {
      id,
      ...(hard && { hard }),
      ...log.takeUnwritten(id, to),
      ...(core.snapshotToStore && { snapshot: core.snapshotToStore }),
      thenSend: messages,
    };
    core.snapshotToStore = null;
    return write;
  }
}

function claimsLeadership(message: Message): boolean {
  return message.kind === "append" || message.kind === "heartbeat" || message.kind === "install";
}
