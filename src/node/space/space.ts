/**
 * How much room the disk has for new values, and the reserve that lets deletes free space.
 *
 * Freeing space takes space: deletes go into the log, cleaning copies values, and files are released
 * only by a new checkpoint. So values never get the last part of the disk, and the spare file
 * (`storage/files/spare.ts`) keeps other programs from taking it. A node without room beyond this reserve
 * is "low". As its room shrinks, the history, the log and dead values give way first.
 *
 * There is no reserve below the format level of checkpoints, where a snapshot needs room for all
 * values, and none on a disk of unknown size.
 */

import { CHECKPOINT_FORMAT_LEVEL, type Disk, DiskError } from "../../base/mod.ts";
import { SPARE_STEP_BYTES, SpareFile } from "../../storage/mod.ts";
import type { NodeContext } from "../core/context.ts";

const MIB = 1024 * 1024;
/** With less than this in log and value files, a reserve would take more than it can free. */
const STORED_BYTES_MIN = 4 * MIB;
/** The reserve has room for a checkpoint, and for the log of deletes until the next one. */
const RESERVE_TO_CHECKPOINT = 1.25;
/** This much stays free besides the reserve, so that the last write does not need the spare file. */
const MARGIN_BYTES = 2 * MIB;
/** What a checkpoint or cleaning leaves for a new log segment and the deletes meanwhile. */
const SLACK_BYTES = MIB / 2;
/** The leader may have given this much of the room to writes that have not arrived yet. */
const PROMISED_BYTES_MAX = 16 * MIB;
/** A low node needs this much room to accept values again, so that it does not change at each write. */
const RESUME_BYTES = MIB;
/** Room must last this long before it is logged, because it comes and goes with each checkpoint. */
const SETTLED_MS = 2_000;
/** A value is written to the log and to a value file. */
export const COPIES = 2;
/** A remembered result is in the checkpoint, and in the reserve for the next one. */
export const REMEMBERED_COPIES = 1 + RESERVE_TO_CHECKPOINT;
/** With less room than this, it is measured at every tick, and otherwise at this interval. */
const AMPLE = { bytes: 1024 * MIB, measureMs: 500 };
/** While room is short, the spare file leaves the space that it has released for this long. */
const RELEASED_MS = 60_000;

type Context = NodeContext & {
  readonly writes: { readonly proposedBytes: number };
  readonly admission: { hiddenBytesAfter(index: number): number };
  readonly fullDisk: { readonly isFull: boolean };
};

export class DiskSpace {
  readonly #context: Context;
  readonly #spare: SpareFile | undefined;
  /** What the disk has free, without the spare file and what waits to be written. */
  #freeBytes = Infinity;
  #reserveBytes = 0;
  #roomBytes = Infinity;
  #hasReserve = false;
  #isLow = false;
  /** When the node was last low, until it has logged that it has space again. */
  #lowAt: number | null = null;
  #measureAt = 0;
  #releasedAt = -Infinity;
  #growAt = 0;
  /** The bytes of the reserve that the copies of each cleaned file take, until that file is deleted. */
  readonly #loans = new Map<number, number>();

  constructor(context: Context) {
    const { directory, ports: { disk } } = context.node;
    this.#context = context;
    this.#spare = disk.sizeBytes && new SpareFile(disk, directory);
  }

  /** The bytes that may still be stored before the reserve is reached. It may be negative. */
  get roomBytes(): number {
    return this.#roomBytes;
  }

  /** Whether only the reserve is left, so that values are refused. */
  get isLow(): boolean {
    return this.#isLow;
  }

  /** Whether the node will soon be low, so that even a little space is worth much work. */
  get isTight(): boolean {
    return this.#hasReserve && this.#roomBytes < this.#reserveBytes;
  }

  /** Whether this node keeps a reserve, and frees space early to protect it. */
  get hasReserve(): boolean {
    return this.#hasReserve;
  }

  /** How much of the reserve is for the log of deletes, until a checkpoint frees that log. */
  get deleteBytesMax(): number {
    return (RESERVE_TO_CHECKPOINT - 1) * this.#context.state().checkpointBytes + MIB;
  }

  /** How much the cleaner may copy, so that the checkpoint which frees the old file still fits. */
  get cleanableBytes(): number {
    if (!this.#hasReserve) return Infinity;
    const checkpointBytes = RESERVE_TO_CHECKPOINT * this.#context.state().checkpointBytes;
    return this.#freeBytes + (this.#spare?.sizeBytes ?? 0) - checkpointBytes - SLACK_BYTES;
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

  /** Whether `bytes` fit. They are subtracted at once, as a burst is faster than the ticks. */
  admit(bytes: number): boolean {
    if (!this.#hasReserve && this.#mayHaveReserve) this.measure();
    if (this.#hasReserve && this.#roomBytes <= 0) this.#setLow(true);
    if (this.lacks(bytes)) return false;
    this.#roomBytes -= bytes;
    return true;
  }

  /** Whether a write of `bytes` must be refused to protect the reserve. */
  lacks(bytes: number): boolean {
    return this.#isLow || (this.#hasReserve && !fits(bytes, this.#roomBytes));
  }

  /** Whether the spare file has space to release. */
  get hasSpare(): boolean {
    return Boolean(this.#spare?.sizeBytes);
  }

  /**
   * Releases enough of the spare file for `bytes`, and with `isRefused` at least one step. It is not
   * released as a whole, because a program that is still filling the disk would take it all.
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
    this.#freeBytes += sizeBytes - this.#spare.sizeBytes;
  }

  tick(): void {
    if (this.#roomBytes < AMPLE.bytes || this.#context.clock.now() >= this.#measureAt) {
      this.measure();
    }
    this.#resizeSpare();
  }

  measure(): void {
    const { clock, directory: { values, wal }, node, state } = this.#context;
    const { checkpointBytes, files } = state();
    this.#measureAt = clock.now() + AMPLE.measureMs;
    const comingBytes = this.#comingBytes;
    try {
      const freeBytes = node.ports.disk.freeBytes(node.directory);
      this.#freeBytes = freeBytes - values.unwrittenBytes - comingBytes;
    } catch (error) {
      // The last measurement stays, and storage reports what is wrong with the disk.
      if (error instanceof DiskError) return;
      throw error;
    }
    this.#hasReserve = this.#mayHaveReserve;
    if (!this.#hasReserve) return void (this.#roomBytes = this.#freeBytes);
    const exemptBytes = STORED_BYTES_MIN - values.sizeBytes() - wal.status().sizeBytes -
      comingBytes;
    const neededBytes = RESERVE_TO_CHECKPOINT * checkpointBytes + files.copiedBytesMax + MIB;
    this.#reserveBytes = exemptBytes > 0 ? 0 : Math.ceil(neededBytes / MIB) * MIB;
    const roomBytes = this.#freeBytes + (this.#spare?.sizeBytes ?? 0) - neededBytes - MARGIN_BYTES;
    this.#roomBytes = exemptBytes > 0 ? Math.max(roomBytes, exemptBytes) : roomBytes;
    this.#setLow(exemptBytes <= 0 && roomBytes <= (this.#isLow ? RESUME_BYTES : 0));
  }

  async close(): Promise<void> {
    await this.#spare?.idle;
  }

  /** What the entries in flight will still write. A follower counts only uncommitted ones. */
  get #comingBytes(): number {
    const { admission, raft, state, writes } = this.#context;
    if (raft.role !== "leader") return raft.unwrittenBytes + raft.uncommittedBytes;
    return COPIES * writes.proposedBytes + admission.hiddenBytesAfter(state().applied);
  }

  get #mayHaveReserve(): boolean {
    return this.#spare !== undefined && this.#context.state().level >= CHECKPOINT_FORMAT_LEVEL;
  }

  #setLow(isLow: boolean): void {
    const { clock, fullDisk, log } = this.#context;
    this.#isLow = isLow;
    if (isLow) {
      if (this.#lowAt === null) log.error("disk nearly full; only deletes are accepted");
      this.#lowAt = clock.now();
    } else if (this.#lowAt !== null && clock.now() >= this.#lowAt + SETTLED_MS) {
      this.#lowAt = null;
      if (!fullDisk.isFull) log.info("disk has space again");
    }
  }

  #resizeSpare(): void {
    const [spare, now] = [this.#spare, this.#context.clock.now()];
    if (spare === undefined) return;
    // One step too many is kept, so that a reserve which varies a little causes no writes.
    if (spare.sizeBytes > this.#reserveBytes + SPARE_STEP_BYTES) spare.shrinkTo(this.#reserveBytes);
    const isLent = this.isTight && now < this.#releasedAt + RELEASED_MS;
    const canGrow = this.#freeBytes >= SPARE_STEP_BYTES + MIB;
    if (spare.sizeBytes >= this.#reserveBytes || isLent || !canGrow || now < this.#growAt) return;
    const sizeBytes = spare.sizeBytes;
    void spare.grow().then((hasGrown) => this.#growAt = hasGrown ? 0 : now + RELEASED_MS);
    this.#freeBytes -= spare.sizeBytes - sizeBytes;
  }
}

/** Whether a node with `roomBytes` can store `bytes` without using its reserve. */
export function fits(bytes: number, roomBytes: number): boolean {
  return roomBytes > 0 && bytes <= roomBytes + MARGIN_BYTES;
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
