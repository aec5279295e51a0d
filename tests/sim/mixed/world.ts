/** Builds the cluster of the mixed scenario, and connects its clients, operators, faults and checks. */

import assert from "node:assert/strict";
import { SeededRandom } from "../../support/seeded_random.ts";
import { SimCluster } from "../../support/sim_cluster.ts";
import { SimDisk } from "../../support/sim_disk.ts";
import { LARGE_MACHINE } from "../../support/sim_host.ts";
import type { Actor } from "../actor.ts";
import { Audit } from "../checks/audit.ts";
import { BackupGaps } from "../checks/backup_gaps.ts";
import { Invariants } from "../checks/invariants.ts";
import { PastReads } from "../checks/past_reads.ts";
import { KeptHistory } from "../checks/kept_history.ts";
import { Restorable } from "../checks/restorable.ts";
import { Timeline } from "../checks/timeline.ts";
import { ValueFiles } from "../checks/value_files.ts";
import { Clients } from "../clients/clients.ts";
import { Counters } from "../clients/counters.ts";
import { DenoKvClient } from "../clients/deno_kv.ts";
import { Expiries } from "../clients/expiries.ts";
import { Hoarder } from "../clients/hoarder.ts";
import { Reverts } from "../clients/reverts.ts";
import { Settings } from "../clients/settings.ts";
import { Tellers } from "../clients/tellers.ts";
import { Watchers } from "../clients/watchers.ts";
import { Etcd } from "../etcd/etcd.ts";
import { BackupStoreFaults } from "../faults/backup_store.ts";
import { DamagedFiles } from "../faults/damaged_files.ts";
import { DamagedValues } from "../faults/damaged_values.ts";
import { capacityOf, Nemesis, ordinarySyncs } from "../faults/nemesis.ts";
import { WrongData } from "../faults/wrong_data.ts";
import { AccessChanges } from "../operators/access.ts";
import { Backups } from "../operators/backups.ts";
import { Drains } from "../operators/drains.ts";
import { Erasures } from "../operators/erasures.ts";
import { KeyChanges } from "../operators/key_changes.ts";
import { MemberChanges } from "../operators/member_changes.ts";
import { Upgrades } from "../operators/upgrades.ts";
import type { Swarm } from "../swarm.ts";
import type { Trace } from "../trace.ts";

/** Once the faults have ended, each thing that the cluster must do may take this long. */
export const LIVENESS_MS = 60_000;
/** Without delays, nodes that answer each other in a circle would stop the clock. */
const EVENTS_AT_ONCE_MAX = 30_000;
const STEP_MS = 100;
/** All backups of the last minute, and the newest one. */
const KEEP = { allMs: 60_000, daysMs: 0, monthsMs: 0 };
/** A node goes on acting on a lack of space that it has measured for up to this long. */
const SHORTAGE_MS = 2_000;

export class World {
  readonly swarm: Swarm;
  readonly trace: Trace;
  readonly random: SeededRandom;
  readonly cluster: SimCluster;
  /** The backup store, if the nodes share one. */
  readonly store = new SimDisk();
  readonly actors: readonly Actor[];

  readonly clients: Clients;
  readonly watchers: Watchers;
  readonly counters: Counters;
  readonly expiries: Expiries;
  readonly tellers: Tellers;
  readonly hoarder: Hoarder;
  readonly etcd: Etcd | null;

  readonly access: AccessChanges;
  readonly backups: Backups;
  readonly erasures: Erasures;
  readonly members: MemberChanges;
  readonly upgrades: Upgrades;

  readonly nemesis: Nemesis;
  readonly damagedFiles: DamagedFiles;
  readonly damagedValues: DamagedValues;
  readonly storeFaults: BackupStoreFaults;
  readonly wrongData: WrongData;

  readonly invariants: Invariants;
  readonly audit: Audit;
  readonly valueFiles: ValueFiles;
  readonly restorable: Restorable;
  readonly pastReads: PastReads;
  readonly keptHistory: KeptHistory;
  readonly #gaps: BackupGaps;
  readonly #shortAt = new Map<string, number>();
  #broken: unknown = null;

  constructor(swarm: Swarm, trace: Trace) {
    this.swarm = swarm;
    this.trace = trace;
    this.random = new SeededRandom(swarm.seed).fork();
    const cluster = this.cluster = this.#newCluster();
    const invariants = this.invariants = new Invariants(cluster);
    const timeline = new Timeline(cluster);
    const common = () => ({
      cluster,
      swarm,
      trace,
      random: this.random.fork(),
      onWrong: this.wrong,
    });
    const nemesis = this.nemesis = new Nemesis({
      ...common(),
      onEnded: (id) => this.actors.forEach((actor) => actor.nodeEnded?.(id)),
      onRemoved: (id) => this.#guard(() => this.members.removed(id)),
      isExpected: (id, reason) => this.damagedValues.explains(id, reason),
      lastDurable: (id) => this.audit.lastDurable(id),
    });
    const hasDamagedFiles = (id: string) =>
      nemesis.damaged.has(id) || this.damagedFiles.isDamaged(id);
    const hasDamagedValues = (id: string) => this.damagedValues.isHit(id);
    const isDamaged = (id: string) => hasDamagedFiles(id) || hasDamagedValues(id);
    const audit = this.audit = new Audit({
      cluster: () => cluster,
      changesMembers: swarm.memberChanges,
      isDamaged: hasDamagedFiles,
    });
    const drains = new Drains({ ...common(), stop: (id) => nemesis.stop(id) });
    const onAcknowledged = (index: number) => {
      drains.acknowledged(index);
      this.backups.acknowledged(index);
      this.#guard(() => audit.acknowledged(index));
    };
    const digestAt = (index: number) => invariants.digestAt(index);
    const parts = () => ({
      ...common(),
      nemesis,
      timeline,
      disk: this.store,
      onAcknowledged,
      isDamaged,
      digestAt,
    });
    this.restorable = new Restorable(parts());
    this.expiries = new Expiries(parts());
    this.etcd = swarm.etcdClients === 0 ? null : new Etcd({ ...parts(), expiries: this.expiries });
    this.#gaps = new BackupGaps({
      ...parts(),
      isShortOfSpace: (id) => this.#isShortOfSpace(id),
      hasLostFiles: () => this.storeFaults.hasLostFiles,
    });
    this.actors = [
      timeline,
      invariants,
      nemesis,
      drains,
      this.expiries,
      this.clients = new Clients(parts()),
      this.watchers = new Watchers(parts()),
      this.counters = new Counters(parts()),
      this.tellers = new Tellers(parts()),
      this.hoarder = new Hoarder(parts()),
      new DenoKvClient(parts()),
      new KeyChanges(parts()),
      this.access = new AccessChanges(parts()),
      this.backups = new Backups({
        ...parts(),
        isDamaged: (id) => isDamaged(id) || this.wrongData.mayBeWrong(id),
        committedTerm: () => invariants.committedTerm,
      }),
      this.erasures = new Erasures(parts()),
      this.upgrades = new Upgrades(parts()),
      this.members = new MemberChanges({
        ...parts(),
        audit,
        onGone: (id) => [invariants, audit].forEach((one) => one.forget(id)),
      }),
      this.damagedFiles = new DamagedFiles({
        ...parts(),
        hasDamagedValues,
        onDamagedLog: (id) => this.#gaps.excuse(id),
      }),
      this.damagedValues = new DamagedValues(parts()),
      this.storeFaults = new BackupStoreFaults(parts()),
      this.wrongData = new WrongData(parts()),
      this.valueFiles = new ValueFiles(parts()),
      this.keptHistory = new KeptHistory({
        ...parts(),
        isInTrouble: (id) => isDamaged(id) || this.#isShortOfSpace(id),
      }),
      this.pastReads = new PastReads({
        ...parts(),
        isInTrouble: (id) => isDamaged(id) || cluster.node(id).parts.replica.needsRepair,
      }),
      ...swarm.sharesStore ? [this.#gaps] : [],
      ...swarm.reverts ? [new Reverts(parts())] : [],
      ...swarm.importsSettings ? [new Settings(parts())] : [],
      ...this.etcd ? [this.etcd] : [],
    ];
    const checking = this.actors.filter((actor) => actor.check);
    let instant = { ms: 0, events: 0 };
    const check = () => {
      for (const id of cluster.ids) {
        if (cluster.disk(id).faults.capacityBytes < Infinity) {
          this.#shortAt.set(id, cluster.clock.now());
        }
      }
      for (const actor of checking) actor.check?.();
    };
    cluster.clock.onSettled = () => {
      const { clock } = cluster;
      if (clock.now() > instant.ms) instant = { ms: clock.now(), events: clock.events };
      if (clock.events > instant.events + EVENTS_AT_ONCE_MAX) {
        assert.fail("the nodes are busy without end");
      }
      this.#guard(check);
    };
  }

  /** Stores the first error. The run fails with it at its next step. */
  readonly wrong = (error: unknown): void => {
    if (this.#broken === null) this.trace.add("sim", "a check fails");
    this.#broken ??= error;
  };

  throwIfBroken(): void {
    if (this.#broken !== null) throw this.#broken;
  }

  readonly advance = async (ms: number): Promise<void> => {
    const { clock } = this.cluster;
    for (const endMs = clock.now() + ms; clock.now() < endMs; this.throwIfBroken()) {
      await clock.advance(Math.min(STEP_MS, endMs - clock.now()));
    }
  };

  /** Repeats `attempt` until it returns true, and fails if that takes too long. */
  readonly until = async (
    what: string,
    attempt: () => boolean | Promise<boolean>,
    limitMs = LIVENESS_MS,
  ): Promise<void> => {
    const { clock } = this.cluster;
    for (const endMs = clock.now() + limitMs; !await attempt(); await this.advance(STEP_MS)) {
      assert.ok(clock.now() < endMs, `in a healed cluster never: ${what}`);
    }
  };

  /** Waits until all nodes that can run do so, no request is open, and all know the same leader. */
  healthy(when = ""): Promise<void> {
    const { cluster, nemesis, clients, tellers } = this;
    return this.until(`a healthy cluster ${when}`, () => {
      if (clients.running + tellers.running > 0 || nemesis.isStopping) return false;
      if (this.hoarder.isBusy || this.erasures.isBusy || this.access.isBusy) return false;
      if (cluster.running.length < cluster.ids.length - nemesis.lost.size) return false;
      const states = cluster.running.map((id) => cluster.node(id).consensus);
      const leader = states[0]?.leader;
      return leader !== null && states.every((state) => state.leader === leader) &&
        states.every(({ applied, last }) => applied === last.index);
    });
  }

  #newCluster(): SimCluster {
    const { swarm, random } = this;
    const { isContinuous, diskBytes } = swarm;
    const disks = random.fork();
    const cluster = new SimCluster({
      nodes: swarm.nodes,
      seed: random.below(2 ** 32),
      machine: { ...LARGE_MACHINE, diskBytes },
      bootstrap: swarm.disturbsFounding && random.chance(1, 2) ? "majority" : "all",
      leaderPriorities: Object.fromEntries(swarm.priorities.map((one, at) => [`n${at + 1}`, one])),
      isKeyed: swarm.isKeyed,
      electionTimeoutMs: swarm.electionTimeoutMs,
      snapshotEntries: swarm.snapshotEntries,
      snapshotBytes: swarm.snapshotBytes,
      segmentBytes: swarm.segmentBytes,
      cacheBytes: swarm.cacheBytes,
      neverBlocks: swarm.neverBlocks,
      historyMs: swarm.historyMs,
      historyBytes: swarm.limits.historyBytes,
      // So that leaders read entries back from their disks.
      ...random.chance(1, 2) && { logMemoryBytes: 0 },
      ...swarm.backupEveryMs > 0 &&
        { backup: { everyMs: swarm.backupEveryMs, keep: KEEP, isContinuous } },
      ...swarm.sharesStore && { backupDisk: this.store },
      ...swarm.replaceAfterMs > 0 && { replaceAfterMs: swarm.replaceAfterMs },
      conditions: { delayMsMin: 0, delayMsMax: swarm.delayMsMax, fragment: swarm.fragment },
      prepareDisk: (disk, clock) => {
        disk.faults.capacityBytes = capacityOf(swarm);
        ordinarySyncs(clock, disk, disks, swarm);
      },
      onLog: (id, line) => {
        this.trace.add(id, line);
        this.#guard(() => this.#logged(id, line));
      },
      onSend: (from, to, bytes) => this.#guard(() => this.audit.sent(from, to, bytes)),
      onStart: () => this.etcd?.check(),
      onHalt: (id, reason) => {
        this.trace.add(id, `halted: ${reason}`);
        this.nemesis.halted(id, reason);
      },
    });
    // The default quota usually refuses values before the disk has to.
    if (swarm.hasSmallDisks && random.chance(3, 4)) {
      for (const id of cluster.ids) cluster.quotaBytes.set(id, 2 * diskBytes);
    }
    return cluster;
  }

  #logged(id: string, line: string): void {
    if (!this.damagedValues.explains(id, line)) this.damagedFiles.logged(id, line);
    this.nemesis.logged(id, line);
    this.wrongData.logged(id, line);
    if (line.startsWith("snapshot taken")) this.valueFiles.checkDisk(id);
    if (line.startsWith("cluster time taken from clocks")) this.expiries.timeLost();
    if (line.startsWith("history erased")) this.erasures.checkDisk(id);
    const gap = /^changes missing in the backup {"first":(\d+),"last":(\d+)/.exec(line);
    if (gap !== null) this.#gaps.skipped(Number(gap[1]), Number(gap[2]));
    // The receiver may end before it reports the snapshot, and find it at its next start.
    const receiver = /^snapshot transfer started .*"to":"(\w+)"/.exec(line)?.[1];
    if (receiver !== undefined) {
      [this.#gaps, this.keptHistory].forEach((one) => one.excuse(receiver));
    }
  }

  #isShortOfSpace(id: string): boolean {
    return this.cluster.clock.now() <= (this.#shortAt.get(id) ?? -Infinity) + SHORTAGE_MS;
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
}
