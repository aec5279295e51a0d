/** Keeps `keva init` from making a second cluster beside a node that this machine already has. */

import { CommandError, hostAndPort, shellPath } from "../../../base/mod.ts";
import { DEFAULT_DATA_ROOT } from "../../config/mod.ts";
import { DEV_CONFIG_FILE, type HostContext } from "../../host/mod.ts";
import { readOwnerNodeName } from "../../../storage/mod.ts";
import {
  DEFAULT_PORTS,
  externalAddresses,
  type PortPair,
  probeListenError,
} from "../new_node/address.ts";
import { withDataDirectoryErrors } from "../new_node/new_node.ts";
import { readInitState } from "./init_state.ts";

const OTHER_NODE_REMEDY =
  'add a node to its cluster with "keva join", or give --listen with other ports ' +
  "for a second cluster";

/**
 * Throws if a node seems to run on this machine, because `keva init` would make a second cluster.
 * Nodes do not identify themselves to strangers, so this looks for a pair of default ports that are
 * both in use, up to the `chosen` pair.
 */
export async function checkNoRunningNode(
  context: HostContext,
  { listen, chosen }: { readonly listen: string; readonly chosen: PortPair },
): Promise<void> {
  const { network } = context.ports;
  const hosts = new Set([
    listen,
    ...externalAddresses(context).map(({ host }) => host),
    "127.0.0.1",
  ]);
  for (let step = 0; DEFAULT_PORTS.peerPort + step <= chosen.peerPort; step++) {
    const [peerPort, userPort] = [DEFAULT_PORTS.peerPort + step, DEFAULT_PORTS.userPort + step];
    for (const host of hosts) {
      const isUsed = async (port: number) =>
        (await probeListenError(network, host, port))?.code === "inUse";
      if (!await isUsed(peerPort) || !await isUsed(userPort)) continue;
      const address = hostAndPort(host, userPort);
      throw new CommandError(
        `a node seems to run on this machine, at ${address}; ${OTHER_NODE_REMEDY}`,
      );
    }
  }
}

/** Throws if a default data directory has a node's data, unless it belongs to `keva dev`. */
export function checkNoStoppedNode(context: HostContext): void {
  const { disk } = context.ports;
  const found = withDataDirectoryErrors(() => {
    const hasDev = disk.exists(DEV_CONFIG_FILE);
    return disk.list(DEFAULT_DATA_ROOT).map((name) => `${DEFAULT_DATA_ROOT}/${name}`).find((path) =>
      readOwnerNodeName(context.ports, path) !== undefined &&
      (!hasDev || readInitState(context, path) !== undefined)
    );
  });
  if (found === undefined) return;
  const start = `start it with "keva serve -w ${shellPath(found)}"`;
  throw new CommandError(`${found} has the data of a node; ${start}, ${OTHER_NODE_REMEDY}`);
}
