/** Runs a node in this process: loads its keys and TLS files, reloads them, and stops on a signal. */

import { CommandError, EXIT_FAILED, type Log, type Timer } from "../../base/mod.ts";
import type { KevaClient } from "../../client/mod.ts";
import { type Config, tlsFiles } from "../config/mod.ts";
import type { ConfigFlags } from "./config_file.ts";
import type { HostContext, NodeStartOptions, RunningNode } from "./context.ts";
import { keyPath, loadNodeKeys, watchedKeyFiles } from "./node_keys.ts";
import { FileChangeReloader } from "./reloader.ts";
import { loadNodeTls } from "./tls_files.ts";

/** How long a node may take to stop: less than the five seconds that `keva serve` promises. */
const STOP_TIMEOUT_MS = 4_500;

export type StartedNode = {
  readonly client: KevaClient;
  readonly config: Config;
  /** Aborted when the node stops. */
  readonly signal: AbortSignal;
};

/** Callbacks and options with which `keva init`, `join` and `replica` customise `runNode`. */
export type NodeLifecycleHooks = {
  /** Called when the node serves clients. */
  readonly onReady?: (node: RunningNode) => void;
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

export type RunNodeFlags = ConfigFlags & {
  readonly untilStdinEnds?: true | undefined;
  readonly permanentExitCode?: number | undefined;
};

type RunNodeOptions = {
  readonly flags: RunNodeFlags;
  readonly config: Config;
  readonly log: Log;
  readonly hooks: NodeLifecycleHooks;
};

/** Runs a node until it is stopped. Throws {@link CommandError} if it fails. */
export async function runNode(
  context: HostContext,
  { flags, config, log, hooks }: RunNodeOptions,
): Promise<void> {
  const reloader = new FileChangeReloader(context, log, {
    groups: [watchedKeyFiles(context, config, flags), tlsFiles(config.tls), config.access.policy],
    secrets: [keyPath(config), config.tls?.privateKey],
    dataDirectory: config.workingDirectory,
  });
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

type Serving = RunNodeOptions & Pick<NodeStartOptions, "keys" | "tls"> & {
  readonly reloader: FileChangeReloader;
};

async function serve(context: HostContext, serving: Serving): Promise<void> {
  const { flags, config, log, keys, tls, reloader, hooks } = serving;
  const { ports, outside } = context;
  const failure = (reason: string, isPermanent = false) =>
    new CommandError(reason, isPermanent ? flags.permanentExitCode : undefined);
  const stop = stopRequest(context, log, {
    untilStdinEnds: flags.untilStdinEnds === true,
    timeoutMs: STOP_TIMEOUT_MS + (hooks.beforeStop?.timeoutMs ?? 0),
  });
  try {
    const founding = hooks.isBrief && { http: false, getsFirstPolicy: true };
    const options = { config, ports, log, keys, tls, outside, ...founding };
    const started = await context.startNode({ ...options, autopilot: hooks.autopilot });
    if (!started.ok) throw failure(started.error.reason, started.error.isPermanent);
    const node = started.value;
    reloader.start(() => node.reload({ background: true }));
    if (!hooks.isBrief) hooks.onReady?.(node);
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
  context: HostContext,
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
  const removers = (["SIGINT", "SIGTERM"] as const).map((name) =>
    context.onSignal(name, () => {
      if (++signals > 1) context.exit(EXIT_FAILED);
      request(name);
    })
  );
  if (untilStdinEnds) void context.stdin.ended().then(() => request("standard input ended"));
  return {
    requested: promise,
    dispose: () => {
      timer?.cancel();
      for (const remove of removers) remove();
    },
  };
}
