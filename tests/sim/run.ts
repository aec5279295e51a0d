/**
 * Runs one seed: a safety phase with faults, a liveness phase without, and the result. Further
 * clusters have a day of mistakes, restores from old copies, several callers, and reads that race
 * with writes. The seed determines everything.
 */

import assert from "node:assert/strict";
import { limits } from "../../src/base/mod.ts";
import { Audit } from "./checks/audit.ts";
import { Backups } from "./operators/backups.ts";
import { assertLinearizable } from "../lin/checker.ts";
import { SeededRandom } from "../support/seeded_random.ts";
import { SimCluster } from "../support/sim_cluster.ts";
import { itemsIn } from "../support/state.ts";
import { Clients } from "./clients/clients.ts";
import { Counters } from "./clients/counters.ts";
import { DamagedFiles } from "./faults/damaged_files.ts";
import { DamagedValues } from "./faults/damaged_values.ts";
import { DenoKvClient } from "./clients/deno_kv.ts";
import { Drains } from "./operators/drains.ts";
import { eraseSecret } from "./operators/erasures.ts";
import { Etcd } from "./etcd/etcd.ts";
import { NO_CHECKS, type Tally } from "./etcd/parts.ts";
import { Expiries } from "./clients/expiries.ts";
import { bearFullDisks } from "./trials/full_disks.ts";
import { Invariants } from "./checks/invariants.ts";
import { bearSlowLinks, bearWrongClocks } from "./trials/links_and_clocks.ts";
import { MemberChanges } from "./operators/member_changes.ts";
import { Nemesis, ordinarySyncs } from "./faults/nemesis.ts";
import { runRacingReads } from "./scenarios/racing_reads.ts";
import { runRestores } from "./scenarios/restores.ts";
import { Restorable } from "./checks/restorable.ts";
import { Reverts } from "./clients/reverts.ts";
import { runUndo } from "./scenarios/undo.ts";
import { SimDisk } from "../support/sim_disk.ts";
import { checkBackups, haveBackup } from "./checks/scheduled_backups.ts";
import { runSharing } from "./sharing/run.ts";
import { applyLimits, drawSwarm, type Swarm } from "./swarm.ts";
import { Tellers } from "./clients/tellers.ts";
import { Trace } from "./trace.ts";
import { Upgrades } from "./operators/upgrades.ts";
import { ValueFiles } from "./checks/value_files.ts";
import { itemText, Watchers } from "./clients/watchers.ts";
import { runWorstDay } from "./worst_day/day.ts";
import { loseAndReplaceData } from "./faults/wrong_data.ts";

export type Verdict = {
  readonly swarm: Swarm;
  readonly failure: string | null;
  readonly virtualMs: number;
  readonly events: number;
  readonly checks: number;
  readonly faults: number;
  /** How often a voter was added or removed. */
  readonly voterChanges: number;
  /** Expired items, counted on each node. */
  readonly expired: number;
  /** Operations that the linearizability check has included. The others had no effect. */
  readonly operations: number;
  /** How often each check of etcd's API has run. */
  readonly etcd: Tally;
  /** Equal for two runs of the same seed. */
  readonly hash: string;
  readonly trace: string;
};

/** Each has a cluster of its own. */
const SCENARIOS = ["faults", "worstDay", "restores", "sharing", "racingReads", "undo"] as const;

export type Scenario = typeof SCENARIOS[number];

export type RunOptions = {
  /** Default: all of them. */
  readonly only?: Scenario | undefined;
  /** The number of trace lines to keep, counted from the end. */
  readonly traceLinesMax?: number;
};

/**
 * After all faults have ended, the cluster must elect a leader, catch up and serve within this
 * time.
 */
const LIVENESS_MS = 60_000;
/** How long clients of etcd's API go on after the upgrade. */
const UPGRADED_MS = 2_000;
/** A backup that has failed is tried again after a pause. */
const BACKUP_MS = 180_000;
/** All backups of the last minute, and the newest one. */
const KEEP = { allMs: 60_000, daysMs: 0, monthsMs: 0 };

/** How often the continuous backup is restored while there are faults. */
const RESTORE_CHECKS = 8;

const WRONG_DATA = /^(the data of this node is wrong|nodes have different data)/;

export async function runSeed(seed: number, options: RunOptions = {}): Promise<Verdict> {
  const swarm = drawSwarm(seed);
  const usual = { ...limits };
  applyLimits(swarm);
  const run = new Run(swarm, options.traceLinesMax ?? 300);
  // An unhandled rejection in a node would end its process.
  const onUnhandled = (event: PromiseRejectionEvent) => {
    event.preventDefault();
    run.wrong(event.reason);
  };
  addEventListener("unhandledrejection", onUnhandled);
  let failure: string | null = null;
  try {
    for (const scenario of options.only ? [options.only] : SCENARIOS) await run[scenario]();
  } catch (error) {
    failure = error instanceof Error ? error.stack ?? error.message : String(error);
  } finally {
    removeEventListener("unhandledrejection", onUnhandled);
    Object.assign(limits, usual);
  }
  return run.verdict(failure);
}

class Run {
  readonly #swarm: Swarm;
  readonly #cluster: SimCluster;
  readonly #trace: Trace;
  readonly #invariants: Invariants;
  readonly #audit: Audit;
  readonly #clients: Clients;
  readonly #watchers: Watchers;
  readonly #counters: Counters;
  readonly #denoKv: DenoKvClient;
  readonly #etcd: Etcd | null;
  readonly #expiries: Expiries;
  readonly #tellers: Tellers;
  readonly #drains: Drains;
  readonly #backups: Backups;
  readonly #backupDisk: SimDisk | undefined;
  readonly #restorable: Restorable | undefined;
  readonly #reverts: Reverts;
  readonly #nemesis: Nemesis;
  readonly #damagedFiles: DamagedFiles;
  readonly #damagedValues: DamagedValues;
  readonly #valueFiles: ValueFiles;
  readonly #upgrades: Upgrades;
  readonly #members: MemberChanges;
  readonly #random: SeededRandom;
  #broken: unknown = null;

  constructor(swarm: Swarm, traceLinesMax: number) {
    const random = new SeededRandom(swarm.seed).fork();
    this.#swarm = swarm;
    this.#trace = new Trace(() => this.#cluster.clock.now(), traceLinesMax);
    const disks = random.fork();
    const { isContinuous } = swarm;
    const backupDisk = this.#backupDisk = isContinuous ? new SimDisk() : undefined;
    this.#cluster = new SimCluster({
      nodes: swarm.nodes,
      seed: random.below(2 ** 32),
      bootstrap: swarm.seed % 3 === 0 ? "majority" : "all",
      electionTimeoutMs: swarm.electionTimeoutMs,
      snapshotEntries: swarm.snapshotEntries,
      segmentBytes: swarm.segmentBytes,
      cacheBytes: swarm.cacheBytes,
      neverBlocks: swarm.neverBlocks,
      historyMs: swarm.historyMs,
      // So that leaders read entries back from their disks.
      ...swarm.seed % 2 === 1 && { logMemoryBytes: 0 },
      ...swarm.backupEveryMs > 0 &&
        { backup: { everyMs: swarm.backupEveryMs, keep: KEEP, isContinuous } },
      ...backupDisk && { backupDisk },
      ...swarm.replaceAfterMs > 0 && { replaceAfterMs: swarm.replaceAfterMs },
      conditions: { delayMsMin: 0, delayMsMax: swarm.delayMsMax, fragment: swarm.fragment },
      prepareDisk: (disk, clock) => ordinarySyncs(clock, disk, disks, swarm),
      onLog: (id, line) => {
        this.#trace.add(id, line);
        if (!this.#damagedValues.explains(id, line)) {
          this.#guard(() => this.#damagedFiles.logged(id, line));
        }
        if (line.startsWith("snapshot taken")) this.#valueFiles.checkDisk(id);
        if (line.startsWith("cluster time taken from clocks")) this.#expiries.timeLost();
        if (WRONG_DATA.test(line) && id !== this.#invariants.wrongNode) {
          this.wrong(new Error(`${id}, whose data is right, says: ${line}`));
        }
      },
      onSend: (from, to, bytes) => this.#guard(() => this.#audit.sent(from, to, bytes)),
      onStart: () => this.#etcd?.check(),
      onHalt: (id, reason) => {
        this.#trace.add(id, `halted: ${reason}`);
        this.#nemesis.halted(id, reason);
      },
    });
    const parts = { cluster: this.#cluster, swarm, trace: this.#trace };
    const onAcknowledged = (index: number) => {
      this.#drains.acknowledged(index);
      this.#backups.acknowledged(index);
      this.#guard(() => this.#audit.acknowledged(index));
    };
    this.#clients = new Clients({ ...parts, random: random.fork(), onAcknowledged });
    this.#nemesis = new Nemesis({
      ...parts,
      random: random.fork(),
      onEnded: (id) => {
        this.#clients.nodeEnded(id);
        this.#watchers.nodeEnded(id);
        this.#tellers.nodeEnded(id);
        this.#reverts.nodeEnded(id);
        this.#backups.nodeEnded(id);
        this.#upgrades.nodeEnded(id);
        this.#members.nodeEnded(id);
        this.#denoKv.nodeEnded(id);
        this.#etcd?.nodeEnded(id);
      },
      onRemoved: (id) => this.#guard(() => this.#members.removed(id)),
      isExpected: (id, reason) => this.#damagedValues.explains(id, reason),
      lastDurable: (id) => this.#audit.lastDurable(id),
      onWrong: (error) => this.wrong(error),
    });
    this.#damagedFiles = new DamagedFiles({ ...parts, nemesis: this.#nemesis });
    this.#damagedValues = new DamagedValues({ ...parts, nemesis: this.#nemesis });
    const hasDamage = (id: string) =>
      this.#nemesis.damaged.has(id) || this.#damagedValues.isHit(id);
    this.#valueFiles = new ValueFiles({
      ...parts,
      nemesis: this.#nemesis,
      isDamaged: (id) => hasDamage(id) || this.#damagedFiles.isDamaged(id),
      onWrong: (error) => this.wrong(error),
    });
    this.#watchers = new Watchers({
      ...parts,
      random: random.fork(),
      onWrong: (error) => this.wrong(error),
    });
    this.#counters = new Counters({
      ...parts,
      random: random.fork(),
      onWrong: (error) => this.wrong(error),
    });
    this.#tellers = new Tellers({
      ...parts,
      random: random.fork(),
      onAcknowledged,
      onWrong: (error) => this.wrong(error),
    });
    this.#audit = new Audit({
      cluster: () => this.#cluster,
      changesMembers: swarm.memberChanges,
      isDamaged: (id) => this.#nemesis.damaged.has(id) || this.#damagedFiles.isDamaged(id),
    });
    this.#invariants = new Invariants(this.#cluster);
    this.#expiries = new Expiries({ cluster: this.#cluster, swarm, random: random.fork() });
    this.#random = random.fork();
    this.#drains = new Drains({
      ...parts,
      random: random.fork(),
      stop: (id) => this.#nemesis.stop(id),
      onWrong: (error) => this.wrong(error),
    });
    this.#backups = new Backups({
      ...parts,
      random: random.fork(),
      digestAt: (index) => this.#invariants.digestAt(index),
      committedTerm: () => this.#invariants.committedTerm,
      isDamaged: hasDamage,
      onAcknowledged,
      onWrong: (error) => this.wrong(error),
    });
    this.#upgrades = new Upgrades({ ...parts, nemesis: this.#nemesis, random: random.fork() });
    this.#members = new MemberChanges({
      ...parts,
      nemesis: this.#nemesis,
      audit: this.#audit,
      random: random.fork(),
      onGone: (id) => {
        this.#invariants.forget(id);
        this.#audit.forget(id);
      },
      onWrong: (error) => this.wrong(error),
    });
    this.#denoKv = new DenoKvClient({
      ...parts,
      random: random.fork(),
      onWrong: (error) => this.wrong(error),
    });
    this.#etcd = swarm.etcdClients === 0 ? null : new Etcd({
      ...parts,
      random: random.fork(),
      expiries: this.#expiries,
      onAcknowledged,
      onWrong: (error) => this.wrong(error),
    });
    const onWrong = (error: unknown) => this.wrong(error);
    this.#reverts = new Reverts({ ...parts, random: random.fork(), onAcknowledged, onWrong });
    this.#restorable = backupDisk && new Restorable({
      ...parts,
      disk: backupDisk,
      random: random.fork(),
      digestAt: (index) => this.#invariants.digestAt(index),
    });
    this.#cluster.clock.onSettled = () =>
      this.#guard(() => {
        this.#invariants.check();
        this.#expiries.check();
        this.#members.check();
        this.#etcd?.check();
      });
  }

  async faults(): Promise<void> {
    await this.#safety();
    await this.#liveness();
    this.#history();
  }

  async #safety(): Promise<void> {
    this.#cluster.network.set({ bytesPerMs: this.#swarm.bytesPerMs });
    for (const id of this.#cluster.ids) this.#nemesis.restart(id);
    this.#clients.start();
    this.#watchers.start();
    this.#counters.start();
    this.#expiries.start();
    this.#tellers.start();
    this.#drains.start();
    this.#backups.start();
    this.#nemesis.start();
    this.#damagedValues.start();
    this.#valueFiles.start();
    this.#upgrades.start();
    this.#members.start();
    this.#denoKv.start();
    this.#etcd?.start();
    if (this.#swarm.reverts) this.#reverts.start();
    const checks = this.#restorable === undefined ? 1 : RESTORE_CHECKS;
    for (let count = 0; count < checks; count++) {
      await this.#advance(this.#swarm.safetyMs / checks);
      await this.#restorable?.check({ checksLoss: false });
    }
  }

  async #liveness(): Promise<void> {
    this.#trace.add("sim", "everything heals");
    this.#cluster.network.set({ bytesPerMs: Infinity });
    this.#upgrades.finish();
    this.#nemesis.calm();
    this.#damagedValues.finish();
    this.#clients.finish();
    this.#expiries.finish();
    this.#tellers.finish();
    this.#reverts.finish();
    this.#drains.finish();
    this.#backups.finish();
    this.#watchers.hurry();
    this.#counters.finish();
    this.#members.finish();
    this.#denoKv.finish();
    this.#etcd?.finish();
    const cluster = this.#cluster;
    let endMs = cluster.clock.now() + LIVENESS_MS;
    while (this.#members.doing !== null) {
      const { doing } = this.#members;
      await this.#until(doing, endMs, () => this.#members.doing !== doing);
      endMs = cluster.clock.now() + LIVENESS_MS;
    }
    await this.#until("a healthy cluster", endMs, () => this.#healthy());
    await this.#until("every increment is done", endMs, () => this.#counters.open === 0);
    // Broken connections are only detected on use, so the first attempts may fail.
    for (const id of cluster.running) {
      await this.#served(`${id} writes`, endMs, async () => {
        return (await cluster.put(id, `last of ${id}`, "x")).ok;
      });
    }
    for (const id of cluster.running) {
      for (const writer of cluster.running) {
        await this.#served(`${id} reads what ${writer} wrote`, endMs, async () => {
          const answer = await cluster.get(id, `last of ${writer}`);
          if (typeof answer !== "object") assert.equal(answer, "x");
          return answer === "x";
        });
      }
    }
    await this.#valuesRepaired();
    await this.#valueFiles.awaitFreedSpace((ms) => this.#advance(ms));
    await this.#fullDisks();
    await this.#damageFiles();
    endMs = cluster.clock.now() + LIVENESS_MS;
    const isComplete = this.#nemesis.lost.size === 0;
    if (isComplete) await this.#upgrade(endMs);
    await this.#until("a member registry", endMs, () =>
      cluster.running.every((id) => {
        const { level = 1, bookRevision } = cluster.node(id).status();
        return bookRevision !== undefined || (level === 1 && !isComplete);
      }));
    const etcd = this.#etcd;
    await this.#until("leases end, and watches catch up", endMs, () => etcd?.isQuiet ?? true);
    etcd?.conclude();
    await this.#until("the removal of expired items", endMs, () => this.#expiries.isTidy);
    await cluster.converged();
    assert.equal(new Set(cluster.digests()).size, 1, "the states of the nodes differ");
    if (isComplete) this.#upgrades.assertComplete();
    await this.#backedUp();
    this.#counters.assertExact(cluster.running[0] as string);
    this.#tellers.assertBalanced(cluster.node(cluster.running[0] as string).state);
    await this.#watched(endMs);
    await this.#valuesAtRest();
    if (isComplete) await this.#erase();
    if (isComplete) await this.#linksAndClocks();
    await this.#wrongData();
    this.#throwBroken();
    await this.#backups.restore(cluster.node(cluster.running[0] as string).applied);
  }

  /** Few seeds raise the level while there are faults, so etcd's clients work during this upgrade too. */
  async #upgrade(endMs: number): Promise<void> {
    const etcd = this.#swarm.oldNodes > 0 ? this.#etcd : null;
    const complete = () => this.#cluster.wait(this.#upgrades.complete());
    etcd?.resume();
    await this.#served("the end of the upgrade", endMs, complete);
    if (etcd === null) return;
    await this.#advance(UPGRADED_MS);
    etcd.finish();
  }

  async #backedUp(): Promise<void> {
    if (this.#swarm.backupEveryMs === 0) return;
    const cluster = this.#cluster;
    const { applied } = cluster.node(cluster.running[0] as string);
    const endMs = cluster.clock.now() + BACKUP_MS;
    await this.#until("a new backup", endMs, () => haveBackup(cluster, applied));
    const digestAt = (index: number) => this.#invariants.digestAt(index);
    const disks = this.#backupDisk ? [this.#backupDisk] : cluster.ids.map((id) => cluster.disk(id));
    assert.ok(await checkBackups({ disks, digestAt }) > 0);
    await this.#restorable?.check({ checksLoss: false });
  }

  async #linksAndClocks(): Promise<void> {
    const { bytesPerMs, wrongClocks } = this.#swarm;
    const cluster = this.#cluster;
    const served = (what: string, attempt: () => Promise<boolean>) =>
      this.#served(what, cluster.clock.now() + LIVENESS_MS, attempt);
    const options = { cluster, random: this.#random, nemesis: this.#nemesis, served };
    if (bytesPerMs < Infinity) await bearSlowLinks(options, bytesPerMs);
    if (wrongClocks) await bearWrongClocks(options);
  }

  /** Only if the other nodes are a majority. */
  async #wrongData(): Promise<void> {
    const cluster = this.#cluster;
    const { running, ids } = cluster;
    if (2 * (running.length - 1) <= ids.length || this.#random.chance(1, 2)) return;
    const endMs = cluster.clock.now() + LIVENESS_MS;
    const wrong = running[this.#random.below(running.length)] as string;
    this.#trace.add("sim", `${wrong} loses a record`);
    this.#invariants.wrongNode = wrong;
    await loseAndReplaceData(wrong, {
      cluster,
      random: this.#random,
      served: (what, attempt) => this.#served(what, endMs, attempt),
    });
    this.#invariants.wrongNode = null;
    await cluster.converged();
    assert.equal(new Set(cluster.digests()).size, 1, `the data of ${wrong} is still wrong`);
  }

  async #damageFiles(): Promise<void> {
    if (!this.#swarm.damagesFiles) return;
    await this.#damagedFiles.run((ms) => this.#advance(ms));
    const endMs = this.#cluster.clock.now() + LIVENESS_MS;
    await this.#until("a healthy cluster after repairs", endMs, () => this.#healthy());
  }

  async #valuesRepaired(): Promise<void> {
    if (await this.#damagedValues.awaitRepairs((ms) => this.#advance(ms))) {
      const endMs = this.#cluster.clock.now() + LIVENESS_MS;
      await this.#until("a healthy cluster with sound values", endMs, () => this.#healthy());
    }
  }

  async #valuesAtRest(): Promise<void> {
    const endMs = () => this.#cluster.clock.now() + LIVENESS_MS;
    await this.#valueFiles.awaitFreedSpace((ms) => this.#advance(ms));
    await this.#valueFiles.checkRestart(() =>
      this.#until("a healthy cluster after a restart", endMs(), () => this.#healthy())
    );
  }

  async #erase(): Promise<void> {
    if (!this.#swarm.erases) return;
    const endMs = this.#cluster.clock.now() + 2 * LIVENESS_MS;
    await eraseSecret({
      cluster: this.#cluster,
      random: new SeededRandom(this.#swarm.seed),
      nemesis: this.#nemesis,
      served: (what, attempt) => this.#served(what, endMs, attempt),
    });
    await this.#until("a healthy cluster after an erasure", endMs, () => this.#healthy());
  }

  async #fullDisks(): Promise<void> {
    const { clock } = this.#cluster;
    let endMs = clock.now() + LIVENESS_MS;
    await bearFullDisks({
      cluster: this.#cluster,
      random: this.#random,
      nemesis: this.#nemesis,
      served: (what, attempt) => this.#served(what, endMs, attempt),
    });
    this.#nemesis.calm();
    endMs = clock.now() + LIVENESS_MS;
    await this.#until("a healthy cluster with space", endMs, () => this.#healthy());
  }

  /** The copies of the watchers must equal the items of the nodes. */
  async #watched(endMs: number): Promise<void> {
    const cluster = this.#cluster;
    const { state } = cluster.node(cluster.running[0] as string);
    await this.#until("watchers catch up", endMs, () => {
      const items = new Map(
        Array.from(itemsIn(state), ([key, { revision, value }]) => {
          return [new TextDecoder().decode(key), itemText(revision, value)];
        }),
      );
      return this.#watchers.behind(items).length === 0;
    });
  }

  async #until(what: string, endMs: number, holds: () => boolean): Promise<void> {
    while (!holds()) {
      assert.ok(this.#cluster.clock.now() < endMs, `in a healed cluster never: ${what}`);
      await this.#advance(100);
    }
  }

  async worstDay(): Promise<void> {
    await runWorstDay({ swarm: this.#swarm, random: this.#random, trace: this.#trace });
    this.#throwBroken();
  }

  async restores(): Promise<void> {
    await runRestores(new SeededRandom(this.#swarm.seed), this.#trace);
    this.#throwBroken();
  }

  async sharing(): Promise<void> {
    if (this.#swarm.keyedCallers > 0) await runSharing(this.#swarm, this.#trace);
    this.#throwBroken();
  }

  async racingReads(): Promise<void> {
    await runRacingReads(this.#swarm.seed);
    this.#throwBroken();
  }

  async undo(): Promise<void> {
    await runUndo(new SeededRandom(this.#swarm.seed), this.#trace);
    this.#throwBroken();
  }

  #history(): void {
    const history = this.#clients.recorder.history();
    this.#watchers.assertComplete(history);
    assertLinearizable(history);
  }

  verdict(failure: string | null): Verdict {
    const history = this.#clients.recorder.history();
    return {
      swarm: this.#swarm,
      failure,
      virtualMs: this.#cluster.clock.now(),
      events: this.#cluster.clock.events,
      checks: this.#invariants.checks + this.#audit.looks + this.#valueFiles.looks,
      voterChanges: this.#members.count,
      faults: this.#nemesis.injected,
      expired: this.#expiries.expired,
      operations: history.filter(({ outcome }) => outcome.kind !== "none").length,
      etcd: this.#etcd?.tally ?? NO_CHECKS,
      hash: this.#trace.hash,
      trace: this.#trace.text,
    };
  }

  async #served(what: string, endMs: number, attempt: () => Promise<boolean>): Promise<void> {
    while (!(await attempt())) {
      assert.ok(this.#cluster.clock.now() < endMs, `in a healed cluster never: ${what}`);
      await this.#advance(100);
    }
  }

  /** Whether all nodes that can run do so, no request is open, and all know the same leader. */
  #healthy(): boolean {
    const cluster = this.#cluster;
    const running = cluster.running;
    if (this.#clients.running + this.#tellers.running > 0 || this.#nemesis.isStopping) return false;
    if (running.length < cluster.ids.length - this.#nemesis.lost.size) return false;
    const states = running.map((id) => cluster.node(id).consensus);
    const leader = states[0]?.leader;
    return leader !== null && states.every((state) => state.leader === leader) &&
      states.every(({ applied, last }) => applied === last.index);
  }

  async #advance(ms: number): Promise<void> {
    const { clock } = this.#cluster;
    const endMs = clock.now() + ms;
    while (clock.now() < endMs) {
      await clock.advance(Math.min(100, endMs - clock.now()));
      this.#throwBroken();
    }
  }

  /** Runs a check inside a callback of the clock or of a node, which must not throw. */
  #guard(check: () => void): void {
    if (this.#broken !== null) return;
    try {
      check();
    } catch (error) {
      this.wrong(error);
    }
  }

  /** Stores the first error. The run fails with it at its next step. */
  wrong(error: unknown): void {
    this.#broken ??= error;
  }

  #throwBroken(): void {
    if (this.#broken !== null) throw this.#broken;
  }
}
