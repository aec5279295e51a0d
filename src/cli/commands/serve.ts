/** `keva serve`: runs one node of a cluster in the foreground. */

import { Command, Option } from "@commander-js/extra-typings";
import { hostAndPort, type Log, type Timer } from "../../base/mod.ts";
import type { KevaClient } from "../../client/mod.ts";
import { type Config, securityWarnings, tlsFiles } from "../../config/mod.ts";
import type { Context, NodeStartOptions, RunningNode } from "../context.ts";
import { CommandError, EXIT_FAILED, ignoreDiskError } from "../error.ts";
import {
  CONFIG_FILE,
  configPath,
  dataDirectoryFromFlagOrEnv,
  fileListsNodes,
  flagsForDataDirectoryConfig,
  hasConfigFile,
  hasLegacyEnv,
  type NodeSelectionFlags,
  openStartupLog,
  SYSTEM_DIRECTORY,
  withReachableListenAddress,
} from "../config/config_file.ts";
import { loadNodeKeys, watchedKeyFiles } from "../config/node_keys.ts";
import { FileChangeReloader } from "../config/reloader.ts";
import { loadNodeTls } from "../config/tls_files.ts";
import { loadLocalNodeConfig } from "../connect/own_node.ts";
import { onSignals } from "../io/interruption.ts";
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

/** How long a node may take to stop: less than the five seconds that the help promises. */
const STOP_TIMEOUT_MS = 4_500;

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
      await runNode({ ...context, ports }, seedFlagsToSetting(options)).finally(() =>
        network?.cancel()
      );
    });
}

export type StartedNode = {
  readonly client: KevaClient;
  readonly config: Config;
  /** Aborted when the node stops. */
  readonly signal: AbortSignal;
};

/** Callbacks and options with which `keva init`, `join` and `replica` customise `runNode`. */
export type NodeLifecycleHooks = {
  /** Observes the running node until the returned timer is cancelled. */
  readonly observe?: (node: RunningNode) => Timer;
  /** Runs once after the start. If it fails, the node is stopped. */
  readonly work?: (node: StartedNode) => Promise<void>;
  /** The node serves no clients, logs only problems, and stops after `work`. */
  readonly isBrief?: boolean;
  readonly autopilot?: NodeStartOptions["autopilot"];
  /** Runs when a stop is requested, while the node still works. */
  readonly beforeStop?: { readonly run: () => Promise<void>; readonly timeoutMs: number };
};

type ServeFlags = NodeSelectionFlags & {
  readonly untilStdinEnds?: true | undefined;
  readonly permanentExitCode?: number | undefined;
};

/** Runs a node until it is stopped. Throws {@link CommandError} if it fails. */
export async function runNode(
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
  const reloader = new FileChangeReloader(context, log, [
    watchedKeyFiles(context, config, flags),
    tlsFiles(config.tls),
    config.access.policy,
  ]);
  try {
    // The files are read before `serve` handles signals, so Ctrl-C works even if a read hangs.
    await reloader.prepare();
    const tls = config.tls && await loadNodeTls(context, config.tls, log);
    const keys = await loadNodeKeys(context, config, { flags, log });
    await serve(context, { flags, config, log, keys, tls, reloader, hooks });
  } finally {
    reloader.stop();
  }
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

type Serving = Pick<NodeStartOptions, "config" | "log" | "keys" | "tls"> & {
  readonly flags: ServeFlags;
  readonly reloader: FileChangeReloader;
  readonly hooks: NodeLifecycleHooks;
};

async function serve(context: Context, serving: Serving): Promise<void> {
  const { flags, config, log, keys, tls, reloader, hooks } = serving;
  const { ports, outside } = context;
  const failure = (reason: string, isPermanent = false) =>
    new CommandError(reason, isPermanent ? flags.permanentExitCode : undefined);
  const stop = stopRequest(context, log, {
    untilStdinEnds: flags.untilStdinEnds === true,
    timeoutMs: STOP_TIMEOUT_MS + (hooks.beforeStop?.timeoutMs ?? 0),
  });
  try {
    const options = { config, ports, log, keys, tls, outside, ...hooks.isBrief && { http: false } };
    const started = await context.startNode({ ...options, autopilot: hooks.autopilot });
    if (!started.ok) throw failure(started.error.reason, started.error.isPermanent);
    const node = started.value;
    reloader.start(() => node.reload({ background: true }));
    if (!hooks.isBrief) context.stdout.write(readyLine(config, node));
    if (!hooks.isBrief) void context.notifyReady(log);
    const observer = hooks.observe?.(node);
    const stopping = new AbortController();
    const working = hooks.work?.({ client: node.client(), config, signal: stopping.signal });
    const reason = await ended(node, stop, { working, isBrief: hooks.isBrief === true });
    observer?.cancel();
    stopping.abort();
    if (reason.kind === "failed") throw failure(reason.text, node.isHaltPermanent);
    if (reason.kind === "requested") log.info("stopping", { reason: reason.text });
    if (reason.kind === "requested") await hooks.beforeStop?.run();
    await node.stop();
    if (reason.kind === "thrown") throw reason.error;
    if (reason.kind === "requested" && hooks.isBrief) {
      throw new CommandError(`interrupted by ${reason.text}; the same command continues`);
    }
  } finally {
    stop.dispose();
  }
}

function readyLine(config: Config, node: RunningNode): string {
  const { host, port } = node.userAddress;
  const peers = node.peerAddress;
  const scheme = config.tls === undefined ? "http" : "https";
  const details = [
    `other nodes: ${hostAndPort(peers.host, peers.port)}`,
    ...config.listen === undefined ? [] : [`listening on: ${config.listen}`],
    `data: ${config.workingDirectory}`,
  ];
  return `${config.self.identity} of cluster ${config.cluster.name} serves ` +
    `${scheme}://${hostAndPort(host, port)} (${details.join(", ")})\n`;
}

type Ending =
  | { readonly kind: "failed"; readonly text: string }
  | { readonly kind: "requested"; readonly text: string }
  | { readonly kind: "done" }
  | { readonly kind: "thrown"; readonly error: unknown };

function ended(
  node: RunningNode,
  stop: StopRequest,
  { working, isBrief }: { readonly working: Promise<void> | undefined; readonly isBrief: boolean },
): Promise<Ending> {
  return new Promise((resolve) => {
    working?.then(
      () => isBrief && resolve({ kind: "done" }),
      (error: unknown) => resolve({ kind: "thrown", error }),
    );
    void stop.requested.then((text) => resolve({ kind: "requested", text }));
    void node.done.then((text) => resolve({ kind: "failed", text }));
  });
}

type StopRequest = {
  /** Resolves with the reason when a stop is requested. */
  readonly requested: Promise<string>;
  dispose(): void;
};

/**
 * Listens for SIGINT and SIGTERM. The process exits at most `timeoutMs` after the first signal,
 * even if the node is still starting, and at once on a second one.
 */
function stopRequest(
  context: Context,
  log: Log,
  { untilStdinEnds, timeoutMs }: { readonly untilStdinEnds: boolean; readonly timeoutMs: number },
): StopRequest {
  const { promise, resolve } = Promise.withResolvers<string>();
  let timer: Timer | undefined;
  const request = (reason: string): void => {
    timer ??= context.ports.clock.after(timeoutMs, () => {
      log.error("the node did not stop in time and is ended; acknowledged writes are on disk");
      context.exit(EXIT_FAILED);
    });
    resolve(reason);
  };
  let signals = 0;
  const stopListening = onSignals(context, ["SIGINT", "SIGTERM"], (name) => {
    if (++signals > 1) context.exit(EXIT_FAILED);
    request(name);
  });
  if (untilStdinEnds) void context.stdin.ended().then(() => request("standard input ended"));
  return {
    requested: promise,
    dispose: () => {
      timer?.cancel();
      stopListening();
    },
  };
}
