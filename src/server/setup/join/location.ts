/**
 * Chooses a joining node's data directory and address. Several nodes may share a host name and a
 * directory, in containers or on one machine. A repeated command must still find its own node.
 */

import {
  CommandError,
  type DiskLock,
  isIpAddress,
  isLoopback,
  limits,
  type NodeLocation,
  normalizeHost,
  sleep,
} from "../../../base/mod.ts";
import { type ClusterConfig, defaultDataDirectory } from "../../config/mod.ts";
import { CONFIG_FILE, dataDirectoryFromFlagOrEnv, type HostContext } from "../../host/mod.ts";
import { ANY_NODE_NAME, type Invitation } from "../../../consensus/members/mod.ts";
import type { Ports } from "../../../node/mod.ts";
import { hasJoinedWith } from "../../../storage/mod.ts";
import {
  addressesOfName,
  externalAddresses,
  findFreePorts,
  isThisMachine,
} from "../new_node/address.ts";
import {
  defaultNodeName,
  directoryInUseError,
  firstNodeInConfig,
  lockForSetup,
  type NewNodeFlags,
  tryLockForSetup,
} from "../new_node/new_node.ts";
import { findOwnAddress } from "./application.ts";

/** The file that holds a node's configuration while its request to join is unanswered. */
export const PENDING_JOIN_CONFIG_FILE = `${CONFIG_FILE}.join`;

const POLL_MS = 50;

export type JoinOptions = NewNodeFlags & {
  readonly invitation: Invitation;
  /** The name of the new node. If undefined, the node chooses one. */
  readonly name: string | undefined;
  readonly timeoutMs: number;
};

export type JoinDirectory = {
  readonly path: string;
  /** The suffix of the node's default name, as in `host-2`; 1 means no suffix. */
  readonly number: number;
  readonly lock: DiskLock;
};

/** Locks the given data directory, else that of an earlier run here, else the first unused one. */
export async function chooseJoinDirectory(
  context: HostContext,
  options: JoinOptions,
): Promise<JoinDirectory> {
  const path = dataDirectoryFromFlagOrEnv(context, options) ??
    (options.name && defaultDataDirectory(options.name));
  if (path !== undefined) return { path, number: 1, lock: lockForSetup(context, path) };
  const all = Array.from({ length: limits.nodesMax }, (_, at) => ({
    path: defaultDataDirectory(defaultNodeName(context, at + 1)),
    number: at + 1,
  }));
  const used = all.filter(({ path }) => hostIn(context, path) !== undefined);
  const search = { ...options, isBeside: await hasLocalMember(context, options.invitation) };
  for (const place of new Set([...used, ...all])) {
    const lock = await tryDirectory(context, place.path, search);
    if (lock !== null) return { ...place, lock };
  }
  throw new CommandError("all usual data directories are taken; give --working-directory");
}

/** Locks the data directory `path` for this join. Returns null if it belongs to another node. */
async function tryDirectory(
  context: HostContext,
  path: string,
  { invitation, isBeside, timeoutMs, listen, address }: JoinOptions & {
    readonly isBeside: boolean;
  },
): Promise<DiskLock | null> {
  const { clock, disk, hash } = context.ports;
  const giveUpAt = clock.now() + timeoutMs;
  while (true) {
    const host = hostIn(context, path);
    if (host !== undefined) {
      if (host !== (listen?.host ?? address) && !await isThisMachine(context, host)) return null;
      const isOtherNode = isBeside && disk.exists(`${path}/${CONFIG_FILE}`) &&
        !hasJoinedWith({ disk, path }, hash.sha256(invitation.secret));
      if (isOtherNode) return null;
    }
    const lock = tryLockForSetup(context, path);
    if (lock !== null && hostIn(context, path) === host) return lock;
    lock?.release();
    if (lock === null && isBeside) return null;
    // If the lock's holder has written no configuration yet, wait to see which address it chooses.
    if (lock === null && (host !== undefined || clock.now() >= giveUpAt)) {
      throw directoryInUseError(path);
    }
    await sleep(clock, POLL_MS);
  }
}

function hostIn(context: HostContext, path: string): string | undefined {
  const node = firstNodeInConfig(context, `${path}/${PENDING_JOIN_CONFIG_FILE}`) ??
    firstNodeInConfig(context, `${path}/${CONFIG_FILE}`);
  return node?.location.host;
}

/** Whether a member runs on this machine, which shows that several nodes are wanted here. */
export async function hasLocalMember(
  context: HostContext,
  { contacts }: Invitation,
): Promise<boolean> {
  const found = await Promise.all(
    contacts.map(({ location }) => isThisMachine(context, location.host)),
  );
  return found.includes(true);
}

export type JoinLocationOptions = JoinOptions & {
  readonly name: string;
  /** The settings of the new node. */
  readonly config: ClusterConfig;
  readonly log: Ports["log"];
  /** Ports that the cluster has refused. */
  readonly refused: readonly number[];
  /** Added to the first port tried, so that nodes joining at once on a machine do not collide. */
  readonly portOffset: number;
};

/** Chooses host and ports: by default the ports of the inviting node, or the next free ones. */
export async function chooseJoinLocation(
  context: HostContext,
  search: JoinLocationOptions,
): Promise<NodeLocation> {
  const { invitation: { contacts }, config, refused, portOffset } = search;
  if (search.listen !== undefined) return search.listen;
  const host = search.address ?? await joinHost(context, search);
  const beside = contacts.map(({ location }) => location)
    .filter((location) => normalizeHost(location.host) === normalizeHost(host));
  const { peerPort, userPort } = inviter(search.invitation);
  const offset = beside.length > 0 ? portOffset : 0;
  const ports = await findFreePorts(context, {
    listen: config.listen ?? host,
    first: { peerPort: peerPort + offset, userPort: userPort + offset },
    taken: [...refused, ...beside.flatMap(({ peerPort, userPort }) => [peerPort, userPort])],
  });
  return { host, ...ports };
}

async function joinHost(context: HostContext, search: JoinLocationOptions): Promise<string> {
  const { invitation, name, config, log, timeoutMs } = search;
  const location = inviter(invitation);
  if (isLoopback(location.host)) return location.host;
  if (await isNameAddress(context, search)) return name;
  // A sole address is used without a test connection, which the member would log as refused.
  const [only, ...more] = externalAddresses(context).filter(({ host }) =>
    !isIpAddress(location.host) || host.includes(":") === location.host.includes(":")
  );
  if (only !== undefined && more.length === 0) return only.host;
  const ports = { ...context.ports, log };
  const seeds = config.cluster.seeds ?? [];
  const found = await findOwnAddress({ ports, invitation, seeds, location, timeoutMs });
  if (!found.ok) throw new CommandError(found.error.reason);
  // A loopback result means that the inviting node is on this machine, so its host is used.
  return isLoopback(found.value) ? location.host : found.value;
}

/**
 * Whether the node's name can serve as its address. A host name often resolves only on its own
 * machine. So in a cluster of IP addresses, a name from the invitation must resolve to more than
 * loopback. A name that the node chose itself must resolve to an external address of this machine.
 */
async function isNameAddress(
  context: HostContext,
  { invitation, name, config }: JoinLocationOptions,
): Promise<boolean> {
  const usesNames = !isIpAddress(inviter(invitation).host);
  const found = await addressesOfName(context, name);
  if (invitation.name === ANY_NODE_NAME) {
    return usesNames && externalAddresses(context).some(({ host }) => found.includes(host));
  }
  return config.listen !== undefined || found.some((one) => usesNames || !isLoopback(one));
}

function inviter({ contacts: [first] }: Invitation): NodeLocation {
  return first?.location as NodeLocation; // an invitation without contacts is refused as damaged
}
