/** Reads the configuration for a command. */

import { DiskError, type Log, pathDoubt, readableText } from "../../base/mod.ts";
import {
  type Config,
  type DkvStart,
  dkvStart,
  explainYaml,
  loadConfig,
  type LoadedConfig,
  nodeConfig,
  problemText,
  reachOf,
  type Sources,
  usualDirectory,
  wishedLogFormat,
} from "../../config/mod.ts";
import type { Context, Reading } from "../context.ts";
import { CommandError } from "../error.ts";
import { givenPath } from "../io/given_path.ts";

export const CONFIG_FILE = "keva.toml";
const CONFIG_BYTES_MAX = 1024 * 1024;
/** After this time, a node starts without an answer from the name server. */
const RESOLVE_TIMEOUT_MS = 2_000;

export type ConfigChoice = {
  readonly configFile?: string | undefined;
  readonly set?: readonly string[];
};

/** Throws {@link CommandError} with a line for each problem. */
export function readConfig(context: Reading, choice: ConfigChoice): LoadedConfig {
  const path = configPath(context, choice);
  const file = dkv(context, choice)?.file ?? { path, text: readText(context, path) };
  return parseConfig(context, file, choice.set ?? []);
}

/** Checks the text of a configuration, and combines it with variables and flags. */
export function parseConfig(
  context: Reading,
  file: Sources["file"],
  set: readonly string[],
): LoadedConfig {
  const loaded = loadConfig({ file, env: context.env, set });
  if (!loaded.ok) throw new CommandError(loaded.error.map(problemText).join("\n"));
  return loaded.value;
}

/** Opens the log for errors in the configuration, in the format that the configuration sets. */
export function openFirstLog(context: Context, choice: ConfigChoice): Log {
  const path = choice.configFile ?? context.env["KEVA_CONFIG_FILE"] ?? CONFIG_FILE;
  let text = "";
  try {
    text = readText(context, path);
  } catch {
    // `readConfig` reads the file again and reports the error.
  }
  const sources = { file: { path, text }, env: context.env, set: choice.set ?? [] };
  return context.openLog({ level: "info", format: wishedLogFormat(sources) });
}

export function configPath(context: Reading, choice: ConfigChoice): string {
  return namedFile(context, choice) ?? CONFIG_FILE;
}

export function namedFile(context: Reading, { configFile }: ConfigChoice): string | undefined {
  return givenPath(context, {
    flag: "--config-file",
    given: configFile,
    variable: "KEVA_CONFIG_FILE",
  });
}

export type NodeChoice = {
  readonly nodeIdentity?: string | undefined;
  readonly workingDirectory?: string | undefined;
};

/**
 * The `keva.toml` in the data directory, if it applies. That of `keva init` or `keva join` does if the
 * chosen file is missing or does not list this node; any other only if there is no other file. So one
 * command starts all nodes.
 */
export function joinedConfig(
  context: Context,
  choice: ConfigChoice & NodeChoice,
): ({ readonly configFile: string } & NodeChoice) | undefined {
  const { disk } = context.ports;
  const given = givenIdentity(context, choice);
  const identity = given ?? context.hostname();
  try {
    const directory = workingDirectory(context, choice) ?? usualDirectory(identity);
    const configFile = `${directory}/${CONFIG_FILE}`;
    if (!disk.exists(configFile) || dkv(context, choice) !== null) return undefined;
    const hasOther = disk.exists(configPath(context, choice));
    const listed = hasOther ? readConfig(context, choice).config.nodes : [];
    if (listed.some((node) => node.identity === identity)) return undefined;
    const { cluster, nodes } = readConfig(context, { ...choice, configFile }).config;
    const isWritten = cluster.mayFound === false;
    if (!isWritten && (hasOther || namedFile(context, choice) !== undefined)) return undefined;
    const isFirst = (isWritten || nodes.length === 1) &&
      !nodes.some((one) => one.identity === identity);
    const own = isFirst ? nodes[0]?.identity : undefined;
    return { configFile, nodeIdentity: given ?? own, workingDirectory: directory };
  } catch (error) {
    if (error instanceof DiskError) return undefined; // reported when the node needs the file
    throw error;
  }
}

/** The configuration of the node that this process runs. */
export function chooseNode(
  context: Context,
  loaded: LoadedConfig,
  choice: ConfigChoice & NodeChoice,
): Config {
  const config = nodeConfig(loaded, {
    identity: givenIdentity(context, choice) ?? context.hostname(),
    workingDirectory: workingDirectory(context, choice),
  });
  if (!config.ok) throw new CommandError(problemText(config.error));
  return config.value;
}

/**
 * Changes `listen` if the node's name resolves to a loopback address: see `config/reach.ts`. The
 * warnings are about the node's address and its directory.
 */
export async function reachable(
  context: Context,
  config: Config,
): Promise<{ readonly config: Config; readonly warnings: readonly string[] }> {
  const { listen, warning } = await reachOf(config, (host) => resolve(context, host));
  const doubt = pathDoubt(config.workingDirectory);
  return {
    config: listen === undefined ? config : { ...config, listen },
    warnings: [warning ?? [], doubt === null ? [] : `the working directory ${doubt}`].flat(),
  };
}

/** Rejects if the name has no address, or if there is no answer in time. */
export function resolve({ ports: { network, clock } }: Context, host: string): Promise<string[]> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(RESOLVE_TIMEOUT_MS, () => reject(new Error(`no answer on ${host}`)));
    const found = network.resolve?.(host) ?? Promise.resolve([]);
    found.then(resolve, reject).finally(() => timer.cancel());
  });
}

/** The identity from a flag or variable. Undefined if only the host name is left. */
export function givenIdentity(
  context: Context,
  choice: ConfigChoice & NodeChoice,
): string | undefined {
  return choice.nodeIdentity ?? context.env["KEVA_NODE_IDENTITY"] ?? dkv(context, choice)?.identity;
}

export function workingDirectory(
  context: Context,
  choice: ConfigChoice & NodeChoice,
): string | undefined {
  const isOld = context.env["KEVA_WORKING_DIRECTORY"] === undefined &&
    dkv(context, choice) !== null;
  const variable = isOld ? "DKV_DB_PATH" : "KEVA_WORKING_DIRECTORY";
  const { workingDirectory: given } = choice;
  const path = givenPath(context, { flag: "--working-directory", given, variable });
  if (path !== undefined && given === undefined) refuseQuotedData(context, path, variable);
  return path;
}

/**
 * The first release did not remove quotes around a variable, so its data may be in a directory with
 * quotes in its name. Without this check, the node would start without its data.
 */
function refuseQuotedData({ ports: { disk } }: Context, path: string, variable: string): void {
  const quoted = [`"${path}"`, `'${path}'`].find((name) => disk.exists(name));
  if (quoted === undefined) return;
  throw new CommandError(
    `${variable}: there is a directory ${quoted} with quotes in its name, which may have this ` +
      `node's data; rename it to ${path} if so, and otherwise to something else`,
  );
}

/** The configuration from the variables of dkv. They are used only if no file is named. */
function dkv(context: Reading, choice: ConfigChoice): DkvStart | null {
  if (namedFile(context, choice) !== undefined) return null;
  const start = dkvStart(context.env);
  if (!start.ok) throw new CommandError(problemText(start.error));
  return start.value;
}

function readText(context: Reading, path: string): string {
  const bytes = readFile(context, path);
  const text = readableText(bytes);
  if (text.ok) return text.value;
  // Saving it as UTF-8 would not help if it is YAML.
  throw new CommandError(`${path}: ${explainYaml(new TextDecoder().decode(bytes)) ?? text.error}`);
}

function readFile(context: Reading, path: string): Uint8Array {
  try {
    return context.ports.disk.read(path, CONFIG_BYTES_MAX);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    const doubt = error.code === "missing" ? pathDoubt(path) : null;
    if (doubt !== null) {
      throw new CommandError(`the configuration file is missing; its name ${doubt}`);
    }
    const cure = error.code === "missing"
      ? "there is no such file; name one with --config-file, or copy keva.toml.example and adapt it"
      : `it cannot be read: ${error.reason}`;
    throw new CommandError(`${path}: ${cure}`);
  }
}
