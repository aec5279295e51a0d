/** Nodes stop and start quickly, and without failed requests. */

import assert from "node:assert/strict";
import { Stopwatch } from "../support/processor.ts";
import { clusterTest, type Node } from "./support/cluster.ts";
import { bytesOf, get, put } from "./support/kv.ts";
import { Ledger, type WriteOutcome } from "../support/ledger.ts";
import { Load } from "./support/load.ts";
import { pause, until } from "../support/wait.ts";

/** Long, so that the test notices on any machine when an election waits for the timeout. */
const WAIT_TIME_MS = 5_000;
const START_MS_MAX = 1_000;
const IDLE_SECONDS = 5;
const IDLE_WAKE_UPS_MAX = 150;

for (const signal of ["SIGTERM", "SIGINT"] as const) {
  clusterTest(
    `${signal}: the leader hands over, answers pending requests, and exits with 0`,
    { waitTime: WAIT_TIME_MS / 1_000 },
    async ({ cluster, random }) => {
      await cluster.start();
      const leader = await cluster.leader();
      const others = cluster.nodes.filter((node) => node !== leader);
      const { term } = await leader.status() as { term: number };
      const ledger = new Ledger();
      const load = new Load({ nodes: cluster.nodes, ledger, random, perSecond: 200 });
      await until("writes", () => load.acknowledgedCount > 50);
      const stoppedAt = performance.now();
      const ending = await leader.stop(signal);
      const tookMs = performance.now() - stoppedAt;
      const successor = await cluster.leader();
      const after = load.acknowledgedCount;
      await until("writes through the others", () => load.acknowledgedCount > after + 20);
      await load.stop();
      const status = await successor.status() as { term: number };
      console.log(
        `exit ${ending.code} after ${Math.round(tookMs)} ms; longest stall of the others' ` +
          `clients ${Math.round(load.longestGapMs(others, stoppedAt))} ms; ` +
          `${JSON.stringify(ledger.counts)}`,
      );
      assert.deepEqual(ending, { code: 0, signal: null });
      assert.equal(status.term, term + 1, "there was more than one election");
      assert.ok(load.longestGapMs(others, stoppedAt) < WAIT_TIME_MS, "the others' clients waited");
      const unknown = load.refused.filter(({ node, outcome }) =>
        node !== leader && outcome.effect === "unknown"
      );
      assert.deepEqual(unknown.map(({ outcome }) => outcome.why), [], "at the other nodes");
      assert.deepEqual(await ledger.contradictions((key) => get(successor.client, key)), []);
    },
  );
}

clusterTest(
  "SIGTERM: without a majority, a node answers pending requests and exits with 0",
  {},
  async ({ cluster }) => {
    await cluster.start();
    const [last, ...gone] = cluster.nodes as [Node, Node, Node];
    await Promise.all(gone.map((node) => node.kill()));
    const write = put(last.client, bytesOf("k"), bytesOf("v"));
    await until("the write waits", async () => await last.status());
    const ending = await last.stop();
    assert.deepEqual(ending, { code: 0, signal: null });
    const { effect, why } = await write;
    assert.notEqual(effect, "done");
    assert.match(why, /^50[34] /, "the node must answer before it closes the connection");
    await cluster.start();
    const found = await get(last.client, bytesOf("k"));
    assert.ok(
      effect === "unknown" || found === null,
      "the write happened, but was answered as failed",
    );
  },
);

clusterTest(
  "SIGTERM: requests that came during a pause of the process get an answer",
  { nodes: 1 },
  async ({ cluster }) => {
    const [node] = cluster.nodes as [Node];
    await cluster.start();
    const process = node.running;
    process.signal("SIGSTOP");
    const address = { hostname: "127.0.0.1", port: node.userPort };
    const sockets = await Promise.all(Array.from({ length: 20 }, () => Deno.connect(address)));
    for (const socket of sockets) {
      await socket.write(bytesOf("GET /readyz HTTP/1.0\r\nHost: localhost\r\n\r\n"));
    }
    process.signal("SIGTERM");
    process.signal("SIGCONT");
    const answers = await Promise.all(sockets.map(({ readable }) => new Response(readable).text()));
    for (const answer of answers) assert.match(answer, /^HTTP\/1\.1 (200|503) /);
    await process.end();
  },
);

clusterTest(
  "rolling restart: requests fail only if it is safe to repeat them",
  { waitTime: WAIT_TIME_MS / 1_000 },
  async ({ cluster, random }) => {
    await cluster.start();
    const ledger = new Ledger();
    const load = new Load({ nodes: cluster.nodes, ledger, random });
    const startedAt = performance.now();
    const stalls: number[] = [];
    for (let round = 0; round < 2; round++) {
      for (const node of cluster.nodes) {
        const others = cluster.nodes.filter((other) => other !== node);
        const stoppedAt = performance.now();
        const count = load.acknowledgedCount;
        assert.deepEqual(await node.stop(), { code: 0, signal: null });
        await until("writes meanwhile", () => load.acknowledgedCount > count + 10);
        node.start();
        await node.ready();
        load.returnTo(node);
        await cluster.settledOnLeader();
        stalls.push(load.longestGapMs(others, stoppedAt));
      }
    }
    await load.stop();
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(1);
    const worst = Math.round(Math.max(...stalls));
    console.log(
      `${stalls.length} restarts in ${seconds} s: longest stall of the other nodes' clients ` +
        `${worst} ms, slowest write ${Math.round(load.slowestMs())} ms; ${
          JSON.stringify(ledger.counts)
        }`,
    );
    const unknown = load.refused.filter(({ outcome }) => outcome.effect === "unknown");
    assert.deepEqual(unknown.map(describe), []);
    assert.ok(worst < WAIT_TIME_MS, "clients of the other nodes waited");
    for (const node of cluster.nodes) {
      assert.deepEqual(await ledger.contradictions((key) => get(node.client, key)), []);
    }
  },
);

clusterTest(
  "start: one node on an empty directory serves within a second",
  { nodes: 1 },
  async ({ cluster }) => {
    const [node] = cluster.nodes as [Node];
    const sinceStart = new Stopwatch(() => cluster.pids);
    node.start();
    const outcome = await until("the first write", async () => {
      const outcome = await put(node.client, bytesOf("first"), bytesOf("value"));
      return outcome.effect === "done" && outcome;
    });
    const tookMs = sinceStart.stop();
    console.log(`start to first acknowledged write: ${Math.round(tookMs)} ms`);
    assert.equal(outcome.effect, "done");
    assert.ok(tookMs < START_MS_MAX);
  },
);

clusterTest("start: three nodes on empty directories serve soon", {}, async ({ cluster }) => {
  const sinceStart = new Stopwatch(() => cluster.pids);
  await cluster.start();
  const tookMs = sinceStart.stop();
  console.log(`start of three nodes to linearizable reads on all: ${Math.round(tookMs)} ms`);
  assert.ok(tookMs < 3 * START_MS_MAX);
});

clusterTest("idle: three nodes rarely wake up", {}, async ({ cluster }) => {
  await cluster.start();
  const before = cluster.nodes.map(wakeUps);
  const startedAt = performance.now();
  await pause(IDLE_SECONDS * 1_000);
  const seconds = (performance.now() - startedAt) / 1000;
  const rates = cluster.nodes.map((node, i) => (wakeUps(node) - (before[i] as number)) / seconds);
  console.log(`wake-ups per second: ${rates.map((rate) => rate.toFixed(0)).join(", ")}`);
  for (const rate of rates) assert.ok(rate < IDLE_WAKE_UPS_MAX, `${rate} a second`);
});

/**
 * The number of voluntary context switches, which equals the number of wake-ups. Unlike CPU time, it
 * does not depend on the machine.
 */
function wakeUps({ running }: Node): number {
  const tasks = `/proc/${running.pid}/task`;
  let count = 0;
  for (const { name } of Deno.readDirSync(tasks)) {
    const status = Deno.readTextFileSync(`${tasks}/${name}/status`);
    count += Number(/^voluntary_ctxt_switches:\s+(\d+)$/m.exec(status)?.[1]);
  }
  return count;
}

function describe({ node, outcome }: { node: Node; outcome: WriteOutcome }): string {
  return `${node.name}: ${outcome.why}`;
}
