/**
 * An operator who drains one node after the other, and stops it or returns it to service. If a node
 * is called safe to stop, the nodes named with it must have every write that was acknowledged before,
 * and a majority must not be drained.
 */

import assert from "node:assert/strict";
import { nobody, Service } from "../../../src/api/service/mod.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import type { SimCluster } from "../../support/sim_cluster.ts";
import type { Swarm } from "../swarm.ts";
import type { Trace } from "../trace.ts";

export type DrainsOptions = {
  readonly cluster: SimCluster;
  readonly random: SeededRandom;
  readonly swarm: Swarm;
  readonly trace: Trace;
  /** Stops a node in an orderly way, and starts it again. */
  readonly stop: (id: string) => void;
  readonly onWrong: (error: unknown) => void;
};

/** Two of them, so that they sometimes drain two nodes at the same time. */
const OPERATORS = 2;
const REST_MS_MAX = 4_000;
const TIMEOUT_MS_MAX = 6_000;

export class Drains {
  readonly #options: DrainsOptions;
  readonly #services = new WeakMap<object, Service>();
  #active = true;
  /** The last entry that a client knows to be committed. */
  #acknowledged = 0;

  constructor(options: DrainsOptions) {
    this.#options = options;
  }

  start(): void {
    if (!this.#options.swarm.drains) return;
    for (let at = 0; at < OPERATORS; at++) void this.#run().catch(this.#options.onWrong);
  }

  acknowledged(index: number): void {
    this.#acknowledged = Math.max(this.#acknowledged, index);
  }

  /** Returns all nodes to service. */
  finish(): void {
    const { cluster } = this.#options;
    this.#active = false;
    for (const id of cluster.running) void cluster.node(id).endDrain();
  }

  async #run(): Promise<void> {
    const { cluster, random } = this.#options;
    while (this.#active) {
      await this.#sleep(1 + random.below(REST_MS_MAX));
      const id = cluster.ids[random.below(cluster.ids.length)] as string;
      if (this.#active && cluster.isRunning(id)) await this.#drain(id);
    }
  }

  async #drain(id: string): Promise<void> {
    const { cluster, random, swarm, trace, stop } = this.#options;
    const nodes = new Map(cluster.running.map((other) => [other, cluster.node(other)]));
    const node = cluster.node(id);
    const before = this.#acknowledged;
    const serving = new Set(nodes.values().filter(({ departure }) => departure !== "stopping"));
    const via = cluster.running[random.below(cluster.running.length)] as string;
    const complete = await this.#ask(id, via, 500 + random.below(TIMEOUT_MS_MAX));
    trace.add("operator", `${id} is ${complete === null ? "needed" : `safe to stop: ${complete}`}`);
    if (complete === null) return;
    for (const other of complete) {
      const same = nodes.get(other);
      if (same === undefined || !cluster.isRunning(other) || cluster.node(other) !== same) continue;
      const { applied } = same;
      assert.ok(applied >= before, `${id} is drained, but ${other} has ${applied} of ${before}`);
    }
    const drained = cluster.running.filter((other) => {
      const { outage, outageCause } = cluster.node(other);
      // No drain can know of a stop that has begun after its last question.
      const wasStopping = nodes.get(other) === cluster.node(other) &&
        !serving.has(cluster.node(other));
      return outageCause !== undefined || (outage !== null && wasStopping);
    });
    // Nodes that join or leave are out of service too.
    const isMinority = swarm.memberChanges || 2 * drained.length < cluster.ids.length;
    assert.ok(isMinority, `the majority ${drained} is drained`);
    const isStopped = random.chance(1, 2);
    await this.#sleep(random.below(REST_MS_MAX));
    if (!cluster.isRunning(id) || cluster.node(id) !== node) return;
    if (isStopped && this.#active) stop(id);
    else await node.endDrain();
  }

  /** Sends the request to the node `via`. Null if the node `id` is needed, or does not answer. */
  #ask(id: string, via: string, timeoutMs: number): Promise<readonly string[] | null> {
    const { cluster } = this.#options;
    const { clock } = cluster.host(via);
    const { admin } = this.#serviceOf(via);
    this.#serviceOf(id);
    return new Promise((resolve) => {
      const patience = cluster.clock.after(2 * timeoutMs, () => resolve(null));
      clock.soon(() => {
        if (!this.#active) return resolve(null); // it was paused meanwhile
        void admin.drain(nobody, id, { timeoutMs, forward: true }).then((answer) => {
          patience.cancel();
          resolve(answer.ok ? answer.value.complete : null);
        });
      });
    });
  }

  /** Starts the service of a node, unless it runs. */
  #serviceOf(id: string): Service {
    const { cluster } = this.#options;
    const replica = cluster.node(id);
    const service = this.#services.get(replica) ??
      new Service({ replica, clock: cluster.host(id).clock });
    this.#services.set(replica, service);
    replica.answerRelayed((request) =>
      this.#active ? service.admin.drains.answerForwarded(request) : Promise.resolve(null)
    );
    return service;
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#options.cluster.clock.after(ms, resolve));
  }
}
