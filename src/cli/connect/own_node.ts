/** Finds the configuration and the name of the node that a data directory belongs to. */

import { hostAndPort } from "../../base/mod.ts";
import { AUTHORITY_FILE, type Config, type LoadedConfig } from "../../config/mod.ts";
import { ownerName } from "../../storage/mod.ts";
import type { Context } from "../context.ts";
import {
  configInDataDirectory,
  givenDataDirectory,
  givenIdentity,
  type NodeFlags,
  readConfig,
  selectNodeConfig,
} from "../config/config_file.ts";
import type { ConnectOptions } from "./connect.ts";
import type { TokenFlags } from "./credentials.ts";

export type OwnNode = {
  /** The given flags, with the configuration file that applies. */
  readonly flags: NodeFlags;
  readonly loaded: LoadedConfig;
  readonly config: Config;
};

export function findOwnNode(context: Context, given: NodeFlags): OwnNode {
  const flags = { ...given, ...configInDataDirectory(context, given) };
  const loaded = readConfig(context, flags);
  const lists = (name?: string) => loaded.config.nodes.some(({ identity }) => identity === name);
  const directory = givenDataDirectory(context, flags);
  const isNamed = givenIdentity(context, given) !== undefined || lists(context.hostname());
  const owner = isNamed || directory === undefined
    ? undefined
    : ownerName(context.ports, directory);
  const named = lists(owner) ? { ...flags, nodeIdentity: owner } : flags;
  return { flags, loaded, config: selectNodeConfig(context, loaded, named) };
}

type OwnAccess = Omit<ConnectOptions, "timeout"> & { readonly node: string };

/** Options to connect to the node of a data directory, with the token and `ca.pem` in there. */
export function ownNodeConnectOptions(context: Context, given: NodeFlags & TokenFlags): OwnAccess {
  const { config } = findOwnNode(context, given);
  const { self: { identity, address, userPort }, tls, workingDirectory } = config;
  const [tokenFile, cacert] = [
    `${workingDirectory}/operator.token`,
    `${workingDirectory}/${AUTHORITY_FILE}`,
  ];
  const hasAuthority = tls !== undefined && tls.certificate === "";
  return {
    node: identity,
    endpoints: `${tls === undefined ? "http" : "https"}://${hostAndPort(address, userPort)}`,
    ...config.access.clients === "authenticated" && given.token === undefined && { tokenFile },
    ...hasAuthority && { cacert },
  };
}
