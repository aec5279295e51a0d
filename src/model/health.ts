/**
 * The rules that decide whether a member is healthy. Status, readiness, drains, membership changes,
 * backups and endpoint lists all use these rules, so that they cannot disagree.
 */

import { bytesText } from "../base/mod.ts";

/** The part of a node's status or report that the health rules read. */
export type HealthReport = {
  readonly role: string;
  readonly term: number;
  readonly leader: string | null;
  readonly diskFull: boolean;
  readonly diskStalledMs?: number;
  readonly drained?: boolean;
  readonly incomingSnapshot?: { readonly receivedBytes: number; readonly sizeBytes: number };
  readonly wrongData?: { readonly isReplaced: boolean };
  readonly outage?: { readonly reason: string; readonly isPlanned: boolean };
  readonly linked: readonly string[];
  readonly unheard?: readonly string[];
};

/** A member and its status. The status is absent if the member did not answer. */
export type MemberWithHealthReport = {
  readonly id: string;
  readonly status?: HealthReport | undefined;
};

export type HealthProblem = {
  readonly kind:
    | "unreachable"
    | "wrongData"
    | "outage"
    | "diskStalled"
    | "cutOff"
    /** The member is drained, joining or leaving. */
    | "planned"
    | "diskFull";
  /** The problem as text that follows the member's name, as in "has a full disk". */
  readonly text: string;
};

export const FULL_DISK_TEXT = "has a full disk";

/**
 * Returns a member's most serious problem, or null. Its connection to the leader is checked only if
 * `leader` is given.
 */
export function healthProblemOf(
  { id, status }: MemberWithHealthReport,
  leader: MemberWithHealthReport | undefined,
): HealthProblem | null {
  if (status === undefined) return { kind: "unreachable", text: "cannot be reached" };
  const { outage } = status;
  if (status.wrongData?.isReplaced === false) return { kind: "wrongData", text: "has wrong data" };
  if (outage?.isPlanned === false) return { kind: "outage", text: outageText(outage) };
  if (status.diskStalledMs !== undefined) {
    return { kind: "diskStalled", text: "has a disk that does not answer" };
  }
  if (leader !== undefined && isCutOff({ id, status }, leader)) {
    return { kind: "cutOff", text: `is cut off from the leader ${leader.id}` };
  }
  if (status.drained === true) return { kind: "planned", text: "is drained" };
  if (outage !== undefined) return { kind: "planned", text: outageText(outage) };
  return status.diskFull ? { kind: "diskFull", text: FULL_DISK_TEXT } : null;
}

/**
 * Whether clients should use a member: it is healthy, or its only problem is a full disk. One that
 * receives a snapshot is healthy, but cannot answer linearizable reads yet.
 */
export function servesClients(
  member: MemberWithHealthReport,
  leader: MemberWithHealthReport | undefined,
): boolean {
  if (member.status?.incomingSnapshot !== undefined) return false;
  const problem = healthProblemOf(member, leader);
  return problem === null || problem.kind === "diskFull";
}

/**
 * Finds the leader with the highest term. A leader that did not answer still counts if a member
 * that is connected to it names it as leader.
 */
export function leaderAmong<T extends MemberWithHealthReport>(
  members: readonly T[],
): T | undefined {
  let newest: { readonly leader: T; readonly term: number } | undefined;
  for (const member of members) {
    const { status } = member;
    if (status === undefined) continue;
    const leader = status.role === "leader"
      ? member
      : members.find(({ id, status: own }) =>
        own === undefined && id === status.leader && status.linked.includes(id)
      );
    if (leader === undefined || (newest !== undefined && newest.term >= status.term)) continue;
    newest = { leader, term: status.term };
  }
  return newest?.leader;
}

/** Whether either member reports that messages to or from the other one do not get through. */
export function isLinkBroken(one: MemberWithHealthReport, other: MemberWithHealthReport): boolean {
  const misses = ({ status }: MemberWithHealthReport, { id }: MemberWithHealthReport) =>
    status?.linked.includes(id) === false || status?.unheard?.includes(id) === true;
  return one.id !== other.id && (misses(one, other) || misses(other, one));
}

function isCutOff(member: MemberWithHealthReport, leader: MemberWithHealthReport): boolean {
  if (member.id === leader.id) return false;
  const isDeposed = member.status?.role === "leader";
  return isDeposed || member.status?.leader === null || isLinkBroken(member, leader);
}

function outageText({ reason }: { readonly reason: string }): string {
  return `serves no clients (${reason})`;
}

/** Says how far a node is with a snapshot from the leader. The text follows the node's name. */
export function incomingSnapshotText(
  { receivedBytes, sizeBytes }: NonNullable<HealthReport["incomingSnapshot"]>,
): string {
  const size = bytesText(sizeBytes);
  return receivedBytes < sizeBytes
    ? `is catching up, and has received ${bytesText(receivedBytes)} of a snapshot of ${size}`
    : `is catching up, and is loading a snapshot of ${size}`;
}
