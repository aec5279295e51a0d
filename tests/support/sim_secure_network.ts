/**
 * A SecureNetwork port over a simulated network. Both sides send their public key, and nothing is
 * proven. It tests what nodes do with the keys; other tests cover TLS.
 */

import {
  type Address,
  bytesEqual,
  type Clock,
  type Connection,
  type Network,
  NetworkError,
  type PublicKeyBytes,
  type SecureEndpoint,
  type SecureListener,
} from "../../src/base/mod.ts";

const KEY_BYTES = 32;
export const UNPROVEN = "the handshake ended without proof of an authorised key";

export type SimEndpoint = SecureEndpoint & {
  /** Replaces `use`, because there are no private keys here. */
  readonly hold: (own: PublicKeyBytes) => void;
};

/** The endpoint of the node with the key `own`. With a clock, a silent handshake times out. */
export function simEndpoint(network: Network, own: PublicKeyBytes, clock?: Clock): SimEndpoint {
  return {
    hold: (key) => void (own = key),
    use: () => Promise.reject(new Error("simulated keys have no private key; call hold() instead")),
    async listen(address, { trusted, accept, refused }): Promise<SecureListener> {
      let keys = trusted;
      const greet = async (connection: Connection): Promise<void> => {
        const key = await keyOf(connection);
        if (key !== null && keys.some((one) => bytesEqual(one, key))) {
          await connection.write(own);
          return accept(connection, key);
        }
        connection.close();
        refused(connection.remote, UNPROVEN);
      };
      const listener = await network.listen(address, (connection) => {
        void greet(connection).catch(() => refused(connection.remote, UNPROVEN));
      });
      return {
        address: listener.address,
        close: () => listener.close(),
        trust: (next) => void (keys = next),
      };
    },
    async dial(address: Address, timeoutMs: number, wanted): Promise<Connection> {
      const connection = await network.dial(address, timeoutMs);
      const timeout = clock?.after(timeoutMs, () => connection.close());
      await connection.write(own);
      const key = await keyOf(connection);
      timeout?.cancel();
      if (key !== null && bytesEqual(wanted, key)) return connection;
      connection.close();
      if (key === null) throw new NetworkError("reset", "the other side hung up");
      throw new NetworkError("denied", "it holds another key than the one that is authorised");
    },
  };
}

/** Reads the 32 bytes of the peer's key. Null if the connection ends before. */
async function keyOf(connection: Connection): Promise<PublicKeyBytes | null> {
  const key = new Uint8Array(KEY_BYTES);
  for (let at = 0; at < KEY_BYTES;) {
    const count = await connection.read(key.subarray(at));
    if (count === null) return null;
    at += count;
  }
  return key;
}
