/** A cluster for tests. Its nodes are real; its disks and its network are in memory. */

import { type Log, sleep } from "../base/mod.ts";
import { KevaClient } from "../client/mod.ts";
import { configFromText, configText, silentLog } from "./embedded_options.ts";
import { KevaNode } from "./keva_node.ts";
import { MemoryDisk, MemoryNetwork } from "../memory/mod.ts";
import { realPorts } from "../platform/mod.ts";

export type TestClusterOptions = {
  /** Absent: nothing is logged. */
  readonly log?: Log;
};

/** Small segments, so that tests with many writes do not fill the memory with old log entries. */
const SETTINGS = "insecure = true\n[storage]\nsegment_bytes = 1048576\nsnapshot_bytes = 4194304\n";
const PEER_PORT = 1;
const USER_PORT = 2;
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
  const cluster = new TestCluster(count, options.log ?? silentLog);
  await Promise.all(cluster.names.map((name) => cluster.start(name)));
  await cluster.leader();
  return cluster;
}

export class TestCluster {
  /** The names of all nodes, including stopped ones. */
  readonly names: readonly string[];
  readonly #ports = realPorts();
  readonly #network = new MemoryNetwork(this.#ports.clock);
  readonly #disks: ReadonlyMap<string, MemoryDisk>;
  readonly #running = new Map<string, KevaNode>();
  readonly #config: string;
  readonly #log: Log;

  constructor(count: number, log: Log) {
    this.names = Array.from({ length: count }, (_, i) => `n${i + 1}`);
    this.#disks = new Map(this.names.map((name) => [name, new MemoryDisk(this.#ports.clock)]));
    const places = this.names.map((name) => ({
      identity: name,
      address: name,
      peerPort: PEER_PORT,
      userPort: USER_PORT,
    }));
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
    const network = this.#network.at(name);
    // Returning memory takes a timer and a worker, which a test runner would report as leaked.
    const process = { ...this.#ports.process, returnMemory: () => {} };
    const ports = { ...this.#ports, disk, network, process };
    const log = this.#log.with({ node: name });
    const started = await KevaNode.start({ config, ports, log, http: false });
    if (!started.ok) throw new Error(started.error.reason);
    this.#running.set(name, started.value);
  }

  /** Stops a node. The others continue if they are a majority. */
  async stop(name: string): Promise<void> {
    const node = this.node(name);
    this.#running.delete(name);
    await node.stop();
  }

  /** Stops all nodes. */
  async close(): Promise<void> {
    await Promise.all([...this.#running.keys()].map((name) => this.stop(name)));
  }
}

/** The error of Node's `fetch` for a refused connection. */
function refused(name: string): TypeError {
  const cause = Object.assign(new Error(`${name} does not run`), { code: "ECONNREFUSED" });
  return new TypeError("fetch failed", { cause });
}
