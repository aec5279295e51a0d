/**
 * Tells whether two logs belong to the same history.
 *
 * Raft assumes that no node forgets anything. If data directories are restored from older copies, a
 * majority forgets, and writes other entries at the same indexes, perhaps even in the same terms.
 * So each leader begins its term with a no-op that contains a unique id. Two logs that have this
 * entry are equal up to it, and stay equal until one of them has the start of another term.
 * Snapshots keep the latest ids, and a node sends them to each peer before its other messages. Two
 * such lists show where the logs diverge, and whether Raft can have produced that. Contradictions
 * that terms alone reveal make `Core` halt by itself.
 *
 * Invariant R14: a list of term starts is complete for its log, or has at least the latest
 * `TERM_STARTS_MAX` term starts.
 */

import { majority } from "./quorum.ts";
import type {
  Entry,
  Index,
  LogHistorySummary,
  Member,
  SnapshotRef,
  Term,
  TermStart,
} from "./types.ts";

/** How many term ids a snapshot or message has at most. All versions must use the same limit. */
export const TERM_STARTS_MAX = 128;

/** The length of the random id of a term. */
export const TERM_ID_BYTES = 24;

export function termStartFromEntry({ kind, index, term, payload }: Entry): TermStart | undefined {
  if (kind !== "noop" || payload.length !== TERM_ID_BYTES) return undefined;
  return { index, term, id: payload.toHex() };
}

/** The latest term starts up to `index`, as many as fit into a snapshot or a message. */
export function latestTermStarts(starts: readonly TermStart[], index = Infinity): TermStart[] {
  return starts.filter((start) => start.index <= index).slice(-TERM_STARTS_MAX);
}

/**
 * An entry with `index`, which is not after the snapshot, is committed if it has the returned term.
 * A log file may also hold entries of other terms, which were truncated.
 */
export function committedTerm(
  { position, termStarts }: Pick<SnapshotRef, "position" | "termStarts">,
  index: Index,
): Term {
  return termStarts?.findLast((start) => start.index <= index)?.term ?? position.term;
}

/** The point at which two logs diverge. */
export type Fork = {
  /** The logs share no entry from this index on. Infinity if one log is a prefix of the other. */
  readonly index: Index;
  /** The term starts that only one of the two logs has. */
  readonly ours: readonly TermStart[];
  readonly theirs: readonly TermStart[];
};

export function findFork(ours: readonly TermStart[], theirs: readonly TermStart[]): Fork {
  const from = Math.max(knownFrom(ours), knownFrom(theirs));
  const only = (some: readonly TermStart[], others: readonly TermStart[]) => {
    const ids = new Set(others.map(({ id }) => id));
    return some.filter(({ index, id }) => index >= from && !ids.has(id));
  };
  const fork = { ours: only(ours, theirs), theirs: only(theirs, ours) };
  const index = Math.min(fork.ours[0]?.index ?? Infinity, fork.theirs[0]?.index ?? Infinity);
  return { index, ...fork };
}

/**
 * Whether the snapshot `ref` belongs to another history than the one that led to `known`. Clusters
 * of one name share their id, so this compares the unique ids of their terms, or else the data
 * directories of their voters.
 */
export function isSnapshotOfForkedLog(ref: SnapshotRef, known: SnapshotRef): boolean {
  if (ref.position.index > known.position.index) return false;
  if (ref.termStarts?.length && known.termStarts?.length) {
    return findFork(ref.termStarts, known.termStarts).ours.length > 0;
  }
  const [its, ours] = [ref, known].map(({ membership }) =>
    membership.voters.map(({ directory }) => directory).filter(Boolean)
  ) as [string[], string[]];
  return ref.position.index === known.position.index && its.length > 0 && ours.length > 0 &&
    !its.some((directory) => ours.includes(directory));
}

/** The log index from which `starts` is complete. At its length limit it may lack old terms. */
function knownFrom(starts: readonly TermStart[]): Index {
  return starts.length < TERM_STARTS_MAX ? 0 : (starts[0] as TermStart).index;
}

/** The commit index and the term of one of two nodes whose logs diverge. */
export type ForkedNodeState = { readonly commit: Index; readonly term: Term };

/**
 * Whether two logs diverge in a way that Raft cannot produce. It is normal that they end in
 * different entries, as long as at most one node has committed its own.
 */
export function forkViolatesRaftSafety(
  { index, ours, theirs }: Fork,
  we: ForkedNodeState,
  they: ForkedNodeState,
): boolean {
  if (index === Infinity) return false;
  if (we.commit >= index && they.commit >= index) return true;
  const hasTwoLeaders = ours.some(({ term }) => theirs.some((one) => one.term === term));
  // A leader has all entries that were committed in its term or before (Raft thesis §3.6.1).
  const overrules = (starts: readonly TermStart[], other: ForkedNodeState) =>
    other.commit >= index && (starts.at(-1)?.term ?? -1) >= other.term;
  return hasTwoLeaders || overrules(theirs, we) || overrules(ours, they);
}

/**
 * Returns which of two histories with different voters is a restored copy: the one that lacks the
 * later changes of members. Undefined if both have changed their members since the fork. Clocks and
 * log lengths do not help here, because a copy may have run first, or longer.
 */
export function findRestoredCopy(
  fork: Fork,
  one: LogHistorySummary,
  other: LogHistorySummary,
): LogHistorySummary | undefined {
  if (Math.min(one.membersChangedAt, other.membersChangedAt) >= fork.index) return undefined;
  // If no node has joined or left, the voters can differ only because learners were promoted.
  const lead = one.membersChangedAt - other.membersChangedAt ||
    one.voters.length - other.voters.length;
  return lead === 0 ? undefined : lead < 0 ? one : other;
}

/** Whether `history` still has a majority of its voters if the members in `lost` are missing. */
export function hasMajorityWithout(
  { voters }: LogHistorySummary,
  lost: readonly Member[],
): boolean {
  const left = voters.filter((voter) => !lost.some((one) => isMember(voter, one)));
  return left.length >= majority(voters.length);
}

/** Whether two diverged clusters, which may share voters, could both have a majority at once. */
export function canBothReachQuorum(one: LogHistorySummary, other: LogHistorySummary): boolean {
  const shared =
    one.voters.filter((voter) =>
      other.voters.some((its) => isMember(voter, its) || isMember(its, voter))
    ).length;
  const needed = ({ voters }: LogHistorySummary) =>
    Math.max(0, majority(voters.length) - (voters.length - shared));
  return needed(one) + needed(other) <= shared;
}

function isMember(voter: Member, node: Member): boolean {
  return voter.id === node.id && (voter.directory === "" || voter.directory === node.directory);
}
