/**
 * Takes this node's snapshots: collects the facts for `plan.ts`, and the requests of other parts.
 */

import {
  CHECKPOINT_FORMAT_LEVEL,
  DiskError,
  err,
  limits,
  pollUntil,
  rareBranch,
  type Result,
  sleep,
} from "../../base/mod.ts";
import { type Index, memberIds, type SnapshotRef } from "../../raft/mod.ts";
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

/** How long the free space of the disk is remembered, because every turn may ask for it. */
const FREE_BYTES_KEPT_MS = 1_000;
/** How long a backup waits for a snapshot that is being taken, and how often it looks. */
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
  /** The moments from which `SnapshotFacts.sinceMs` counts. */
  readonly #at = { taken: -Infinity, freed: -Infinity, applied: 0, helpful: Infinity };
  readonly #startedAt: number;
  #appliedAtTick: Index = -1;
  #isReplaying = true;
  /** The last snapshot that this process has written, and the cluster time of its state. */
  #written = { index: 0, timeMs: 0 };
  #free = { at: -Infinity, bytes: 0 };
  /** The last entry that a follower needed, and that could not be read from disk. */
  #unreadable: Index = 0;
  /**
   * Whether the running snapshot may be aborted and begun again, so that it does not keep the items
   * of a large delete in memory. That is forbidden if a caller waits for it, or if it is itself the
   * second attempt. "due" means that it was aborted, and the second attempt has not begun.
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

  /** Whether no snapshot is being written, and none has just failed. */
  get isIdle(): boolean {
    return this.#snapshotter.idle;
  }

  /** Why the last snapshot has failed, if it has. */
  get failure(): StorageError | undefined {
    return this.#snapshotter.failure;
  }

  /**
   * Called in each turn after the replay of the log. Most turns need only the first, cheap check.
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
    // The growing log uses up the space that was freed for the running snapshot, so claim it again.
    if (this.#snapshotter.isWriting) space.claim(facts.sizes.nextBytes);
    void this.#begin(facts);
  }

  /**
   * Takes a snapshot if `index` is applied and one can begin now, and returns whether it is
   * durable. If nothing was applied since the last snapshot, the new one replaces that file.
   */
  async renew(index: Index): Promise<boolean> {
    return await this.#request(index) ?? false;
  }

  /** Takes the next step towards the deletion of `part`. Call it again until it returns true. */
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

  /** Schedules a snapshot to send in place of the log entry at `index`, which cannot be read. */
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
   * Opens a snapshot that includes everything applied so far, and takes one if needed. The caller
   * closes it.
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

  /** The time of the last command in the snapshot at `index`, which `upToDate` has just opened. */
  timeOf(index: Index): number {
    return index === this.#written.index ? this.#written.timeMs : this.#context.applier.kv.timeMs;
  }

  /**
   * On a sole voter, takes a last checkpoint if a restart would replay entries that read stored
   * values. No other voter could repair such a value if it were damaged.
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

  /** Takes a snapshot and compacts the log if the plan says so. Otherwise it returns null. */
  #begin(facts: SnapshotFacts, options = { mayRestart: true }): Promise<boolean> | null {
    const { applier: { applied }, clock, directory, input, raft, retention } = this.#context;
    const reason = planSnapshot(facts);
    if (reason === null) return null;
    TAKEN.get(reason)?.();
    const frees = reason === "space" || reason === "waste";
    if (frees) this.#at.freed = clock.now();
    // Only whole segments are deleted, so later entries must go into a new one.
    if (reason === "space" && !facts.hasFailed) directory.wal.roll();
    const isInPlace = applied === retention.newestIndex;
    const ref = raft.snapshotAt(applied);
    return this.write(ref, options).then((isDurable) => {
      if (isDurable) input(() => raft.compact(ref));
      // Old files are usually deleted when the log has stored the new snapshot's position. This
      // snapshot has the same position as the last, so the log stores nothing: delete them here.
      if (isDurable && frees && isInPlace) void retention.referenceStored(retention.newestIndex);
      return isDurable;
    });
  }

  get #facts(): SnapshotFacts {
    const { applier: { applied }, clock, directory, raft, retention } = this.#context;
    const [now, at] = [clock.now(), this.#at];
    const { growth, dataBytes, behind } = this.#logFacts;
    return {
      growth,
      dataBytes,
      behind,
      canBegin: this.isIdle && this.#isInLog && applied > 0,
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
    const sizeBytes = kv.level >= CHECKPOINT_FORMAT_LEVEL ? checkpointCostBytes(kv) : kv.dataBytes;
    return {
      settings: node.storage,
      state: { applied: kv.applied, sizeBytes },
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
   * The time since the last snapshot or the start. It is 0 while a member is unreachable, so that
   * age alone does not compact a log that this member will need.
   */
  get #logAgeMs(): number {
    const { clock, raft, links, self } = this.#context;
    if (memberIds(raft.membership).some((id) => id !== self && !links.isUp(id))) return 0;
    return clock.now() - Math.max(this.#at.taken, this.#startedAt);
  }

  /**
   * Whether a restart of a sole voter would replay an entry that reads a stored value. If that
   * value were damaged, no peer could repair it, and the replay would be stuck.
   */
  get #startNeedsValues(): boolean {
    const { applier: { kv, lastReader }, raft, retention } = this.#context;
    return lastReader > retention.newestIndex && raft.membership.voters.length === 1 &&
      kv.level >= CHECKPOINT_FORMAT_LEVEL;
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
}
