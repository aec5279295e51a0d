/**
 * Makes the connections of links and authenticates the peers: not at all in a cluster without keys,
 * else with the keys that are authorised for each node.
 *
 * Invariant P4: in a cluster with keys, messages are exchanged only with peers that have proven a
 * key that is authorised for their identity.
 */

import {
  type Address,
  bytesEqual,
  type Connection,
  type Listener,
  type Network,
  NetworkError,
  type PublicKeyBytes,
  type SecureEndpoint,
  type SecureListener,
} from "../../base/mod.ts";
import type { NodeId } from "../raft/mod.ts";

/** The authorised keys of each node. A node has several while one replaces another. */
export type KeysByNode = ReadonlyMap<NodeId, readonly PublicKeyBytes[]>;

export type ListenHandlers = {
  /** `key` is the authenticated key of the other side; null without keys. */
  readonly accept: (connection: Connection, key: PublicKeyBytes | null) => void;
  readonly refused: (remote: Address, reason: string) => void;
};

/** `key` is the authenticated key of the other side; null without keys. */
export type PeerConnection = {
  readonly connection: Connection;
  readonly key: PublicKeyBytes | null;
};

export interface Transport {
  listen(address: Address, handlers: ListenHandlers): Promise<Listener>;
  /** Connects to `address`, where one of `peers` is expected. */
  dial(peers: readonly NodeId[], address: Address, timeoutMs: number): Promise<PeerConnection>;
  /** Returns why `key` is not authorised for the node `id`, or null if it is. */
  checkKey(id: NodeId, key: PublicKeyBytes | null): string | null;
  /** The authorised keys of all nodes. Undefined in a cluster without keys. */
  readonly authorised: KeysByNode | undefined;
  /** Replaces the authorised keys. Keys in `guests` allow only one-off requests, as for a join. */
  authorise(authorised: KeysByNode, guests: readonly PublicKeyBytes[]): void;
}

export class PlainTransport implements Transport {
  readonly authorised = undefined;
  readonly #network: Network;

  constructor(network: Network) {
    this.#network = network;
  }

  listen(address: Address, { accept }: ListenHandlers): Promise<Listener> {
    return this.#network.listen(address, (connection) => accept(connection, null));
  }

  async dial(
    _peers: readonly NodeId[],
    address: Address,
    timeoutMs: number,
  ): Promise<PeerConnection> {
    return { connection: await this.#network.dial(address, timeoutMs), key: null };
  }

  checkKey(): null {
    return null;
  }

  authorise(): void {}
}

export class KeyedTransport implements Transport {
  readonly #endpoint: SecureEndpoint;
  readonly #self: NodeId;
  #authorised: KeysByNode;
  #guests: readonly PublicKeyBytes[] = [];
  #listener: SecureListener | undefined;

  constructor(options: { endpoint: SecureEndpoint; self: NodeId; authorised: KeysByNode }) {
    this.#endpoint = options.endpoint;
    this.#self = options.self;
    this.#authorised = options.authorised;
  }

  get authorised(): KeysByNode {
    return this.#authorised;
  }

  async listen(address: Address, handlers: ListenHandlers): Promise<Listener> {
    const options = { trusted: this.#trusted(), ...handlers };
    return this.#listener = await this.#endpoint.listen(address, options);
  }

  /** Dials with each authorised key of `peers` until one fits, beginning with the newest. */
  async dial(
    peers: readonly NodeId[],
    address: Address,
    timeoutMs: number,
  ): Promise<PeerConnection> {
    let wrong = new NetworkError("denied", `no key is authorised for ${peers.join(", ")}`);
    for (const key of peers.flatMap((peer) => this.#authorised.get(peer) ?? []).reverse()) {
      try {
        return { connection: await this.#endpoint.dial(address, timeoutMs, key), key };
      } catch (error) {
        if (!(error instanceof NetworkError && error.code === "denied")) throw error;
        wrong = error;
      }
    }
    throw wrong;
  }

  checkKey(id: NodeId, key: PublicKeyBytes | null): string | null {
    const keys = this.#authorised.get(id) ?? [];
    if (key !== null && keys.some((one) => bytesEqual(one, key))) return null;
    return `the key is not authorised for ${id} at ${this.#self}`;
  }

  authorise(authorised: KeysByNode, guests: readonly PublicKeyBytes[]): void {
    this.#guests = guests;
    this.#authorised = authorised;
    this.#listener?.trust(this.#trusted());
  }

  /** The keys that may connect. Whose key it is gets checked later, by `checkKey`. */
  #trusted(): PublicKeyBytes[] {
    const others = [...this.#authorised].filter(([id]) => id !== this.#self);
    return [...others.flatMap(([, keys]) => keys), ...this.#guests];
  }
}
