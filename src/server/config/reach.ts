/**
 * Checks whether other machines can reach a node at its configured address. On Debian and Ubuntu,
 * the name of a machine resolves to 127.0.1.1 on the machine itself, and a node that listens there
 * is unreachable.
 */

import { isLoopback, isWildcard, normalizeHost } from "../../base/mod.ts";
import { listenHost } from "./trust.ts";
import type { Config } from "./types.ts";

/** All addresses of a name on this machine. Rejects if there is none. */
export type ResolveHost = (host: string) => Promise<readonly string[]>;

export type Reachability = {
  /** The address on which to listen instead. */
  readonly listen?: string;
  /** To be logged when the node starts. */
  readonly warning?: string;
};

const ANY_IPV4 = "0.0.0.0";
const ANY_IPV6 = "::";

export async function checkReachability(
  config: Config,
  resolve: ResolveHost,
): Promise<Reachability> {
  const { identity, address } = config.self;
  const seeds = config.cluster.seeds?.map(({ host }) => host) ?? [];
  const others = config.nodes.map((node) => node.address).concat(seeds).filter((other) =>
    !isLoopback(other) && normalizeHost(other) !== normalizeHost(address)
  );
  if (others.length === 0) return {};
  if (isWildcard(address)) {
    return {
      warning:
        `${address} is not an address to which other nodes can connect: set the address of ` +
        `${identity} to one that they can reach, and network.listen = "${address}"`,
    };
  }
  const host = listenHost(config, config.self);
  const alone = `so other nodes cannot reach ${identity}`;
  if (isLoopback(host)) {
    const isIntended = config.listen !== undefined; // for example behind a proxy on this machine
    return isIntended
      ? {}
      : { warning: `only this machine can reach ${host}, ${alone}: change its address` };
  }
  const [found, ...more] = await addressesOf(host, resolve);
  if (found === undefined || !isLoopback(found)) return {};
  const known = `${host} is ${found} on this machine`;
  if (config.listen !== undefined || !await anyElsewhere(others, resolve)) {
    return { warning: `${known}, ${alone} from elsewhere: see network.listen` };
  }
  const listen = more.find((one) => !isLoopback(one)) ??
    (found.includes(":") ? ANY_IPV6 : ANY_IPV4);
  return {
    listen,
    warning: `${known}, where other nodes cannot reach it, so ${identity} listens on ${listen}; ` +
      "network.listen chooses another address",
  };
}

/** Whether any host is on another machine. A name that does not resolve counts as such. */
async function anyElsewhere(hosts: readonly string[], resolve: ResolveHost): Promise<boolean> {
  const found = await Promise.all(hosts.map((host) => addressesOf(host, resolve)));
  return found.some((addresses) => addresses.length === 0 || !addresses.every(isLoopback));
}

async function addressesOf(host: string, resolve: ResolveHost): Promise<readonly string[]> {
  try {
    return await resolve(host);
  } catch {
    return [];
  }
}
