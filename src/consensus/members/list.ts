/** The members as users see them, and the events between two such lists. */

import { hostAndPort } from "../../base/mod.ts";
import { isVoter, type Membership } from "../raft/mod.ts";
import type { ListedMember, MemberEvent } from "../../model/wire/mod.ts";
import type { RegistryEntry } from "./registry.ts";

/** A node that is `joining` becomes a voter when it has all data. */
export const MEMBER_ROLES = ["voter", "joining", "spare", "leaving"] as const;
export const MEMBER_EVENTS = ["joined", "promoted", "moved", "leaving", "removed"] as const;

export function listedMember(entry: RegistryEntry, membership: Membership): ListedMember {
  const { id, version, location: { host, peerPort, userPort } } = entry;
  return {
    id,
    role: roleOf(entry, membership),
    peerAddress: hostAndPort(host, peerPort),
    clientAddress: hostAndPort(host, userPort),
    version,
  };
}

function roleOf(entry: RegistryEntry, membership: Membership): ListedMember["role"] {
  const { id, directory, desiredRole, isFounder } = entry;
  if (desiredRole !== "voter") return desiredRole === "spare" ? "spare" : "leaving";
  return isFounder || isVoter(membership, id, directory) ? "voter" : "joining";
}

export function memberEvents(
  before: readonly ListedMember[],
  after: readonly ListedMember[],
): MemberEvent[] {
  const events: MemberEvent[] = [];
  for (const { id } of before) {
    if (!after.some((member) => member.id === id)) events.push({ kind: "removed", id });
  }
  for (const { id, role, peerAddress, clientAddress } of after) {
    const was = before.find((member) => member.id === id);
    if (was === undefined) events.push({ kind: "joined", id });
    else if (was.peerAddress !== peerAddress || was.clientAddress !== clientAddress) {
      events.push({ kind: "moved", id });
    }
    if (role === was?.role) continue;
    if (role === "voter") events.push({ kind: "promoted", id });
    if (role === "leaving") events.push({ kind: "leaving", id });
  }
  return events;
}
