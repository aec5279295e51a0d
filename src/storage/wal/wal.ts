/**
 * The writer of the write-ahead log. While one frame is written and synced, the next writes are
 * queued for the following frame. So frames grow with the load, and no timer is needed.
 */

import {
  assert,
  type Clock,
  type Disk,
  DiskError,
  type DiskFile,
  type Hash,
  Histogram,
  invariant,
  limits,
  type Result,
} from "../../base/mod.ts";
import type { Entry, Index, LogWrite, ReadPurpose, Term } from "../../consensus/raft/mod.ts";
import type { Identity } from "../files/identity.ts";
import { fromDiskError, type StorageError } from "../format/errors.ts";
import { type FramePieces, FrameWriter, splitFrame } from "../format/frame.ts";
import type { LogMetadata } from "../format/log_shape.ts";
import {
  createSegment,
  type CreateSegmentOptions,
  type NewSegment,
  recordsChecksumSeed,
  segmentName,
} from "../format/segment.ts";
import type { LogPart, StorageSettings, Wal, WalEvents, WalStatus } from "../types.ts";
import { type WalFrameBatch, WriteQueue } from "./batch.ts";
import { addSeekPoint, EntryReader, type Segment } from "./entry_reader.ts";
import { createSegmentFromReserve, createSpaceReserve, spaceReservePath } from "./reserve.ts";
import type { DurableLogEnd } from "./synced_end.ts";
import type { LastValidFrame } from "./walk.ts";

export type WalOptions = {
  readonly disk: Disk;
  readonly hash: Hash;
  readonly clock: Clock;
  readonly path: string;
  readonly identity: Identity;
  readonly settings: StorageSettings;
  readonly events: WalEvents;
  /** Called when the open segment was moved or deleted. Returns the error for `onFailure`. */
  readonly onDisplaced: (segment: DiskFile) => Promise<StorageError>;
};

/** The state of the log after recovery, from which the writer continues. */
export type WalInitialState = {
  readonly segments: Segment[];
  /** The last segment, open for writing. */
  readonly file: DiskFile;
  readonly end: LastValidFrame;
  /** Size of the last segment's file. */
  readonly roomEnd: number;
  readonly shape: LogMetadata;
  readonly hasReserve: boolean;
  /**
   * Whether writing must begin in a new segment, because recovery has cut off a torn tail or fallen
   * back to an older snapshot.
   */
  readonly newSegment: boolean;
};

export class SegmentedWal implements Wal {
  readonly #options: WalOptions;
  readonly #seed: number;
  readonly #frame: FrameWriter;
  readonly #reader: EntryReader;
  readonly #queue = new WriteQueue();
  readonly #zeros = new Uint8Array(limits.walRoomBytes);
  /** The segments, oldest first. Frames are written to the last one. */
  readonly #segments: Segment[];
  #file: DiskFile;
  #isFileClosed = false;
  /** Size of the last segment's file. Frames written within this size change no file metadata. */
  #roomEnd: number;
  /** Whether preallocating space in the last segment has failed because the disk was full. */
  #roomRefused = false;
  #rollDue: boolean;
  /** Set if the last segment is to be deleted, so that a new one begins even without writes. */
  #isRollWanted = false;
  #isReserveWanted = false;
  /** The state of the log after all encoded records. */
  #shape: LogMetadata;
  /** The state of the log after all durable records. */
  #shapeStored: LogMetadata;
  #end: LastValidFrame;
  #state: WalStatus["state"] = "open";
  /** Whether the file that reserves disk space for votes exists. Client writes require it. */
  #hasReserve: boolean;
  /** Size of the largest record that did not fit since the disk became full. */
  #bytesRefused = 0;
  /** Whether the last write failed on a full disk, so that a part of it may be stored. */
  #isAfterRefusal = false;
  /** Whether the disk is so full that not even a vote can be stored. */
  #isExhausted = false;
  /** Whether a partly written frame was cut off the file, which was not synced since. */
  #isCutUnsynced = false;
  /** The free bytes that `retry` has asked for, until the free space has been checked. */
  #bytesWanted: number | undefined;
  #running: Promise<void> | undefined;
  #retiring: Promise<void> = Promise.resolve();
  #failing: Promise<void> | undefined;
  readonly #count = { frames: 0, bytes: 0, syncs: 0 };
  readonly meters = { syncMs: Histogram.ofLatency(), frameEntries: Histogram.ofBatches() };
  #isProbeDue = false;
  /** When the running disk operation began, such as writing a frame. Undefined while idle. */
  #waitingSince: number | undefined;
  #syncedAt: number;

  constructor(options: WalOptions, start: WalInitialState) {
    assert(start.segments.length > 0, "a log has a segment");
    this.#options = options;
    this.#seed = recordsChecksumSeed(options.hash, options.identity.directory);
    this.#frame = new FrameWriter(options.hash, options.identity.formatVersion);
    this.#reader = new EntryReader({ ...options, seed: this.#seed, segments: start.segments });
    this.#segments = start.segments;
    this.#file = start.file;
    this.#end = start.end;
    this.#roomEnd = start.roomEnd;
    this.#shape = start.shape;
    this.#shapeStored = start.shape.copy();
    this.#hasReserve = start.hasReserve;
    this.#rollDue = start.newSegment;
    this.#syncedAt = options.clock.now();
  }

  /** The format version of the next frames. */
  get level(): number {
    return this.#frame.version;
  }

  set level(level: number) {
    this.#frame.version = level;
  }

  append(write: LogWrite): void {
    assert(this.#state !== "closed", "nothing is appended to a closed log");
    if (this.#state === "failed") return; // the process is about to end
    this.#queue.push(this.#isAfterRefusal ? this.#fitted(write) : write);
    this.#isAfterRefusal = false;
    this.#start();
  }

  /**
   * Fits `truncateFrom` to the log on disk, for the first write after the disk was full. Parts of
   * refused writes may be stored, so the log may end later or earlier than Raft assumes.
   */
  #fitted(write: LogWrite): LogWrite {
    const { truncateFrom, ...rest } = write;
    if (truncateFrom === undefined) return write;
    const { snapshotRef, lastIndex } = this.#shape;
    const from = Math.max(truncateFrom, snapshotRef.position.index + 1);
    return from > lastIndex ? rest : { ...rest, truncateFrom: from };
  }

  read(from: Index, terms: readonly Term[], purpose: ReadPurpose): Result<Entry[], StorageError> {
    return this.#reader.read(from, terms, purpose);
  }

  find(index: Index, term: Term): Entry | undefined {
    return this.#reader.find(index, term);
  }

  firstIndex(): Index {
    return this.#reader.firstIndex();
  }

  readSome(from: Index, termAt: (index: Index) => Term | undefined): Entry[] {
    return this.#reader.readSpan(from, termAt);
  }

  termBeforeSnapshot(index: Index): Term | undefined {
    const shape = this.#shapeStored;
    return index <= shape.snapshotRef.position.index ? shape.termAt(index) : undefined;
  }

  clearReadCache(): void {
    this.#reader.clearCache();
  }

  retry(bytesNeeded = 0): void {
    this.#bytesWanted = bytesNeeded;
    this.#isExhausted = false;
    this.#start();
  }

  probe(): void {
    if (this.#running !== undefined || this.#state !== "open") return;
    this.#isProbeDue = true;
    this.#start();
  }

  status(): WalStatus {
    const now = this.#options.clock.now();
    return {
      ...this.#count,
      state: this.#state,
      pendingSyncMs: this.#waitingSince === undefined ? 0 : now - this.#waitingSince,
      syncedAgoMs: now - this.#syncedAt,
      queuedWrites: this.#queue.length,
      segments: this.#segments.length,
      sizeBytes: this.#segments.reduce(
        (sum, segment) => sum + segment.sizeBytes,
        this.#roomEnd - this.#current.sizeBytes,
      ),
      snapshotRef: this.#shapeStored.snapshotRef.position,
    };
  }

  get syncedEnd(): DurableLogEnd {
    return { sequence: this.#end.sequence, lastIndex: this.#shapeStored.lastIndex };
  }

  /** The segments, oldest first. */
  get segments(): readonly Segment[] {
    return this.#segments;
  }

  /** Whether the segment file with this sequence number belongs to the log, or is about to. */
  owns(sequence: number): boolean {
    return sequence === this.#end.sequence + 1 ||
      this.#segments.some(({ firstSequence }) => firstSequence === sequence);
  }

  /** Whether the file that reserves disk space for votes exists and is not being rewritten. */
  get hasReserve(): boolean {
    return this.#hasReserve && !this.#isReserveWanted;
  }

  renewReserve(): void {
    this.#isReserveWanted = true;
    this.#start();
  }

  part(last = this.#current): LogPart {
    return { isDeleted: () => !this.#segments.includes(last), leave: () => this.#leave(last) };
  }

  #leave(segment: Segment): Index | undefined {
    if (segment !== this.#current) {
      const older = this.#segments.slice(0, this.#segments.indexOf(segment) + 1);
      return older.reduce((index, one) => Math.max(index, this.#lastLiveIndex(one)), 0);
    }
    this.roll();
    return undefined;
  }

  roll(): void {
    this.#isRollWanted = true;
    this.#start();
  }

  /**
   * The largest index that a snapshot must cover before the segment can be deleted. Entries beyond
   * the end of the log do not count: they were truncated, and a snapshot may never reach them.
   */
  #lastLiveIndex({ indexMax }: Segment): Index {
    return Math.min(indexMax, this.#shapeStored.lastIndex);
  }

  /**
   * Fails the log and returns false if the open segment was moved or deleted, because the next
   * start would not find what is written to it.
   */
  checkPlace(): boolean {
    if (this.#state === "failed") return false;
    if (this.#file.isAtPath?.() !== false) return true;
    this.#state = "failed";
    const { onDisplaced, events } = this.#options;
    this.#failing = Promise.resolve(this.#running).then(() => onDisplaced(this.#file))
      .then((error) => events.onFailure(error));
    return false;
  }

  /**
   * Deletes the oldest segments if all their entries are covered by `index` and by the snapshot at
   * which the durable log starts (invariant W5). Returns the lower of these two indexes.
   */
  async retire(index: Index): Promise<Index> {
    const through = Math.min(index, this.#shapeStored.snapshotRef.position.index);
    this.#retiring = this.#retiring.then(() => this.#retireThrough(through));
    await this.#retiring;
    return through;
  }

  /** Waits for the frame that is being written. Queued writes are dropped. */
  async close(): Promise<void> {
    if (this.#state !== "failed") this.#state = "closed";
    await this.#running;
    await this.#retiring;
    await this.#failing;
    // The segment's preallocated space is cut off only if the reserve file exists. Otherwise the
    // next start needs that space to store a vote on a full disk.
    const { sizeBytes } = this.#current;
    const mayCut = this.#state === "closed" && this.#hasReserve && this.#roomEnd > sizeBytes;
    if (mayCut) this.#cutTo(sizeBytes);
    if (!this.#isFileClosed) this.#file.close();
    this.#isFileClosed = true;
  }

  #start(): void {
    if (this.#running === undefined && this.#isWorking) this.#running = this.#run();
  }

  get #isWorking(): boolean {
    return this.#state === "open" || (this.#state === "full" && !this.#isExhausted);
  }

  async #run(): Promise<void> {
    // Yields once, so that writes appended together share a frame, and no callback runs from within
    // `append`.
    await undefined;
    while (this.#isWorking && this.#hasWork) {
      this.#waitingSince = this.#options.clock.now();
      try {
        if (this.#isProbeDue) await this.#probe();
        if (this.#bytesWanted !== undefined) await this.#lookForSpace(this.#bytesWanted);
        if (this.#isRollWanted && this.#state === "open") await this.#roll();
        if (this.#isReserveWanted) await this.#renewReserve();
        if (!this.#passEmpty()) continue;
        const sealed = await this.#nextFrame();
        // Nothing is written after a failure: a half-created segment may already have this frame's
        // sequence number, and the next start would refuse a log with both.
        if (this.#state === "failed") break;
        await this.#write(sealed);
        await this.#sync();
        if (this.checkPlace()) this.#stored(sealed);
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
        this.#stop(error);
      }
    }
    this.#waitingSince = this.#running = undefined;
  }

  get #hasWork(): boolean {
    return this.#isProbeDue || this.#bytesWanted !== undefined || this.#queue.length > 0 ||
      (this.#isRollWanted && this.#state === "open") || this.#isReserveWanted;
  }

  /**
   * Tests whether the disk responds. It writes a zero after the last frame, because a sync with
   * nothing to store may not reach the device.
   */
  async #probe(): Promise<void> {
    this.#isProbeDue = false;
    const file = this.#file;
    const offset = this.#current.sizeBytes;
    try {
      if (!this.#rollDue) {
        const zero = new Uint8Array(1);
        await (file.writeInBackground?.(offset, zero) ?? file.writeAt(offset, zero));
        this.#roomEnd = Math.max(this.#roomEnd, offset + 1);
      }
    } catch (error) {
      // A failed write is ignored, because a full disk must not stop a node with nothing to store.
      if (!(error instanceof DiskError)) throw error;
    }
    await file.sync();
    this.#syncedAt = this.#options.clock.now();
  }

  /** Reports writes without records as stored. Returns whether writes that need a frame remain. */
  #passEmpty(): boolean {
    const empty = this.#queue.takeEmpty();
    if (empty.length > 0) this.#options.events.onStored(empty);
    return this.#queue.length > 0;
  }

  async #nextFrame(): Promise<Sealed> {
    await this.#findPlace();
    const batch = this.#queue.take(this.#frame, this.#shape);
    const sequence = this.#end.sequence + 1;
    const offset = this.#current.sizeBytes;
    const sealed = this.#frame.sealPieces({
      kind: "records",
      sequence,
      previous: this.#end.check,
      offset,
      seed: this.#seed,
    });
    return { ...sealed, batch, sequence };
  }

  async #write(sealed: Sealed): Promise<void> {
    const offset = this.#current.sizeBytes;
    const endOffset = offset + sealed.lengthBytes;
    this.#current.begunBytes = Math.max(this.#current.begunBytes ?? 0, endOffset);
    try {
      let at = offset;
      for (const part of splitFrame(sealed, offset)) {
        if (at > offset) await this.#options.clock.yield();
        this.#file.writeAt(at, part);
        at += part.length;
      }
    } catch (error) {
      this.#bytesRefused = Math.max(this.#bytesRefused, sealed.batch.recordBytesMax);
      this.#cutTo(offset); // otherwise the next start finds a damaged frame
      this.#isCutUnsynced = true;
      throw error;
    }
    if (endOffset <= this.#roomEnd) return;
    this.#roomEnd = endOffset;
    if (sealed.lengthBytes <= limits.walRoomFrameBytesMax) this.#makeRoom(this.#file);
  }

  /**
   * Preallocates room for the next frames. A sync then only has to store data, not the length and
   * the blocks of the file, and takes little more than half the time.
   */
  #makeRoom(file: DiskFile): void {
    const start = this.#roomEnd;
    const next = Math.ceil((start + 1) / limits.walRoomBytes) * limits.walRoomBytes;
    const end = Math.min(next, this.#options.settings.segmentBytes);
    if (end <= start || this.#roomRefused) return;
    try {
      file.writeAt(start, this.#zeros.subarray(0, end - start));
      this.#roomEnd = end;
    } catch (error) {
      if (!(error instanceof DiskError && error.code === "full")) throw error;
      this.#cutTo(start); // the frame itself is written
      this.#roomRefused = true;
    }
  }

  /** Truncates the file. An error is ignored, because the next write or sync reports it. */
  #cutTo(offset: number): void {
    try {
      this.#file.truncate(offset);
      this.#roomEnd = offset;
      const segment = this.#current;
      if ((segment.begunBytes ?? 0) <= offset) return;
      segment.begunBytes = offset;
      segment.cuts = (segment.cuts ?? 0) + 1;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
    }
  }

  /**
   * Syncs the segment on another thread. A sync on the event loop's thread would save two thread
   * switches per frame, but block the node meanwhile. Measurements showed 20 to 33 % fewer writes
   * per second, and a disk that hangs would also stop heartbeats and reads.
   */
  async #sync(): Promise<void> {
    const { clock } = this.#options;
    const since = clock.now();
    await this.#file.sync();
    this.#syncedAt = clock.now();
    this.meters.syncMs.observe(this.#syncedAt - since);
    this.#count.syncs++;
    this.#isCutUnsynced = false;
  }

  /** Updates the state after a frame has become durable, and reports its writes as stored. */
  #stored(sealed: Sealed): void {
    const { lengthBytes, batch, sequence, check } = sealed;
    invariant("W2", sequence === this.#end.sequence + 1, () => `frame ${sequence} out of turn`);
    this.#end = { sequence, check };
    this.#shapeStored = this.#shape.copy();
    const segment = this.#current;
    segment.sizeBytes += lengthBytes;
    segment.indexMax = Math.max(segment.indexMax, batch.indexMax);
    addSeekPoint(segment.places ??= [], segment.sizeBytes, segment.indexMax);
    this.#rollDue = segment.sizeBytes >= this.#options.settings.segmentBytes;
    this.#count.frames++;
    this.#count.bytes += lengthBytes;
    this.meters.frameEntries.observe(batch.entryCount);
    if (batch.writes.length > 0) this.#options.events.onStored(batch.writes);
  }

  /** Makes sure that a segment can take the next frame, and that space is reserved for votes. */
  async #findPlace(): Promise<void> {
    const { disk, path } = this.#options;
    if (this.#state === "full") {
      const roomBytes = this.#roomEnd - this.#current.sizeBytes;
      if (!this.#hasReserve || roomBytes >= limits.walReserveBytes / 4) return;
      this.#hasReserve = false;
      return await this.#roll(createSegmentFromReserve);
    }
    if (this.#rollDue) await this.#roll();
    if (this.#hasReserve || !this.#queue.hasCommands) return;
    this.#hasReserve = await createSpaceReserve(disk, path);
    if (!this.#hasReserve) throw new DiskError("full", path, "write", "no space left");
  }

  async #lookForSpace(bytesWanted: number): Promise<void> {
    this.#bytesWanted = undefined;
    const { disk, path, events } = this.#options;
    // A margin is added to the needed space, so that the next writes do not fill the disk again.
    const bytes = Math.max(bytesWanted, this.#bytesRefused) + limits.walReserveBytes;
    if (disk.freeBytes(path) < bytes) return;
    this.#hasReserve ||= await createSpaceReserve(disk, path);
    if (!this.#hasReserve || !this.#isWorking) return;
    this.#state = "open";
    this.#bytesRefused = 0;
    events.onSpace();
  }

  async #renewReserve(): Promise<void> {
    const { disk, path } = this.#options;
    this.#hasReserve = this.#isReserveWanted = false;
    disk.remove(spaceReservePath(path));
    this.#hasReserve = await createSpaceReserve(disk, path);
  }

  /**
   * Begins a new segment. Checks before and after that the old one is still at its path, because
   * only that reveals a data directory that was replaced by a copy.
   */
  async #roll(create = createSegment): Promise<void> {
    try {
      if (this.#isCutUnsynced) await this.#sync();
      if (!this.checkPlace()) return;
      const next = await create(this.#options.disk, this.#frame, this.#nextSegment);
      if (this.checkPlace()) await this.#goOnIn(next);
      else next.file.close();
    } finally {
      this.#isRollWanted = false;
    }
  }

  get #nextSegment(): CreateSegmentOptions {
    const { path: walPath, identity } = this.#options;
    const { sequence, check: previous } = this.#end;
    const head = { ...identity, ...this.#shape.state };
    return { walPath, sequence: sequence + 1, previous, head };
  }

  async #goOnIn({ file, sizeBytes, fileBytes, check }: NewSegment): Promise<void> {
    const sequence = this.#end.sequence + 1;
    const previous = this.#file;
    this.#cutTo(this.#current.sizeBytes);
    this.#file = file;
    this.#roomEnd = fileBytes;
    this.#roomRefused = false;
    this.#segments.push({ firstSequence: sequence, sizeBytes, indexMax: 0 });
    this.#end = { sequence, check };
    this.#rollDue = false;
    try {
      // The truncation must be durable, because the preallocated space that it removed was never
      // checked for damage.
      await previous.sync();
    } finally {
      previous.close();
    }
  }

  async #retireThrough(through: Index): Promise<void> {
    const { disk, path } = this.#options;
    try {
      while (this.checkPlace() && this.#segments.length > 1) {
        const oldest = this.#segments[0] as Segment;
        if (this.#lastLiveIndex(oldest) > through) return;
        disk.remove(`${path}/${segmentName(oldest.firstSequence)}`);
        this.#segments.shift();
        await disk.syncDirectory(path); // after each segment, or a crash could leave a gap
        // Freeing many files at once would delay syncs, so each is awaited unless full or closing.
        if (this.#state === "open" && disk.freed !== undefined) await disk.freed();
      }
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.fail(fromDiskError(error));
    }
  }

  #stop(error: DiskError): void {
    if (error.code !== "full" || this.#state === "failed") return this.fail(fromDiskError(error));
    this.#queue.clear();
    this.#shape = this.#shapeStored.copy();
    this.#isAfterRefusal = true;
    if (this.#state === "full") this.#isExhausted = true;
    if (this.#state === "open") this.#state = "full";
    this.#options.events.onFull(fromDiskError(error));
  }

  /** Ends all writing, and reports `error`. */
  fail(error: StorageError): void {
    if (!this.checkPlace()) return; // The log has failed already, or was moved.
    this.#state = "failed";
    this.#options.events.onFailure(error);
  }

  get #current(): Segment {
    return this.#segments.at(-1) as Segment;
  }
}

type Sealed = FramePieces & { readonly batch: WalFrameBatch; readonly sequence: number };
