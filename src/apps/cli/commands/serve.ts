/** `keva serve`: runs one node of a cluster in the foreground. */

import { Command, Option } from "@commander-js/extra-typings";
import { CommandError, hostAndPort, ignoreDiskError } from "../../../base/mod.ts";
import { type Config, securityWarnings } from "../../../server/config/mod.ts";
import {
  CONFIG_FILE,
  configPath,
  dataDirectoryFromFlagOrEnv,
  fileListsNodes,
  flagsForDataDirectoryConfig,
  hasConfigFile,
  hasLegacyEnv,
  InvalidConfig,
  type NodeLifecycleHooks,
  type NodeSelectionFlags,
  openStartupLog,
  type RunningNode,
  runNode,
  type RunNodeFlags,
  SYSTEM_DIRECTORY,
  withReachableListenAddress,
} from "../../../server/host/mod.ts";
import type { Context } from "../context.ts";
import { loadLocalNodeConfig } from "../connect/own_node.ts";
import {
  configFileOption,
  nodeIdentityOption,
  seedFlagsToSetting,
  seedOption,
  settingOverrideOption,
  wholeNumberParser,
  workingDirectoryOption,
} from "../io/options.ts";
import { partitionableNetwork } from "./dev/cuts.ts";

const EPILOGUE = `
The node reloads its authorised keys (see "keva keygen --help"), certificate and policy files when
one of the files changes, and on SIGHUP.

If the configuration file is missing or does not list the node, it uses the keva.toml in its data
directory, as "keva init" and "keva join" write it. If the host name is not listed either, its name
comes from that directory too. A configuration file that lists no node at all adds its settings.

On SIGTERM or Ctrl-C, the node transfers leadership, completes the running requests and exits with
0 within five seconds. A second signal ends it at once. Options without a command, as in "keva
--config-file …", mean "keva serve".

Examples:
  keva serve --working-directory /var/lib/keva
  keva serve --node-identity host1
  keva serve --config-file /etc/keva.toml --working-directory /var/lib/keva`;

export function serveCommand(context: Context) {
  return new Command("serve")
    .summary("run one node of a cluster")
    .description("Runs one node of the cluster in a configuration file.")
    .addOption(configFileOption())
    .addOption(nodeIdentityOption())
    .addOption(workingDirectoryOption())
    .addOption(seedOption())
    .addOption(settingOverrideOption())
    .option(
      "--permanent-exit-code <code>",
      "exit with this instead of 1 if starting again cannot help, as after a removal",
      wholeNumberParser("An exit code is a number from 0 to 255.", { max: 255 }),
    )
    .addOption(new Option("--cuts <path>", "the file with the cut links of keva dev").hideHelp())
    .addOption(
      new Option("--until-stdin-ends", "also stop when the parent process ends").hideHelp(),
    )
    .addHelpText("after", EPILOGUE)
    .action(async (options) => {
      const network = options.cuts === undefined
        ? undefined
        : partitionableNetwork(context, options.cuts);
      const ports = { ...context.ports, ...network && { network } };
      try {
        await serveNode({ ...context, ports }, seedFlagsToSetting(options));
      } catch (error) {
        if (!(error instanceof InvalidConfig)) throw error;
        throw new CommandError(error.message, options.permanentExitCode);
      } finally {
        network?.cancel();
      }
    });
}

type ServeFlags = NodeSelectionFlags & RunNodeFlags;

/** Finds the configuration that the flags select, and runs its node until it is stopped. */
export async function serveNode(
  context: Context,
  given: ServeFlags,
  hooks: NodeLifecycleHooks = {},
): Promise<void> {
  openStartupLog(context, given);
  checkHasNode(context, given);
  const { loaded, ...own } = loadLocalNodeConfig(context, given);
  const flags = { ...given, ...own.flags };
  const { config, warnings } = await withReachableListenAddress(context, own.config);
  const isQuiet = hooks.isBrief && config.log.level === "info";
  const log = context.openLog({ ...config.log, ...isQuiet && { level: "warn" } })
    .with({ node: config.self.identity });
  if (flags.configFile !== given.configFile) {
    const unused = configPath(context, given);
    const { configFile: path, settingsFile: settings } = flags;
    const isUnused = unused !== settings && hasConfigFile(context, unused);
    const files = { path, ...settings && { settings }, ...isUnused && { unused } };
    log.info("this node uses the configuration in its data directory", files);
  }
  for (const warning of [...loaded.warnings, ...warnings, ...securityWarnings(config)]) {
    log.warn(warning);
  }
  const onReady = (node: RunningNode) => context.stdout.write(readyLine(config, node));
  await runNode(context, { flags, config, log, hooks: { ...hooks, onReady } });
}

/** Refuses a data directory without a node if no file lists one, as after the loss of a disk. */
function checkHasNode(context: Context, given: ServeFlags): void {
  const directory = dataDirectoryFromFlagOrEnv(context, given);
  const path = configPath(context, given);
  if (hasLegacyEnv(context, given)) return;
  if (directory === undefined) return checkIsNoService(context, given);
  const isEmpty = ignoreDiskError(() => context.ports.disk.list(directory))?.length === 0;
  if (!isEmpty || (hasConfigFile(context, path) && fileListsNodes(context, path))) return;
  throw new CommandError(
    `${directory} has no node, and ${path} is missing or lists none; make one with "keva init" or ` +
      '"keva join", or see "A node lost its data" in docs/runbooks.md',
  );
}

/** Without a configuration here, names the service's node instead of advising a second cluster. */
function checkIsNoService(context: Context, given: ServeFlags): void {
  if (configPath(context, given) !== CONFIG_FILE || hasConfigFile(context, CONFIG_FILE)) return;
  if (flagsForDataDirectoryConfig(context, given) !== undefined) return;
  if (!ignoreDiskError(() => context.ports.disk.exists(`${SYSTEM_DIRECTORY}/${CONFIG_FILE}`))) {
    return;
  }
  throw new CommandError(
    `the node of this machine is in ${SYSTEM_DIRECTORY}; start it with "systemctl start keva", ` +
      `or give -w ${SYSTEM_DIRECTORY}`,
  );
}

function readyLine(config: Config, node: RunningNode): string {
  const { host, port } = node.userAddress;
  const peers = node.peerAddress;
  const scheme = config.tls === undefined ? "http" : "https";
  const details = [
    `other nodes: ${hostAndPort(peers.host, peers.port)}`,
    ...config.listen === undefined ? [] : [`listening on: ${config.listen}`],
    ...config.listenPeerPort === undefined ? [] : [`local peer port: ${config.listenPeerPort}`],
    ...config.listenClientPort === undefined
      ? []
      : [`local client port: ${config.listenClientPort}`],
    `data: ${config.workingDirectory}`,
  ];
  return `${config.self.identity} of cluster ${config.cluster.name} serves ` +
    `${scheme}://${hostAndPort(host, port)} (${details.join(", ")})\n`;
}
