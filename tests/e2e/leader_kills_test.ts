/**
 * Three kinds of clients work while one leader after the other is killed:
 *
 * - Requests with an idempotency key take effect exactly once, although they are repeated and sent to
 *   several nodes at the same time.
 * - The clients of Deno KV neither lose nor double an increment.
 * - `keva watch` prints every change once.
 */

import assert from "node:assert/strict";
import type { SeededRandom } from "../support/seeded_random.ts";
import { until } from "../support/wait.ts";
import { type Counters, startCounters } from "./deno_kv/counters.ts";
import { BINARY, type Cluster, clusterTest, type Node } from "./support/cluster.ts";
import { RequestError } from "./support/http.ts";
import { bytesOf, get, textOf } from "./support/kv.ts";
import { RunningProcess } from "./support/process.ts";

const KILLS = Number(Deno.env.get("E2E_LEADER_KILLS") ?? 6);
const SENDERS = 48;
/** The leader is killed each time after so many increments. */
const KILL_EVERY = 500;
/** Then at most so many follow before the kill, so that a fast machine does not finish too early. */
const AHEAD_MAX = 200;
const INCREMENTS = KILLS * KILL_EVERY + 2 * AHEAD_MAX;
/** How many keys are written at a time for `keva watch`. */
const WATCHED_WRITES = 10;
const COUNTER = bytesOf("counter");
const INCREMENT = bytesOf('{"then": [{"op": "sum", "key": "counter", "value": 1}]}');
/** How many of 100 increments are sent to two nodes at the same time. */
const TWICE_PERCENT = 10;

clusterTest("killed leaders: no client loses or repeats a write or a change", {
  waitTime: 1,
}, async ({ cluster, random }) => {
  await cluster.start();
  await using counters = await startCounters(cluster);
  await using watch = new CommandWatch(cluster);
  await watch.start();
  const storm = new Storm(cluster, random);
  const kills = killLeaders(cluster, { storm, counters, watch });
  await Promise.all([kills, ...Array.from({ length: SENDERS }, () => storm.send())]);
  await cluster.start();
  for (const { client } of cluster.nodes) {
    assert.equal(textOf(await get(client, COUNTER) ?? bytesOf("none")), String(INCREMENTS));
  }
  console.log(
    `${storm.attempts} attempts, ${storm.replayed} answered again, ${storm.killed} leaders killed`,
  );
  assert.ok(storm.killed >= KILLS && storm.replayed > 0, "too few kills or repeated requests");
  await counters.verify();
  await watch.verify();
});

class Storm {
  answered = 0;
  /** How many leaders were killed. */
  killed = 0;
  attempts = 0;
  replayed = 0;
  readonly #cluster: Cluster;
  readonly #random: SeededRandom;
  #next = 0;

  constructor(cluster: Cluster, random: SeededRandom) {
    this.#cluster = cluster;
    this.#random = random;
  }

  get isOver(): boolean {
    return this.answered === INCREMENTS;
  }

  /** Sends increments one after another, each until it is answered. */
  async send(): Promise<void> {
    while (this.#next < INCREMENTS) {
      const number = ++this.#next;
      const isDue = () => number <= (this.killed + 1) * KILL_EVERY + AHEAD_MAX;
      await until("the next kill", isDue);
      const name = `increment-${number}`;
      await until(`an answer to ${name}`, () => this.#attempt(name));
      this.answered++;
    }
  }

  async #attempt(name: string): Promise<boolean> {
    const count = this.#random.below(100) < TWICE_PERCENT ? 2 : 1;
    const answers = await Promise.all(Array.from({ length: count }, () => this.#ask(name)));
    return answers.includes(true);
  }

  async #ask(name: string): Promise<boolean> {
    const { nodes } = this.#cluster;
    const { client } = nodes[this.#random.below(nodes.length)] as Node;
    this.attempts++;
    try {
      const { status, headers } = await client.request("POST", "/v1/storage/txn", {
        headers: { "idempotency-key": name },
        body: INCREMENT,
        timeoutMs: 6_000,
      });
      if (headers.get("idempotency-replayed") === "true") this.replayed++;
      assert.ok([200, 503, 504].includes(status), `${name}: ${status}`);
      return status === 200;
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      return false;
    }
  }
}

/** Runs `keva watch`, and writes the keys that it must print. */
class CommandWatch implements AsyncDisposable {
  readonly #cluster: Cluster;
  readonly #keys: string[] = [];
  #process: RunningProcess | undefined;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  async start(): Promise<void> {
    const { nodes, directory } = this.#cluster;
    await this.write(1);
    await this.#put("other");
    // It connects to the leader, so that its connection breaks.
    const leader = await this.#cluster.leader();
    const endpoints = [leader, ...nodes.filter((node) => node !== leader)]
      .map(({ endpoint }) => endpoint).join(",");
    const args = ["watch", "w/", "--initial", "--endpoints", endpoints];
    this.#process = new RunningProcess(BINARY, { args, cwd: directory });
    await this.#process.line(/^\d+ synced$/);
  }

  async write(count = WATCHED_WRITES): Promise<void> {
    for (let i = 0; i < count; i++) {
      const key = `w/${this.#keys.length}`;
      this.#keys.push(key);
      await this.#put(key);
    }
  }

  async verify(): Promise<void> {
    const watch = this.#process as RunningProcess;
    await this.write(1);
    await watch.line(new RegExp(` put ${this.#keys.at(-1)} `));
    watch.signal("SIGINT");
    assert.equal((await watch.end()).code, 0);
    const matches = watch.lines.map((line) => /^(\d+) put (\S+) (\S+)$/.exec(line));
    const changes = matches.filter((parts) => parts !== null);
    // A write that was repeated after an unknown outcome may appear twice, with two revisions.
    const revisions = changes.slice(1).map(([, revision]) => Number(revision));
    assert.deepEqual(revisions, [...new Set(revisions)].sort((a, b) => a - b));
    assert.deepEqual([...new Set(changes.map(([, , key]) => key))], this.#keys);
    assert.ok(changes.every(([, , key, value]) => key === value));
    assert.ok(!watch.text.includes("reset"), watch.text);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#process?.kill();
  }

  async #put(key: string): Promise<void> {
    let attempt = 0;
    await until(`a write of ${key}`, async () => {
      const { running } = this.#cluster;
      const { client } = running[attempt++ % running.length] as Node;
      const request = client.request("PUT", `/v1/storage/key/${key}`, { body: bytesOf(key) });
      return (await request.catch(() => null))?.status === 200;
    });
  }
}

type Clients = { readonly storm: Storm; readonly counters: Counters; readonly watch: CommandWatch };

async function killLeaders(cluster: Cluster, { storm, counters, watch }: Clients): Promise<void> {
  while (true) {
    await Promise.all([counters.untilProgress(), watch.write()]);
    const due = (storm.killed + 1) * KILL_EVERY;
    await until("the storm", () => storm.isOver || storm.answered >= due);
    if (storm.isOver) return;
    const leader = await cluster.leader();
    await leader.kill();
    storm.killed++;
    // Every other leader stays down until the others have stored some writes without it.
    if (storm.killed % 2 === 1) await watch.write();
    leader.start();
    await leader.ready();
  }
}
