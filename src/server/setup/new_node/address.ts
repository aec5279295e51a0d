/** Chooses the address and the ports of a node that `keva init` or `keva join` sets up. */

import {
  CommandError,
  isIpAddress,
  isLoopback,
  listenFailureText,
  listText,
  type Log,
  type Network,
  NetworkError,
  type NodeLocation,
  normalizeHost,
  parseHost,
  sleep,
  usageError,
} from "../../../base/mod.ts";
import { type HostContext, resolveHost } from "../../host/mod.ts";

export type PortPair = Pick<NodeLocation, "peerPort" | "userPort">;

/** The default ports of a new node. They are above 1023, so they need no root. */
export const DEFAULT_PORTS: PortPair = { peerPort: 3811, userPort: 3801 };

const PORTS_TRIED_MAX = 100;
const ROUND_MS = 500;
const ROUNDS_OF_GRACE = 6;
const ROUNDS_PER_WARNING = 120;
/** Network devices of containers and virtual machines, which other machines cannot reach. */
const INNER_DEVICE =
  /^(docker|br-[0-9a-f]{12}|virbr|lxcbr|lxdbr|incusbr|podman|cni|flannel|cali|cilium|kube-|vboxnet|vmnet)/;
const LINK_LOCAL = /^(169\.254\.|fe[89ab].:)/i;

export type ChosenHost = {
  readonly host: string;
  /** The other addresses that could have been chosen. */
  readonly others: readonly string[];
};

/** Chooses a first node's address. Throws {@link CommandError} if several are equally likely. */
export async function chooseFirstNodeHost(context: HostContext): Promise<ChosenHost> {
  const all = externalAddresses(context);
  const named = await addressesOfName(context, context.hostname());
  const preferences = [
    ({ device }: { device: string }) => !INNER_DEVICE.test(device),
    ({ host }: { host: string }) => !host.includes(":"),
    ({ host }: { host: string }) => named.includes(host),
  ];
  const best = preferences.reduce(
    (left, holds) => left.some(holds) ? left.filter(holds) : left,
    all,
  );
  if (best.length > 1) {
    const found = listText(best.map(({ host, device }) => `${host} (${device})`));
    throw usageError(
      `this machine has the addresses ${found}; choose the one for nodes and clients with --address`,
    );
  }
  const host = best[0]?.host ?? "127.0.0.1";
  return { host, others: all.map((one) => one.host).filter((other) => other !== host) };
}

/** Chooses a replica's address. If the machine has several, waits until DNS lists one of them. */
export async function hostListedInDns(
  context: HostContext,
  name: string,
  log: Log,
): Promise<string> {
  const { clock } = context.ports;
  for (let round = 1;; round++) {
    const own = externalAddresses(context).map(({ host }) => host);
    if (own.length === 1) return own[0] as string;
    const listed = (await addressesOfName(context, name)).map(normalizeHost);
    const both = own.filter((host) => listed.includes(normalizeHost(host))).sort();
    const host = both.find((one) => !one.includes(":")) ?? both[0];
    if (host !== undefined) return host;
    if (round % ROUNDS_PER_WARNING === ROUNDS_OF_GRACE) {
      const reason =
        `${name} lists no address of this machine (${listText(own) || "it has none"}); ` +
        "check --dns, or give the address with --address";
      log.warn("this replica waits", { reason });
    }
    await sleep(clock, ROUND_MS);
  }
}

/** The addresses of this machine that others may be able to reach. */
export function externalAddresses(
  { ports: { network } }: HostContext,
): { host: string; device: string }[] {
  const own = network.ownAddresses?.() ?? [];
  return own.filter(({ host }) => !isLoopback(host) && !LINK_LOCAL.test(host));
}

/** Whether `host` stands for this machine. */
export async function isThisMachine(context: HostContext, host: string): Promise<boolean> {
  const own = externalAddresses(context).map((one) => normalizeHost(one.host));
  const found = isIpAddress(host) || isLoopback(host)
    ? [host]
    : await addressesOfName(context, host);
  return found.some((one) => isLoopback(one) || own.includes(normalizeHost(one)));
}

/** Resolves a host name to its addresses. Empty if `name` is invalid or cannot be resolved. */
export async function addressesOfName(context: HostContext, name: string): Promise<string[]> {
  return parseHost(name) === null ? [] : await resolveHost(context, name).catch(() => []);
}

export type FreePortSearchOptions = {
  /** The address on which the node will listen. */
  readonly listen: string;
  readonly first: PortPair;
  /** Ports that belong to other nodes, also while nothing listens there. */
  readonly taken?: readonly number[];
};

/** The first free pair of ports from `first` on, or else from `DEFAULT_PORTS` on. */
export async function findFreePorts(
  context: HostContext,
  { listen, first, taken = [] }: FreePortSearchOptions,
): Promise<PortPair> {
  const isFree = async (port: number) =>
    port <= 65_535 && !taken.includes(port) &&
    await portUnavailableReason(context, listen, port) === null;
  for (const start of [first, DEFAULT_PORTS]) {
    for (let step = 0; step < PORTS_TRIED_MAX; step++) {
      const [peerPort, userPort] = [start.peerPort + step, start.userPort + step];
      if (await isFree(peerPort) && await isFree(userPort)) return { peerPort, userPort };
    }
  }
  throw new CommandError(`no usual port is free on ${listen}; choose two with --listen`);
}

/** Why this process cannot listen on the port, or null. Throws if the host is the reason. */
export async function portUnavailableReason(
  { ports: { network } }: HostContext,
  host: string,
  port: number,
): Promise<string | null> {
  const error = await probeListenError(network, host, port);
  if (error === null) return null;
  if (error.code === "inUse" || error.code === "denied") return error.reason;
  throw new CommandError(
    `cannot listen on ${listenFailureText(error)}; see --address and --listen`,
  );
}

/** Tries to listen on the port, and returns the error, or null if that works. */
export async function probeListenError(
  network: Network,
  host: string,
  port: number,
): Promise<NetworkError | null> {
  try {
    (await network.listen({ host, port }, (connection) => connection.close())).close();
    return null;
  } catch (error) {
    if (error instanceof NetworkError) return error;
    throw error;
  }
}
