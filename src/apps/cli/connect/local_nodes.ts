/** Finds the nodes of this machine by their data directories. */

import {
  catchCommandError,
  CommandError,
  DiskError,
  ignoreDiskError,
  printableText,
  usageError,
} from "../../../base/mod.ts";
import { type BackupConfig, type Config, DEFAULT_DATA_ROOT } from "../../../server/config/mod.ts";
import {
  CONFIG_FILE,
  configFileFromFlagOrEnv,
  dataDirectoryFromFlagOrEnv,
  directoryOf,
  fileListsNodes,
  flagsForDataDirectoryConfig,
  hasLegacyEnv,
  identityFromFlagOrEnv,
  leadsTo,
  NodeFilesDenied,
  type NodeSelectionFlags,
  SYSTEM_CONFIG_FILE,
  SYSTEM_DIRECTORY,
} from "../../../server/host/mod.ts";
import { readOwnerNodeName } from "../../../storage/mod.ts";
import type { Context } from "../context.ts";
import { loadLocalNodeConfig } from "./own_node.ts";

/** In a container, the data is in a folder of the volume. */
const SYSTEM_DIRECTORIES = [SYSTEM_DIRECTORY, `${SYSTEM_DIRECTORY}/data`];

/**
 * The data directories that commands use without flags: that of KEVA_WORKING_DIRECTORY, else those
 * in `./keva-data`, else that of the service. Throws {@link NodeFilesDenied}.
 */
export function localDirectories(context: Context): string[] {
  const named = dataDirectoryFromFlagOrEnv(context, {});
  if (named !== undefined) return [named];
  if (hasData(context, ".")) return ["."];
  const isNode = (path: string) => hasOwnConfig(context, path) || hasData(context, path);
  const here = (ignoreDiskError(() => context.ports.disk.list(DEFAULT_DATA_ROOT)) ?? [])
    .map((name) => `${DEFAULT_DATA_ROOT}/${name}`).filter(isNode);
  if (here.length > 0) return here;
  const system = SYSTEM_DIRECTORIES.find(isNode);
  if (system !== undefined) return [system];
  // The service's directory is empty before its first start, and after a loss of its data.
  const isConfigured = isThere(context, SYSTEM_DIRECTORY) && isCluster(context, SYSTEM_CONFIG_FILE);
  return isConfigured ? [SYSTEM_DIRECTORY] : [];
}

/** The configuration of the node that has this data directory. Undefined if none is found. */
export function nodeInDirectory(
  context: Context,
  directory: string,
  given: NodeSelectionFlags = {},
): Config | undefined {
  const flags = configFlagsFor(context, directory, given);
  if (flags === undefined) return undefined;
  const { config } = loadLocalNodeConfig(context, flags);
  // A machine may run more nodes than the one that has its host name.
  const nodeIdentity = readOwnerNodeName(context.ports, directory) ?? config.self.identity;
  if (nodeIdentity === config.self.identity) return config;
  return loadLocalNodeConfig(context, { ...flags, nodeIdentity }).config;
}

/** Like {@link nodeInDirectory}, for a directory that the user has named. */
export function nodeInNamedDirectory(context: Context, directory: string): Config {
  const config = nodeInDirectory(context, directory, { workingDirectory: directory });
  if (config !== undefined) return config;
  const name = printableText(directory);
  throw new CommandError(
    !hasData(context, directory)
      ? `${name} is not the data directory of a node; check --working-directory and ` +
        "KEVA_WORKING_DIRECTORY"
      : `the configuration of the node in ${name} was not found; name it with KEVA_CONFIG_FILE`,
  );
}

/** The data directory of the only node of this machine. Undefined if there is none. */
export function onlyLocalDirectory(context: Context): string | undefined {
  const [first, ...others] = localDirectories(context);
  if (others.length === 0) return first;
  throw severalNodesError([first as string, ...others]);
}

/** The S3 settings of this machine's node, if its backups go to this bucket. Variables win. */
export function localS3Settings(context: Context, bucket: string): BackupConfig["store"] {
  const found = catchCommandError(() => {
    const directory = onlyLocalDirectory(context);
    return directory === undefined ? undefined : nodeInDirectory(context, directory)?.backup;
  });
  const { to, store = {} } = found.ok && found.value || {};
  if (to?.kind !== "s3" || to.bucket !== bucket) return {};
  // The variables of a role say nothing about the store, and the node has them too.
  const isOfRole = (name: string) => /^AWS_(ROLE|WEB_IDENTITY|CONTAINER|EC2|STS)_|_STS$/.test(name);
  const hasVariables = Object.entries(context.outside.variables).some(([name, text]) =>
    text && !isOfRole(name)
  );
  return hasVariables ? { ...store.usesInstanceRole && { usesInstanceRole: true } } : store;
}

/** Whether a node with this data directory may not write to `path` under `deploy/keva.service`. */
export function isOutsideSandbox(workingDirectory: string, path: string): boolean {
  const isService = workingDirectory.replace(/\/+$/, "") === SYSTEM_DIRECTORY;
  return isService && /^\/(boot|efi|etc|home|root|run\/user|tmp|usr|var\/tmp)(\/|$)/.test(path);
}

export function isOfService(directory: string): boolean {
  return SYSTEM_DIRECTORIES.includes(directory);
}

/** A cluster that a command could mean, and the flag or variable that names it. */
export type Choice = { readonly what: string; readonly how: string };

export function twoClustersError(one: Choice, other: Choice): CommandError {
  return usageError(
    printableText(
      `two clusters could be meant, ${one.what} and ${other.what}; choose with ${one.how} or ${other.how}, or move away the files of one that is no longer in use`,
    ),
  );
}

export function severalNodesError(directories: readonly string[]): CommandError {
  return usageError(
    `there are several nodes here (${directories.join(", ")}); choose one with --working-directory`,
  );
}

/**
 * Completes the flags of a command that reads a node's configuration. If they select no
 * configuration file, it is that of the node of this machine.
 */
export function withLocalConfig<T extends NodeSelectionFlags>(context: Context, given: T): T {
  const flags = { ...given, ...localFlags(context, given) };
  return { ...flags, ...flagsForDataDirectoryConfig(context, flags) };
}

function localFlags(context: Context, given: NodeSelectionFlags): NodeSelectionFlags | undefined {
  const named = configFileFromFlagOrEnv(context, given);
  const path = named ?? CONFIG_FILE;
  const isMistyped = named !== undefined && named !== SYSTEM_CONFIG_FILE && !isThere(context, path);
  if (isMistyped || hasLegacyEnv(context, given)) return undefined;
  const identity = identityFromFlagOrEnv(context, given);
  const chosen = dataDirectoryFromFlagOrEnv(context, given) ??
    flagsForDataDirectoryConfig(context, given)?.workingDirectory;
  // A file that lists nodes has its default data directories, unless it lies in one itself.
  const isSelected = isCluster(context, path);
  if (isSelected && (chosen !== undefined || !hasData(context, directoryOf(path)))) {
    return undefined;
  }
  const directory = isSelected ? directoryOf(path) : chosen ?? onlyLocalDirectory(context);
  const found = directory === undefined ? undefined : configFlagsFor(context, directory, given);
  if (found === undefined) return undefined;
  const owner = readOwnerNodeName(context.ports, found.workingDirectory);
  const isOtherNode = chosen === undefined && identity !== undefined &&
    identity !== (owner ?? identity);
  return isOtherNode ? undefined : { ...found, nodeIdentity: identity ?? owner };
}

/** The flags with which the node of a directory is started. Undefined without a configuration. */
function configFlagsFor(
  context: Context,
  path: string,
  given: NodeSelectionFlags = {},
): NodeSelectionFlags & { readonly workingDirectory: string } | undefined {
  const workingDirectory = leadsTo(context, path, SYSTEM_DIRECTORY) ? SYSTEM_DIRECTORY : path;
  const directory = workingDirectory.replace(/(?<=.)\/+$/, "");
  const hasOwn = hasOwnConfig(context, directory);
  const named = configFileFromFlagOrEnv(context, given);
  if (named !== undefined || hasLegacyEnv(context, given)) {
    return { workingDirectory, configFile: named };
  }
  // The service does not read the keva.toml of the current directory, which anybody may have made.
  const isSystem = isOfService(directory);
  if (hasOwn && !isSystem) return { workingDirectory };
  const ofDev = `${directory === "." ? ".." : directoryOf(directory)}/${CONFIG_FILE}`;
  // With -w alone, `keva serve` takes only settings from the service's file, and never its nodes.
  const usesSystemFile = directory === SYSTEM_DIRECTORY && isThere(context, SYSTEM_CONFIG_FILE) &&
    (given.workingDirectory === undefined || !isCluster(context, SYSTEM_CONFIG_FILE));
  const configFile = hasOwn
    ? usesSystemFile ? SYSTEM_CONFIG_FILE : `${directory}/${CONFIG_FILE}`
    : [
      isSystem ? SYSTEM_CONFIG_FILE : [],
      isSystem && given.workingDirectory === undefined ? [] : CONFIG_FILE,
      ofDev,
    ]
      .flat().find((path) => isCluster(context, path));
  return configFile === undefined ? undefined : { workingDirectory, configFile };
}

function hasData({ ports }: Context, directory: string): boolean {
  return readOwnerNodeName(ports, directory) !== undefined;
}

/** Whether there is a configuration file at `path` that lists nodes. */
function isCluster(context: Context, path: string): boolean {
  return isThere(context, path) && fileListsNodes(context, path);
}

/** Whether a directory has a `keva.toml`. Throws {@link NodeFilesDenied}. */
function hasOwnConfig({ ports: { disk } }: Context, directory: string): boolean {
  try {
    return disk.exists(`${directory}/${CONFIG_FILE}`);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    if (error.code === "denied") throw new NodeFilesDenied(directory);
    return false; // as for a file in place of the directory
  }
}

function isThere({ ports: { disk } }: Context, path: string): boolean {
  return ignoreDiskError(() => disk.exists(path)) ?? false;
}
