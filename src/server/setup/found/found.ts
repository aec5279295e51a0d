/**
 * Founds a secure cluster of one node, in stages that a repetition continues after a crash.
 *
 * Until the cluster has its access policy, the configuration is a draft (`keva.toml.init`) and the
 * node opens no port for clients. Only the draft may bootstrap a cluster: with `keva.toml`, a node
 * without data does not start.
 */

import { CommandError, isLoopback, listText, printableText } from "../../../base/mod.ts";
import type { Config } from "../../config/mod.ts";
import {
  CONFIG_FILE,
  dataDirectoryFromFlagOrEnv,
  type HostContext,
  type NodeLifecycleHooks,
  openStartupLog,
  readConfig,
  readOrCreateKey,
  selectNodeConfig,
  type WarningHandler,
  writeTextFile,
} from "../../host/mod.ts";
import {
  checkDirectoryHasNoData,
  describeStorageError,
  mayHaveJoined,
  readOwnerNodeName,
  removeUnfinishedRestore,
} from "../../../storage/mod.ts";
import { chooseFirstNodeHost, DEFAULT_PORTS, findFreePorts } from "../new_node/address.ts";
import {
  checkAddressFlags,
  checkNodeCanStart,
  defaultNodeName,
  firstNodeInConfig,
  generateNodeConfig,
  type NewNode,
  type NewNodeFlags,
  type NodeStartFlags,
  SECURE_SETTINGS,
  withDataDirectoryErrors,
} from "../new_node/new_node.ts";
import { addInitialAdminPolicy, allowsLogin } from "./first_access.ts";
import { type InitSource, readInitState, writeInitState } from "./init_state.ts";
import { checkNoRunningNode, checkNoStoppedNode } from "./other_nodes.ts";

const DRAFT_FILE = `${CONFIG_FILE}.init`;

export type FoundingOptions = NewNodeFlags & InitSource & {
  readonly name: string | undefined;
  /** The data directory, which the caller has locked with `lockForSetup`. */
  readonly directory: string;
  /** Makes the data directory from the backup `from`. Returns a sentence on what it has now. */
  readonly restore: (config: Config, from: string) => Promise<string>;
  readonly runNode: (start: NodeStartFlags, hooks: NodeLifecycleHooks) => Promise<void>;
  readonly warn: WarningHandler;
};

export type FoundedCluster = {
  readonly start: NodeStartFlags;
  readonly config: Config;
  /** Whether an earlier run had done everything. */
  readonly wasComplete: boolean;
  /** Sentences for the user about the chosen address and the restored data. */
  readonly notes: readonly string[];
};

/** Creates configuration, data and access policy, skipping what an earlier run has done. */
export async function foundCluster(
  context: HostContext,
  options: FoundingOptions,
): Promise<FoundedCluster> {
  const { disk } = context.ports;
  const { directory, set } = options;
  const [configFile, draftFile] = [`${directory}/${CONFIG_FILE}`, `${directory}/${DRAFT_FILE}`];
  openStartupLog(context, { configFile, set });
  const stage = withDataDirectoryErrors(() => stageOf(context, options));
  const news = stage === "empty" ? await prepare(context, options, draftFile) : [];
  const restored = options.from === undefined
    ? undefined
    : readInitState(context, directory)?.restored;
  const file = stage === "complete" ? configFile : draftFile;
  const nodeIdentity = options.name ?? (firstNodeInConfig(context, file) as NewNode).name;
  const start = { configFile, nodeIdentity, workingDirectory: directory, set };
  const config = selectNodeConfig(context, readConfig(context, { configFile: file, set }), start);
  checkAddressFlags(config, options, file);
  if (stage !== "complete") {
    const draft = { ...start, configFile: draftFile, set: [...set, "cluster.may_found=true"] };
    await options.runNode(draft, { isBrief: true, work: addInitialAdminPolicy });
    withDataDirectoryErrors(() => disk.rename(draftFile, configFile));
    await disk.syncDirectory(directory);
  }
  if (stage !== "empty" && options.from !== undefined) {
    options.warn(
      `the backup was not read again, because ${
        printableText(directory)
      } has the data of an earlier run; to restore anew, move that directory aside first`,
    );
  }
  const notes = restored === undefined ? news : [...news, restored];
  return { start, config, wasComplete: stage === "complete", notes };
}

/**
 * How far an earlier `keva init` got. `begun`: there is data, but the configuration is still a
 * draft. Throws if the directory was set up by another command.
 */
function stageOf(
  context: HostContext,
  options: FoundingOptions,
): "empty" | "begun" | "complete" {
  const { directory, from } = options;
  const { disk } = context.ports;
  const place = { disk, path: directory };
  const saved = readInitState(context, directory);
  const hasConfig = disk.exists(`${directory}/${CONFIG_FILE}`);
  const hasDraft = !hasConfig && disk.exists(`${directory}/${DRAFT_FILE}`);
  const hasData = readOwnerNodeName(context.ports, directory) !== undefined;
  const refusal = (what: string, remedy: string) =>
    new CommandError(`${directory} ${what}; ${remedy}, or use another --working-directory`);
  if (mayHaveJoined(place)) {
    throw refusal('belongs to a node of "keva join"', "repeat that command");
  }
  const isForeign = hasConfig
    ? saved === undefined
    : !hasDraft && (saved !== undefined || !checkDirectoryHasNoData(place).ok);
  if (isForeign) throw refusal("has the files of a node already", 'start it with "keva serve"');
  if (hasConfig && !hasData && checkDirectoryHasNoData(place).ok) {
    throw new CommandError(
      `${directory} has lost its data, and a new cluster could run beside the old one; see "A node ` +
        'lost its data" in docs/runbooks.md, or, if no other node is left, move the directory ' +
        "aside, and give --from if you have a backup",
    );
  }
  if (!hasConfig && !hasData) return "empty";
  const isSame = JSON.stringify(sourceOf(options)) === JSON.stringify(sourceOf(saved ?? {}));
  if (from !== undefined && !isSame) {
    const error = refusal("has a cluster already, so nothing was restored", "leave out --from");
    throw saved?.restored ? new CommandError(`${error.message}\n${saved.restored}`) : error;
  }
  return hasConfig ? "complete" : "begun";
}

function sourceOf({ from, afterRevision, at, clusterId }: InitSource): InitSource {
  return { from, afterRevision, at, clusterId };
}

/** Writes the draft configuration and node key, and restores any backup. Returns notes to print. */
async function prepare(
  context: HostContext,
  options: FoundingOptions,
  draftFile: string,
): Promise<string[]> {
  const { directory, from, set } = options;
  const name = options.name ?? defaultNodeName(context);
  const given = options.listen?.host ?? options.address;
  const { host, others } = given === undefined
    ? await chooseFirstNodeHost(context)
    : { host: given, others: [] };
  const configOf = (ports: typeof DEFAULT_PORTS) =>
    generateNodeConfig(context, {
      header: "# Written by keva init.\n",
      values: SECURE_SETTINGS,
      name,
      location: { ...ports, host },
      path: `${directory}/${CONFIG_FILE}`,
      set,
    });
  const listen = configOf(DEFAULT_PORTS).loaded.config.listen ?? host;
  const ports = options.listen ?? await findFreePorts(context, { listen, first: DEFAULT_PORTS });
  if (options.listen === undefined) {
    await checkNoRunningNode(context, { listen, chosen: ports });
    if (dataDirectoryFromFlagOrEnv(context, options) === undefined) checkNoStoppedNode(context);
  }
  const { loaded, text } = configOf(ports);
  const config = selectNodeConfig(context, loaded, {
    nodeIdentity: name,
    workingDirectory: directory,
  });
  checkAccess(config);
  await checkNodeCanStart(context, config);
  const begun = readInitState(context, directory)?.from;
  if (begun !== undefined && from === undefined) {
    throw new CommandError(
      `the restore from ${printableText(begun)} was not finished; repeat it with --from, or use ` +
        "another --working-directory for an empty cluster",
    );
  }
  await writeTextFile(context, draftFile, text);
  await writeInitState(context, directory, sourceOf(options));
  await readOrCreateKey(context, config);
  const removed = removeUnfinishedRestore({ disk: context.ports.disk, path: directory });
  if (!removed.ok) throw new CommandError(describeStorageError(removed.error));
  if (from !== undefined) {
    const restored = await options.restore(config, from);
    await writeInitState(context, directory, { ...sourceOf(options), restored });
  }
  const change = `For another address, edit ${directory}/${CONFIG_FILE} and repeat this command.`;
  return [
    ...others.length > 0 ? [`This machine also has ${listText(others)}. ${change}`] : [],
    ...given === undefined && isLoopback(host)
      ? [`Only this machine can reach it, because the machine has no other address. ${change}`]
      : [],
  ];
}

function checkAccess(config: Config): void {
  if (allowsLogin(config)) return;
  throw new CommandError(
    '"keva login" needs tokens and the CA of the cluster, so leave access.clients, ' +
      "tls.authority, tls.certificate and tls.client_certificates alone; you can change them in " +
      "keva.toml after the first login",
  );
}
