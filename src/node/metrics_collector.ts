/**
 * The report, the status and the metrics of a node. Other classes count and measure; this one
 * collects the results. It also measures the delay of the event loop and logs changes of role.
 */

import {
  Histogram,
  ignoreDiskError,
  isWildcard,
  limits,
  locationText,
  RecentHistogram,
} from "../base/mod.ts";
import type { ClockReport, PeerReport } from "../consensus/peers/mod.ts";
import type { NodeId, Role } from "../consensus/raft/mod.ts";
import { describeUnreadable } from "../state/values/mod.ts";
import type { NodeStatus } from "../model/wire/mod.ts";
import type { Backups } from "./backups/backups.ts";
import type { BackupRecipients } from "./backups/recipients.ts";
import type { Applier } from "./core/applier.ts";
import type { NodeContext } from "./core/context.ts";
import { memoryOf, type NodeOptions, ownLocation } from "./core/options.ts";
import type { Reads } from "./core/reads.ts";
import type { ClientsStatus, NodeMetrics } from "./core/types.ts";
import type { Drain } from "./departure/drain.ts";
import type { StateDigestComparer } from "./integrity/digests.ts";
import type { LogForkDetector } from "./integrity/forks.ts";
import type { Cleaner } from "./maintenance/cleaner.ts";
import { historyStatus, type HistoryStatusContext } from "./history/status.ts";
import type { Eraser } from "./maintenance/eraser.ts";
import type { HaltedRollouts } from "./maintenance/halted_rollouts.ts";
import type { ValueRepair } from "./maintenance/repair.ts";
import type { Scrubber } from "./maintenance/scrubber.ts";
import type { LocalRegistry } from "./members/local_registry.ts";
import type { Members } from "./members/members.ts";
import type { Serving } from "./serving/serving.ts";
import type { SnapshotIntake } from "./snapshots/intake/intake.ts";
import type { Snapshots } from "./snapshots/snapshots.ts";
import { diskBytesOf, type DiskSpace } from "./space/space.ts";
import type { ClusterTime } from "./time/cluster_time.ts";
import type { Writes } from "./writes/writes.ts";

type Context = NodeContext & HistoryStatusContext & {
  readonly applier: Applier;
  readonly writes: Writes;
  readonly reads: Reads;
  readonly snapshots: Snapshots;
  readonly intake: SnapshotIntake;
  readonly scrubber: Scrubber;
  readonly eraser: Eraser;
  readonly members: Members;
  readonly registry: LocalRegistry;
  readonly time: ClusterTime;
  readonly drain: Drain;
  readonly digests: StateDigestComparer;
  readonly forks: LogForkDetector;
  readonly space: DiskSpace;
  readonly serving: Serving;
  readonly cleaner: Cleaner;
  readonly repair: ValueRepair;
  readonly rollouts: HaltedRollouts;
  readonly recipients: BackupRecipients;
  readonly backups: Backups | undefined;
};

type Condition = Pick<
  NodeStatus,
  Exclude<keyof NodeStatus & keyof PeerReport, keyof ClockReport | "history" | "backup">
>;

/** The histograms of recent latencies cover the current and the previous period of this length. */
const PERIOD_MS = 60_000;
/** The status reports the median fsync time only after this many syncs. */
const SYNCS_MIN = 5;
const BLOCKED = { reason: "its next write needs a value that it cannot read; see its log" };

export class NodeMetricsCollector {
  /** Returns statistics about clients. The HTTP server sets this function once it has started. */
  clients: (() => ClientsStatus) | undefined;
  readonly #context: Context;
  readonly #resources: Resources;
  readonly #startedAt: number;
  readonly #startedAtWall: number;
  readonly #appendEntries = Histogram.ofBatches();
  readonly #loopDelayMs = Histogram.ofLatency();
  readonly #recentLoopDelayMs = new RecentHistogram(this.#loopDelayMs);
  readonly #recentSyncMs: RecentHistogram;
  #periodStartedAt: number;
  /** The role and leader that were logged last. */
  #logged: { role: Role | null; leader: NodeId | null } = { role: null, leader: null };
  /** The last known leader. It may be this node. */
  #leader: NodeId | null = null;
  #leaderChanges = 0;

  constructor(context: Context) {
    this.#context = context;
    this.#resources = new Resources(context.node);
    this.#startedAt = this.#periodStartedAt = context.clock.now();
    this.#startedAtWall = context.clock.wallTime();
    this.#recentSyncMs = new RecentHistogram(context.directory.wal.meters.syncMs);
  }

  /** Called at each tick. How late its timer has fired is the event loop's delay. */
  ticked(nowMs: number, lateMs: number): void {
    this.#loopDelayMs.observe(lateMs);
    if (nowMs - this.#periodStartedAt < PERIOD_MS) return;
    this.#periodStartedAt = nowMs;
    this.#recentLoopDelayMs.startPeriod();
    this.#recentSyncMs.startPeriod();
  }

  /** Records the number of entries in an AppendEntries message that is being sent. */
  appended(entryCount: number): void {
    if (entryCount > 0) this.#appendEntries.observe(entryCount);
  }

  /**
   * Called once per turn. Counts and logs a new role or leader. Candidates are left out, because
   * they soon become something else.
   */
  reviewRole(): void {
    const { node, raft } = this.#context;
    const { role, leader } = raft;
    if ((role === this.#logged.role && leader === this.#logged.leader) || role === "candidate") {
      return;
    }
    this.#logged = { role, leader };
    if (leader !== null && leader !== this.#leader) {
      this.#leader = leader;
      this.#leaderChanges++;
    }
    const { term, last, isVoter, isSuccessor } = raft.status;
    const reason = isSuccessor
      ? "the former leader has handed over"
      : "the election timeout has passed";
    node.ports.log.info(role === "leader" ? "leading" : "following", {
      at: `${node.self}@${term}`,
      leader: leader ?? "none",
      last: `${last.index}@${last.term}`,
      voter: isVoter,
      ...role === "leader" && { reason },
    });
  }

  /**
   * The report for a caller that must know whether the disk works. An idle node would not notice a
   * hanging disk, so this starts a test sync if there was no sync recently.
   */
  probedReport(): PeerReport {
    const { wal } = this.#context.directory;
    const { state, syncedAgoMs } = wal.status();
    const report = this.report();
    if (state !== "open") return report;
    if (syncedAgoMs >= limits.diskProofMs) wal.probe();
    return { ...report, syncedAgoMs: Math.floor(syncedAgoMs) };
  }

  report(): PeerReport {
    const { applier: { kv }, backups, members, time, serving, writes, reads } = this.#context;
    const { quota } = members.ownQuota;
    const hasLeft = serving.has("leaving") && serving.inability !== null &&
      writes.count + reads.count === 0;
    return {
      ...this.#condition(),
      ...time.report,
      ...hasLeft && { hasLeft },
      ...quota && { quota },
      ...!kv.isClosed && { history: historyStatus(this.#context) },
      ...backups && { backup: backups.report },
    };
  }

  /** What both the other nodes and operators are told. */
  #condition(): Condition {
    const { node, raft, applier: { kv }, members, drain, digests, serving } = this.#context;
    const { registry, links, space } = this.#context;
    const [found, { lost, isBlocked }] = [this.#context.scrubber.status, this.#context.repair];
    const damage = found && {
      ...found,
      ...lost && { reason: describeUnreadable(lost), isValueLost: true as const },
      ...isBlocked && { isBlocking: true as const },
    };
    const outage = serving.outage ?? (isBlocked ? BLOCKED : null);
    const incomingSnapshot = this.#context.intake.progress.status;
    const { pendingSyncMs } = this.#context.directory.wal.status();
    const { unheard } = raft;
    const { wrongData } = digests;
    const { role, term, leader, commit, isVoter } = raft.status;
    return {
      id: node.self,
      role: isVoter ? role : "learner",
      term,
      leader,
      commit: Math.max(commit, kv.applied), // with a full disk, the log is behind the state
      applied: kv.applied,
      diskFull: space.isFull || space.isLow,
      ...(pendingSyncMs > limits.diskStallMs && { diskStalledMs: Math.round(pendingSyncMs) }),
      ...(drain.isLeaving && { drained: true }),
      ...(serving.has("stopping") && { isStopping: true }),
      ...(incomingSnapshot !== undefined && { incomingSnapshot }),
      ...(node.leaderPriority !== undefined && { leaderPriority: node.leaderPriority }),
      ...(registry.storedRevision > 0 && { bookRevision: registry.storedRevision }),
      linked: members.ids.filter((id) => links.isConnected(id)),
      ...(unheard.length > 0 && { unheard }),
      ...(outage !== null && {
        outage: {
          reason: outage.reason,
          isPlanned: serving.isOutagePlanned,
          ...serving.verdict.outage === "tooSmall" && { isVoting: true as const },
        },
      }),
      ...(wrongData !== null && { wrongData }),
      ...(damage !== undefined && { damage }),
    };
  }

  /** The status with the fields that cost more to find out. */
  detailedStatus(): NodeStatus {
    const { node, links, members, applier, serving } = this.#context;
    const location = ownLocation(node);
    const fsyncP50Ms = this.#recentSyncMs.quantile(0.5, SYNCS_MIN);
    const { bytes: ownQuotaBytes, keyBytes: ownKeyQuotaBytes } = members.ownQuota.quota ?? {};
    const { quotaBytes, keyQuotaBytes, usedKeyBytes, values } = applier.kv;
    const linkFailures = members.ids.flatMap((to) => {
      const reason = links.problemOf(to);
      return reason === null ? [] : [{ to, reason }];
    });
    return {
      ...this.status(),
      ...fsyncP50Ms !== undefined && { fsyncP50Ms },
      ...serving.lackOfVoters !== null && { lacksVoters: true },
      ...!isWildcard(location.host) && { location: locationText(location) },
      linksTo: members.ids.filter((id) => links.isUp(id)),
      linksFrom: members.ids.filter((id) => links.canReceiveFrom(id)),
      ...linkFailures.length > 0 && { linkFailures },
      directory: node.directory,
      dataBytes: applier.kv.dataBytes,
      usedBytes: applier.kv.usedBytes,
      ...quotaBytes < Infinity && { quotaBytes },
      ...ownQuotaBytes !== undefined && { ownQuotaBytes },
      usedKeyBytes,
      ...keyQuotaBytes < Infinity && { keyQuotaBytes },
      ...ownKeyQuotaBytes !== undefined && { ownKeyQuotaBytes },
      valueFileBytes: values.sizeBytes(),
      ...!applier.kv.isClosed && { history: historyStatus(this.#context) },
      ...this.#resources.status,
      ...this.clients?.(),
    };
  }

  status(): NodeStatus {
    const { node, raft, applier: { kv }, level, members, time, digests, links, space } =
      this.#context;
    const backup = this.#context.backups?.status;
    const backupRecipients = this.#context.recipients.status;
    const haltedRollouts = this.#context.rollouts.status;
    const erasure = this.#context.eraser.status;
    const { problem, seedProblems } = members;
    const isOnOtherDirectory = links.refusals.values().some(({ code }) =>
      code === "otherDirectory"
    );
    const origin = this.#context.origin();
    const { disputedAt } = digests;
    const { status: forks } = this.#context.forks;
    const { last, first, snapshot } = raft.status;
    const fsyncP99Ms = this.#recentSyncMs.quantile(0.99);
    const loopDelayP99Ms = this.#recentLoopDelayMs.quantile(0.99);
    return {
      ...this.#condition(),
      version: node.version,
      ...origin !== null && { origin },
      level: kv.level,
      levelMax: level.max,
      lastIndex: last.index,
      snapshotIndex: snapshot.index,
      firstIndex: first,
      items: kv.size,
      digest: kv.digest(),
      uptimeMs: Math.round(node.ports.clock.now() - this.#startedAt),
      diskFreeBytes: this.#resources.diskFreeBytes,
      ...(space.isLow && !space.isFull && { acceptsDeletes: true }),
      ...time.status,
      forwardsDrains: true,
      ...(disputedAt !== null && { disputedAt }),
      ...(erasure !== undefined && { erasure }),
      ...(forks.length > 0 && { forks }),
      ...(problem !== null && { trouble: problem }),
      ...(isOnOtherDirectory && { isOnOtherDirectory }),
      ...(seedProblems.length > 0 && { seedProblems }),
      ...(fsyncP99Ms !== undefined && { fsyncP99Ms }),
      ...(loopDelayP99Ms !== undefined && { loopDelayP99Ms }),
      ...(backup !== undefined && { backup }),
      ...(backupRecipients !== undefined && { backupRecipients }),
      ...(haltedRollouts.length > 0 && { haltedRollouts }),
    };
  }

  metrics(): NodeMetrics {
    const { node, directory: { wal }, links, raft, writes, reads, snapshots, time, digests } =
      this.#context;
    const { ignored, elections, readRounds } = raft.status;
    const { members, cleaner, repair, applier: { kv } } = this.#context;
    const peers = members.ids.filter((id) => id !== node.self);
    return {
      status: this.detailedStatus(),
      startedAtMs: this.#startedAtWall,
      clockTimesSet: time.timesSet,
      timesDiverged: digests.times,
      members: { listed: members.list.members, events: members.eventCounts },
      raft: {
        leaderChanges: this.#leaderChanges,
        elections,
        ignored,
        readRounds,
        matched: raft.matched,
        appendEntries: this.#appendEntries.snapshot(),
      },
      wal: {
        ...wal.status(),
        syncMs: wal.meters.syncMs.snapshot(),
        frameEntries: wal.meters.frameEntries.snapshot(),
      },
      writes: {
        pending: writes.count,
        proposals: writes.meters.proposals,
        forwardCommands: writes.meters.forwardCommands.snapshot(),
      },
      reads: { pending: reads.count, batchReads: reads.batchReads.snapshot() },
      links: { ...links.counters, up: new Map(peers.map((peer) => [peer, links.isUp(peer)])) },
      snapshots: { ...snapshots.metrics, received: this.#context.intake.received },
      values: {
        historyFileBytes: kv.history.fileBytes,
        cachedReads: kv.values.readCounts.cached,
        fileReads: kv.values.readCounts.read,
        cleanedFiles: cleaner.cleanedFiles,
        repaired: repair.repairedValues,
      },
      loopDelayMs: this.#loopDelayMs.snapshot(),
      memory: {
        items: kv.sizeBytes - kv.unusedBytes,
        unused: kv.unusedBytes,
        tables: kv.tableBytes,
        requests: kv.uncountedBytes,
        history: kv.history.memoryBytes,
        views: kv.viewBytes,
        log: raft.logBytes,
        cache: kv.values.cacheBytes,
        unwritten: kv.values.unwrittenBytes,
      },
      process: node.ports.process.usage(),
    };
  }
}

type Measured = Pick<
  NodeStatus,
  "residentBytes" | "memoryLimitBytes" | "openFiles" | "diskSizeBytes"
>;

/** How long a measurement of the resources is kept. */
const KEPT_MS = 5_000;

/**
 * Measures the node's use of memory, files and disk. Results are cached, because every browser that
 * shows the web UI polls for them.
 */
class Resources {
  readonly #node: NodeOptions;
  #measured: Measured = {};
  #measuredAt = -Infinity;
  #freeBytes = 0;

  constructor(node: NodeOptions) {
    this.#node = node;
  }

  /** The free space, or the last known value, as the status must work with a broken disk too. */
  get diskFreeBytes(): number {
    const { directory, ports: { disk } } = this.#node;
    return this.#freeBytes = ignoreDiskError(() => disk.freeBytes(directory)) ?? this.#freeBytes;
  }

  get status(): Measured {
    const { storage, ports: { clock, process } } = this.#node;
    if (clock.now() < this.#measuredAt + KEPT_MS) return this.#measured;
    this.#measuredAt = clock.now();
    const { residentBytes, openFiles } = process.usage();
    const memoryLimitBytes = memoryOf(storage, process);
    const diskSizeBytes = diskBytesOf(this.#node);
    return this.#measured = {
      residentBytes: process.privateBytes?.() ?? residentBytes,
      ...memoryLimitBytes !== undefined && { memoryLimitBytes },
      ...openFiles !== undefined && { openFiles },
      ...diskSizeBytes !== undefined && { diskSizeBytes },
    };
  }
}
