/** The leader, the state of each member and link, and how many more failures are tolerated. */

import { healthProblemOf, isLinkBroken, leaderAmong } from "../mod.ts";
import type { Cluster, Link, Member, MemberState } from "./types.ts";

export class ClusterHealthView {
  readonly members: readonly Member[];
  readonly answeredBy: string;
  readonly leader: Member | undefined;
  readonly voters: readonly Member[];
  readonly majority: number;
  /** The voters that writes cannot rely on. */
  readonly failed: readonly Member[];
  /** How many more voters may fail. Negative if too many have. */
  readonly margin: number;

  constructor({ members, answeredBy }: Cluster) {
    this.members = members;
    this.answeredBy = answeredBy;
    this.leader = leaderAmong(members);
    this.voters = members.filter(({ isVoter }) => isVoter);
    this.majority = Math.floor(this.voters.length / 2) + 1;
    this.failed = this.voters.filter((one) =>
      !["healthy", "planned"].includes(this.stateOf(asVoter(one)))
    );
    // A voter stores no writes until it has received its snapshot.
    const storing = this.voters.filter((one) =>
      !this.failed.includes(one) && one.status?.incomingSnapshot === undefined
    );
    this.margin = storing.length - this.majority;
  }

  stateOf(member: Member): MemberState {
    const { leader } = this;
    if (this.#isUpForOthers(member)) {
      return leader !== undefined && isLinkBroken(member, leader) ? "cutOff" : "healthy";
    }
    const kind = healthProblemOf(member, leader)?.kind ?? "healthy";
    // A full disk is reported even for a member that is drained, joining or leaving.
    return kind === "planned" && member.status?.diskFull ? "diskFull" : kind;
  }

  having(state: MemberState): Member[] {
    return this.members.filter((member) => this.stateOf(member) === state);
  }

  get links(): Link[] {
    return this.members.flatMap((one, at) =>
      this.members.slice(at + 1).map((other) => this.linkOf(one, other))
    );
  }

  linkOf(one: Member, other: Member): Link {
    const [from, to] = [one.id, other.id];
    const [forth, back] = [hasConnected(one, other), hasConnected(other, one)];
    if (forth === true && back === false) return { from, to, state: "oneWay" };
    if (forth === false && back === true) return { from: to, to: from, state: "oneWay" };
    const pair = [one, other];
    if (pair.every(({ status }) => status === undefined)) {
      return { from, to, state: "unknown" };
    }
    const isDown = pair.some((member) => this.stateOf(member) === "unreachable");
    return { from, to, state: isDown || isLinkBroken(one, other) ? "broken" : "working" };
  }

  /**
   * Whether the leader hears from the member, or the member leads a node. After it has frozen, this
   * holds for an election timeout more, or for a few seconds during a slow transfer.
   */
  isHeard({ id }: Member): boolean {
    return this.members.some(({ status }) =>
      status?.linked.includes(id) &&
      (status.role === "leader" ? !status.unheard?.includes(id) : status.leader === id)
    );
  }

  /** Whether the member has not answered, although other nodes have links with it. */
  #isUpForOthers({ id, reachable }: Member): boolean {
    const linked = this.members.filter(({ status }) => status?.linked.includes(id));
    // A member that is silent although the answering node has a link with it is frozen, not up.
    return !reachable && linked.length > 0 && !linked.some(({ id }) => id === this.answeredBy);
  }
}

/** Leaves out an outage in which the member still votes, because writes can rely on it. */
function asVoter(member: Member): Member {
  if (member.status?.outage?.isVoting !== true) return member;
  const { outage: _, ...status } = member.status;
  return { ...member, status };
}

/** Whether `from` has connected to `to`. Undefined if neither says so. */
export function hasConnected(from: Member, to: Member): boolean | undefined {
  return from.status?.linksTo?.includes(to.id) ?? to.status?.linksFrom?.includes(from.id);
}
