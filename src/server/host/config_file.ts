/** Reads the configuration for a command. */

import {
  CommandError,
  decodeTextFile,
  DiskError,
  ignoreDiskError,
  type Log,
  type NodeLocation,
  pathWarning,
} from "../../base/mod.ts";
import {
  checkReachability,
  type Config,
  configFromLegacyEnv,
  type ConfigSources,
  DEFAULT_DATA_ROOT,
  defaultDataDirectory,
  errorMessageIfYaml,
  type LegacyEnvConfig,
  listsNodes,
  loadConfig,
  type LoadedConfig,
  type NodeConfig,
  nodeConfig,
  problemText,
  requestedLogFormat,
} from "../config/mod.ts";
import type { FileReadingContext, HostContext } from "./context.ts";
import { pathFromFlagOrEnv } from "./given_path.ts";

export const CONFIG_FILE = "keva.toml";
/** The configuration that `keva dev` writes for all its nodes. */
export const DEV_CONFIG_FILE = `${DEFAULT_DATA_ROOT}/${CONFIG_FILE}`;
/** The paths of `deploy/keva.service`. */
export const SYSTEM_CONFIG_FILE = "/etc/keva/keva.toml";
export const SYSTEM_DIRECTORY = "/var/lib/keva";
const CONFIG_BYTES_MAX = 1024 * 1024;
/** After this time, a node starts without an answer from the name server. */
const RESOLVE_TIMEOUT_MS = 2_000;

export type ConfigFlags = {
  readonly configFile?: string | undefined;
  /** A file without nodes, whose settings override those of `configFile`. */
  readonly settingsFile?: string | undefined;
  readonly set?: readonly string[];
};

/** The configuration was read, but has mistakes. A missing file may still appear, but these need an operator. */
export class InvalidConfig extends CommandError {}

/** Ends a command whose user may not read the files of a node. */
export class NodeFilesDenied extends CommandError {
  constructor(path: string) {
    super(
      `this user may not read ${path}, which belongs to the node of this machine; run the command ` +
        'as root or as the node\'s user, or choose a cluster with "keva login" or --endpoints',
    );
  }
}

/**
 * Whether there is a configuration file. After `sudo -u keva`, the current directory is often one
 * that the user may not enter, which counts as empty. Throws {@link NodeFilesDenied}.
 */
export function hasConfigFile({ ports: { disk } }: HostContext, path: string): boolean {
  try {
    return disk.exists(path);
  } catch (error) {
    if (!(error instanceof DiskError) || error.code !== "denied") throw error;
    const isShutOut = ignoreDiskError(() => disk.exists(CONFIG_FILE)) === undefined;
    if (isShutOut && !path.startsWith("/")) return false;
    throw new NodeFilesDenied(path);
  }
}

/** Reads and checks the configuration. Throws {@link CommandError} with a line for each problem. */
export function readConfig(context: FileReadingContext, flags: ConfigFlags): LoadedConfig {
  const path = configPath(context, flags);
  const file = dkv(context, flags)?.file ?? { path, text: readText(context, path) };
  const settingsFile = flags.settingsFile === undefined
    ? undefined
    : { path: flags.settingsFile, text: readText(context, flags.settingsFile) };
  return checked({ file, settingsFile, env: context.env, set: flags.set ?? [] });
}

/** Whether `path` leads to the same place as the absolute path `target`. */
export function leadsTo({ ports: { disk } }: HostContext, path: string, target: string): boolean {
  const real = (one: string) => ignoreDiskError(() => disk.resolve?.(one).path) ?? one;
  return real(path.replace(/(?<=.)\/+$/, "")) === real(target);
}

/** The files that {@link readConfig} reads. */
export function configPaths(context: FileReadingContext, flags: ConfigFlags): string[] {
  return [configPath(context, flags), flags.settingsFile ?? []].flat();
}

/** False for a file that has only settings. Throws {@link CommandError} if it cannot be read. */
export function fileListsNodes(context: FileReadingContext, path: string): boolean {
  return listsNodes(readText(context, path));
}

/** Checks the text of a configuration, and combines it with variables and flags. */
export function parseConfig(
  context: FileReadingContext,
  file: ConfigSources["file"],
  set: readonly string[],
): LoadedConfig {
  return checked({ file, env: context.env, set });
}

function checked(sources: ConfigSources): LoadedConfig {
  const loaded = loadConfig(sources);
  if (!loaded.ok) throw new InvalidConfig(loaded.error.map(problemText).join("\n"));
  return loaded.value;
}

/** Opens a log for use before the configuration is validated, in the configured log format. */
export function openStartupLog(context: HostContext, flags: ConfigFlags): Log {
  const path = flags.configFile ?? context.env["KEVA_CONFIG_FILE"] ?? CONFIG_FILE;
  let text = "";
  try {
    text = readText(context, path);
  } catch {
    // `readConfig` reads the file again and reports the error.
  }
  const sources = { file: { path, text }, env: context.env, set: flags.set ?? [] };
  return context.openLog({ level: "info", format: requestedLogFormat(sources) });
}

export function configPath(context: FileReadingContext, flags: ConfigFlags): string {
  return configFileFromFlagOrEnv(context, flags) ?? CONFIG_FILE;
}

export function configFileFromFlagOrEnv(
  context: FileReadingContext,
  { configFile }: ConfigFlags,
): string | undefined {
  const variable = "KEVA_CONFIG_FILE";
  return pathFromFlagOrEnv(context, { flag: "--config-file", given: configFile, variable });
}

/** The flags that choose a configuration, one of its nodes, and the data directory of that node. */
export type NodeSelectionFlags = ConfigFlags & {
  readonly nodeIdentity?: string | undefined;
  readonly workingDirectory?: string | undefined;
};

/**
 * Returns flags that select the `keva.toml` in the data directory, or undefined if it is not used.
 * If `keva init` or `keva join` wrote it, it is used unless the usual configuration file lists this
 * node. Otherwise it is used only if no other file exists or is named. A file that lists no
 * node adds its settings if it is named or is that of the service. The `keva.toml` of the current
 * directory never does, because anybody may have put it there.
 */
export function flagsForDataDirectoryConfig(
  context: HostContext,
  flags: NodeSelectionFlags,
): NodeSelectionFlags | undefined {
  const { disk } = context.ports;
  const given = identityFromFlagOrEnv(context, flags);
  const identity = given ?? context.hostname();
  try {
    const directory = dataDirectoryFromFlagOrEnv(context, flags) ?? defaultDataDirectory(identity);
    const configFile = `${directory}/${CONFIG_FILE}`;
    if (!disk.exists(configFile) || dkv(context, flags) !== null) return undefined;
    const other = configPath(context, flags);
    const hasOther = other === CONFIG_FILE ? hasConfigFile(context, other) : disk.exists(other);
    const settingsFile = settingsFileFor(context, directory, flags);
    const hasNodes = hasOther && fileListsNodes(context, other);
    const listed = hasNodes ? readConfig(context, flags).config.nodes : [];
    if (listed.some((node) => node.identity === identity)) return undefined;
    const { cluster, nodes } = readConfig(context, { ...flags, configFile }).config;
    const isWritten = cluster.mayFound === false;
    const isOverruled = hasOther || configFileFromFlagOrEnv(context, flags) !== undefined;
    if (!isWritten && isOverruled && settingsFile === undefined) return undefined;
    const isFirst = (isWritten || nodes.length === 1) &&
      !nodes.some((one) => one.identity === identity);
    const own = isFirst ? nodes[0]?.identity : undefined;
    const flagsOfNode = { configFile, nodeIdentity: given ?? own, workingDirectory: directory };
    return settingsFile === undefined ? flagsOfNode : { ...flagsOfNode, settingsFile };
  } catch (error) {
    if (error instanceof DiskError) return undefined; // reported when the node needs the file
    throw error;
  }
}

function settingsFileFor(
  context: HostContext,
  directory: string,
  flags: ConfigFlags,
): string | undefined {
  const path = configFileFromFlagOrEnv(context, flags) ??
    (leadsTo(context, directory, SYSTEM_DIRECTORY) ? SYSTEM_CONFIG_FILE : undefined);
  const isThere = path !== undefined && ignoreDiskError(() => context.ports.disk.exists(path));
  return isThere && !fileListsNodes(context, path) ? path : undefined;
}

/** The configuration of the node that this process runs. */
export function selectNodeConfig(
  context: HostContext,
  loaded: LoadedConfig,
  flags: NodeSelectionFlags,
): Config {
  const config = nodeConfig(loaded, {
    identity: identityFromFlagOrEnv(context, flags) ?? context.hostname(),
    workingDirectory: dataDirectoryFromFlagOrEnv(context, flags),
  });
  if (!config.ok) throw new CommandError(problemText(config.error));
  return config.value;
}

export function nodeHostAndPorts({ address: host, peerPort, userPort }: NodeConfig): NodeLocation {
  return { host, peerPort, userPort };
}

/**
 * Changes `listen` if the node's name resolves to a loopback address, which other machines cannot
 * reach. The warnings are about the node's address and its directory.
 */
export async function withReachableListenAddress(
  context: HostContext,
  config: Config,
): Promise<{ readonly config: Config; readonly warnings: readonly string[] }> {
  const { listen, warning } = await checkReachability(config, (host) => resolveHost(context, host));
  const doubt = pathWarning(config.workingDirectory);
  return {
    config: listen === undefined ? config : { ...config, listen },
    warnings: [warning ?? [], doubt === null ? [] : `the working directory ${doubt}`].flat(),
  };
}

/** Looks up the addresses of `host`. Rejects if it has none, or if DNS does not answer in time. */
export function resolveHost(
  { ports: { network, clock } }: HostContext,
  host: string,
): Promise<string[]> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(RESOLVE_TIMEOUT_MS, () => reject(new Error(`no answer on ${host}`)));
    const found = network.resolve?.(host) ?? Promise.resolve([]);
    found.then(resolve, reject).finally(() => timer.cancel());
  });
}

/** The node's name from a flag or variable. If undefined, callers use the host name. */
export function identityFromFlagOrEnv(
  context: HostContext,
  flags: NodeSelectionFlags,
): string | undefined {
  return flags.nodeIdentity ?? context.env["KEVA_NODE_IDENTITY"] ?? dkv(context, flags)?.identity;
}

export function dataDirectoryFromFlagOrEnv(
  context: HostContext,
  flags: NodeSelectionFlags,
): string | undefined {
  const isOld = context.env["KEVA_WORKING_DIRECTORY"] === undefined &&
    dkv(context, flags) !== null;
  const variable = isOld ? "DKV_DB_PATH" : "KEVA_WORKING_DIRECTORY";
  const { workingDirectory: given } = flags;
  const path = pathFromFlagOrEnv(context, { flag: "--working-directory", given, variable });
  if (path !== undefined && given === undefined) checkNoQuotedDirectory(context, path, variable);
  return path;
}

/**
 * Throws if a directory named `path` in quotes exists. The first release kept the quotes around a
 * variable's value, so its data may be there, and the node would start without that data.
 */
function checkNoQuotedDirectory(
  { ports: { disk } }: HostContext,
  path: string,
  variable: string,
): void {
  const quoted = [`"${path}"`, `'${path}'`].find((name) => disk.exists(name));
  if (quoted === undefined) return;
  throw new CommandError(
    `${variable}: there is a directory ${quoted} with quotes in its name, which may have this ` +
      `node's data; rename it to ${path} if so, and otherwise to something else`,
  );
}

/** Whether the variables of dkv take the place of a configuration file. */
export function hasLegacyEnv(context: FileReadingContext, flags: ConfigFlags): boolean {
  return dkv(context, flags) !== null;
}

/** The configuration from the variables of dkv, a store that Keva replaces, if no file is named. */
function dkv(context: FileReadingContext, flags: ConfigFlags): LegacyEnvConfig | null {
  if (configFileFromFlagOrEnv(context, flags) !== undefined) return null;
  const start = configFromLegacyEnv(context.env);
  if (!start.ok) throw new CommandError(problemText(start.error));
  return start.value;
}

function readText(context: FileReadingContext, path: string): string {
  const bytes = readFile(context, path);
  const text = decodeTextFile(bytes);
  if (text.ok) return text.value;
  // If the file is YAML, the error says that instead, because fixing the encoding would not help.
  throw new InvalidConfig(
    `${path}: ${errorMessageIfYaml(new TextDecoder().decode(bytes)) ?? text.error}`,
  );
}

function readFile(context: FileReadingContext, path: string): Uint8Array {
  try {
    return context.ports.disk.read(path, CONFIG_BYTES_MAX);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    const doubt = error.code === "missing" ? pathWarning(path) : null;
    if (doubt !== null) {
      throw new CommandError(`the configuration file is missing; its name ${doubt}`);
    }
    const cure = error.code === "missing"
      ? 'there is no such file; make a cluster with "keva init", name a file with --config-file, or ' +
        "copy keva.toml.example and adapt it"
      : `it cannot be read: ${error.reason}`;
    throw new CommandError(`${path}: ${cure}`);
  }
}
