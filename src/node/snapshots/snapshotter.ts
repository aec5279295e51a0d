/**
 * Takes snapshots of this node's own state. A frozen view of the state machine is written block by
 * block while the node continues to work.
 */

import { type Clock, err, Histogram, lengthOf, type Log, ok, type Result } from "../../base/mod.ts";
import type { SnapshotData } from "../../kv/mod.ts";
import type { SnapshotRef } from "../../raft/mod.ts";
import {
  describeWithoutRemedy,
  type SnapshotStore,
  type SnapshotWriter,
  type StorageError,
} from "../../storage/mod.ts";
import type { SnapshotMetrics } from "../types.ts";
import { Pacer } from "./pace.ts";

/**
 * Items that are overwritten during a snapshot stay in memory until it has written them. If they
 * exceed this share of the bytes written, the snapshot speeds up, which slows clients down.
 */
const KEPT_SHARE = 1 / 32;
/** A snapshot stops pausing once it holds this many excess bytes of overwritten items. */
const NO_PAUSES_FROM_BYTES = 16 * 1024 * 1024;
/** A snapshot writes larger batches once it holds this many excess bytes of overwritten items. */
const URGENT_FROM_BYTES = 32 * 1024 * 1024;
/** The pause after a snapshot has failed. */
const RETRY_MS = 10_000;

export class Snapshotter {
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #store: SnapshotStore;
  #writing: Promise<unknown> | undefined;
  #isClosed = false;
  #failedAt = Number.NEGATIVE_INFINITY;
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
      this.#clock.now() - this.#failedAt >= RETRY_MS;
  }

  get metrics(): Omit<SnapshotMetrics, "received"> {
    const durationMs = this.#durationMs.snapshot();
    return { durationMs, failed: this.#failed, lastBytes: this.#lastBytes };
  }

  /**
   * Writes `snapshotData` as the snapshot `ref`, and closes it. Returns true when the snapshot is
   * durable. A failure is only logged, because the log still contains everything. A later attempt
   * may succeed.
   */
  async take(ref: SnapshotRef, snapshotData: SnapshotData): Promise<boolean> {
    const startedAt = this.#clock.now();
    const writing = this.#writing = this.#write(ref, snapshotData);
    const written = await writing;
    snapshotData.close();
    this.#writing = undefined;
    if (written === null) return false;
    const { index } = ref.position;
    if (!written.ok) {
      this.#failedAt = this.#clock.now();
      this.#failed++;
      this.#log.warn("snapshot failed", { index, reason: describeWithoutRemedy(written.error) });
      return false;
    }
    const ms = this.#clock.now() - startedAt;
    this.#durationMs.observe(ms);
    this.#lastBytes = written.value;
    this.#log.info("snapshot taken", { index, bytes: written.value, ms: Math.round(ms) });
    return true;
  }

  /** Aborts the snapshot being written, so that the directory's lock can be released. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#writing;
  }

  /** Writes the snapshot file. Returns its size, or null if the node was closed meanwhile. */
  async #write(
    ref: SnapshotRef,
    snapshotData: SnapshotData,
  ): Promise<Result<number, StorageError> | null> {
    const created = this.#store.create(ref, snapshotData.level);
    if (!created.ok) return created;
    const bytes = await this.#writeBlocks(created.value, snapshotData);
    if (!bytes?.ok) {
      created.value.abort();
      return bytes;
    }
    const finished = await created.value.finish(snapshotData.digest);
    return finished.ok ? bytes : err(finished.error);
  }

  async #writeBlocks(
    writer: SnapshotWriter,
    snapshotData: SnapshotData,
  ): Promise<Result<number, StorageError> | null> {
    let bytes = 0;
    const pace = new Pacer(this.#clock);
    for (const block of snapshotData.blocks()) {
      if (this.#isClosed) return null;
      const appended = await writer.append(...block);
      if (!appended.ok) return appended;
      bytes += lengthOf(block);
      const excessBytes = snapshotData.keptBytes - KEPT_SHARE * bytes;
      writer.isUrgent = excessBytes >= URGENT_FROM_BYTES;
      if (excessBytes < NO_PAUSES_FROM_BYTES) await pace.pause();
      else {
        if (!writer.isUrgent) await this.#clock.yield();
        pace.restart();
      }
    }
    return ok(bytes);
  }
}
