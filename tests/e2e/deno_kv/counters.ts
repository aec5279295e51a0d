/** Runs `client.ts` with `Deno.openKv` and with `@deno/kv`, both on one counter. */

import assert from "node:assert/strict";
import { type AddressInfo, connect, createServer } from "node:net";
import { ROOT } from "../../../tools/paths.ts";
import { until } from "../../support/wait.ts";
import type { Cluster, Node } from "../support/cluster.ts";
import { printed, RunningProcess } from "../support/process.ts";

export const DENO = Deno.execPath();
export const RUN = ["run", "-A", "--no-check", "--unstable-kv"];
export const CLIENT = `${ROOT}/tests/e2e/deno_kv/client.ts`;
export const env = { DENO_KV_ACCESS_TOKEN: "none", NO_COLOR: "1" };

export function script(url: string, code: string): string[] {
  return ["eval", "--unstable-kv", `const kv = await Deno.openKv("${url}"); ${code}`];
}

export type Counters = AsyncDisposable & {
  /** Waits until both clients have seen a further increment. */
  untilProgress(): Promise<void>;
  /** Stops the clients, and checks that no increment was lost or doubled. */
  verify(): Promise<void>;
};

export async function startCounters(cluster: Cluster): Promise<Counters> {
  const balancer = await loadBalancer(cluster);
  const url = `http://127.0.0.1:${balancer.port}/deno/counts`;
  const clients = [
    new RunningProcess(DENO, { args: [...RUN, CLIENT, "count", url], env }),
    new RunningProcess("node", { args: [CLIENT, "count", url], env }),
  ];
  return {
    async untilProgress() {
      const before = Math.max(...clients.map(lastWatched));
      for (const client of clients) {
        await until(`an increment after ${before}`, () => lastWatched(client) > before);
      }
    },
    async verify() {
      const stop = `await kv.set(["stop"], true);
      console.log((await kv.getMany([["counter"], ["sum"]])).map(({ value }) => value).join())`;
      const stored = await printed(DENO, { args: script(url, stop), env });
      let added = 0;
      for (const client of clients) added += Number((await client.line(/^added (\d+)/))[1]);
      console.log(`${added} increments with Deno KV`);
      assert.equal(stored, `${added},${added}\n`);
      for (const client of clients) await client.line(new RegExp(`^watched ${added}$`));
    },
    async [Symbol.asyncDispose]() {
      await Promise.all(clients.map((client) => client.kill()));
      await balancer[Symbol.asyncDispose]();
    },
  };
}

function lastWatched({ lines, text, isRunning }: RunningProcess): number {
  assert.ok(isRunning, text);
  assert.doesNotMatch(text, /increments are stored|the watch has/);
  return Number(lines.findLast((line) => line.startsWith("watched "))?.split(" ")[1] ?? 0);
}

/** Passes each connection on to the next node. */
async function loadBalancer({ nodes }: Cluster): Promise<AsyncDisposable & { port: number }> {
  let count = 0;
  const server = createServer({ noDelay: true }, (client) => {
    const { userPort: port } = nodes[count++ % nodes.length] as Node;
    const node = connect({ host: "127.0.0.1", port, noDelay: true });
    for (const [from, to] of [[client, node], [node, client]] as const) {
      from.on("error", () => {}).on("close", () => to.destroy()).pipe(to);
    }
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return {
    port: (server.address() as AddressInfo).port,
    [Symbol.asyncDispose]: () => new Promise((resolve) => server.close(() => resolve())),
  };
}
