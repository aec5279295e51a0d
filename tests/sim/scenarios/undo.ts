/**
 * A cluster with continuous backups to a shared disk and a client that reverts.
 * Nodes crash and are cut off, while that disk hangs, fails and fills up, and logs are short.
 *
 * In a second part, an administrator also changes keys, deletes files in the place, and puts the
 * nodes back to older disks. The cluster must make its newest state restorable again by itself.
 */

import assert from "node:assert/strict";
import { backupIdOf } from "../../../src/node/backups/backup_id.ts";
import { fakeAge, restoredState, verified } from "../../support/backup_place.ts";
import type { SeededRandom } from "../../support/seeded_random.ts";
import { BACKUPS, SimCluster } from "../../support/sim_cluster.ts";
import { LARGE_MACHINE } from "../../support/sim_host.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import { Restorable } from "../checks/restorable.ts";
import { Reverts } from "../clients/reverts.ts";
import type { Trace } from "../trace.ts";

/** After all faults have ended, failed backups are retried within this time. */
const HEAL_MS = 400_000;
/** The leader looks for missing files more often than this. */
const NOTICE_MS = 40_000;
/** The leader gives a network share less time than this to show a new backup. */
const UNMOUNTED_MS = 160_000;

export async function runUndo(random: SeededRandom, trace: Trace): Promise<void> {
  await new Undo(random, trace).run();
}

class Undo {
  readonly #random: SeededRandom;
  readonly #trace: Trace;
  readonly #cluster: SimCluster;
  readonly #disk = new SimDisk();
  readonly #digests = new Map<number, string>();
  readonly #restorable: Restorable;
  readonly #reverts: Reverts;
  #mendStore = (): void => {};
  #wrong: unknown = null;
  /** Copies of the nodes' disks from one moment. */
  #copies: SimDisk[] = [];

  constructor(random: SeededRandom, trace: Trace) {
    this.#random = random;
    this.#trace = trace;
    const recipients = this.#pick([[], ["key"]]);
    const cluster = this.#cluster = new SimCluster({
      machine: LARGE_MACHINE,
      nodes: this.#pick([1, 3, 3, 3]),
      seed: random.below(2 ** 32),
      electionTimeoutMs: 2_000,
      snapshotEntries: this.#pick([5, 30, 1_000]),
      segmentBytes: 2_048,
      conditions: { delayMsMin: 0, delayMsMax: this.#pick([1, 20]) },
      backupDisk: this.#disk,
      backup: {
        everyMs: this.#pick([20_000, 3_600_000]),
        keep: { allMs: this.#pick([10_000, 60_000]), daysMs: 0, monthsMs: 0 },
        isContinuous: true,
        age: fakeAge,
      },
      recipients,
      onLog: (id, line) => this.#note(`${id} ${line}`),
    });
    const syncs = random.fork();
    const syncMsMax = this.#pick([1, 30, 600]);
    this.#disk.schedule = (complete) => void cluster.clock.after(syncs.below(syncMsMax), complete);
    cluster.clock.onSettled = () => {
      for (const id of cluster.running) {
        const node = cluster.node(id);
        if (!this.#digests.has(node.applied)) this.#digests.set(node.applied, node.digest);
      }
    };
    const digestAt = (index: number) => this.#digests.get(index);
    this.#restorable = new Restorable({ cluster, disk: this.#disk, random, digestAt });
    this.#reverts = new Reverts({
      cluster,
      random: random.fork(),
      onAcknowledged: (index) => this.#restorable.acknowledged(index),
      onWrong: (error) => this.#wrong ??= error,
    });
  }

  async run(): Promise<void> {
    await this.#runFaults();
    await this.#runMishaps();
    assert.deepEqual([...this.#cluster.halted], []);
  }

  async #runFaults(): Promise<void> {
    const cluster = this.#cluster;
    await this.#heal();
    this.#reverts.start();
    for (let steps = this.#random.between(10, 25); steps > 0; steps--) {
      await this.#fault();
      await this.#wait(this.#random.below(this.#pick([500, 5_000, 5_000, 20_000])));
    }
    this.#reverts.finish();
    this.#mendStore();
    await this.#heal();
    const endsAt = cluster.clock.now() + HEAL_MS;
    while (this.#restorable.status?.lossMs !== 0) {
      assert.ok(cluster.clock.now() < endsAt, "the continuous backup does not catch up");
      await this.#wait(2_000);
    }
    await this.#wait(0);
    for (const id of cluster.running) await cluster.stop(id);
    const { faults } = await verified(this.#disk.afterCrash("drop"));
    assert.deepEqual(faults, [], "the backups have faults");
  }

  async #runMishaps(): Promise<void> {
    const cluster = this.#cluster;
    await this.#heal();
    if (cluster.ids.length > 1 && this.#random.chance(2, 3)) await this.#loseMounts();
    for (let steps = this.#random.between(3, 10); steps > 0; steps--) {
      await (this.#random.chance(1, 3) ? this.#fault() : this.#mishap());
      const writer = this.#pick(cluster.running);
      if (writer !== undefined) await cluster.put(writer, `k${steps}`, "value");
      await cluster.clock.advance(this.#random.below(this.#pick([500, 10_000])));
    }
    this.#mendStore();
    await this.#heal();
    const key = this.#pick(["key", "new"]);
    for (const id of cluster.ids) {
      if (cluster.recipients.get(id)?.[0] !== key) await this.#restartWith(id, [key]);
    }
    await cluster.clock.advance(NOTICE_MS);
    const endsAt = cluster.clock.now() + HEAL_MS;
    for (let problem; (problem = await this.#restoreProblem(key)) !== undefined;) {
      assert.ok(cluster.clock.now() < endsAt, `the newest state stays lost: ${problem}`);
      await cluster.clock.advance(3_000);
    }
    for (const id of cluster.running) await cluster.stop(id);
  }

  /** For a while, each node writes to the empty directory below its mount point. */
  async #loseMounts(): Promise<void> {
    const cluster = this.#cluster;
    const restartAll = () => {
      for (const id of cluster.running) cluster.kill(id);
      return this.#heal();
    };
    this.#note("no node has the place mounted");
    for (const id of cluster.ids) cluster.unmounted.add(id);
    await restartAll();
    await cluster.clock.advance(UNMOUNTED_MS);
    cluster.unmounted.clear();
    await restartAll();
  }

  async #mishap(): Promise<void> {
    const [cluster, disk] = [this.#cluster, this.#disk];
    const mishap = this.#pick(["keys", "keys", "delete", "copy", "putBack"]);
    this.#note(mishap);
    if (mishap === "keys") {
      await this.#restartWith(this.#pick(cluster.ids), this.#pick([[], null, ["key"], ["new"]]));
    } else if (mishap === "delete") {
      this.#mendStore();
      const folder = this.#pick([BACKUPS, `${BACKUPS}/changes`]);
      const names = disk.list(folder).filter((name) => /\.(snap|changes|age)$/.test(name));
      if (names.length > 0) disk.remove(`${folder}/${this.#pick(names.slice(-3))}`);
    } else if (mishap === "copy" || this.#copies.length === 0) {
      this.#copies = cluster.ids.map((id) => cluster.disk(id).afterCrash("drop"));
    } else {
      for (const id of cluster.running) cluster.crash(id);
      cluster.ids.forEach((id, at) => cluster.copyTo(id, this.#copies[at] as SimDisk));
      await this.#heal();
    }
  }

  async #restartWith(id: string, recipients: readonly string[] | null): Promise<void> {
    const cluster = this.#cluster;
    if (cluster.isRunning(id)) await cluster.stop(id);
    cluster.recipients.set(id, recipients);
    await this.#heal();
  }

  /** Why `key` alone does not restore the leader's state. A restore must never give another one. */
  async #restoreProblem(key: string): Promise<string | undefined> {
    const { state, digest, parts } = this.#cluster.node(await this.#cluster.leader());
    const { status } = parts.backups ?? assert.fail();
    if (status.continuous?.lossMs !== 0) return JSON.stringify(status);
    const backupId = backupIdOf(state, parts.origin() as string);
    const restored = await restoredState(this.#disk.afterCrash("drop"), undefined, {
      key,
      backupId,
    });
    if (restored.ok) assert.equal(restored.value.digest(), digest, "a restore has other data");
    return restored.ok ? undefined : restored.error;
  }

  async #fault(): Promise<void> {
    const [cluster, disk] = [this.#cluster, this.#disk];
    const leader = cluster.running.find((id) => cluster.node(id).parts.raft.role === "leader");
    const id = this.#pick([leader, leader, this.#pick(cluster.running)]);
    const fault = this.#pick(
      [
        "heal",
        "heal",
        "heal",
        "crash",
        "stop",
        "cut",
        "dropLog",
        "hang",
        "fail",
        "full",
        "mend",
        "mend",
      ],
    );
    this.#note(`${fault} ${id}`);
    if (["hang", "fail", "full", "mend"].includes(fault)) this.#mendStore();
    if (fault === "hang") this.#mendStore = disk.hang(BACKUPS);
    if (fault === "fail") {
      disk.faults.failSync = () => this.#random.chance(1, 3);
      this.#mendStore = () => disk.faults.failSync = undefined;
    }
    if (fault === "full") {
      disk.faults.capacityBytes = 0;
      this.#mendStore = () => disk.faults.capacityBytes = Infinity;
    }
    if (fault === "heal") await this.#heal();
    if (id === undefined) return;
    if (fault === "crash") cluster.crash(id);
    if (fault === "stop") await cluster.stop(id);
    if (fault === "crash" || fault === "stop") this.#reverts.nodeEnded(id);
    if (fault === "cut") cluster.network.partition([id], cluster.ids.filter((one) => one !== id));
    // This is what a node does with a damaged log.
    if (fault === "dropLog" && id === leader && cluster.running.length === cluster.ids.length) {
      await this.#heal();
      await cluster.dropLog(id);
    }
  }

  async #heal(): Promise<void> {
    const cluster = this.#cluster;
    cluster.network.heal();
    for (const id of cluster.ids) if (!cluster.isRunning(id)) await cluster.start(id);
    await cluster.ready();
  }

  async #wait(ms: number): Promise<void> {
    do {
      const stepMs = Math.min(ms, 1 + this.#random.below(4_000));
      await this.#cluster.clock.advance(stepMs);
      if (this.#wrong !== null) throw this.#wrong;
      await this.#restorable.check({ checksLoss: true });
      ms -= stepMs;
    } while (ms > 0);
  }

  #note(line: string): void {
    this.#trace.add("undo", `${this.#cluster.clock.now()} ${line}`);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(Math.max(1, choices.length))] as T;
  }
}
