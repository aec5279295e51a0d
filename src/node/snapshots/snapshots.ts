/**
 * The snapshots of one node: taking its own when the log has grown enough, deleting what they
 * replace, and sending and receiving them.
 */

import {
  assert,
  CHECKPOINT_FORMAT_LEVEL,
  DiskError,
  err,
  hex,
  limits,
  pollUntil,
  type Result,
  sleep,
} from "../../base/mod.ts";
import { imageBlocks } from "../../kv/mod.ts";
import {
  type Index,
  type InstallSnapshotMessage,
  isVoter,
  memberIds,
  type NodeId,
  type SnapshotRef,
} from "../../raft/mod.ts";
import {
  describeStorageError,
  describeWithoutRemedy,
  snapshotFrames,
  type SnapshotReader,
  type StorageError,
} from "../../storage/mod.ts";
import type { ClusterRoom } from "../space/cluster_room.ts";
import type { Scrubber } from "../maintenance/scrubber.ts";
import type { Backup, SnapshotMetrics } from "../core/types.ts";
import { pauseWhenBusy } from "../core/pace.ts";
import { SnapshotIntake } from "./intake/intake.ts";
import type { IntakeContext } from "./intake/replies.ts";
import {
  affordableAfterMs,
  checkpointCostBytes,
  FREE_TO_DATA_MIN,
  isSnapshotDue,
  type LogGrowth,
  slowsStart,
} from "./schedule.ts";
import { SnapshotSender } from "./sender.ts";
import { Snapshotter } from "./snapshotter.ts";

type Context = IntakeContext & {
  readonly room: ClusterRoom;
  readonly scrubber: Scrubber;
  readonly cleaner: { readonly hasBorrowed: boolean };
  readonly backups:
    | { readonly continuous: { needsLog(index: Index): boolean } | undefined }
    | undefined;
};

/**
 * After many deletions, log and snapshot are much larger than the state. An early snapshot frees
 * disk and memory, and makes the next start faster. It is taken when they exceed this multiple of
 * the state plus `KEPT_PART_MIN` of `snapshotBytes`, at most once a minute.
 */
const KEPT_TO_STATE_MAX = 4;
const KEPT_PART_MIN = 1 / 4;
const EARLY_INTERVAL_MS = 60_000;
/**
 * A checkpoint also keeps value files that the state no longer needs, and an image has a second copy
 * of all values. These are freed sooner, if they exceed this share of the data as well.
 */
const UNUSED_SHARE_MAX = 1 / 4;
const UNUSED_INTERVAL_MS = 5_000;
/**
 * On a disk with little room, a snapshot replaces the whole log as soon as that frees this share of
 * the room, and is worth its cost.
 */
const FREEING = {
  shareOfRoom: 1 / 2,
  shareOfSnapshot: 1 / 8,
  bytesMin: 128 * 1024,
  intervalMs: 200,
};
/** A node that has applied nothing for this long has time for a checkpoint. */
const QUIET_MS = 200;
const LONG_LOG_BYTES = 1024 * 1024;
/** How long such a leader keeps its log for followers, which have no room for an image either. */
const FOLLOWERS_MS_MAX = 5_000;
/** How long the log is kept for a continuous backup whose store is away, unless space is short. */
const BACKUP_WAIT = { msMax: 120_000, pollMs: 200 };
/** For a follower that is down, the log may grow to this share of the size of a transfer. */
const ABSENT_FOLLOWER_SHARE = 1 / 4;

/** A sender gives a transfer up after this many election timeouts without progress. */
const TRANSFER_TIMEOUTS = 5;

/** How long the free space of the disk is remembered, because every turn may ask for it. */
const FREE_BYTES_KEPT_MS = 1_000;

/** How long a backup waits for a snapshot that is being taken, and how often it looks. */
const UP_TO_DATE_MS_MAX = 600_000;
const UP_TO_DATE_POLL_MS = 200;
/** How often a stopping node looks whether its last checkpoint is durable. */
const STOP_POLL_MS = 5;

export class Snapshots {
  readonly sender: SnapshotSender;
  readonly intake: SnapshotIntake;
  readonly #context: Context;
  readonly #snapshotter: Snapshotter;
  /** The index of the newest snapshot that the log refers to. */
  #newest: Index;
  /** Size of the newest snapshot that the log refers to. */
  #bytes = 0;
  /** The size of the log between the newest snapshot and the one that is being taken. */
  #logBytes = 0;
  readonly #startedAt: number;
  #takenAt = -Infinity;
  /** The last snapshot that this process has written, and the cluster time of its state. */
  #written = { index: 0, timeMs: 0 };
  /** The applied index at the last tick, and since when it has been that. */
  #seen = { applied: -1, at: 0 };
  #longLogSince: number | null = null;
  #earlyAt = -Infinity;
  #freeingAt = 0;
  /** The number of snapshots whose predecessors are being deleted. */
  #retiring = 0;
  /** Whether the previous snapshot and its log may still be on the disk. */
  #mayHaveFallback = true;
  /** Whether the newest snapshot is an image. */
  #isImage = false;
  #free = { at: -Infinity, bytes: 0 };
  /** The last entry that a follower needed, and that could not be read from disk. */
  #unreadable: Index = 0;
  /** Whether the running snapshot may be given up: nobody waits for it, and it is no second try. */
  #isRoutine = false;
  #isRestartDue = false;

  constructor(context: Context) {
    const { node, clock, log, directory, links, raft, input } = context;
    const store = directory.snapshots;
    this.#context = context;
    this.#startedAt = clock.now();
    this.#newest = directory.recovered.snapshot.position.index;
    this.#measure();
    this.#snapshotter = new Snapshotter({ clock, log, store });
    this.sender = new SnapshotSender({
      clock,
      hash: node.ports.hash,
      log,
      store,
      send: (to, chunk) => links.send(to, chunk),
      onFailure: (to) => input(() => raft.lost(to)),
      onSuspect: () => context.scrubber.suspectSnapshot(),
      isVoter: (id) => isVoter(raft.membership, id),
      timeoutMs: TRANSFER_TIMEOUTS * node.timing.electionTimeoutMs,
    });
    this.intake = new SnapshotIntake(context, {
      write: (ref) => this.#snapshotter.idle ? this.#write(ref) : null,
      failure: () => this.#snapshotter.failure,
    });
  }

  get metrics(): SnapshotMetrics {
    return { ...this.#snapshotter.metrics, received: this.intake.received };
  }

  /** Whether no snapshot is being written, and none has just failed. */
  get isIdle(): boolean {
    return this.#snapshotter.idle;
  }

  /** Starts a snapshot if enough entries have been applied since the last one. */
  takeWhenDue(): void {
    const due = this.#lacksEntry || this.#isRestartDue ||
      (isSnapshotDue(this.#growth(this.#costBytes)) && this.isIdle && this.#isDueForFollowers);
    if (due && this.#mayTake()) void this.#take({ isRoutine: true });
  }

  get canRestart(): boolean {
    return this.#isRoutine && this.#snapshotter.isReading;
  }

  /** Gives up the snapshot that is being written, and takes another one as soon as possible. */
  restart(): void {
    this.#snapshotter.abandon();
    this.#isRestartDue = true;
  }

  /** Many changes only make a start slow, which matters less than a follower that needs the log. */
  get #isDueForFollowers(): boolean {
    const growth = this.#growth(this.#transferBytes);
    const changes = this.#isLogAwaited ? 0 : growth.log.changes;
    return isSnapshotDue({ ...growth, log: { ...growth.log, changes } });
  }

  #growth(sizeBytes: number): LogGrowth {
    const { applier, node, raft: { membership: { voters } } } = this.#context;
    const rank = voters.findIndex(({ id }) => id === node.self);
    return {
      settings: node.storage,
      state: { applied: applier.applied, sizeBytes },
      log: applier.sinceSnapshot,
      phase: rank < 0 ? 0 : rank / voters.length,
      diskFreeBytes: this.#diskFreeBytes,
    };
  }

  /**
   * Takes a checkpoint to shorten the next start, unless a follower still needs the log. While
   * entries are applied it waits longer, so that it slows neither a start nor a burst of writes.
   */
  #takeWhenWorthwhile(): void {
    const { applier, clock, raft } = this.#context;
    const [now, growth] = [clock.now(), this.#growth(this.#nextBytes)];
    if (applier.applied !== this.#seen.applied) this.#seen = { applied: applier.applied, at: now };
    const isWorthwhile = slowsStart(growth, this.#logAgeMs) ||
      (this.#startNeedsValues && (this.isFailing || now >= this.#takenAt + EARLY_INTERVAL_MS));
    this.#longLogSince = isWorthwhile ? this.#longLogSince ?? now : null;
    if (this.#longLogSince === null || applier.kv.level < CHECKPOINT_FORMAT_LEVEL) return;
    const since = now - this.#seen.at >= QUIET_MS ? this.#takenAt : this.#longLogSince;
    if (now - since < affordableAfterMs(growth) || !this.#mayTake()) return;
    const isCaughtUp = raft.commit - applier.applied < limits.logTailEntries;
    // A learner that is down can repair no value, so it must not delay this checkpoint.
    const isLogNeeded = this.#startNeedsValues
      ? this.#isLogAwaited
      : this.#followersBehind().length > 0;
    if (isCaughtUp && !isLogNeeded) void this.#take({ isRoutine: true });
  }

  /** The age does not count while a member is away, because any node may have to send it the log. */
  get #logAgeMs(): number {
    const { clock, raft, links, self } = this.#context;
    if (memberIds(raft.membership).some((id) => id !== self && !links.isUp(id))) return 0;
    return clock.now() - Math.max(this.#takenAt, this.#startedAt);
  }

  /**
   * Whether a start would apply an entry again that reads a stored value. If that value were damaged
   * by then, a node without peers could get no further, even though it was overwritten long ago.
   */
  get #startNeedsValues(): boolean {
    const { applier: { kv, lastReader }, raft } = this.#context;
    return lastReader > this.#newest && raft.membership.voters.length === 1 &&
      kv.level >= CHECKPOINT_FORMAT_LEVEL;
  }

  /** Takes a last checkpoint if the next start would otherwise depend on old values. */
  async takeBeforeStop(deadlineAt: number): Promise<void> {
    const { applier, clock, isStopped, log, raft } = this.#context;
    if (!this.#startNeedsValues) return;
    this.#snapshotter.hurry();
    const { failed } = this.metrics;
    await pollUntil(clock, () => {
      if (this.metrics.failed > failed || !this.#hasPlace() || isStopped()) return true;
      if (this.isIdle && raft.status.snapshot.index < applier.lastReader) void this.#take();
      return !this.#startNeedsValues;
    }, { pollMs: STOP_POLL_MS, deadlineAt });
    if (!this.#startNeedsValues) return;
    log.warn("stopping without a last checkpoint; the next start needs the log and older values");
  }

  /** About the size of the next snapshot. */
  get #nextBytes(): number {
    const { kv } = this.#context.applier;
    return kv.level >= CHECKPOINT_FORMAT_LEVEL ? kv.checkpointBytes : kv.dataBytes;
  }

  get #costBytes(): number {
    const { kv } = this.#context.applier;
    return kv.level >= CHECKPOINT_FORMAT_LEVEL ? checkpointCostBytes(kv) : kv.dataBytes;
  }

  /**
   * What a snapshot would cost followers that still need the log before it. Without this wait, one
   * that has just received an image would need the next one at once, and never catch up.
   */
  get #transferBytes(): number {
    const { raft, links, applier: { kv } } = this.#context;
    let share = 0;
    for (const [id, matched] of this.#followersBehind()) {
      const hasLog = matched + 1 >= raft.status.first;
      share = Math.max(share, links.isUp(id) ? 1 : hasLog ? ABSENT_FOLLOWER_SHARE : 0);
    }
    return share * kv.dataBytes;
  }

  /** The followers that need more than the end of the log, which Raft keeps after a snapshot. */
  #followersBehind(): [id: NodeId, matched: Index][] {
    const { raft, self, applier: { applied, sinceSnapshot: { bytes, entries } } } = this.#context;
    const fitting = bytes > 0 ? Math.floor(limits.logTailBytesMax * entries / bytes) : Infinity;
    const tailEntries = Math.min(limits.logTailEntries, fitting);
    const neededFrom = Math.max(raft.status.snapshot.index, applied - tailEntries);
    return [...raft.matched].filter(([id, matched]) => id !== self && matched < neededFrom);
  }

  /** Whether a follower is catching up, and the log for it still costs less than a transfer. */
  get #isLogAwaited(): boolean {
    const { links, applier: { kv, sinceSnapshot: { bytes, entries } } } = this.#context;
    return entries > 0 && bytes < kv.dataBytes &&
      this.#followersBehind().some(([id]) => links.isUp(id)) &&
      this.#diskFreeBytes() >= FREE_TO_DATA_MIN * kv.dataBytes;
  }

  readonly #diskFreeBytes = (): number => {
    const { directory, ports: { clock, disk } } = this.#context.node;
    if (clock.now() >= this.#free.at + FREE_BYTES_KEPT_MS) {
      this.#free = { at: clock.now(), bytes: 0 };
      try {
        this.#free.bytes = disk.freeBytes(directory);
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
      }
    }
    return this.#free.bytes;
  };

  /** Schedules a snapshot to send in place of the log entry at `index`, which cannot be read. */
  replaceLog(index: Index, error: StorageError): void {
    const { log, raft } = this.#context;
    if (index <= Math.max(this.#unreadable, raft.status.snapshot.index)) return;
    this.#unreadable = index;
    const reason = describeWithoutRemedy(error);
    log.warn("log cannot be read; a snapshot replaces it", { index, reason });
  }

  /**
   * Takes a snapshot to replace a damaged file, once `index` is applied. On an idle node, the new
   * snapshot has the position of the last one and overwrites its file. Returns whether one was taken.
   */
  async renew(index: Index): Promise<boolean> {
    const { applier, raft, directory } = this.#context;
    const isRefPending = raft.status.snapshot.index > directory.wal.status().snapshotRef.index;
    return applier.applied >= Math.max(index, 1) && !isRefPending && this.#mayTake() &&
      await this.#take();
  }

  get #lacksEntry(): boolean {
    return this.#unreadable > 0 && this.#unreadable > this.#context.raft.status.snapshot.index;
  }

  /** Starts a snapshot early if that frees much of the disk. */
  #takeEarly(): void {
    const { applier, clock, raft, directory } = this.#context;
    const { bytes, entries } = applier.sinceSnapshot;
    const sinceMs = clock.now() - this.#earlyAt;
    const isFreeing = clock.now() >= this.#freeingAt && this.#retiring === 0 && this.#takesRoom;
    if ((sinceMs < UNUSED_INTERVAL_MS && !isFreeing) || !this.#mayTake()) return;
    if (raft.status.snapshot.index > directory.wal.status().snapshotRef.index) return;
    const hasLongLog = entries > 0 && sinceMs >= EARLY_INTERVAL_MS &&
      this.#isMostlyWaste(this.#bytes + bytes, applier.kv.dataBytes);
    if (!isFreeing && ((!hasLongLog && !this.#keepsUnusedValues) || this.#isLogAwaited)) return;
    if (isFreeing && !this.isFailing) directory.wal.roll();
    this.#earlyAt = clock.now();
    this.#freeingAt = clock.now() + FREEING.intervalMs;
    const isInPlace = applier.applied === this.#newest;
    // A snapshot at the position of the last one replaces its file, and the log gets no reference.
    void this.#take({ isRoutine: true }).then((durable) =>
      void (durable && isInPlace && this.#retire(this.#newest))
    );
  }

  get #keepsUnusedValues(): boolean {
    const { applier: { kv }, node } = this.#context;
    if (kv.level < CHECKPOINT_FORMAT_LEVEL) return false;
    const bytesMax = UNUSED_SHARE_MAX * kv.dataBytes + KEPT_PART_MIN * node.storage.snapshotBytes;
    return this.#unusedValueBytes > bytesMax;
  }

  get #unusedValueBytes(): number {
    const { applier: { kv }, directory: { snapshots, values } } = this.#context;
    const unused = snapshots.valueFiles().values().filter((file) => !kv.files.uses(file));
    return values.sizeBytes(unused) + (this.#isImage ? this.#bytes : 0);
  }

  /** Whether a snapshot is due that frees much of the log. */
  get canFreeLog(): boolean {
    return this.#context.directory.wal.status().sizeBytes > LONG_LOG_BYTES && this.#takesRoom;
  }

  /** Whether a snapshot that frees space is due, or the files before it are being deleted. */
  get isFreeing(): boolean {
    return this.#takesRoom || this.#retiring > 0;
  }

  /** Whether the last snapshot has failed. */
  get isFailing(): boolean {
    return this.#snapshotter.failure !== undefined;
  }

  /** Whether the log and old snapshots take space that the disk is about to lack. */
  get #takesRoom(): boolean {
    const { cleaner, directory: { wal }, space } = this.#context;
    if (!space.hasReserve) return false;
    // Cleaning waits for this snapshot, and the log of a low node does not grow.
    if (space.isLow && cleaner.hasBorrowed && this.#unusedValueBytes > 0) return true;
    const logBytes = wal.status().sizeBytes - limits.walRoomBytes;
    const bytesMin = Math.max(
      FREEING.bytesMin,
      FREEING.shareOfSnapshot * this.#nextBytes,
      FREEING.shareOfRoom * space.roomBytes,
    );
    return logBytes + this.#unusedValueBytes > bytesMin;
  }

  /**
   * Whether a snapshot may start now. It may not while applied entries are missing from the log
   * (full disk), because the log must contain the snapshot's position.
   */
  #mayTake(): boolean {
    return this.#snapshotter.idle && this.#hasPlace();
  }

  #hasPlace(): boolean {
    const { applier, raft } = this.#context;
    return !applier.isRestoring && !applier.isDiverged && raft.status.applied === applier.applied;
  }

  /**
   * Streams the present state as a backup. Null if the state is wrong, being replaced, or ahead of
   * the log.
   */
  backup(): Omit<Backup, "origin"> | null {
    if (!this.#hasPlace()) return null;
    const { applier, clock, directory, node, raft } = this.#context;
    const ref = raft.snapshotAt(applier.applied);
    const snapshotData = applier.kv.freeze();
    const head = { cluster: directory.identity.cluster, ref, level: snapshotData.level };
    const blocks = imageBlocks(snapshotData.blocks(), directory.values);
    return {
      cluster: node.clusterName,
      clusterId: hex(head.cluster),
      revision: snapshotData.applied,
      frames: snapshotFrames(node.ports.hash, head, { blocks, digest: snapshotData.digest }),
      pause: pauseWhenBusy(clock, () => applier.applied),
      close: () => snapshotData.close(),
    };
  }

  /**
   * Opens a snapshot that includes everything applied so far, and takes one if needed. The caller
   * closes it.
   */
  async upToDate(): Promise<Result<SnapshotReader, string>> {
    const { applier, directory: { snapshots }, clock, isStopped } = this.#context;
    const { applied } = applier;
    const giveUpAt = clock.now() + UP_TO_DATE_MS_MAX;
    while (clock.now() < giveUpAt) {
      if (isStopped()) return err("the node has stopped");
      if (applier.isDiverged) return err("the data of this node is wrong");
      const latest = snapshots.latest();
      if (latest && latest.position.index >= applied && !snapshots.isDamaged(latest.position)) {
        const opened = snapshots.open(latest.position);
        return opened.ok ? opened : err(describeWithoutRemedy(opened.error));
      }
      if (!this.#mayTake()) await sleep(clock, UP_TO_DATE_POLL_MS);
      else if (!await this.#take()) {
        return err("no snapshot could be taken; see the log of the node");
      }
    }
    return err("no snapshot could be taken in time, as on a full disk");
  }

  /** The time of the last command in the snapshot at `index`, which `upToDate` has just opened. */
  timeOf(index: Index): number {
    return index === this.#written.index ? this.#written.timeMs : this.#context.applier.kv.timeMs;
  }

  #isMostlyWaste(keptBytes: number, neededBytes: number): boolean {
    const { snapshotBytes } = this.#context.node.storage;
    return keptBytes > KEPT_TO_STATE_MAX * neededBytes + KEPT_PART_MIN * snapshotBytes;
  }

  /** Called when the log's reference to the snapshot at `index` is durable. Deletes older files. */
  async referenceStored(index: Index): Promise<void> {
    assert(index >= this.#newest, "snapshots are marked in order");
    const previous = this.#newest;
    this.#newest = index;
    await this.#retire(previous);
  }

  /** Gives up the fallback on a nearly full disk, whose reserve fits only one more snapshot. */
  #retireWhenTight(): void {
    const isDue = this.#mayHaveFallback && this.#newest > 0 && this.#context.space.isTight;
    if (isDue && this.#retiring === 0) void this.#retire(this.#newest);
  }

  /** Deletes what is older than the snapshot at `previous`, and that too if it takes much space. */
  async #retire(previous: Index): Promise<void> {
    this.#retiring++;
    await this.#deleteBefore(previous).finally(() => this.#retiring--);
  }

  async #deleteBefore(previous: Index): Promise<void> {
    const index = this.#newest;
    // Deleting the previous snapshot frees its file and the log between the two.
    const freedBytes = this.#bytes + this.#logBytes;
    this.#measure();
    this.#logBytes = 0;
    this.#mayHaveFallback = previous < index;
    const isWaste = previous === index || this.#keepsUnusedValues ||
      this.#isMostlyWaste(freedBytes, this.#bytes);
    const isFreeing = this.#takesRoom || this.#context.space.isTight;
    if (isFreeing) await this.#followersReach(index);
    const mayGo = (isWaste || isFreeing) && await this.#isReadable(index);
    if (!mayGo && previous === index) return;
    await this.#backupReaches(mayGo ? index : previous);
    if (this.#context.isStopped()) return; // another process may have the directory by now
    if (mayGo && index === this.#newest) this.#mayHaveFallback = false;
    const retired = await this.#context.directory.retire(mayGo ? index : previous);
    if (!retired.ok) this.#context.halt(describeStorageError(retired.error));
  }

  async #backupReaches(index: Index): Promise<void> {
    const { backups, clock, isStopped, space } = this.#context;
    const mayGo = () =>
      !backups?.continuous?.needsLog(index) || this.#takesRoom || space.isTight || isStopped();
    const { msMax, pollMs } = BACKUP_WAIT;
    if (!mayGo()) await pollUntil(clock, mayGo, { pollMs, deadlineAt: clock.now() + msMax });
  }

  async #followersReach(index: Index): Promise<void> {
    const { clock, raft, links, self, room, isStopped } = this.#context;
    const isBehind = ([id, matched]: [NodeId, Index]) =>
      matched < index && id !== self && links.isUp(id) && !room.fullPeers.has(id);
    const giveUpAt = clock.now() + FOLLOWERS_MS_MAX;
    while ([...raft.matched].some(isBehind) && clock.now() < giveUpAt && !isStopped()) {
      await sleep(clock, FREEING.intervalMs / 10);
    }
  }

  /** Notes size and kind of the newest snapshot. */
  #measure(): void {
    const { snapshots } = this.#context.directory;
    const newest = snapshots.latest();
    const opened = newest && snapshots.open(newest.position);
    this.#bytes = opened?.ok ? opened.value.sizeBytes : 0;
    this.#isImage = opened?.ok === true && opened.value.head.valueFiles === undefined;
    if (opened?.ok) opened.value.close();
  }

  /**
   * Whether the newest snapshot can be read completely. The previous snapshot and its log are kept
   * as a fallback, and may be deleted early only after this check.
   */
  async #isReadable(index: Index): Promise<boolean> {
    const { directory: { snapshots }, clock } = this.#context;
    const newest = snapshots.latest();
    if (newest?.position.index !== index) return false;
    const opened = snapshots.open(newest.position);
    if (!opened.ok) return false;
    const reader = opened.value;
    try {
      while (true) {
        const block = reader.next();
        if (!block.ok) return false;
        if (block.value === undefined) return true;
        await clock.yield();
      }
    } finally {
      reader.close();
    }
  }

  /** Sends a snapshot only if there is a link, because a transfer is slow to time out. */
  send(install: InstallSnapshotMessage): void {
    const { links, raft, input } = this.#context;
    if (links.isUp(install.to)) this.sender.start(install);
    else input(() => raft.lost(install.to));
  }

  /**
   * Sends a snapshot of at least `index` to a node whose state is wrong. If there is none, this
   * only takes one, and sends it when the node asks again.
   */
  provide(to: NodeId, index: Index): void {
    const { directory, node, raft, applier } = this.#context;
    // The node repeats its request, and a long transfer would never end if each began it anew.
    if (raft.role !== "leader" || applier.isDiverged || this.sender.isSending(to)) return;
    const newest = directory.snapshots.latest();
    if (newest !== undefined && newest.position.index >= index) {
      this.send({ kind: "install", from: node.self, to, term: raft.term, snapshot: newest });
    } else if (applier.applied >= index && this.#mayTake()) void this.#take();
  }

  /**
   * Takes a snapshot early if that pays, and fails stalled snapshot transfers. A transfer gets more
   * time while a long message is on its way to or from its peer.
   */
  tick({ to, from }: { readonly to: readonly NodeId[]; readonly from: readonly NodeId[] }): void {
    // The log goes on growing, and takes the space that was released for the snapshot.
    if (this.#snapshotter.isWriting) this.#context.space.claim(this.#nextBytes);
    this.#retireWhenTight();
    this.#takeEarly();
    this.#takeWhenWorthwhile();
    this.sender.tick(to);
    this.intake.tick(from);
  }

  async close(): Promise<void> {
    this.sender.cancelAll();
    await Promise.all([this.intake.close(), this.#snapshotter.close()]);
  }

  /** Takes a snapshot and compacts the log. Returns whether the snapshot is durable. */
  async #take({ isRoutine = false } = {}): Promise<boolean> {
    const { raft, applier, input } = this.#context;
    const ref = raft.snapshotAt(applier.applied);
    const durable = await this.#write(ref, isRoutine);
    if (durable) input(() => raft.compact(ref));
    return durable;
  }

  /** Writes the present state as the snapshot `ref`. Returns whether that is durable. */
  async #write(ref: SnapshotRef, isRoutine = false): Promise<boolean> {
    const { clock, applier, space } = this.#context;
    [this.#isRoutine, this.#isRestartDue] = [isRoutine && !this.#isRestartDue, false];
    this.#takenAt = clock.now();
    space.claim(this.#nextBytes);
    // An earlier attempt may have failed or been given up, and its part of the log is still there.
    this.#logBytes += applier.sinceSnapshot.bytes;
    const snapshotData = applier.kv.freeze();
    applier.snapshotStarted();
    const written = { index: ref.position.index, timeMs: applier.kv.timeMs };
    const isDurable = await this.#snapshotter.take(ref, snapshotData);
    if (isDurable) this.#written = written;
    return isDurable;
  }
}
