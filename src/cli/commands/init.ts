/**
 * `keva init`: makes a secure cluster of one node, runs that node, and invites further nodes.
 *
 * Until the cluster has its access policy, the configuration is a draft (`keva.toml.init`) and the
 * node opens no port for clients. Only the draft may bootstrap a cluster: with `keva.toml`, a node
 * without data does not start.
 */

import { Command } from "@commander-js/extra-typings";
import {
  hostAndPort,
  isLoopback,
  limits,
  listText,
  printableText,
  shellPath,
} from "../../base/mod.ts";
import { type Config, DEFAULT_DATA_ROOT, defaultDataDirectory } from "../../config/mod.ts";
import {
  checkDirectoryHasNoData,
  describeStorageError,
  mayHaveJoined,
  readOwnerNodeName,
  removeUnfinishedRestore,
} from "../../storage/mod.ts";
import type { Context } from "../context.ts";
import { CommandError, usageError } from "../error.ts";
import { ageIdentityOption } from "../backup/age_keys.ts";
import { atOption, clusterIdOption, momentText, type PlaceFlags } from "../backup/backup_place.ts";
import { restoreConfiguredNode } from "../backup/restore_directory.ts";
import {
  CONFIG_FILE,
  dataDirectoryFromFlagOrEnv,
  openStartupLog,
  readConfig,
  selectNodeConfig,
} from "../config/config_file.ts";
import { DEV_CONFIG_FILE } from "../config/dev_config.ts";
import { readOrCreateKey } from "../config/node_keys.ts";
import { itemCountText } from "../io/counter.ts";
import { warn } from "../io/messages.ts";
import {
  addressOption,
  afterRevisionOption,
  locationOption,
  nodeCountOption,
  settingOverrideOption,
  workingDirectoryOption,
} from "../io/options.ts";
import { writeTextFile } from "../io/text_file.ts";
import { addInitialAdminPolicy, allowsLogin, printInvitations } from "../setup/first_access.ts";
import { type InitSource, readInitState, writeInitState } from "../setup/init_state.ts";
import {
  chooseFirstNodeHost,
  DEFAULT_PORTS,
  externalAddresses,
  findFreePorts,
  type PortPair,
  probeListenError,
} from "../setup/new_address.ts";
import {
  addressesText,
  checkAddressFlags,
  checkNodeCanStart,
  defaultNodeName,
  firstNodeInConfig,
  generateNodeConfig,
  lockForSetup,
  type NewNode,
  type NewNodeFlags,
  newNodeNameFromFlagOrEnv,
  type NodeStartFlags,
  SECURE_SETTINGS,
  serveCommandText,
  withDataDirectoryErrors,
} from "../setup/new_node.ts";
import { runNode } from "./serve.ts";

const EPILOGUE = `
The cluster has keys for its nodes, HTTPS with its own CA, and a policy in which the
role admin may do everything. Clients need a token. The command prints a "keva join" for the other
machines and a "keva login" for the first administrator. It writes keva.toml into the data directory.

It is safe to repeat: it then runs the same node, and prints the invitations that are still open. If they
have expired unused, it makes new ones. Without --listen, it refuses to make a cluster beside a node that
has the usual ports or has data in ./keva-data. It cannot see other nodes, so let service managers run
the "keva serve" that it prints.

Examples:
  keva init
  keva init --address 10.0.0.1 --working-directory /var/lib/keva --nodes 5
  keva init --from /backup/shop.snap
  keva init --from s3://backups/shop --at "2026-03-01 14:02:10"`;

const DRAFT_FILE = `${CONFIG_FILE}.init`;
const DEFAULT_NODES = 3;

const RESTORE_FLAGS = {
  "--after-revision": "afterRevision",
  "--at": "at",
  "--cluster-id": "clusterId",
  "--age-identity": "ageIdentity",
};

const OTHER_NODE_REMEDY =
  'add a node to its cluster with "keva join", or give --listen with other ports ' +
  "for a second cluster";

export function initCommand(context: Context) {
  return new Command("init")
    .summary("make a secure cluster, and run its first node")
    .description(
      "Makes a secure cluster, runs its first node, and invites nodes and an administrator.",
    )
    .option(
      "-i, --node-identity <name>",
      "the name of this node (default: $KEVA_NODE_IDENTITY, else the host name)",
    )
    .addOption(addressOption("the address of this machine"))
    .addOption(locationOption("--listen", "the address and the ports of this node"))
    .addOption(workingDirectoryOption())
    .addOption(
      nodeCountOption("--nodes", "how many nodes the cluster will have", limits.nodesMax)
        .default(DEFAULT_NODES),
    )
    .option("--from <backup>", 'begin with the data of a backup, as for "keva restore"')
    .addOption(atOption(context))
    .addOption(clusterIdOption())
    .addOption(ageIdentityOption())
    .addOption(afterRevisionOption())
    .option("--no-serve", "end after printing, so that a service manager can start the node")
    .addOption(settingOverrideOption())
    .addHelpText("after", EPILOGUE)
    .action(async (flags) => {
      const [stray] = Object.entries(RESTORE_FLAGS).find(([, name]) => name in flags) ?? [];
      if (stray !== undefined && flags.from === undefined) {
        throw usageError(`${stray} is for a restore; give the backup with --from.`);
      }
      const name = newNodeNameFromFlagOrEnv(context, flags);
      const directory = dataDirectoryFromFlagOrEnv(context, flags) ??
        defaultDataDirectory(name ?? defaultNodeName(context));
      const lock = lockForSetup(context, directory);
      try {
        const start = await setUp(context, { ...flags, name, directory });
        await runNode(context, start, {
          isBrief: !flags.serve,
          work: (node) =>
            printInvitations(context, { ...node, nodes: flags.nodes, waits: flags.serve }),
        });
      } finally {
        lock.release();
      }
    });
}

type InitOptions = NewNodeFlags & PlaceFlags & {
  readonly name: string | undefined;
  readonly directory: string;
  readonly from?: string | undefined;
  readonly afterRevision?: number | undefined;
};

/** Creates configuration, data and access policy, skipping what an earlier run has done. */
async function setUp(context: Context, options: InitOptions): Promise<NodeStartFlags> {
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
    await runNode(context, draft, { isBrief: true, work: addInitialAdminPolicy });
    withDataDirectoryErrors(() => disk.rename(draftFile, configFile));
    await disk.syncDirectory(directory);
  }
  if (stage !== "empty" && options.from !== undefined) {
    warn(
      context,
      `the backup was not read again, because ${
        printableText(directory)
      } has the data of an earlier run; for another backup, use another --working-directory`,
    );
  }
  const state = stage === "complete" ? "exists already" : "is ready";
  const lines = [
    `The cluster ${config.cluster.name} ${state}. Its node ${nodeIdentity} starts with: ` +
    serveCommandText(context, start),
    addressesText(config),
    ...news,
    ...restored === undefined ? [] : [restored],
  ];
  context.stdout.write(lines.map((line) => `${printableText(line)}\n`).join(""));
  return start;
}

/**
 * How far an earlier `keva init` got. `begun`: there is data, but the configuration is still a
 * draft. Throws if the directory was set up by another command.
 */
function stageOf(
  context: Context,
  options: InitOptions,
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
  context: Context,
  options: InitOptions,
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
    warn(
      context,
      `the restore from ${
        printableText(begun)
      } was not finished, and without --from the cluster begins empty`,
    );
  }
  await writeTextFile(context, draftFile, text);
  await writeInitState(context, directory, sourceOf(options));
  await readOrCreateKey(context, config);
  const removed = removeUnfinishedRestore({ disk: context.ports.disk, path: directory });
  if (!removed.ok) throw new CommandError(describeStorageError(removed.error));
  if (from !== undefined) {
    const restored = await restore(context, config, { ...options, from });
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

async function restore(
  context: Context,
  config: Config,
  { from, afterRevision, ...flags }: InitOptions & { from: string },
): Promise<string> {
  const request = { argument: from, asConfigured: true, afterRevision, flags };
  const { size, revision, moment } = await restoreConfiguredNode(context, config, request);
  const items = itemCountText(size);
  const source = moment ? momentText(context, moment) : "the backup";
  return `It has the ${items} of ${source}, and its revisions continue after ${revision}.`;
}

/**
 * Throws if a node seems to run on this machine, because `keva init` would make a second cluster.
 * Nodes do not identify themselves to strangers, so this looks for a pair of default ports that are
 * both in use, up to the `chosen` pair.
 */
async function checkNoRunningNode(
  context: Context,
  { listen, chosen }: { readonly listen: string; readonly chosen: PortPair },
): Promise<void> {
  const { network } = context.ports;
  const hosts = new Set([
    listen,
    ...externalAddresses(context).map(({ host }) => host),
    "127.0.0.1",
  ]);
  for (let step = 0; DEFAULT_PORTS.peerPort + step <= chosen.peerPort; step++) {
    const [peerPort, userPort] = [DEFAULT_PORTS.peerPort + step, DEFAULT_PORTS.userPort + step];
    for (const host of hosts) {
      const isUsed = async (port: number) =>
        (await probeListenError(network, host, port))?.code === "inUse";
      if (!await isUsed(peerPort) || !await isUsed(userPort)) continue;
      const address = hostAndPort(host, userPort);
      throw new CommandError(
        `a node seems to run on this machine, at ${address}; ${OTHER_NODE_REMEDY}`,
      );
    }
  }
}

/** Throws if a default data directory has a node's data, unless it belongs to `keva dev`. */
function checkNoStoppedNode(context: Context): void {
  const { disk } = context.ports;
  const found = withDataDirectoryErrors(() => {
    const hasDev = disk.exists(DEV_CONFIG_FILE);
    return disk.list(DEFAULT_DATA_ROOT).map((name) => `${DEFAULT_DATA_ROOT}/${name}`).find((path) =>
      readOwnerNodeName(context.ports, path) !== undefined &&
      (!hasDev || readInitState(context, path) !== undefined)
    );
  });
  if (found === undefined) return;
  const start = `start it with "keva serve -w ${shellPath(found)}"`;
  throw new CommandError(`${found} has the data of a node; ${start}, ${OTHER_NODE_REMEDY}`);
}
