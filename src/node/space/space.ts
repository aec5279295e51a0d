/**
 * Owns the space of this node's disk. It measures the disk, and between two measurements subtracts
 * what it admits. `budget.ts` explains the terms, and what happens as the disk fills.
 */

import { CHECKPOINT_FORMAT_LEVEL, type Disk, DiskError, rareBranch } from "../../base/mod.ts";
import {
  describeStorageError,
  SPARE_STEP_BYTES,
  SpareFile,
  type StorageError,
} from "../../storage/mod.ts";
import type { NodeContext } from "../core/context.ts";
import {
  computeBudget,
  type DiskBudget,
  fits,
  RESERVE_TO_CHECKPOINT,
  UNMEASURED,
} from "./budget.ts";
import type { BytesInFlight } from "./in_flight.ts";

const MIB = 1024 * 1024;
/** Checkpoints and cleaning leave this much free, for a new log segment and concurrent deletes. */
const SLACK_BYTES = MIB / 2;
/**
 * The cleaner does not count on this much of the room, because the leader may have admitted writes
 * that have not reached this node yet.
 */
const PROMISED_BYTES_MAX = 16 * MIB;
/** Recovery from a low disk is logged after this delay, as room varies with each checkpoint. */
const SETTLED_MS = 2_000;
/** The disk is measured every `measureMs`, or at every tick if it has less room than `bytes`. */
const AMPLE = { bytes: 1024 * MIB, measureMs: 500 };
/** On a tight disk, the spare file does not grow again for this long after releasing space. */
const RELEASED_MS = 60_000;

const REACHED = {
  tight: rareBranch("disk: tight"),
  low: rareBranch("disk: low"),
  full: rareBranch("disk: full"),
  spare: rareBranch("disk: spare file released"),
};

type Context = NodeContext & { readonly inFlight: BytesInFlight };

export class DiskSpace {
  readonly #context: Context;
  readonly #spare: SpareFile | undefined;
  #budget = UNMEASURED;
  /** What was admitted since the last measurement. */
  #admittedBytes = 0;
  #isFull = false;
  /** When the disk was last low. Null once the recovery has been logged. */
  #lowAt: number | null = null;
  #measureAt = 0;
  #releasedAt = -Infinity;
  #growAt = 0;
  /**
   * How much of the reserve the cleaner has borrowed to copy live values, by the number of their
   * old file. A loan ends when that file is deleted.
   */
  readonly #loans = new Map<number, number>();

  constructor(context: Context) {
    const { directory, ports: { disk } } = context.node;
    this.#context = context;
    this.#spare = disk.sizeBytes && new SpareFile(disk, directory);
  }

  /** The bytes that may still be stored before the reserve is reached. It may be negative. */
  get roomBytes(): number {
    return this.#budget.roomBytes - this.#admittedBytes;
  }

  /** Whether only the reserve is left, so that values are refused. */
  get isLow(): boolean {
    return this.#budget.isLow;
  }

  /** Whether the system has refused a write, so that this node cannot store commands. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** Whether the disk will soon be low, so that even costly ways of freeing space are worth it. */
  get isTight(): boolean {
    return this.hasReserve && this.roomBytes < this.#budget.reserveBytes;
  }

  /** Whether this node keeps a reserve, and frees space early to protect it. */
  get hasReserve(): boolean {
    return this.#budget.hasReserve;
  }

  /** How many bytes of delete commands may go into the reserve before the log must be compacted. */
  get deleteBytesMax(): number {
    return (RESERVE_TO_CHECKPOINT - 1) * this.#context.state().checkpointBytes + MIB;
  }

  /** How much the cleaner may copy, so that the checkpoint which frees the old file still fits. */
  get cleanableBytes(): number {
    if (!this.hasReserve) return Infinity;
    const checkpointBytes = RESERVE_TO_CHECKPOINT * this.#context.state().checkpointBytes;
    return this.#budget.usableBytes - checkpointBytes - SLACK_BYTES;
  }

  /** How much the cleaner may copy now. The reserve has room for the copies of one file. */
  copyableBytes(): number {
    const { files, values } = this.#context.state();
    const present = new Set(this.#loans.size > 0 ? values.numbers : []);
    for (const file of this.#loans.keys()) if (!present.has(file)) this.#loans.delete(file);
    const lentBytes = this.#loans.values().reduce((sum, bytes) => sum + bytes, 0);
    const lendableBytes = lentBytes === 0 ? Infinity : files.fileBytes - lentBytes;
    return Math.max(this.#unpromisedBytes, Math.min(this.cleanableBytes, lendableBytes));
  }

  /** Provides the space to copy `liveBytes` out of a value file, from the reserve if necessary. */
  claimForCopies(file: number, liveBytes: number): void {
    if (liveBytes > this.#unpromisedBytes) this.#loans.set(file, liveBytes);
    this.claim(this.#context.directory.values.sizeBytes([file]));
  }

  get hasLoans(): boolean {
    return this.#loans.size > 0;
  }

  hasLentFor(file: number): boolean {
    return this.#loans.has(file);
  }

  cancelLoan(file: number): void {
    this.#loans.delete(file);
  }

  get #unpromisedBytes(): number {
    return this.hasReserve ? this.roomBytes - PROMISED_BYTES_MAX : Infinity;
  }

  /**
   * Subtracts `bytes` from the room, or returns false if they do not fit. Each write is counted,
   * because a burst could fill the disk between two measurements.
   */
  admit(bytes: number): boolean {
    if (!this.hasReserve && this.#mayHaveReserve) this.measure();
    if (this.hasReserve && this.roomBytes <= 0) this.#setBudget({ ...this.#budget, isLow: true });
    if (this.lacks(bytes)) return false;
    this.#admittedBytes += bytes;
    return true;
  }

  /** Whether a write of `bytes` must be refused to protect the reserve. */
  lacks(bytes: number): boolean {
    return this.isLow || (this.hasReserve && !fits(bytes, this.roomBytes));
  }

  /** Whether the spare file has space to release. */
  get hasSpare(): boolean {
    return Boolean(this.#spare?.sizeBytes);
  }

  /**
   * Frees disk space for `bytes` by shrinking the spare file, which occupies the reserve. After a
   * refused write (`isRefused`) the file shrinks by at least one step. It is released only as
   * needed, because another program that is filling the disk would take whatever is free.
   */
  claim(bytes: number, { isRefused = false } = {}): void {
    if (this.#spare === undefined) return;
    this.measure();
    const lackingBytes = Math.max(bytes + SLACK_BYTES - this.#freeBytes, Number(isRefused));
    if (lackingBytes <= 0) return;
    this.#releasedAt = this.#context.clock.now();
    const { sizeBytes } = this.#spare;
    const releasedBytes = Math.ceil(lackingBytes / SPARE_STEP_BYTES) * SPARE_STEP_BYTES;
    this.#spare.shrinkTo(Math.max(0, sizeBytes - releasedBytes));
    if (sizeBytes > 0) REACHED.spare();
  }

  becameFull(error: StorageError): void {
    if (!this.#isFull) {
      this.#context.log.error("disk full", { reason: describeStorageError(error) });
    }
    this.#isFull = true;
    REACHED.full();
  }

  gotSpace(): void {
    this.measure();
    this.#isFull = false;
    if (!this.isLow) this.#context.log.info("disk has space again");
  }

  tick(): void {
    this.#context.inFlight.tick();
    if (this.roomBytes < AMPLE.bytes || this.#context.clock.now() >= this.#measureAt) {
      this.measure();
    }
    this.#resizeSpare();
  }

  measure(): void {
    const { clock, directory: { values, wal }, node, state } = this.#context;
    const { checkpointBytes, files } = state();
    this.#measureAt = clock.now() + AMPLE.measureMs;
    const comingBytes = this.#comingBytes;
    let freeBytes: number;
    try {
      freeBytes = node.ports.disk.freeBytes(node.directory);
    } catch (error) {
      // The last measurement stays, and storage reports what is wrong with the disk.
      if (error instanceof DiskError) return;
      throw error;
    }
    this.#admittedBytes = 0;
    this.#setBudget(computeBudget({
      hasReserve: this.#mayHaveReserve,
      freeBytes: freeBytes - values.unwrittenBytes - comingBytes,
      spareBytes: this.#spare?.sizeBytes ?? 0,
      storedBytes: values.sizeBytes() + wal.status().sizeBytes + comingBytes,
      checkpointBytes,
      copiedBytesMax: files.copiedBytesMax,
    }, this.#budget));
  }

  async close(): Promise<void> {
    await this.#spare?.idle;
  }

  /**
   * The disk space that entries in flight will still take. A follower counts unwritten entries for
   * the log, and uncommitted ones for the value files.
   */
  get #comingBytes(): number {
    const { inFlight, raft, state } = this.#context;
    if (raft.role !== "leader") return raft.unwrittenBytes + raft.uncommittedBytes;
    return inFlight.after(state().applied);
  }

  get #mayHaveReserve(): boolean {
    return this.#spare !== undefined && this.#context.state().level >= CHECKPOINT_FORMAT_LEVEL;
  }

  get #freeBytes(): number {
    return this.#budget.usableBytes - (this.#spare?.sizeBytes ?? 0);
  }

  #setBudget(budget: DiskBudget): void {
    const { clock, log } = this.#context;
    this.#budget = budget;
    if (this.isTight) REACHED.tight();
    if (budget.isLow) {
      REACHED.low();
      if (this.#lowAt === null) log.error("disk nearly full; only deletes are accepted");
      this.#lowAt = clock.now();
    } else if (this.#lowAt !== null && clock.now() >= this.#lowAt + SETTLED_MS) {
      this.#lowAt = null;
      if (!this.#isFull) log.info("disk has space again");
    }
  }

  #resizeSpare(): void {
    const [spare, now] = [this.#spare, this.#context.clock.now()];
    if (spare === undefined) return;
    // The file may be one step too large, so that small changes of the reserve do not resize it.
    if (spare.sizeBytes > this.#budget.reserveBytes + SPARE_STEP_BYTES) {
      spare.shrinkTo(this.#budget.reserveBytes);
    }
    const isLent = this.isTight && now < this.#releasedAt + RELEASED_MS;
    const canGrow = this.#freeBytes >= SPARE_STEP_BYTES + MIB;
    if (spare.sizeBytes >= this.#budget.reserveBytes || isLent || !canGrow || now < this.#growAt) {
      return;
    }
    void spare.grow().then((hasGrown) => this.#growAt = hasGrown ? 0 : now + RELEASED_MS);
  }
}

/** The size of the disk with the data directory, if it is known. */
export function diskBytesOf(
  { directory, ports }: { readonly directory: string; readonly ports: { readonly disk: Disk } },
): number | undefined {
  try {
    return ports.disk.sizeBytes?.(directory);
  } catch (error) {
    // Storage reports what is wrong with the disk.
    if (error instanceof DiskError) return undefined;
    throw error;
  }
}
