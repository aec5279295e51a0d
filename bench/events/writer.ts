/** Fills a target with values of 4 KiB, overwrites them, and reads them. */

import type { Load, LoadJob, Target } from "../target.ts";
import { BATCH_KEYS, type Data, KEY_BYTES } from "../workload.ts";
import { pacedWrites, type Stage } from "./experiment.ts";

const MIB = 1024 ** 2;
const VALUE_BYTES = 4096;
export const ITEM_BYTES = KEY_BYTES + VALUE_BYTES;
const CLIENTS = 128;
const READERS = 64;
/** Overwriting at full speed can stop after each step. */
const STEP_MS = 1_000;
const PACED_MS = 10_000;
const READS_MS = 2_000;
const FAILED_SHARE_MAX = 0.01;

export type Amount = {
  readonly mib: number;
  /** One node, on which all writes at full speed are batched. */
  readonly alone?: true;
  /** A rate that both systems sustain on two cores. */
  readonly perSecond: number;
};

export type Overwritten = {
  readonly writes: number;
  readonly perSecond: number;
  readonly longestGapMs: number;
};

export class Writer {
  readonly target: Target;
  readonly keys: number;
  failed = 0;
  readonly #size: Amount;
  readonly #stage: Stage;
  readonly #single: Data;
  readonly #data: Data;
  readonly #batch: number;

  constructor(target: Target, size: Amount, stage: Stage) {
    this.target = target;
    this.keys = size.mib * MIB / VALUE_BYTES;
    this.#size = size;
    this.#stage = stage;
    this.#single = { keys: this.keys, valueBytes: VALUE_BYTES };
    this.#data = { ...this.#single, ...size.alone && { batched: true } };
    this.#batch = size.alone ? BATCH_KEYS : 1;
  }

  async fill(): Promise<Load> {
    const load = await this.#load({ kind: "fill", data: this.#data, clients: this.#clients });
    this.#say(`filled in ${Math.round(load.elapsedMs / 1000)} s`);
    return load;
  }

  /** Makes at least `share` times as many writes as there are keys, at full speed. */
  async overwrite(share: number): Promise<Overwritten> {
    const workload = { ...pacedWrites(0, this.#clients), data: this.#data, perSecond: null };
    const job = {
      kind: "round",
      workload,
      warmupMs: 0,
      measureMs: STEP_MS,
      awaitsAll: true,
    } as const;
    let [writes, elapsedMs, longestGapMs] = [0, 0, 0];
    while (writes < share * this.keys) {
      const load = await this.#load(job);
      writes += load.operations * this.#batch;
      elapsedMs += load.elapsedMs;
      longestGapMs = Math.max(longestGapMs, load.longestGapMs);
    }
    this.#say(`${writes} overwrites in ${Math.round(elapsedMs / 1000)} s`);
    return { writes, perSecond: writes / elapsedMs * 1000, longestGapMs };
  }

  paced(): Promise<Load> {
    const workload = { ...pacedWrites(this.#size.perSecond, CLIENTS), data: this.#single };
    return this.#load({ kind: "round", workload, warmupMs: 300, measureMs: this.#ms(PACED_MS) });
  }

  /** Reads random keys at full speed. The round is short, because it fills the page cache. */
  read(warmupMs: number): Promise<Load> {
    const workload = {
      data: this.#single,
      readShare: 1,
      clients: READERS,
      hot: false,
      perSecond: null,
    };
    return this.#load({ kind: "round", workload, warmupMs, measureMs: this.#ms(READS_MS) });
  }

  #ms(nominalMs: number): number {
    return Math.max(STEP_MS / 2, nominalMs * this.#stage.scale);
  }

  get #clients(): number {
    return this.#size.alone ? CLIENTS / 4 : CLIENTS;
  }

  async #load(job: LoadJob): Promise<Load> {
    const load = await this.target.load(job, () => {});
    for (const [fault, count] of Object.entries(load.errors)) {
      this.#say(`${count} times ${fault}`);
      this.failed += count * this.#batch;
      if (fault.startsWith("wrong") || this.failed > FAILED_SHARE_MAX * this.keys) {
        throw new Error(`${this.target.name}: ${count} times ${fault}`);
      }
    }
    return load;
  }

  #say(progress: string): void {
    this.#stage.say(`${this.target.name}: ${progress}`);
  }
}
