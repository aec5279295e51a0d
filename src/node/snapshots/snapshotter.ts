/**
 * Takes snapshots of this node's own state. A frozen view of the state machine is written block by
 * block while the node continues to work. It is a checkpoint: the values stay in their files.
 */

import {
  type Clock,
  err,
  Histogram,
  lengthOf,
  limits,
  type Log,
  ok,
  type Result,
} from "../../base/mod.ts";
import type { SnapshotData } from "../../state/kv/mod.ts";
import type { SnapshotRef } from "../../consensus/raft/mod.ts";
import {
  describeWithoutRemedy,
  fromDiskError,
  type SnapshotStore,
  type SnapshotWriter,
  type StorageError,
} from "../../storage/mod.ts";
import type { SnapshotMetrics } from "../core/types.ts";
import { Pacer } from "../core/pace.ts";

/** The pause after a snapshot has failed. */
const RETRY_MS = 10_000;
/**
 * On a full disk a checkpoint is retried sooner, because deletes free no space without one. The
 * pause is `toDuration` times as long as the failed attempt, and at least `msMin`.
 */
const FULL_RETRY = { msMin: 500, toDuration: 10 };

export class Snapshotter {
  /** Why the last snapshot has failed, if it has. */
  failure: StorageError | undefined;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #store: SnapshotStore;
  #writing: Promise<unknown> | undefined;
  /** The frozen state that is being written to disk. `abandon` clears it to stop the write. */
  #reading: SnapshotData | undefined;
  #isClosed = false;
  #isHurried = false;
  /** The earliest time for the next warning, so that quick retries do not flood the output. */
  #warnAt = -Infinity;
  #retryAt = -Infinity;
  readonly #durationMs = Histogram.ofLatency();
  #failed = 0;
  #lastBytes: number | undefined;

  constructor(options: { clock: Clock; log: Log; store: SnapshotStore }) {
    this.#clock = options.clock;
    this.#log = options.log;
    this.#store = options.store;
  }

  /** Whether a snapshot may start now: only one at a time, and not immediately after a failure. */
  get idle(): boolean {
    return this.#writing === undefined && !this.#isClosed &&
      this.#clock.now() >= this.#retryAt;
  }

  get isWriting(): boolean {
    return this.#writing !== undefined;
  }

  /** Whether a running snapshot is still reading its frozen view of the state. */
  get isReading(): boolean {
    return this.#reading !== undefined;
  }

  get metrics(): Omit<SnapshotMetrics, "received"> {
    const durationMs = this.#durationMs.snapshot();
    return { durationMs, failed: this.#failed, lastBytes: this.#lastBytes };
  }

  /**
   * Writes `snapshotData` as the snapshot `ref`, and then closes `snapshotData`. Returns whether
   * the snapshot is durable. A failure does not stop the node, because the Raft log has not been
   * compacted, and a later attempt may succeed.
   */
  async take(ref: SnapshotRef, snapshotData: SnapshotData): Promise<boolean> {
    const startedAt = this.#clock.now();
    const writing = this.#writing = this.#write(ref, snapshotData);
    const written = await writing;
    snapshotData.close();
    this.#writing = undefined;
    if (written === null) return false;
    const { index } = ref.position;
    const ms = this.#clock.now() - startedAt;
    this.failure = written.ok ? undefined : written.error;
    if (!written.ok) {
      const isUrgent = written.error.code === "full";
      const soonMs = isUrgent ? Math.max(FULL_RETRY.msMin, FULL_RETRY.toDuration * ms) : Infinity;
      this.#retryAt = this.#clock.now() + Math.min(RETRY_MS, soonMs);
      this.#failed++;
      if (this.#clock.now() < this.#warnAt) return false;
      this.#warnAt = this.#clock.now() + RETRY_MS;
      this.#log.warn("snapshot failed", { index, reason: describeWithoutRemedy(written.error) });
      return false;
    }
    this.#retryAt = this.#warnAt = -Infinity;
    this.#durationMs.observe(ms);
    this.#lastBytes = written.value;
    this.#log.info("snapshot taken", { index, bytes: written.value, ms: Math.round(ms) });
    return true;
  }

  /**
   * Called when the node is about to stop. Snapshots are then written at full speed, and the pause
   * after an earlier failure ends.
   */
  hurry(): void {
    this.#isHurried = true;
    this.#retryAt = Math.min(this.#retryAt, this.#clock.now());
  }

  /** Aborts a snapshot that is still reading its frozen view of the state, and frees that view. */
  abandon(): void {
    this.#reading?.close();
    this.#reading = undefined;
  }

  /** Aborts the snapshot being written, so that the directory's lock can be released. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#writing;
  }

  /** Writes the snapshot file. Returns its size, or null if it was given up. */
  async #write(
    ref: SnapshotRef,
    snapshotData: SnapshotData,
  ): Promise<Result<number, StorageError> | null> {
    const { values } = this.#store;
    const { level, files, liveFiles, digest } = snapshotData;
    const created = this.#store.create(ref, level, liveFiles);
    if (!created.ok) return created;
    const writer = created.value;
    try {
      const syncing = values.sync(files);
      const blocks = (this.#reading = snapshotData).blocks();
      const bytes = await this.#writeBlocks(writer, blocks);
      // After `abandon` the blocks end early, so the file is incomplete and must not be finished.
      if (!this.isReading) return null;
      this.#reading = undefined;
      if (!bytes?.ok) return bytes;
      const synced = await syncing;
      if (!synced.ok) return err(fromDiskError(synced.error));
      const finished = await writer.finish(digest);
      return finished.ok ? bytes : finished;
    } finally {
      this.#reading = undefined;
      writer.abort();
    }
  }

  async #writeBlocks(
    writer: SnapshotWriter,
    blocks: Iterable<readonly Uint8Array[]>,
  ): Promise<Result<number, StorageError> | null> {
    let [bytes, pausedAtBytes] = [0, 0];
    const pace = new Pacer(this.#clock);
    for (const block of blocks) {
      if (this.#isClosed || !this.isReading) return null;
      const appended = await writer.append(...block);
      if (!appended.ok) return appended;
      bytes += lengthOf(block);
      if (bytes - pausedAtBytes < limits.snapshotBlockBytes / 8) continue;
      pausedAtBytes = bytes;
      await (this.#isHurried ? this.#clock.yield() : pace.pause());
    }
    return ok(bytes);
  }
}
