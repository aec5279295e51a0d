/**
 * The state of one Raft node, and the transitions that all parts of the protocol share. Elections,
 * replication, reads and snapshots are functions on this state, each in a separate file.
 *
 * Invariants:
 * - R7 the term never decreases, and at most one vote is cast in a term.
 * - R8 base ≤ snapshot ≤ commit ≤ last, applied ≤ commit; commit and applied never decrease.
 * - R9 committed entries are never truncated.
 * - R10 a leader counts copies only for entries of its own term; their commit includes all earlier
 *   entries (§3.6.2).
 * - R11 a membership must be committed before the next one is appended (§4.1).
 */

import { invariant, type Random, type Result } from "../../base/mod.ts";
import { decodeMembership } from "./codec.ts";
import { latestTermStarts, termStartFromEntry } from "./history.ts";
import { Log } from "./log.ts";
import { isBootstrapping, isVoter, memberIds, Memberships } from "./membership.ts";
import type { Progress } from "./progress.ts";
import { majority } from "./quorum.ts";
import { initialReadState, type ReadState } from "./read_state.ts";
import type {
  Entry,
  HardState,
  Index,
  Membership,
  Message,
  NodeId,
  Position,
  ReadPurpose,
  RecoveredLog,
  Role,
  SnapshotRef,
  Term,
  TermStart,
} from "./types.ts";

/** The log on disk, from which entries are read for a follower or state machine that lags far. */
export type DiskLogReader = {
  /** When the log takes more memory than this, applied and synced entries stay only on disk. */
  readonly keptBytes: number;
  /**
   * Reads entries from the index `from` on, which must have the given terms. It may return fewer
   * than were asked for. If they cannot be read, a follower needs a snapshot that covers `from`.
   */
  read(from: Index, terms: readonly Term[], purpose: ReadPurpose): Result<Entry[], string>;
};

export type RaftOptions = {
  readonly id: NodeId;
  /**
   * The id of this node's data directory, in hex. Without it, members are identified by name only,
   * and even a new cluster needs only a majority instead of all voters.
   */
  readonly directory?: string;
  /**
   * Whether this node joined an existing cluster. If so, a voter in the log that has this node's
   * name but no data directory is an earlier node, and not this one.
   */
  readonly hasJoined?: boolean;
  readonly random: Random;
  /** Makes a unique id for the no-op with which this node begins a term. The default is empty. */
  readonly termId?: () => Uint8Array;
  /** Whether another voter should get the first chance to replace a lost leader. */
  readonly isOutranked?: () => boolean;
  /** Access to the log on disk. Without it, all entries after the snapshot stay in memory. */
  readonly stored?: DiskLogReader;
  /** The entries that a follower may have unacknowledged, if less than `limits` allows. */
  readonly inflightBytesMax?: number;
  /**
   * A follower starts an election when it has not heard from a leader for this many ticks, plus a
   * random part of up to 60 %.
   */
  readonly electionTicks: number;
  /** A leader sends heartbeats this often. At most a third of `electionTicks`. */
  readonly heartbeatTicks: number;
};

/**
 * Why a log cannot be trusted. `lost`: it lacks what this node has acknowledged. `forked`: it has
 * entries that contradict those of other nodes.
 */
export type LogDamage = "lost" | "forked";

/** An election in which this node is a candidate. */
export type Campaign = {
  /** A pre-vote only asks who would vote for this node. No node changes its term. */
  readonly pre: boolean;
  readonly transfer: boolean;
  readonly granted: Set<NodeId>;
  readonly refused: Set<NodeId>;
  /** For how long this node has been a candidate without a pause, in this and earlier attempts. */
  ticks: number;
};

/** The state that only a leader has. */
export type Leadership = {
  readonly progress: Map<NodeId, Progress>;
  ticksSinceHeartbeat: number;
  /** Set while leadership is being handed to the node `to`. Proposals are refused meanwhile. */
  transfer: { readonly to: NodeId; ordered: boolean; ticks: number } | null;
};

export class Core {
  readonly options: RaftOptions;
  readonly log: Log;
  readonly memberships: Memberships;
  readonly reads: ReadState;

  #term: Term;
  #vote: NodeId | null;
  #commit: Index;
  /** The commit index that was last handed to storage, together with term and vote. */
  #commitTaken: Index;
  /** This node's latest acknowledgement of entries: the matched index, and the leader's term. */
  acknowledged: { readonly matched: Index; readonly term: Term } | null = null;
  /** How far this node's log must reach, according to the heartbeats of the leader of `term`. */
  expected: { readonly index: Index; readonly term: Term } = { index: 0, term: 0 };
  #hardDirty = false;
  /** The commit index is written to disk as soon as it reaches this value, even without entries. */
  commitToStore: Index = 0;
  applied: Index;
  snapshot: SnapshotRef;
  /** The position and unique id of each term's first entry. A change creates a new array. */
  termStarts: readonly TermStart[];
  /** Whether a new cluster may begin with a majority instead of all voters (invariant R12). */
  mayBootstrapWithMajority = false;

  role: Role = "follower";
  leader: NodeId | null = null;
  /** `campaign` is set only on a candidate, and `leadership` only on a leader. */
  campaign: Campaign | null = null;
  leadership: Leadership | null = null;

  /** Ticks since this node last heard a leader, granted a vote, or started an election. */
  ticksElapsed = 0;
  /** When `ticksElapsed` reaches this, an election starts. */
  ticksTimeout = 0;
  /** Ticks since a leader was last heard. Below `electionTicks`, vote requests are ignored. */
  ticksQuiet: number;

  /** Messages that can be sent immediately. */
  send: Message[] = [];
  /** Messages that must not be sent before the next write is durable. */
  sendAfterWrite: Message[] = [];
  /** A snapshot that the next write must record as the new start of the log. */
  snapshotToStore: SnapshotRef | null = null;
  /** A snapshot that the state machine must load. */
  restore: SnapshotRef | null = null;
  /** Whether the disk is too full to store commands. */
  isFull = false;
  /** Why this node has stopped for good. From then on it ignores all input. */
  halted: string | null = null;
  /** Set if the node has stopped because its log cannot be trusted, even after a restart. */
  damage: LogDamage | null = null;
  /** The number of messages ignored because they were stale, misdirected or malformed. */
  ignored = 0;
  /** How many elections (without pre-votes) and read confirmation rounds this process has begun. */
  elections = 0;
  readRounds = 0;
  /** Whether this node began its last election because the leader told it to. */
  isSuccessor = false;

  constructor(options: RaftOptions, recovered: RecoveredLog) {
    this.options = options;
    const { position, membership } = recovered.snapshot;
    this.snapshot = recovered.snapshot;
    this.log = new Log(position, recovered.entries, recovered.evicted);
    this.#term = recovered.hard.term;
    this.#vote = recovered.hard.vote;
    this.#commit = Math.max(position.index, Math.min(recovered.hard.commit, this.log.last.index));
    this.#commitTaken = this.#commit;
    this.applied = position.index;
    this.memberships = new Memberships(membership, position.index);
    this.termStarts = recovered.snapshot.termStarts ?? [];
    for (const entry of recovered.entries) this.#adopt(entry);
    this.ticksQuiet = options.electionTicks; // no leader is known, so any candidate can get a vote
    this.reads = initialReadState(options.random);
    this.ticksTimeout = this.#firstTimeout();
    this.check();
  }

  /**
   * Returns the first election timeout after a start, which is short: a leader would be heard
   * within two heartbeats, and without one there is no reason to wait longer.
   */
  #firstTimeout(): number {
    const { electionTicks, heartbeatTicks, random } = this.options;
    if (this.membership.voters.length === 1) return 1;
    return 2 * heartbeatTicks + random.below(Math.max(1, Math.floor(electionTicks / 4)));
  }

  get id(): NodeId {
    return this.options.id;
  }

  get term(): Term {
    return this.#term;
  }

  get vote(): NodeId | null {
    return this.#vote;
  }

  get commit(): Index {
    return this.#commit;
  }

  get membership(): Membership {
    return this.memberships.current;
  }

  get isVoter(): boolean {
    return this.#votesIn(this.membership);
  }

  #votesIn(membership: Membership): boolean {
    const { id, directory, hasJoined = false } = this.options;
    return isVoter(membership, id, directory) && !(hasJoined && isVoter(membership, id, ""));
  }

  /** How many voters must agree: a majority, or all while a new cluster is bootstrapping. */
  get quorum(): number {
    const { voters } = this.membership;
    const all = this.options.directory !== undefined && isBootstrapping(this.membership) &&
      !this.mayBootstrapWithMajority;
    return all ? voters.length : majority(voters.length);
  }

  /**
   * Whether this node can be a candidate: it is a voter, or was removed by a change that may not be
   * committed. A removed node may be the only one whose log is long enough to win (Raft thesis
   * §4.2.2, figure 4.6).
   */
  get mayCampaign(): boolean {
    return this.memberships.since(this.#commit).some((one) => this.#votesIn(one));
  }

  /** The ids of all voters and learners except this node. */
  get others(): NodeId[] {
    return memberIds(this.membership).filter((id) => id !== this.id);
  }

  /** The index up to which all followers have the log. Infinity if this node has no followers. */
  get matchedByAll(): Index {
    let lowest = Infinity;
    for (const { matched } of this.leadership?.progress.values() ?? []) {
      lowest = Math.min(lowest, matched);
    }
    return lowest;
  }

  /** Whether an entry of the current term is committed. Until then, `commit` may be outdated. */
  get committedInOwnTerm(): boolean {
    return this.log.term(this.#commit) === this.#term;
  }

  // --- Transitions ------------------------------------------------------------------------------

  becomeFollower(term: Term, leader: NodeId | null): void {
    if (term > this.#term) this.#enterTerm(term, null);
    if (leader === null || this.leader !== leader) this.reads.restart = true;
    this.role = "follower";
    this.leader = leader;
    this.campaign = null;
    this.leadership = null;
    if (this.isFull) this.dropUnwritten();
    this.resetElectionTimer();
  }

  /** Enters the next term, in which this node votes for itself. */
  enterCandidacy(): void {
    this.elections++;
    this.#enterTerm(this.#term + 1, this.id);
  }

  castVote(candidate: NodeId): void {
    invariant(
      "R7",
      this.#vote === null || this.#vote === candidate,
      () => `second vote in term ${this.#term}: ${this.#vote}, then ${candidate}`,
    );
    if (this.#vote === null) this.#hardDirty = true;
    this.#vote = candidate;
  }

  /** Records that a message from the leader of the current term has arrived. */
  heardLeader(leader: NodeId): void {
    if (this.role !== "follower" || this.leader !== leader) this.becomeFollower(this.#term, leader);
    // A lost connection shortens the election timeout. The leader is alive, so it is reset.
    if (this.ticksTimeout < this.options.electionTicks) this.resetElectionTimer();
    this.ticksElapsed = 0;
    this.ticksQuiet = 0;
  }

  resetElectionTimer(): void {
    const { electionTicks, random } = this.options;
    this.ticksElapsed = 0;
    this.ticksTimeout = electionTicks + random.below(Math.floor(electionTicks * 0.6) + 1);
  }

  append(entry: Entry): void {
    this.log.append(entry);
    this.#adopt(entry);
  }

  truncate(index: Index): void {
    invariant("R9", index > this.#commit, () => `truncating ${index}, commit ${this.#commit}`);
    this.log.truncate(index);
    this.memberships.truncate(index);
    this.termStarts = this.termStarts.filter((start) => start.index < index);
  }

  /**
   * Forgets entries that are neither committed nor handed to storage, as a restart would. On a full
   * disk they would be in the way of the entry with which the next leader begins its term.
   */
  dropUnwritten(): void {
    const index = Math.max(this.#commit, this.log.written) + 1;
    if (index <= this.log.last.index) this.truncate(index);
  }

  commitTo(index: Index): void {
    if (index <= this.#commit) return;
    invariant("R8", index <= this.log.last.index, () => `commit ${index}, ${this.log.describe()}`);
    this.#commit = index;
  }

  /** Makes the leader's snapshot the start of the log. Later entries stay if they continue it. */
  install(snapshot: SnapshotRef): void {
    const { position, membership } = snapshot;
    invariant("R8", position.index > this.#commit, () => `old snapshot ${position.index}`);
    if (this.log.matches(position)) {
      this.log.compact(position.index);
      this.memberships.compact(position.index);
    } else {
      this.log.reset(position, this.snapshot.position.index);
      this.memberships.reset(position.index, membership);
      this.termStarts = snapshot.termStarts ?? [];
    }
    this.snapshot = this.snapshotToStore = this.restore = snapshot;
    this.#commit = this.applied = position.index;
  }

  halt(reason: string): void {
    this.halted ??= reason;
  }

  /** Drops the unique ids of old terms, except those that the next snapshots must contain. */
  trimTermStarts(): void {
    const { index } = this.snapshot.position;
    const later = this.termStarts.filter((start) => start.index > index);
    const kept = [...latestTermStarts(this.termStarts, index), ...later];
    if (kept.length < this.termStarts.length) this.termStarts = kept;
  }

  /**
   * Checks a position in the leader's log against the entry that this node has committed at that
   * index. If their terms differ, halts the node and returns false.
   */
  confirmCommitted({ index, term }: Position, leader: NodeId): boolean {
    if (index > this.#commit) return true;
    const own = this.log.term(index);
    // If a snapshot has replaced the entry, only an upper bound of its term is known.
    if (own === undefined ? term <= this.log.base.term : term === own) return true;
    return this.haltForked(`the leader ${leader} has ${index}@${term}`);
  }

  /** Halts because the committed entries of this node contradict what `finding` describes. */
  haltForked(finding: string): false {
    const commit = `${this.#commit}@${this.log.term(this.#commit)}`;
    this.haltDamaged(
      "forked",
      `${finding}, but ${this.id} has committed other entries up to ${commit}`,
    );
    return false;
  }

  haltDamaged(damage: LogDamage, reason: string): void {
    this.halt(reason);
    this.damage ??= damage;
  }

  // --- Hard state -------------------------------------------------------------------------------

  get hardDirty(): boolean {
    const isCommitDue = Math.min(this.#commit, this.log.stable) > this.#commitTaken;
    // A new commit index normally waits for a write of entries, and is not stored on a full disk.
    return this.#hardDirty || (isCommitDue && this.log.hasUnwritten && !this.isFull) ||
      (this.#isCommitWanted && !this.isFull);
  }

  get #isCommitWanted(): boolean {
    const { commitToStore: wanted } = this;
    return this.#commitTaken < wanted && wanted <= Math.min(this.#commit, this.log.stable);
  }

  /**
   * Returns term, vote and commit index for the next write. The commit index covers only synced
   * entries, because a crash may store it without the entries of the same write. Old entries that
   * the write was to replace would then count as committed.
   */
  takeHard(): HardState {
    this.#hardDirty = false;
    const commit = Math.min(this.#commit, this.log.stable);
    this.#commitTaken = commit;
    return { term: this.#term, vote: this.#vote, commit };
  }

  /** Records that storage has refused the last hard state, so that it is written again. */
  hardRefused(): void {
    this.#hardDirty = true;
  }

  #enterTerm(term: Term, vote: NodeId | null): void {
    invariant("R7", term > this.#term, () => `term ${term} after ${this.#term}`);
    this.#term = term;
    this.#vote = vote;
    this.#hardDirty = true;
  }

  #adopt(entry: Entry): void {
    const start = termStartFromEntry(entry);
    if (start !== undefined) this.termStarts = [...this.termStarts, start];
    if (entry.kind !== "membership") return;
    const membership = decodeMembership(entry.payload);
    if (membership.ok) this.memberships.push(entry.index, membership.value);
    else this.halt(`membership entry ${entry.index}@${entry.term}: ${membership.error}`);
  }

  /** Checks after every input that the log indexes are in order and the role is consistent. */
  check(): void {
    const { base, last } = this.log;
    const ordered = base.index <= this.snapshot.position.index &&
      this.snapshot.position.index <= this.#commit && this.applied <= this.#commit &&
      this.#commit <= last.index;
    invariant(
      "R8",
      ordered,
      () =>
        `base ${base.index} ≤ snapshot ${this.snapshot.position.index} ≤ commit ` +
        `${this.#commit} ≤ last ${last.index}, applied ${this.applied}`,
    );
    invariant(
      "R7",
      (this.role === "leader") === (this.leadership !== null) &&
        (this.role === "candidate") === (this.campaign !== null),
      () => `role ${this.role}`,
    );
  }
}
