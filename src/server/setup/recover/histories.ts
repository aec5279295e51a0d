/** Compares the logs of stopped nodes, as `node/integrity/forks.ts` does for nodes that meet. */

import type { Hash } from "../../../base/mod.ts";
import {
  decodeMembership,
  encodeMembership,
  findFork,
  type Fork,
  forkViolatesRaftSafety,
  type Index,
  type Position,
  type RecoveredLog,
  type Term,
  type TermStart,
  termStartFromEntry,
} from "../../../consensus/raft/mod.ts";

/** A summary of a log, because several whole logs may not fit into memory. */
export type RaftLogSummary = {
  readonly term: Term;
  readonly commit: Index;
  readonly termStarts: readonly TermStart[];
  /** The index of the snapshot at which the log starts. */
  readonly base: Index;
  /** The last known entry of each term. */
  readonly termEnds: readonly Position[];
  /** The term of the snapshot and of each entry after it. */
  readonly terms: Float64Array;
  /** The checksum of the payload of each entry after the snapshot. */
  readonly checks: Uint32Array;
  /** The committed memberships in hexadecimal, beginning with that of the snapshot. */
  readonly memberships: readonly { readonly index: Index; readonly members: string }[];
  /** The revision of the member registry; 0 without one. */
  readonly registryRevision: number;
};

export function summarizeRaftLog(
  { hard, snapshot, entries }: RecoveredLog,
  { hash, registryRevision }: { readonly hash: Hash; readonly registryRevision: number },
): RaftLogSummary {
  const base = snapshot.position.index;
  const all = [snapshot.position, ...entries];
  const commit = Math.min(Math.max(hard.commit, base), base + entries.length);
  const changes = entries.flatMap(({ kind, index, payload }) => {
    const decoded = kind === "membership" && index <= commit && decodeMembership(payload);
    return decoded && decoded.ok ? [{ index, membership: decoded.value }] : [];
  });
  const starts = entries.flatMap((entry) => termStartFromEntry(entry) ?? []);
  return {
    term: Math.max(hard.term, all.at(-1)?.term ?? 0),
    commit,
    termStarts: [...snapshot.termStarts ?? [], ...starts],
    base,
    termEnds: all.filter(({ term }, at) => term !== all[at + 1]?.term)
      .map(({ index, term }) => ({ index, term })),
    terms: Float64Array.from(all, ({ term }) => term),
    checks: Uint32Array.from(entries, ({ payload }) => hash.crc32(payload)),
    // The log of a node that joined later begins with an empty membership, which is left out.
    memberships: [{ index: base, membership: snapshot.membership }, ...changes]
      .filter(({ membership }) => membership.voters.length > 0)
      .map(({ index, membership }) => ({ index, members: encodeMembership(membership).toHex() })),
    registryRevision,
  };
}

/** The index at which two logs have forked, or undefined if one Raft cluster can have both. */
export function findLogForkIndex(one: RaftLogSummary, other: RaftLogSummary): Index | undefined {
  return [findFork(one.termStarts, other.termStarts), forkOfEntries(one, other)]
    .find((fork) => forkViolatesRaftSafety(fork, one, other))?.index;
}

/** The first index at which `one` may differ from `other`, also in uncommitted entries. */
export function firstUnsharedIndex(one: RaftLogSummary, other: RaftLogSummary): Index {
  const forks = [findFork(one.termStarts, other.termStarts), forkOfEntries(one, other)];
  // Uncommitted entries cannot be compared with a log that has forgotten their terms.
  const knownTerm = other.termStarts[0]?.term ?? other.terms[0] as Term;
  const doubtfulFrom = (one.terms.at(-1) as Term) < knownTerm ? one.commit + 1 : Infinity;
  return Math.min(doubtfulFrom, ...forks.map(({ index }) => index));
}

/** Whether only `one` has changed its members since the two logs have parted at `index`. */
export function onlyFirstLogChangedMembers(
  one: RaftLogSummary,
  other: RaftLogSummary,
  index: Index,
): boolean {
  if (membersAt(one, Infinity) === membersAt(other, Infinity)) return false;
  const [has, otherHas] = [one, other].map(({ memberships, base }) =>
    memberships.some((change) => change.index > base && change.index >= index)
  );
  if (has !== otherHas) return has === true;
  // A snapshot does not tell when its members changed, so the revisions of the registries decide.
  return !has && one.registryRevision > other.registryRevision;
}

/** Finds where two logs differ by comparing their entries, for old formats without term ids. */
function forkOfEntries(one: RaftLogSummary, other: RaftLogSummary): Fork {
  const index = Math.min(firstDifference(one, other), firstDifference(other, one));
  const from = ({ termEnds }: RaftLogSummary) =>
    termEnds.filter((end) => end.index >= index).map((end) => ({ ...end, id: "" }));
  return { index, ours: from(one), theirs: from(other) };
}

function firstDifference(one: RaftLogSummary, other: RaftLogSummary): Index {
  const at = one.terms.findIndex((term, at) => {
    const index = one.base + at;
    // Terms never decrease along a log, so the other snapshot's term bounds all entries before it.
    const termMax = other.terms[Math.max(0, index - other.base)] ?? Infinity;
    const [check, otherCheck] = [one.checks[at - 1], other.checks[index - other.base - 1]];
    return term > termMax || (check !== undefined && (otherCheck ?? check) !== check);
  });
  const change = one.memberships.find(({ index, members }) =>
    index > 0 && index <= other.commit && (membersAt(other, index) ?? members) !== members
  );
  return Math.min(at < 0 ? Infinity : one.base + at, change?.index ?? Infinity);
}

function membersAt({ memberships }: RaftLogSummary, index: Index): string | undefined {
  return memberships.findLast((change) => change.index <= index)?.members;
}
