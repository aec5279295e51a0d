/** What the package `keva` exports on Node and Bun. Its test cluster runs in a process of Deno. */

import { KevaClient } from "../../src/client/public.ts";
import { ClusterProcess } from "./cluster_process.ts";

export * from "../../src/client/public.ts";

export type TestClusterOptions = {
  /** Gets the events of the nodes, for example `console`. Absent: nothing is logged. */
  readonly log?: Record<
    "debug" | "info" | "warn" | "error",
    (event: string, fields: LogFields) => void
  >;
  /** Only Deno needs it. Here the nodes always serve HTTP. */
  readonly http?: true;
};

type LogFields = Readonly<
  Record<string, string | number | boolean | undefined>
>;

export type TestCluster = AsyncDisposable & {
  /** The names of all nodes, including stopped ones. */
  readonly names: readonly string[];
  /** The URLs of the nodes, in the order of `names`. */
  readonly endpoints: readonly string[];
  /** A client that knows all nodes, and uses another one if a node fails. */
  client(): KevaClient;
  /** Waits for a leader that accepts writes, and returns its name. */
  leader(): Promise<string>;
  /** Starts a node that was stopped. It still has its data. */
  start(name: string): Promise<void>;
  /** Stops a node. The others continue if they are a majority. */
  stop(name: string): Promise<void>;
  /** Closes the clients from `client()`, and stops all nodes. */
  close(): Promise<void>;
};

/** Starts `count` nodes, named `n1` and so on. Resolves when the cluster accepts writes. */
export async function createTestCluster(
  count = 3,
  { log }: TestClusterOptions = {},
): Promise<TestCluster> {
  const child = new ClusterProcess(({ level, event, fields }) => log?.[level](event, fields));
  const clients: KevaClient[] = [];
  const close = async (): Promise<void> => {
    await Promise.all(clients.splice(0).map((client) => client.close()))
      .finally(() => child.end());
  };
  try {
    const { names, endpoints } = await child.call("create", count, log !== undefined);
    return {
      names,
      endpoints,
      client() {
        const client = new KevaClient({ endpoints });
        clients.push(client);
        return client;
      },
      leader: () => child.call("leader"),
      start: (name) => child.call("start", name),
      stop: (name) => child.call("stop", name),
      close,
      [Symbol.asyncDispose]: close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}
