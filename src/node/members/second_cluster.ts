/** Startup checks that keep a node from founding a new cluster while its original one exists. */

import {
  bytesEqual,
  isSameLocation,
  limits,
  listText,
  NetworkError,
  peerAddressOf,
  shellWord,
} from "../../base/mod.ts";
import { FIRST_LEVEL, LEVELS } from "../../model/mod.ts";
import {
  encodeMemberRpc,
  entryOf,
  type RegistryEntry,
  type StoredRegistry,
  votersOf,
} from "../../consensus/members/mod.ts";
import { call, KeyedTransport, PlainTransport } from "../../consensus/peers/mod.ts";
import { isVoter, majority, type Membership, type NodeId } from "../../consensus/raft/mod.ts";
import type { Identity } from "../../storage/mod.ts";
import { type NodeOptions, ownLocation } from "../core/options.ts";

/**
 * Returns why a node without data must not found a cluster, or null if it may. A node whose
 * configuration lists only itself has no peer to tell it that it has lost its disk. The sign of
 * such a loss is that its key differs from the configured one.
 */
export function checkBootstrap({ self, members, keys, mayFound }: NodeOptions): string | null {
  if (mayFound === false) return "there is no data, and cluster.may_found is false";
  if (keys === undefined || members.length > 1) return null;
  const listed = keys.authorised.get(self) ?? [];
  if (listed.length === 0 || listed.some((key) => bytesEqual(key, keys.own))) return null;
  return `there is no data, and ${self} has another key than its configuration says, as after the ` +
    "loss of its disk; only for a new, empty cluster, put its present key into the configuration";
}

/**
 * Returns why a restored node must not found a new cluster, or null if it may. The node is refused
 * if it has its old address and a majority of the old cluster is still running. That cluster may
 * have newer data than the backup.
 */
export async function checkOldClusterStopped(
  node: NodeOptions,
  { old, identity, founders }: {
    readonly old: StoredRegistry;
    readonly identity: Identity;
    readonly founders: Membership;
  },
): Promise<string | null> {
  const before = entryOf(old, node.self);
  if (before === undefined || !isSameLocation(before.location, ownLocation(node))) return null;
  const voters = votersOf(old);
  const others = voters.filter(({ id }) => !isVoter(founders, id));
  if (others.length < majority(voters.length)) return null;
  const found = await Promise.all(
    others.map((entry) => callOldMember(entry, { node, old, identity })),
  );
  const running = others.filter((_, at) => found[at] !== "gone").map(({ id }) => id);
  if (running.length < majority(voters.length)) return null;
  const doubt = found.includes("silent") ? `, or these do not know the key of ${node.self}` : "";
  return `the cluster from which ${node.self} was restored still runs on ${listText(running)}` +
    `${doubt}; ${twoClustersAdviceText(node.self)}`;
}

/**
 * Tells the operator what to do if `self` has founded a second cluster, or is about to, while its
 * original cluster still runs.
 */
export function twoClustersAdviceText(self: NodeId): string {
  const replace = `"keva member replace ${shellWord(self)}"`;
  return `to repair ${self}, move its data aside, run ${replace} there, and join ` +
    'again; to give that cluster up, stop its nodes, delete the file "halted" in this one, and restart it';
}

/** Finds out whether a member of the cluster that the backup came from still runs. */
async function callOldMember(
  { id, location, keys: theirKeys }: RegistryEntry,
  { node, old, identity }: { node: NodeOptions; old: StoredRegistry; identity: Identity },
): Promise<"running" | "silent" | "gone"> {
  const { ports, self, keys } = node;
  const own = ownLocation(node);
  const transport = keys === undefined || theirKeys.length === 0
    ? new PlainTransport(ports.network)
    : new KeyedTransport({ ...keys, self, authorised: new Map([[id, theirKeys]]) });
  try {
    const dialed = await transport.dial([id], peerAddressOf(location), limits.dialTimeoutMs);
    // That cluster may run any release.
    const levels = { min: FIRST_LEVEL, max: LEVELS.max };
    const asOld = { ...identity, id: self, cluster: Uint8Array.fromHex(old.cluster), levels };
    const request = encodeMemberRpc({ kind: "introduction", location: own, registry: null });
    const answer = await call({ ports, self: asOld }, dialed, request);
    if (answer.ok) return answer.value.cluster === old.cluster ? "running" : "gone";
    // "silent" means that the member runs, but hung up because it does not know this node's key.
    return dialed.key !== null && answer.error.refusal === null ? "silent" : "gone";
  } catch (error) {
    if (error instanceof NetworkError) return "gone";
    throw error;
  }
}
