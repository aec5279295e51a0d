/** Describes each member and link in a few words, for the cluster diagram and the node table. */

import type { ClusterStatus, MemberStatus } from "../../../client/mod.ts";
import type { Diagnosis, MemberState } from "../../../model/diagnosis/mod.ts";
import { shortCountText } from "../common/format.ts";
import type { Tone } from "../common/parts.tsx";

const PROBLEMS: Readonly<Record<Exclude<MemberState, "healthy" | "planned">, string>> = {
  unreachable: "unreachable",
  wrongData: "wrong data",
  outage: "not serving",
  diskStalled: "disk hangs",
  cutOff: "cut off",
  diskFull: "disk full",
};

export type DisplayedMember = MemberStatus & {
  /** The member's problem, or its role if it is healthy. */
  readonly state: string;
  /** How far the member is behind the leader, or the leader's term. May be empty. */
  readonly note: string;
  readonly tone: Tone;
  readonly isLeader: boolean;
  readonly isDown: boolean;
};

export type DisplayedPeerLink = {
  readonly from: DisplayedMember;
  readonly to: DisplayedMember;
  /** `silent`: an end is down, or nothing is known about the link. */
  readonly state: "leading" | "working" | "oneWay" | "broken" | "silent";
};

export function membersForDisplay(
  { members }: ClusterStatus,
  diagnosis: Diagnosis,
): DisplayedMember[] {
  const shown = members.map((member, at): DisplayedMember => {
    const state = diagnosis.members[at]?.state ?? "healthy";
    const isLeader = member.id === diagnosis.leader;
    const isFit = state === "healthy" || state === "planned";
    return {
      ...member,
      state: isFit ? roleOf(member, isLeader) : PROBLEMS[state],
      note: diagnosis.leader === null ? "" : noteOf(member, isLeader),
      tone: isFit ? toneOf(member, diagnosis) : "bad",
      isLeader,
      isDown: state === "unreachable",
    };
  });
  return shown.sort((a, b) => a.id.localeCompare(b.id, "en", { numeric: true }));
}

export function peerLinksForDisplay(
  members: readonly DisplayedMember[],
  { links }: Diagnosis,
): DisplayedPeerLink[] {
  const byId = new Map(members.map((member) => [member.id, member]));
  return links.map(({ state, ...ends }) => {
    const [from, to] = [byId.get(ends.from), byId.get(ends.to)] as [
      DisplayedMember,
      DisplayedMember,
    ];
    if (state === "oneWay") return { from, to, state };
    if (state === "unknown" || from.isDown || to.isDown) return { from, to, state: "silent" };
    const isLeading = state === "working" && (from.isLeader || to.isLeader);
    return { from, to, state: isLeading ? "leading" : state };
  });
}

function roleOf({ role, status }: MemberStatus, isLeader: boolean): string {
  if (isLeader) return "leader";
  if (status?.drained === true) return "drained";
  if (role === "spare") return "learner";
  return role === "voter" ? status?.role ?? "follower" : role;
}

function noteOf({ lag, status }: MemberStatus, isLeader: boolean): string {
  if (status === undefined || lag === null) return "";
  if (isLeader) return `term ${status.term}`;
  return lag === 0 ? "up to date" : `${shortCountText(lag)} behind`;
}

function toneOf({ id }: MemberStatus, { findings, leader }: Diagnosis): Tone {
  const isNamed = findings.some(({ severity, nodes }) => severity !== "hint" && nodes.includes(id));
  return isNamed || leader === null ? "warning" : "good";
}
