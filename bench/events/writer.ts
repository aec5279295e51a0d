/** Fills a target with values of 4 KiB, overwrites them, and adds up the results. */

import type { Load, LoadJob, Target } from "../target.ts";
import { BATCH_KEYS, type Data, KEY_BYTES } from "../workload.ts";
import { marksOf } from "./cycles.ts";
import { pacedWrites, type Stage } from "./experiment.ts";

const MIB = 1024 ** 2;
const VALUE_BYTES = 4096;
export const ITEM_BYTES = KEY_BYTES + VALUE_BYTES;
const CLIENTS = 128;
/** Overwriting at full speed can stop after each step. */
const STEP_MS = 1_000;
const PACED_MS = 25_000;
/** Overwriting gives up after so many writes beyond four times the keys. */
const WRITES_MAX = 2_000_000;
const FAILED_SHARE_MAX = 0.01;

export type Amount = {
  readonly mib: number;
  /** One node, on which all writes at full speed are batched. */
  readonly alone?: true;
  /** A rate that both systems sustain on two cores. */
  readonly perSecond: number;
};

export class Writer {
  readonly target: Target;
  readonly size: Amount;
  failed = 0;
  longestGapMs = 0;
  readonly #stage: Stage;
  readonly #single: Data;
  readonly #data: Data;
  readonly #batch: number;
  #writes = 0;
  #elapsedMs = 0;
  /** The entries of the fixed rate, which are not batched. */
  #paced = { first: 0, last: 0 };

  constructor(target: Target, size: Amount, stage: Stage) {
    this.target = target;
    this.size = size;
    this.#stage = stage;
    this.#single = { keys: size.mib * MIB / VALUE_BYTES, valueBytes: VALUE_BYTES };
    this.#data = { ...this.#single, ...size.alone && { batched: true } };
    this.#batch = size.alone ? BATCH_KEYS : 1;
  }

  /** At full speed. */
  get perSecond(): number {
    return this.#writes / this.#elapsedMs * 1000;
  }

  /** The number of keys that the entries between two indexes have written. */
  writesIn(from: number, to: number): number {
    const single = Math.max(0, Math.min(to, this.#paced.last) - Math.max(from, this.#paced.first));
    return single + (to - from - single) * this.#batch;
  }

  async fill(): Promise<Load> {
    const load = await this.#load({ kind: "fill", data: this.#data, clients: this.#clients });
    if (this.failed > FAILED_SHARE_MAX * this.#data.keys) {
      throw new Error(`${this.target.name} could not be filled: ${JSON.stringify(load.errors)}`);
    }
    this.#say(`filled in ${Math.round(load.elapsedMs / 1000)} s`);
    return load;
  }

  async overwriteUntil(isDone: () => boolean | Promise<boolean>): Promise<void> {
    const workload = { ...pacedWrites(0, this.#clients), data: this.#data, perSecond: null };
    const before = this.#writes;
    while (!await isDone()) {
      if (this.#writes + this.failed - before > 4 * this.#data.keys + WRITES_MAX) {
        throw new Error(`${this.target.name} takes no snapshots, or refuses writes`);
      }
      const load = await this.#load({ kind: "round", workload, warmupMs: 0, measureMs: STEP_MS });
      this.#writes += load.operations * this.#batch;
      this.#elapsedMs += load.elapsedMs;
      this.longestGapMs = Math.max(this.longestGapMs, load.longestGapMs);
    }
    if (this.#writes === before) return;
    this.#say(`${this.#writes} overwrites in ${Math.round(this.#elapsedMs / 1000)} s so far`);
  }

  async paced(onEdge: () => void): Promise<Load> {
    const entries = async () => (await marksOf(this.target))[0]!.entries;
    const workload = { ...pacedWrites(this.size.perSecond, CLIENTS), data: this.#single };
    const measureMs = Math.max(STEP_MS, PACED_MS * this.#stage.scale);
    const first = await entries();
    const load = await this.#load({ kind: "round", workload, warmupMs: 300, measureMs }, onEdge);
    this.#paced = { first, last: await entries() };
    return load;
  }

  get #clients(): number {
    return this.size.alone ? CLIENTS / 4 : CLIENTS;
  }

  async #load(job: LoadJob, onEdge = () => {}): Promise<Load> {
    const load = await this.target.load(job, onEdge);
    for (const [fault, count] of Object.entries(load.errors)) {
      if (fault.startsWith("wrong")) throw new Error(`${this.target.name}: ${fault}`);
      this.#say(`${count} times ${fault}`);
      this.failed += count * this.#batch;
    }
    return load;
  }

  #say(progress: string): void {
    this.#stage.say(`${this.target.name}: ${progress}`);
  }
}
