/** What `keva init` and `keva join` both set up for a node: name, directory and configuration. */

import { stringify } from "smol-toml";
import { readPolicyFiles } from "../../../model/access/mod.ts";
import {
  CommandError,
  DiskError,
  type DiskLock,
  isNodeName,
  isSameLocation,
  isWildcard,
  NODE_NAME_RULE,
  type NodeLocation,
  normalizeHost,
  orThrow,
  shellWord,
  usageError,
} from "../../../base/mod.ts";
import {
  type Config,
  EMPTY_AUTHORIZED_KEYS_PATH,
  listenAddresses,
  type LoadedConfig,
  settings,
} from "../../config/mod.ts";
import {
  type HostContext,
  nodeHostAndPorts,
  parseConfig,
  readConfig,
  readTlsCredentials,
} from "../../host/mod.ts";
import { portUnavailableReason } from "./address.ts";

/** The flags that `keva init` and `keva join` share. */
export type NewNodeFlags = {
  readonly nodeIdentity?: string | undefined;
  readonly address?: string | undefined;
  readonly listen?: NodeLocation | undefined;
  readonly workingDirectory?: string | undefined;
  readonly set: readonly string[];
};

export type NewNode = { readonly name: string; readonly location: NodeLocation };

/** The settings of a new cluster. */
export const SECURE_SETTINGS = {
  "cluster.may_found": "false",
  "keys.authorized_keys": EMPTY_AUTHORIZED_KEYS_PATH,
  "tls.authority": "cluster",
  "access.clients": "authenticated",
};

/** The name of the node from the flag or the variable. */
export function newNodeNameFromFlagOrEnv(
  context: HostContext,
  flags: NewNodeFlags,
): string | undefined {
  const name = flags.nodeIdentity ?? context.env["KEVA_NODE_IDENTITY"];
  if (name === undefined || isNodeName(name)) return name;
  throw usageError(`the name of a node must be ${NODE_NAME_RULE}`);
}

/** The host name, with a suffix such as `-2` if `number` is above 1. */
export function defaultNodeName(context: HostContext, number = 1): string {
  const suffix = number === 1 ? "" : `-${number}`;
  const name = context.hostname().slice(0, 64 - suffix.length) + suffix;
  if (isNodeName(name)) return name;
  throw usageError(`the host name is not ${NODE_NAME_RULE}; name this node with --node-identity`);
}

/**
 * Locks the directory against other runs of `keva init` and `keva join`. A node's own `LOCK` file
 * is not enough, because it is released between their steps. Null if either lock is held.
 */
export function tryLockForSetup(
  { ports: { disk } }: HostContext,
  directory: string,
): DiskLock | null {
  return withDataDirectoryErrors(() => {
    disk.makeDirectory(directory);
    const own = disk.lock(`${directory}/setup.lock`);
    if (!own.ok) return null;
    const data = disk.lock(`${directory}/LOCK`);
    (data.ok ? data : own).value.release();
    return data.ok ? own.value : null;
  });
}

/** Like {@link tryLockForSetup}, but throws {@link CommandError} if the directory is in use. */
export function lockForSetup(context: HostContext, directory: string): DiskLock {
  const lock = tryLockForSetup(context, directory);
  if (lock === null) throw directoryInUseError(directory);
  return lock;
}

export function directoryInUseError(directory: string): CommandError {
  return new CommandError(
    `${directory} is in use by another process, so its node runs already and nothing was changed; ` +
      "another node needs its own --node-identity and --working-directory",
  );
}

/** Turns a failure of the disk into a {@link CommandError}. */
export function withDataDirectoryErrors<T>(act: () => T): T {
  try {
    return act();
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    const cure = error.code === "denied" && error.operation === "make directory"
      ? `let root make it with "install -d -m 700 -o USER ${shellWord(error.path)}", where USER ` +
        "runs the node, or choose"
      : error.code === "denied"
      ? "run the command as the user who owns it, or choose"
      : "choose";
    throw new CommandError(
      `cannot use ${error.path}: ${error.reason}; ${cure} another --working-directory`,
    );
  }
}

/** The first node of a configuration file. Undefined if there is no such file. */
export function firstNodeInConfig(context: HostContext, configFile: string): NewNode | undefined {
  if (!withDataDirectoryErrors(() => context.ports.disk.exists(configFile))) return undefined;
  const [node] = readConfig(context, { configFile }).config.nodes;
  return node && { name: node.identity, location: nodeHostAndPorts(node) };
}

export type NewNodeConfigOptions = NewNode & {
  readonly path: string;
  /** The comment at the top of the file. */
  readonly header: string;
  /** The values to write, keyed by setting names such as `cluster.name`. */
  readonly values: Readonly<Record<string, string>>;
  readonly set: readonly string[];
};

/** A `keva.toml` that lists only this node, and has the settings from `set` and variables. */
export function generateNodeConfig(
  context: HostContext,
  config: NewNodeConfigOptions,
): { readonly loaded: LoadedConfig; readonly text: string } {
  const { path, set, values } = config;
  // This variable is not saved, or the node could found a second cluster after losing its data.
  const { KEVA_CLUSTER_MAY_FOUND: _, ...env } = context.env;
  const draft = { path, text: configText(config, values) };
  const { origin, value } = parseConfig({ ...context, env }, draft, set);
  const given = settings().filter(({ path }) => origin(path).kind !== "default");
  const text = configText(config, {
    ...Object.fromEntries(given.map(({ name, path }) => [name, value(path)])),
    wait_time: values["wait_time"] && Number(values["wait_time"]),
  });
  return { loaded: parseConfig(context, { path, text }, set), text };
}

function configText(
  { header, name, location }: NewNodeConfigOptions,
  values: Readonly<Record<string, unknown>>,
): string {
  const tables: Record<string, unknown> = {};
  for (const { name, path: [table = "", key] } of settings()) {
    const value = values[name];
    if (value === undefined) continue;
    tables[table] = key === undefined ? value : { ...tables[table] as object, [key]: value };
  }
  const node = {
    identity: name,
    address: location.host,
    keva_port: location.peerPort,
    user_port: location.userPort,
    wait_time: values["wait_time"],
  };
  return `${header}# Other members and all public keys are in the cluster's member list.\n` +
    `# keva.toml.example explains all settings.\n\n${stringify({ ...tables, node: [node] })}`;
}

/** Refuses flags that contradict the configuration of an earlier run. */
export function checkAddressFlags({ self }: Config, flags: NewNodeFlags, configFile: string): void {
  const { listen, address } = flags;
  const differs = listen !== undefined
    ? !isSameLocation(listen, nodeHostAndPorts(self))
    : address !== undefined && normalizeHost(address) !== normalizeHost(self.address);
  if (!differs) return;
  throw usageError(
    `${listen === undefined ? "--address" : "--listen"} differs from the address of ` +
      `${self.identity} in ${configFile}; leave it out, or change the address in that file`,
  );
}

/** Checks address, TLS files, policy files and client port before the node becomes a member. */
export async function checkNodeCanStart(context: HostContext, config: Config): Promise<void> {
  const { self } = config;
  if (isWildcard(self.address)) {
    throw new CommandError(
      `other nodes cannot connect to ${self.address}; give an address that they can reach, and set ` +
        `network.listen to ${self.address}`,
    );
  }
  if (config.tls !== undefined) readTlsCredentials(context, config.tls);
  orThrow(readPolicyFiles(context.ports.disk, config.access.policy));
  const { host, port } = listenAddresses(config).clients;
  const reason = await portUnavailableReason(context, host, port);
  if (reason !== null) throw new CommandError(`cannot listen for clients: ${reason}; see --listen`);
}

export type NodeStartFlags = {
  readonly configFile: string;
  readonly nodeIdentity: string;
  readonly workingDirectory: string;
  readonly set: readonly string[];
};
