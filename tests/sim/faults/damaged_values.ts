/**
 * Damages value files during the other faults, whether their nodes run or not. Only a minority of
 * the nodes is hit, because a value is repaired from another node. The checks of clients, watchers
 * and digests show that no damaged value is served or changes an outcome. After the faults, the
 * background check must repair all values that nobody has asked for.
 */

import assert from "node:assert/strict";
import { EMPTY, printable } from "../../../src/base/mod.ts";
import type { KvState } from "../../../src/state/kv/mod.ts";
import { type ValueFile, valueFileNumber } from "../../../src/state/values/mod.ts";
import { SeededRandom } from "../../support/seeded_random.ts";
import { type SimCluster, VALUES } from "../../support/sim_cluster.ts";
import { bytesOnDisk } from "../../support/state.ts";
import { damage, HARMS } from "./damaged_files.ts";
import type { Nemesis } from "./nemesis.ts";
import type { Swarm } from "../swarm.ts";
import type { Trace } from "../trace.ts";

export type DamagedValuesOptions = {
  readonly cluster: SimCluster;
  readonly swarm: Swarm;
  readonly trace: Trace;
  readonly nemesis: Nemesis;
};

/** The average number of damaged files in a run. */
const DAMAGES = 20;
/** A pass of the background check pauses for each block of the history, and rests afterwards. */
const REPAIR = { ms: 60_000, msPerBlock: 200 };
const LOOK_MS = 1_000;
/** A report of damage in a value file, or the halt of a node below format version 4. */
const ABOUT_VALUES = /^file damaged.*\.values|\.values.*which writes this file anew/;

export class DamagedValues {
  readonly #options: DamagedValuesOptions;
  readonly #random: SeededRandom;
  readonly #hit = new Set<string>();
  #isActive = true;

  constructor(options: DamagedValuesOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.swarm.seed).fork().fork().fork();
  }

  isHit(id: string): boolean {
    return this.#hit.has(id);
  }

  /** Whether the damage explains a line in the log of `id`, or the reason why it has halted. */
  explains(id: string, text: string): boolean {
    return this.#hit.has(id) && ABOUT_VALUES.test(text);
  }

  start(): void {
    const { cluster: { ids }, swarm } = this.#options;
    if (!swarm.damagesValues) return;
    const first = this.#random.below(ids.length);
    const victims = [...ids, ...ids].slice(first, first + Math.floor((ids.length - 1) / 2));
    if (victims.length > 0) this.#later(victims);
  }

  finish(): void {
    this.#isActive = false;
  }

  /** Waits until the present values of all nodes are sound. Returns whether any node was hit. */
  async awaitRepairs(advance: (ms: number) => Promise<void>): Promise<boolean> {
    const { cluster } = this.#options;
    for (const id of this.#hit) {
      const blocks = cluster.isRunning(id) ? cluster.node(id).state.history.blocks.length : 0;
      const endMs = cluster.clock.now() + REPAIR.ms + REPAIR.msPerBlock * blocks;
      for (let fault; (fault = this.#faultOf(id)) !== undefined; await advance(LOOK_MS)) {
        assert.ok(cluster.clock.now() < endMs, `${id} never repairs its values: ${fault}`);
      }
    }
    return this.#hit.size > 0;
  }

  #later(victims: readonly string[]): void {
    const { cluster, swarm } = this.#options;
    cluster.clock.after(1 + this.#random.below(Math.ceil(2 * swarm.safetyMs / DAMAGES)), () => {
      if (!this.#isActive) return;
      this.#damage(this.#pick(victims));
      this.#later(victims);
    });
  }

  #damage(id: string): void {
    const { cluster, trace, nemesis } = this.#options;
    const [disk, random] = [cluster.disk(id), this.#random];
    const names = disk.list(VALUES);
    if (names.length === 0) return;
    // Most files have only history, so those with present values are preferred.
    const live = cluster.isRunning(id) ? cluster.node(id).state.files.live() : [];
    const used = names.filter((name) => live.includes(valueFileNumber(name) as number));
    const name = this.#pick(used.length > 0 && random.chance(2, 3) ? used : names);
    const [path, harm] = [`${VALUES}/${name}`, this.#pick(HARMS)];
    if (harm === "extend" || (harm === "remove" && this.#mayBeWritten(id, name))) return;
    cluster.soundCopies.set(id, [disk.afterCrash("keep"), ...cluster.soundCopies.get(id) ?? []]);
    const offset = damage(disk, path, { harm, random });
    if (offset === undefined) return;
    nemesis.injected++;
    this.#hit.add(id);
    trace.add("fault", `${harm} ${path} of ${id} at ${offset}`);
  }

  /** A node stops if a file is removed while it writes to it. */
  #mayBeWritten(id: string, name: string): boolean {
    const { cluster } = this.#options;
    if (!cluster.isRunning(id)) return true;
    const [{ state }, number] = [cluster.node(id), valueFileNumber(name) as number];
    if (!state.files.uses(number)) return true;
    const file = fileOf(state, number);
    return !file.isSealed || file.syncedBytes < file.length;
  }

  #faultOf(id: string): string | undefined {
    const { cluster } = this.#options;
    if (!cluster.isRunning(id)) return "it does not run";
    const node = cluster.node(id);
    const { damage } = node.status();
    if (damage?.unrepaired) return damage.reason;
    const { state } = node;
    for (const stored of state.range({ start: EMPTY, end: null }, false)) {
      const isWritten = stored.length > 0 &&
        stored.offset < fileOf(state, stored.file).writtenBytes;
      if (isWritten && bytesOnDisk(cluster.disk(id), VALUES, stored) === undefined) {
        return `the value of ${printable(stored.key)} is damaged`;
      }
    }
    return undefined;
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }
}

/** A file that `state` uses. */
function fileOf({ values }: KvState, number: number): ValueFile {
  const file = values.open({ number, length: 0 });
  file.release();
  return file;
}
