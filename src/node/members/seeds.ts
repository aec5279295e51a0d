/** Seeds: names under which members may be found. They say where to ask, not who is a member. */

import { type Address, type Log, type Network, NetworkError } from "../../base/mod.ts";

/** A host that begins with an underscore is the name of SRV records. */
export type Seed = { readonly host: string; readonly port?: number };

const ADDRESSES_MAX = 100;

/**
 * All addresses behind a seed. They are not cached, because they change when the nodes move.
 * `usualPort` is for a seed without a port.
 */
export async function resolveSeed(
  { network, log }: { readonly network: Network; readonly log: Log },
  { host, port }: Seed,
  usualPort: number,
): Promise<Address[]> {
  try {
    const addresses = host.startsWith("_")
      ? await network.resolveService?.(host) ?? []
      : (await network.resolve?.(host) ?? [host]).map((host) => ({
        host,
        port: port ?? usualPort,
      }));
    return addresses.slice(0, ADDRESSES_MAX);
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error;
    log.debug("seed not resolved", { reason: error.reason });
    return [];
  }
}
