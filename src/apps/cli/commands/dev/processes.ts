/** The processes of the nodes of `keva dev`. */

import {
  CommandError,
  EXIT_FAILED,
  hostAndPort,
  printableText,
  shellWord,
  sleep,
} from "../../../../base/mod.ts";
import { KevaClient, KevaError } from "../../../../client/mod.ts";
import type { ChildProcess, Context } from "../../context.ts";
import {
  type DevCluster,
  type DevNode,
  devNodes,
  markDevNodeRemoved,
} from "../../connect/dev_config.ts";
import { onSignals } from "../../../common/mod.ts";
import { printNotice } from "../../io/messages.ts";
import type { DevNodeLogs } from "./node_logs.ts";

const READY_TIMEOUT_MS = 30_000;
const READY_POLL_MS = 50;
const STOP_TIMEOUT_MS = 4_800;

export class DevProcesses {
  readonly #context: Context;
  readonly #cluster: DevCluster;
  readonly #logs: DevNodeLogs;
  /** Nodes ended by `keva dev kill`, which `keva dev start` may start again. */
  readonly #killed = new Set<string>();
  readonly #children = new Map<string, ChildProcess>();
  readonly #lastLines = new Map<string, string>();
  readonly #over = Promise.withResolvers<void>();
  readonly #giveUp = new AbortController();
  #stopping = false;
  #failure: string | null = null;

  constructor(context: Context, cluster: DevCluster, logs: DevNodeLogs) {
    this.#context = context;
    this.#cluster = cluster;
    this.#logs = logs;
  }

  /** Resolves when all nodes have ended. */
  async run(): Promise<void> {
    const stopListening = onSignals(this.#context, ["SIGINT", "SIGTERM"], () => {
      if (this.#stopping) this.#killAll();
      else this.#stop();
    });
    const nodes = devNodes(this.#context, this.#cluster);
    for (const node of nodes) this.start(node);
    try {
      await this.#untilReady(nodes);
      await this.#over.promise;
    } finally {
      stopListening();
    }
    if (this.#failure !== null) throw new CommandError(this.#failure);
  }

  isRunning({ identity }: DevNode): boolean {
    return this.#children.has(identity);
  }

  start(node: DevNode): void {
    if (this.#stopping) throw new CommandError("the cluster is stopping");
    if (this.isRunning(node)) throw new CommandError(`${node.identity} runs already`);
    const child = this.#context.spawn({
      args: [...this.#serveArguments(node), "--until-stdin-ends", "--cuts", node.cutsFile],
      line: (line) => this.#show(node, line),
    });
    this.#children.set(node.identity, child);
    this.#killed.delete(node.identity);
    void child.done.then((status) => this.#ended(node, status));
  }

  async kill({ identity }: DevNode): Promise<void> {
    const child = this.#children.get(identity);
    if (child === undefined) throw new CommandError(`${identity} does not run`);
    this.#killed.add(identity);
    child.kill("SIGKILL");
    await child.done;
  }

  #serveArguments({ identity, configFile, directory }: DevNode): string[] {
    return ["serve", "-c", configFile, "-i", identity, "-w", directory];
  }

  #show(node: DevNode, line: string): void {
    if (line.trim() !== "") this.#lastLines.set(node.identity, printableText(line));
    this.#logs.add(node, line);
  }

  #ended(node: DevNode, status: Awaited<ChildProcess["done"]>): void {
    this.#children.delete(node.identity);
    if (!this.#stopping) this.#report(node, status);
    this.#endIfIdle();
  }

  #endIfIdle(): void {
    if (this.#children.size > 0 || (this.#killed.size > 0 && !this.#stopping)) return;
    this.#giveUp.abort();
    this.#over.resolve();
  }

  /** Reports a node that has ended. The other nodes continue, so users can try out failures. */
  #report(node: DevNode, { code, signal }: Awaited<ChildProcess["done"]>): void {
    const how = signal === null ? `ended with exit code ${code}` : `was ended by ${signal}`;
    const lastLine = this.#lastLines.get(node.identity);
    const why = code === 0 || signal !== null || lastLine === undefined ? "" : `: ${lastLine}`;
    printNotice(this.#context, `${node.identity} ${how}${why}`);
    if (why.includes(`${node.identity} was removed from`)) {
      void markDevNodeRemoved(this.#context, node);
    } else if (this.#children.size + this.#killed.size === 0) {
      this.#failure = "all nodes have ended";
    } else if (!this.#killed.has(node.identity)) {
      printNotice(
        this.#context,
        `start it again with: keva ${this.#serveArguments(node).map(shellWord).join(" ")}`,
      );
    }
  }

  async #untilReady(nodes: readonly DevNode[]): Promise<void> {
    const { clock } = this.#context.ports;
    const deadline = clock.now() + READY_TIMEOUT_MS;
    while (!await this.#isReady(nodes)) {
      if (this.#giveUp.signal.aborted) return;
      if (clock.now() > deadline) {
        this.#failure = `the cluster was not ready within ${READY_TIMEOUT_MS / 1000} seconds; ` +
          `the logs in ${this.#cluster.data} say why`;
        return this.#stop();
      }
      await sleep(clock, READY_POLL_MS);
    }
    if (this.#stopping) return;
    this.#logs.isSteady = true;
    this.#context.stdout.write(banner(nodes, this.#cluster.data));
  }

  /** Whether every running node answers and knows a leader. */
  async #isReady(nodes: readonly DevNode[]): Promise<boolean> {
    const alive = nodes.filter((node) => this.#children.has(node.identity));
    const views = await Promise.all(alive.map((node) => this.#seesLeader(node)));
    return views.length > 0 && views.every((seen) => seen);
  }

  async #seesLeader(node: DevNode): Promise<boolean> {
    const endpoints = [hostAndPort(node.address, node.userPort)];
    const client = new KevaClient({
      endpoints,
      timeoutMs: 2_000,
      fetch: this.#context.fetch,
      discover: false,
    });
    try {
      const { members } = await client.status({ signal: this.#giveUp.signal });
      const self = members.find((member) => member.id === node.identity);
      return typeof self?.status?.leader === "string";
    } catch (error) {
      if (error instanceof KevaError) return false;
      throw error;
    }
  }

  #stop(): void {
    this.#stopping = true;
    this.#logs.isSteady = false;
    printNotice(this.#context, "stopping");
    this.#giveUp.abort();
    for (const child of this.#children.values()) child.kill("SIGTERM");
    const timer = this.#context.ports.clock.after(STOP_TIMEOUT_MS, () => this.#killAll());
    void this.#over.promise.then(() => timer.cancel());
    this.#endIfIdle();
  }

  #killAll(): void {
    printNotice(
      this.#context,
      `${[...this.#children.keys()].join(", ")} did not stop in time and were killed`,
    );
    for (const child of this.#children.values()) child.kill("SIGKILL");
    this.#context.exit(EXIT_FAILED);
  }
}

function banner(nodes: readonly DevNode[], data: string): string {
  const urls = nodes.map((node) => `http://${hostAndPort(node.address, node.userPort)}`);
  const lines = nodes.map((node, i) => `  ${node.identity}  ${urls[i]}`);
  const what = nodes.length === 1 ? "One node is" : `A cluster of ${nodes.length} nodes is`;
  const all = nodes.length === 1 ? "it" : "all of them";
  return `${what} ready; data and logs are in ${data}. Ctrl-C stops ${all}.

${lines.join("\n")}

Open the web UI at ${urls[0]}/ui/ or, in another terminal, store a value and read it:

  curl -X PUT -H "Content-Type: text/plain" -d hello ${urls[0]}/v1/storage/key/greeting
  curl ${urls.at(-1)}/v1/storage/key/greeting
`;
}
