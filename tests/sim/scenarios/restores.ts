/**
 * A cluster whose disks are copied at random moments. Any subset of its nodes
 * then returns on copies of different ages, so that Raft's assumptions and the usual invariants do not
 * hold. The cluster may start with a majority, grow, and lose disks. These invariants are checked:
 *
 * - Ready nodes that can reach each other do not go on serving different histories.
 * - A ready node shows each write that it has just acknowledged.
 * - A ready node has every item that it had on its disk as committed, so no node discards its writes.
 */

import assert from "node:assert/strict";
import { utf8 } from "../../../src/base/mod.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { LARGE_MACHINE } from "../../support/sim_host.ts";
import type { SimDisk } from "../../support/sim_disk.ts";
import type { Trace } from "../trace.ts";

/** Nodes without a link call each other within this time, and the one that gives way has stopped. */
const SETTLE_MS = 10_000;
const REQUEST_MS = 1_500;
const NODES_MAX = 5;

export async function runRestores(random: SeededRandom, trace: Trace): Promise<void> {
  await new Restores(random, trace).run();
}

class Restores {
  readonly #random: SeededRandom;
  readonly #trace: Trace;
  readonly #cluster: SimCluster;
  readonly #copies = new Map<string, SimDisk[]>();
  /** The keys that each node has found committed on its present disk. */
  readonly #committed = new Map<string, readonly string[]>();
  /** The founders that have not been started yet. */
  #late: string[] = [];
  #hasRestored = false;
  #writes = 0;

  constructor(random: SeededRandom, trace: Trace) {
    this.#random = random;
    this.#trace = trace;
    this.#cluster = new SimCluster({
      machine: LARGE_MACHINE,
      nodes: this.#pick([1, 1, 2, 3, 3, 3, 5]),
      seed: random.below(2 ** 32),
      isKeyed: random.chance(1, 2),
      bootstrap: this.#pick(["all", "majority"] as const),
      snapshotEntries: this.#pick([6, 1_000]),
      conditions: { delayMsMin: 0, delayMsMax: this.#pick([1, 20]) },
      onLog: (id, line) => this.#note(`${id} ${line}`),
    });
  }

  async run(): Promise<void> {
    await this.#found();
    for (let rounds = this.#random.between(1, 3); rounds > 0; rounds--) {
      for (let steps = this.#random.between(3, 10); steps > 0; steps--) await this.#step();
      assert.ok(
        this.#hasRestored || this.#cluster.halted.size === 0,
        "a node halts without a cause",
      );
      await this.#restore();
      await this.#settle();
      await this.#check();
    }
    for (const id of this.#cluster.running) this.#cluster.kill(id);
  }

  async #found(): Promise<void> {
    const cluster = this.#cluster;
    const absentMax = cluster.bootstrap === "all" ? 0 : Math.floor((cluster.ids.length - 1) / 2);
    this.#late = this.#shuffled(cluster.ids).slice(0, this.#random.below(absentMax + 1));
    for (const id of cluster.ids) if (!this.#late.includes(id)) await this.#start(id);
    await cluster.ready();
    for (const id of cluster.running) this.#copy(id);
  }

  async #step(): Promise<void> {
    const { running, clock } = this.#cluster;
    await clock.advance(this.#random.below(400));
    if (running.length === 0) return;
    const id = this.#pick(running);
    const dice = this.#random.below(10);
    if (dice < 4) {
      for (let count = this.#random.between(1, 8); count > 0; count--) await this.#write(id);
    } else if (dice < 7) {
      for (const one of running) if (this.#random.chance(2, 3)) this.#copy(one);
    } else if (dice === 7) {
      this.#cluster.crash(id);
      await this.#start(id);
    } else if (this.#late.length > 0) await this.#start(this.#late.pop() as string);
    else await this.#grow(id);
  }

  /** Only before the first restore, because a change of members may never finish afterwards. */
  async #grow(via: string): Promise<void> {
    const cluster = this.#cluster;
    for (
      let count = 2;
      count > 0 && !this.#hasRestored && cluster.ids.length < NODES_MAX;
      count--
    ) {
      await cluster.ready();
      await cluster.grow(`n${cluster.ids.length + 1}`, via);
      if (this.#random.chance(1, 3)) { for (const id of cluster.running) this.#copy(id); }
    }
  }

  /** Some nodes get an older disk, or an empty one. The others run on, or restart too. */
  async #restore(): Promise<void> {
    const cluster = this.#cluster;
    this.#hasRestored = true;
    const isBlackout = this.#random.chance(2, 3);
    const chosen = cluster.ids.filter((id) => this.#copies.has(id) && this.#random.chance(2, 3));
    for (const id of isBlackout ? cluster.running : chosen) cluster.crash(id);
    for (const id of chosen) {
      const copies = this.#copies.get(id) as SimDisk[];
      const at = this.#random.below(copies.length);
      const isLost = this.#random.chance(1, 6);
      this.#note(`${id} gets ${isLost ? "an empty disk" : `copy ${at}`}`);
      if (isLost) cluster.wipe(id);
      else cluster.copyTo(id, copies[at] as SimDisk);
      this.#committed.delete(id);
    }
    this.#late = [];
    for (const id of this.#shuffled(cluster.ids)) {
      if (cluster.isRunning(id)) continue;
      await this.#start(id);
      await cluster.clock.advance(this.#pick([0, 0, 300, 4_000]));
      if (this.#random.chance(1, 2)) await this.#write(id);
    }
  }

  /** Clients go on writing while the nodes find out what has happened. */
  async #settle(): Promise<void> {
    const { clock } = this.#cluster;
    for (const endMs = clock.now() + SETTLE_MS; clock.now() < endMs;) {
      await this.#write(this.#pick(this.#cluster.ids));
      await clock.advance(500);
    }
  }

  async #check(): Promise<void> {
    const cluster = this.#cluster;
    const written = [];
    for (const id of cluster.running) written.push(await this.#write(id));
    const ready = new Map<string, string[]>();
    for (const id of cluster.running) {
      if (await this.#isReady(id)) ready.set(id, this.#keysAt(id));
    }
    for (const [id, keys] of ready) {
      for (const [other, theirs] of ready) {
        const lacking: string | undefined = [...written.filter((key) => key !== null), ...theirs]
          .find((key) => !keys.includes(key));
        assert.ok(
          lacking === undefined,
          `ready nodes serve different histories: ${id} lacks ${lacking}, beside ${other}`,
        );
      }
      const lost = this.#committed.get(id)?.find((key) => !keys.includes(key));
      assert.ok(lost === undefined, `${id} has discarded ${lost}, which it had committed`);
    }
    this.#note(`ready: [${[...ready.keys()]}], running: [${cluster.running}]`);
  }

  /** Returns the key if the write was acknowledged. */
  async #write(id: string): Promise<string | null> {
    const cluster = this.#cluster;
    if (!cluster.isRunning(id)) return null;
    const key = `key ${++this.#writes}`;
    if (!(await cluster.put(id, key, "x", REQUEST_MS)).ok) return null;
    const isMissing = await this.#isReady(id) && cluster.peek(id, key) === undefined;
    assert.ok(!isMissing, `ready nodes serve different histories: ${id} lacks its own ${key}`);
    return key;
  }

  async #isReady(id: string): Promise<boolean> {
    const cluster = this.#cluster;
    if (!cluster.isRunning(id)) return false;
    const confirmed = cluster.node(id).linearize(cluster.clock.now() + REQUEST_MS);
    return (await cluster.wait(confirmed)).ok && cluster.isRunning(id);
  }

  async #start(id: string): Promise<void> {
    const started = await this.#cluster.start(id);
    if (!started.ok) return this.#note(`${id} does not start: ${started.error.reason}`);
    await this.#cluster.wait(started.value.replayed);
    if (this.#cluster.isRunning(id)) this.#committed.set(id, this.#keysAt(id));
  }

  #copy(id: string): void {
    const copies = this.#copies.get(id) ?? [];
    this.#note(`${id} is copied as ${copies.length}`);
    this.#copies.set(id, [...copies, this.#cluster.disk(id).afterCrash("drop")]);
  }

  #keysAt(id: string): string[] {
    const items = this.#cluster.node(id).state.range({ start: utf8(""), end: null }, false);
    return Array.from(items, ({ key }) => new TextDecoder().decode(key));
  }

  #note(line: string): void {
    this.#trace.add("restores", `${this.#cluster.clock.now()} ${line}`);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }

  #shuffled(ids: readonly string[]): string[] {
    const ranked = ids.map((id) => ({ id, rank: this.#random.below(2 ** 30) }));
    return ranked.sort((a, b) => a.rank - b.rank).map(({ id }) => id);
  }
}
