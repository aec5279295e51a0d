/**
 * Increments of a counter. Each has its own idempotency key, and is sent to one node after the
 * other, sometimes to two at once, until a node confirms it. In the end, the counter must equal the
 * number of increments.
 */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import { nobody, Service, type TransactRequest } from "../../../src/api/service/mod.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import { itemIn } from "../../support/state.ts";
import type { Swarm } from "../swarm.ts";
import type { Trace } from "../trace.ts";

export type CountersOptions = {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  readonly swarm: Swarm;
  readonly trace: Trace;
  readonly onWrong: (error: unknown) => void;
};

const COUNTER = utf8("counter");
const INCREMENT: TransactRequest = {
  checks: [],
  steps: [{ kind: "sum", key: COUNTER, operand: 1n }],
  elseSteps: [],
};
const TIMEOUT_MS = 2_000;
/** Time between attempts. Every later snapshot contains an entry for each of them. */
const REST_MS_MAX = 1_500;
/** Without an answer within this time, the increment is sent to another node. */
const PATIENCE_MS_MAX = 3_000;

export class Counters {
  readonly #options: CountersOptions;
  /** Started and confirmed increments. */
  #begun = 0;
  #done = 0;
  #active = true;
  /** The result of each increment. Repeated answers must be equal. */
  readonly #results = new Map<string, string>();

  constructor(options: CountersOptions) {
    this.#options = options;
  }

  /** The number of increments that are not confirmed yet. */
  get open(): number {
    return this.#begun - this.#done;
  }

  start(): void {
    for (let at = 0; at < this.#options.swarm.counters; at++) void this.#run();
  }

  /** Each sender ends after its current increment. */
  finish(): void {
    this.#active = false;
  }

  /** Call this when no increment is open and `id` has applied everything. */
  assertExact(id: string): void {
    const item = itemIn(this.#options.cluster.node(id).state, COUNTER);
    const value = item === undefined ? "0" : new TextDecoder().decode(item.value);
    assert.equal(
      value,
      String(this.#done),
      `the counter on ${id} differs from the number of increments`,
    );
  }

  async #run(): Promise<void> {
    const { random, trace } = this.#options;
    while (this.#active) {
      const name = `increment-${++this.#begun}`;
      let attempts = 0;
      let isDone = false;
      while (!isDone) {
        attempts++;
        const count = random.chance(1, 5) ? 2 : 1;
        const answers = Array.from({ length: count }, () => this.#attempt(name));
        isDone = (await Promise.all(answers)).includes(true);
        await this.#sleep(1 + random.below(REST_MS_MAX));
      }
      this.#done++;
      trace.add("counter", `${name} is done after ${attempts} attempts`);
    }
  }

  /** Returns whether a node has confirmed the increment. */
  #attempt(name: string): Promise<boolean> {
    const { cluster, random } = this.#options;
    const id = cluster.ids[random.below(cluster.ids.length)] as string;
    if (!cluster.isRunning(id)) return Promise.resolve(false);
    return new Promise((resolve) => {
      const patience = cluster.clock.after(1 + random.below(PATIENCE_MS_MAX), () => resolve(false));
      const host = cluster.host(id);
      const replica = cluster.node(id);
      host.clock.soon(() => {
        const service = new Service({ replica, clock: host.clock, requestTimeoutMs: TIMEOUT_MS });
        void this.#ask(service, name).then((isDone) => {
          patience.cancel();
          resolve(isDone);
        }, this.#options.onWrong);
      });
    });
  }

  async #ask(service: Service, name: string): Promise<boolean> {
    const answer = await service.transact(nobody, INCREMENT, { idempotencyKey: name });
    if (!answer.ok) {
      assert.notEqual(answer.error.code, "idempotencyKeyReused", name);
      // This error says that the increment was applied.
      return answer.error.code === "resultErased";
    }
    const { revision, results: [result] } = answer.value;
    const text = `${revision}: ${result?.kind === "number" ? result.value : result?.kind}`;
    const before = this.#results.get(name);
    assert.equal(text, before ?? text, `${name} got two different answers`);
    this.#results.set(name, text);
    return true;
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#options.cluster.clock.after(ms, resolve));
  }
}
