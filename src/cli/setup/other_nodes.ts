/** Finds another node on this machine, beside which `keva init` would make a second cluster. */

import { hostAndPort, shellPath } from "../../base/mod.ts";
import { USUAL_DATA } from "../../config/mod.ts";
import { ownerName } from "../../storage/mod.ts";
import type { Context } from "../context.ts";
import { CommandError } from "../error.ts";
import { DEV_CONFIG_FILE } from "../config/dev_config.ts";
import { readInitNote } from "./init_note.ts";
import { isInUse, outerAddresses, type PortPair, USUAL_PORTS } from "./new_address.ts";
import { onDisk } from "./new_node.ts";

const REMEDY = 'add a node to its cluster with "keva join", or give --listen with other ports ' +
  "for a second cluster";

/**
 * Looks at the usual ports up to the `chosen` ones. A node tells strangers nothing about itself, so
 * it is known by having both ports of a pair.
 */
export async function refuseRunningNode(
  context: Context,
  { listen, chosen }: { readonly listen: string; readonly chosen: PortPair },
): Promise<void> {
  const hosts = new Set([listen, ...outerAddresses(context).map(({ host }) => host), "127.0.0.1"]);
  for (let step = 0; USUAL_PORTS.peerPort + step <= chosen.peerPort; step++) {
    const [peerPort, userPort] = [USUAL_PORTS.peerPort + step, USUAL_PORTS.userPort + step];
    for (const host of hosts) {
      if (!await isInUse(context, host, peerPort) || !await isInUse(context, host, userPort)) {
        continue;
      }
      throw new CommandError(
        `a node seems to run on this machine, at ${hostAndPort(host, userPort)}; ${REMEDY}`,
      );
    }
  }
}

/** Looks at the usual data directories. Those of `keva dev` are only for trying things. */
export function refuseStoppedNode(context: Context): void {
  const { disk } = context.ports;
  const found = onDisk(() => {
    const hasDev = disk.exists(DEV_CONFIG_FILE);
    return disk.list(USUAL_DATA).map((name) => `${USUAL_DATA}/${name}`).find((path) =>
      ownerName(context.ports, path) !== undefined &&
      (!hasDev || readInitNote(context, path) !== undefined)
    );
  });
  if (found === undefined) return;
  throw new CommandError(
    `${found} has the data of a node; start it with "keva serve -w ${shellPath(found)}", ${REMEDY}`,
  );
}
