/**
 * The cluster on which the operator makes mistakes, with a client that writes to every machine that
 * runs, and a neighbour of the same name with the same place for backups.
 *
 * - No unintended second cluster acknowledges a write, and no acknowledged write is lost.
 * - The newest valid backup of each cluster exists.
 * - No member is removed that was not meant.
 */

import assert from "node:assert/strict";
import { sleep } from "../../../src/base/mod.ts";
import { storedRegistryOfAnyCluster } from "../../../src/consensus/members/mod.ts";
import type { Node } from "../../../src/node/mod.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { LARGE_MACHINE } from "../../support/sim_host.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import { ordinarySyncs } from "../faults/nemesis.ts";
import type { Swarm } from "../swarm.ts";
import type { Trace } from "../trace.ts";

export type SiteOptions = {
  readonly swarm: Swarm;
  readonly random: SeededRandom;
  readonly trace: Trace;
};

const BACKUP = { everyMs: 10_000, keep: { allMs: 25_000, daysMs: 0, monthsMs: 0 } };
const WRITE_EVERY_MS_MAX = 400;
const STEP_MS = 100;
const PATIENCE_MS = 90_000;

export class Site {
  readonly cluster: SimCluster;
  readonly neighbour: SimCluster;
  readonly share = new SimDisk();
  readonly random: SeededRandom;
  readonly isKeyed: boolean;
  /** The machines that the operator counts as members. */
  members: string[];
  /** The keys whose writes were acknowledged, and which the cluster must have. */
  acknowledged: string[] = [];
  /** The valid backups of each origin, oldest first. */
  readonly backups = new Map<string, string[]>();
  readonly #trace: Trace;
  /** The data directories that the operator wants removed. */
  readonly #unwanted = new Set<string>();
  /** Null while a restored cluster is being founded. */
  #origin: string | null = null;
  readonly #oldOrigins = new Set<string>();
  readonly #checkedAt = new WeakMap<Node, number>();
  #isShareHanging = false;
  #broken: unknown = null;

  constructor({ swarm, random, trace }: SiteOptions) {
    this.random = random;
    this.#trace = trace;
    this.isKeyed = random.chance(1, 2);
    const disks = random.fork();
    const options = {
      electionTimeoutMs: swarm.electionTimeoutMs,
      snapshotEntries: swarm.snapshotEntries,
      backup: BACKUP,
      backupDisk: this.share,
    };
    this.cluster = new SimCluster({
      machine: LARGE_MACHINE,
      ...options,
      nodes: random.chance(1, 2) ? 1 : 3,
      seed: random.below(2 ** 32),
      isKeyed: this.isKeyed,
      conditions: { delayMsMin: 0, delayMsMax: Math.min(5, swarm.delayMsMax) },
      prepareDisk: (disk, clock) => ordinarySyncs(clock, disk, disks, swarm),
      onLog: (id, line) => this.#logged(this.cluster, id, line),
    });
    this.neighbour = new SimCluster({
      machine: LARGE_MACHINE,
      ...options,
      nodes: 1,
      seed: random.below(2 ** 32),
      clock: this.cluster.clock,
      onLog: (id, line) => this.#logged(this.neighbour, id, line),
    });
    this.members = [...this.cluster.ids];
  }

  async start(): Promise<void> {
    await this.neighbour.start("n1");
    for (const id of this.members) await this.cluster.start(id);
    await this.settle();
    // Nothing else can stop a single founder without keys, so the runbook asks for this setting.
    this.cluster.mayFound = this.isKeyed || this.members.length > 1;
    void this.#write();
  }

  say(text: string, who = "operator"): void {
    this.#trace.add(who, `[${Math.floor(this.cluster.clock.now())}] ${text}`);
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.random.below(choices.length)] as T;
  }

  /** The members that run and are not frozen. */
  get awake(): string[] {
    const { cluster } = this;
    return this.members.filter((id) => cluster.isRunning(id) && !cluster.host(id).paused);
  }

  /** The operator decides to remove the present member with this name. */
  giveUp(name: string): void {
    const { voters, learners } = this.cluster.node(this.#leader as string).membership;
    for (const { id, directory } of [...voters, ...learners]) {
      if (id === name) this.#unwanted.add(directory);
    }
    this.members = this.members.filter((id) => id !== name);
  }

  /** The operator gives the cluster up for one that is restored with these members and writes. */
  replaceCluster(members: readonly string[], acknowledged: readonly string[]): void {
    this.#oldOrigins.add(this.#origin as string);
    this.#origin = null;
    this.members = [...members];
    this.acknowledged = [...acknowledged];
  }

  async hangShare(ms: number): Promise<void> {
    const end = this.share.hang("backup");
    this.#isShareHanging = true;
    await this.wait(ms);
    const before = this.acknowledged.length;
    await this.until("a write while the share hangs", () => this.acknowledged.length > before);
    this.#isShareHanging = false;
    end();
  }

  /** Waits until all members vote, and checks that they have every acknowledged write. */
  async settle(): Promise<void> {
    const { cluster } = this;
    const names = this.members.toSorted().join();
    await this.until(
      `one cluster of ${names}`,
      () =>
        this.#leader !== undefined && this.members.every((id) => {
          const node = cluster.isRunning(id) ? cluster.node(id) : undefined;
          const listed = node?.outage === null ? node.memberList().members : [];
          return node?.status().bookRevision !== undefined &&
            listed.map((one) => one.id).join() === names &&
            listed.every(({ role, version }) => role === "voter" && version !== "");
        }),
    );
    this.#origin ??= cluster.node(this.#leader as string).origin;
    for (const id of this.members) {
      const keys = [...this.acknowledged];
      await this.until(`a read at ${id}`, async () => await cluster.get(id, "none") === undefined);
      const lost = keys.find((key) => cluster.peek(id, key) === undefined);
      assert.equal(lost, undefined, `${id} lacks the acknowledged write ${lost}`);
    }
  }

  async until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    const endMs = this.cluster.clock.now() + PATIENCE_MS;
    while (!await holds()) {
      assert.ok(this.cluster.clock.now() < endMs, `on the worst day never: ${what}`);
      await this.wait(STEP_MS);
    }
  }

  async wait(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= STEP_MS) {
      await this.cluster.clock.advance(Math.min(left, STEP_MS));
      if (this.#broken !== null) throw this.#broken;
      this.#checkMembers();
      this.#checkBackups();
    }
  }

  get #leader(): string | undefined {
    return this.awake.find((id) => this.cluster.node(id).consensus.role === "leader");
  }

  async #write(): Promise<void> {
    const { cluster, random } = this;
    for (let count = 0;; count++) {
      await sleep(cluster.clock, 1 + random.below(WRITE_EVERY_MS_MAX));
      if (cluster.running.length === 0) continue;
      const id = this.pick(cluster.running);
      if (cluster.host(id).paused) continue;
      const [node, key] = [cluster.node(id), `${count} at ${id}`];
      void cluster.offer(id, key, "x").then(({ ok }) => {
        if (!ok || !cluster.isRunning(id) || cluster.node(id) !== node) return;
        this.acknowledged.push(key);
        const { origin } = node;
        if (origin === null) return;
        if (!this.#oldOrigins.has(origin) && origin === (this.#origin ??= origin)) return;
        this.#broken ??= new Error(`${id} has acknowledged a write in a second cluster`);
      });
    }
  }

  #checkMembers(): void {
    for (const node of this.awake.map((id) => this.cluster.node(id))) {
      const { state } = node;
      if (this.#checkedAt.get(node) === state.recordsVersion) continue;
      this.#checkedAt.set(node, state.recordsVersion);
      const { entries = [], removed = [] } = storedRegistryOfAnyCluster(state) ?? {};
      for (const { id, directory, desiredRole } of [...entries, ...removed]) {
        const isMeant = desiredRole === "voter" || this.#unwanted.has(directory);
        assert.ok(isMeant, `${id} is removed, which nobody has meant`);
      }
    }
  }

  #checkBackups(): void {
    if (this.#isShareHanging) return;
    for (const paths of this.backups.values()) {
      const newest = paths.at(-1) as string;
      assert.ok(
        this.share.exists(newest),
        `the newest valid backup of a cluster is gone: ${newest}`,
      );
    }
  }

  #logged(cluster: SimCluster, id: string, line: string): void {
    this.say(line, cluster === this.cluster ? id : "neighbour");
    const path = /^backup made {"path":"([^"]+)"/.exec(line)?.[1];
    if (path === undefined || !cluster.isRunning(id)) return;
    const origin = cluster.node(id).origin as string;
    this.backups.set(origin, [...this.backups.get(origin) ?? [], path].sort());
  }
}
