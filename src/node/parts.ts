/**
 * Creates the parts of a node, which `loop.ts` runs. Each part gets the common context, and may
 * depend on parts created before it. It can reach a part created after it only through a callback
 * whose name begins with `on`. So the dependencies form no cycle. The layering test checks this.
 */

import { err, limits, type MemoryBudget } from "../base/mod.ts";
import type { Links, PeerReport } from "../consensus/peers/mod.ts";
import { type Index, Raft, TERM_ID_BYTES } from "../consensus/raft/mod.ts";
import { type DataDirectory, describeStorageError, type StorageError } from "../storage/mod.ts";
import { Applier, type ApplierHooks, type StartState } from "./core/applier.ts";
import type { ClusterFormatLevel } from "./core/cluster_level.ts";
import { ClusterView } from "./core/cluster_view.ts";
import type { LoopControl, NodeContext } from "./core/context.ts";
import { LevelConversion } from "./core/conversion.ts";
import { MemoryReleaseScheduler } from "./core/memory_return.ts";
import type { NodeOptions } from "./core/options.ts";
import { Proposals } from "./core/proposals.ts";
import { Reads } from "./core/reads.ts";
import { ReplicaState } from "./core/replica_state.ts";
import type { FormerHistories } from "./history/formers.ts";
import { HistoryLimits } from "./history/limits.ts";
import type { LocalRegistry } from "./members/local_registry.ts";
import { Members, originOf } from "./members/members.ts";
import type { PeerBootRecordFile } from "./members/peer_starts.ts";
import { NodeMetricsCollector } from "./metrics_collector.ts";
import { Serving } from "./serving/serving.ts";
import { IntegrityPart } from "./integrity/part.ts";
import { DiskPart } from "./space/part.ts";
import { TimePart } from "./time/part.ts";
import { SnapshotPart } from "./snapshots/part.ts";
import { MaintenancePart } from "./maintenance/part.ts";
import { HistoryPart } from "./history/part.ts";
import { BackupPart } from "./backups/part.ts";
import { RequestPart } from "./writes/part.ts";
import { DeparturePart } from "./departure/part.ts";

/** The parts that are open before the node is created. */
export type OpenedNodeResources = {
  readonly directory: DataDirectory;
  readonly links: Links;
  readonly starts: PeerBootRecordFile;
  readonly registry: LocalRegistry;
  readonly formers: FormerHistories;
  readonly state: StartState;
  readonly level: ClusterFormatLevel;
  readonly budget: MemoryBudget;
};

/** Ticks per election timeout. */
const ELECTION_TICKS = 20;

export type Wiring = ReturnType<typeof createParts>;
export type Components = Readonly<Wiring["components"]>;

export function createParts(
  node: NodeOptions,
  opened: OpenedNodeResources,
  loop: Pick<LoopControl, "input" | "halt" | "isStopped"> & {
    readonly requests: RequestPart;
    schedule(): void;
  },
) {
  const { self, ports: { clock, hash, log } } = node;
  const { directory, links, registry, starts, formers, level, budget } = opened;
  const tickMs = node.timing.electionTimeoutMs / ELECTION_TICKS;
  const halt: LoopControl["halt"] = (reason, how) => loop.halt(reason, how);
  const isStopped = () => loop.isStopped();

  const raft: Raft = createRaft(node, opened, {
    onLeaderLost: (): boolean => departure.priority.isOutranked,
    onUnreadable: (index, error) => {
      snapshots.snapshots.replaceLog(index, error);
      maintenance.scrubber.suspectLog();
    },
  });
  const replica = new ReplicaState(raft);
  const reads = new Reads();
  const proposals = new Proposals();
  const memory = new MemoryReleaseScheduler(node.ports);
  memory.loaded(opened.state.kv.sizeBytes + opened.state.kv.tableBytes);
  const serving = new Serving({ node, clock, raft, halt, isStopped, reads, proposals });
  const hooks: ApplierHooks = {
    onApplied: (entry, outcome) => {
      proposals.applied(entry, outcome, raft.leader);
      integrity.digests.applied(applier.kv);
    },
    onReplacing: (state) => history.historyFetcher.replacing(state),
    onRestored: (index) => {
      historyLimits.apply();
      proposals.skippedTo(index, raft.leader);
      integrity.digests.restored(index);
      maintenance.replacedValues.restored();
      loop.schedule();
    },
    onDropped: (bytes) => memory.dropped(bytes),
    onResumed: () => loop.schedule(),
    onUnreadable: (unreadable) => maintenance.repair.blocked(unreadable),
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
    ...{ node, self, clock, log, budget, directory, raft, replica, links, level, halt, isStopped },
    state: () => applier.kv,
    activity: () => applier.applied + reads.begun,
    origin: () => originOf({ node, registry, raft }),
    input: (act) => loop.input(act),
    execute: (command, at) => refusal() ?? loop.requests.execute(command, at),
    linearize: (at) => refusal() ?? loop.requests.linearize(at),
    catchUp: (at) => loop.requests.catchUp(at),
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
    onOwnRequest: (): PeerReport => metrics.probedReport(),
  });
  const conversion = new LevelConversion({
    ...context,
    submit: (command, at) => loop.requests.submit(command, at),
  });
  // Each part adds what it owns, so that the later ones can use it.
  const core = {
    ...context,
    tickMs,
    registry,
    formers,
    applier,
    reads,
    proposals,
    serving,
    memory,
    cluster,
    conversion,
  };
  const integrity = new IntegrityPart(core);
  const disk = new DiskPart(core);
  const time = new TimePart({ ...core, ...disk });
  const snapshots = new SnapshotPart({
    ...core,
    ...disk,
    onLevelRaised,
    onSuspect: (): void => maintenance.scrubber.suspectSnapshot(),
  });
  const storing = { ...core, ...integrity, ...disk, ...time, ...snapshots };
  const historyLimits = new HistoryLimits(storing);
  const maintenance = new MaintenancePart({
    ...storing,
    historyLimits,
    onStuck: (): void => departure.drain.handOver(),
  });
  const history = new HistoryPart({ ...storing, ...maintenance, historyLimits });
  const members = new Members({
    ...storing,
    epoch: directory.identity.epoch,
    steadyTimeMs: () => time.time.estimateMs - applier.kv.timeSetting.correctionMs,
    ask: (member) => cluster.check(member),
  });
  const backups = new BackupPart({ ...storing, onOwnRequest: (): PeerReport => metrics.report() });
  const background = { ...storing, ...maintenance, ...history, ...backups, historyLimits, members };
  const requests = new RequestPart({ ...background, schedule: () => loop.schedule() });
  const departure = new DeparturePart({ ...background, ...requests, requests });
  const reported = { ...background, ...requests, ...departure };
  const metrics = new NodeMetricsCollector(reported);
  for (const { file } of [registry, starts]) directory.scrub.keep(file);
  return {
    context: { ...context, reads, registry, starts, onLevelRaised },
    parts: {
      applier,
      integrity,
      disk,
      time,
      snapshots,
      maintenance,
      history,
      members,
      backups,
      requests,
      departure,
      metrics,
    },
    components: { ...reported, collector: metrics },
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
  { directory, registry, budget }: OpenedNodeResources,
  { onLeaderLost, onUnreadable }: RaftEvents,
): Raft {
  const { heartbeatIntervalMs, electionTimeoutMs } = options.timing;
  const heartbeatTicks = Math.round(heartbeatIntervalMs / (electionTimeoutMs / ELECTION_TICKS));
  return new Raft({
    id: options.self,
    directory: directory.identity.directory.toHex(),
    hasJoined: registry.hasJoined,
    random: options.ports.random,
    termId: () => options.ports.random.bytes(TERM_ID_BYTES),
    isOutranked: onLeaderLost,
    inflightBytesMax: budget.writeBytesMax,
    stored: {
      keptBytes: options.storage.logMemoryBytes ??
        Math.min(
          limits.logMemoryBytes,
          budget.writeBytesMax / 2,
          options.storage.snapshotBytes / 8,
        ),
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
