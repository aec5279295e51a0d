/** What the autopilot of one replica is started with. */

import type { Address, NodeLocation, PublicKeyBytes, SecureEndpoint } from "../../base/mod.ts";
import type { MemorySettings, Ports } from "../../node/mod.ts";
import type { NodeId } from "../../consensus/raft/mod.ts";

export type AutopilotOptions = {
  readonly ports: Ports;
  readonly self: NodeId;
  readonly clusterName: string;
  readonly version: string;
  /** The data directory. */
  readonly directory: string;
  readonly storage?: MemorySettings;
  readonly location: NodeLocation;
  /** The address on which all ports of this replica listen. */
  readonly listen: string;
  /** The port on which it listens for other nodes, if that is not the one in `location`. */
  readonly listenPeerPort?: number | undefined;
  /** The DNS name that resolves to all replicas, and the port of their autopilots. */
  readonly dns: Address;
  /** The sorted names of the replicas that form a new cluster. The first one founds it. */
  readonly initialMembers: readonly NodeId[];
  readonly secret: string;
  /**
   * The previous secret, which other replicas may still have during a rotation. Used only to call
   * them.
   */
  readonly formerSecret?: string | undefined;
  readonly keys: {
    /** The public key of this replica's node. */
    readonly own: PublicKeyBytes;
    /** This function and `endpointOf` take the 32 bytes of a private key. */
    readonly publicKeyOf: (secret: Uint8Array) => PublicKeyBytes;
    readonly endpointOf: (secret: Uint8Array) => SecureEndpoint;
  };
};
