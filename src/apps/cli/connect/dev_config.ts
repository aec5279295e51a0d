/** The configuration of `keva dev`. The first run writes it into the data directory. */

import { CommandError, type NodeLocation } from "../../../base/mod.ts";
import {
  type ClusterConfig,
  DEFAULT_DATA_ROOT,
  type NodeConfig,
  originText,
} from "../../../server/config/mod.ts";
import { CONFIG_FILE, readConfig, writeTextFile } from "../../../server/host/mod.ts";
import type { Context } from "../context.ts";

export const DEV_DIRECTORY = DEFAULT_DATA_ROOT;

const NODES_DEFAULT = 3;
const PORT_DEFAULT = 3801;
/** The difference between the port for clients and the port for other nodes. */
const PEER_PORT_OFFSET = 10;

export type DevOptions = {
  readonly nodes?: number | undefined;
  readonly port?: number | undefined;
  readonly data: string;
};

export type DevCluster = {
  readonly data: string;
  readonly configFile: string;
  readonly config: ClusterConfig;
};

export type DevPorts = Pick<NodeConfig, "address" | "userPort" | "peerPort">;

export type DevNode = NodeConfig & {
  /** The index of the node in the order in which the nodes were created. */
  readonly position: number;
  readonly configFile: string;
  readonly directory: string;
  /** The file with the ports that this node must not reach, to simulate a partition. */
  readonly cutsFile: string;
};

/**
 * Reads the configuration in the data directory, or writes a new one. `checkPorts` comes before
 * that, because commands in this directory would take a cluster that never ran for a real one.
 */
export async function prepareDevCluster(
  context: Context,
  { checkPorts, ...options }: DevOptions & {
    checkPorts(nodes: readonly DevPorts[]): Promise<void>;
  },
): Promise<DevCluster> {
  const configFile = `${options.data}/${CONFIG_FILE}`;
  const isNew = !context.ports.disk.exists(configFile);
  const founders = isNew ? undefined : readConfig(context, { configFile }).config.nodes;
  const nodes = founders?.length ?? options.nodes ?? NODES_DEFAULT;
  if (options.nodes !== undefined && options.nodes !== nodes) {
    throw new CommandError(
      `${options.data} has the data of ${nodes} nodes, not of ${options.nodes}; leave out --nodes, ` +
        `or choose another directory with --data`,
    );
  }
  const isMoved = options.port !== undefined && options.port !== founders?.[0]?.userPort;
  if (isMoved && context.ports.disk.exists(addedConfig(options.data, nodes))) {
    throw new CommandError("the added nodes of this cluster keep their ports; leave out --port");
  }
  if (isNew || options.port !== undefined) {
    const planned = Array.from({ length: nodes }, (_, at) => {
      const userPort = (options.port ?? PORT_DEFAULT) + at;
      return { address: "127.0.0.1", userPort, peerPort: userPort + PEER_PORT_OFFSET };
    });
    await checkPorts(planned);
    await writeTextFile(context, configFile, devConfig(planned));
  }
  const loaded = readConfig(context, { configFile });
  if (loaded.config.tls !== undefined) {
    const [key, names] = loaded.config.tls.authority === undefined
      ? ["certificate", "tls.certificate and tls.private_key"]
      : ["authority", "tls.authority"];
    throw new CommandError(
      `"keva dev" does not support TLS, because only this machine can reach its nodes: remove ` +
        `${names} (${originText(loaded.origin(["tls", key]))})`,
    );
  }
  const cluster = { data: options.data, configFile, config: loaded.config };
  await checkPorts(devNodes(context, cluster));
  return cluster;
}

function devConfig(nodes: readonly DevPorts[]): string {
  let text =
    "# Written by keva dev. Settings may be added here; keva.toml.example explains them.\n";
  for (const [i, { address, userPort, peerPort }] of nodes.entries()) {
    text += `
[[node]]
identity = "host${i + 1}"
address = "${address}"
keva_port = "${peerPort}"
user_port = "${userPort}"
wait_time = "1"
`;
  }
  return text;
}

/** The initial and the added nodes, without those that were removed. */
export function devNodes(context: Context, cluster: DevCluster): DevNode[] {
  const { disk } = context.ports;
  return everyNode(context, cluster).filter((node) => !disk.exists(removalMark(node)));
}

/** Chooses a name and ports for a new node that no present or removed node has used. */
export function allocateDevNode(
  context: Context,
  cluster: DevCluster,
): { readonly name: string; readonly directory: string; readonly location: NodeLocation } {
  const nodes = everyNode(context, cluster);
  const taken = nodes.flatMap(({ userPort, peerPort }) => [userPort, peerPort]);
  let userPort = Math.min(...nodes.map((node) => node.userPort));
  while (taken.includes(userPort) || taken.includes(userPort + PEER_PORT_OFFSET)) userPort++;
  const name = `host${nodes.length + 1}`;
  const location = { host: "127.0.0.1", userPort, peerPort: userPort + PEER_PORT_OFFSET };
  return { name, directory: `${cluster.data}/${name}`, location };
}

export async function markDevNodeRemoved(context: Context, node: DevNode): Promise<void> {
  const mark = removalMark(node);
  if (context.ports.disk.exists(mark)) return;
  await writeTextFile(context, mark, "keva dev does not start this node, which was removed.\n");
}

function removalMark({ directory }: DevNode): string {
  return `${directory}/removed`;
}

/** All nodes, also removed ones. Each added node has its own configuration in its directory. */
function everyNode(context: Context, { data, configFile, config }: DevCluster): DevNode[] {
  const nodes = config.nodes.map((node) => ({ ...node, configFile }));
  while (true) {
    const configFile = addedConfig(data, nodes.length);
    if (!context.ports.disk.exists(configFile)) break;
    const [node] = readConfig(context, { configFile }).config.nodes as [NodeConfig];
    nodes.push({ ...node, configFile });
  }
  return nodes.map((node, position) => {
    const directory = `${data}/${node.identity}`;
    return { ...node, position, directory, cutsFile: `${directory}.cuts` };
  });
}

function addedConfig(data: string, position: number): string {
  return `${data}/host${position + 1}/${CONFIG_FILE}`;
}
