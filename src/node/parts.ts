/** Creates the parts of a node and connects them with each other. The loop runs them. */

import { type Clock, err, hex, limits, type Log } from "../base/mod.ts";
import type { KvState } from "../kv/mod.ts";
import type { Links } from "../peers/mod.ts";
import { type NodeId, Raft } from "../raft/mod.ts";
import { type DataDirectory, describeStorageError } from "../storage/mod.ts";
import type { NodeStatus } from "../wire/mod.ts";
import { Backups } from "./backups/backups.ts";
import { Applier } from "./core/applier.ts";
import type { ClusterFormatLevel } from "./core/cluster_level.ts";
import { ClusterView } from "./core/cluster_view.ts";
import type { LoopControl, NodeContext } from "./core/context.ts";
import { HangDetector } from "./core/hangs.ts";
import { MemoryReleaseScheduler } from "./core/memory_return.ts";
import type { NodeOptions } from "./core/options.ts";
import { Reads } from "./core/reads.ts";
import { Relay } from "./core/relay.ts";
import { StateDigestComparer } from "./integrity/digests.ts";
import { LogForkDetector } from "./integrity/forks.ts";
import { Cleaner } from "./maintenance/cleaner.ts";
import { Eraser } from "./maintenance/eraser.ts";
import { HistoryLimits } from "./maintenance/history_limits.ts";
import { ValueRepair } from "./maintenance/repair.ts";
import { ReplacedValues } from "./maintenance/replaced_values.ts";
import { Scrubber } from "./maintenance/scrubber.ts";
import type { LocalRegistry } from "./members/local_registry.ts";
import { Members } from "./members/members.ts";
import type { PeerBootRecordFile } from "./members/peer_starts.ts";
import { NodeMetricsCollector } from "./metrics_collector.ts";
import { Drain } from "./serving/drain.ts";
import { OutageTracker } from "./serving/outage.ts";
import { SnapshotIntake } from "./snapshots/intake/intake.ts";
import { LargeDeletes } from "./snapshots/large_deletes.ts";
import { LogRetention } from "./snapshots/retention.ts";
import { Snapshots } from "./snapshots/snapshots.ts";
import { SnapshotTransfers } from "./snapshots/transfers.ts";
import { DiskAdmission } from "./space/admission.ts";
import { ClusterRoom } from "./space/cluster_room.ts";
import { FullDiskHandler } from "./space/full_disk.ts";
import { DiskSpace } from "./space/space.ts";
import { ClusterTime } from "./time/cluster_time.ts";
import { Expirer } from "./time/expirer.ts";
import { TimeCorrection } from "./time/time_correction.ts";
import { Writes } from "./writes/writes.ts";

/** The parts that are open before the node is created. */
export type OpenedNodeResources = {
  readonly directory: DataDirectory;
  readonly links: Links;
  readonly starts: PeerBootRecordFile;
  readonly registry: LocalRegistry;
  readonly kv: KvState;
  readonly level: ClusterFormatLevel;
};

/** Ticks per election timeout. */
const ELECTION_TICKS = 20;

/** All parts of a node. Each part gets this object as its context, to reach the other parts. */
export class Parts implements NodeContext {
  readonly node: NodeOptions;
  readonly self: NodeId;
  readonly clock: Clock;
  readonly log: Log;
  readonly epoch: Uint8Array;
  readonly tickMs: number;
  readonly registry: LocalRegistry;
  readonly raft: Raft;
  readonly directory: DataDirectory;
  readonly links: Links;
  readonly starts: PeerBootRecordFile;
  readonly level: ClusterFormatLevel;
  readonly applier: Applier;
  readonly writes: Writes;
  readonly reads = new Reads();
  readonly snapshots: Snapshots;
  readonly retention: LogRetention;
  readonly transfers: SnapshotTransfers;
  readonly intake: SnapshotIntake;
  readonly onSuspect = (): void => this.scrubber.suspectSnapshot();
  readonly scrubber: Scrubber;
  readonly cleaner: Cleaner;
  readonly eraser: Eraser;
  readonly historyLimits: HistoryLimits;
  readonly repair: ValueRepair;
  readonly space: DiskSpace;
  readonly fullDisk: FullDiskHandler;
  readonly room: ClusterRoom;
  readonly admission: DiskAdmission;
  readonly replacedValues: ReplacedValues;
  readonly cluster: ClusterView;
  readonly time: ClusterTime;
  readonly timeCorrection: TimeCorrection;
  readonly members: Members;
  readonly collector: NodeMetricsCollector;
  readonly expirer: Expirer;
  readonly drain: Drain;
  readonly relay: Relay;
  readonly backups: Backups | undefined;
  readonly digests: StateDigestComparer;
  readonly forks: LogForkDetector;
  readonly memory: MemoryReleaseScheduler;
  readonly largeDeletes: LargeDeletes;
  readonly hangs: HangDetector;
  readonly outage: OutageTracker;
  readonly #loop: LoopControl;

  readonly input: LoopControl["input"] = (act) => this.#loop.input(act);
  readonly execute: LoopControl["execute"] = (command, at) =>
    this.outage.refuseOwnWork() ?? this.#loop.execute(command, at);
  readonly linearize: LoopControl["linearize"] = (at) =>
    this.outage.refuseOwnWork() ?? this.#loop.linearize(at);
  readonly catchUp: LoopControl["catchUp"] = (at) => this.#loop.catchUp(at);
  readonly halt: LoopControl["halt"] = (reason, how) => this.#loop.halt(reason, how);
  readonly haltForGood: LoopControl["haltForGood"] = (reason) => this.#loop.haltForGood(reason);
  readonly isStopped = (): boolean => this.#loop.isStopped();
  readonly state = (): KvState => this.applier.kv;
  readonly isDiverged = (): boolean => this.digests.divergedAt !== null;
  readonly origin = (): string | null => this.members.origin;
  readonly steadyTimeMs = (): number =>
    this.time.estimateMs - this.state().timeSetting.correctionMs;
  readonly ask = (member: NodeId): Promise<NodeStatus | undefined> => this.cluster.check(member);

  constructor(
    options: NodeOptions,
    started: OpenedNodeResources,
    loop: LoopControl & { schedule(): void },
  ) {
    const { clock } = options.ports;
    const { directory, links, registry, kv, level } = started;
    this.#loop = loop;
    this.node = options;
    this.self = options.self;
    this.clock = clock;
    this.log = options.ports.log;
    this.epoch = directory.identity.epoch;
    this.directory = directory;
    this.links = links;
    this.starts = started.starts;
    this.registry = registry;
    this.level = level;
    const tickMs = this.tickMs = options.timing.electionTimeoutMs / ELECTION_TICKS;
    const heartbeatTicks = Math.round(options.timing.heartbeatIntervalMs / tickMs);
    this.raft = new Raft({
      id: options.self,
      directory: hex(directory.identity.directory),
      hasJoined: registry.hasJoined,
      random: options.ports.random,
      termId: () => this.forks.termId(),
      stored: {
        keptBytes: options.storage.logMemoryBytes ??
          Math.min(limits.logMemoryBytes, options.storage.snapshotBytes / 8),
        read: (from, terms, purpose) => {
          const read = directory.wal.read(from, terms, purpose);
          if (read.ok) return read;
          // If an unreadable entry was meant for a follower, a snapshot is sent instead. If it was
          // to be applied, Raft halts.
          if (purpose === "send") {
            this.snapshots.replaceLog(from, read.error);
            this.scrubber.suspectLog();
          }
          return err(describeStorageError(read.error));
        },
      },
      electionTicks: ELECTION_TICKS,
      heartbeatTicks: Math.min(Math.max(1, heartbeatTicks), Math.floor(ELECTION_TICKS / 3)),
    }, directory.recovered);
    this.applier = new Applier(
      {
        clock,
        hash: options.ports.hash,
        snapshots: directory.snapshots,
        hooks: {
          onApplied: (entry, outcome) => {
            this.writes.applied(entry, outcome);
            this.digests.applied(this.applier.kv);
          },
          onRestored: (index) => {
            this.historyLimits.apply();
            this.writes.skippedTo(index);
            this.digests.restored(index);
            loop.schedule();
          },
          onDropped: (bytes) => this.memory.dropped(bytes),
          onResumed: () => loop.schedule(),
          onUnreadable: (unreadable) => this.repair.blocked(unreadable),
          onFailure: this.halt,
        },
        levelMax: level.max,
        replayBytes: directory.recovered.evicted?.lengths.reduce((sum, bytes) => sum + bytes),
        isDiverged: this.isDiverged,
        holdsBack: (entry) => this.largeDeletes.holdsBack(entry),
      },
      kv,
      directory.recovered.snapshot,
    );
    this.largeDeletes = new LargeDeletes(this);
    this.digests = new StateDigestComparer(this);
    this.forks = new LogForkDetector(this);
    this.space = new DiskSpace(this);
    this.fullDisk = new FullDiskHandler(this);
    this.room = new ClusterRoom(this);
    this.admission = new DiskAdmission(this);
    this.cluster = new ClusterView(this);
    this.time = new ClusterTime(this);
    this.timeCorrection = new TimeCorrection(this);
    this.writes = new Writes(this);
    this.snapshots = new Snapshots(this);
    this.retention = new LogRetention(this);
    this.transfers = new SnapshotTransfers(this);
    this.intake = new SnapshotIntake({ ...this });
    this.scrubber = new Scrubber(this);
    this.cleaner = new Cleaner(this);
    this.eraser = new Eraser(this);
    this.historyLimits = new HistoryLimits(this);
    this.repair = new ValueRepair(this);
    this.members = new Members(this);
    this.drain = new Drain(this);
    this.relay = new Relay(this);
    this.outage = new OutageTracker(this);
    this.replacedValues = new ReplacedValues(this);
    this.collector = new NodeMetricsCollector(this);
    this.expirer = new Expirer(this);
    this.backups = options.backup && new Backups(this, options.backup);
    this.memory = new MemoryReleaseScheduler(options.ports, options.storage.memoryBytes);
    this.hangs = new HangDetector(clock, tickMs);
    this.historyLimits.apply();
    for (const { file } of [registry, this.starts]) directory.scrub.keep(file);
  }

  /** Locks older Keva versions out of the links and the data directory, whose format has risen. */
  readonly onLevelRaised = (): void => {
    this.log.info("level raised", { level: this.level.min });
    this.directory.raiseLevel(this.level.min);
    this.links.review();
  };
}
