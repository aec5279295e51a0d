/**
 * Takes this node's snapshots, on schedule or when another part of the node asks for one. This file
 * collects the facts, and `plan.ts` decides from them whether a snapshot begins.
 */

import {
  err,
  ignoreDiskError,
  limits,
  pollUntil,
  rareBranch,
  type Result,
  sleep,
} from "../../base/mod.ts";
import { type Index, memberIds, type SnapshotRef } from "../../consensus/raft/mod.ts";
import {
  describeWithoutRemedy,
  type LogPart,
  type SnapshotReader,
  type StorageError,
} from "../../storage/mod.ts";
import type { Applier } from "../core/applier.ts";
import type { NodeContext } from "../core/context.ts";
import type { SnapshotMetrics } from "../core/types.ts";
import type { DiskSpace } from "../space/space.ts";
import {
  helpsStart,
  isLogLong,
  type LogFacts,
  planSnapshot,
  SNAPSHOT_REASONS,
  type SnapshotFacts,
} from "./plan.ts";
import type { LogRetention } from "./retention.ts";
import { checkpointCostBytes, isSnapshotDue, type LogGrowth } from "./schedule.ts";
import { Snapshotter } from "./snapshotter.ts";

type Context = NodeContext & {
  readonly applier: Applier;
  readonly space: DiskSpace;
  readonly retention: LogRetention;
};

/** How long the disk's free space is cached. It may be needed in every turn of the event loop. */
const FREE_BYTES_KEPT_MS = 1_000;
/** How long `upToDate` waits until a snapshot exists or can begin, and how often it checks. */
const UP_TO_DATE_MS_MAX = 600_000;
const UP_TO_DATE_POLL_MS = 200;
/** How often a stopping node looks whether its last checkpoint is durable. */
const STOP_POLL_MS = 5;

const TAKEN = new Map(
  SNAPSHOT_REASONS.map((reason) => [reason, rareBranch(`snapshot: ${reason}`)]),
);

export class Snapshots {
  readonly #context: Context;
  readonly #snapshotter: Snapshotter;
  /** When each event listed in `SnapshotFacts.sinceMs` (`plan.ts`) last happened. */
  readonly #at = { taken: -Infinity, freed: -Infinity, applied: 0, helpful: Infinity };
  readonly #startedAt: number;
  #appliedAtTick: Index = -1;
  #isReplaying = true;
  /** The last snapshot that this process has written, and the cluster time of its state. */
  #written = { index: 0, timeMs: 0 };
  #free = { at: -Infinity, bytes: 0 };
  /** The highest index of an entry that a follower needed, but that was unreadable on disk. */
  #unreadable: Index = 0;
  /**
   * Whether a large delete may restart the running snapshot, to free the deleted items' memory.
   * - "allowed": it may.
   * - "forbidden": it may not, as a caller is waiting or the snapshot was already restarted once.
   * - "due": a delete has aborted the snapshot, and the new one has not begun yet.
   */
  #restart: "allowed" | "due" | "forbidden" = "forbidden";

  constructor(context: Context) {
    const { clock, log, directory } = context;
    this.#context = context;
    this.#startedAt = clock.now();
    this.#snapshotter = new Snapshotter({ clock, log, store: directory.snapshots });
  }

  get metrics(): Omit<SnapshotMetrics, "received"> {
    return this.#snapshotter.metrics;
  }

  /** False while a snapshot is being written, and during the retry delay after a failed one. */
  get isIdle(): boolean {
    return this.#snapshotter.idle;
  }

  /** Why the last snapshot has failed, if it has. */
  get failure(): StorageError | undefined {
    return this.#snapshotter.failure;
  }

  /**
   * Begins a snapshot if the log is long, or if one was requested. Called in every turn of the
   * event loop once the startup replay is over, so the cheap `isSnapshotDue` is checked first.
   */
  takeWhenDue(): void {
    this.#isReplaying = false;
    const isLong = isSnapshotDue(this.#growth) && this.isIdle && isLogLong(this.#logFacts);
    if (isLong || (this.#hasOpenRequest && this.isIdle)) void this.#begin(this.#facts);
  }

  tick(): void {
    const { applier: { applied }, clock, space } = this.#context;
    if (applied !== this.#appliedAtTick) this.#at.applied = clock.now();
    this.#appliedAtTick = applied;
    const facts = this.#facts;
    this.#at.helpful = helpsStart(facts) ? Math.min(this.#at.helpful, clock.now()) : Infinity;
    // `claim` frees disk space for the running snapshot by shrinking the spare file. It is repeated
    // at every tick, because the growing log uses up that space.
    if (this.#snapshotter.isWriting) space.claim(facts.sizes.nextBytes);
    void this.#begin(facts);
  }

  /**
   * Takes a snapshot that covers `index`, and returns true once it is durable. Returns false if
   * `index` is not applied yet, or the snapshot cannot begin now or fails. If nothing was applied
   * since the previous snapshot, that snapshot's file is rewritten.
   */
  async renew(index: Index): Promise<boolean> {
    return await this.#request(index) ?? false;
  }

  /**
   * Deletes the log segments of `part`, one step per call: start a new segment, take a snapshot
   * that covers the old ones, then delete them. Call it repeatedly until it returns true.
   */
  dropLog(part: LogPart): boolean {
    const { directory: { snapshots, wal }, retention } = this.#context;
    if (retention.isDropping) return false;
    if (part.isDeleted()) return true;
    const needed = part.leave();
    if (needed === undefined) return false;
    const { snapshotRef } = wal.status();
    if (snapshotRef.index < needed || snapshots.isDamaged(snapshotRef)) void this.renew(needed);
    else void retention.dropCovered();
    return false;
  }

  /**
   * Called when the log entry at `index` cannot be read for a follower. Schedules a snapshot that
   * covers the entry, so that the follower can be sent the snapshot instead.
   */
  replaceLog(index: Index, error: StorageError): void {
    const { log, raft } = this.#context;
    if (index <= Math.max(this.#unreadable, raft.status.snapshot.index)) return;
    this.#unreadable = index;
    const reason = describeWithoutRemedy(error);
    log.warn("log cannot be read; a snapshot replaces it", { index, reason });
  }

  get canRestart(): boolean {
    return this.#restart === "allowed" && this.#snapshotter.isReading;
  }

  /** Gives up the snapshot that is being written, and takes another one as soon as possible. */
  restart(): void {
    this.#snapshotter.abandon();
    this.#restart = "due";
  }

  /**
   * Opens a snapshot that includes everything applied so far. If none exists, one is taken first.
   * The caller must close the reader.
   */
  async upToDate(): Promise<Result<SnapshotReader, string>> {
    const { applier, directory: { snapshots }, clock, isStopped, replica } = this.#context;
    const { applied } = applier;
    const giveUpAt = clock.now() + UP_TO_DATE_MS_MAX;
    while (clock.now() < giveUpAt) {
      if (isStopped()) return err("the node has stopped");
      if (replica.needsRepair) return err("the data of this node is wrong");
      const latest = snapshots.latest();
      if (latest && latest.position.index >= applied && !snapshots.isDamaged(latest.position)) {
        const opened = snapshots.open(latest.position);
        return opened.ok ? opened : err(describeWithoutRemedy(opened.error));
      }
      const taking = this.#request(applied);
      if (taking === null) await sleep(clock, UP_TO_DATE_POLL_MS);
      else if (!await taking) {
        return err("no snapshot could be taken; see the log of the node");
      }
    }
    return err("no snapshot could be taken in time, as on a full disk");
  }

  /**
   * The cluster time of the snapshot at `index`. Call this right after `upToDate` has returned that
   * snapshot, before more entries are applied.
   */
  timeOf(index: Index): number {
    return index === this.#written.index ? this.#written.timeMs : this.#context.applier.kv.timeMs;
  }

  /**
   * Called before the node stops. A sole voter takes a last checkpoint if a restart would replay
   * entries that read stored values, such as sums. If such a value were damaged, no other
   * voter could repair it, and the replay would be stuck.
   */
  async takeBeforeStop(deadlineAt: number): Promise<void> {
    const { applier, clock, isStopped, log, raft } = this.#context;
    if (!this.#startNeedsValues) return;
    this.#snapshotter.hurry();
    const { failed } = this.metrics;
    await pollUntil(clock, () => {
      if (this.metrics.failed > failed || !this.#isInLog || isStopped()) return true;
      if (raft.status.snapshot.index < applier.lastReader) void this.renew(applier.lastReader);
      return !this.#startNeedsValues;
    }, { pollMs: STOP_POLL_MS, deadlineAt });
    if (!this.#startNeedsValues) return;
    log.warn("stopping without a last checkpoint; the next start needs the log and older values");
  }

  /**
   * Writes the state as the snapshot `ref` without telling Raft, and returns whether it is durable.
   */
  async write(ref: SnapshotRef, { mayRestart = false } = {}): Promise<boolean> {
    const { clock, applier, retention, space } = this.#context;
    this.#restart = mayRestart && this.#restart !== "due" ? "allowed" : "forbidden";
    this.#at.taken = clock.now();
    space.claim(retention.sizes.nextBytes);
    retention.snapshotBegun(applier.sinceSnapshot.bytes);
    const snapshotData = applier.kv.freeze();
    applier.snapshotStarted();
    const written = { index: ref.position.index, timeMs: applier.kv.timeMs };
    const isDurable = await this.#snapshotter.take(ref, snapshotData);
    if (isDurable) this.#written = written;
    return isDurable;
  }

  close(): Promise<void> {
    return this.#snapshotter.close();
  }

  #request(index: Index): Promise<boolean> | null {
    if (this.#context.applier.applied < index) return null;
    return this.#begin({ ...this.#facts, isRequested: true }, { mayRestart: false });
  }

  /**
   * Takes a snapshot and then compacts the log. Resolves to whether the snapshot is durable.
   * Returns null if `planSnapshot` decides against a snapshot.
   */
  #begin(facts: SnapshotFacts, options = { mayRestart: true }): Promise<boolean> | null {
    const { applier: { applied }, clock, directory, input, raft, retention } = this.#context;
    const reason = planSnapshot(facts);
    if (reason === null) return null;
    TAKEN.get(reason)?.();
    const frees = reason === "space" || reason === "waste";
    if (frees) this.#at.freed = clock.now();
    // The log is deleted in whole segments. Starting a new segment now allows the current one to be
    // deleted after the snapshot.
    if (reason === "space" && !facts.hasFailed) directory.wal.roll();
    const isInPlace = applied === retention.newestIndex;
    const ref = raft.snapshotAt(applied);
    return this.write(ref, options).then((isDurable) => {
      if (isDurable) input(() => raft.compact(ref));
      // Old files are usually deleted once the log has recorded the new snapshot's position. If the
      // position is unchanged (`isInPlace`), the log records nothing, so the deletion starts here.
      if (isDurable && frees && isInPlace) void retention.referenceStored(retention.newestIndex);
      return isDurable;
    });
  }

  get #facts(): SnapshotFacts {
    const { applier: { applied, kv }, clock, directory, raft, retention } = this.#context;
    const [now, at] = [clock.now(), this.#at];
    const { growth, dataBytes, behind } = this.#logFacts;
    return {
      growth,
      dataBytes,
      behind,
      canBegin: this.isIdle && this.#isInLog && !kv.needsConversion,
      isRefPending: raft.status.snapshot.index > directory.wal.status().snapshotRef.index,
      isRequested: this.#hasOpenRequest && !this.#isReplaying,
      isReplaying: this.#isReplaying,
      isCaughtUp: raft.commit - applied < limits.logTailEntries,
      isDeleting: retention.isDeleting,
      hasFailed: this.failure !== undefined,
      startNeedsValues: this.#startNeedsValues,
      sizes: retention.sizes,
      logAgeMs: this.#logAgeMs,
      sinceMs: {
        taken: now - at.taken,
        freed: now - at.freed,
        applied: now - at.applied,
        helpful: Math.max(0, now - at.helpful),
      },
    };
  }

  get #logFacts(): LogFacts {
    const { raft, links, self, applier: { kv } } = this.#context;
    const [growth, { snapshot, first }] = [this.#growth, raft.status];
    const { bytes, entries } = growth.log;
    const fitting = bytes > 0 ? Math.floor(limits.logTailBytesMax * entries / bytes) : Infinity;
    const keptFrom = Math.max(
      snapshot.index,
      kv.applied - Math.min(limits.logTailEntries, fitting),
    );
    const behind = [...raft.matched].filter(([id, matched]) => id !== self && matched < keptFrom)
      .map(([id, matched]) => ({ isUp: links.isUp(id), hasLog: matched + 1 >= first }));
    return { growth, dataBytes: kv.dataBytes, behind };
  }

  get #growth(): LogGrowth {
    const { applier: { kv, sinceSnapshot }, node, raft: { membership: { voters } } } =
      this.#context;
    const rank = voters.findIndex(({ id }) => id === node.self);
    return {
      settings: node.storage,
      state: { applied: kv.applied, sizeBytes: checkpointCostBytes(kv) },
      log: sinceSnapshot,
      phase: rank < 0 ? 0 : rank / voters.length,
      diskFreeBytes: this.#diskFreeBytes,
    };
  }

  get #hasOpenRequest(): boolean {
    return this.#restart === "due" ||
      (this.#unreadable > 0 && this.#unreadable > this.#context.raft.status.snapshot.index);
  }

  get #isInLog(): boolean {
    const { applier, raft } = this.#context;
    return applier.isInLogOf(raft);
  }

  /**
   * The time since the last snapshot, or since the node started. A high age triggers compaction
   * sooner. Returns 0 while a member is unreachable, because that member will need the log to catch
   * up.
   */
  get #logAgeMs(): number {
    const { clock, raft, links, self } = this.#context;
    if (memberIds(raft.membership).some((id) => id !== self && !links.isUp(id))) return 0;
    return clock.now() - Math.max(this.#at.taken, this.#startedAt);
  }

  /**
   * Whether this node is the only voter, and a restart would replay an entry that reads a stored
   * value, such as a sum. If that value were damaged, no other voter could repair it, and
   * the replay would be stuck.
   */
  get #startNeedsValues(): boolean {
    const { applier: { lastReader }, raft, retention } = this.#context;
    return lastReader > retention.newestIndex && raft.membership.voters.length === 1;
  }

  readonly #diskFreeBytes = (): number => {
    const { directory, ports: { clock, disk } } = this.#context.node;
    if (clock.now() >= this.#free.at + FREE_BYTES_KEPT_MS) {
      const bytes = ignoreDiskError(() => disk.freeBytes(directory)) ?? 0;
      this.#free = { at: clock.now(), bytes };
    }
    return this.#free.bytes;
  };
}
