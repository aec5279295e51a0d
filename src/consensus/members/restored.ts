/**
 * The members of a restored cluster.
 *
 * Its founders are the nodes of `keva.toml`. But the file of a node that had joined the old cluster
 * lists only that node, which would found a cluster of its own. So such a node founds nothing. It
 * asks the founders to admit it again, and they know it from the member registry in the backup.
 */

import {
  err,
  isSameLocation,
  listText,
  type NodeLocation,
  ok,
  type Result,
} from "../../base/mod.ts";
import type { Member, NodeId } from "../raft/mod.ts";
import { entryOf, type MemberRegistry, type RegistryEntry } from "./registry.ts";

export type RestoreConfig = {
  readonly self: NodeId;
  /** The nodes of `keva.toml`. */
  readonly members: readonly { readonly id: NodeId; readonly location?: NodeLocation }[];
  /** Whether the configuration file was written by `keva join`. */
  readonly isOfJoinedNode?: boolean;
  /** Set by `--as-configured`: exactly the nodes in `members` found the restored cluster. */
  readonly asConfigured?: boolean;
};

export type RestoredMembers = {
  /** The nodes that found the restored cluster. All of them are needed for its first election. */
  readonly founders: readonly NodeId[];
  /** The nodes that had joined the old cluster. Each is admitted again when it starts. */
  readonly returning: readonly NodeId[];
  /** Old members that are not in the restored cluster. Empty if the clusters share no member. */
  readonly leftOut: readonly NodeId[];
};

/**
 * A restore skips this many revisions, so that a watch or condition from the old cluster never
 * matches a new one. At 50,000 writes per second, the old cluster would need 230 days to use them.
 */
export const REVISIONS_SKIPPED = 1e12;

/** The placeholder for the cluster's unique id while a restored node waits to be readmitted. */
const UNKNOWN_ORIGIN = "";

/** Decides who founds a restored cluster and who joins later. `old` is the backup's registry. */
export function restoredMembers(
  old: MemberRegistry | null,
  configured: RestoreConfig,
): Result<RestoredMembers, string> {
  const founders = foundersOf(staying(old), configured);
  if (!founders.ok) return founders;
  const returning = membersToReadmit(founders.value, old).map(({ id }) => id);
  const leftOut = !replacesOldCluster(founders.value, old) ? [] : staying(old).map(({ id }) => id)
    .filter((id) => !founders.value.includes(id) && !returning.includes(id));
  return ok({ founders: founders.value.toSorted(), returning, leftOut });
}

function foundersOf(
  old: readonly RegistryEntry[],
  { self, members, isOfJoinedNode = false, asConfigured = false }: RestoreConfig,
): Result<NodeId[], string> {
  const listed = members.map(({ id }) => id);
  if (asConfigured) return ok(listed);
  const isInPlace = (entry: RegistryEntry) =>
    members.some(({ id, location }) =>
      id === entry.id && location !== undefined && isSameLocation(location, entry.location)
    );
  const founders = old.filter(({ isFounder }) => isFounder);
  const own = old.find(({ id }) => id === self);
  if (members.length > 1 || own?.isFounder) {
    // The configuration still lists founding members that were replaced. They are left out here,
    // because their successors join later.
    const hasJoined = (id: NodeId) => old.some((one) => one.id === id && !one.isFounder);
    return ok(founders.some(isInPlace) ? listed.filter((id) => !hasJoined(id)) : listed);
  }
  if (own === undefined) return isOfJoinedNode ? err(unknownNode(self, old)) : ok(listed);
  if (!isOfJoinedNode && !isInPlace(own)) return ok(listed);
  if (founders.length > 0) return ok(founders.map(({ id }) => id));
  return ok([(old.find(({ desiredRole }) => desiredRole === "voter") ?? own).id]);
}

function unknownNode(self: NodeId, old: readonly RegistryEntry[]): string {
  const others = old.length === 0 ? "the initial members" : listText(old.map(({ id }) => id));
  return `${self} was no member when this backup was made, and would become a cluster of its own; ` +
    `restore ${others} and invite ${self} again, or use --as-configured for a cluster of ${self} alone`;
}

function staying(registry: MemberRegistry | null): RegistryEntry[] {
  return registry?.entries.filter(({ desiredRole }) => desiredRole !== "leaving") ?? [];
}

/** Whether a restored cluster replaces the old one, judged by a shared member name. */
export function replacesOldCluster(
  founders: readonly NodeId[],
  old: MemberRegistry | null,
): boolean {
  return founders.some((id) => entryOf(old, id) !== undefined);
}

/** The nodes that had joined the old cluster, and that the restored cluster admits again. */
export function membersToReadmit(
  founders: readonly NodeId[],
  old: MemberRegistry | null,
): RegistryEntry[] {
  if (!replacesOldCluster(founders, old)) return [];
  return staying(old).filter(({ id, isFounder }) => !isFounder && !founders.includes(id));
}

/**
 * The registry with which a restored node looks for the cluster until it is admitted again. The
 * addresses and keys of configured nodes come from the configuration, because they may be newer.
 */
export function registryUntilReadmitted(
  old: MemberRegistry,
  self: Member,
  { members }: RestoreConfig,
): MemberRegistry {
  const entries = staying(old).map((entry) => {
    const location = members.find(({ id }) => id === entry.id)?.location;
    const directory = entry.id === self.id ? self.directory : "";
    return { ...entry, directory, ...location && { location, keys: [] } };
  });
  return { origin: UNKNOWN_ORIGIN, revision: 1, entries };
}

export function isAwaitingReadmission(registry: MemberRegistry | null): boolean {
  return registry?.origin === UNKNOWN_ORIGIN;
}
