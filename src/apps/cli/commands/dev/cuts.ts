/**
 * Simulates network partitions in `keva dev`. Each node has a "cuts file" with the ports that it
 * must not reach. The node enforces this itself, because a firewall would need root.
 */

import { type Connection, type Network, NetworkError, type Timer } from "../../../../base/mod.ts";
import { readTextFile } from "../../../../server/host/mod.ts";
import type { Context } from "../../context.ts";

const POLL_MS = 50;

/** A network that cannot reach the ports listed in `file`. It polls the file until `cancel`. */
export function partitionableNetwork(context: Context, file: string): Network & Timer {
  const { network, clock } = context.ports;
  const open = new Map<Connection, number>();
  const cutPorts = () => readTextFile(context, file)?.split(" ").map(Number) ?? [];
  const timer = clock.every(POLL_MS, () => {
    const cut = cutPorts();
    for (const [connection, port] of open) if (cut.includes(port)) connection.close();
  });
  return {
    ...network,
    async dial(address, timeoutMs) {
      if (cutPorts().includes(address.port)) {
        throw new NetworkError("unreachable", 'the link is cut until "keva dev heal"');
      }
      const connection = await network.dial(address, timeoutMs);
      const close = connection.close.bind(connection);
      open.set(connection, address.port);
      connection.close = () => {
        open.delete(connection);
        close();
      };
      return connection;
    },
    cancel: () => timer.cancel(),
  };
}
