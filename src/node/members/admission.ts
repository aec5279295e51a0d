/** Checks whether a new node may join, and builds the registry change that adds it. */

import {
  bytesText,
  hostAndPort,
  isNodeName,
  limits,
  NODE_NAME_RULE,
  type NodeLocation,
  shellWord,
} from "../../base/mod.ts";
import type { KvState } from "../../state/kv/mod.ts";
import {
  ANY_NODE_NAME,
  type Application,
  entryOf,
  type JoinConflictKind,
  type RegistryChange,
  type StoredInvitation,
  type StoredRegistry,
} from "../../consensus/members/mod.ts";
import type { ReceivedCall } from "../../consensus/peers/mod.ts";
import type { Member, NodeId } from "../../consensus/raft/mod.ts";

/**
 * A joining node is admitted if it has this share of the required room. The tolerance is needed
 * because identical machines report slightly different memory sizes.
 */
const SIZE_TOLERANCE = 0.95;

/**
 * The registry change that adds a joining node. `version` (its Keva release) starts empty. The new
 * node fills it in after catching up with the log.
 */
export function addMemberRegistryChange(
  { id, directory, host }: ReceivedCall,
  invitation: StoredInvitation,
  { location, keys, isSpare }: Pick<Application, "location" | "keys" | "isSpare">,
): Required<RegistryChange> {
  const desiredRole = isSpare ? "spare" : "voter";
  return {
    entries: [{ id, directory, desiredRole, isFounder: false, location, keys, version: "" }],
    invitations: [{ ...invitation, usedBy: { directory, host } }],
  };
}

export function checkInvitation(invitation: StoredInvitation, nowMs: number): string | null {
  const { name, usedBy, count, expiresMs } = invitation;
  if (usedBy !== null) {
    return `this invitation was already used for ${name} by ${usedBy.host}; if that was not you, ` +
      `run "keva member remove ${shellWord(name)}"`;
  }
  if (count === 0) {
    return `this invitation has admitted all nodes that it was made for; ${inviteAgainHint(name)}`;
  }
  if (nowMs < expiresMs) return null;
  const ended = expiresMs === 0
    ? "was withdrawn, replaced by a newer one, or made with a certificate or token that was revoked"
    : "has expired";
  return `this invitation ${ended}; ${inviteAgainHint(name)}`;
}

export function checkNewMember(
  registry: StoredRegistry,
  { id: name, directory }: Member,
): string | null {
  if (!isNodeName(name)) return `the name of a node must be ${NODE_NAME_RULE}`;
  // A known data directory is refused, because registry entries are keyed by it and would collide.
  const known = [...registry.entries, ...registry.removed].find((one) =>
    one.directory === directory
  );
  if (known !== undefined) {
    return `this is the data directory of ${known.id}; name another, empty one`;
  }
  const isFull = registry.entries.filter(({ id }) => id !== name).length >= limits.nodesMax;
  return isFull ? `a cluster has at most ${limits.nodesMax} members` : null;
}

/**
 * Why a node has too little room for the cluster's data, or null. A node as large as the smallest
 * member always has enough, so that a full cluster can replace and restart members.
 */
export function lackOfRoom(
  { usedBytes, quotaBytes, usedKeyBytes, keyQuotaBytes }: KvState,
  name: NodeId,
  quota: Application["quota"],
): string | null {
  const { bytes = Infinity, keyBytes = Infinity } = quota ?? {};
  if (bytes < Math.min(usedBytes, quotaBytes * SIZE_TOLERANCE)) {
    return `${name} has room for ${bytesText(bytes)} of data, but the cluster has ` +
      `${bytesText(usedBytes)}; give it a larger disk or a higher storage.quota_bytes`;
  }
  if (keyBytes >= Math.min(usedKeyBytes, keyQuotaBytes * SIZE_TOLERANCE)) return null;
  return `${name} has room for ${bytesText(keyBytes)} of keys, but the cluster has ` +
    `${bytesText(usedKeyBytes)}; give it more memory, and raise storage.memory_bytes if it is set`;
}

/**
 * Finds a member that has the new node's name or address. A leaving member with the same name is no
 * conflict, because the new node replaces it.
 */
export function findNameOrAddressConflict(
  registry: StoredRegistry,
  name: NodeId,
  { host, peerPort }: NodeLocation,
): { readonly what: JoinConflictKind; readonly reason: string } | null {
  const owner = registry.entries.find(({ id, desiredRole, location }) =>
    (id !== name || desiredRole !== "leaving") &&
    location.host.toLowerCase() === host.toLowerCase() && location.peerPort === peerPort
  );
  if (owner !== undefined) {
    const reason = `${hostAndPort(host, peerPort)} is the address of ${owner.id}; choose another ` +
      `one, or remove ${owner.id} first`;
    return { what: "address", reason };
  }
  const isFree = (entryOf(registry, name)?.desiredRole ?? "leaving") === "leaving";
  return isFree ? null : { what: "name", reason: nameTakenText(name) };
}

export function nameTakenText(name: NodeId): string {
  return `${name} is a member already; choose another name with --node-identity, or run ` +
    `"keva member replace ${shellWord(name)}" if that node is lost`;
}

export function inviteAgainHint(name: NodeId): string {
  return `"keva member invite ${
    name === ANY_NODE_NAME ? "--count N" : shellWord(name)
  }" makes a new one`;
}
