/**
 * Tracks the free space on this node's disk. It measures the disk periodically, and in between
 * subtracts the size of each admitted write. `budget.ts` explains the terms, and what happens as
 * the disk fills.
 */

import { type Disk, ignoreDiskError, rareBranch } from "../../base/mod.ts";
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
 * The part of the room that is set aside for writes that the leader has admitted, but that have not
 * reached this node yet. The cleaner does not count it as free.
 */
const PROMISED_BYTES_MAX = 16 * MIB;
/**
 * "disk has space again" is logged only after the disk has had room for this long. Each checkpoint
 * takes and frees space, so the message would otherwise repeat.
 */
const SETTLED_MS = 2_000;
/** The disk is measured every `measureMs`, or at every tick if it has less room than `bytes`. */
const AMPLE = { bytes: 1024 * MIB, measureMs: 500 };
/**
 * After the spare file was shrunk to free space, it does not grow for this long while room is
 * scarce. This is also the pause after a failed attempt to grow it.
 */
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
  /** The total size of the writes admitted since the disk was last measured. */
  #admittedBytes = 0;
  #isFull = false;
  /** When the disk last had no room. Reset to null once it has had room for `SETTLED_MS`. */
  #lowAt: number | null = null;
  #measureAt = 0;
  #releasedAt = -Infinity;
  #growAt = 0;
  /**
   * For each value file, by number: the bytes that the cleaner has borrowed from the reserve to
   * copy the file's live values. A loan ends when the file is deleted.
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

  /** Whether a disk write has failed for lack of space. The node stores no commands while true. */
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

  /**
   * How many bytes the cleaner can copy and still leave space for a checkpoint. A cleaned value
   * file can be deleted only after the next checkpoint.
   */
  get cleanableBytes(): number {
    if (!this.hasReserve) return Infinity;
    const checkpointBytes = RESERVE_TO_CHECKPOINT * this.#context.state().checkpointBytes;
    return this.#budget.usableBytes - checkpointBytes - SLACK_BYTES;
  }

  /**
   * How many bytes of live values the cleaner may copy now. If the room is too small, the cleaner
   * may borrow space from the reserve. Once it has a loan, it may borrow more only up to a total of
   * one value file's size.
   */
  copyableBytes(): number {
    const { files, values } = this.#context.state();
    const present = new Set(this.#loans.size > 0 ? values.numbers : []);
    for (const file of this.#loans.keys()) if (!present.has(file)) this.#loans.delete(file);
    const lentBytes = this.#loans.values().reduce((sum, bytes) => sum + bytes, 0);
    const lendableBytes = lentBytes === 0 ? Infinity : files.fileBytes - lentBytes;
    return Math.max(this.#unpromisedBytes, Math.min(this.cleanableBytes, lendableBytes));
  }

  /**
   * Called before the cleaner copies `liveBytes` out of `file`. Records a loan from the reserve if
   * the room is too small, and shrinks the spare file if necessary.
   */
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
    if (!this.hasReserve && this.#spare !== undefined) this.measure();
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
   * Shrinks the spare file, which occupies the reserve, until `bytes` fit on the disk. Releases no
   * more than needed, because another program that is filling the disk would take the excess.
   *
   * Set `isRefused` after a write has failed for lack of space. The spare file then shrinks by at
   * least `SPARE_STEP_BYTES`, even if the disk seems to have enough space.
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
    const freeBytes = ignoreDiskError(() => node.ports.disk.freeBytes(node.directory));
    // Keep the previous measurement. Reporting a failing disk is left to the storage layer.
    if (freeBytes === undefined) return;
    this.#admittedBytes = 0;
    this.#setBudget(computeBudget({
      hasReserve: this.#spare !== undefined,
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
   * The disk space that entries in flight will still take. A leader counts the commands that it has
   * admitted but not applied. A follower counts the entries not yet written to its log, plus the
   * uncommitted entries, whose values have yet to be written to the value files.
   */
  get #comingBytes(): number {
    const { inFlight, raft, state } = this.#context;
    if (raft.role !== "leader") return raft.unwrittenBytes + raft.uncommittedBytes;
    return inFlight.after(state().applied);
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
    // The spare file may exceed the reserve by up to `SPARE_STEP_BYTES`, so that it is not resized
    // at every small change of the reserve.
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
  // Reporting a failing disk is left to the storage layer.
  return ignoreDiskError(() => ports.disk.sizeBytes?.(directory));
}
