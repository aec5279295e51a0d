/**
 * The members of the cluster. A membership is in force as soon as its entry is appended (Raft
 * thesis §4.1), until that entry is truncated. So memberships are kept as a stack.
 *
 * Invariants:
 * - R4 the indexes in the stack increase, and its first element is the membership of the snapshot.
 *   In a new cluster, that is position 0 with the configured voters.
 * - R5 consecutive memberships differ by at most one voter, so that their majorities intersect
 *   (§4.1). Binding a voter to its data directory does not count as a difference.
 * - R12 a cluster is bootstrapping until voters are bound to their data directories. During this
 *   time all voters must agree on every decision. A majority could include a node whose disk was
 *   emptied, which looks like a new one, and could elect a leader that lacks acknowledged writes.
 *   Two emptied disks of three could even found a second cluster over the first. All voters
 *   together always include one that has those writes. After the binding, every majority has a
 *   member that refuses an emptied disk. A cluster never bootstraps again. With `cluster.bootstrap
 *   = "majority"` the operator accepts the risk: a majority is enough, late voters are bound when
 *   they follow, and `history.ts` keeps two clusters apart.
 */

import { invariant } from "../../base/mod.ts";
import type { Index, Member, Membership, NodeId } from "./types.ts";

type Level = { readonly index: Index; readonly membership: Membership };

export class Memberships {
  #levels: Level[];

  constructor(bottom: Membership, index: Index) {
    this.#levels = [{ index, membership: bottom }];
  }

  get current(): Membership {
    return (this.#levels.at(-1) as Level).membership;
  }

  /** The log index at which the current membership was appended. */
  get index(): Index {
    return (this.#levels.at(-1) as Level).index;
  }

  /** The membership that was in force at `index`. */
  at(index: Index): Membership {
    const level = this.#levels.findLast((level) => level.index <= index);
    invariant("R4", level !== undefined, () => `no membership at ${index}`);
    return level.membership;
  }

  /** The membership at `index` and all later ones. */
  since(index: Index): Membership[] {
    const at = this.#levels.findLastIndex((level) => level.index <= index);
    return this.#levels.slice(Math.max(at, 0)).map((level) => level.membership);
  }

  push(index: Index, membership: Membership): void {
    invariant("R4", index > this.index, () => `membership at ${index} after ${this.index}`);
    this.#levels.push({ index, membership });
  }

  /** Drops the memberships of the entries from `index` on, which were truncated. */
  truncate(index: Index): void {
    this.#levels = this.#levels.filter((level, depth) => depth === 0 || level.index < index);
  }

  /** Starts anew with the membership of a snapshot that has replaced the log. */
  reset(index: Index, membership: Membership): void {
    this.#levels = [{ index, membership }];
  }

  /** Drops the memberships before the one in force at `index`, which a snapshot covers. */
  compact(index: Index): void {
    const bottom = this.#levels.findLastIndex((level) => level.index <= index);
    this.#levels.splice(0, Math.max(bottom, 0));
  }
}

/** Whether `id` is a voter and, if `directory` is given, not bound to another data directory. */
export function isVoter(membership: Membership, id: NodeId, directory?: string): boolean {
  const voter = membership.voters.find((member) => member.id === id);
  if (voter === undefined) return false;
  return directory === undefined || voter.directory === "" || voter.directory === directory;
}

/** Whether the cluster is so new that no voter's data directory is recorded (invariant R12). */
export function isBootstrapping({ voters }: Membership): boolean {
  return voters.length > 0 && voters.every(({ directory }) => directory === "");
}

export function findMemberById(membership: Membership, id: NodeId): Member | undefined {
  return [...membership.voters, ...membership.learners].find((member) => member.id === id);
}

export function memberIds(membership: Membership): NodeId[] {
  return [...membership.voters, ...membership.learners].map((member) => member.id);
}

/** Why `next` cannot replace `current`, or null when it can. */
export function checkChange(current: Membership, next: Membership): string | null {
  if (next.voters.length === 0) return "a cluster needs at least one voter";
  const ids = memberIds(next);
  if (new Set(ids).size < ids.length) return "a member is listed twice";
  const added =
    next.voters.filter((is) => !current.voters.some((was) => isSameMember(was, is))).length;
  const removed =
    current.voters.filter((was) => !next.voters.some((is) => isSameMember(was, is))).length;
  if (added + removed > 1) return "only one voter may be added or removed at a time";
  if (isBootstrapping(current)) return null;
  const unbound = next.voters.find(({ id, directory }) =>
    directory === "" && !isVoter(current, id, "")
  );
  if (unbound === undefined) return null;
  // Without a recorded data directory, any node of that name could vote, even with an emptied disk.
  return `the data directory of the new voter ${unbound.id} is unknown; start the node first`;
}

/** Whether `was` and `is` are the same member. `was` may lack the id of its data directory. */
export function isSameMember(was: Member, is: Member): boolean {
  return was.id === is.id && (was.directory === "" || was.directory === is.directory);
}
