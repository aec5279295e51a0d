/** Finds the configuration and the name of the node that a data directory belongs to. */

import type { Config, LoadedConfig } from "../../../server/config/mod.ts";
import {
  dataDirectoryFromFlagOrEnv,
  flagsForDataDirectoryConfig,
  identityFromFlagOrEnv,
  type NodeSelectionFlags,
  readConfig,
  selectNodeConfig,
} from "../../../server/host/mod.ts";
import { readOwnerNodeName } from "../../../storage/mod.ts";
import type { Context } from "../context.ts";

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
