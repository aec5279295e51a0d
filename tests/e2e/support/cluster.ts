/**
 * Runs the compiled binary as a cluster on this machine, with its data in a temporary directory. When
 * a test fails, it prints the logs of the nodes.
 */

import type { ClusterStatus } from "../../../src/node/mod.ts";
import type { NodeStatus } from "../../../src/model/wire/mod.ts";
import { isSingleBinary } from "../../../tools/build.ts";
import { ROOT } from "../../../tools/paths.ts";
import { type Need, need, testWith } from "../../support/needs.ts";
import { freePorts } from "../../support/ports.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import { type ClientTls, HttpClient } from "./http.ts";
import { textOf } from "./kv.ts";
import { type Ending, output, RunningProcess } from "./process.ts";
import { PATIENCE_MS, until } from "../../support/wait.ts";

/** The binary under test. `E2E_BINARY` can name another one. */
export const BINARY = Deno.env.get("E2E_BINARY") ?? `${ROOT}/dist/keva`;

/** The build makes a launcher script if it has no runtime for a single binary. */
export const SINGLE_BINARY = need(
  "a single binary: DENORT_BIN, or KEVA_THIRD_PARTY_RUNTIME=1",
  () => isSingleBinary(BINARY),
);

/** A node opens a file for each connection to learn its limit, which takes a seventh of its start. */
const FEWER_CONNECTIONS = { KEVA_LIMITS_CONNECTIONS_MAX: "1024" };

/** For clients that repeat nothing: on a busy machine, they must meet no timeout and no election. */
export const PATIENT = { waitTime: 10, settings: "[limits]\nrequest_timeout_ms = 60000\n" };

export type ClusterOptions = {
  readonly nodes?: number;
  /** Election timeout in seconds. */
  readonly waitTime?: number;
  /** Added to keva.toml before the tables of the nodes. */
  readonly settings?: string;
  /** The loopback addresses of the nodes, in order. */
  readonly addresses?: readonly string[];
  /** Data directories of nodes that are not in the temporary directory. */
  readonly dataOf?: Readonly<Record<string, string>>;
  /**
   * Returns the port of a proxy through which `from` connects to `to`. So that no link avoids its
   * proxy, each node puts an address into the member registry at which it does not listen.
   */
  readonly dialed?: (from: Node, to: Node) => number;
  /** The limit of open files for each node. By default it is that of this process. */
  readonly openFilesMax?: number;
  /** For the clients of the tests, if the nodes use TLS. */
  readonly tls?: ClientTls;
  /** The user that the nodes run as; only root can choose one. */
  readonly user?: number | undefined;
  /** By default `E2E_SEED` or a random number. */
  readonly seed?: number;
  /** By default {@link BINARY}. */
  readonly binary?: string | undefined;
};

const LOCAL = "127.0.0.1";
const UNUSED_ADDRESS = "127.0.0.9";

type NodePlace = {
  readonly binary: string;
  readonly name: string;
  readonly address: string;
  readonly ports: [user: number, peer: number];
  readonly data: string;
  readonly cwd: string;
  readonly configFile: string;
  /** For the binary under test. */
  readonly env?: Readonly<Record<string, string>>;
  readonly openFilesMax?: number | undefined;
  readonly tls?: ClientTls | undefined;
  readonly user?: number | undefined;
};

/** A node with its files, ports and process. */
export class Node {
  /** A command that executes the binary, such as `nice`. */
  launcher: readonly string[] = [];
  readonly name: string;
  readonly address: string;
  readonly userPort: number;
  readonly peerPort: number;
  readonly data: string;
  readonly client: HttpClient;
  /** The binary of the next start. */
  binary: string;
  process: RunningProcess | null = null;
  /** The processes before the last restart, for their logs. */
  readonly former: RunningProcess[] = [];
  readonly #cwd: string;
  #configFile: string;
  readonly #env: Readonly<Record<string, string>>;
  readonly #openFilesMax: number | undefined;
  readonly #user: number | undefined;

  constructor(place: NodePlace) {
    this.name = place.name;
    this.address = place.address;
    [this.userPort, this.peerPort] = place.ports;
    this.data = place.data;
    this.binary = place.binary;
    this.#cwd = place.cwd;
    this.#configFile = place.configFile;
    this.#env = place.env ?? {};
    this.#openFilesMax = place.openFilesMax;
    this.#user = place.user;
    this.client = new HttpClient(this.userPort, this.address, place.tls);
  }

  get endpoint(): string {
    return `${this.address}:${this.userPort}`;
  }

  /** As `keva join --listen` takes it. */
  get location(): string {
    return `${this.address}:${this.peerPort},${this.endpoint}`;
  }

  get isRunning(): boolean {
    return this.process?.isRunning === true;
  }

  get running(): RunningProcess {
    if (this.process === null) throw new Error(`${this.name} was not started`);
    return this.process;
  }

  /** Starts the process, without waiting until it is ready. */
  start(): RunningProcess {
    return this.startElsewhere(this.data);
  }

  /** Starts a process with this node's identity, but with another data directory. */
  startElsewhere(data: string, more: readonly string[] = []): RunningProcess {
    return this.run(["serve", "-c", this.#configFile, "-i", this.name, "-w", data, ...more]);
  }

  /** Starts `keva join`. Later starts use the configuration that it writes. */
  join(invitation: string, more: readonly string[] = []): RunningProcess {
    this.#configFile = `${this.data}/keva.toml`;
    return this.run(["join", invitation, "--listen", this.location, "-w", this.data, ...more]);
  }

  /** Starts the process of this node with any arguments. */
  run(args: readonly string[]): RunningProcess {
    if (this.isRunning) throw new Error(`${this.name} runs already`);
    if (this.process !== null) this.former.push(this.process);
    this.client.close();
    const [command, ...rest] = this.#limited([...this.launcher, this.binary, ...args]) as [
      string,
      ...string[],
    ];
    return this.process = new RunningProcess(command, {
      args: rest,
      cwd: this.#cwd,
      user: this.#user,
      ...this.binary === BINARY && { env: this.#env },
    });
  }

  /** Sets the limit of open files in a shell, which `exec` then replaces with the node. */
  #limited(command: string[]): string[] {
    if (this.#openFilesMax === undefined) return command;
    return ["sh", "-c", `ulimit -n ${this.#openFilesMax} && exec "$0" "$@"`, ...command];
  }

  async stop(signal: "SIGTERM" | "SIGINT" = "SIGTERM"): Promise<Ending> {
    this.running.signal(signal);
    return await this.running.end();
  }

  /** kill -9. */
  async kill(): Promise<void> {
    await this.running.kill();
  }

  /** SIGSTOP: the process does nothing, but its connections stay open. */
  freeze(): void {
    this.running.signal("SIGSTOP");
  }

  thaw(): void {
    this.running.signal("SIGCONT");
  }

  /** Waits until this node serves linearizable reads. */
  async ready(timeoutMs = PATIENCE_MS): Promise<void> {
    await until(`${this.name} ready`, async () => {
      if (!this.isRunning) throw new Error(`${this.name} ended:\n${this.running.text}`);
      return await this.isReady();
    }, timeoutMs);
  }

  async isReady(): Promise<boolean> {
    return (await this.#ask("/readyz"))?.status === 200;
  }

  /** The status of the cluster from this node, or undefined if it does not answer. */
  async view(): Promise<ClusterStatus | undefined> {
    const answer = await this.#ask("/v1/cluster/status");
    return answer === undefined ? undefined : JSON.parse(textOf(answer.body));
  }

  async status(): Promise<NodeStatus | undefined> {
    return (await this.view())?.members.find(({ id }) => id === this.name)?.status;
  }

  async #ask(target: string): Promise<{ status: number; body: Uint8Array } | undefined> {
    try {
      return await this.client.request("GET", target, { timeoutMs: 2_000 });
    } catch {
      return undefined;
    }
  }
}

export class Cluster {
  readonly binary: string;
  readonly directory: string;
  /** The founders. */
  readonly nodes: readonly Node[];
  readonly newcomers: Node[] = [];

  constructor(directory: string, options: ClusterOptions) {
    this.binary = options.binary ?? BINARY;
    this.directory = directory;
    const names = Array.from({ length: options.nodes ?? 3 }, (_, i) => `n${i + 1}`);
    const ports = freePorts(names.length * 2);
    const isAboutConnections = options.openFilesMax !== undefined ||
      options.settings?.includes("connections_");
    this.nodes = names.map((name, i) =>
      new Node({
        binary: this.binary,
        name,
        address: options.addresses?.[i] ?? LOCAL,
        ports: [ports[2 * i] as number, ports[2 * i + 1] as number],
        data: options.dataOf?.[name] ?? `${directory}/${name}`,
        cwd: directory,
        env: isAboutConnections ? {} : FEWER_CONNECTIONS,
        openFilesMax: options.openFilesMax,
        tls: options.tls,
        user: options.user,
        configFile: options.dialed === undefined ? "keva.toml" : `${name}.toml`,
      })
    );
    Deno.writeTextFileSync(this.configFile, configText(this.nodes, options));
    for (const node of options.dialed === undefined ? [] : this.nodes) {
      Deno.writeTextFileSync(
        `${directory}/${node.name}.toml`,
        configText(this.nodes, options, node),
      );
    }
  }

  /** Ports and a directory for a node that is to join. */
  newcomer(name: string): Node {
    const { binary, directory: cwd } = this;
    const ports = freePorts(2) as [number, number];
    const data = `${cwd}/${name}`;
    const configFile = `${data}/keva.toml`;
    const node = new Node({ binary, name, address: LOCAL, ports, data, cwd, configFile });
    this.newcomers.push(node);
    return node;
  }

  get configFile(): string {
    return `${this.directory}/keva.toml`;
  }

  /** All user ports, in the format of `--endpoints`. */
  get endpoints(): string {
    return this.nodes.map(({ endpoint }) => endpoint).join(",");
  }

  get running(): Node[] {
    return this.nodes.filter((node) => node.isRunning);
  }

  /** The process ids of the running nodes. */
  get pids(): number[] {
    return this.running.map(({ running }) => running.pid);
  }

  node(name: string): Node {
    const node = this.nodes.find((node) => node.name === name);
    if (node === undefined) throw new Error(`there is no ${name}`);
    return node;
  }

  /** Starts all stopped nodes, and waits until all are ready. */
  async start(timeoutMs?: number): Promise<void> {
    for (const node of this.nodes) if (!node.isRunning) node.start();
    await this.ready(timeoutMs);
  }

  /**
   * Founds the cluster with a release, and restarts these nodes with the new binary. If new nodes
   * founded it, they might raise the format before an old node has started, and then refuse that node.
   */
  async startHalfUpgraded(release: string, upgraded: readonly string[]): Promise<void> {
    for (const node of this.nodes) node.binary = release;
    await this.start();
    for (const node of upgraded.map((name) => this.node(name))) {
      await node.stop();
      node.binary = this.binary;
      await this.start();
    }
  }

  async ready(timeoutMs?: number): Promise<void> {
    await Promise.all(this.running.map((node) => node.ready(timeoutMs)));
  }

  /** The leader, once it and a majority agree on it. */
  async leader(timeoutMs = PATIENCE_MS): Promise<Node> {
    return await until("a leader", async () => {
      const views = await Promise.all(this.running.map((node) => node.status()));
      const leads = views.find((status) => status?.role === "leader");
      const followers = views.filter((status) => status && status.leader === leads?.id);
      return followers.length * 2 > this.nodes.length && this.node(leads?.id as string);
    }, timeoutMs);
  }

  async followers(): Promise<Node[]> {
    const leader = await this.leader();
    return this.running.filter((node) => node !== leader);
  }

  /** Waits until all nodes run and have the same leader. */
  async settledOnLeader(): Promise<Node> {
    return await until("one leader for all", async () => {
      const views = await Promise.all(this.nodes.map((node) => node.status()));
      const leaders = new Set(views.map((status) => status?.leader ?? null));
      const [leader] = leaders;
      return leaders.size === 1 && typeof leader === "string" && this.node(leader);
    });
  }

  /** Waits until all running nodes have the same applied index, and returns their statuses. */
  async settled(timeoutMs = PATIENCE_MS): Promise<NodeStatus[]> {
    return await until("all nodes at one applied index", async () => {
      const statuses = await Promise.all(this.running.map((node) => node.status()));
      const applied = new Set(statuses.map((status) => status?.applied));
      return applied.size === 1 && !applied.has(undefined) && statuses as NodeStatus[];
    }, timeoutMs);
  }

  /** Runs a command of the same binary in the directory of keva.toml. */
  keva(args: string[], stdin?: Uint8Array): ReturnType<typeof output> {
    return output(this.binary, {
      args,
      cwd: this.directory,
      ...(stdin !== undefined && { stdin }),
    });
  }

  logs(): string {
    return [...this.nodes, ...this.newcomers].flatMap(({ name, former, process }) =>
      [...former, ...(process === null ? [] : [process])].flatMap(({ lines, pid }) => [
        `--- ${name} (process ${pid})`,
        ...lines.slice(-60),
      ])
    ).join("\n");
  }

  async close(): Promise<void> {
    await Promise.all([...this.nodes, ...this.newcomers].map(async (node) => {
      node.client.close();
      if (node.process !== null) await node.process.kill();
    }));
  }
}

export type ClusterTest = {
  readonly cluster: Cluster;
  readonly random: SeededRandom;
};

/** Longer than any test takes on a busy machine. A test that hangs fails, and the others still run. */
const TEST_LIMIT_MS = 15 * 60_000;

/** A test with its own cluster, whose nodes are not started yet. `E2E_SEED` sets the seed. */
export function clusterTest(
  name: string,
  options: ClusterOptions & { readonly needs?: readonly Need[] },
  run: (test: ClusterTest) => Promise<void>,
): void {
  const fn = (): Promise<void> =>
    withCluster(options, async (test) => {
      const limit = Promise.withResolvers<never>();
      const message = `did not end within ${TEST_LIMIT_MS} ms`;
      const timer = setTimeout(() => limit.reject(new Error(message)), TEST_LIMIT_MS);
      try {
        await Promise.race([run(test), limit.promise]);
      } finally {
        clearTimeout(timer);
      }
    });
  testWith(name, options.needs ?? [], fn);
}

export async function withCluster(
  options: ClusterOptions,
  run: (test: ClusterTest) => Promise<void>,
): Promise<void> {
  const seed = options.seed ??
    Number(Deno.env.get("E2E_SEED") ?? Math.floor(Math.random() * 2 ** 32));
  console.log(`seed ${seed}`);
  const directory = await Deno.makeTempDir({ prefix: "keva-e2e-" });
  const cluster = new Cluster(directory, options);
  try {
    await run({ cluster, random: new SeededRandom(seed) });
    if (Deno.env.has("E2E_LOGS")) console.log(cluster.logs());
  } catch (error) {
    console.error(cluster.logs());
    throw error;
  } finally {
    await cluster.close();
    await Deno.remove(directory, { recursive: true });
  }
}

/** The text of keva.toml. For `reader`, the ports of other nodes are those of its proxies. */
function configText(nodes: readonly Node[], options: ClusterOptions, reader?: Node): string {
  const { waitTime, settings, dialed } = options;
  const tables = nodes.map((node) => {
    const { name, peerPort, userPort } = node;
    const address = node === reader ? UNUSED_ADDRESS : node.address;
    const isProxied = reader !== undefined && reader !== node && dialed !== undefined;
    return `[[node]]\nidentity = "${name}"\naddress = "${address}"\n` +
      `keva_port = ${isProxied ? dialed(reader, node) : peerPort}\n` +
      `user_port = ${userPort}\nwait_time = ${waitTime ?? 1}\n`;
  });
  const listen = reader === undefined ? [] : [`[network]\nlisten = "${reader.address}"\n`];
  return [settings ?? "", ...listen, ...tables].join("\n");
}
