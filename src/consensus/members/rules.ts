/**
 * Which changes of members are allowed, and the steps by which Raft's membership follows the
 * registry.
 *
 * Invariants:
 * - M4 the voters change only if a majority of the new voters is up and has stored the registry. So
 *   writes continue, and after a restart these voters can find each other.
 * - M5 a member leaves the registry only after Raft has committed that it is no voter.
 */

import { listText } from "../../base/mod.ts";
import { FULL_DISK_TEXT } from "../../model/mod.ts";
import { isVoter, majority, type Member, type Membership, type NodeId } from "../raft/mod.ts";
import { entryOf, hasMember, type MemberRegistry, type RegistryEntry } from "./registry.ts";

/** What the leader knows about the members. `registry` and `membership` are committed. */
export type LeaderView = {
  readonly registry: MemberRegistry;
  readonly membership: Membership;
  readonly leader: NodeId;
  /** Members that are up, can store entries, and have all data and the registry. */
  readonly ready: ReadonlySet<NodeId>;
  /** Leaving members that are still answering their clients, or passing on their history. */
  readonly finishing: ReadonlySet<NodeId>;
};

export type MembershipStep =
  | { readonly kind: "change"; readonly membership: Membership }
  /** The leader is leaving, so one of these voters must take over. */
  | { readonly kind: "handOver"; readonly to: readonly NodeId[] }
  | { readonly kind: "remove"; readonly entry: RegistryEntry };

/** Whether the membership is what the registry asks for. */
export function matchesRegistry(registry: MemberRegistry, membership: Membership): boolean {
  return nextLearners(registry, membership) === null &&
    registry.entries.every(({ id, desiredRole }) =>
      desiredRole === "spare" || (desiredRole === "voter" && isVoter(membership, id))
    );
}

/** The next step that brings Raft's membership closer to the registry, or null for none now. */
export function nextMembershipStep(
  { registry, membership, leader, ready, finishing }: LeaderView,
): MembershipStep | null {
  const { voters, learners } = membership;
  const next = nextLearners(registry, membership);
  if (next !== null) return change(voters, next);
  const hasMajority = (members: readonly Member[]) =>
    members.filter(({ id }) => ready.has(id)).length >= majority(members.length);
  const desiredRoleOf = ({ id }: Member) => entryOf(registry, id)?.desiredRole;
  // Promotions come first, so that a spare replaces a voter without a moment with fewer voters.
  for (const learner of learners) {
    const isDue = desiredRoleOf(learner) === "voter" && ready.has(learner.id);
    const more = [...voters, learner];
    if (isDue && hasMajority(more)) return change(more, without(learners, learner));
  }
  for (const entry of registry.entries.filter(({ desiredRole }) => desiredRole === "leaving")) {
    if (!isVoter(membership, entry.id)) {
      if (finishing.has(entry.id)) continue;
      return { kind: "remove", entry };
    }
    const fewer = without(voters, entry);
    if (!hasMajority(fewer)) continue;
    // A demoted voter stays a learner, because it needs the log to answer its open requests.
    if (entry.id !== leader) return change(fewer, [...learners, entry]);
    const to = fewer.filter((one) => ready.has(one.id) && desiredRoleOf(one) === "voter");
    if (to.length > 0) return { kind: "handOver", to: to.map(({ id }) => id) };
  }
  return null;
}

/**
 * The corrected list of learners, or null if it is right. Old learners are removed before new ones
 * are added, because a message for an old node could otherwise reach a new one of the same name.
 */
function nextLearners(
  registry: MemberRegistry,
  { voters, learners }: Membership,
): readonly Member[] | null {
  const kept = learners.filter((learner) => hasMember(registry, learner));
  if (kept.length < learners.length) return kept;
  const all = registry.entries.filter(({ id }) => !voters.some((voter) => voter.id === id));
  return all.length > learners.length ? all : null;
}

function change(voters: readonly Member[], learners: readonly Member[]): MembershipStep {
  return { kind: "change", membership: { voters, learners } };
}

function without(members: readonly Member[], { id }: Member): Member[] {
  return members.filter((member) => member.id !== id);
}

export type RemovalCheckInput = Pick<LeaderView, "registry" | "membership"> & {
  /** For each member that cannot store writes, the reason, such as "cannot be reached". */
  readonly problems: ReadonlyMap<NodeId, string>;
};

/** Why `id` must not be removed now, as the rest of a sentence; null if it may be. */
export function checkRemoval(
  id: NodeId,
  { registry, membership, problems }: RemovalCheckInput,
): string | null {
  if (!isVoter(membership, id)) return null;
  const others = membership.voters.map((voter) => voter.id).filter((voter) => voter !== id);
  const leaving = others.filter((voter) => entryOf(registry, voter)?.desiredRole !== "voter");
  const staying = others.filter((voter) => !leaving.includes(voter));
  if (staying.length === 0) return "it is the last voter; let another node join first";
  // Voters leave one at a time. A failed voter is exempt, because it may block the other removal.
  if (leaving.length > 0 && !problems.has(id)) {
    return `${listText(leaving)} is still being removed, and voters leave one at a time`;
  }
  const down = staying.filter((voter) => problems.has(voter));
  const up = staying.length - down.length;
  const needed = majority(staying.length);
  if (up >= needed) return null;
  const isFull = down.every((voter) => problems.get(voter) === FULL_DISK_TEXT);
  const remedy = isFull ? "delete items, or add disk space on" : "bring back or remove";
  return `${listText(down.map((voter) => `${voter} ${problems.get(voter)}`))}, so ${up} of the ` +
    `${staying.length} remaining voters would be up, and writes need ${needed}; ` +
    `${remedy} ${listText(down)} first`;
}
