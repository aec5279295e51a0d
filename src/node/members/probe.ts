/**
 * Checks that a new node can be reached at its address, before it becomes a member. While it asks
 * to join, it answers every connection to its port with the id of its data directory.
 */

import { type Address, limits, type Listener, NetworkError } from "../../base/mod.ts";
import type { Ports } from "../core/options.ts";

/**
 * Answers each connection with the id of the data directory, so that the cluster can check a
 * joining node's address. Rejects with {@link NetworkError} if it cannot listen.
 */
export function answerProbes(
  { network }: Pick<Ports, "network">,
  address: Address,
  directory: Uint8Array,
): Promise<Listener> {
  return network.listen(address, (connection) => {
    void connection.write(directory).catch(() => {}).finally(() => connection.close());
  });
}

/** Why the node with `directory` was not found at `address`; null if it was. */
export async function checkReachable(
  { network, clock }: Pick<Ports, "network" | "clock">,
  address: Address,
  directory: string,
): Promise<string | null> {
  try {
    const connection = await network.dial(address, limits.dialTimeoutMs);
    const timer = clock.after(limits.dialTimeoutMs, () => connection.close());
    const answer = new Uint8Array(directory.length / 2);
    for (let at = 0; at < answer.length;) {
      at += await connection.read(answer.subarray(at)).catch(() => null) ?? Infinity;
    }
    timer.cancel();
    connection.close();
    return answer.toHex() === directory ? null : "another program is there";
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error;
    return error.reason;
  }
}
