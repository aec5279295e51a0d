/**
 * Clients that write and read at a steady pace, each on one connection to one node, and record
 * latencies and errors.
 */

import type { Node } from "./cluster.ts";
import { HttpClient } from "./http.ts";
import { bytesOf, get, put, textOf } from "./kv.ts";
import { pause, until } from "../../support/wait.ts";

const INTERVAL_MS = 200;

export type Latencies = { readonly count: number; readonly p50Ms: number; readonly p99Ms: number };

function latenciesOf(tookMs: readonly number[]): Latencies {
  const sorted = tookMs.toSorted((a, b) => a - b);
  const at = (share: number) => sorted[Math.floor(share * sorted.length)] ?? NaN;
  return { count: sorted.length, p50Ms: at(0.5), p99Ms: at(0.99) };
}

export class RegularClients {
  readonly failures: string[] = [];
  #tookMs: number[] = [];
  /** All latencies, including those in `#tookMs`. */
  #all: number[] = [];
  /** The clients that have finished a request since the last call of `latencies()`. */
  readonly #served = new Set<string>();
  readonly #count: number;
  #stopped = false;
  readonly #done: Promise<unknown>;

  constructor(nodes: readonly Node[], each: number) {
    const all = nodes.flatMap((node) => Array.from({ length: each }, (_, i) => ({ node, i })));
    this.#count = all.length;
    this.#done = Promise.all(all.map(({ node, i }) => this.#serve(node, `${node.name}/${i}`)));
  }

  /** Latencies since the last call. A short phase is extended until each client has had a turn. */
  async latencies(): Promise<Latencies> {
    await until("a request of each regular client", () => this.#served.size === this.#count);
    this.#served.clear();
    const latest = latenciesOf(this.#tookMs);
    this.#tookMs = [];
    return latest;
  }

  /** Latencies since the last call of this method. */
  allLatencies(): Latencies {
    const all = latenciesOf(this.#all);
    this.#all = [];
    return all;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#done;
  }

  async #serve({ userPort, address }: Node, name: string): Promise<void> {
    const client = new HttpClient(userPort, address);
    try {
      for (let turn = 0; !this.#stopped; turn++) {
        const startedAt = performance.now();
        await this.#once(client, name, turn);
        const tookMs = performance.now() - startedAt;
        this.#tookMs.push(tookMs);
        this.#all.push(tookMs);
        this.#served.add(name);
        await pause(Math.max(0, INTERVAL_MS - tookMs));
      }
    } finally {
      client.close();
    }
  }

  /** Writes the number of an even turn, and reads it in the next one. */
  async #once(client: HttpClient, name: string, turn: number): Promise<void> {
    const key = bytesOf(`regular/${name}`);
    try {
      if (turn % 2 === 0) {
        const { effect, why } = await put(client, key, bytesOf(String(turn)));
        if (effect !== "done") this.failures.push(`${name}: PUT ${why}`);
        return;
      }
      const value = await get(client, key);
      const text = value === null ? "nothing" : textOf(value);
      if (text !== String(turn - 1)) this.failures.push(`${name}: read ${text} after ${turn - 1}`);
    } catch (error) {
      this.failures.push(`${name}: ${(error as Error).message}`);
    }
  }
}
