/** Starts a node: recovers its data directory, loads its snapshot and starts its links. */

import {
  bytesText,
  EMPTY,
  err,
  limits,
  listenFailureText,
  type Log,
  type MemoryBudget,
  MemoryGuard,
  NetworkError,
  ok,
  peerAddressOf,
  type Result,
  shellWord,
} from "../../base/mod.ts";
import { LEVELS } from "../../model/mod.ts";
import { entryOf, registryFromBackup, type StoredRegistry } from "../../consensus/members/mod.ts";
import {
  KeyedTransport,
  Links,
  PlainTransport,
  type Transport,
} from "../../consensus/peers/mod.ts";
import {
  decodeMembership,
  isBootstrapping,
  isVoter,
  type Membership,
  type NodeId,
} from "../../consensus/raft/mod.ts";
import {
  type DataDirectory,
  describeStorageError,
  openDataDirectory,
  type StorageError,
} from "../../storage/mod.ts";
import { checkFormatLevelSupported, ClusterFormatLevel } from "../core/cluster_level.ts";
import {
  budgetOf,
  clusterId,
  memoryOf,
  type NodeHaltOptions,
  type NodeOptions,
  ownLocation,
} from "../core/options.ts";
import { LocalRegistry } from "../members/local_registry.ts";
import { PeerBootRecordFile } from "../members/peer_starts.ts";
import { checkBootstrap, checkOldClusterStopped } from "../members/second_cluster.ts";
import { Node } from "../node.ts";
import type { OpenedNodeResources } from "../parts.ts";
import { forbidStart } from "../serving/serving.ts";
import { StateLoader } from "./state_loader.ts";
import { FormerHistories } from "../history/formers.ts";

/** Why a node did not start, and whether a restart is futile until an operator acts. */
export type StartError = { readonly reason: string } & NodeHaltOptions;

/** Starts a node. After a failure, everything that was opened is closed again. */
export async function startNode(options: NodeOptions): Promise<Result<Node, StartError>> {
  const { ports } = options;
  // Storage and links are opened before the node exists. Until then their events are ignored,
  // except that a storage error is kept in `failure` and fails the start.
  let node: Node | null = null;
  let failure: StorageError | undefined;
  let formers!: FormerHistories;
  const loader = new StateLoader(options);
  const { segmentBytes, busyFilesMax, neverBlocks } = options.storage;
  const budget = budgetOf(options.storage, ports.process);
  warnOfMemory(options, budget);
  // The mark is lower than that of the running node, because checking a snapshot makes much garbage
  // without a pause, and a restore in the same process may have left more.
  using _guard = new MemoryGuard(ports, budget.markBytes / 2);
  const values = {
    fileBytes: Math.min(segmentBytes, limits.valueFileBytesMax),
    cacheBytes: budget.shares.cache,
    unwrittenBytesMax: 2 * budget.writeBytesMax,
    busyFilesMax,
    neverBlocks,
  };
  const opened = await openDataDirectory({
    ...ports,
    path: options.directory,
    cluster: clusterId(ports.hash, options.clusterName),
    node: options.self,
    bootstrap: checkBootstrap(options) ?? bootstrapMembership(options.members),
    settings: { segmentBytes, values },
    loader,
    holdValues: (values) => formers = new FormerHistories(options, values),
    events: {
      onStored: (writes) => node?.inbox.onStored(writes),
      onFailure: (error) => node === null ? failure = error : node.inbox.onStorageFailure(error),
      onFull: (error) => node?.inbox.onDiskFull(error),
      onSpace: () => node?.inbox.onDiskSpace(),
    },
  });
  if (!opened.ok) {
    const isPermanent = opened.error.code === "halted";
    return err({ reason: describeStorageError(opened.error), ...isPermanent && { isPermanent } });
  }
  const directory = opened.value;
  // Snapshots of Keva 0.2.0 have all values. No client needs memory yet, so they may take all of it.
  directory.values.fullDiskBytesMax = budget.markBytes - budget.shares.runtime;
  const found = await initialState(directory, loader, options);
  if (!found.ok) {
    await directory.release();
    return found;
  }
  const { state, level, registry } = found.value;
  logRecovery(ports.log, directory, state.ref.position.index);
  directory.raiseLevel(level.stored); // the previous run may have crashed before doing so
  const recovered = latestMembership(directory);
  const starts = new PeerBootRecordFile(options);
  const links = new Links({
    ports,
    transport: transportOf(options),
    self: {
      id: options.self,
      cluster: directory.identity.cluster,
      directory: directory.identity.directory,
      boot: directory.identity.boot,
      process: 1 + ports.random.below(2 ** 32 - 1),
      levels: level,
    },
    listen: options.listen ?? peerAddressOf(ownLocation(options)),
    peers: registry.peers,
    starts,
    checkMember: (id, directory) =>
      registry.checkMember({ id, directory }, node?.membership ?? recovered),
    isUnbound: (id) => {
      const membership = node?.membership ?? recovered;
      return !isBootstrapping(membership) && isVoter(membership, id, "");
    },
    onCall: (request) => node?.inbox.onCall(request) ?? Promise.resolve(EMPTY),
    onMessage: (from, message) => node?.inbox.onMessage(from, message),
    // Only a node that runs answers a request for its status.
    ownReport: () => (node as Node).inbox.ownReport(),
    isPredecessor: (cluster) => cluster === (registry.inherited ?? registry.predecessor)?.cluster,
    answers: (peer) => node?.inbox.answers(peer) ?? Promise.resolve(false),
    onUp: (peer) => node?.inbox.onPeerUp(peer),
    onDown: (peer) => node?.inbox.onPeerDown(peer),
  });
  links.authorise(registry.authorised, registry.guests);
  try {
    await links.start();
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error;
    await directory.release();
    return err({ reason: `cannot listen for the other nodes: ${listenFailureText(error)}` });
  }
  if (failure !== undefined) {
    links.close();
    await directory.release();
    return err({ reason: describeStorageError(failure) });
  }
  node = new Node(options, { directory, links, starts, formers, registry, state, level, budget });
  return ok(node);
}

function transportOf({ ports, self, keys }: NodeOptions): Transport {
  return keys === undefined
    ? new PlainTransport(ports.network)
    : new KeyedTransport({ ...keys, self });
}

export function bootstrapMembership(members: readonly { readonly id: NodeId }[]): Membership {
  const ids = members.map(({ id }) => id).sort();
  return { voters: ids.map((id) => ({ id, directory: "" })), learners: [] };
}

/** Loads the snapshot at which the log starts. Refuses data that this node cannot use. */
async function initialState(
  directory: DataDirectory,
  loader: StateLoader,
  options: NodeOptions,
): Promise<Result<Pick<OpenedNodeResources, "state" | "level" | "registry">, StartError>> {
  const { levelMax = LEVELS.max } = options;
  const { snapshot, entries } = directory.recovered;
  const state = await loader.take(directory.snapshots, snapshot);
  if (!state.ok) return err({ reason: state.error });
  const { kv } = state.value;
  const level = new ClusterFormatLevel(levelMax, kv, entries);
  const registry = new LocalRegistry(options, directory.identity, kv);
  if (registry.removal !== null) return err({ reason: registry.removal, isPermanent: true });
  const old = registryFromBackup(kv, registry.cluster);
  const mismatch = checkFormatLevelSupported(level) ??
    (registry.newest === null ? membershipMismatch(directory, options, old) : null);
  if (mismatch !== null) return err({ reason: mismatch });
  const founders = latestMembership(directory);
  const reason = old !== null && registry.newest === null && isBootstrapping(founders)
    ? await checkOldClusterStopped(options, { old, identity: directory.identity, founders })
    : null;
  if (reason === null) return ok({ state: state.value, level, registry });
  // This node was restored from a backup, but the original cluster still runs. Block all later
  // starts. Otherwise one of them would succeed while that cluster is briefly down.
  await forbidStart(options, reason);
  return err({ reason, isPermanent: true });
}

/**
 * Returns an error message if the configuration and the log list different members, or else null.
 * This matters only for a node without a member registry, which gets all addresses from its
 * configuration.
 */
function membershipMismatch(
  directory: DataDirectory,
  { self, members, keys }: NodeOptions,
  old: StoredRegistry | null,
): string | null {
  if (keys !== undefined && directory.recovered.snapshot.membership.voters.length === 0) {
    return `the file "members" in the data directory is missing or damaged, so ${self} knows no ` +
      "key of another node; copy that file from another member, or run " +
      `"keva member replace ${shellWord(self)}"`;
  }
  const recovered = latestMembership(directory);
  // A membership change in the log proves that the cluster has a member registry. This node will
  // get that registry from its log or from a peer, so the configuration need not match.
  if (hasChangesInLog(directory)) return null;
  const known = [...recovered.voters, ...recovered.learners].map(({ id }) => id).sort();
  // A restored cluster starts without the members that had joined the old one by invitation. They
  // are readmitted later, so the configuration may list them although the log does not.
  const configured = members.map(({ id }) => id)
    .filter((id) => known.includes(id) || entryOf(old, id)?.isFounder !== false).sort();
  if (known.join() === configured.join()) return null;
  return `the configuration lists the nodes ${configured.join(", ")}, but this data directory ` +
    `belongs to a cluster of ${known.join(", ")}: list the same nodes, or use another directory`;
}

function hasChangesInLog({ recovered: { snapshot, entries } }: DataDirectory): boolean {
  const bindings = isBootstrapping(snapshot.membership) ? 1 : 0;
  return snapshot.membership.voters.length === 0 ||
    entries.filter(({ kind }) => kind === "membership").length > bindings;
}

export function latestMembership({ recovered }: Pick<DataDirectory, "recovered">): Membership {
  const entry = recovered.entries.findLast(({ kind }) => kind === "membership");
  const decoded = entry && decodeMembership(entry.payload);
  return decoded?.ok ? decoded.value : recovered.snapshot.membership;
}

function logRecovery(log: Log, { identity, recovered }: DataDirectory, loaded: number): void {
  const { snapshot: { position }, entries, evicted: { terms = [] } = {} } = recovered;
  const evicted = { index: position.index + terms.length, term: terms.at(-1) ?? position.term };
  const last = entries.findLast(({ index }) => index > evicted.index) ?? evicted;
  log.info("recovered", {
    boot: identity.boot,
    snapshot: position.index,
    ...loaded > position.index && { increment: loaded },
    entries: last.index - position.index,
    last: `${last.index}@${last.term}`,
    term: recovered.hard.term,
  });
}

function warnOfMemory({ storage, ports }: NodeOptions, budget: MemoryBudget): void {
  const { cache } = budget.shares;
  if (cache < (storage.cacheBytes ?? 0)) {
    ports.log.warn("storage.cache_bytes is lowered to half of the memory", { bytes: cache });
  }
  if (budget.lackingBytes === 0) return;
  const has = memoryOf(storage, ports.process) as number;
  ports.log.warn(
    "too little memory, so a high load may end this node: give it more, or lower " +
      "storage.cache_bytes and limits.value_bytes_max if they are set",
    { has: bytesText(has), lacks: bytesText(budget.lackingBytes) },
  );
}
