/** A cluster for tests. Its nodes are real; its disks and the links between them are in memory. */

import { type Connection, type Log, type Network, sleep } from "../base/mod.ts";
import { KevaClient } from "../client/mod.ts";
import { configFromText, configText, silentLog, withRealPort } from "./embedded_options.ts";
import { KevaNode } from "./keva_node.ts";
import { MemoryDisk, MemoryNetwork } from "./memory/mod.ts";
import { realPorts } from "./platform/mod.ts";

export type TestClusterOptions = {
  /** Absent: nothing is logged. */
  readonly log?: Log;
  /** Serve HTTP on free ports of 127.0.0.1, for `connect()` and other processes. */
  readonly http?: boolean;
};

type ReservedPort = { readonly port: number; release(): void };

/** Small segments, so that tests with many writes do not fill the memory with old log entries. */
const SETTINGS = "insecure = true\n[storage]\nsegment_bytes = 1048576\nsnapshot_bytes = 4194304\n";
const PEER_PORT = 1;
const USER_PORT = 2;
const LOOPBACK = "127.0.0.1";
const DIAL_TIMEOUT_MS = 30_000;
/** How often `leader()` checks whether a leader was elected. */
const LOOK_INTERVAL_MS = 5;

/**
 * Starts `count` nodes, named `n1` and so on. Resolves when the cluster is founded and accepts
 * writes.
 */
export async function createTestCluster(
  count = 3,
  options: TestClusterOptions = {},
): Promise<TestCluster> {
  if (!(count >= 1)) {
    throw new Error("a test cluster needs the number of its nodes, as in createTestCluster(3)");
  }
  const reserved = await Promise.all(
    Array.from({ length: options.http ? count : 0 }, () => reservePort(realPorts().network)),
  );
  const cluster = new TestCluster(count, { log: options.log ?? silentLog, reserved });
  const starts = await Promise.allSettled(cluster.names.map((name) => cluster.start(name)));
  const failed = starts.find((start) => start.status === "rejected");
  if (failed !== undefined) {
    await cluster.close();
    throw failed.reason;
  }
  await cluster.leader();
  return cluster;
}

export class TestCluster {
  /** The names of all nodes, including stopped ones. */
  readonly names: readonly string[];
  /** With `http`, the URLs of the nodes, in the order of `names`. */
  readonly endpoints: readonly string[];
  readonly #reserved: readonly ReservedPort[];
  readonly #clients: KevaClient[] = [];
  readonly #ports = realPorts();
  readonly #network = new MemoryNetwork(this.#ports.clock);
  readonly #disks: ReadonlyMap<string, MemoryDisk>;
  readonly #running = new Map<string, KevaNode>();
  readonly #config: string;
  readonly #log: Log;

  constructor(count: number, { log, reserved }: { log: Log; reserved: readonly ReservedPort[] }) {
    this.#reserved = reserved;
    this.endpoints = reserved.map(({ port }) => `http://${LOOPBACK}:${port}`);
    this.names = Array.from({ length: count }, (_, i) => `n${i + 1}`);
    this.#disks = new Map(this.names.map((name) => [name, new MemoryDisk(this.#ports.clock)]));
    const places = this.names.map((identity, i) =>
      reserved[i] === undefined
        ? { identity, address: identity, peerPort: PEER_PORT, userPort: USER_PORT }
        : { identity, address: LOOPBACK, peerPort: PEER_PORT + i, userPort: reserved[i].port }
    );
    this.#config = configText(places, SETTINGS);
    this.#log = log;
  }

  /** Returns the node with this name. Throws if it is not running. */
  node(name: string): KevaNode {
    const node = this.#running.get(name);
    if (node === undefined) throw new Error(`${name} does not run`);
    return node;
  }

  /** A client that knows all nodes, and uses another one if a node fails. */
  client(): KevaClient {
    const { endpoints } = this;
    const client = endpoints.length > 0 ? new KevaClient({ endpoints }) : this.#directClient();
    this.#clients.push(client);
    return client;
  }

  #directClient(): KevaClient {
    return new KevaClient({
      endpoints: this.names.map((name) => `${name}:${USER_PORT}`),
      fetch: (input, init) => {
        const name = /^http:\/\/([^:/]+)/.exec(String(input))?.[1] ?? "";
        const node = this.#running.get(name);
        return node === undefined ? Promise.reject(refused(name)) : node.fetch(input, init);
      },
    });
  }

  /** Waits for a leader that accepts writes, and returns its name. */
  async leader(): Promise<string> {
    while (true) {
      // All nodes must know that the bootstrap is over, or stopping one could block the next
      // election.
      const isFounded = this.#running.values().every((node) => node.isFounded);
      for (const [name, node] of this.#running) {
        if (node.leads && isFounded) return name;
      }
      await sleep(this.#ports.clock, LOOK_INTERVAL_MS);
    }
  }

  /** Starts a node that was stopped. It still has its data. */
  async start(name: string): Promise<void> {
    const disk = this.#disks.get(name);
    if (disk === undefined || this.#running.has(name)) {
      throw new Error(`${name} ${disk === undefined ? "is no node here" : "runs already"}`);
    }
    const config = configFromText(this.#config, { identity: name, workingDirectory: "/data" });
    const port = this.#reserved[this.names.indexOf(name)]?.port;
    const inside = this.#network.at(config.self.address);
    const network = withRealPort(inside, { real: this.#ports.network, port });
    // Looking after the memory starts timers, which fail a test that ends while the cluster runs on.
    // Counting the spare files takes long, and only a real port needs them.
    const process = {
      ...this.#ports.process,
      returnMemory: () => {},
      privateBytes: () => undefined,
      ...port === undefined && { spareFiles: (enough: number) => enough },
    };
    const ports = { ...this.#ports, disk, network, process };
    const log = this.#log.with({ node: name });
    const started = await KevaNode.start({ config, ports, log, http: port !== undefined });
    if (!started.ok) throw new Error(started.error.reason);
    this.#running.set(name, started.value);
  }

  /** Stops a node. The others continue if they are a majority. */
  async stop(name: string): Promise<void> {
    const node = this.node(name);
    this.#running.delete(name);
    await node.stop();
  }

  /** Closes the clients from `client()`, and stops all nodes. */
  async close(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
    await Promise.all([...this.#running.keys()].map((name) => this.stop(name)));
    for (const port of this.#reserved) port.release();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * Finds a free port, and keeps a connection to it. The system then gives it to no other test, although
 * it refuses new connections while its node is stopped.
 */
async function reservePort(network: Network): Promise<ReservedPort> {
  const accepted = Promise.withResolvers<Connection>();
  const listener = await network.listen({ host: LOOPBACK, port: 0 }, accepted.resolve);
  try {
    const ends = [await network.dial(listener.address, DIAL_TIMEOUT_MS), await accepted.promise];
    return { port: listener.address.port, release: () => ends.forEach((end) => end.close()) };
  } finally {
    listener.close();
  }
}

/** The error of Node's `fetch` for a refused connection. */
function refused(name: string): TypeError {
  const cause = Object.assign(new Error(`${name} does not run`), { code: "ECONNREFUSED" });
  return new TypeError("fetch failed", { cause });
}
