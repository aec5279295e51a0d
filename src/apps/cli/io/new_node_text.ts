/** What `keva init` and `keva join` both say about their new node. */

import { hostAndPort, shellWord } from "../../../base/mod.ts";
import type { Config } from "../../../server/config/mod.ts";
import {
  CONFIG_FILE,
  configPath,
  hasConfigFile,
  SYSTEM_CONFIG_FILE,
} from "../../../server/host/mod.ts";
import { type NodeStartFlags, withDataDirectoryErrors } from "../../../server/setup/mod.ts";
import type { Context } from "../context.ts";
import { hasUnit, isServiceDirectory, START_SERVICE } from "./service_text.ts";

export function addressesText({ self: { address, peerPort, userPort } }: Config): string {
  return `Other nodes reach it at ${hostAndPort(address, peerPort)}, and clients at ` +
    `${hostAndPort(address, userPort)}.`;
}

/** The shortest command that starts the node from here. */
export function serveCommandText(context: Context, start: NodeStartFlags): string {
  const { configFile, nodeIdentity, workingDirectory } = start;
  const isOwn = configFile === `${workingDirectory}/${CONFIG_FILE}`;
  const isService = hasUnit(context) && isServiceDirectory(context, workingDirectory);
  if (isService && (isOwn || configFile === SYSTEM_CONFIG_FILE)) return START_SERVICE;
  const isFound = isOwn &&
    !withDataDirectoryErrors(() => hasConfigFile(context, configPath(context, {})));
  const file = isFound ? "" : ` -c ${shellWord(configFile)} -i ${shellWord(nodeIdentity)}`;
  return `keva serve${file} -w ${shellWord(workingDirectory)}`;
}
