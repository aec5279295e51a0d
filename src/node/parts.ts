/** Creates the parts of a node and connects them with each other. The loop runs them. */

import { err, hex, limits, ok, type Result } from "../base/mod.ts";
import type { Command, KvState, Outcome } from "../kv/mod.ts";
import type { Links } from "../peers/mod.ts";
import { Raft } from "../raft/mod.ts";
import { type DataDirectory, describeStorageError } from "../storage/mod.ts";
import { Applier } from "./applier.ts";
import { Backups } from "./backups/backups.ts";
import type { ClusterLevel } from "./cluster_level.ts";
import { ClusterTime } from "./cluster_time.ts";
import { ClusterView } from "./cluster_view.ts";
import { Digests } from "./digests.ts";
import { Drain } from "./drain.ts";
import { Expirer } from "./expirer.ts";
import { Forks } from "./forks.ts";
import { FullDisk } from "./full_disk.ts";
import { Hangs } from "./hangs.ts";
import type { AddressBook } from "./members/address_book.ts";
import { Members } from "./members/members.ts";
import type { PeerStarts } from "./members/peer_starts.ts";
import { MemoryReturn } from "./memory_return.ts";
import { NodeMetricsCollector } from "./metrics_collector.ts";
import type { NodeOptions, Permanence } from "./options.ts";
import { Outage } from "./outage.ts";
import { Reads } from "./reads.ts";
import { Scrubber } from "./scrubber.ts";
import { Snapshots } from "./snapshots/snapshots.ts";
import { TimeCorrection } from "./time_correction.ts";
import type { Failure } from "./types.ts";
import { Writes } from "./writes/writes.ts";

/** The parts that are open before the node is created. */
export type Started = {
  readonly directory: DataDirectory;
  readonly links: Links;
  readonly starts: PeerStarts;
  readonly book: AddressBook;
  readonly kv: KvState;
  readonly level: ClusterLevel;
};

/** What the parts ask of the loop; see loop.ts. None of it may be called while they are created. */
export interface LoopControl {
  readonly isStopped: boolean;
  input(act: () => void): void;
  schedule(): void;
  execute(command: Command, deadlineAt: number): Promise<Result<Outcome, Failure>>;
  linearize(deadlineAt: number): Promise<Result<void, Failure>>;
  catchUp(deadlineAt: number): Promise<Result<void, Failure>>;
  finishRequests(handOver: () => void, timeoutMs: number): Promise<void>;
  levelRaised(): void;
  halt(reason: string, permanence?: Permanence): void;
  haltForGood(reason: string): void;
}

/** Ticks per election timeout. */
const ELECTION_TICKS = 20;

export class Parts {
  readonly tickMs: number;
  readonly book: AddressBook;
  readonly raft: Raft;
  readonly directory: DataDirectory;
  readonly links: Links;
  readonly starts: PeerStarts;
  readonly level: ClusterLevel;
  readonly applier: Applier;
  readonly writes: Writes;
  readonly reads = new Reads();
  readonly snapshots: Snapshots;
  readonly scrubber: Scrubber;
  readonly fullDisk: FullDisk;
  readonly cluster: ClusterView;
  readonly time: ClusterTime;
  readonly timeCorrection: TimeCorrection;
  readonly members: Members;
  readonly collector: NodeMetricsCollector;
  readonly expirer: Expirer;
  readonly drain: Drain;
  readonly backups: Backups | undefined;
  readonly digests: Digests;
  readonly forks: Forks;
  readonly memory: MemoryReturn;
  readonly hangs: Hangs;
  readonly outage: Outage;

  constructor(options: NodeOptions, started: Started, loop: LoopControl) {
    const { clock } = options.ports;
    const { directory, links, book, kv, level } = started;
    this.directory = directory;
    this.links = links;
    this.starts = started.starts;
    this.book = book;
    this.level = level;
    const tickMs = this.tickMs = options.timing.electionTimeoutMs / ELECTION_TICKS;
    const heartbeatTicks = Math.round(options.timing.heartbeatIntervalMs / tickMs);
    this.raft = new Raft({
      id: options.self,
      directory: hex(directory.identity.directory),
      hasJoined: book.hasJoined,
      random: options.ports.random,
      termId: () => this.forks.termId(),
      stored: {
        keptBytes: options.storage.logMemoryBytes ??
          Math.min(limits.logMemoryBytes, options.storage.snapshotBytes / 8),
        read: (from, terms) => {
          const read = directory.wal.read(from, terms);
          if (read.ok) return read;
          this.snapshots.replaceLog(from, read.error);
          this.scrubber.suspectLog();
          return err(describeStorageError(read.error));
        },
      },
      electionTicks: ELECTION_TICKS,
      heartbeatTicks: Math.min(Math.max(1, heartbeatTicks), Math.floor(ELECTION_TICKS / 3)),
    }, directory.recovered);
    this.applier = new Applier({
      clock,
      hash: options.ports.hash,
      snapshots: directory.snapshots,
      hooks: {
        onApplied: (entry, outcome) => {
          this.writes.applied(entry, outcome);
          this.digests.applied(this.applier.kv);
        },
        onRestored: (index) => {
          this.writes.skippedTo(index);
          this.digests.restored(index);
          loop.schedule();
        },
        onDropped: (bytes) => this.memory.dropped(bytes),
        onFailure: (reason) => loop.halt(reason),
      },
      levelMax: level.max,
      historyBytes: options.storage.historyBytes,
      replayBytes: directory.recovered.released?.lengths.reduce((sum, bytes) => sum + bytes),
      isDiverged: () => this.digests.divergedAt !== null,
    }, kv);
    this.digests = new Digests({
      clock,
      log: options.ports.log,
      self: options.self,
      raft: this.raft,
      links,
      place: { disk: options.ports.disk, path: options.directory },
      applied: () => this.applier.applied,
      storedSnapshot: () => directory.wal.status().mark.index,
      onChange: () => this.outage.review(),
    });
    this.forks = new Forks({
      node: options,
      self: book.self,
      raft: this.raft,
      links,
      levelMax: level.max,
      level: () => this.applier.kv.level,
      origin: () => this.members.origin,
      book: () => book.applied,
      onChange: () => this.outage.review(),
      halt: (reason) => loop.haltForGood(reason),
    });
    this.fullDisk = new FullDisk({
      clock,
      log: options.ports.log,
      self: options.self,
      directory,
      raft: this.raft,
      links,
      applier: this.applier,
      timeoutMs: options.timing.electionTimeoutMs,
    });
    this.cluster = new ClusterView({
      clock,
      self: options.self,
      status: () => this.collector.probedStatus(),
      ask: (to, id) => links.send(to, { kind: "statusRequest", id }),
      timeoutMs: Math.min(500, options.timing.electionTimeoutMs),
    });
    this.time = new ClusterTime({
      clock,
      log: options.ports.log,
      state: () => this.applier.kv,
      raft: this.raft,
      self: options.self,
      ask: (member, timeoutMs) => this.cluster.ask(member, timeoutMs),
    });
    this.timeCorrection = new TimeCorrection({
      ...options.ports,
      self: options.self,
      raft: this.raft,
      time: this.time,
      state: () => this.applier.kv,
      ask: (member, timeoutMs) => this.cluster.ask(member, timeoutMs),
      execute: (command, deadlineAt) => loop.execute(command, deadlineAt),
    });
    this.writes = new Writes({
      lacksVoters: () => this.outage.lackOfVoters !== null,
      clock,
      time: this.time,
      raft: this.raft,
      links,
      boot: directory.identity.boot,
      levelMax: level.max,
      diskFull: () => this.fullDisk.refusal,
      isDiverged: () => this.digests.divergedAt !== null,
    });
    this.snapshots = new Snapshots({
      node: options,
      directory,
      links,
      raft: this.raft,
      applier: this.applier,
      isDiskFull: () => this.fullDisk.isFull,
      onFull: (error, bytes) => this.fullDisk.becameFull(error, bytes),
      onLevel: (found) => {
        if (level.raise(found)) loop.levelRaised();
      },
      input: (act) => loop.input(act),
      onFailure: (error) => loop.halt(describeStorageError(error)),
      onSuspect: () => this.scrubber.suspectSnapshot(),
    });
    this.scrubber = new Scrubber({
      clock,
      log: options.ports.log,
      directory,
      needSnapshot: (index) => loop.input(() => this.snapshots.renew(index)),
    });
    for (const { file } of [book, this.starts]) directory.scrub.keep(file);
    this.members = new Members({
      node: options,
      era: directory.identity.era,
      book,
      raft: this.raft,
      links,
      level,
      forks: this.forks,
      state: () => this.applier.kv,
      steadyTimeMs: () => this.time.estimateMs - this.applier.kv.timeSetting.correctionMs,
      ask: (member) => this.cluster.check(member),
      linearize: (deadlineAt) => loop.linearize(deadlineAt),
      execute: (command, deadlineAt) => loop.execute(command, deadlineAt),
      input: (act) => loop.input(act),
      halt: (reason, permanence) => loop.halt(reason, permanence),
      haltForGood: (reason) => loop.haltForGood(reason),
      isStopped: () => loop.isStopped,
    });
    this.drain = new Drain({
      ...options.ports,
      self: options.self,
      raft: this.raft,
      catchUp: (deadlineAt) => {
        const isDiverged = this.digests.divergedAt !== null; // then this node applies nothing
        return isDiverged ? Promise.resolve(ok()) : loop.catchUp(deadlineAt);
      },
      committed: () => Math.max(this.raft.commit, this.applier.applied),
      check: (member, deadlineAt) => this.cluster.check(member, deadlineAt),
      finish: (timeoutMs) => loop.finishRequests(() => this.drain.handOver(), timeoutMs),
      onChange: () => {
        options.ports.log.info(this.drain.isDrained ? "drained" : "in service again");
        this.outage.review();
      },
      isStopped: () => loop.isStopped,
    });
    this.outage = new Outage(this, options.needsTwoVoters ?? false);
    this.collector = new NodeMetricsCollector({
      node: options,
      tickMs,
      directory,
      links,
      raft: this.raft,
      applier: this.applier,
      writes: this.writes,
      reads: this.reads,
      snapshots: this.snapshots,
      scrubber: this.scrubber,
      members: this.members,
      book,
      level,
      time: this.time,
      drain: this.drain,
      digests: this.digests,
      forks: this.forks,
      isDiskFull: () => this.fullDisk.isFull,
      outage: () => this.outage.failure,
      lacksVoters: () => this.outage.lackOfVoters !== null,
      backup: () => this.backups?.status,
    });
    this.expirer = new Expirer({
      clock,
      time: this.time,
      correction: this.timeCorrection,
      raft: this.raft,
      state: () => this.applier.kv,
      isRefusing: () =>
        (this.fullDisk.refusal ?? this.outage.failure ?? this.outage.lackOfVoters) !== null,
      interruptionMs: options.timing.electionTimeoutMs / 2,
      linearize: (deadlineAt) => loop.linearize(deadlineAt),
      execute: (command, deadlineAt) => loop.execute(command, deadlineAt),
    });
    const { backup: plan } = options;
    this.backups = plan && new Backups({
      node: options,
      plan,
      cluster: directory.identity.cluster,
      origin: () => this.members.origin,
      raft: this.raft,
      applier: this.applier,
      time: this.time,
      snapshots: this.snapshots,
      status: () => this.collector.status(),
      ask: (member) => this.cluster.check(member),
      linearize: (deadlineAt) => loop.linearize(deadlineAt),
      execute: (command, deadlineAt) => loop.execute(command, deadlineAt),
    });
    this.memory = new MemoryReturn(options.ports, options.storage.memoryBytes);
    this.hangs = new Hangs(clock, tickMs);
  }
}
