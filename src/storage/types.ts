/** The interface of storage. Nothing here throws or rejects, except for a broken invariant. */

import type { Clock, Disk, Hash, Histogram, Log, Random, Result } from "../base/mod.ts";
import type {
  Entry,
  Index,
  LogWrite,
  Membership,
  NodeId,
  Position,
  ReadPurpose,
  RecoveredLog,
  SnapshotRef,
  Term,
} from "../consensus/raft/mod.ts";
import type { FileExtent, ValueSettings, ValueStore } from "../state/values/mod.ts";
import type { Identity } from "./files/identity.ts";
import type { RepairableFile } from "./files/repairable_file.ts";
import type { StorageError } from "./format/errors.ts";
import type { SnapshotHead } from "./format/snapshot_file.ts";

export type StorageSettings = {
  /** A new WAL segment is started when the current one has reached this size. */
  readonly segmentBytes: number;
  readonly values?: ValueSettings;
};

export type OpenOptions = {
  readonly disk: Disk;
  readonly hash: Hash;
  readonly random: Random;
  readonly clock: Clock;
  readonly log: Log;
  readonly path: string;
  /** 16 bytes that are derived from the name of the cluster alone. */
  readonly cluster: Uint8Array;
  readonly node: NodeId;
  /**
   * The members with which a new directory starts. A string forbids a new directory, and is the
   * reason that the error gives.
   */
  readonly bootstrap: Membership | string;
  readonly settings: StorageSettings;
  readonly events: WalEvents;
  /**
   * Loads the snapshot and reports progress during recovery. Without it, the directory is read in
   * one go, its snapshot is only verified, and all entries stay in memory.
   */
  readonly loader?: RecoveryLoader;
  /** Called just before the value files that nothing holds are deleted. */
  readonly holdValues?: (values: ValueStore) => void;
};

/** The progress of a start: the bytes just read, and the share that is done, from 0 to 1. */
export type StartupLoadProgress = { readonly bytes: number; readonly share: number };

/** Callbacks during recovery. They run while the directory is locked and still unchanged. */
export type RecoveryLoader = {
  segmentRead(step: StartupLoadProgress): Promise<void>;
  /** Whether a committed entry must be loaded into memory. Other committed ones stay on disk. */
  readonly needs: (entry: Entry) => boolean;
  /**
   * Loads the snapshot at which the log starts, so that recovery need not read it too. True only if
   * it was read to its end without an error. After false, recovery checks it, and may choose
   * another one. Value files cannot be written yet. The loaded state may go on to a position for
   * which `canResumeAt` is true.
   */
  load(
    snapshots: SnapshotStore,
    ref: SnapshotRef,
    canResumeAt: (position: Position) => boolean,
  ): Promise<boolean>;
};

export type DataDirectory = {
  readonly identity: Identity;
  /** The indexes of the marker files `incomplete-N` at the start. */
  readonly incomplete: readonly Index[];
  /** The state found by recovery. Not available after `forgetRecovered`. */
  readonly recovered: RecoveredLog;
  /** Frees `recovered` once Raft has taken it over, so that no entry is in memory twice. */
  forgetRecovered(): void;
  readonly wal: Wal;
  readonly snapshots: SnapshotStore;
  readonly values: ValueStore;
  readonly scrub: Scrub;
  /**
   * Returns false, and calls `onFailure`, if the directory or its log was moved or deleted. An idle
   * node needs this call, because the log checks only after each sync. It also recreates missing
   * folders and the lock file.
   */
  checkPlace(): boolean;
  /**
   * Writes files in this format level from now on, which older versions refuse. It must be called
   * before anything of that level is appended to the log.
   */
  raiseLevel(level: number): void;
  /**
   * Deletes what is only needed to restart from a position before `index`: first segments, oldest
   * first, then snapshots. Never deletes beyond the snapshot at which the durable log starts. Pass
   * the index of the second newest snapshot, so that it can replace the newest one if that is
   * damaged.
   */
  retire(index: Index): Promise<Result<void, StorageError>>;
  /** Waits for the frame that is being written, closes the files and releases the lock. */
  release(): Promise<void>;
};

/** Rereads the files of a running node to find and repair damage. */
export interface Scrub {
  /** Adds a small file to those that are checked and repaired. */
  keep(file: RepairableFile): void;
  /** Reads every file once, and yields the damage that it finds. */
  all(pause: ScrubPause): AsyncIterable<FileDamage>;
  /** Verifies only the snapshots that the node would start from or send to a follower. */
  neededSnapshots(pause: ScrubPause): AsyncIterable<FileDamage>;
}

/** Called before each piece of a file is read. Returning false skips the rest of the file. */
export type ScrubPause = (readBytes?: number) => Promise<boolean>;

export type FileDamage = {
  readonly fault: StorageError;
  /** Takes the next step of the repair. Returns true if the damage is gone; else call it again. */
  repair(help: RepairContext): Promise<boolean>;
};

export type RepairContext = {
  readonly pause: ScrubPause;
  /** Asks for a new snapshot of at least `index`. */
  needSnapshot(index: Index): void;
  /** Asks for the deletion of `part`, and returns whether it is gone. */
  dropLog(part: LogPart): boolean;
};

/** A segment of the log, together with all older ones. */
export type LogPart = {
  isDeleted(): boolean;
  /**
   * Makes the log go on in another segment. Returns the index that a snapshot must cover before this
   * part can be deleted, or undefined while it is still written.
   */
  leave(): Index | undefined;
};

/** The callbacks of the write-ahead log. They are never called from within `append` or `retry`. */
export type WalEvents = {
  /** Called with writes that have become durable, in the order in which they were appended. */
  onStored(writes: readonly LogWrite[]): void;
  /** The log has failed: nothing more is written, and the process must end. Called at most once. */
  onFailure(error: StorageError): void;
  /**
   * The device is full. Writes that were appended but not reported as stored are lost, and must be
   * appended again. Until `onSpace`, only writes without commands may be appended.
   */
  onFull(error: StorageError): void;
  /** A call of `retry` has found free space, so commands may be appended again. */
  onSpace(): void;
};

export interface Wal {
  /** Queues the write. All writes appended while a frame is being stored share the next frame. */
  append(write: LogWrite): void;
  /**
   * Reads durable entries from the index `from` on, which must have the given terms. It may return
   * fewer than were asked for, but at least one.
   */
  read(from: Index, terms: readonly Term[], purpose: ReadPurpose): Result<Entry[], StorageError>;
  /** Looks for a durable entry, also before the snapshot. Unlike `read`, it gives up early. */
  find(index: Index, term: Term): Entry | undefined;
  /** The lowest index for which `find` may succeed. It reads from the disk. */
  firstIndex(): Index;
  /** Like `find`, but also returns some following entries, as far as `termAt` names their terms. */
  readSome(from: Index, termAt: (index: Index) => Term | undefined): Entry[];
  /** The term of the committed entry at `index`, if the log leads from there to its snapshot. */
  termBeforeSnapshot(index: Index): Term | undefined;
  /** Frees the memory that `read` keeps for the next entries to apply. */
  clearReadCache(): void;
  /** Calls `onSpace` if the disk has at least `bytesNeeded` free. */
  retry(bytesNeeded?: number): void;
  /** Begins a new segment soon, so that a snapshot can replace all that the log has now. */
  roll(): void;
  /** All segments that the log has now. */
  part(): LogPart;
  /** Writes and syncs a byte if the log is idle, so that `status` shows a disk that hangs. */
  probe(): void;
  status(): WalStatus;
  readonly meters: WalMeters;
}

export type WalMeters = {
  /** Duration of each sync of a frame. */
  readonly syncMs: Histogram;
  /** Number of log entries in each frame. */
  readonly frameEntries: Histogram;
};

export type WalStatus = {
  readonly state: "open" | "full" | "failed" | "closed";
  /** Counters of the frames, bytes and syncs since this process started. */
  readonly frames: number;
  readonly bytes: number;
  readonly syncs: number;
  /** How long the current write or sync has been waiting for the disk; 0 if the log is idle. */
  readonly pendingSyncMs: number;
  /** The time since the last sync of the log, or since the start. */
  readonly syncedAgoMs: number;
  readonly queuedWrites: number;
  /** Number of segments on disk, and their total size. */
  readonly segments: number;
  readonly sizeBytes: number;
  /** The position of the snapshot at which the durable log starts. */
  readonly snapshotRef: Position;
};

export interface SnapshotStore {
  /** The files that have the values of checkpoints. */
  readonly values: ValueStore;
  readonly increments: IncrementStore;
  /** The numbers of those that the stored checkpoints need. */
  valueFiles(): Set<number>;
  /** Lets those files be deleted. A start before the next checkpoint finds their values missing. */
  releaseValueFiles(): void;
  /** The newest snapshot that is durable and verified. The node starts from it and sends it. */
  latest(): SnapshotRef | undefined;
  /** Whether a background check has found this snapshot damaged, and it is not replaced yet. */
  isDamaged(position: Position): boolean;
  /**
   * Begins a new snapshot file. `level` is the format version of the data that it will contain. With
   * `valueFiles` it is a checkpoint, and these must be durable before it is finished.
   */
  create(
    ref: SnapshotRef,
    level: number,
    valueFiles?: readonly FileExtent[],
  ): Result<SnapshotWriter, StorageError>;
  /** Opens a snapshot. Its file is not deleted before the reader is closed. */
  open(position: Position): Result<SnapshotReader, StorageError>;
  /** Starts or continues a transfer of this snapshot, also after a restart. */
  receive(ref: SnapshotRef, sizeBytes: number): Result<SnapshotReceiver, StorageError>;
  /** Deletes the received part of a transfer that is suspended. */
  discardIncoming(): void;
}

export interface SnapshotWriter {
  /**
   * Appends one block, given in pieces, of about `limits.snapshotBlockBytes` bytes or with one
   * larger item. Waits for a sync after every MiB.
   */
  append(...block: readonly Uint8Array[]): Promise<Result<void, StorageError>>;
  /**
   * Makes the snapshot durable. Only then may a reference to it be appended to the log. Aborts on
   * failure.
   */
  finish(digest: string): Promise<Result<void, StorageError>>;
  /** Removes the unfinished file. It has no effect after `finish`. */
  abort(): void;
}

export interface SnapshotReader {
  readonly head: SnapshotHead;
  readonly ref: SnapshotRef;
  readonly sizeBytes: number;
  /**
   * Returns the next block, which is verified, and valid until the next call. At the end, verifies
   * the file's last frame and returns undefined.
   */
  next(): Result<Uint8Array | undefined, StorageError>;
  /** The hash of the state, from the file's last frame. Set once `next` has returned undefined. */
  readonly digest: string | undefined;
  /** Makes `next` begin with the first block again. */
  rewind(): void;
  /** Reads raw bytes for a peer, which verifies them. Returns fewer only at the file's end. */
  readRaw(offset: number, lengthBytes: number): Result<Uint8Array, StorageError>;
  close(): void;
}

export interface SnapshotReceiver {
  /** Where the next `write` must start. Greater than 0 if a transfer is continued. */
  readonly offset: number;
  write(offset: number, bytes: Uint8Array): Result<void, StorageError>;
  /** Verifies all frames and the position, and makes the snapshot durable. */
  finish(): Promise<Result<SnapshotHead, StorageError>>;
  /** Closes the file but keeps it, so that `receive` can continue from `offset`. */
  suspend(): void;
}

/** Checkpoints without items. One is deleted when a snapshot covers it, and by every start. */
export interface IncrementStore {
  /** The newest comes first. */
  positions(): Position[];
  /** Begins a new file. The value files that it names must be durable before it is finished. */
  create(ref: SnapshotRef, level: number): Result<SnapshotWriter, StorageError>;
  open(position: Position): Result<SnapshotReader, StorageError>;
}
