/** Finds the configuration and the name of the node that a data directory belongs to. */

import { hostAndPort } from "../../base/mod.ts";
import { CA_CERTIFICATE_FILE, type Config, type LoadedConfig } from "../../config/mod.ts";
import { readOwnerNodeName } from "../../storage/mod.ts";
import type { Context } from "../context.ts";
import {
  dataDirectoryFromFlagOrEnv,
  flagsForDataDirectoryConfig,
  identityFromFlagOrEnv,
  type NodeSelectionFlags,
  readConfig,
  selectNodeConfig,
} from "../config/config_file.ts";
import type { ConnectOptions } from "./connect.ts";
import type { TokenFlags } from "./credentials.ts";

export type LocalNodeConfig = {
  /** The given flags, with the configuration file that applies. */
  readonly flags: NodeSelectionFlags;
  readonly loaded: LoadedConfig;
  readonly config: Config;
};

export function loadLocalNodeConfig(context: Context, given: NodeSelectionFlags): LocalNodeConfig {
  const flags = { ...given, ...flagsForDataDirectoryConfig(context, given) };
  const loaded = readConfig(context, flags);
  const lists = (name?: string) => loaded.config.nodes.some(({ identity }) => identity === name);
  const directory = dataDirectoryFromFlagOrEnv(context, flags);
  const isNamed = identityFromFlagOrEnv(context, given) !== undefined || lists(context.hostname());
  const owner = isNamed || directory === undefined
    ? undefined
    : readOwnerNodeName(context.ports, directory);
  const named = lists(owner) ? { ...flags, nodeIdentity: owner } : flags;
  return { flags, loaded, config: selectNodeConfig(context, loaded, named) };
}

type OwnAccess = Omit<ConnectOptions, "timeout"> & { readonly node: string };

/** Options to connect to the node of a data directory, with the token and `ca.pem` in there. */
export function localNodeConnectOptions(
  context: Context,
  given: NodeSelectionFlags & TokenFlags,
): OwnAccess {
  const { config } = loadLocalNodeConfig(context, given);
  const { self: { identity, address, userPort }, tls, workingDirectory } = config;
  const [tokenFile, cacert] = [
    `${workingDirectory}/operator.token`,
    `${workingDirectory}/${CA_CERTIFICATE_FILE}`,
  ];
  const hasAuthority = tls !== undefined && tls.certificate === "";
  return {
    node: identity,
    endpoints: `${tls === undefined ? "http" : "https"}://${hostAndPort(address, userPort)}`,
    ...config.access.clients === "authenticated" && given.token === undefined && { tokenFile },
    ...hasAuthority && { cacert },
  };
}
