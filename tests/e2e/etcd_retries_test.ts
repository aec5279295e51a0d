/**
 * What real clients of etcd repeat: no write that may have happened, and every call that another node
 * can serve. `tests/api/etcd/retries_test.ts` has all errors.
 */

import assert from "node:assert/strict";
import { type HttpOptions, type HttpServer, serveHttp } from "../../src/api/mod.ts";
import { serveWhileLoading } from "../../src/api/server/loading.ts";
import { LEVELS } from "../../src/model/mod.ts";
import { network, systemClock } from "../../src/server/platform/mod.ts";
import { Service } from "../../src/api/service/mod.ts";
import { ROOT } from "../../tools/paths.ts";
import { FakeReplica } from "../support/fake_replica.ts";
import { MemoryLog } from "../support/memory_log.ts";
import { testWith } from "../support/needs.ts";
import { until } from "../support/wait.ts";
import { Mesh } from "./chaos/mesh.ts";
import { type Node, PATIENT, withCluster } from "./support/cluster.ts";
import { GO, GO_ENV } from "./support/go.ts";
import { printed, RunningProcess } from "./support/process.ts";

const PROGRAMS = `${ROOT}/tests/e2e/etcd_clients`;
const LOST = { code: "leaderChanged", effect: "unknown", reason: "", leader: null } as const;

let built: Promise<string> | undefined;

function goClient(): Promise<string> {
  const file = `${ROOT}/dist/etcd_go_client`;
  const args = ["build", "-o", file, `${PROGRAMS}/go_client.go`];
  return built ??= printed("go", { args, env: GO_ENV }).then(() => file);
}

function serverOptions(): Omit<HttpOptions, "service"> {
  const address = { host: "127.0.0.1", port: 0 };
  return { network, address, clock: systemClock(), log: new MemoryLog(), hosts: [] };
}

/** A server on a real port, whose replica answers as the test wants. */
async function fakeNode(
  limits: HttpOptions["limits"] = {},
): Promise<{ replica: FakeReplica; server: HttpServer; endpoint: string } & Disposable> {
  const [replica, options] = [new FakeReplica(), serverOptions()];
  await replica.raiseLevel(LEVELS.max, Infinity);
  replica.commands.length = 0;
  const server = await serveHttp({
    ...options,
    limits,
    service: new Service({ ...options, replica }),
  });
  const endpoint = `127.0.0.1:${server.address.port}`;
  return { replica, server, endpoint, [Symbol.dispose]: () => server.close() };
}

testWith("etcd's Go client repeats no write whose outcome is unknown", GO, async () => {
  using node = await fakeNode();
  node.replica.failure = LOST;
  const errors = await printed(await goClient(), { args: ["writes", node.endpoint] });
  const timeout = "etcdserver: request timed out, possibly due to previous leader failure\n";
  assert.deepEqual([errors, node.replica.commands.length], [timeout.repeat(4), 4]);
});

Deno.test("npm's etcd3 repeats no write whose outcome is unknown, but one that was refused", async () => {
  using node = await fakeNode();
  using joining = await fakeNode();
  joining.replica.setOutage({ ...LOST, code: "joining", effect: "none" });
  const program = `${PROGRAMS}/npm_etcd3_put.ts`;
  const put = () => printed("node", { args: [program, joining.endpoint, node.endpoint] });
  assert.equal(await put(), "ok");
  node.replica.failure = LOST;
  assert.match(await put(), /etcdserver: request timed out/);
  assert.equal(node.replica.commands.length, 2);
});

testWith(
  "etcd's Go client repeats no write whose response was given up",
  GO,
  async () => {
    using node = await fakeNode({ bodyTimeoutMs: 500 });
    const client = new RunningProcess(await goClient(), { args: ["stalled", node.endpoint] });
    try {
      for (const count of [1, 2]) {
        await until("a response is given up", () => node.server.counters.timeouts >= count);
        client.signal("SIGUSR1");
      }
      assert.equal((await client.end()).code, 0, client.text);
      assert.match(client.text, /The write may have happened/);
      assert.equal(node.replica.commands.length, 2);
    } finally {
      await client.kill();
    }
  },
);

testWith("etcd's Go client finds the only node that can serve", GO, async () => {
  using healthy = await fakeNode();
  using drained = await fakeNode();
  using diverged = await fakeNode();
  using overloaded = await fakeNode();
  using cutOff = await fakeNode();
  await drained.replica.drain();
  diverged.replica.setOutage({ ...LOST, code: "dataWrong", effect: "none" });
  overloaded.replica.failure = { ...LOST, code: "overloaded", effect: "none" };
  cutOff.replica.leader = null;
  const loading = await serveWhileLoading(serverOptions());
  try {
    const endpoints = [drained, diverged, overloaded, cutOff, healthy].map((one) => one.endpoint);
    await printed(await goClient(), {
      args: ["calls", `127.0.0.1:${loading.address.port}`, ...endpoints],
    });
    assert.deepEqual(cutOff.replica.commands, []);
  } finally {
    loading.close();
  }
});

testWith(
  "etcd's Go client notices no node that restarts, is cut off or is removed",
  GO,
  async () => {
    const [binary, mesh] = [await goClient(), new Mesh()];
    // After a restart, the history of a node begins at its snapshot.
    const settings = `storage.snapshot_entries = 100\n${PATIENT.settings}`;
    const dialed = (from: Node, to: Node) => mesh.connect(from, to);
    await withCluster({ ...PATIENT, settings, dialed }, async ({ cluster }) => {
      await mesh.listen();
      await cluster.start();
      const client = new RunningProcess(binary, {
        args: ["load", ...cluster.endpoints.split(",")],
      });
      const next = (line: RegExp) => client.line(line, { from: client.lines.length });
      const goesOn = () => next(/written/).then(() => next(/written/));
      try {
        await goesOn();
        const nodes = [await cluster.leader(), ...await cluster.followers()];
        for (const node of nodes) {
          if (node !== nodes[1]) {
            const drained = await cluster.keva(["drain", node.name, "--timeout", "60"]);
            assert.equal(drained.code, 0, drained.stderr);
            await goesOn();
          }
          await node.stop();
          await goesOn();
          node.start();
          await node.ready();
        }

        // Writes that are on their way when a link breaks have to fail.
        client.signal("SIGUSR2");
        await next(/paused/);
        const leader = await cluster.settledOnLeader();
        const cutOff = nodes.find((node) => node !== leader) as Node;
        const proxies = nodes.filter((node) => node !== cutOff).map(({ name }) =>
          mesh.proxy(cutOff.name, name)
        );
        for (const proxy of proxies) proxy.close();
        await until("the node notices", async () => !await cutOff.isReady());
        client.signal("SIGUSR2");
        await goesOn();

        for (const proxy of proxies) await proxy.listen();
        await cutOff.ready();
        const removed = await cluster.keva(["member", "remove", cutOff.name, "--timeout", "60"]);
        assert.equal(removed.code, 0, removed.stderr);
        await cutOff.running.end();
        await goesOn();
        client.signal("SIGUSR1");
        assert.equal((await client.end()).code, 0, client.text);
      } finally {
        await client.kill();
      }
    }).finally(() => mesh.close());
  },
);
