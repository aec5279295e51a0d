/** The options of `KevaNode.open`, for nodes that are embedded in another program. */

import type { Log, Network, Result } from "../base/mod.ts";
import {
  type Config,
  type ConfigProblem,
  loadConfig,
  nodeConfig,
  problemText,
  securityWarnings,
  tlsFiles,
  usesNodeKeys,
} from "./config/mod.ts";
import type { KevaNodeOptions } from "./options.ts";
import { MemoryNetwork } from "./memory/mod.ts";
import { realPorts } from "./platform/mod.ts";

export type OpenOptions = {
  /** The data directory of the node. It is created if it does not exist. */
  readonly directory: string;
  /** Absent: nothing is logged. */
  readonly log?: Log;
} & (Alone | OneOfMany);

/** A cluster of one node. */
type Alone = {
  /** Serve HTTP on this port of 127.0.0.1. Absent: only this program can use the node. */
  readonly port?: number;
  readonly config?: never;
};

/** A member of a configured cluster. */
type OneOfMany = {
  /** The text of `keva.toml`. */
  readonly config: string;
  /** The `identity` of this node's `[[node]]` table in `config`. */
  readonly identity: string;
  /** Serve HTTP at its `user_port`. Absent: true. */
  readonly http?: boolean;
};

/**
 * The node of a single-node cluster. Its ports exist only in memory, unless the option `port` is
 * set.
 */
const ALONE = { identity: "keva", address: "127.0.0.1", peerPort: 1, userPort: 2 };

/** Converts the options of `KevaNode.open` for `KevaNode.start`. Throws if they are invalid. */
export function embeddedOptions(options: OpenOptions): KevaNodeOptions {
  const ports = realPorts();
  const log = options.log ?? silentLog;
  if (options.config === undefined) {
    const { port, directory } = options;
    const text = configText([{ ...ALONE, userPort: port ?? ALONE.userPort }]);
    const config = configFromText(text, { identity: ALONE.identity, workingDirectory: directory });
    const inside = new MemoryNetwork(ports.clock).at(ALONE.address);
    // A single node has no peers, so its peer port is in memory. Only the client port is real.
    const network = withRealPort(inside, { real: ports.network, port });
    return { config, ports: { ...ports, network }, log, http: port !== undefined };
  }
  const { identity, directory, http = true } = options;
  const config = configFromText(options.config, { identity, workingDirectory: directory });
  if (usesNodeKeys(config) || tlsFiles(config.tls).length > 0) {
    throw new Error("a node that has keys or a certificate is started with KevaNode.start()");
  }
  for (const warning of securityWarnings(config)) log.warn(warning);
  return { config, ports, log, http };
}

/** A network in memory, except for the listener on one port. */
export function withRealPort(
  inside: Network,
  { real, port }: { real: Network; port: number | undefined },
): Network {
  return {
    ...inside,
    listen: (address, accept) => (address.port === port ? real : inside).listen(address, accept),
  };
}

type ListedNode = typeof ALONE;

/** The text of a `keva.toml` for `nodes`, without keys. */
export function configText(nodes: readonly ListedNode[], settings = ""): string {
  const tables = nodes.map(({ identity, address, peerPort, userPort }) =>
    `[[node]]\nidentity = "${identity}"\naddress = "${address}"\nkeva_port = ${peerPort}\n` +
    `user_port = ${userPort}\nwait_time = 0.2\n`
  );
  return [settings, ...tables].join("\n");
}

export function configFromText(
  text: string,
  choice: { readonly identity: string; readonly workingDirectory: string },
): Config {
  const loaded = loadConfig({ file: { path: "config", text }, env: {}, set: [] });
  const config = nodeConfig(orThrow(loaded), choice);
  return orThrow(config);
}

function orThrow<T>(result: Result<T, ConfigProblem | ConfigProblem[]>): T {
  if (result.ok) return result.value;
  throw new Error([result.error].flat().map(problemText).join("\n"));
}

/** A log that discards all messages. */
export const silentLog: Log = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  with: () => silentLog,
};
