/** `keva serve`: runs one node of a cluster in the foreground. */

import { Command, Option } from "@commander-js/extra-typings";
import { hostAndPort, type Log, type Timer } from "../base/mod.ts";
import { type Config, trustWarnings } from "../config/mod.ts";
import {
  chooseNode,
  type ConfigChoice,
  type NodeChoice,
  openFirstLog,
  reachable,
  readConfig,
} from "./config_file.ts";
import type { Context, RunningNode, TlsInFiles } from "./context.ts";
import { cuttableNetwork } from "./dev/cuts.ts";
import { CommandError, EXIT_FAILED } from "./error.ts";
import { type KeysInFiles, nodeKeys } from "./node_keys.ts";
import { readTextFile } from "./text_file.ts";
import { nodeTls } from "./tls_files.ts";
import {
  configFileOption,
  nodeIdentityOption,
  seedOption,
  setOption,
  withSeeds,
  workingDirectoryOption,
} from "./options.ts";

const EPILOGUE = `
The node reloads its authorised keys (see "keva keygen --help"), certificate and policy files when
one of the files changes, and on SIGHUP.

On SIGTERM or Ctrl-C, the node transfers leadership, completes the running requests and exits with
0 within five seconds. A second signal ends it at once. Options without a command, as in "keva
--config-file …", mean "keva serve".

Examples:
  keva serve --node-identity host1
  keva serve --config-file /etc/keva.toml --working-directory /var/lib/keva`;

/** Less than the five seconds that the help promises. */
const STOP_TIMEOUT_MS = 4_500;
const WATCH_INTERVAL_MS = 500;

export function serveCommand(context: Context) {
  return new Command("serve")
    .summary("run one node of a cluster")
    .description("Runs one node of the cluster in a configuration file.")
    .addOption(configFileOption())
    .addOption(nodeIdentityOption())
    .addOption(workingDirectoryOption())
    .addOption(seedOption())
    .addOption(setOption())
    .addOption(new Option("--cuts <path>", "the file with the cut links of keva dev").hideHelp())
    .addOption(
      new Option("--until-stdin-ends", "also stop when the parent process ends").hideHelp(),
    )
    .addHelpText("after", EPILOGUE)
    .action(async (options) => {
      const network = options.cuts === undefined
        ? undefined
        : cuttableNetwork(context, options.cuts);
      const ports = { ...context.ports, ...network && { network } };
      await runNode({ ...context, ports }, withSeeds(options)).finally(() => network?.cancel());
    });
}

/** Something that observes the running node, until it is cancelled. */
type Observe = (node: RunningNode) => Timer;

/** Resolves when the node was stopped. Throws {@link CommandError} if it fails. */
export async function runNode(
  context: Context,
  options: ConfigChoice & NodeChoice & { readonly untilStdinEnds?: true | undefined },
  observe?: Observe,
): Promise<void> {
  openFirstLog(context, options);
  const loaded = readConfig(context, options);
  const { config, warnings } = await reachable(context, chooseNode(context, loaded, options));
  const log = context.openLog(config.log).with({ node: config.self.identity });
  for (const warning of [...loaded.warnings, ...warnings, ...trustWarnings(config)]) {
    log.warn(warning);
  }
  const tls = config.tls && nodeTls(context, config.tls);
  const keys = await nodeKeys(context, config, options);
  const stop = stopRequest(context, options.untilStdinEnds === true);
  await serve(context, { config, log, keys, tls, stop, observe });
}

type Serving = {
  readonly observe: Observe | undefined;
  readonly config: Config;
  readonly log: Log;
  readonly keys: KeysInFiles | undefined;
  readonly tls: TlsInFiles | undefined;
  readonly stop: StopRequest;
};

async function serve(context: Context, serving: Serving): Promise<void> {
  const { config, log, keys, tls, stop, observe } = serving;
  const reloader = new Reloader();
  try {
    const started = await context.startNode({
      config,
      ports: context.ports,
      log,
      keys,
      tls,
      outside: context.outside,
    });
    if (!started.ok) throw new CommandError(started.error.reason);
    const node = started.value;
    const files = [...keys?.files ?? [], ...tls?.files ?? [], ...config.access.policy];
    reloader.start(context, files, () => node.reload());
    context.stdout.write(readyLine(config, node));
    const observer = observe?.(node);
    const reason = await ended(node, stop);
    observer?.cancel();
    if (reason.kind === "failed") throw new CommandError(reason.text);
    log.info("stopping", { reason: reason.text });
    await stopInTime(context, node, log);
  } finally {
    reloader.stop();
    stop.dispose();
  }
}

/** Calls `reload` on SIGHUP, and when the content of one of the files changes. */
class Reloader {
  #stop: (() => void)[] = [];

  start(context: Context, files: readonly string[], reload: () => void): void {
    this.#stop.push(context.onSignal("SIGHUP", reload));
    if (files.length === 0) return;
    let seen = contents(context, files);
    const timer = context.ports.clock.every(WATCH_INTERVAL_MS, () => {
      const now = contents(context, files);
      if (now === seen) return;
      seen = now;
      reload();
    });
    this.#stop.push(() => timer.cancel());
  }

  stop(): void {
    for (const stop of this.#stop) stop();
  }
}

/**
 * The content of all files. They are small, and some changes do not alter their modification time.
 */
function contents(context: Context, files: readonly string[]): string {
  return JSON.stringify(files.map((path) => readTextFile(context, path)));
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

type Ending = { readonly kind: "failed" | "requested"; readonly text: string };

function ended(node: RunningNode, stop: StopRequest): Promise<Ending> {
  return new Promise((resolve) => {
    void stop.requested.then((text) => resolve({ kind: "requested", text }));
    void node.done.then((text) => resolve({ kind: "failed", text }));
  });
}

async function stopInTime(context: Context, node: RunningNode, log: Log): Promise<void> {
  const timer = context.ports.clock.after(STOP_TIMEOUT_MS, () => {
    log.error("the node did not stop in time and is ended; acknowledged writes are on disk");
    context.exit(EXIT_FAILED);
  });
  await node.stop();
  timer.cancel();
}

type StopRequest = {
  /** Resolves with the reason when a stop is requested. */
  readonly requested: Promise<string>;
  dispose(): void;
};

/** The second signal ends the process at once. */
function stopRequest(context: Context, untilStdinEnds: boolean): StopRequest {
  const { promise, resolve } = Promise.withResolvers<string>();
  let signals = 0;
  const listeners = (["SIGINT", "SIGTERM"] as const).map((name) =>
    context.onSignal(name, () => {
      if (++signals > 1) context.exit(EXIT_FAILED);
      resolve(name);
    })
  );
  if (untilStdinEnds) void context.stdin.ended().then(() => resolve("standard input ended"));
  return { requested: promise, dispose: () => listeners.forEach((remove) => remove()) };
}
