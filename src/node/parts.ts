/**
 * Creates the parts of a node, which `loop.ts` runs. Each part gets the common context, and may
 * depend on parts created before it. It can reach a part created after it only through a callback
 * whose name begins with `on`. So the dependencies form no cycle. The layering test checks this.
 */

import { err, hex, limits } from "../base/mod.ts";
import type { Links } from "../consensus/peers/mod.ts";
import { type Index, Raft, TERM_ID_BYTES } from "../consensus/raft/mod.ts";
import { type DataDirectory, describeStorageError, type StorageError } from "../storage/mod.ts";
import type { NodeStatus } from "../model/wire/mod.ts";
import { FollowerAdmission } from "./admission/follower.ts";
import { LeaderAdmission } from "./admission/leader.ts";
import { Backups } from "./backups/backups.ts";
import { BackupRecipients } from "./backups/recipients.ts";
import { Applier, type ApplierHooks, type StartState } from "./core/applier.ts";
import type { ClusterFormatLevel } from "./core/cluster_level.ts";
import { ClusterView } from "./core/cluster_view.ts";
import type { LoopControl, NodeContext } from "./core/context.ts";
import { LevelConversion } from "./core/conversion.ts";
import { HangDetector } from "./core/hangs.ts";
import { MemoryReleaseScheduler } from "./core/memory_return.ts";
import type { NodeOptions } from "./core/options.ts";
import { Proposals } from "./core/proposals.ts";
import { Reads } from "./core/reads.ts";
import { Relay } from "./core/relay.ts";
import { ReplicaState } from "./core/replica_state.ts";
import { RESTING_TICKS_MAX } from "./core/ticker.ts";
import { Drain } from "./departure/drain.ts";
import { LeaderPriority } from "./departure/leader_priority.ts";
import { StateDigestComparer } from "./integrity/digests.ts";
import { LogForkDetector } from "./integrity/forks.ts";
import { Cleaner } from "./maintenance/cleaner.ts";
import { Eraser } from "./maintenance/eraser.ts";
import { HistoryFetcher } from "./history/fetcher.ts";
import type { FormerHistories } from "./history/formers.ts";
import { HistoryIndexer } from "./history/indexer.ts";
import { HistoryLimits } from "./history/limits.ts";
import { HaltedRollouts } from "./maintenance/halted_rollouts.ts";
import { ValueRepair } from "./maintenance/repair.ts";
import { ReplacedValues } from "./maintenance/replaced_values.ts";
import { Scrubber } from "./maintenance/scrubber.ts";
import type { LocalRegistry } from "./members/local_registry.ts";
import { Members, originOf } from "./members/members.ts";
import type { PeerBootRecordFile } from "./members/peer_starts.ts";
import { NodeMetricsCollector } from "./metrics_collector.ts";
import { Serving } from "./serving/serving.ts";
import { SnapshotIntake } from "./snapshots/intake/intake.ts";
import { Increments } from "./snapshots/increments.ts";
import { LargeDeletes } from "./snapshots/large_deletes.ts";
import { LogRetention } from "./snapshots/retention.ts";
import { Snapshots } from "./snapshots/snapshots.ts";
import { SnapshotTransfers } from "./snapshots/transfers.ts";
import { ClusterRoom } from "./space/cluster_room.ts";
import { FullDiskHandler } from "./space/full_disk.ts";
import { BytesInFlight } from "./space/in_flight.ts";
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
  readonly formers: FormerHistories;
  readonly state: StartState;
  readonly level: ClusterFormatLevel;
};

/** Ticks per election timeout. */
const ELECTION_TICKS = 20;

export type Parts = Readonly<ReturnType<typeof createParts>>;

export function createParts(
  node: NodeOptions,
  opened: OpenedNodeResources,
  loop: LoopControl & { schedule(): void; readonly submit: LoopControl["execute"] },
) {
  const { self, ports: { clock, hash, log } } = node;
  const { directory, links, registry, starts, formers, level } = opened;
  const tickMs = node.timing.electionTimeoutMs / ELECTION_TICKS;
  const halt: LoopControl["halt"] = (reason, how) => loop.halt(reason, how);
  const isStopped = () => loop.isStopped();

  const raft: Raft = createRaft(node, opened, {
    onLeaderLost: (): boolean => priority.isOutranked,
    onUnreadable: (index, error) => {
      snapshots.replaceLog(index, error);
      scrubber.suspectLog();
    },
  });
  const replica = new ReplicaState(raft);
  const reads = new Reads();
  const proposals = new Proposals();
  const memory = new MemoryReleaseScheduler(node.ports, node.storage.memoryBytes);
  memory.loaded(opened.state.kv.sizeBytes + opened.state.kv.tableBytes);
  const hangs = new HangDetector(clock, RESTING_TICKS_MAX * tickMs);
  const serving = new Serving({ node, clock, raft, halt, isStopped, reads, proposals });
  const hooks: ApplierHooks = {
    onApplied: (entry, outcome) => {
      proposals.applied(entry, outcome, raft.leader);
      digests.applied(applier.kv);
    },
    onReplacing: (state) => historyFetcher.replacing(state),
    onRestored: (index) => {
      historyLimits.apply();
      proposals.skippedTo(index, raft.leader);
      digests.restored(index);
      replacedValues.restored();
      loop.schedule();
    },
    onDropped: (bytes) => memory.dropped(bytes),
    onResumed: () => loop.schedule(),
    onUnreadable: (unreadable) => repair.blocked(unreadable),
    onFailure: halt,
  };
  // No closure in this function may capture `opened`. It would keep the initial state (`opened.state`)
  // in memory even after a snapshot has replaced that state.
  const applier = new Applier(
    {
      clock,
      hash,
      snapshots: directory.snapshots,
      replica,
      hooks,
      levelMax: level.max,
    },
    opened.state,
    directory.recovered,
  );

  // During an outage, this node refuses the reads and writes of its own background tasks too, such
  // as backups. Healthy nodes should do that work instead.
  const refusal = () => serving.outage && Promise.resolve(err(serving.outage));
  const context: NodeContext = {
    ...{ node, self, clock, log, directory, raft, replica, links, level, halt, isStopped },
    state: () => applier.kv,
    activity: () => applier.applied + reads.begun,
    origin: () => originOf({ node, registry, raft }),
    input: (act) => loop.input(act),
    execute: (command, at) => refusal() ?? loop.execute(command, at),
    linearize: (at) => refusal() ?? loop.linearize(at),
    catchUp: (at) => loop.catchUp(at),
  };
  /**
   * Called when the format level rises. From then on, versions of Keva that are too old for the
   * level can neither connect to this node nor open its data directory.
   */
  const onLevelRaised = () => {
    // In a JSON log, the severity takes the field `level`.
    log.info("level raised", { level: level.stored, to: level.stored });
    directory.raiseLevel(level.stored);
    links.review();
  };
  const cluster = new ClusterView({
    ...context,
    onOwnRequest: (): NodeStatus => collector.probedStatus(),
  });
  const conversion = new LevelConversion({
    ...context,
    submit: (command, at) => loop.submit(command, at),
  });
  const relay = new Relay({ ...context, cluster });
  const digests = new StateDigestComparer({ ...context, serving });
  const forks = new LogForkDetector({ ...context, serving, registry });

  const inFlight = new BytesInFlight(clock, proposals);
  const space = new DiskSpace({ ...context, inFlight });
  const fullDisk = new FullDiskHandler({ ...context, applier, space });
  const room = new ClusterRoom({ ...context, space, inFlight });

  const time = new ClusterTime({ ...context, cluster });
  const timeCorrection = new TimeCorrection({ ...context, time, cluster });
  const expirer = new Expirer({ ...context, time, timeCorrection, room, serving, tickMs });

  const onSuspect = (): void => scrubber.suspectSnapshot();
  const retention = new LogRetention({ ...context, space, room, onSuspect });
  const snapshots = new Snapshots({ ...context, applier, space, retention });
  const increments = new Increments({ ...context, applier, space, retention });
  const transfers = new SnapshotTransfers({ ...context, snapshots, room, onSuspect });
  const intake = new SnapshotIntake({
    ...context,
    applier,
    fullDisk,
    space,
    snapshots,
    onLevelRaised,
  });
  const largeDeletes = new LargeDeletes({ ...context, snapshots });

  const scrubber = new Scrubber({ ...context, snapshots });
  const repair = new ValueRepair({
    ...context,
    scrubber,
    digests,
    onStuck: (): void => drain.handOver(),
  });
  const historyLimits = new HistoryLimits({ ...context, time, space });
  const eraser = new Eraser({ ...context, space, time, snapshots, retention });
  const historyIndexer = new HistoryIndexer({ ...context, historyLimits });
  const historyFetcher = new HistoryFetcher({
    ...context,
    formers,
    historyLimits,
    eraser,
    retention,
    snapshots,
    time,
  });
  const replacedValues = new ReplacedValues({
    ...context,
    applier,
    cluster,
    serving,
    snapshots,
    space,
  });
  const cleaner = new Cleaner({ ...context, space, eraser, historyLimits, replacedValues });

  const members = new Members({
    ...context,
    registry,
    forks,
    serving,
    conversion,
    epoch: directory.identity.epoch,
    steadyTimeMs: () => time.estimateMs - applier.kv.timeSetting.correctionMs,
    ask: (member) => cluster.check(member),
  });
  const onOwnRequest = (): NodeStatus => collector.status();
  const rollouts = new HaltedRollouts(context);
  const recipients = new BackupRecipients(context);
  const backups = node.backup &&
    new Backups(
      { ...context, recipients, snapshots, retention, time, cluster, memory, onOwnRequest },
      node.backup,
    );

  const admission = new LeaderAdmission({
    ...context,
    room,
    space,
    inFlight,
    snapshots,
    retention,
  });
  const followerAdmission = new FollowerAdmission({
    ...context,
    space,
    cleaner,
    retention,
    replacedValues,
  });
  const writes = new Writes({ ...context, time, room, admission, proposals, serving });
  const priority = new LeaderPriority({ ...context, cluster });
  const drain = new Drain({ ...context, priority, writes, reads, cluster, serving });

  const reported = {
    ...context,
    ...{ tickMs, registry, applier, reads, serving, digests, forks, space, time, snapshots },
    ...{
      intake,
      scrubber,
      repair,
      eraser,
      cleaner,
      members,
      rollouts,
      recipients,
      backups,
      writes,
      drain,
      historyFetcher,
    },
  };
  const collector = new NodeMetricsCollector({ ...reported, historyLimits });
  for (const { file } of [registry, starts]) directory.scrub.keep(file);
  return {
    ...reported,
    ...{
      conversion,
      starts,
      memory,
      hangs,
      cluster,
      relay,
      fullDisk,
      room,
      timeCorrection,
      expirer,
    },
    ...{ retention, increments, transfers, largeDeletes, historyLimits, replacedValues, admission },
    ...{ followerAdmission, formers, historyIndexer, collector, priority, onLevelRaised },
  };
}

type RaftEvents = {
  /** Returns whether this node should let another one start the election. */
  onLeaderLost(): boolean;
  /** Called when the leader cannot read from disk a log entry that a follower needs. */
  onUnreadable(index: Index, error: StorageError): void;
};

function createRaft(
  options: NodeOptions,
  { directory, registry }: OpenedNodeResources,
  { onLeaderLost, onUnreadable }: RaftEvents,
): Raft {
  const { heartbeatIntervalMs, electionTimeoutMs } = options.timing;
  const heartbeatTicks = Math.round(heartbeatIntervalMs / (electionTimeoutMs / ELECTION_TICKS));
  return new Raft({
    id: options.self,
    directory: hex(directory.identity.directory),
    hasJoined: registry.hasJoined,
    random: options.ports.random,
    termId: () => options.ports.random.bytes(TERM_ID_BYTES),
    isOutranked: onLeaderLost,
    stored: {
      keptBytes: options.storage.logMemoryBytes ??
        Math.min(limits.logMemoryBytes, options.storage.snapshotBytes / 8),
      read: (from, terms, purpose) => {
        const read = directory.wal.read(from, terms, purpose);
        if (read.ok) return read;
        // If an unreadable entry was meant for a follower, a snapshot is sent instead. If it was
        // to be applied, Raft halts.
        if (purpose === "send") onUnreadable(from, read.error);
        return err(describeStorageError(read.error));
      },
    },
    electionTicks: ELECTION_TICKS,
    heartbeatTicks: Math.min(Math.max(1, heartbeatTicks), Math.floor(ELECTION_TICKS / 3)),
  }, directory.recovered);
}
