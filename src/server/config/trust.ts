/** Whether nodes and clients are authenticated, and warnings if they are not. */

import { type Address, hostAndPort, isLoopback } from "../../base/mod.ts";
import type { ClusterConfig, Config, NodeConfig, TlsConfig } from "./types.ts";

/** The file in a data directory with the cluster's CA certificates, for clients to trust. */
export const CA_CERTIFICATE_FILE = "ca.pem";

export function tlsFiles(tls: TlsConfig | undefined): string[] {
  return [tls?.certificate, tls?.privateKey, tls?.clientCa].flatMap((path) => path || []);
}

/**
 * A value for `keys.authorized_keys` that turns node keys on without listing any. The member
 * registry has all keys, and a copy in a file would go stale.
 */
export const EMPTY_AUTHORIZED_KEYS_PATH = "/dev/null";

/** Whether nodes authenticate each other by keys. */
export function usesNodeKeys({ nodes, keys }: ClusterConfig): boolean {
  return keys.authorizedKeys !== undefined || nodes.some(({ publicKeys }) => publicKeys.length > 0);
}

/** Whether the configuration is that of a node that has joined, as `keva join` writes it. */
export function isJoinedNodeConfig({ cluster, nodes }: ClusterConfig): boolean {
  return cluster.mayFound === false && nodes.length === 1 && Boolean(cluster.seeds?.length);
}

/** Whether peers get this node's key from the member registry, as after `keva init` or `join`. */
export function isNodeKeyInMemberRegistry(config: ClusterConfig): boolean {
  return isJoinedNodeConfig(config) ||
    (config.nodes.length === 1 && config.keys.authorizedKeys === EMPTY_AUTHORIZED_KEYS_PATH);
}

/**
 * How many nodes must run to found a cluster. A majority is enough by default if all are on one
 * machine, because they then lose their data together, if at all.
 */
export function bootstrapQuorum({ cluster, nodes }: ClusterConfig): "all" | "majority" {
  const isLocal = nodes.every(({ address }) => isLoopback(address));
  return cluster.bootstrap ?? (isLocal ? "majority" : "all");
}

/** Whether clients must authenticate themselves. */
export function requiresClientAuthentication({ access, tls }: ClusterConfig): boolean {
  return access.clients === "authenticated" || tls?.clientCertificates === "required";
}

/** The address on which a node listens for clients and other nodes. */
export function listenHost({ listen }: ClusterConfig, self: NodeConfig): string {
  return listen ?? self.address;
}

export function listenAddresses(
  config: ClusterConfig & Pick<Config, "self">,
): Record<"peers" | "clients", Address> {
  const { self, listenPeerPort = self.peerPort, listenClientPort = self.userPort } = config;
  const host = listenHost(config, self);
  return { peers: { host, port: listenPeerPort }, clients: { host, port: listenClientPort } };
}

/** The names under which clients may reach this node, and of which its certificate needs one. */
export function clientFacingHostNames({ self, http }: Config): [string, ...string[]] {
  return [self.address, ...http.hosts];
}

/** Warnings about missing authentication or encryption, to be logged when the node starts. */
export function securityWarnings(config: Config): string[] {
  const { self } = config;
  const open = unauthenticatedPorts(config, self);
  if (!isLoopback(listenHost(config, self))) {
    if (open === null) return config.tls === undefined ? [unencryptedWarning(config)] : [];
    return [`insecure = true: everyone who can reach ${open} can read and change everything`];
  }
  const unproven = [
    ...usesNodeKeys(config) ? [] : ["links between nodes"],
    ...requiresClientAuthentication(config) ? [] : ["clients"],
  ];
  if (unproven.length === 0) return [];
  return [`${unproven.join(" and ")} are not authenticated; only this machine can reach them`];
}

function unencryptedWarning({ self, ...config }: Config): string {
  const endpoint = hostAndPort(reachedAt(config, self), self.userPort);
  return `clients send their tokens to ${endpoint} without encryption, so anyone who can read the ` +
    "traffic can use them";
}

/** Names the node's ports that lack authentication, for a message. Null if there are none. */
export function unauthenticatedPorts(config: ClusterConfig, self: NodeConfig): string | null {
  const { userPort, peerPort } = self;
  const host = reachedAt(config, self);
  const user = hostAndPort(host, userPort);
  if (usesNodeKeys(config)) return requiresClientAuthentication(config) ? null : user;
  return requiresClientAuthentication(config)
    ? hostAndPort(host, peerPort)
    : `${user} or port ${peerPort}`;
}

/** The node's address, or, if only this machine can reach that, the one on which it listens. */
function reachedAt(config: ClusterConfig, self: NodeConfig): string {
  return isLoopback(self.address) ? listenHost(config, self) : self.address;
}

/** Advice on turning on whichever authentication is missing, of nodes or of clients. */
export function howToAuthenticate(config: ClusterConfig): string {
  const steps = [
    ...usesNodeKeys(config) ? [] : ["give the nodes keys (keva keygen)"],
    ...requiresClientAuthentication(config) ? [] : ['set access.clients = "authenticated"'],
  ];
  return steps.join(" and ");
}
